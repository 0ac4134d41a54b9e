//! The flags of `dmq up` and the order of its steps.

use std::path::PathBuf;

use clap::Args;
use common::endpoint::check_host;
use http_server::HostPattern;
use launcher::up::{
    built_in::PORT_OFFSET_MAX,
    detach,
    options::{ConsoleAddress, UpOptions},
    run::{UpOutput, run_cluster},
};
use runtime::telemetry::LogOptions;

use super::render::{LineFormatter, LogReporter, UpView};
use crate::{connection::ConnectionArgs, exit::Failure, output::notify};

/// Start a cluster and run it until Ctrl-C.
#[derive(Debug, Args)]
pub(crate) struct UpCommand {
    /// Number of metadata nodes in the built-in cluster; odd, at most 9 [default: 3, or as in the
    /// previous run in this directory]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: Option<u16>,
    /// Number of brokers in the built-in cluster [default: 3, or as in the previous run in this
    /// directory]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(0..=50))]
    brokers: Option<u16>,
    /// Add N to all default ports, to run the built-in cluster next to another one. Later runs in
    /// the same directory keep the ports
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(u16).range(0..=i64::from(PORT_OFFSET_MAX))
    )]
    port_offset: Option<u16>,
    /// Store all data in a temporary directory and delete it on exit. Ignores the directories
    /// and databases in services.json
    #[arg(long, conflicts_with = "data_dir")]
    ephemeral: bool,
    /// Encrypt all connections and enforce permissions. Creates certificates and client
    /// configuration files in `data/security`. Later runs in the same directory stay secure
    #[arg(long)]
    secure: bool,
    /// Start a cluster that has run with `--secure` without encryption and permissions
    #[arg(long, conflicts_with = "secure")]
    no_secure: bool,
    /// Use this Postgres server; each metadata node gets its own database, created if missing
    #[arg(long, value_name = "URL", env = detach::POSTGRES_VAR, hide_env_values = true)]
    postgres: Option<String>,
    /// Base directory for relative paths in the configuration [default: the working directory]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    console: ConsoleArgs,
    /// Do not serve the web console
    #[arg(long)]
    no_console: bool,
    /// Run the cluster in the background, and return when it is ready. `dmq down` stops it
    #[arg(long, short, aliases = ["background", "daemon"])]
    detach: bool,
    /// Print all log lines of the processes, instead of only warnings and errors
    #[arg(long, short, conflicts_with_all = ["quiet", "detach"])]
    verbose: bool,
    /// Do not print the processes' warnings and errors; they are still written to their log files
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    log: LogOptions,
}

/// The address of the console.
#[derive(Debug, Args)]
struct ConsoleArgs {
    /// Address on which the web console listens
    #[arg(long, value_name = "HOST", env = "DMQ_CONSOLE_HOST", default_value = "localhost", value_parser = check_host)]
    console_host: String,
    /// Port of the web console [default: 8080 plus the port offset, or a free one if it is in use]
    #[arg(long, value_name = "PORT", env = "DMQ_CONSOLE_PORT")]
    console_port: Option<u16>,
    /// Additional host name that browsers may use for the web console; can be repeated
    #[arg(long, env = "DMQ_ALLOWED_HOSTS", value_name = "NAME", value_delimiter = ',')]
    allowed_hosts: Vec<HostPattern>,
}

impl UpCommand {
    /// Runs the cluster until Ctrl-C, or until no process is left.
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        if let Some(url) = &self.postgres {
            detach::hide_postgres_url(url)
                .map_err(|error| Failure::failed(format!("cannot hide the URL from `ps`: {error}")))?;
        }
        if self.detach && !detach::is_detached() {
            return detach::launch().await;
        }
        let ConsoleArgs { console_host: host, console_port: port, allowed_hosts } = self.console;
        let options = UpOptions {
            services: connection.services.clone(),
            nodes: self.nodes,
            brokers: self.brokers,
            port_offset: self.port_offset,
            ephemeral: self.ephemeral,
            secure: (self.secure || self.no_secure).then_some(self.secure),
            postgres: self.postgres,
            data_dir: self.data_dir,
            console: (!self.no_console).then_some(ConsoleAddress { host, port, allowed_hosts }),
            quiet: self.quiet,
            log: self.log,
        };
        let formatter = if self.verbose { LineFormatter::new() } else { LineFormatter::warnings_only() };
        let output = UpOutput {
            notify,
            reporter: Box::new(formatter),
            announce: &|ready| connection.output.emit(&UpView::new(ready)),
            detached: if self.detach { Some(Box::new(LogReporter)) } else { None },
        };
        run_cluster(&options, output).await
    }
}
