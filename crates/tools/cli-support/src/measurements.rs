//! Renders the measurements of a benchmark as a table.

use std::io::{self, Write};

use bench::Measurements;

use crate::output::{Render, Table};

impl Render for Measurements {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{}", self.setting)?;
        let mut table =
            Table::new(["MEASUREMENT", "N", "PER SECOND", "P50 MS", "P95 MS", "P99 MS", "MAX MS", "REFUSED"]);
        for measurement in &self.measurements {
            table.row([
                measurement.name.clone(),
                measurement.n.to_string(),
                measurement.per_second.map_or_else(|| "-".to_owned(), |rate| format!("{rate:.0}")),
                format!("{:.2}", measurement.p50_ms),
                format!("{:.2}", measurement.p95_ms),
                format!("{:.2}", measurement.p99_ms),
                format!("{:.2}", measurement.max_ms),
                measurement.refused.to_string(),
            ]);
        }
        table.write(out)?;
        for measurement in self.measurements.iter().filter(|measurement| !measurement.counts.is_empty()) {
            let counts: Vec<String> =
                measurement.counts.iter().map(|(name, count)| format!("{count} {name}")).collect();
            writeln!(out, "{}: {}", measurement.name, counts.join(", "))?;
        }
        Ok(())
    }
}
