//! Writes the dead letters of a partition. A record is archived only after its dead letter is
//! committed. The writer retries indefinitely, and the next leader continues after a failover.

use std::{pin::pin, sync::Arc, time::Duration};

use access::quota::QuotaKey;
use bytes::Bytes;
use common::{BackOff, Topic};
use futures_util::future::join_all;
use kafka_wire::{
    ErrorCode,
    messages::{
        ProduceRequest,
        produce::{PartitionProduceData, TopicProduceData},
    },
};
use record_batch::ProducerStamp;
use replica_manager::DecompressionJob;
use settings::topic_config::{BATCH_BYTES_MAX, is_read_only};
use share::{DeadRecord, OffsetRange};
use tokio::sync::OwnedSemaphorePermit;

use super::{
    DeadLetterOrigin,
    letter::{self, BuiltLetter},
    owners::LetterOwners,
};
use crate::{GroupPartition, group_partition::REJECTED};

/// The number of dead letters that are written at the same time.
const CONCURRENT_LETTERS: usize = 16;

/// The back-off after failed writes.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(100), Duration::from_secs(10));

/// How long a rejection waits for its dead letter.
const LETTER_WAIT: Duration = Duration::from_secs(2);

/// How long a new leader waits for readers to resend their rejections, which carry the reasons.
const REASON_WAIT: Duration = Duration::from_secs(1);

/// The longest wait for a quota. The quota can be raised, and the owner can change.
const THROTTLE_MAX: Duration = Duration::from_secs(1);

/// All in-sync replicas must acknowledge a dead letter.
const ACKS_ALL: i16 = -1;

/// The maximum size of a request excluding its batch.
const REQUEST_FIELDS_BYTES: usize = 1 << 10;

/// How long the leader may wait for its followers.
const REPLICATION_TIMEOUT_MS: i32 = 5_000;

/// The last remedy for a record that a limit of the brokers keeps from being copied.
const NO_COPY: &str = ", or set `errors.deadletterqueue.copy.record.enable=false` for the group";

/// The charge for one dead letter. Unless it is written, its owners get a refund.
struct LetterCharge<'a> {
    owners: &'a LetterOwners<'a>,
    /// Held until the size is known and charged.
    turn: Option<OwnedSemaphorePermit>,
    /// Held while the source batch is in memory. The finished dead letter is in a pool.
    source_turn: Option<OwnedSemaphorePermit>,
    bytes: f64,
}

impl LetterCharge<'_> {
    /// Replaces the charged size.
    fn set(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes as f64);
        self.owners.charge(QuotaKey::ProducerByteRate, self.bytes - before);
        self.turn = None;
        self.source_turn = None;
    }
}

impl GroupPartition {
    /// Writes dead letters until the state ends.
    pub(crate) async fn write_dead_letters(&self) {
        let mut failures = 0;
        if self.lock().records.count_dead() > 0 {
            tokio::time::sleep(REASON_WAIT).await;
        }
        loop {
            let dead = {
                let state = self.lock();
                if state.has_ended() {
                    return;
                }
                state.records.dead_records(CONCURRENT_LETTERS)
            };
            if dead.is_empty() {
                self.has_dead_records.notified().await;
                continue;
            }
            let written = match self.letter_owners() {
                Ok(owners) => {
                    if let Some((wait, reason)) = owners.throttle(QuotaKey::ProducerByteRate) {
                        self.lock().letter_error = Some(reason);
                        tokio::time::sleep(wait.min(THROTTLE_MAX)).await;
                        continue;
                    }
                    self.write_some(dead, &owners).await
                }
                Err(reason) => Err(reason),
            };
            self.lock().letter_error = written.clone().err();
            match written {
                Ok(()) => failures = 0,
                Err(reason) => {
                    failures += 1;
                    let key = &self.key;
                    let pause = BACK_OFF.pause(failures);
                    // Log only the first failure. The metric shows whether the problem persists.
                    if failures == 1 {
                        tracing::warn!(
                            event = "share.dead_letters", %key,
                            "cannot write dead letters yet: {reason}",
                        );
                    }
                    tokio::time::sleep(pause).await;
                }
            }
        }
    }

    /// Writes the dead letters of these records, and archives those that succeed. Skips those
    /// that exceed a quota. Returns the reason for the first failure.
    async fn write_some(&self, dead: Vec<DeadRecord>, owners: &LetterOwners<'_>) -> Result<(), String> {
        let source = &self.partition.name().topic;
        let topics = &self.services.dead_letter_topics;
        // Boxed, because the future is large, and most partitions never have a dead letter.
        let topic =
            Box::pin(topics.find_or_create(&self.key.group_id, source, owners, &self.services.states))
                .await?;
        let letters = dead.into_iter().map(async |record| {
            if let Some(topic) = &topic {
                let turn = owners.take_turn().await;
                let source_turn = Some(owners.take_source_turn().await);
                let mut charge = LetterCharge { owners, turn, source_turn, bytes: 0.0 };
                if owners.throttle(QuotaKey::ProducerByteRate).is_some() {
                    return Ok(());
                }
                // Boxed, so that dead letters need little memory while they wait for a turn.
                let written = Box::pin(self.write_letter(topic, record, &mut charge)).await;
                written.inspect_err(|_| charge.set(0))?;
            }
            let mut state = self.lock();
            state.records.archive(record.offset);
            state.reasons.remove(&record.offset.0);
            drop(state);
            self.letters_written.notify_waiters();
            Ok(())
        });
        let results: Vec<Result<(), String>> = join_all(letters).await;
        self.store_soon();
        results.into_iter().collect()
    }

    /// Waits until the dead letters of these records are written, or until the timeout expires.
    /// Only this leader knows the reasons. If it fails while a reader waits, the reader's broker
    /// resends the request to the next leader.
    ///
    /// # Errors
    /// Returns NOT_LEADER_OR_FOLLOWER if the state ends first.
    pub(crate) async fn wait_for_letters(&self, ranges: &[OffsetRange]) -> Result<(), ErrorCode> {
        let written = async {
            loop {
                let mut written = pin!(self.letters_written.notified());
                // From this point on, no change can be missed.
                written.as_mut().enable();
                let (is_waiting, has_ended) = {
                    let state = self.lock();
                    let is_waiting =
                        ranges.iter().any(|range| state.records.archiving_offsets(*range).next().is_some());
                    (is_waiting, state.has_ended())
                };
                match (is_waiting, has_ended) {
                    (false, _) => return Ok(()),
                    (true, true) => return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
                    (true, false) => written.await,
                }
            }
        };
        tokio::time::timeout(LETTER_WAIT, written).await.unwrap_or(Ok(()))
    }

    async fn write_letter(
        &self,
        topic: &Arc<Topic>,
        record: DeadRecord,
        charge: &mut LetterCharge<'_>,
    ) -> Result<(), String> {
        let mut origin = self.origin(record);
        let is_copied = self.settings().copies_dead_records;
        if !is_copied {
            origin.fingerprint = self.read_fingerprint(record.offset).await?;
        }
        let batches = if is_copied { self.read_source(record.offset).await? } else { Vec::new() };
        let origin =
            if is_copied && batches.is_empty() { origin.without_copy(letter::REMOVED) } else { origin };
        let is_copied = !batches.is_empty();
        match self.send(topic, batches, origin.clone(), charge).await? {
            ErrorCode::NONE | ErrorCode::DUPLICATE_SEQUENCE_NUMBER => Ok(()),
            ErrorCode::MESSAGE_TOO_LARGE => {
                let bytes_max = self.services.config.of_topic(topic).max_message_bytes;
                let name = &topic.topic_name;
                Err(format!(
                    "a dead letter is larger than {bytes_max} bytes; raise `max.message.bytes` of topic `{name}`"
                ))
            }
            // No retry would succeed. A topic that validates schemas accepts a null key and value.
            code @ (ErrorCode::RECORD_LIST_TOO_LARGE | ErrorCode::INVALID_RECORD) if is_copied => {
                let origin = origin.without_copy(&code.to_string());
                match self.send(topic, Vec::new(), origin, charge).await? {
                    ErrorCode::NONE | ErrorCode::DUPLICATE_SEQUENCE_NUMBER => Ok(()),
                    code => Err(refused(topic, code)),
                }
            }
            code => Err(refused(topic, code)),
        }
    }

    fn origin(&self, record: DeadRecord) -> DeadLetterOrigin {
        let name = self.partition.name();
        let count = record.delivery_count;
        let own_reason = self.lock().reasons.get(&record.offset.0).map(|reason| reason.to_string());
        let is_limit = count >= self.settings().share.delivery_count_limit;
        let message = own_reason.unwrap_or_else(|| {
            if is_limit {
                format!("delivered {count} times, which is the limit")
            } else {
                REJECTED.to_owned()
            }
        });
        DeadLetterOrigin {
            topic: name.topic.to_string(),
            topic_id: Some(self.key.topic_id),
            fingerprint: None,
            partition: name.partition.0,
            offset: record.offset,
            group_id: self.key.group_id.to_string(),
            delivery_count: count,
            message,
        }
    }

    /// Writes a dead letter. Returns the response's error code.
    async fn send(
        &self,
        topic: &Topic,
        batches: Vec<Bytes>,
        origin: DeadLetterOrigin,
        charge: &mut LetterCharge<'_>,
    ) -> Result<ErrorCode, String> {
        let services = self.partition.services();
        let producer = origin.producer(self.key.topic_id, self.state_epoch);
        let now_ms = services.wall_clock().now().ms;
        let producer = ProducerStamp { epoch: charge.owners.request_source(), ..producer };
        let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX).max(1);
        let index = origin.partition.rem_euclid(count);
        let offset = origin.offset;
        let mut record_bytes = letter::RECORD_BYTES;
        let (batch, _memory) = loop {
            let memory_bytes = letter::memory_bytes(&batches, record_bytes);
            let batches = batches.clone();
            let origin = origin.clone();
            let build = move || letter::build(&batches, record_bytes, &origin, producer, now_ms);
            let built = services.decompression().run(DecompressionJob::Read { memory_bytes }, build).await;
            let (built, mut memory) = built.map_err(|busy| busy.to_string())?;
            match built.map_err(|error| format!("cannot build a dead letter: {error}"))? {
                BuiltLetter::Batch(batch) => {
                    // Release the surplus now: the leader can be slow to respond, and other reads
                    // need the memory for decompression.
                    memory.shrink_to(batch.len());
                    break (batch, memory);
                }
                BuiltLetter::NeedsMemory(size) => record_bytes = size,
                BuiltLetter::ExceedsMemoryLimit(error) => {
                    return Err(format!(
                        "cannot copy offset {offset}: {error}; raise the brokers' memory limit{NO_COPY}"
                    ));
                }
            }
        };
        drop(batches);
        charge.set(batch.len());
        let request_bytes = batch.len().saturating_add(REQUEST_FIELDS_BYTES);
        if u32::try_from(request_bytes).unwrap_or(u32::MAX) > BATCH_BYTES_MAX {
            return Ok(ErrorCode::RECORD_LIST_TOO_LARGE);
        }
        let request_bytes_max = self.services.config.startup().request_bytes_max();
        if request_bytes > request_bytes_max {
            return Err(format!(
                "a dead letter is larger than {request_bytes_max} bytes; raise the brokers' memory limit or \
                 `socket.request.max.bytes`{NO_COPY}"
            ));
        }
        let name = topic.topic_name.as_str();
        let found = usize::try_from(index).ok().and_then(|index| topic.partitions.get(index));
        let leader = found.and_then(|partition| partition.leader);
        let leader = leader.ok_or_else(|| format!("partition {name}-{index} has no leader"))?;
        let data = PartitionProduceData { index, records: Bytes::from(batch).into() };
        let data = TopicProduceData {
            name: name.to_owned(),
            topic_id: topic.topic_id.0,
            partition_data: vec![data],
        };
        let request = ProduceRequest {
            acks: ACKS_ALL,
            timeout_ms: REPLICATION_TIMEOUT_MS,
            topic_data: vec![data],
            ..ProduceRequest::default()
        };
        let response = self.services.states.call(leader, &request).await;
        let response = response.map_err(|_| format!("broker {leader} does not respond"))?;
        let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
        Ok(result.map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |partition| partition.error_code))
    }
}

fn refused(topic: &Topic, code: ErrorCode) -> String {
    if is_read_only(&topic.configs) {
        return format!("topic `{}` is read-only; reset its `read.only`", topic.topic_name);
    }
    format!("topic `{}` refused a dead letter: {code}", topic.topic_name)
}
