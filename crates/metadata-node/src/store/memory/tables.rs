//! The rows, and how each step changes them.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use common::MetadataVersion;

use crate::store::{
    HistoryEntry, HistoryQuery, LogPosition, LogRow, RaftId, TermRenumbering, VoteRecord,
    database::{DatabaseError, DurableState, EventRow, SnapshotHead, Step, from_column, json_column},
};

/// All tables except those of topics, partitions and brokers, which exist only for manual queries.
/// Copies share each table until one of them changes it.
#[derive(Debug, Clone, Default)]
pub(super) struct Tables {
    /// The Raft id, if it has been changed.
    pub(super) raft_id: Option<RaftId>,
    pub(super) lost_commits: Option<String>,
    vote: Option<VoteRecord>,
    purged: Option<LogPosition>,
    projected: Option<LogPosition>,
    log: Arc<BTreeMap<u64, LogRow>>,
    snapshots: Arc<BTreeMap<i64, StoredSnapshot>>,
    /// Keyed by version and position within the version.
    events: Arc<BTreeMap<(i64, i64), EventRow>>,
}

#[derive(Debug, Clone)]
struct StoredSnapshot {
    head: SnapshotHead,
    chunks: BTreeMap<i64, Bytes>,
    is_complete: bool,
}

impl Tables {
    /// Executes a step, and returns the number of affected rows.
    pub(super) fn apply(&mut self, step: &Step) -> Result<u64, DatabaseError> {
        let affected = match step {
            Step::Vote(vote) => {
                self.vote = Some(*vote);
                1
            }
            Step::SetRaftId(id) => {
                self.raft_id = Some(*id);
                1
            }
            Step::RecordLoss(evidence) => {
                self.lost_commits = Some(evidence.clone());
                1
            }
            Step::TruncateLog(after) => {
                let first = after.map_or(0, |after| after + 1);
                Arc::make_mut(&mut self.log).split_off(&first).len()
            }
            Step::AppendLog(rows) => {
                let rows = rows.iter().map(|row| (row.position.index, row.clone()));
                insert_all(Arc::make_mut(&mut self.log), rows)?
            }
            Step::PurgeLog(to) => {
                self.purged = Some(*to);
                let log = Arc::make_mut(&mut self.log);
                let kept = log.split_off(&(to.index + 1));
                std::mem::replace(log, kept).len()
            }
            Step::ResetTerms(reset) => self.reset_terms(reset),
            Step::StageSnapshot { id, record, bytes, sha256 } => {
                let head =
                    SnapshotHead { id: *id, record: *record.clone(), bytes: *bytes, sha256: sha256.clone() };
                let staged = StoredSnapshot { head, chunks: BTreeMap::new(), is_complete: false };
                Arc::make_mut(&mut self.snapshots).entry(*id).or_insert(staged);
                1
            }
            Step::SnapshotChunk { id, seq, data } => {
                let snapshot = Arc::make_mut(&mut self.snapshots).get_mut(id);
                let snapshot = snapshot.ok_or_else(|| other(format!("there is no snapshot {id}")))?;
                snapshot.chunks.entry(*seq).or_insert_with(|| data.clone());
                1
            }
            Step::CompleteSnapshot(id) => {
                let snapshots = Arc::make_mut(&mut self.snapshots);
                *snapshots = snapshots.split_off(id);
                let staged = snapshots.get_mut(id).map(|snapshot| &mut snapshot.is_complete);
                staged.map_or(0, |is_complete| {
                    *is_complete = true;
                    1
                })
            }
            Step::DropSnapshot(id) => Arc::make_mut(&mut self.snapshots).remove(id).into_iter().count(),
            Step::AddEvents(rows) => {
                let rows = rows.iter().map(|row| ((row.version, row.seq), row.clone()));
                insert_all(Arc::make_mut(&mut self.events), rows)?
            }
            Step::AdvanceProjection { from, to } => {
                let is_expected = self.projected.map(|at| at.index) == from.map(|at| at.index);
                if is_expected {
                    self.projected = Some(*to);
                }
                usize::from(is_expected)
            }
            Step::ClearMetadata
            | Step::TrimEvents { .. }
            | Step::DropTopics(_)
            | Step::PutTopics(_)
            | Step::PutConfigs(_)
            | Step::PutPartitions(_)
            | Step::DropBrokers(_)
            | Step::PutBrokers(_)
            | Step::PutStatuses(_) => 0,
        };
        Ok(affected as u64)
    }

    fn reset_terms(&mut self, reset: &TermRenumbering) -> usize {
        let log = Arc::make_mut(&mut self.log).values_mut().map(|row| &mut row.position);
        let mut affected = 0;
        for position in log.chain(&mut self.purged).chain(&mut self.projected) {
            position.term = reset.apply(position.term);
            affected += 1;
        }
        affected
    }

    pub(super) fn durable_state(&self) -> DurableState {
        DurableState {
            vote: self.vote,
            purged: self.purged,
            last_row: self.log.last_key_value().map(|(_, row)| row.position),
            projected: self.projected,
            snapshot_id: self.complete_snapshot().map(|head| head.id),
        }
    }

    /// Returns the number of log entries, and the first and the last index.
    pub(super) fn log_extent(&self) -> (i64, i64, i64) {
        let index = |entry: Option<(&u64, &LogRow)>| entry.map_or(0, |(index, _)| *index as i64);
        (self.log.len() as i64, index(self.log.first_key_value()), index(self.log.last_key_value()))
    }

    pub(super) fn log(&self, from: u64, to: u64, limit: usize) -> Vec<LogRow> {
        if from >= to {
            return Vec::new();
        }
        self.log.range(from..to).take(limit).map(|(_, row)| row.clone()).collect()
    }

    /// Returns the highest id of all snapshots, including incomplete ones.
    pub(super) fn snapshot_id_max(&self) -> i64 {
        self.snapshots.last_key_value().map_or(0, |(id, _)| *id)
    }

    pub(super) fn complete_snapshot(&self) -> Option<&SnapshotHead> {
        self.snapshots.values().rev().find(|snapshot| snapshot.is_complete).map(|snapshot| &snapshot.head)
    }

    pub(super) fn chunk(&self, id: i64, seq: i64) -> Option<Vec<u8>> {
        Some(self.snapshots.get(&id)?.chunks.get(&seq)?.to_vec())
    }

    pub(super) fn history(&self, query: &HistoryQuery) -> Result<Vec<HistoryEntry>, DatabaseError> {
        let subject = match (&query.topic, query.broker) {
            (Some(_), Some(_)) => return Ok(Vec::new()),
            (Some(topic), None) => Some(format!("topic:{topic}")),
            (None, broker) => broker.map(|id| format!("broker:{id}")),
        };
        let omitted = query.omitted_subjects();
        let is_selected = |event: &&EventRow| {
            subject.as_ref().is_none_or(|subject| *subject == event.subject)
                && omitted.as_ref().is_none_or(|start| !event.subject.starts_with(start))
                && query.author.as_ref().is_none_or(|author| event.author.contains(author.as_str()))
                && query.kind.as_ref().is_none_or(|kind| kind.is_empty() || kind.as_str() == event.kind)
                && query.from_ms.is_none_or(|from_ms| i128::from(event.time_ms) >= i128::from(from_ms))
                && query.to_ms.is_none_or(|to_ms| i128::from(event.time_ms) < i128::from(to_ms))
                && query.since.is_none_or(|since| i128::from(event.version) > i128::from(since.0))
                && query.before.is_none_or(|before| i128::from(event.version) < i128::from(before.0))
        };
        let selected = self.events.values().filter(is_selected);
        if query.since.is_some() {
            selected.take(query.limit).map(history_entry).collect()
        } else {
            selected.rev().take(query.limit).map(history_entry).collect()
        }
    }
}

/// Inserts rows with new keys, and returns their number.
fn insert_all<K: Ord + std::fmt::Debug, V>(
    table: &mut BTreeMap<K, V>,
    rows: impl ExactSizeIterator<Item = (K, V)>,
) -> Result<usize, DatabaseError> {
    let count = rows.len();
    for (key, row) in rows {
        if table.contains_key(&key) {
            return Err(other(format!("there is already a row {key:?}")));
        }
        table.insert(key, row);
    }
    Ok(count)
}

fn other(reason: String) -> DatabaseError {
    DatabaseError::Other(reason)
}

fn history_entry(event: &EventRow) -> Result<HistoryEntry, DatabaseError> {
    let json = |text: &Option<String>| text.clone().map(|text| json_column(text, "an event")).transpose();
    Ok(HistoryEntry {
        version: MetadataVersion(from_column(event.version, "version")?),
        seq: u32::try_from(event.seq.max(0)).unwrap_or(u32::MAX),
        time_ms: from_column(event.time_ms, "time_ms")?,
        author: event.author.to_string(),
        request_id: event.request_id.as_ref().and_then(|id| id.parse().ok()),
        kind: event.kind.to_owned(),
        subject: event.subject.clone(),
        before: json(&event.before)?,
        after: json(&event.after)?,
    })
}
