//! openraft's log storage on top of [`Store`].
//!
//! An entry can be read as soon as `append` returns, and it is durable when its callback is called.
//! So replication to followers runs in parallel with the local fsync. This is only safe because a
//! restarted node never resumes leadership in its old term. Otherwise it could reuse the index of
//! an entry that it had sent but not stored.
//!
//! Appends, votes, truncations and purges all go through the store's single queue, in openraft's
//! order.

use std::{
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    sync::{Arc, Mutex, MutexGuard},
};

use common::Mutant;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use openraft::{
    EntryPayload as Payload, OptionalSend,
    storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage},
};
use runtime::{lock::abort_if_poisoned, memory::MemoryShare};
use serde_json::value::to_raw_value;

use super::{
    bounds::KnownTerm,
    types::{Entry, LogCommand, LogId, TypeConfig, Vote},
    wire::WireMembership,
};
use crate::store::{
    Completion, EntryKind, LogPosition, LogRow, OpenedDatabase, Store, StoreError, Tail, VoteRecord, WriteOp,
};

/// The maximum size of the entries in one AppendEntries. A single larger entry is sent alone:
/// otherwise the follower would never catch up.
const READ_BYTES_MAX: usize = 1 << 20;
/// The maximum number of rows that are read from SQL at once.
const READ_ROWS: usize = 256;

/// The log and the vote for openraft. Clones share one log.
#[derive(Clone)]
pub(crate) struct LogStore {
    store: Store,
    cached: Arc<Mutex<CachedLog>>,
    /// The highest stored term.
    known_term: Arc<KnownTerm>,
}

/// The facts about the log that are known without reading the database.
struct CachedLog {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    /// The first index that the log can contain.
    first: u64,
    last: Option<LogId>,
    tail: Tail<Entry>,
    /// The sequence number of the last append.
    appends: u64,
}

impl LogStore {
    /// Creates the log of a database that was just opened. There may be only one per database.
    pub(crate) fn new(store: Store, opened: &OpenedDatabase) -> Self {
        let cached = CachedLog {
            vote: opened.vote.map(from_record),
            // The projection contains only applied entries, and these are committed.
            committed: opened.projected.map(log_id),
            purged: opened.purged.map(log_id),
            first: opened.first_index,
            last: opened.last_log.map(log_id),
            tail: Tail::new(MemoryShare::RaftTail.bytes()),
            appends: 0,
        };
        let known_term = Arc::new(KnownTerm::new(opened.highest_term));
        Self { store, cached: Arc::new(Mutex::new(cached)), known_term }
    }

    /// Returns the highest stored term. It limits the terms that other nodes may send.
    pub(crate) fn known_term(&self) -> Arc<KnownTerm> {
        Arc::clone(&self.known_term)
    }

    fn cached(&self) -> MutexGuard<'_, CachedLog> {
        abort_if_poisoned(self.cached.lock())
    }

    /// Returns the leading entries of the range `from..to`, up to `bytes_max` bytes. Returns at
    /// least one entry if there is one.
    async fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        let mut next;
        let sql_end = {
            let cached = self.cached();
            let from = from.max(cached.first);
            let to = to.min(cached.last.map_or(0, |last| last.index + 1));
            if from >= to {
                return Ok(entries);
            }
            next = from;
            match cached.tail.first() {
                Some(first) if first <= from => {
                    cached.tail.read(from, to, bytes_max, &mut entries);
                    return Ok(entries);
                }
                first => to.min(first.unwrap_or(to)),
            }
        };
        let mut bytes = 0;
        while next < sql_end {
            let rows = self.store.log_range(next, sql_end, READ_ROWS).await?;
            if rows.is_empty() {
                self.check_gone(next, sql_end)?;
                break;
            }
            for row in rows {
                let at = row.position.index;
                if at != next {
                    self.check_gone(next, at)?;
                    // Only the front can have been purged in the meantime.
                    if !entries.is_empty() {
                        return Err(missing(next, at));
                    }
                }
                bytes += row.bytes();
                if bytes > bytes_max && !entries.is_empty() {
                    return Ok(entries);
                }
                entries.push(from_row(row)?);
                next = at + 1;
            }
        }
        Ok(entries)
    }

    /// Checks why `from..to` is missing in SQL. The entries may have been purged or truncated since
    /// the read began. Otherwise the table is damaged.
    fn check_gone(&self, from: u64, to: u64) -> io::Result<()> {
        let cached = self.cached();
        let purged = cached.first >= to;
        let truncated = cached.last.is_none_or(|last| last.index < from);
        if purged || truncated { Ok(()) } else { Err(missing(from, to)) }
    }
}

fn missing(from: u64, to: u64) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("raft_log is missing entries between {from} and {to}"))
}

/// Converts a range to `from..to`.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(from) => *from,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(to) => *to,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        self.entries_stream(range).await.try_collect().await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.cached().vote)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end, READ_BYTES_MAX).await
    }

    /// Reads the entries in chunks, because the whole log may have to be applied after a restart.
    async fn entries_stream<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend {
        let (from, to) = bounds(&range);
        let log = self.clone();
        let pieces = stream::try_unfold(from, move |next| {
            let log = log.clone();
            async move {
                let entries = log.read(next, to, READ_BYTES_MAX).await?;
                let Some(last) = entries.last() else { return io::Result::Ok(None) };
                let next = last.log_id.index + 1;
                Ok(Some((stream::iter(entries.into_iter().map(io::Result::Ok)), next)))
            }
        });
        pieces.try_flatten().boxed()
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let cached = self.cached();
        Ok(LogState { last_purged_log_id: cached.purged, last_log_id: cached.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let record = to_record(vote);
        self.store.execute(|done| WriteOp::Vote(record, done)).await?;
        self.cached().vote = Some(*vote);
        self.known_term.raise(record.term);
        Ok(())
    }

    /// Keeps the committed index only in memory. Applied entries are committed, and they become
    /// durable with the projection within 100 ms. A separate commit here would cost every write a
    /// second fsync.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.cached().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.cached().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let (rows, append) = {
            let mut cached = self.cached();
            cached.appends += 1;
            let append = cached.appends;
            let mut rows = Vec::new();
            for entry in entries {
                let row = to_row(&entry)?;
                let at = row.position.index;
                if let Some(last) = cached.last
                    && at != last.index + 1
                {
                    let text = format!("entry {at} does not follow the last entry {}", last.index);
                    return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
                }
                if cached.last.is_none() {
                    cached.first = at;
                }
                cached.last = Some(entry.log_id);
                cached.tail.push(at, entry, row.bytes(), append);
                rows.push(row);
            }
            (rows, append)
        };
        let callback = if Mutant::AcknowledgeUnsavedEntries.is_active() {
            callback.io_completed(Ok(()));
            IOFlushed::noop()
        } else {
            callback
        };
        let cached = Arc::clone(&self.cached);
        let done = Completion::new(move |outcome: Result<(), StoreError>| {
            if outcome.is_ok() {
                abort_if_poisoned(cached.lock()).tail.durable(append);
            }
            callback.io_completed(outcome.map_err(Into::into));
        });
        self.store.enqueue(WriteOp::Append(rows, done)).await?;
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        {
            let mut cached = self.cached();
            let after = last_log_id.map(|id| id.index);
            if cached.last.map(|last| last.index) <= after {
                return Ok(());
            }
            cached.last = last_log_id.max(cached.purged);
            cached.tail.truncate_after(after);
        }
        self.store.execute(|done| WriteOp::Truncate(last_log_id.map(position), done)).await?;
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        {
            let mut cached = self.cached();
            if cached.purged.is_some_and(|purged| purged.index >= log_id.index) {
                return Ok(());
            }
            cached.purged = Some(log_id);
            cached.first = log_id.index + 1;
            if cached.last.is_none_or(|last| last.index < log_id.index) {
                cached.last = Some(log_id);
            }
            cached.tail.purge_to(log_id.index);
        }
        // Do not wait for the purge: that would block openraft's core, and therefore heartbeats,
        // while tens of thousands of rows are deleted. If the node crashes before that, the rows
        // are still there, which does no harm.
        self.store.enqueue(WriteOp::Purge(position(log_id), Completion::new(drop))).await?;
        Ok(())
    }
}

/// Converts a log id to the store's representation.
pub(super) fn position(id: LogId) -> LogPosition {
    LogPosition { term: id.committed_leader_id().term, index: id.index }
}

fn log_id(position: LogPosition) -> LogId {
    LogId::new_term_index(position.term, position.index)
}

fn to_record(vote: &Vote) -> VoteRecord {
    VoteRecord { term: vote.leader_id.term, node: vote.leader_id.voted_for, committed: vote.committed }
}

fn from_record(vote: VoteRecord) -> Vote {
    if vote.committed { Vote::new_committed(vote.term, vote.node) } else { Vote::new(vote.term, vote.node) }
}

fn to_row(entry: &Entry) -> io::Result<LogRow> {
    let (kind, payload) = match &entry.payload {
        Payload::Blank => (EntryKind::Blank, None),
        Payload::Normal(command) => (EntryKind::Command, Some(command.clone().into_json())),
        Payload::Membership(membership) => {
            let json = to_raw_value(&WireMembership::from(membership))?;
            (EntryKind::Membership, Some(json.into()))
        }
    };
    Ok(LogRow { position: position(entry.log_id), kind, payload })
}

pub(super) fn from_row(row: LogRow) -> io::Result<Entry> {
    let wrong = |reason: String| {
        let text = format!("raft_log entry {}: {reason}", row.position.index);
        io::Error::new(io::ErrorKind::InvalidData, text)
    };
    let payload = match (row.kind, row.payload) {
        (EntryKind::Blank, _) => Payload::Blank,
        (EntryKind::Command, Some(json)) => Payload::Normal(LogCommand::from_shared(json)),
        (EntryKind::Membership, Some(json)) => {
            let wire: WireMembership =
                serde_json::from_str(json.get()).map_err(|error| wrong(error.to_string()))?;
            Payload::Membership(
                wire.try_into().map_err(|error: super::wire::WireError| wrong(error.to_string()))?,
            )
        }
        (kind, None) => return Err(wrong(format!("an entry of kind {} has no payload", kind.name()))),
    };
    Ok(Entry { log_id: log_id(row.position), payload })
}
