//! Visits each pair of subschemas once, and collects the findings.

use std::collections::{BTreeSet, VecDeque};

use common::schemas::{CompatibilityPolicy, Direction, FindingSeverity, SchemaFinding};

use super::{Both, Difference, FINDINGS_MAX, View, whole};
use crate::{
    Steps,
    arguments::Comparison,
    json_schema::graph::{Graph, Node, NodeId, ROOT},
    steps::OutOfSteps,
};

/// The most trials inside each other, such as for unions inside unions. This bounds the stack.
const TRIALS_MAX: usize = 256;

/// One pass over a pair of subschemas, and over all pairs inside them that must also be compatible.
#[derive(Default)]
pub(super) struct Pass {
    pending: VecDeque<Both<View>>,
    /// A trial only decides, and stops at the first error. The outermost pass reports.
    pub(super) is_trial: bool,
    pub(super) errors: usize,
}

pub(super) struct Comparer<'a> {
    pub(super) graphs: Both<&'a Graph>,
    direction: Direction,
    pub(super) is_lenient: bool,
    pub(super) steps: &'a mut Steps,
    pub(super) pass: Pass,
    findings: Vec<SchemaFinding>,
    trials: usize,
    /// Whether `graphs` are swapped, as inside `not`.
    pub(super) is_reversed: bool,
    /// The pairs that trials have passed or still work on. This ends the recursion.
    assumed: BTreeSet<Trial>,
    /// The same pairs in their order. A failed trial withdraws all that were added since its start.
    trail: Vec<Trial>,
    incompatible: BTreeSet<Trial>,
}

/// A pair, and the value of `is_reversed`.
type Trial = (Both<View>, bool);

pub(crate) fn compare(
    old: &Graph,
    new: &Graph,
    Comparison { direction, policy }: Comparison,
    steps: &mut Steps,
) -> Result<Vec<SchemaFinding>, OutOfSteps> {
    let (reader, writer) = if direction == Direction::Backward { (new, old) } else { (old, new) };
    let mut comparer = Comparer {
        graphs: Both { reader, writer },
        direction,
        is_lenient: policy == CompatibilityPolicy::Lenient,
        steps,
        pass: Pass::default(),
        findings: Vec::new(),
        trials: 0,
        is_reversed: false,
        assumed: BTreeSet::new(),
        trail: Vec::new(),
        incompatible: BTreeSet::new(),
    };
    comparer.require(Both { reader: ROOT, writer: ROOT })?;
    let mut visited = BTreeSet::new();
    while let Some(pair) = comparer.pass.pending.pop_front().filter(|_| comparer.pass.errors < FINDINGS_MAX) {
        if visited.insert(pair) {
            comparer.compare_views(pair)?;
        }
    }
    Ok(comparer.findings)
}

impl<'a> Comparer<'a> {
    pub(super) fn nodes(&self, ids: Both<NodeId>) -> Both<&'a Node> {
        Both { reader: &self.graphs.reader[ids.reader], writer: &self.graphs.writer[ids.writer] }
    }

    pub(super) fn targets(&self, ids: Both<NodeId>) -> Both<NodeId> {
        Both { reader: self.graphs.reader.target(ids.reader), writer: self.graphs.writer.target(ids.writer) }
    }

    pub(super) fn reader_is_new(&self) -> bool {
        self.direction == Direction::Backward
    }

    pub(super) fn old_and_new<T>(&self, both: Both<T>) -> (T, T) {
        if self.reader_is_new() { (both.writer, both.reader) } else { (both.reader, both.writer) }
    }

    /// Returns the path in the new schema, or the old one if the subschema is removed.
    pub(super) fn new_path(&self, nodes: Both<&'a Node>) -> &'a str {
        let (old, new) = self.old_and_new(nodes);
        if new.path.is_empty() { &old.path } else { &new.path }
    }

    /// Adds a pair to the current pass. Its findings become those of the pass.
    pub(super) fn require(&mut self, ids: Both<NodeId>) -> Result<(), OutOfSteps> {
        self.require_views(self.targets(ids).map(whole))
    }

    pub(super) fn require_views(&mut self, pair: Both<View>) -> Result<(), OutOfSteps> {
        self.pass.pending.push_back(pair);
        self.steps.take(4)
    }

    /// Returns whether a pair is compatible, and then adds its warnings.
    pub(super) fn reads(&mut self, ids: Both<NodeId>) -> Result<bool, OutOfSteps> {
        let is_compatible = self.try_views(self.targets(ids).map(whole))?;
        if is_compatible && self.wants_warnings() {
            self.require(ids)?;
        }
        Ok(is_compatible)
    }

    pub(super) fn try_views(&mut self, first: Both<View>) -> Result<bool, OutOfSteps> {
        self.steps.take(4)?;
        if self.trials == TRIALS_MAX {
            return Err(OutOfSteps);
        }
        self.trials += 1;
        let outer =
            std::mem::replace(&mut self.pass, Pass { pending: [first].into(), is_trial: true, errors: 0 });
        let start = self.trail.len();
        let mut failed = None;
        while let Some(pair) = self.pass.pending.pop_front() {
            let trial = (pair, self.is_reversed);
            if self.incompatible.contains(&trial) {
                self.pass.errors += 1;
            } else if self.assumed.insert(trial) {
                self.trail.push(trial);
                self.compare_views(pair)?;
            }
            if self.pass.errors > 0 {
                failed = Some(trial);
                break;
            }
        }
        if let Some(trial) = failed {
            self.incompatible.extend([(first, self.is_reversed), trial]);
            for trial in self.trail.drain(start..) {
                self.assumed.remove(&trial);
            }
        }
        self.pass = outer;
        self.trials -= 1;
        Ok(failed.is_none())
    }

    /// Decides as if the writer read the reader's values. This compares the contents of `not`.
    pub(super) fn reads_reversed(&mut self, ids: Both<NodeId>) -> Result<bool, OutOfSteps> {
        let pair = self.targets(ids).map(whole);
        self.swap_sides();
        let result = self.try_views(Both { reader: pair.writer, writer: pair.reader });
        self.swap_sides();
        result
    }

    fn swap_sides(&mut self) {
        std::mem::swap(&mut self.graphs.reader, &mut self.graphs.writer);
        self.is_reversed = !self.is_reversed;
    }

    pub(super) fn error(&mut self, describe: impl FnOnce(&Self) -> Difference) {
        self.pass.errors += 1;
        if !self.pass.is_trial && self.pass.errors <= FINDINGS_MAX {
            self.report(FindingSeverity::Error, describe(self));
        }
    }

    pub(super) fn wants_warnings(&self) -> bool {
        !self.pass.is_trial && self.findings.len() < self.pass.errors.min(FINDINGS_MAX) + FINDINGS_MAX
    }

    pub(super) fn warn(&mut self, describe: impl FnOnce(&Self) -> Difference) {
        if self.wants_warnings() {
            self.report(FindingSeverity::Warning, describe(self));
        }
    }

    /// Warns about a harmful change that Confluent does not see. Inside `not`, where the warning
    /// would be lost, it is an error.
    pub(super) fn tolerate(&mut self, describe: impl FnOnce(&Self) -> Difference) {
        if self.is_reversed { self.error(describe) } else { self.warn(describe) }
    }

    fn report(
        &mut self,
        severity: FindingSeverity,
        Difference { code, path, forms, reason, fix }: Difference,
    ) {
        let (old, new) = self.old_and_new(forms);
        let finding = SchemaFinding { severity, code, path, old, new, reason, fix };
        if !self.findings.contains(&finding) {
            self.findings.push(finding);
        }
    }

    /// Describes a keyword with another value. The fix restores the old value.
    pub(super) fn changed(
        &self,
        nodes: Both<&'a Node>,
        code: &str,
        keyword: &str,
        forms: Both<Option<String>>,
        what: &str,
    ) -> Difference {
        let fix = match self.old_and_new(Both { reader: &forms.reader, writer: &forms.writer }).0 {
            Some(old) => format!("set \"{keyword}\" to {old}"),
            None => format!("remove \"{keyword}\""),
        };
        let path = format!("{}/{keyword}", self.new_path(nodes));
        Difference { code: code.to_owned(), path, forms, reason: self.refuses(what), fix }
    }

    pub(super) fn refuses(&self, what: &str) -> String {
        let (writer, reader) = if self.reader_is_new() { ("old", "new") } else { ("new", "old") };
        format!("{writer} records can have {what}, which the {reader} schema refuses")
    }
}
