//! Fetches records that are damaged on this disk from other replicas. A follower asks the leader,
//! and a leader asks the other members of the ISR.
//!
//! Only the damaged offsets are replaced, so replicas with damage at different offsets repair each
//! other. `log/repair.rs` of `commit-log` explains why this is safe for compacted logs.

use std::{ops::Range, sync::Arc, time::Duration};

use bytes::Bytes;
use common::{BrokerId, Offset};
use kafka_client::{Address, Connection, ConnectionOptions, RequestError};
use kafka_wire::{
    ErrorCode,
    messages::{
        FetchRequest,
        fetch::{FetchPartition, FetchTopic, PartitionData},
    },
};
use record_batch::{
    AbortedFilter, Attributes, Batch, BatchError, BatchHeader, BuildError, ProducerId, encode_without_records,
};
use replica::Isolation;
use runtime::{StopSignal, blocking};

use super::fetcher::FetcherContext;
use crate::{
    partition::{Partition, PartitionError, Services},
    recovery::{
        repair::{DamagedRange, Replacement},
        status::RecoveryStatus,
    },
};

/// The number of bytes to fetch per request.
const PIECE_BYTES: i32 = 4 << 20;

/// The pause before partitions that could not be repaired are tried again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The rack to send in requests, which allows them to read from followers (KIP-392). No broker is
/// in this rack, so none is preferred.
const RACK: &str = "dmq-repair";

/// The task that repairs damaged partitions.
#[derive(Debug)]
pub(super) struct Repairer {
    pub(super) context: FetcherContext,
    pub(super) services: Arc<Services>,
    pub(super) status: Arc<RecoveryStatus>,
}

/// The reason why a range was not repaired.
#[derive(Debug, thiserror::Error)]
enum RepairError {
    #[error("no other replica is available")]
    Alone,
    #[error("the address of broker {0} is unknown")]
    NoAddress(BrokerId),
    #[error(transparent)]
    Call(#[from] RequestError),
    #[error("broker {0} responded with {1:?}")]
    Refused(BrokerId, ErrorCode),
    #[error("broker {0} does not have the records; retrying later")]
    Lacks(BrokerId),
    #[error("broker {0} cannot read them either")]
    AlsoDamaged(BrokerId),
    #[error("{}", .0.join("; "))]
    AllFailed(Vec<String>),
    #[error(transparent)]
    Build(#[from] BuildError),
    #[error("the records from broker {0} are invalid: {1}")]
    Unreadable(BrokerId, BatchError),
    #[error(transparent)]
    NotPlaced(#[from] PartitionError),
}

impl Repairer {
    /// Repairs one partition at a time. Partitions that cannot be repaired now are tried again
    /// later.
    pub(super) async fn run(self, stop: StopSignal) {
        let mut later: Vec<(Arc<Partition>, u64)> = Vec::new();
        while !stop.is_requested() {
            let pause = async {
                if later.is_empty() {
                    std::future::pending::<()>().await;
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            };
            let queued = tokio::select! {
                () = stop.requested() => return,
                queued = self.services.repairs().take() => queued,
                () = pause => Vec::new(),
            };
            let due = queued.into_iter().map(|partition| (partition, 1)).chain(std::mem::take(&mut later));
            for (partition, attempt) in due {
                let Some(repaired) = stop.or(self.repair(&partition)).await else { return };
                self.status.set_repair_error(
                    partition.name().id(),
                    repaired.as_ref().err().map(ToString::to_string),
                );
                if let Err(error) = repaired {
                    // A replica can stay away for days.
                    if attempt.is_power_of_two() {
                        tracing::warn!(
                            event = "partition.not_repaired", partition = %partition.name(), attempt,
                            "{error}",
                        );
                    }
                    later.push((partition, attempt + 1));
                }
            }
        }
    }

    async fn repair(&self, partition: &Arc<Partition>) -> Result<(), RepairError> {
        'ranges: while let Some(damage) = DamagedRange::first_of(partition) {
            let mut errors = Vec::new();
            for source in self.sources(partition) {
                match self.repair_from(source, partition, &damage).await {
                    Ok(()) => continue 'ranges,
                    Err(error) => errors.push(error.to_string()),
                }
            }
            return Err(if errors.is_empty() { RepairError::Alone } else { RepairError::AllFailed(errors) });
        }
        Ok(())
    }

    /// Returns the brokers to fetch from: the leader, or the other members of the ISR if this
    /// broker leads.
    fn sources(&self, partition: &Partition) -> Vec<BrokerId> {
        if let Some(leader) = partition.followed_leader() {
            return vec![leader];
        }
        let name = partition.name();
        self.context.image.read(|state| {
            let index = usize::try_from(name.partition.0).ok();
            let topic = state.topic_by_id(name.topic_id);
            let known = topic.and_then(|topic| topic.partitions.get(index?));
            let replicas = known.map(|partition| partition.isr.clone()).unwrap_or_default();
            replicas.into_iter().filter(|id| *id != self.context.options.broker_id).collect()
        })
    }

    /// Repairs the first part of `damage` with records from `source`.
    async fn repair_from(
        &self,
        source: BrokerId,
        partition: &Arc<Partition>,
        damage: &DamagedRange,
    ) -> Result<(), RepairError> {
        let replacement = self.fetch(source, partition, damage).await?;
        let partition = Arc::clone(partition);
        Ok(blocking::run(move || replacement.install(&partition)).await?)
    }

    /// Returns the successful response of `source` to a fetch at this offset.
    async fn read(
        &self,
        source: BrokerId,
        partition: &Partition,
        from: Offset,
        isolation: Isolation,
    ) -> Result<PartitionData, RepairError> {
        let address = self.context.image.kafka_address_of(source).ok_or(RepairError::NoAddress(source))?;
        let address = Address::from(address);
        let options = ConnectionOptions {
            client_id: format!("dmq-broker-{}-repair", self.context.options.broker_id),
            connection_setup_timeout: self.context.options.session_timeout,
            request_timeout: self.context.options.socket_timeout,
            failures: Some(self.services.failure_detector()),
            ..ConnectionOptions::default()
        };
        let connection = Connection::open(&address, &options).await?;
        let response = connection.call(&request(partition, from, isolation)).await?;
        let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        let data = data.ok_or(RepairError::Refused(source, response.error_code))?;
        if data.error_code == ErrorCode::KAFKA_STORAGE_ERROR {
            return Err(RepairError::AlsoDamaged(source));
        }
        if !data.error_code.is_none() {
            return Err(RepairError::Refused(source, data.error_code));
        }
        Ok(data)
    }

    /// Returns the records of `source` for the first part of `damage`.
    async fn fetch(
        &self,
        source: BrokerId,
        partition: &Partition,
        damage: &DamagedRange,
    ) -> Result<Replacement, RepairError> {
        let DamagedRange { range, from, compaction_bounds: bounds } = damage.clone();
        let mut isolation =
            if bounds.is_some() { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
        let mut data = self.read(source, partition, from, isolation).await?;
        if let Some((compacted, last_stable)) = bounds {
            // A source from an old snapshot can have records whose tombstones are gone here.
            if data.high_watermark < compacted.0 {
                return Err(RepairError::Lacks(source));
            }
            // Neither log is compacted here, and the open transaction may wait for this repair.
            if from >= last_stable.max(Offset(data.last_stable_offset)) {
                isolation = Isolation::ReadUncommitted;
                data = self.read(source, partition, from, isolation).await?;
            }
        }
        let records = data.records.bytes().cloned().unwrap_or_default();
        let (until, mut bytes) =
            first_batches(&records, &range).map_err(|error| RepairError::Unreadable(source, error))?;
        if until <= range.start {
            // Only a later batch proves a gap. A read is also empty if damage follows the gap.
            return if from >= range.end {
                Ok(Replacement { range, records: Bytes::new(), is_compacted: false })
            } else {
                Err(RepairError::Lacks(source))
            };
        }
        let end = Batch::all(&bytes).flatten().last().map_or(from, |batch| batch.header().next_offset());
        let is_compacted = end < until || Batch::has_gaps(from, &bytes);
        if isolation == Isolation::ReadCommitted {
            let aborted = data.aborted_transactions.iter().flatten();
            let aborted = aborted.map(|it| (ProducerId(it.producer_id), Offset(it.first_offset)));
            bytes = without_aborted(source, &bytes, AbortedFilter::new(aborted))?;
        }
        Ok(Replacement { range: range.start..until, records: bytes, is_compacted })
    }
}

/// Removes aborted records, which a compacted log may no longer recognize as aborted. Empty batches
/// keep their sequence numbers, but leave their transaction, because its marker may be gone.
fn without_aborted(
    source: BrokerId,
    records: &[u8],
    mut aborted: AbortedFilter,
) -> Result<Bytes, RepairError> {
    let unreadable = |error| RepairError::Unreadable(source, error);
    let mut kept = Vec::with_capacity(records.len());
    for batch in Batch::all(records) {
        let batch = batch.map_err(unreadable)?;
        batch.check_crc().map_err(unreadable)?;
        let header = *batch.header();
        let is_hidden = aborted.hides(&batch, PIECE_BYTES.unsigned_abs() as usize).map_err(unreadable)?;
        if !header.attributes.is_control() && (is_hidden || header.record_count == 0) {
            kept.extend(encode_without_records(&BatchHeader {
                attributes: Attributes::default(),
                ..header
            })?);
        } else {
            kept.extend_from_slice(batch.bytes());
        }
    }
    Ok(kept.into())
}

fn request(partition: &Partition, from: Offset, isolation: Isolation) -> FetchRequest {
    let name = partition.name();
    let partition_request = FetchPartition {
        partition: name.partition.0,
        fetch_offset: from.0,
        partition_max_bytes: PIECE_BYTES,
        ..FetchPartition::default()
    };
    let topic = FetchTopic {
        topic: name.topic.to_string(),
        topic_id: name.topic_id.0,
        partitions: vec![partition_request],
    };
    FetchRequest {
        max_bytes: PIECE_BYTES,
        isolation_level: (isolation == Isolation::ReadCommitted).into(),
        topics: vec![topic],
        rack_id: RACK.to_owned(),
        ..FetchRequest::default()
    }
}

/// Returns the complete batches in `range`, and the offset up to which they are complete. The first
/// batch can begin before the range. The log accepts that only at its start.
fn first_batches(records: &Bytes, range: &Range<Offset>) -> Result<(Offset, Bytes), BatchError> {
    let mut until = range.start;
    let mut bytes = 0..0;
    for batch in Batch::all(records) {
        let batch = match batch {
            Err(BatchError::Truncated { .. }) => break,
            batch => batch?,
        };
        let base = batch.header().base_offset;
        let next = batch.header().next_offset();
        let size = batch.bytes().len();
        if base >= range.end {
            return Ok((range.end, records.slice(bytes)));
        }
        let adds_nothing = next <= range.start || (base < range.start && batch.header().record_count == 0);
        if adds_nothing && bytes.is_empty() {
            bytes = bytes.end + size..bytes.end + size;
            until = until.max(next.min(range.end));
            continue;
        }
        if next > range.end {
            break;
        }
        bytes.end += size;
        until = next;
    }
    Ok((until, records.slice(bytes)))
}

#[cfg(test)]
mod tests {
    use record_batch::{
        BatchBuilder, Compression, ControlRecord, NewRecord, ProducerStamp, TransactionResult,
    };

    use super::*;

    /// Returns batches of two records each, with these base offsets.
    fn batches(bases: &[i64]) -> (Bytes, usize) {
        let mut all = Vec::new();
        let mut size = 0;
        for base in bases {
            let mut builder = BatchBuilder::new(Compression::None);
            for _ in 0..2 {
                builder.push(&NewRecord { timestamp_ms: 1, key: None, value: Some(b"v"), headers: &[] });
            }
            let batch = builder.build(Offset(*base)).unwrap();
            size = batch.len();
            all.extend(batch);
        }
        (all.into(), size)
    }

    #[test]
    fn aborted_records_are_not_restored_in_a_compacted_log() {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence: 3 };
        let mut data = BatchBuilder::default().producer(stamp).transactional();
        data.record(0, Some(b"k"), Some(b"v"));
        let abort = ControlRecord { result: TransactionResult::Abort, coordinator_epoch: 0 };
        let marker = BatchBuilder::end_transaction(stamp, abort, 0);
        let all = [data.build(Offset(0)), marker.build(Offset(1)), data.build(Offset(2))].map(Result::unwrap);
        let aborted = AbortedFilter::new([(stamp.id, Offset(0))]);
        let kept = without_aborted(BrokerId(2), &all.concat(), aborted).unwrap();
        let (first, rest) = Batch::split_first(&kept).unwrap();
        assert_eq!((first.header().record_count, first.header().producer()), (0, Some(stamp)));
        assert!(!first.header().attributes.is_transactional());
        assert_eq!(rest, all[1..].concat());
    }

    #[test]
    fn only_whole_batches_in_the_range_are_used() {
        let (records, size) = batches(&[8, 10, 12, 14, 20]);
        let first = |from, to| {
            let (until, bytes) = first_batches(&records, &(Offset(from)..Offset(to))).unwrap();
            (until.0, bytes.len() / size)
        };
        assert_eq!(first(10, 14), (14, 2), "batches before and after the range are ignored");
        assert_eq!(first(10, 18), (18, 3), "the range has no batch after the last one");
        assert_eq!(first(10, 30), (22, 4), "the source may have more batches");
        assert_eq!(first(10, 13), (12, 1), "a batch across the end of the range is ignored");
        assert_eq!(first(30, 40), (30, 0));
    }

    #[test]
    fn a_batch_across_the_start_of_the_range_is_kept() {
        let (records, size) = batches(&[6, 8, 10, 12, 14]);
        let first = first_batches(&records, &(Offset(11)..Offset(14))).unwrap();
        assert_eq!(first, (Offset(14), records.slice(2 * size..4 * size)));
    }
}
