//! `dmq-lab bench idle`.

use std::{
    io::{self, Write},
    time::Duration,
};

use clap::Args;
use cli_support::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table},
};
use lab_bench::idle::{self, IdleMeasurement, IdleOptions};
use serde::Serialize;
use settings::Quantity;

use crate::program::dmq;

/// Measure start time, memory and CPU time of an idle temporary cluster
#[derive(Debug, Args)]
pub(crate) struct IdleBench {
    /// Number of metadata nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    nodes: u64,
    /// Number of brokers
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(0..=50))]
    brokers: u64,
    /// Duration of the CPU measurement, in seconds
    #[arg(long, default_value_t = 30, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u64>(1..=3600))]
    seconds: u64,
}

impl IdleBench {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let duration = Duration::from_secs(self.seconds);
        let options = IdleOptions { program: dmq()?, nodes: self.nodes, brokers: self.brokers, duration };
        let measurements = IdleMeasurements(idle::measure(options).await?);
        connection.output.emit(&measurements)
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct IdleMeasurements(Vec<IdleMeasurement>);

impl Render for IdleMeasurements {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["MEASUREMENT", "VALUE", "UNIT"]);
        for measurement in &self.0 {
            table.row([
                measurement.name.clone(),
                format!("{:.1}", measurement.value),
                measurement.unit.to_owned(),
            ]);
        }
        table.write(out)
    }
}
