//! The record workload: producers and a consumer that run during a drill.
//!
//! Each writer is an idempotent producer with `acks=all` and its own connections. Every few
//! milliseconds it sends records to all partitions without waiting for earlier ones. Outages are
//! therefore measured to within a few milliseconds, and many records are in flight when a leader
//! dies. The clients have short timeouts: 1 s for a response, 300 ms for metadata, and 5 ms between
//! attempts.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, MutexGuard},
    time::Duration,
};

use common::{Offset, PartitionId};
use futures_util::FutureExt as _;
use kafka_client::{Address, Delivery, NewRecord, Producer, ProducerOptions};
use runtime::clock;
use serde_json::json;
use tokio::{sync::watch, task::JoinSet, time::Instant};

use super::{
    failover::{Failover, Outage},
    history::{
        HistoryMark, PartitionVerdict, RecordHistory, RecordId, SendOutcome, SentRecord, StoredRecord,
    },
    reader,
    rest_writer::RestWriter,
    state::WorkloadState,
};
use crate::{client::DELIVERY_TIMEOUT, error::DrillError, progress};

/// The rate and concurrency at which records are written.
#[derive(Debug, Clone, Copy)]
pub struct RecordLoad {
    writers: u32,
    /// Records that a writer sends to each partition in a round.
    burst: u32,
    /// Pause between two rounds of a writer.
    pause: Duration,
}

impl RecordLoad {
    /// Enough to measure an outage.
    pub const LIGHT: Self = Self { writers: 2, burst: 1, pause: ROUND_PAUSE };
    /// Enough that many batches with several records are in flight when a broker dies.
    pub const HEAVY: Self = Self { writers: 4, burst: 8, pause: ROUND_PAUSE };

    /// Changes the pause between two rounds of a writer. `None` keeps the default.
    pub fn with_pause(self, pause: Option<Duration>) -> Self {
        Self { pause: pause.unwrap_or(self.pause), ..self }
    }
}

/// Default pause between two rounds of a writer.
const ROUND_PAUSE: Duration = Duration::from_millis(10);

/// Interval between progress messages that report the records of an outage.
const OUTAGE_INTERVAL: Duration = Duration::from_millis(100);

/// A running workload. Dropping it stops all clients.
pub struct RecordWorkload {
    state: Arc<WorkloadState>,
    progress: watch::Receiver<u64>,
    writers: JoinSet<()>,
    reader: JoinSet<()>,
    /// Writes the progress messages about the last outage.
    outage: JoinSet<()>,
}

impl RecordWorkload {
    /// Starts the clients on a topic with `partitions` partitions. No other client may write to it.
    pub fn start(bootstrap: Vec<Address>, topic: String, partitions: usize, load: RecordLoad) -> Self {
        let (sender, progress) = watch::channel(0);
        let ids = (0..i32::try_from(partitions).unwrap_or(i32::MAX)).map(PartitionId);
        let state = Arc::new(WorkloadState::new(bootstrap, topic, ids.collect(), load.pause, sender));
        let mut writers = JoinSet::new();
        for id in 0..load.writers {
            writers.spawn(Writer::new(state.clone(), id).run(load.burst).boxed());
        }
        let mut reader = JoinSet::new();
        reader.spawn(reader::read_continuously(state.clone()).boxed());
        Self { state, progress, writers, reader, outage: JoinSet::new() }
    }

    /// Adds writers that use the REST API of the brokers with these base URLs.
    pub fn add_rest_writers(&mut self, count: u32, brokers: &[String]) {
        let first = u32::try_from(self.writers.len()).unwrap_or(u32::MAX);
        for id in (first..).take(usize::try_from(count).unwrap_or_default()) {
            let writer = RestWriter { state: self.state.clone(), brokers: brokers.to_vec(), id };
            self.writers.spawn(writer.run().boxed());
        }
    }

    /// Writes the records around a fault as progress messages, until shortly after these partitions
    /// have acknowledged records that were sent after the mark.
    pub(crate) fn show_outage(&mut self, fault: Instant, partitions: Vec<PartitionId>, since: HistoryMark) {
        let state = Arc::clone(&self.state);
        let show = async move {
            let mut outage = Outage { fault, end: fault, partitions };
            loop {
                let end = state.history().all_acknowledged(&outage.partitions, &since);
                outage.end = end.unwrap_or_else(Instant::now);
                let failover = Failover::new(&outage, &state.history().sent);
                let is_complete = end.is_some() && fault.elapsed().as_secs_f64() * 1e3 > failover.to_ms;
                let outage_ms = outage.end.duration_since(fault).as_secs_f64() * 1e3;
                let message = json!({"outageMs": outage_ms, "isOver": end.is_some(), "failover": failover});
                // Format the line first: standard error is unbuffered, so each JSON fragment would
                // otherwise cost a system call.
                let line = message.to_string();
                progress!("{line}");
                if is_complete {
                    return;
                }
                tokio::time::sleep(OUTAGE_INTERVAL).await;
            }
        };
        self.outage = JoinSet::new();
        self.outage.spawn(show.boxed());
    }

    pub fn topic(&self) -> &str {
        &self.state.topic
    }

    pub fn partitions(&self) -> Vec<PartitionId> {
        self.state.partitions.clone()
    }

    pub fn history(&self) -> MutexGuard<'_, RecordHistory> {
        self.state.history()
    }

    /// Returns the number of records that have been acknowledged so far.
    pub fn acknowledged(&self) -> usize {
        let history = self.history();
        history.sent.iter().filter(|sent| matches!(sent.outcome, SendOutcome::Acknowledged(_))).count()
    }

    /// Returns the offset of each acknowledged record, and when the acknowledgement arrived.
    pub fn acknowledgements(&self) -> Vec<(PartitionId, Offset, Instant)> {
        let history = self.history();
        let acknowledged = history.sent.iter().filter_map(|sent| {
            let SendOutcome::Acknowledged(offset) = &sent.outcome else { return None };
            Some((sent.partition, (*offset)?, sent.ended))
        });
        acknowledged.collect()
    }

    /// Waits until `find` returns a value for the history. Returns `None` after `deadline`.
    pub async fn wait<T>(
        &self,
        deadline: Duration,
        mut find: impl FnMut(&RecordHistory) -> Option<T>,
    ) -> Option<T> {
        let mut progress = self.progress.clone();
        let found = async {
            loop {
                progress.borrow_and_update();
                if let Some(value) = find(&self.history()) {
                    return value;
                }
                if progress.changed().await.is_err() {
                    return std::future::pending().await;
                }
            }
        };
        tokio::time::timeout(deadline, found).await.ok()
    }

    /// Waits until new records are acknowledged and read in every partition. Returns false after
    /// `deadline`.
    pub async fn wait_for_progress(&self, deadline: Duration) -> bool {
        let now = self.history().mark();
        let partitions = self.partitions();
        let progress = |history: &RecordHistory| {
            let acknowledged = history.all_acknowledged(&partitions, &now)?;
            Some(acknowledged.max(history.all_consumed(&partitions, &now)?))
        };
        self.wait(deadline, progress).await.is_some()
    }

    /// Stops the clients. Returns the verdict on each partition.
    ///
    /// # Errors
    /// Returns an error if the topic cannot be read within `deadline`.
    pub async fn finish(
        self,
        deadline: Duration,
    ) -> Result<BTreeMap<PartitionId, PartitionVerdict>, DrillError> {
        self.stop(deadline).await.1
    }

    /// Stops the writers, waits for the result of each record, and reads the whole topic. Returns
    /// the history and the verdicts, or the reason why there are none.
    pub async fn stop(
        mut self,
        deadline: Duration,
    ) -> (RecordHistory, Result<BTreeMap<PartitionId, PartitionVerdict>, DrillError>) {
        let stored = self.stop_writers(deadline).await;
        let caught_up = match &stored {
            Ok(stored) => self.wait_for_reader(stored, deadline).await,
            Err(_) => Ok(()),
        };
        self.reader.abort_all();
        self.outage.shutdown().await;
        let mut history = std::mem::take(&mut *self.history());
        let verdicts = stored.map(|stored| {
            history.stored = stored;
            let mut verdicts = history.check();
            for (partition, unread) in caught_up.err().into_iter().flatten() {
                verdicts.entry(partition).or_default().lost.push(unread);
            }
            verdicts
        });
        (history, verdicts)
    }

    /// Stops the writers. Returns the final content of the topic.
    async fn stop_writers(
        &mut self,
        deadline: Duration,
    ) -> Result<BTreeMap<PartitionId, Vec<StoredRecord>>, DrillError> {
        self.state.stop();
        let ended = async { while self.writers.join_next().await.is_some() {} };
        if tokio::time::timeout(DELIVERY_TIMEOUT + deadline, ended).await.is_err() {
            let seconds = (DELIVERY_TIMEOUT + deadline).as_secs();
            return Err(DrillError::failed(format!("a producer has pending records after {seconds} s")));
        }
        reader::read_all(&self.state, &self.acknowledgements(), deadline).await
    }

    /// Waits until the consumer has read all records. The error describes each partition in which
    /// it has not.
    async fn wait_for_reader(
        &self,
        stored: &BTreeMap<PartitionId, Vec<StoredRecord>>,
        deadline: Duration,
    ) -> Result<(), Vec<(PartitionId, String)>> {
        let unread = |history: &RecordHistory| {
            let partitions = stored.iter().filter_map(|(partition, stored)| {
                let end = stored.last()?.offset;
                let last = history.consumed.get(partition).and_then(|consumed| consumed.last());
                let last = last.map_or(Offset(-1), |consumed| consumed.stored.offset);
                let detail =
                    || format!("the consumer read up to offset {last}, but the last record is at {end}");
                (last < end).then(|| (*partition, detail()))
            });
            partitions.collect::<Vec<_>>()
        };
        let caught_up = |history: &RecordHistory| unread(history).is_empty().then_some(());
        match self.wait(deadline, caught_up).await {
            Some(()) => Ok(()),
            None => Err(unread(&self.history())),
        }
    }
}

/// A sent record whose result is not known yet.
struct PendingRecord {
    id: RecordId,
    begun: Instant,
    delivery: Delivery,
}

struct Writer {
    state: Arc<WorkloadState>,
    producer: Producer,
    id: u32,
    sent: u64,
    /// By partition, in the order in which they were sent.
    pending: BTreeMap<PartitionId, VecDeque<PendingRecord>>,
}

impl Writer {
    fn new(state: Arc<WorkloadState>, id: u32) -> Self {
        let options = ProducerOptions { delivery_timeout: DELIVERY_TIMEOUT, ..ProducerOptions::default() };
        let producer = Producer::new(state.connect(), options);
        Self { state, producer, id, sent: 0, pending: BTreeMap::new() }
    }

    async fn run(mut self, burst: u32) {
        while !self.state.is_stopped() {
            for _ in 0..burst {
                for partition in self.state.partitions.clone() {
                    self.send(partition).await;
                }
            }
            self.collect_results();
            tokio::time::sleep(self.state.pause).await;
        }
        self.producer.flush().await;
        self.collect_results();
    }

    async fn send(&mut self, partition: PartitionId) {
        let id = RecordId { writer: self.id, number: self.sent };
        self.sent += 1;
        let begun = Instant::now();
        let value = reader::encode(id, begun.duration_since(self.state.started));
        let timestamp_ms = clock::timestamp_ms();
        let record = NewRecord { timestamp_ms, value: Some(value.as_bytes()), ..NewRecord::default() };
        match self.producer.send(&self.state.topic, Some(partition), &record).await {
            Ok(delivery) => {
                let pending = PendingRecord { id, begun, delivery };
                self.pending.entry(partition).or_default().push_back(pending);
            }
            Err(error) => {
                let ended = Instant::now();
                let outcome = SendOutcome::Refused(error.to_string());
                self.state.history().sent.push(SentRecord { id, partition, begun, ended, outcome });
            }
        }
    }

    /// Moves all records with a result to the history.
    fn collect_results(&mut self) {
        let mut has_results = false;
        for (partition, pending) in &mut self.pending {
            while let Some(result) = pending.front().and_then(|pending| pending.delivery.try_acked()) {
                let Some(PendingRecord { id, begun, .. }) = pending.pop_front() else { break };
                let (ended, outcome) = match result {
                    Ok(ack) => (ack.at, SendOutcome::Acknowledged(ack.offset)),
                    Err(error) if error.is_unknown() => {
                        (Instant::now(), SendOutcome::Unknown(error.to_string()))
                    }
                    Err(error) => (Instant::now(), SendOutcome::Refused(error.to_string())),
                };
                let sent = SentRecord { id, partition: *partition, begun, ended, outcome };
                self.state.history().sent.push(sent);
                has_results = true;
            }
        }
        if has_results {
            self.state.notify_progress();
        }
    }
}
