//! The history checkers for the key-value store. They have no side effects.
//!
//! A counter must equal the sum of the acknowledged additions. Additions with an unknown result may
//! or may not be included. Plain reads of the counter may be stale, but no staler than they report.
//!
//! The history of a register must be linearizable: there is an order of all operations in which
//! each one takes effect between its start and its end, and each read returns the last written
//! value. The search uses the algorithm of Wing and Gong, with Lowe's cache of known states
//! ("Testing for linearizability", 2017).

use std::{
    collections::{BTreeMap, HashSet},
    time::Duration,
};

use tokio::time::Instant;

/// The description of a violation contains the operations of this period before it.
const DESCRIBED_PERIOD: Duration = Duration::from_secs(2);

/// Additions to one counter.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CounterHistory {
    /// Number of acknowledged additions of 1.
    pub acknowledged: i64,
    /// Number of additions with an unknown result.
    pub unknown: i64,
}

impl CounterHistory {
    /// Whether `value` is a correct final value.
    pub fn allows(self, value: i64) -> bool {
        (self.acknowledged..=self.acknowledged + self.unknown).contains(&value)
    }
}

/// Plain reads of a counter that only increases.
#[derive(Debug, Default)]
pub struct PlainReads {
    /// The highest acknowledged value after each addition, in acknowledgement order.
    acknowledged: Vec<(Instant, i64)>,
    pub count: u64,
    /// Descriptions of the reads that were staler than they reported.
    pub outdated: Vec<String>,
}

impl PlainReads {
    /// Records that an addition was acknowledged, with the value after it.
    pub fn acknowledge(&mut self, at: Instant, value: i64) {
        let highest = self.acknowledged.last().map_or(value, |(_, highest)| value.max(*highest));
        self.acknowledged.push((at, highest));
    }

    /// Checks a read, given its start time and the staleness that it reported.
    pub fn check(&mut self, begun: Instant, age: Duration, value: i64) {
        self.count += 1;
        let Some(limit) = begun.checked_sub(age) else { return };
        let earlier = self.acknowledged.partition_point(|(at, _)| *at < limit);
        let last = earlier.checked_sub(1).and_then(|last| self.acknowledged.get(last));
        let expected = last.map_or(0, |(_, value)| *value);
        if value < expected {
            let age_ms = age.as_millis();
            self.outdated.push(format!("{value} instead of at least {expected}, with staleMs {age_ms}"));
        }
    }
}

/// An operation on a register. Its value is `None` until the first write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Returned this value.
    Read(Option<u64>),
    /// Wrote this value.
    Write(u64),
    /// Replaced `from` with `to`, if `succeeded`. Otherwise, the register had a different value.
    Replace { from: u64, to: u64, succeeded: bool },
}

/// An operation with its start and end.
#[derive(Debug, Clone, Copy)]
pub struct Operation {
    pub action: Action,
    pub begun: Instant,
    /// `None`: the result is unknown. The operation may take effect at any later time, or never.
    pub ended: Option<Instant>,
}

impl Action {
    /// Returns the register's value after the operation, or `None` if the operation is impossible
    /// given the previous value.
    fn apply(self, value: Option<u64>) -> Option<Option<u64>> {
        match self {
            Self::Read(read) => (read == value).then_some(value),
            Self::Write(written) => Some(Some(written)),
            Self::Replace { from, to, succeeded: true } => (value == Some(from)).then_some(Some(to)),
            Self::Replace { from, succeeded: false, .. } => (value != Some(from)).then_some(value),
        }
    }
}

/// All operations, by register.
#[derive(Debug, Default)]
pub struct RegisterHistories(pub BTreeMap<String, Vec<Operation>>);

impl RegisterHistories {
    /// Returns the registers whose history is not linearizable.
    pub fn violations(&self) -> Vec<&str> {
        let violated = self.0.iter().filter(|(_, operations)| !is_linearizable(operations));
        violated.map(|(name, _)| name.as_str()).collect()
    }

    /// Describes the first register whose history is not linearizable, with the operations around
    /// the violation.
    pub fn describe_violation(&self) -> Option<String> {
        self.0.iter().find_map(|(name, operations)| {
            let at = find_violation(operations)?;
            let start = operations.iter().map(|operation| operation.begun).min()?;
            let ms = |time: Instant| time.duration_since(start).as_millis().to_string();
            let recent = operations.iter().filter(|operation| {
                operation.begun <= at && operation.ended.is_none_or(|ended| ended + DESCRIBED_PERIOD >= at)
            });
            let lines = recent.map(|Operation { action, begun, ended }| {
                let ended = ended.map_or_else(|| "?".to_owned(), ms);
                format!("  {} to {ended} ms: {action:?}", ms(*begun))
            });
            let lines: Vec<String> = lines.collect();
            Some(format!("{name} is not linearizable at {} ms:\n{}", ms(at), lines.join("\n")))
        })
    }

    /// The number of operations.
    pub(crate) fn len(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }
}

/// A state in the search: the operations that have taken effect, and the value after them.
#[derive(Clone, PartialEq, Eq, Hash)]
struct SearchState {
    /// All operations before this position have taken effect.
    first: usize,
    /// Later operations that have taken effect, in ascending order. Only concurrent operations
    /// appear here.
    others: Vec<usize>,
    value: Option<u64>,
}

impl SearchState {
    fn contains(&self, position: usize) -> bool {
        position < self.first || self.others.binary_search(&position).is_ok()
    }

    /// Returns the state after one more operation.
    fn after(&self, position: usize, value: Option<u64>) -> Self {
        let mut first = self.first;
        let mut others = self.others.clone();
        if let Err(at) = others.binary_search(&position) {
            others.insert(at, position);
        }
        while others.first() == Some(&first) {
            others.remove(0);
            first += 1;
        }
        Self { first, others, value }
    }
}

/// Returns the earliest end time among operations that are sorted by start time. `None` if all
/// results are unknown.
fn first_end<'a>(operations: impl Iterator<Item = &'a Operation>) -> Option<Instant> {
    let mut first: Option<Instant> = None;
    for operation in operations {
        if first.is_some_and(|first| operation.begun > first) {
            break;
        }
        first = match (first, operation.ended) {
            (Some(first), Some(ended)) => Some(first.min(ended)),
            (first, ended) => first.or(ended),
        };
    }
    first
}

/// Whether the operations on one register are linearizable. The register initially has no value.
fn is_linearizable(operations: &[Operation]) -> bool {
    find_violation(operations).is_none()
}

/// Returns the end of the first operation that no order can include, or `None` if the operations
/// are linearizable.
fn find_violation(operations: &[Operation]) -> Option<Instant> {
    let mut operations = operations.to_vec();
    operations.sort_by_key(|operation| operation.begun);
    let start = SearchState { first: 0, others: Vec::new(), value: None };
    let mut left = vec![start];
    let mut known = HashSet::new();
    let mut furthest: Option<Instant> = None;
    while let Some(state) = left.pop() {
        let pending =
            || operations.iter().enumerate().skip(state.first).filter(|(at, _)| !state.contains(*at));
        // An operation that begins after another one has ended cannot come before it.
        // If only unknown results remain, the order is complete.
        let limit = first_end(pending().map(|(_, operation)| operation))?;
        furthest = furthest.max(Some(limit));
        let candidates = pending().take_while(|(_, operation)| operation.begun <= limit);
        let next = candidates
            .filter_map(|(at, operation)| Some(state.after(at, operation.action.apply(state.value)?)));
        // The earliest operation is tried first.
        let next: Vec<SearchState> = next.filter(|next| known.insert(next.clone())).collect();
        left.extend(next.into_iter().rev());
    }
    furthest
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a history from actions with their start and end in ms. An end of 0 is unknown.
    fn check(operations: &[(Action, u64, u64)]) -> bool {
        let origin = Instant::now();
        let at = |ms| origin + Duration::from_millis(ms);
        let operation = |(action, begun, ended): &(Action, u64, u64)| Operation {
            action: *action,
            begun: at(*begun),
            ended: (*ended > 0).then(|| at(*ended)),
        };
        is_linearizable(&operations.iter().map(operation).collect::<Vec<_>>())
    }

    const fn replace(from: u64, to: u64, succeeded: bool) -> Action {
        Action::Replace { from, to, succeeded }
    }

    #[test]
    fn correct_histories_are_accepted() {
        use Action::{Read, Write};
        assert!(check(&[]));
        assert!(check(&[(Read(None), 1, 2), (Write(1), 3, 4), (Read(Some(1)), 5, 6)]));
        // A concurrent read returns the old or the new value.
        assert!(check(&[(Write(1), 1, 2), (Write(2), 3, 9), (Read(Some(1)), 4, 5), (Read(Some(2)), 6, 7)]));
        assert!(check(&[(Write(1), 1, 2), (replace(1, 2, true), 3, 6), (replace(1, 3, false), 4, 5)]));
        // A write of unknown result can take effect much later, or never.
        assert!(check(&[(Write(1), 1, 0), (Read(None), 5, 6), (Read(Some(1)), 7, 8)]));
        assert!(check(&[(Write(1), 1, 0), (Read(None), 5, 6)]));
    }

    #[test]
    fn violations_are_found() {
        use Action::{Read, Write};
        assert!(!check(&[(Write(1), 1, 2), (Read(None), 3, 4)]), "stale read");
        assert!(!check(&[(Write(1), 1, 2), (Write(2), 3, 9), (Read(Some(2)), 4, 5), (Read(Some(1)), 6, 7)]));
        assert!(!check(&[(Write(1), 1, 2), (replace(1, 2, true), 3, 9), (replace(1, 3, true), 4, 8)]));
        assert!(!check(&[(Read(Some(7)), 1, 2)]), "no client wrote this value");
        assert!(!check(&[(Write(1), 5, 0), (Read(Some(1)), 1, 2)]), "the read ended before the write began");
    }

    #[test]
    fn a_violation_is_described_with_the_operations_before_it() {
        let origin = Instant::now();
        let operation = |(action, ms): (Action, u64)| {
            let begun = origin + Duration::from_millis(ms);
            Operation { action, begun, ended: Some(begun + Duration::from_millis(5)) }
        };
        let stale = Action::Read(Some(1));
        let actions = [(Action::Write(1), 0), (Action::Write(2), 9_000), (stale, 9_010), (stale, 9_020)];
        let registers = RegisterHistories([("a".to_owned(), actions.map(operation).to_vec())].into());
        let expected = [
            "a is not linearizable at 9015 ms:",
            "  9000 to 9005 ms: Write(2)",
            "  9010 to 9015 ms: Read(Some(1))",
        ];
        assert_eq!(registers.describe_violation(), Some(expected.join("\n")));
    }

    #[test]
    fn long_histories_are_checked_quickly() {
        let clients = (0..4_u64).flat_map(|client| {
            (0..500_u64)
                .map(move |n| (Action::Write(client * 1_000 + n), 10 * n + client + 1, 10 * n + client + 8))
        });
        let mut operations: Vec<_> = clients.collect();
        assert!(check(&operations));
        operations.push((Action::Read(Some(0)), 6_000, 6_001));
        assert!(!check(&operations));
    }

    #[test]
    fn a_counter_includes_all_acknowledged_additions() {
        let history = CounterHistory { acknowledged: 5, unknown: 1 };
        assert_eq!([4, 5, 6, 7].map(|value| history.allows(value)), [false, true, true, false]);
    }

    #[test]
    fn a_plain_read_may_only_lack_additions_within_its_age() {
        let origin = Instant::now();
        let at = |ms| origin + Duration::from_millis(ms);
        let ms = Duration::from_millis;
        let mut reads = PlainReads::default();
        reads.acknowledge(at(100), 2);
        reads.acknowledge(at(110), 1);
        reads.acknowledge(at(200), 3);
        for (begun, age, value) in [(100, 0, 0), (150, 0, 2), (250, 60, 2), (250, 60, 3), (300, 10, 4)] {
            reads.check(at(begun), ms(age), value);
        }
        assert!(reads.outdated.is_empty(), "{:?}", reads.outdated);
        reads.check(at(250), ms(40), 2);
        reads.check(at(150), ms(10), 1);
        assert_eq!((reads.count, reads.outdated.len()), (7, 2));
    }
}
