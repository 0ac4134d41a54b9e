//! `dmq drill`: inject failures into a cluster and check its guarantees. The drills are implemented
//! in the `drill` crate.

use clap::Subcommand;
use cli_support::{
    connection::ConnectionArgs,
    drills::{DrillList, RunArgs, name_parser},
    exit::Failure,
};
use drill::Drill;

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
        #[command(flatten)]
        args: RunArgs,
    },
}

impl DrillCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::List => connection.output.emit(&DrillList::new(&drill::catalogue())),
            Self::Run { drill, args } => {
                let drill = Drill::find(drill::catalogue(), &drill)?;
                args.run(&drill, &std::env::current_exe()?, connection).await
            }
        }
    }
}
