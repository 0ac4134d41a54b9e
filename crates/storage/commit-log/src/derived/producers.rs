//! The state of idempotent producers (KIP-98): their last batches, which identify retries, and
//! their open transactions.

use std::collections::{BTreeMap, VecDeque};

use common::Offset;
use record_batch::{BatchHeader, ControlRecord, ProducerId, ProducerStamp, binary::Reader};
use serde::Serialize;

use super::{put_count, read_all};

/// Number of batches that are remembered per producer. An idempotent producer has at most this many
/// in flight.
const BATCHES_MAX: usize = 5;

/// The maximum number of [single-request producers](ProducerId::is_of_request) to remember. Each
/// such request creates one, so their number must be bounded. All replicas evict the same ones.
const REQUESTS_MAX: usize = 16_384;

/// A [source](RequestProducer::source) with more requests than this makes room for new ones itself.
const SOURCE_REQUESTS_MAX: usize = REQUESTS_MAX / 4;

/// The maximum number of producers remembered per partition, including single-request producers.
/// Clients can invent any number of ids.
const PRODUCERS_MAX: usize = 65_536;

/// Number of producers to evict at a time when there are more than [`PRODUCERS_MAX`].
const REMOVED_TOGETHER: usize = PRODUCERS_MAX / 8;

/// The number of other producers that can write after a producer before a partition evicts it.
pub const PRODUCERS_KEPT: usize = PRODUCERS_MAX - REMOVED_TOGETHER - REQUESTS_MAX;

/// A remembered [single-request producer](ProducerId::is_of_request).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestProducer {
    /// The party that has caused the request. These producers have no use for an epoch, so that
    /// field of the batch contains the source. A retry can have another one.
    pub source: i16,
    /// The first offset of the batch.
    pub offset: Offset,
}

/// The reason why a producer may not write a batch. Each variant maps to a Kafka error code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProducerError {
    /// INVALID_PRODUCER_EPOCH (47): another instance of the producer has a higher epoch.
    #[error("producer {id} has epoch {epoch}, but was fenced by epoch {current}")]
    Fenced {
        id: ProducerId,
        epoch: i16,
        /// The highest epoch of this producer.
        current: i16,
    },
    /// OUT_OF_ORDER_SEQUENCE_NUMBER (45): a batch is missing before this one.
    #[error("producer {id} sent sequence number {sequence}, but its last one was {last}")]
    OutOfOrder {
        id: ProducerId,
        /// Sequence number of the first record.
        sequence: i32,
        /// Last sequence number of the producer; -1 if it has none in this epoch.
        last: i32,
    },
    /// OUT_OF_ORDER_SEQUENCE_NUMBER (45): the batch looks like a retry, but may have other records.
    #[error("producer {id} sent sequence number {sequence} again, but not with the stored records")]
    SequenceTaken {
        id: ProducerId,
        /// Sequence number of the first record.
        sequence: i32,
    },
    /// INVALID_TXN_STATE (48): the batch is not part of its producer's open transaction.
    #[error("producer {id} sent a non-transactional batch during a transaction")]
    OutsideTransaction { id: ProducerId },
    /// TRANSACTION_COORDINATOR_FENCED (52): the coordinator that sent the marker has been replaced.
    #[error("the marker has coordinator epoch {epoch}, but the current epoch is {current}")]
    CoordinatorFenced {
        epoch: i32,
        /// The highest epoch so far.
        current: i32,
    },
    /// NOT_ENOUGH_REPLICAS (19): the batch begins a transaction in this partition that was not
    /// verified. Get a [`TransactionGuard`](crate::TransactionGuard), verify the transaction with
    /// its coordinator, and append the batch again.
    #[error("the transaction of producer {id} was not verified for this partition; retry")]
    Unverified { id: ProducerId },
    /// CONCURRENT_TRANSACTIONS (51), or NOT_ENOUGH_REPLICAS (19) for older clients: the marker of
    /// the last transaction has not arrived yet.
    #[error("producer {id} sent epoch {epoch}, but its transaction with epoch {open} is still ending; retry")]
    TransactionEnding {
        id: ProducerId,
        epoch: i16,
        /// Epoch of the open transaction.
        open: i16,
    },
    /// NOT_ENOUGH_REPLICAS (19): an earlier batch was refused with a retriable error, and must be
    /// appended first.
    #[error(
        "producer {id} sent sequence number {sequence}, but must first resend sequence number {expected}"
    )]
    EarlierBatchRefused {
        id: ProducerId,
        /// Sequence number of the first record.
        sequence: i32,
        /// Sequence number of the earlier batch.
        expected: i32,
    },
    /// NOT_ENOUGH_REPLICAS (19): see [`Log::check_first_attempt`](crate::Log::check_first_attempt).
    #[error("producer {id} is unknown here and sent sequence number {sequence}; retry in order")]
    MayOvertake { id: ProducerId, sequence: i32 },
    /// INVALID_PRODUCER_EPOCH (47): the marker is late. The producer has already begun its next
    /// transaction.
    #[error("the marker for epoch {epoch} of producer {id} belongs to an earlier transaction")]
    LateMarker { id: ProducerId, epoch: i16 },
}

/// The version of the transaction protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransactionVersion {
    /// KIP-98: an epoch can have many transactions.
    V1,
    /// KIP-890: each transaction has its own epoch.
    V2,
}

/// An open transaction. Operators use this information to find hanging transactions (KIP-664).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenTransaction {
    pub producer: ProducerId,
    pub epoch: i16,
    /// The first offset in this partition.
    pub first: Offset,
    /// Timestamp of the producer's last batch in ms.
    pub last_timestamp_ms: i64,
}

/// The state of a producer (DescribeProducers, KIP-664).
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ProducerState {
    pub producer_id: ProducerId,
    pub epoch: i16,
    /// Epoch of the coordinator that ended the producer's last transaction; -1 if there is none.
    pub coordinator_epoch: i32,
    /// Timestamp of the producer's last batch or marker, in ms.
    pub last_timestamp_ms: i64,
    /// First offset of the producer's open transaction.
    pub open_transaction: Option<Offset>,
    /// The producer's last batches in this epoch, at most five, oldest first.
    pub batches: Vec<ProducerBatch>,
}

/// A batch that is remembered in order to detect retries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ProducerBatch {
    /// Sequence number of the first record.
    pub first_sequence: i32,
    /// Sequence number of the last record.
    pub last_sequence: i32,
    /// Offset of the first record.
    pub base_offset: Offset,
    pub last_offset: Offset,
    /// Maximum timestamp in ms.
    pub timestamp_ms: i64,
}

/// The batch of a producer that compaction must keep, because it contains the current epoch and
/// sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LastProducerBatch {
    /// Last offset of the batch, if the producer has one in this epoch.
    pub(crate) last_offset: Option<Offset>,
    pub(crate) epoch: i16,
}

/// Whether a batch of a producer must be appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    Append,
    /// The batch is already in the log.
    Duplicate {
        base_offset: Offset,
        last_offset: Offset,
        timestamp_ms: i64,
    },
}

/// Whether a transaction marker must be appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MarkerAdmission {
    Append,
    /// The marker is already in the log.
    Duplicate,
}

/// All producers of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Producers {
    /// Boxed, because most logs have few producers, and a map allocates room for 11.
    entries: BTreeMap<ProducerId, Box<Entry>>,
    /// Single-request producers, keyed by their source and the offset of their last batch.
    requests: BTreeMap<i16, BTreeMap<Offset, ProducerId>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    epoch: i16,
    /// -1 if the producer has no marker yet.
    coordinator_epoch: i32,
    /// Timestamp of the last batch or marker.
    last_timestamp_ms: i64,
    /// First offset of the open transaction.
    open: Option<Offset>,
    /// The last batches of this epoch, oldest first. At most [`BATCHES_MAX`].
    batches: VecDeque<ProducerBatch>,
    /// Idle time in ms, by the monotonic clock. `None` if the producer has written since the last
    /// call of [`Producers::expire`].
    idle_ms: Option<i64>,
}

/// Sequence numbers wrap around to 0 after 2^31 - 1.
fn add_wrapping(sequence: i32, records: i32) -> i32 {
    sequence.wrapping_add(records) & i32::MAX
}

impl Producers {
    /// Checks the epoch and the sequence number of a client's batch. Changes nothing.
    ///
    /// A producer starts at sequence number 0 again if a topic was gone, or has another name. A
    /// batch that is below `restored_end` therefore has a duplicate only if `is_equal` confirms it.
    /// So does a single request from another source, because users can make their ids collide.
    pub(crate) fn check_batch(
        &self,
        header: &BatchHeader,
        restored_end: Offset,
        is_equal: impl FnOnce(&ProducerBatch) -> bool,
    ) -> Result<Admission, ProducerError> {
        let Some(stamp) = header.producer() else { return Ok(Admission::Append) };
        let Some(entry) = self.entries.get(&stamp.id) else { return Ok(Admission::Append) };
        let is_request = stamp.id.is_of_request();
        // The id of a single-request producer depends on its records.
        let is_certain = |known: &ProducerBatch| {
            if is_request { stamp.epoch == entry.epoch } else { known.base_offset >= restored_end }
        };
        if let Some(known) = entry.find(header, stamp).filter(|known| is_certain(known) || is_equal(known)) {
            return Ok(Admission::Duplicate {
                base_offset: known.base_offset,
                last_offset: known.last_offset,
                timestamp_ms: known.timestamp_ms,
            });
        }
        // Sources have no order, so none of them fences another.
        if is_request && stamp.epoch != entry.epoch && entry.open.is_none() {
            return Ok(Admission::Append);
        }
        self.check_epoch(stamp.id, stamp.epoch)?;
        if header.attributes.is_transactional() && !self.knows_sequence(stamp) {
            return Ok(Admission::Append);
        }
        let ProducerStamp { id, epoch, base_sequence: sequence } = stamp;
        let last = if epoch == entry.epoch { entry.last_sequence() } else { -1 };
        // -1 + 1 = 0: the first sequence number of an epoch is 0.
        let is_restart = sequence == 0 && entry.batches.back().is_some_and(|last| !is_certain(last));
        if sequence != add_wrapping(last, 1) && !is_restart {
            return Err(ProducerError::OutOfOrder { id, sequence, last });
        }
        if entry.open.is_some() && epoch == entry.epoch && !header.attributes.is_transactional() {
            return Err(ProducerError::OutsideTransaction { id });
        }
        Ok(Admission::Append)
    }

    /// Checks the epoch of a batch. The epoch never decreases, and does not change during a
    /// transaction.
    pub(crate) fn check_epoch(&self, id: ProducerId, epoch: i16) -> Result<(), ProducerError> {
        match self.entries.get(&id) {
            Some(entry) if epoch < entry.epoch => {
                Err(ProducerError::Fenced { id, epoch, current: entry.epoch })
            }
            // Consumers would attribute the records to the open transaction.
            Some(entry) if epoch > entry.epoch && entry.open.is_some() => {
                Err(ProducerError::TransactionEnding { id, epoch, open: entry.epoch })
            }
            _ => Ok(()),
        }
    }

    /// Checks the epochs in a transaction marker without changing any state.
    ///
    /// In version 2, the marker has the epoch of the next transaction. If this epoch is already
    /// known and no transaction is open, the marker has already been written.
    pub(crate) fn check_marker(
        &self,
        stamp: ProducerStamp,
        control: ControlRecord,
        version: TransactionVersion,
    ) -> Result<MarkerAdmission, ProducerError> {
        let Some(entry) = self.entries.get(&stamp.id) else { return Ok(MarkerAdmission::Append) };
        if control.coordinator_epoch < entry.coordinator_epoch {
            return Err(ProducerError::CoordinatorFenced {
                epoch: control.coordinator_epoch,
                current: entry.coordinator_epoch,
            });
        }
        if stamp.epoch < entry.epoch {
            return Err(ProducerError::Fenced { id: stamp.id, epoch: stamp.epoch, current: entry.epoch });
        }
        let is_known_epoch = stamp.epoch == entry.epoch;
        match version {
            TransactionVersion::V2 if is_known_epoch && entry.open.is_some() => {
                Err(ProducerError::LateMarker { id: stamp.id, epoch: stamp.epoch })
            }
            TransactionVersion::V2 if is_known_epoch => Ok(MarkerAdmission::Duplicate),
            TransactionVersion::V1 | TransactionVersion::V2 => Ok(MarkerAdmission::Append),
        }
    }

    pub(crate) fn is_in_transaction(&self, id: ProducerId) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.open.is_some())
    }

    /// Whether the producer's next sequence number is known. It is unknown if the log has only
    /// markers for the producer's epoch: under KIP-98, that epoch may have had batches that were
    /// deleted before this replica copied the log.
    pub(crate) fn knows_sequence(&self, producer: ProducerStamp) -> bool {
        let entry = self.entries.get(&producer.id);
        entry.is_some_and(|entry| entry.epoch != producer.epoch || !entry.batches.is_empty())
    }

    /// Adds a batch. Returns whether it begins a transaction.
    pub(super) fn append(&mut self, header: &BatchHeader, stamp: ProducerStamp) -> bool {
        // A client can write any number of batches with such an id.
        if stamp.id.is_of_request()
            && let Some(known) = self.entries.get(&stamp.id).and_then(|entry| entry.as_request())
        {
            self.unlist_request(known);
        }
        let entry = self.entry(stamp);
        entry.last_timestamp_ms = header.max_timestamp_ms;
        entry.idle_ms = None;
        if entry.batches.len() == BATCHES_MAX {
            entry.batches.pop_front();
        } else if entry.batches.len() == 1 {
            // Many producers write only one batch to a partition.
            entry.batches.reserve_exact(BATCHES_MAX - 1);
        }
        entry.batches.push_back(ProducerBatch {
            first_sequence: stamp.base_sequence,
            last_sequence: add_wrapping(stamp.base_sequence, header.last_offset_delta),
            base_offset: header.base_offset,
            last_offset: header.last_offset(),
            timestamp_ms: header.max_timestamp_ms,
        });
        // Compaction empties only batches of ended transactions, and a repair may omit the marker.
        let begins = header.attributes.is_transactional() && header.record_count != 0 && entry.open.is_none();
        if begins {
            entry.open = Some(header.base_offset);
        }
        self.add_request(header.base_offset, stamp);
        self.limit_number();
        begins
    }

    fn limit_number(&mut self) {
        let end = Offset(i64::MAX);
        if self.entries.len() > PRODUCERS_MAX && self.evictable(end).count() > REMOVED_TOGETHER {
            self.evict(end, REMOVED_TOGETHER);
        }
    }

    /// Returns the eviction keys of the producers that have no batch at or above `end`, and no open
    /// transaction. It omits [requests](Self::requests).
    pub(crate) fn evictable(&self, end: Offset) -> impl Iterator<Item = (Offset, ProducerId)> {
        let others =
            self.entries.iter().filter(|(id, entry)| !id.is_of_request() || entry.batches.is_empty());
        others.filter_map(|(id, entry)| entry.removal_order(*id)).filter(move |(last, _)| *last < end)
    }

    /// Evicts up to `count` producers with the oldest last batch, and returns their number.
    /// Producers with no batch in their epoch go first, in id order, because the coordinator
    /// verifies their next transaction.
    pub(crate) fn evict(&mut self, end: Offset, count: usize) -> usize {
        let mut order: Vec<_> = self.evictable(end).collect();
        if count < order.len() {
            order.select_nth_unstable(count);
            order.truncate(count);
        }
        for (_, id) in &order {
            self.entries.remove(id);
        }
        self.unlist_removed_requests();
        order.len()
    }

    /// Returns the single-request producers.
    pub(crate) fn requests(&self) -> impl Iterator<Item = RequestProducer> {
        self.requests.iter().flat_map(|(&source, requests)| {
            requests.keys().map(move |&offset| RequestProducer { source, offset })
        })
    }

    /// Evicts a single-request producer, if it is still known.
    pub(crate) fn evict_request(&mut self, request: RequestProducer) {
        if let Some(id) = self.unlist_request(request) {
            self.entries.remove(&id);
        }
    }

    fn unlist_request(&mut self, request: RequestProducer) -> Option<ProducerId> {
        let requests = self.requests.get_mut(&request.source)?;
        let id = requests.remove(&request.offset);
        if requests.is_empty() {
            self.requests.remove(&request.source);
        }
        id
    }

    fn unlist_removed_requests(&mut self) {
        self.requests.retain(|_, requests| {
            requests.retain(|_, id| self.entries.contains_key(id));
            !requests.is_empty()
        });
    }

    /// Adds a single-request producer. If there are too many, it evicts the oldest one of a large
    /// source, or else the oldest of all. A flood therefore displaces only old requests of others.
    fn add_request(&mut self, offset: Offset, stamp: ProducerStamp) {
        if !stamp.id.is_of_request() {
            return;
        }
        self.requests.entry(stamp.epoch).or_default().insert(offset, stamp.id);
        if self.requests.values().map(BTreeMap::len).sum::<usize>() <= REQUESTS_MAX {
            return;
        }
        let oldest = self.requests.iter().filter_map(|(source, requests)| {
            Some((requests.len() <= SOURCE_REQUESTS_MAX, *requests.keys().next()?, *source))
        });
        if let Some((_, offset, source)) = oldest.min() {
            self.evict_request(RequestProducer { source, offset });
        }
    }

    /// Ends the transaction of a producer. Returns its first offset, if one was open.
    pub(super) fn end_transaction(
        &mut self,
        header: &BatchHeader,
        stamp: ProducerStamp,
        control: ControlRecord,
    ) -> Option<Offset> {
        let entry = self.entry(stamp);
        entry.coordinator_epoch = control.coordinator_epoch;
        entry.last_timestamp_ms = header.max_timestamp_ms;
        entry.idle_ms = None;
        let first = entry.open.take();
        self.limit_number();
        first
    }

    /// Returns a producer's entry. If the epoch has changed, the remembered batches are discarded.
    fn entry(&mut self, stamp: ProducerStamp) -> &mut Entry {
        let entry = self.entries.entry(stamp.id).or_insert_with(|| Box::new(Entry::new(stamp.epoch)));
        if entry.epoch != stamp.epoch {
            entry.epoch = stamp.epoch;
            entry.batches.clear();
        }
        entry
    }

    /// Removes idle producers. `elapsed_ms` is the time since the last call. It counts only for
    /// producers that were already idle then, so no producer is removed too early.
    pub(super) fn expire(&mut self, elapsed_ms: i64, max_idle_ms: i64) {
        self.entries.retain(|_, entry| {
            let idle_ms = entry.idle_ms.map_or(0, |idle_ms| idle_ms.saturating_add(elapsed_ms));
            entry.idle_ms = Some(idle_ms);
            entry.open.is_some() || idle_ms <= max_idle_ms
        });
        self.unlist_removed_requests();
    }

    /// Updates the epoch of a producer from a marker whose record was removed by compaction.
    pub(super) fn note_epoch(&mut self, header: &BatchHeader, stamp: ProducerStamp) {
        let entry = self.entry(stamp);
        entry.last_timestamp_ms = entry.last_timestamp_ms.max(header.max_timestamp_ms);
    }

    pub(crate) fn last_batches(&self) -> BTreeMap<ProducerId, LastProducerBatch> {
        let last = |entry: &Entry| LastProducerBatch {
            last_offset: entry.batches.back().map(|batch| batch.last_offset),
            epoch: entry.epoch,
        };
        self.entries.iter().map(|(id, entry)| (*id, last(entry))).collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the state of all producers, sorted by id.
    pub(crate) fn states(&self) -> impl Iterator<Item = ProducerState> {
        self.entries.keys().filter_map(|id| self.state(*id))
    }

    pub(crate) fn state(&self, producer_id: ProducerId) -> Option<ProducerState> {
        let entry = self.entries.get(&producer_id)?;
        Some(ProducerState {
            producer_id,
            epoch: entry.epoch,
            coordinator_epoch: entry.coordinator_epoch,
            last_timestamp_ms: entry.last_timestamp_ms,
            open_transaction: entry.open,
            batches: entry.batches.iter().copied().collect(),
        })
    }

    pub(crate) fn open_transactions(&self) -> impl Iterator<Item = OpenTransaction> {
        self.entries.iter().filter_map(|(id, entry)| entry.open_transaction(*id))
    }

    pub(crate) fn open_transaction(&self, id: ProducerId) -> Option<OpenTransaction> {
        self.entries.get(&id)?.open_transaction(id)
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.entries.len());
        for (id, entry) in &self.entries {
            out.extend_from_slice(&id.0.to_be_bytes());
            out.extend_from_slice(&entry.epoch.to_be_bytes());
            out.extend_from_slice(&entry.coordinator_epoch.to_be_bytes());
            out.extend_from_slice(&entry.last_timestamp_ms.to_be_bytes());
            out.extend_from_slice(&entry.open.map_or(-1, |first| first.0).to_be_bytes());
            put_count(out, entry.batches.len());
            for batch in &entry.batches {
                out.extend_from_slice(&batch.first_sequence.to_be_bytes());
                out.extend_from_slice(&batch.last_sequence.to_be_bytes());
                out.extend_from_slice(&batch.base_offset.0.to_be_bytes());
                out.extend_from_slice(&batch.last_offset.0.to_be_bytes());
                out.extend_from_slice(&batch.timestamp_ms.to_be_bytes());
            }
        }
    }

    /// Encodes the idle times if any producer is idle.
    pub(crate) fn encode_idle_times(&self, out: &mut Vec<u8>) {
        let idle = || self.entries.iter().filter_map(|(id, entry)| Some((id, entry.idle_ms?)));
        if idle().next().is_none() {
            return;
        }
        put_count(out, idle().count());
        for (id, idle_ms) in idle() {
            out.extend_from_slice(&id.0.to_be_bytes());
            out.extend_from_slice(&idle_ms.to_be_bytes());
        }
    }

    pub(crate) fn decode_idle_times(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        for (id, idle_ms) in read_all(reader, |reader| Some((ProducerId(reader.i64()?), reader.i64()?)))? {
            self.entries.get_mut(&id)?.idle_ms = Some(idle_ms.max(0));
        }
        Some(())
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let entries = read_all(reader, |reader| Some((ProducerId(reader.i64()?), Entry::decode(reader)?)))?;
        Some(Self::from_entries(entries.into_iter().collect()))
    }

    /// Returns the producers with only their batches below `end`, and without transactions.
    pub(super) fn below(&self, end: Offset) -> Self {
        let entries = self.entries.iter().filter_map(|(id, entry)| Some((*id, entry.below(end)?)));
        Self::from_entries(entries.collect())
    }

    fn from_entries(entries: BTreeMap<ProducerId, Entry>) -> Self {
        let mut requests: BTreeMap<i16, BTreeMap<Offset, ProducerId>> = BTreeMap::new();
        for (id, entry) in entries.iter().filter(|(id, _)| id.is_of_request()) {
            if let Some(RequestProducer { source, offset }) = entry.as_request() {
                requests.entry(source).or_default().insert(offset, *id);
            }
        }
        Self { entries: entries.into_iter().map(|(id, entry)| (id, Box::new(entry))).collect(), requests }
    }
}

impl Entry {
    fn new(epoch: i16) -> Self {
        Self {
            epoch,
            coordinator_epoch: -1,
            last_timestamp_ms: -1,
            open: None,
            batches: VecDeque::with_capacity(1),
            idle_ms: None,
        }
    }

    fn below(&self, end: Offset) -> Option<Self> {
        let batches = self.batches.iter().filter(|batch| batch.last_offset < end);
        let batches: VecDeque<_> = batches.take(BATCHES_MAX).copied().collect();
        let last_timestamp_ms = batches.back()?.timestamp_ms;
        // The last marker can be above `end`, where it may still be truncated.
        Some(Self { coordinator_epoch: -1, open: None, last_timestamp_ms, batches, ..*self })
    }

    fn open_transaction(&self, producer: ProducerId) -> Option<OpenTransaction> {
        let Self { epoch, last_timestamp_ms, .. } = *self;
        Some(OpenTransaction { producer, epoch, first: self.open?, last_timestamp_ms })
    }

    /// Returns the producer's eviction key: its last offset (-1 if it has no batch in its epoch)
    /// and its id. Returns `None` if it has an open transaction and must not be removed.
    fn removal_order(&self, id: ProducerId) -> Option<(Offset, ProducerId)> {
        let last = self.batches.back().map_or(Offset(-1), |batch| batch.last_offset);
        self.open.is_none().then_some((last, id))
    }

    fn as_request(&self) -> Option<RequestProducer> {
        Some(RequestProducer { source: self.epoch, offset: self.batches.back()?.base_offset })
    }

    fn last_sequence(&self) -> i32 {
        self.batches.back().map_or(-1, |batch| batch.last_sequence)
    }

    /// Returns the remembered batch that this one repeats.
    fn find(&self, header: &BatchHeader, stamp: ProducerStamp) -> Option<&ProducerBatch> {
        let last_sequence = add_wrapping(stamp.base_sequence, header.last_offset_delta);
        self.batches.iter().rfind(|batch| {
            (self.epoch == stamp.epoch || stamp.id.is_of_request())
                && batch.first_sequence == stamp.base_sequence
                && batch.last_sequence == last_sequence
        })
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            epoch: reader.i16()?,
            coordinator_epoch: reader.i32()?,
            last_timestamp_ms: reader.i64()?,
            open: Some(Offset(reader.i64()?)).filter(|first| first.0 >= 0),
            batches: read_all(reader, |reader| {
                Some(ProducerBatch {
                    first_sequence: reader.i32()?,
                    last_sequence: reader.i32()?,
                    base_offset: Offset(reader.i64()?),
                    last_offset: Offset(reader.i64()?),
                    timestamp_ms: reader.i64()?,
                })
            })?
            .into(),
            idle_ms: None,
        })
    }
}
