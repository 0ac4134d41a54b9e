//! Arguments and output of `dmq standalone`.

use std::io::Write as _;

use clap::Args;
use itertools::Itertools as _;
use launcher::standalone::{
    run::{OwnPorts, StandaloneOptions, run_standalone},
    variables::StandaloneConfig,
};
use runtime::telemetry::LogOptions;
use settings::services_json::ListenerEntry;

use crate::{commands::up::LineFormatter, connection::ConnectionArgs, exit::Failure};

/// The ports that no `KAFKA_*` variable describes.
#[derive(Debug, Clone, Copy, Args)]
struct PortArgs {
    /// Port of the broker's REST API
    #[arg(long, value_name = "PORT", default_value_t = 8081)]
    rest_port: u16,
    /// Port of the metadata node
    #[arg(long, value_name = "PORT", default_value_t = 9091)]
    metadata_port: u16,
    /// Port of the Kafka listener through which the broker reaches itself
    #[arg(long, value_name = "PORT", default_value_t = 19091)]
    loopback_port: u16,
}

/// Runs one broker that `KAFKA_*` variables configure.
#[derive(Debug, Args)]
pub(crate) struct StandaloneCommand {
    #[command(flatten)]
    ports: PortArgs,
    #[command(flatten)]
    log: LogOptions,
}

impl StandaloneCommand {
    /// Runs the processes until a signal arrives, or until none is left.
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        if let Some(file) = &connection.services {
            let file = file.display();
            return Err(Failure::usage(format!(
                "`dmq standalone` cannot use {file}; `dmq up` runs its cluster"
            )));
        }
        let PortArgs { rest_port, metadata_port, loopback_port } = self.ports;
        let options = StandaloneOptions {
            ports: OwnPorts { rest_port, metadata_port, loopback_port },
            log: self.log,
            connect: &|metadata| ConnectionArgs { metadata, ..connection.clone() }.client(),
            reporter: Box::new(LineFormatter::new()),
            announce,
        };
        run_standalone(options).await
    }
}

fn announce(standalone: &StandaloneConfig) {
    let addresses = standalone.listeners.iter().map(ListenerEntry::advertised).join(", ");
    // Each Testcontainers module waits for one of these phrases of Kafka's log, which is on
    // standard output. A closed stream must not stop the broker.
    let _ = writeln!(
        std::io::stdout(),
        "The broker is ready for Kafka clients at {addresses}\n\
         For Testcontainers: Transitioning from RECOVERY to RUNNING; Kafka Server started; \
         [KafkaServer id={}] started",
        standalone.broker_id
    );
}
