//! Renders a drill report as text.

use std::io::{self, Write};

use drill::report::{RecordsReport, Report, Verdict};

use crate::output::{Render, Table};

/// Maximum number of violations printed per kind.
const VIOLATIONS_MAX: usize = 10;

/// Maximum number of violations printed per kind and partition.
const PARTITION_VIOLATIONS_MAX: usize = 3;

impl Render for Report {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let verdict = match self.verdict {
            Verdict::Pass => "PASS",
            Verdict::Fail => "FAIL",
        };
        writeln!(out, "{verdict}  {} on {}, {} time(s)\n", self.drill, self.cluster, self.times)?;
        let mut timings = Table::new(["TIMING", "N", "P50 MS", "P95 MS", "P99 MS", "MAX MS"]);
        for (name, timing) in &self.timings {
            timings.row([
                (*name).to_owned(),
                timing.n.to_string(),
                format!("{:.0}", timing.p50_ms),
                format!("{:.0}", timing.p95_ms),
                format!("{:.0}", timing.p99_ms),
                format!("{:.0}", timing.max_ms),
            ]);
        }
        timings.write(out)?;
        writeln!(
            out,
            "\nwrites of metadata: {} acknowledged ({} of them lost), {} refused, {} unknown",
            self.writes.acknowledged,
            self.violations.lost.len(),
            self.writes.refused,
            self.writes.unknown
        )?;
        render_records(&self.records, out)?;
        if self.writes.unknown > 0 || self.records.iter().any(|it| it.verdict.unknown > 0) {
            writeln!(
                out,
                "unknown: the client got no result during a fault, so the write may or may not exist"
            )?;
        }
        for (name, value) in &self.figures {
            writeln!(out, "{name}: {value}")?;
        }
        for (name, check) in &self.checks {
            let mark = if check.failed == 0 { "ok  " } else { "FAIL" };
            writeln!(out, "  {mark} {name} ({} of {})", check.passed, check.passed + check.failed)?;
            if let Some(example) = &check.example {
                writeln!(out, "       {example}")?;
            }
        }
        let violations = [
            ("lost", &self.violations.lost),
            ("invented", &self.violations.invented),
            ("diverged", &self.violations.diverged),
            ("applied twice", &self.violations.repeated),
        ];
        for (kind, found) in violations {
            for violation in found.iter().take(VIOLATIONS_MAX) {
                writeln!(out, "  {kind}: {violation}")?;
            }
        }
        for path in &self.record_histories {
            writeln!(out, "\nall records of the failed run are listed in {}", path.display())?;
        }
        match &self.error {
            Some(error) => writeln!(out, "\nended early: {error}"),
            None => Ok(()),
        }
    }
}

/// Prints a table of all partitions, and the first violations in each.
fn render_records(records: &[RecordsReport], out: &mut dyn Write) -> io::Result<()> {
    if records.is_empty() {
        return Ok(());
    }
    let mut table = Table::new([
        "PARTITION",
        "ACKNOWLEDGED",
        "REFUSED",
        "UNKNOWN",
        "LOST",
        "DUPLICATED",
        "REORDERED",
        "INVENTED",
        "RETRACTED",
    ]);
    for RecordsReport { partition, verdict } in records {
        let [lost, duplicated, reordered, invented, retracted] =
            verdict.violations().map(|(_, violations)| violations.len().to_string());
        table.row([
            partition.to_string(),
            verdict.acknowledged.to_string(),
            verdict.refused.to_string(),
            verdict.unknown.to_string(),
            lost,
            duplicated,
            reordered,
            invented,
            retracted,
        ]);
    }
    writeln!(out)?;
    table.write(out)?;
    for RecordsReport { partition, verdict } in records {
        for (kind, violations) in verdict.violations() {
            for violation in violations.iter().take(PARTITION_VIOLATIONS_MAX) {
                writeln!(out, "  {kind} in partition {partition}: {violation}")?;
            }
        }
    }
    writeln!(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_results_are_explained() {
        let mut report = Report {
            drill: String::new(),
            cluster: String::new(),
            times: 1,
            verdict: Verdict::Pass,
            timings: [].into(),
            writes: Default::default(),
            violations: Default::default(),
            records: Vec::new(),
            failover: None,
            figures: [].into(),
            checks: [].into(),
            record_histories: Vec::new(),
            error: None,
        };
        for unknown in [0, 20] {
            report.writes.unknown = unknown;
            let mut out = Vec::new();
            report.render(&mut out).unwrap();
            assert_eq!(String::from_utf8(out).unwrap().contains("no result during a fault"), unknown > 0);
        }
    }
}
