//! Copies the records of all partitions of a mirror, each in order.
//!
//! One consumer reads from the source. Each partition has a queue and at most one import in flight.
//! Each import specifies the expected log end offset, so a second process copying the same
//! partition is harmless: one of the two sees a mismatch and looks up its position again.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use backup::import::{ImportBatches, ImportTarget};
use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use futures_util::{FutureExt as _, StreamExt as _, future::LocalBoxFuture, stream::FuturesUnordered};
use kafka_client::{ConsumeError, Consumer, ConsumerOptions, FetchedRecords, StartAt, TopicPartition};
use tokio::time::{Instant, sleep_until};

use crate::{
    buffers::BufferSizes,
    definition::{MissingRecords, PartitionFailure, Report},
    partition_copy::{CopyClients, CopyError, Imported, Located, PartitionImport, PartitionPlan, locate},
};

/// The maximum size up to which several fetch results are merged into one import request.
const MERGED_BYTES: usize = 512 << 10;

/// The pause after a temporary error.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The delay before retrying after an error that requires an operator.
const FAILURE_PAUSE: Duration = Duration::from_secs(15);

/// The number of consecutive temporary errors after which a partition is reported as failed.
const FAILURES_MAX: u32 = 20;

/// The longest time that [`Copier::advance`] waits.
const IDLE_TIME: Duration = Duration::from_millis(250);

/// Copies partitions.
pub(crate) struct Copier {
    clients: CopyClients,
    consumer: Consumer,
    partitions: BTreeMap<TopicPartition, PartitionCopy>,
    steps: FuturesUnordered<LocalBoxFuture<'static, FinishedStep>>,
    /// The total size of the records that have been fetched but not yet imported.
    queued_bytes: usize,
    /// The number of imports in flight, by source topic.
    imports: BTreeMap<String, usize>,
    /// The id for the next partition copy.
    next_id: u64,
    bytes_per_second: Option<u64>,
    /// The earliest time at which the rate limit allows another fetch.
    next_fetch: Instant,
    reports: Vec<(String, Report)>,
}

/// The state of copying one partition. It has either a step in flight or an idle import target that
/// is waiting for records.
struct PartitionCopy {
    /// Changes on every restart, so that late results can be ignored.
    id: u64,
    plan: PartitionPlan,
    target: Option<ImportTarget>,
    queue: VecDeque<ImportBatches>,
    /// The local log end offset.
    end: Offset,
    last_epoch: Option<LeaderEpoch>,
    /// The local log start offset.
    log_start: Offset,
    /// The offset at which the current fetches began.
    fetched_from: Offset,
    /// Whether the next import must advance the log start offset.
    moves_start: bool,
    /// The number of consecutive errors.
    failures: u32,
    /// Whether the last error concerned the records rather than the position.
    rejects_records: bool,
}

struct FinishedStep {
    partition: TopicPartition,
    id: u64,
    result: StepResult,
}

enum StepResult {
    Located(Result<Located, CopyError>),
    /// The size of the records, and the new state of the log.
    Imported(usize, Result<Imported, CopyError>),
}

/// A partition to start fetching, and its start position.
pub(crate) struct FetchStart {
    partition: TopicPartition,
    position: Offset,
}

impl Copier {
    /// Creates a copier without partitions.
    pub(crate) fn new(clients: CopyClients, bytes_per_second: Option<u64>) -> Self {
        let options = ConsumerOptions { partition_fetch_max_bytes: 4 << 20, ..ConsumerOptions::default() };
        Self {
            consumer: Consumer::new(clients.source.clone(), options),
            clients,
            partitions: BTreeMap::new(),
            steps: FuturesUnordered::new(),
            queued_bytes: 0,
            imports: BTreeMap::new(),
            next_id: 0,
            bytes_per_second,
            next_fetch: Instant::now(),
            reports: Vec::new(),
        }
    }

    /// Switches to a new plan, so that exactly its partitions are copied.
    pub(crate) fn follow(&mut self, plan: BTreeMap<TopicPartition, PartitionPlan>) {
        let is_obsolete = |partition: &TopicPartition, copy: &PartitionCopy| {
            plan.get(partition)
                .is_none_or(|plan| plan.topic != copy.plan.topic || plan.source_id != copy.plan.source_id)
        };
        let obsolete = self.partitions.iter().filter(|(partition, copy)| is_obsolete(partition, copy));
        let obsolete: Vec<TopicPartition> = obsolete.map(|(partition, _)| partition.clone()).collect();
        self.remove(obsolete);
        for (partition, plan) in plan {
            match self.partitions.get_mut(&partition) {
                Some(copy) => {
                    let start = plan.log_start.unwrap_or_default();
                    if start > copy.log_start && start <= copy.end {
                        (copy.log_start, copy.moves_start) = (start, true);
                    }
                    copy.plan = plan;
                    self.start_import(&partition);
                }
                None => {
                    self.partitions.insert(partition.clone(), PartitionCopy::new(plan));
                    self.restart(&partition, Duration::ZERO);
                }
            }
        }
    }

    /// Stops copying these source topics.
    pub(crate) fn exclude(&mut self, topics: &BTreeSet<String>) {
        if !topics.is_empty() {
            let excluded = self.partitions.keys().filter(|partition| topics.contains(&partition.topic));
            let excluded: Vec<TopicPartition> = excluded.cloned().collect();
            self.remove(excluded);
        }
    }

    fn remove(&mut self, partitions: Vec<TopicPartition>) {
        for partition in partitions {
            self.clear(&partition);
            self.partitions.remove(&partition);
        }
    }

    /// The source topics that are being copied or have an import in flight.
    pub(crate) fn topics(&self) -> BTreeSet<String> {
        let copied = self.partitions.keys().map(|partition| partition.topic.clone());
        copied.chain(self.imports.keys().cloned()).collect()
    }

    /// Takes the reports collected since the last call, each with its source topic name.
    pub(crate) fn take_reports(&mut self) -> Vec<(String, Report)> {
        std::mem::take(&mut self.reports)
    }

    /// Waits for the next event and handles it. Cancel safe. Pass the result to
    /// [`fetch`](Self::fetch).
    pub(crate) async fn advance(&mut self) -> Option<FetchStart> {
        let now = Instant::now();
        let sizes = BufferSizes::current();
        self.consumer.set_fetch_max_bytes(sizes.fetch_bytes);
        let can_fetch = self.queued_bytes < sizes.queue_bytes && self.next_fetch <= now;
        let wake = if self.next_fetch > now { self.next_fetch } else { now + IDLE_TIME };
        tokio::select! {
            Some(step) = self.steps.next() => self.finish(step),
            fetched = self.consumer.next(), if can_fetch => {
                match fetched {
                    Ok(records) => self.queue(&records),
                    Err(error) => self.handle_fetch_error(error),
                }
                None
            }
            () = sleep_until(wake) => None,
        }
    }

    /// Begins to fetch a partition. Not cancel safe.
    pub(crate) async fn fetch(&mut self, start: FetchStart) {
        let FetchStart { partition, position } = start;
        let assigned = self.consumer.assign([(partition.clone(), StartAt::Offset(position))]).await;
        if let Err(error) = assigned {
            self.fail(&partition, CopyError::Temporary(error.to_string()));
        }
    }

    /// Adds fetched records to the queue of their partition.
    fn queue(&mut self, records: &FetchedRecords) {
        if let Some(rate) = self.bytes_per_second {
            let micros = (records.bytes() as u64).saturating_mul(1_000_000) / rate.max(1);
            self.next_fetch = self.next_fetch.max(Instant::now()) + Duration::from_micros(micros);
        }
        let partition = TopicPartition::new(&*records.topic, records.partition);
        let Some(copy) = self.partitions.get_mut(&partition) else { return };
        let known = self.clients.source.known_topic(&partition.topic);
        if known.is_none_or(|known| known.id != copy.plan.source_id) {
            // The records may belong to a new topic with the same name.
            return self.restart(&partition, RETRY_PAUSE);
        }
        copy.queue.extend(ImportBatches::divide(records.batches()));
        self.queued_bytes += records.bytes();
        self.start_import(&partition);
    }

    fn handle_fetch_error(&mut self, error: ConsumeError) {
        let reason = error.to_string();
        let (topic, partition, error) = match error {
            ConsumeError::OffsetOutOfRange { topic, partition, .. }
            | ConsumeError::Refused { topic, partition, .. } => {
                (topic, partition, CopyError::Temporary(reason))
            }
            ConsumeError::BatchTooLarge { topic, partition, .. }
            | ConsumeError::InvalidBatch { topic, partition, .. } => {
                (topic, partition, CopyError::Permanent(reason))
            }
            // The error does not name a partition. The consumer retries.
            ConsumeError::Cluster(_) => return,
        };
        let partition = TopicPartition::new(&*topic, partition);
        if let Some(copy) = self.partitions.get_mut(&partition) {
            copy.rejects_records = true;
        }
        self.fail(&partition, error);
    }

    /// Starts the next import of a partition, if there is something to do and none is in flight.
    fn start_import(&mut self, partition: &TopicPartition) {
        let Some(copy) = self.partitions.get_mut(partition) else { return };
        if copy.queue.is_empty() && !copy.moves_start {
            return;
        }
        let Some(target) = copy.target.take() else { return };
        let batches = take_request(&mut copy.queue);
        let bytes = batches.as_ref().map_or(0, |batches| batches.records.len());
        let start = std::mem::take(&mut copy.moves_start).then_some(copy.log_start);
        // The first batch can contain deleted records. A protected copy cannot remove them later.
        let start = start.or_else(|| (copy.end == Offset(0)).then_some(copy.fetched_from));
        let import = PartitionImport {
            clients: self.clients.clone(),
            partition: partition.clone(),
            topic: copy.plan.topic.clone(),
            target,
            end: copy.end,
            last_epoch: copy.last_epoch,
            leader_epoch: copy.plan.leader_epoch,
            batches,
            start,
        };
        *self.imports.entry(partition.topic.clone()).or_default() += 1;
        let partition = partition.clone();
        let id = copy.id;
        let step = async move {
            let result = StepResult::Imported(bytes, import.run().await);
            FinishedStep { partition, id, result }
        };
        self.steps.push(step.boxed_local());
    }

    /// Handles the result of a step.
    fn finish(&mut self, step: FinishedStep) -> Option<FetchStart> {
        let FinishedStep { partition, id, result } = step;
        if let StepResult::Imported(bytes, _) = &result {
            self.queued_bytes = self.queued_bytes.saturating_sub(*bytes);
            if let Some(imports) = self.imports.get_mut(&partition.topic) {
                *imports -= 1;
                if *imports == 0 {
                    self.imports.remove(&partition.topic);
                }
            }
        }
        let copy = self.partitions.get_mut(&partition).filter(|copy| copy.id == id)?;
        match result {
            StepResult::Located(Ok(located)) => {
                let Located { target, end, last_epoch, position } = located;
                (copy.target, copy.end, copy.last_epoch) = (Some(target), end, last_epoch);
                copy.fetched_from = position;
                if end > Offset(0) && position > end {
                    let missing =
                        MissingRecords { partition: partition.partition, start: end, end: position };
                    self.reports.push((partition.topic.clone(), Report::Missing(missing)));
                }
                if !copy.rejects_records {
                    copy.failures = 0;
                    self.reports.push((partition.topic.clone(), Report::Recovered(partition.partition)));
                }
                return Some(FetchStart { partition, position });
            }
            StepResult::Imported(_, Ok(imported)) => {
                let Imported { target, end, last_epoch, leader_epoch } = imported;
                (copy.target, copy.end, copy.last_epoch) = (Some(target), end, last_epoch);
                copy.plan.leader_epoch = copy.plan.leader_epoch.max(leader_epoch);
                copy.failures = 0;
                if std::mem::take(&mut copy.rejects_records) {
                    self.reports.push((partition.topic.clone(), Report::Recovered(partition.partition)));
                }
                self.start_import(&partition);
            }
            StepResult::Located(Err(error)) => self.fail(&partition, error),
            StepResult::Imported(_, Err(error)) => {
                copy.rejects_records = true;
                self.fail(&partition, error);
            }
        }
        None
    }

    /// Restarts a partition after an error, and reports errors that persist.
    fn fail(&mut self, partition: &TopicPartition, error: CopyError) {
        let Some(copy) = self.partitions.get_mut(partition) else { return };
        copy.failures = copy.failures.saturating_add(1);
        let (reason, pause) = match error {
            CopyError::Temporary(reason) if copy.failures < FAILURES_MAX => {
                tracing::debug!(event = "mirror.retry", topic = %partition.topic, %reason, "copying again");
                return self.restart(partition, RETRY_PAUSE);
            }
            CopyError::Temporary(reason) => (reason, RETRY_PAUSE),
            CopyError::Permanent(reason) => (reason, FAILURE_PAUSE),
        };
        let id = partition.partition;
        let failure = PartitionFailure { partition: Some(id), reason };
        self.reports.push((partition.topic.clone(), Report::Failed(failure)));
        self.restart(partition, pause);
    }

    /// After a pause, looks up a partition's position again and resumes from there.
    fn restart(&mut self, partition: &TopicPartition, pause: Duration) {
        self.clear(partition);
        let Some(copy) = self.partitions.get_mut(partition) else { return };
        self.next_id += 1;
        // If an import has failed, the start of the log may not have moved.
        (copy.id, copy.log_start, copy.moves_start) = (self.next_id, Offset(0), false);
        let located = locate(self.clients.clone(), partition.clone(), copy.plan.clone(), pause);
        let partition = partition.clone();
        let id = copy.id;
        let step = async move { FinishedStep { partition, id, result: StepResult::Located(located.await) } };
        self.steps.push(step.boxed_local());
    }

    /// Stops fetching a partition and drops its queue.
    fn clear(&mut self, partition: &TopicPartition) {
        self.consumer.release(&partition.topic, partition.partition);
        let Some(copy) = self.partitions.get_mut(partition) else { return };
        let bytes: usize = copy.queue.drain(..).map(|batches| batches.records.len()).sum();
        self.queued_bytes = self.queued_bytes.saturating_sub(bytes);
        copy.target = None;
    }
}

impl PartitionCopy {
    fn new(plan: PartitionPlan) -> Self {
        Self {
            id: 0,
            plan,
            target: None,
            queue: VecDeque::new(),
            end: Offset(0),
            last_epoch: None,
            log_start: Offset(0),
            fetched_from: Offset(0),
            moves_start: false,
            failures: 0,
            rejects_records: false,
        }
    }
}

/// Takes the batches for the next import from a queue, merging several fetches. Otherwise, even a
/// short delay would leave a long backlog of small requests.
fn take_request(queue: &mut VecDeque<ImportBatches>) -> Option<ImportBatches> {
    let mut request = queue.pop_front()?;
    let mut parts = vec![request.records.clone()];
    let mut bytes = request.records.len();
    while let Some(next) = queue.front() {
        bytes += next.records.len();
        // A new leader epoch starts a new request, so that the source is checked for lost records.
        if bytes > MERGED_BYTES || next.first_epoch != request.last_epoch {
            break;
        }
        (request.end, request.last_epoch) = (next.end, next.last_epoch);
        parts.push(next.records.clone());
        queue.pop_front();
    }
    if parts.len() > 1 {
        request.records = Bytes::from(parts.concat());
    }
    Some(request)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_fetches_of_one_leader_epoch_are_imported_together() {
        let fetched = |end, epoch, records: &[u8]| ImportBatches {
            end: Offset(end),
            first_epoch: LeaderEpoch(epoch),
            last_epoch: LeaderEpoch(epoch),
            records: Bytes::copy_from_slice(records),
        };
        let large = fetched(5, 1, &b"e".repeat(MERGED_BYTES));
        let small = [fetched(1, 0, b"a"), fetched(2, 0, b"b"), fetched(3, 1, b"c"), fetched(4, 1, b"d")];
        let mut queue = VecDeque::from(small);
        queue.push_back(large.clone());
        assert_eq!(take_request(&mut queue), Some(fetched(2, 0, b"ab")));
        assert_eq!(take_request(&mut queue), Some(fetched(4, 1, b"cd")));
        assert_eq!(take_request(&mut queue), Some(large));
        assert_eq!(take_request(&mut queue), None);
    }
}
