//! Arguments and output of `dmq dev`.

use std::{
    ffi::OsString,
    io::{self, Write as _},
    path::PathBuf,
    process::ExitCode,
};

use clap::Args;
use launcher::dev::{
    cluster::{Addresses, DevPlan, Ports},
    run::run_dev,
    settings::DevSettings,
};
use operations::cluster_file::initial::InitialState;
use runtime::telemetry::{self, LogOptions};

use crate::{
    commands::shared::configs::parse_setting,
    connection::ConnectionArgs,
    exit::Failure,
    output::{Format, ignore_closed_pipe, notify, say},
};

/// Runs a temporary cluster, and a command that uses it.
#[derive(Debug, Args)]
pub(crate) struct DevCommand {
    /// Cluster file with the topics and settings to create, in the format of `dmq cluster apply`
    #[arg(long, short, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Broker setting, for example `num.partitions=4`; can be repeated
    #[arg(long, alias = "config", short_alias = 'c', value_name = "NAME=VALUE", value_parser = parse_setting)]
    set: Vec<(String, String)>,
    #[command(flatten)]
    ports: PortArgs,
    /// Events to log on standard error: a level (`info`), or levels by target
    #[arg(long, env = "DMQ_LOG", default_value = "error", value_name = "FILTER")]
    log_level: String,
    /// Command to run, with its arguments [default: print the addresses and run until Ctrl-C]
    #[arg(trailing_var_arg = true)]
    command: Vec<OsString>,
}

/// The ports of the cluster. 0 selects a free one.
#[derive(Debug, Clone, Copy, Args)]
struct PortArgs {
    /// Port for Kafka clients [default: a free one]
    #[arg(long = "port", short = 'p', alias = "kafka-port", value_name = "PORT")]
    #[arg(default_value_t, hide_default_value = true)]
    kafka: u16,
    /// Port of the broker's REST API [default: a free one]
    #[arg(long = "rest-port", value_name = "PORT", default_value_t, hide_default_value = true)]
    rest: u16,
    /// Port of the metadata node [default: a free one]
    #[arg(long = "metadata-port", value_name = "PORT", default_value_t, hide_default_value = true)]
    node: u16,
}

impl DevCommand {
    /// Returns the exit code of the user's command.
    pub(crate) fn run(self, connection: &ConnectionArgs) -> ExitCode {
        runtime::memory::divide_limit_in_process();
        let announce = |addresses: &Addresses| announce(addresses, connection.output);
        let log = LogOptions { filter: self.log_level.clone(), ..LogOptions::default() };
        let ended = telemetry::init(&log)
            .map_err(Failure::usage)
            .and_then(|_log| run_dev(&self.plan(connection)?, self.command, &announce));
        ended.map_or_else(|failure| failure.report(), ExitCode::from)
    }

    /// Checks the arguments before anything is created.
    fn plan(&self, connection: &ConnectionArgs) -> Result<DevPlan, Failure> {
        if connection.has_cluster_option() {
            return Err(Failure::usage(
                "`dmq dev` starts its own cluster; remove --metadata, --services and --context",
            ));
        }
        Ok(DevPlan {
            notify,
            ports: Ports { kafka: self.ports.kafka, rest: self.ports.rest, node: self.ports.node },
            settings: DevSettings::new(&self.set, notify)?,
            initial_state: self.file.as_deref().map(|file| InitialState::read(file, notify)).transpose()?,
        })
    }
}

fn announce(addresses: &Addresses, output: Format) -> Result<(), Failure> {
    ignore_closed_pipe(print_addresses(addresses, output))?;
    if !output.is_structured() {
        say!("The cluster is ready. Ctrl-C stops it and deletes its data.");
    }
    Ok(())
}

/// JSON takes one line, so that a test fixture can read it while this process runs.
fn print_addresses(addresses: &Addresses, output: Format) -> io::Result<()> {
    let mut out = io::stdout().lock();
    if output.is_structured() {
        output.write_item(addresses, &mut out)?;
    } else {
        for (name, value) in addresses.variables() {
            writeln!(out, "export {name}={value}")?;
        }
    }
    out.flush()
}
