//! Processes that work at this moment, but keep failing.

use std::collections::BTreeMap;

use crate::{Component, Problem, ProblemKind, text::duration};

/// Only the starts in this period count.
pub const FLAPPING_PERIOD_MS: u64 = 600_000;

/// The loop has ended after this many of its mean intervals without a start.
const INTERVALS_MAX: u64 = 3;

/// The registration of a new broker process, the beginning of a demotion, or the election of a
/// controller.
#[derive(Debug, Clone)]
pub struct Start {
    /// The broker, or the quorum.
    pub component: Component,
    /// The time since then.
    pub ago_ms: u64,
    /// For a demotion, its evidence.
    pub evidence: Option<String>,
}

pub(crate) fn problems(starts: &[Start]) -> Vec<Problem> {
    let mut ages: BTreeMap<(Component, bool), Vec<&Start>> = BTreeMap::new();
    for start in starts.iter().filter(|it| it.ago_ms <= FLAPPING_PERIOD_MS) {
        ages.entry((start.component, start.evidence.is_some())).or_default().push(start);
    }
    let problems = ages.into_iter().filter_map(|((component, is_demotion), starts)| {
        // A rolling restart can cause an election for each of five nodes.
        let (verb, times_min, show) = match component {
            Component::Broker(id) if is_demotion => ("been demoted", 2, format!("dmq broker describe {id}")),
            Component::Broker(id) => (
                "started",
                4,
                format!("dmq logs {id} --level warn   # without an error, it was probably killed"),
            ),
            _ => ("changed", 7, "dmq raft status".to_owned()),
        };
        let Start { ago_ms: last, evidence, .. } = starts.iter().min_by_key(|it| it.ago_ms)?;
        let (times, first, last) = (starts.len() as u64, starts.iter().map(|it| it.ago_ms).max()?, *last);
        if times < times_min || last > (first - last) / (times - 1) * INTERVALS_MAX {
            return None;
        }
        let article = if component == Component::Quorum { "the " } else { "" };
        let text = format!(
            "{article}{component} has {verb} {times} times in {}, most recently {} ago{}",
            duration(first),
            duration(last),
            evidence.as_ref().map(|it| format!(": {it}")).unwrap_or_default()
        );
        let problem = Problem::new(ProblemKind::Flapping, component.to_string(), text).into_warning();
        Some(problem.with_value(times, times_min - 1).with_commands([show]))
    });
    problems.collect()
}
