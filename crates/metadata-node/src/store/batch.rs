//! Queued operations, and how they are merged into one transaction.
//!
//! Only the final state of a transaction is visible, so operations are merged when they are added.
//! For example, an entry that is appended and truncated in the same transaction is never written.
//! The operations keep their order, and all of them become durable at the same time.

use bytes::Bytes;
use tokio::sync::oneshot;

use super::{
    AppliedEntry, LogPosition, LogRow, ProjectionImage, RaftId, SnapshotRecord, StoreError, TermRenumbering,
    VoteRecord,
    database::{DurableState, Step},
};

/// A callback for the outcome of an operation. It is called once: after the operation has become
/// durable, or after it has failed. Dropping it reports [`StoreError::Closed`].
pub(crate) struct Completion(Option<Callback>);

type Callback = Box<dyn FnOnce(Result<(), StoreError>) + Send>;

impl Completion {
    /// Creates a completion that calls `f` with the outcome.
    pub(crate) fn new(f: impl FnOnce(Result<(), StoreError>) + Send + 'static) -> Self {
        Self(Some(Box::new(f)))
    }

    /// Creates a completion that sends the outcome to a channel.
    pub(super) fn channel() -> (Self, oneshot::Receiver<Result<(), StoreError>>) {
        let (sender, receiver) = oneshot::channel();
        // The receiver may have stopped waiting.
        (Self::new(move |outcome| drop(sender.send(outcome))), receiver)
    }

    pub(super) fn complete(mut self, outcome: Result<(), StoreError>) {
        if let Some(f) = self.0.take() {
            f(outcome);
        }
    }
}

impl Drop for Completion {
    fn drop(&mut self) {
        if let Some(f) = self.0.take() {
            f(Err(StoreError::Closed));
        }
    }
}

/// An operation for the writer to perform.
pub(crate) enum WriteOp {
    Vote(VoteRecord, Completion),
    Append(Vec<LogRow>, Completion),
    /// Deletes the entries after this position, or all entries if `None`.
    Truncate(Option<LogPosition>, Completion),
    /// Deletes the entries up to and including this position.
    Purge(LogPosition, Completion),
    /// Adds applied entries to the projection. No caller waits for this operation.
    Project(Vec<AppliedEntry>),
    StageSnapshot {
        id: i64,
        record: Box<SnapshotRecord>,
        bytes: i64,
        sha256: String,
        done: Completion,
    },
    SnapshotChunk {
        id: i64,
        seq: i64,
        data: Bytes,
        done: Completion,
    },
    CompleteSnapshot {
        id: i64,
        last: Option<LogPosition>,
        image: Option<ProjectionImage>,
        done: Completion,
    },
    /// Gives a database without votes and entries another Raft id, which its next start uses.
    SetRaftId(RaftId, Completion),
    /// Records the evidence that the database has lost commits. No later operation completes.
    Refuse(String),
    /// Renumbers terms. The database is closed afterwards.
    ResetTerms(TermRenumbering, Completion),
    /// Completes after all previous changes to the projection have been written.
    Flush(Completion),
    /// Ends the writer after all previous operations.
    Close(Completion),
}

/// The changes to the log and the vote within one transaction.
#[derive(Default)]
pub(super) struct LogEdit {
    vote: Option<VoteRecord>,
    /// `Some(after)`: the entries after `after` are deleted.
    truncate: Option<Option<LogPosition>>,
    rows: Vec<LogRow>,
    bytes: usize,
    purge: Option<LogPosition>,
}

impl LogEdit {
    pub(super) fn vote(&mut self, vote: VoteRecord) {
        self.vote = Some(vote);
    }

    pub(super) fn append(&mut self, rows: Vec<LogRow>) {
        self.bytes += rows.iter().map(LogRow::bytes).sum::<usize>();
        if self.rows.is_empty() {
            self.rows = rows;
        } else {
            self.rows.extend(rows);
        }
    }

    pub(super) fn truncate(&mut self, after: Option<LogPosition>) {
        self.rows.retain(|row| after.is_some_and(|after| row.position.index <= after.index));
        let index = |after: Option<LogPosition>| after.map(|after| after.index);
        // `None < Some(_)`: deleting all entries is the strongest truncation.
        if self.truncate.is_none_or(|earlier| index(after) < index(earlier)) {
            self.truncate = Some(after);
        }
    }

    pub(super) fn purge(&mut self, to: LogPosition) {
        self.rows.retain(|row| row.position.index > to.index);
        self.purge = Some(self.purge.map_or(to, |earlier| earlier.max_by_index(to)));
    }

    /// The size of the payloads to write, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of rows to write.
    pub(super) fn rows(&self) -> usize {
        self.rows.len()
    }

    /// Adds the steps of the transaction to `steps`, and applies them to `durable`.
    pub(super) fn take(&mut self, durable: &mut DurableState, steps: &mut Vec<Step>) {
        let edit = std::mem::take(self);
        if let Some(vote) = edit.vote {
            durable.vote = Some(vote);
            steps.push(Step::Vote(vote));
        }
        if let Some(after) = edit.truncate
            && durable.last_row.is_some_and(|last| after.is_none_or(|after| after.index < last.index))
        {
            steps.push(Step::TruncateLog(after.map(|after| after.index)));
            let purged = durable.purged;
            durable.last_row = after.filter(|after| purged.is_none_or(|purged| purged.index < after.index));
        }
        if let Some(last) = edit.rows.last() {
            durable.last_row = Some(last.position);
            steps.push(Step::AppendLog(edit.rows));
        }
        if let Some(to) = edit.purge {
            if durable.last_row.is_some_and(|last| last.index <= to.index) {
                durable.last_row = None;
            }
            durable.purged = Some(to);
            steps.push(Step::PurgeLog(to));
        }
    }
}

impl LogPosition {
    fn max_by_index(self, other: Self) -> Self {
        if other.index > self.index { other } else { self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::EntryKind;

    fn rows(term: u64, range: std::ops::RangeInclusive<u64>) -> Vec<LogRow> {
        range
            .map(|index| LogRow {
                position: LogPosition { term, index },
                kind: EntryKind::Blank,
                payload: None,
            })
            .collect()
    }

    fn at(term: u64, index: u64) -> LogPosition {
        LogPosition { term, index }
    }

    fn taken(edit: &mut LogEdit, last_row: Option<LogPosition>) -> (Vec<String>, DurableState) {
        let mut durable = DurableState { last_row, ..DurableState::default() };
        let mut steps = Vec::new();
        edit.take(&mut durable, &mut steps);
        let texts = steps
            .iter()
            .map(|step| match step {
                Step::TruncateLog(after) => format!("truncate {after:?}"),
                Step::AppendLog(rows) => {
                    let at = |row: Option<&LogRow>| row.unwrap().position.to_string();
                    format!("append {}..{}", at(rows.first()), at(rows.last()))
                }
                Step::PurgeLog(to) => format!("purge {to}"),
                other => format!("{other:?}"),
            })
            .collect();
        (texts, durable)
    }

    #[test]
    fn truncated_entries_that_were_not_durable_are_never_written() {
        let mut edit = LogEdit::default();
        edit.append(rows(1, 6..=9));
        edit.truncate(Some(at(1, 7)));
        edit.append(rows(2, 8..=8));
        let (steps, durable) = taken(&mut edit, Some(at(1, 5)));
        assert_eq!(vec!["append 6@1..8@2"], steps);
        assert_eq!(Some(at(2, 8)), durable.last_row);
    }

    #[test]
    fn lowest_truncation_wins_and_comes_first() {
        let mut edit = LogEdit::default();
        edit.truncate(Some(at(1, 8)));
        edit.append(rows(2, 9..=10));
        edit.truncate(Some(at(1, 4)));
        edit.append(rows(3, 5..=5));
        edit.truncate(Some(at(3, 5)));
        let (steps, durable) = taken(&mut edit, Some(at(1, 12)));
        assert_eq!(vec!["truncate Some(4)", "append 5@3..5@3"], steps);
        assert_eq!(Some(at(3, 5)), durable.last_row);
    }

    #[test]
    fn truncation_after_the_end_has_no_effect() {
        let mut edit = LogEdit::default();
        edit.truncate(Some(at(1, 12)));
        assert!(taken(&mut edit, Some(at(1, 12))).0.is_empty());
        edit.truncate(Some(at(1, 3)));
        assert!(taken(&mut edit, None).0.is_empty());
    }

    #[test]
    fn purge_removes_waiting_entries() {
        let mut edit = LogEdit::default();
        edit.append(rows(1, 6..=9));
        edit.purge(at(1, 7));
        edit.purge(at(1, 3));
        let (steps, durable) = taken(&mut edit, Some(at(1, 5)));
        assert_eq!(vec!["append 8@1..9@1", "purge 7@1"], steps);
        assert_eq!((Some(at(1, 9)), Some(at(1, 7))), (durable.last_row, durable.purged));
    }

    #[test]
    fn dropped_operation_reports_an_error() {
        let (done, mut answer) = Completion::channel();
        drop(done);
        assert!(matches!(answer.try_recv(), Ok(Err(StoreError::Closed))));
    }
}
