//! [`AgeReport`]: the counts, the trends and the verdict of a run.

use std::{
    collections::BTreeMap,
    io::{self, Write},
    time::Duration,
};

use cli_support::output::{Render, Table};
use common::topic_name::AUDIT_TOPIC;
use drill::report::Verdict;
use serde::Serialize;

use super::{
    churn::{ACTIVITIES, Tally},
    scale::Scale,
    series::Measure,
    trend::{Level, Trend},
};

/// The share of each planned count that a run must reach.
const REACHED_MIN: f64 = 0.9;

/// A shorter run ends while caches and histories with a fixed size are still filling.
const JUDGED_FROM: Duration = Duration::from_hours(2);

/// The result of a run.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AgeReport {
    pub(crate) verdict: Verdict,
    seconds: u64,
    counts: BTreeMap<&'static str, Count>,
    /// The clients that failed and were replaced, by activity.
    failures: BTreeMap<&'static str, Failures>,
    /// Whether the trends are part of the verdict.
    are_trends_judged: bool,
    series: Vec<JudgedSeries>,
    problems: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
struct Count {
    planned: u64,
    reached: u64,
}

#[derive(Debug, Serialize)]
struct Failures {
    count: u32,
    last: String,
}

#[derive(Debug, Serialize)]
struct JudgedSeries {
    measure: &'static str,
    subject: String,
    trend: Option<Trend>,
}

impl AgeReport {
    /// Judges a run that was planned for `duration`. `problems` are the violated guarantees.
    pub(super) fn new(
        duration: Duration,
        scale: Scale,
        tallies: &BTreeMap<&'static str, Tally>,
        trends: Vec<(Measure, String, Option<Trend>)>,
        mut problems: Vec<String>,
    ) -> Self {
        let mut counts = BTreeMap::<_, Count>::new();
        let mut failures = BTreeMap::new();
        for activity in &ACTIVITIES {
            let tally = tallies.get(activity.name).cloned().unwrap_or_default();
            let clients = (scale.rate(activity.per_year) * duration.as_secs_f64()).round() as u64;
            for (name, each) in activity.creates {
                let count = counts.entry(*name).or_default();
                count.planned += clients * u64::from(*each);
                count.reached += u64::from(tally.succeeded) * u64::from(*each);
            }
            failures
                .extend(tally.last_error.map(|last| (activity.name, Failures { count: tally.failed, last })));
        }
        for (name, Count { planned, reached }) in &counts {
            if (*reached as f64) < REACHED_MIN * *planned as f64 {
                problems.push(format!("the run has reached only {reached} of {planned} {name}"));
            }
        }
        let series = trends.into_iter().map(|(measure, subject, trend)| JudgedSeries {
            measure: measure.name(),
            subject,
            trend,
        });
        let series: Vec<_> = series.collect();
        let are_trends_judged = duration >= JUDGED_FROM;
        for JudgedSeries { measure, subject, trend } in series.iter().filter(|_| are_trends_judged) {
            if trend.is_none_or(|trend| trend.grows) && subject != AUDIT_TOPIC {
                problems.push(format!("{subject}: {measure}: {}", describe(trend.as_ref())));
            }
        }
        let verdict = if problems.is_empty() { Verdict::Pass } else { Verdict::Fail };
        Self { verdict, seconds: duration.as_secs(), counts, failures, are_trends_judged, series, problems }
    }
}

fn describe(trend: Option<&Trend>) -> &'static str {
    trend.map_or("too few samples", |trend| if trend.grows { "GROWS" } else { "levels off" })
}

impl Render for AgeReport {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let range = |level: Option<Level>| {
            level.map_or_else(|| "-".to_owned(), |it| format!("{:.2} to {:.2}", it.floor, it.ceiling))
        };
        let mut trends = Table::new(["MEASURE", "SUBJECT", "MIDDLE OF THE RUN", "END OF THE RUN", "TREND"]);
        for JudgedSeries { measure, subject, trend } in &self.series {
            let (earlier, later) = (range(trend.map(|it| it.earlier)), range(trend.map(|it| it.later)));
            trends.row([
                (*measure).to_owned(),
                subject.clone(),
                earlier,
                later,
                describe(trend.as_ref()).to_owned(),
            ]);
        }
        trends.write(out)?;
        writeln!(out, "{AUDIT_TOPIC} may grow: it keeps 90 days, and no setting shortens this time.")?;
        if !self.are_trends_judged {
            writeln!(out, "Trends count only in runs of at least {} s.", JUDGED_FROM.as_secs())?;
        }
        let mut counts = Table::new(["CREATED", "PLANNED", "REACHED"]);
        for (name, count) in &self.counts {
            counts.row([(*name).to_owned(), count.planned.to_string(), count.reached.to_string()]);
        }
        writeln!(out)?;
        counts.write(out)?;
        writeln!(out)?;
        for (activity, Failures { count, last }) in &self.failures {
            writeln!(out, "{activity}: {count} clients failed and were replaced; the last was {last}")?;
        }
        for problem in &self.problems {
            writeln!(out, "FAILED {problem}")?;
        }
        let verdict = if self.verdict == Verdict::Pass { "PASS" } else { "FAIL" };
        writeln!(out, "{verdict}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the problems of a run in which this share of the clients has succeeded.
    fn problems(hours: u64, share: f64, grows: bool) -> Vec<String> {
        let tallies = ACTIVITIES.iter().map(|activity| {
            let mut tally = Tally::default();
            tally.succeeded = (f64::from(activity.per_year) * share) as u32;
            (activity.name, tally)
        });
        let level = Level { floor: 1.0, ceiling: 1.0 };
        let trends = vec![(
            Measure::Files,
            "broker-101".to_owned(),
            Some(Trend { earlier: level, later: level, grows }),
        )];
        let scale = Scale { factor: 4380, percent: 100 };
        AgeReport::new(Duration::from_hours(hours), scale, &tallies.collect(), trends, Vec::new()).problems
    }

    #[test]
    fn a_run_fails_if_it_falls_short_of_its_counts() {
        assert_eq!(problems(2, 0.95, false), [""; 0]);
        let short = problems(2, 0.5, false);
        for name in ["connections", "producer ids", "transactions", "jobs"] {
            assert!(
                short.contains(&format!("the run has reached only 500000 of 1000000 {name}")),
                "{short:?}"
            );
        }
    }

    #[test]
    fn growth_fails_only_a_run_that_outlasts_the_warm_up() {
        assert_eq!(problems(2, 1.0, true), ["broker-101: files: GROWS"]);
        assert_eq!(problems(1, 1.0, true), [""; 0]);
    }
}
