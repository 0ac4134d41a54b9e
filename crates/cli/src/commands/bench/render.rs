//! Renders benchmark reports as tables.

use std::io::{self, Write};

use bench::data::DataReport;

use crate::{
    Dmq,
    output::{Render, Table, or_dash},
};

impl Render<Dmq> for DataReport {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{}: {}", self.benchmark, self.setting)?;
        writeln!(
            out,
            "{} records in {:.2} s: {:.0} per second, {:.1} MiB/s; {} failed, {} unknown\n",
            self.records,
            self.seconds,
            self.records_per_second,
            self.mib_per_second,
            self.failed,
            self.unknown
        )?;
        if let Some(latency) = &self.latency {
            let mut table = Table::new(["LATENCY OF", "P50 MS", "P99 MS", "P99.9 MS", "MAX MS"]);
            table.row([
                latency.n.to_string(),
                format!("{:.2}", latency.p50_ms),
                format!("{:.2}", latency.p99_ms),
                format!("{:.2}", latency.p999_ms),
                format!("{:.2}", latency.max_ms),
            ]);
            table.write(out)?;
            writeln!(out)?;
        }
        let mut table = Table::new(["SECOND", "RECORDS", "MIB", "MAX MS"]);
        for second in &self.over_time {
            table.row([
                second.second.to_string(),
                second.records.to_string(),
                format!("{:.1}", second.mib),
                if self.latency.is_some() { format!("{:.1}", second.max_ms) } else { or_dash::<f64>(None) },
            ]);
        }
        table.write(out)?;
        render_brokers(self, out)
    }
}

/// Prints the resources that the brokers used, if they are known.
fn render_brokers(report: &DataReport, out: &mut dyn Write) -> io::Result<()> {
    if report.brokers.is_empty() {
        return Ok(());
    }
    writeln!(out)?;
    let mut table = Table::new(["BROKER", "PID", "CPU S", "CPU % OF A CORE", "MEMORY MIB", "PEAK MIB"]);
    for broker in &report.brokers {
        table.row([
            broker.broker.to_string(),
            broker.pid.to_string(),
            format!("{:.2}", broker.cpu_seconds),
            format!("{:.0}", broker.cpu_percent),
            format!("{:.0}", broker.memory_mib),
            format!("{:.0}", broker.peak_mib),
        ]);
    }
    table.write(out)?;
    match report.brokers_cpu_seconds_per_gb {
        Some(cpu) => writeln!(out, "\nCPU time of all brokers: {cpu:.2} s per GB"),
        None => Ok(()),
    }
}
