//! `dmq drill`: inject failures into a cluster and check its guarantees. The drills are implemented
//! in the `drill` crate.

use clap::Subcommand;
use cli_support::{
    connection::ConnectionArgs,
    drills::{DrillList, RunArgs, name_parser},
    exit::Failure,
    output::notify,
};
use drill::Drill;
use launcher::up::databases::with_temporary_databases;

/// Lists or runs drills.
#[derive(Debug, Subcommand)]
pub(crate) enum DrillCommand {
    /// List drills
    #[command(visible_alias = "ls")]
    List,
    /// Run a drill. Exit code 0: passed; 6: a guarantee was violated or the cluster did not recover
    Run {
        /// Name of the drill, see `dmq drill list`
        #[arg(value_parser = name_parser(&drill::catalogue()))]
        drill: String,
        /// Use this Postgres server for the temporary cluster; its databases are dropped at the end
        #[arg(long, value_name = "URL", requires = "ephemeral", conflicts_with = "databases")]
        postgres: Option<String>,
        #[command(flatten)]
        args: RunArgs,
    },
}

impl DrillCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::List => connection.output.emit(&DrillList::new(&drill::catalogue())),
            Self::Run { drill, postgres, args } => {
                let drill = Drill::find(drill::catalogue(), &drill)?;
                let program = std::env::current_exe()?;
                let Some(url) = postgres else { return args.run(&drill, &program, connection).await };
                let nodes = args.nodes();
                let run = async |urls| args.with_databases(urls).run(&drill, &program, connection).await;
                Box::pin(with_temporary_databases(&url, nodes, notify, run)).await
            }
        }
    }
}
