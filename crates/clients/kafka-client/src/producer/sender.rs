//! The producer's background task: connects to partition leaders, sends batches and handles
//! results.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    sync::Arc,
};

use common::{BrokerId, PartitionId};
use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use kafka_wire::ErrorCode;
use tokio::time::{Instant, sleep_until};

use super::{
    accumulator::QueueId,
    batch_status::BatchStatus,
    delivery::LastError,
    handle::ProducerState,
    queue::{Batch, PartitionQueue, ProducerIdentity, Readiness},
    request::{self, PartitionResult, RequestBatches},
};
use crate::{
    cluster::{ClusterError, MetadataRefresher, RefreshResult},
    connection::{Connection, RequestError},
    offsets::TopicPartition,
};

/// Sends the batches of one producer.
pub(super) struct Sender {
    state: Arc<ProducerState>,
    links: BTreeMap<BrokerId, BrokerLink>,
    /// The identity of a transactional producer.
    identity: Option<ProducerIdentity>,
    /// The identity for the new partitions of each topic, for a producer without transactions.
    ///
    /// Each topic name has its own producer id. A log keeps its producers when it is restored under
    /// another name, and would mistake the batches for that name for duplicates.
    topic_identities: BTreeMap<usize, ProducerIdentity>,
    /// The topics that wait for an identity.
    identifying: BTreeSet<usize>,
    is_adding_partitions: bool,
    metadata: MetadataRefresher,
    /// Rotates the order of partitions, so that each request begins with a different one.
    turn: usize,
    events: FuturesUnordered<BoxFuture<'static, SenderEvent>>,
}

/// The state of the connection to a broker.
enum BrokerLink {
    /// `failures` counts consecutive failed attempts.
    Connecting {
        failures: u32,
    },
    Connected {
        connection: Arc<Connection>,
        in_flight: usize,
    },
    Disconnected {
        retry_at: Instant,
        failures: u32,
    },
}

/// The completion of an operation that the sender has started.
enum SenderEvent {
    Connected(BrokerId, Result<Connection, ClusterError>),
    Refreshed(RefreshResult),
    Identified(usize, Result<ProducerIdentity, ClusterError>),
    AddedPartitions(Result<(), ClusterError>),
    Produced(BrokerId, Arc<Connection>, RequestBatches, ProduceResults),
}

/// The result of each batch. `None` with `acks=0`, when the request was written.
type ProduceResults = Result<Option<Vec<Option<PartitionResult>>>, RequestError>;

/// The operations to start now, and when to check the queues again.
#[derive(Default)]
struct SendPlan {
    requests: BTreeMap<BrokerId, RequestBatches>,
    connect: BTreeSet<BrokerId>,
    /// The topics that need an identity.
    identify: BTreeSet<usize>,
    /// Partitions to add to the transaction before their batches are sent.
    add_partitions: BTreeSet<TopicPartition>,
    /// The ordinal number of the transaction that needs these partitions.
    transaction_number: u64,
    refresh: bool,
    wake: Option<Instant>,
}

impl SendPlan {
    fn wake_at(&mut self, at: Instant) {
        self.wake = Some(self.wake.map_or(at, |wake| wake.min(at)));
    }
}

impl Sender {
    pub(super) fn new(state: Arc<ProducerState>) -> Self {
        Self {
            metadata: MetadataRefresher::new(state.cluster.clone()),
            state,
            links: BTreeMap::new(),
            identity: None,
            topic_identities: BTreeMap::new(),
            identifying: BTreeSet::new(),
            is_adding_partitions: false,
            turn: 0,
            events: FuturesUnordered::new(),
        }
    }

    pub(super) async fn run(mut self) {
        let mut known_hints = 0;
        loop {
            // Other users of the client can learn of a new leader first.
            let hints = self.state.cluster.applied_hints();
            if std::mem::replace(&mut known_hints, hints) != hints {
                self.apply_metadata();
            }
            let mut plan = self.plan();
            let has_requests = !plan.requests.is_empty();
            for (broker, batches) in std::mem::take(&mut plan.requests) {
                self.send(broker, batches).await;
            }
            self.start_operations(&plan);
            if has_requests {
                // There may be more batches for the same brokers.
                continue;
            }
            let state = self.state.clone();
            tokio::select! {
                Some(event) = self.events.next() => self.handle(event),
                () = state.wake.notified() => {}
                () = async {
                    match plan.wake {
                        Some(at) => sleep_until(at).await,
                        None => pending().await,
                    }
                } => {}
            }
        }
    }

    /// Scans the queues, failing expired batches and taking those that are ready to send.
    fn plan(&mut self) -> SendPlan {
        let now = Instant::now();
        let state = self.state.clone();
        let options = &state.options;
        let linger = if state.is_flushing() { std::time::Duration::ZERO } else { options.linger };
        let mut plan = SendPlan::default();
        let mut ready = Vec::new();
        let mut accumulator = state.accumulator();
        // Read the identity under the lock. Otherwise the next transaction could begin in between,
        // its batches would get the old epoch, and a broker could acknowledge them as duplicates.
        if let Some(transaction) = &state.transaction {
            self.identity = Some(transaction.producer());
            plan.transaction_number = transaction.number();
        }
        for (queue_id, leader, queue) in accumulator.queues() {
            fail_expired(&state, queue, now, self.identifying.contains(&queue_id.topic));
            if let Some(oldest) = queue.oldest_batch_time() {
                plan.wake_at(oldest + options.delivery_timeout);
            }
            match queue.readiness(now, linger) {
                Readiness::NotReady => {}
                Readiness::ReadyAt(at) => plan.wake_at(at),
                Readiness::Ready => ready.push((queue_id, leader)),
            }
        }
        self.turn = self.turn.wrapping_add(1);
        let first = self.turn % ready.len().max(1);
        ready.rotate_left(first);
        let mut lacks_leader = false;
        for (queue_id, leader) in ready {
            let Some(broker) = leader else {
                lacks_leader = true;
                continue;
            };
            if !self.can_send(broker, now, &mut plan) {
                continue;
            }
            let identity = self.identity.or_else(|| self.topic_identities.get(&queue_id.topic).copied());
            if options.is_idempotent() && identity.is_none() {
                plan.identify.insert(queue_id.topic);
                continue;
            }
            if let Some(transaction) = &state.transaction
                && let Some(partition) = accumulator.topic_partition(queue_id)
                && !transaction.accepts_records(&partition)
            {
                plan.add_partitions.insert(partition);
                continue;
            }
            let request = plan.requests.entry(broker).or_default();
            let identity = identity.filter(|_| options.is_idempotent());
            if request.has_room(options.request_bytes_max)
                && let Some(batch) = accumulator.queue(queue_id).and_then(|queue| queue.take_batch(identity))
            {
                request.push(queue_id, batch);
            }
        }
        match self.metadata.next_refresh(lacks_leader) {
            Some(at) if at <= now => plan.refresh = true,
            Some(at) => plan.wake_at(at),
            None => {}
        }
        plan
    }

    /// Checks the queues, and returns the identity that their batches get.
    #[cfg(test)]
    pub(super) fn plan_identity(&mut self) -> Option<ProducerIdentity> {
        self.plan();
        self.identity
    }

    /// Whether a request can be sent to the broker now. If not, schedules a connection attempt or a
    /// later check as needed.
    fn can_send(&self, broker: BrokerId, now: Instant, plan: &mut SendPlan) -> bool {
        match self.links.get(&broker) {
            Some(BrokerLink::Connected { in_flight, .. }) => {
                *in_flight < self.state.options.max_in_flight.max(1)
            }
            Some(BrokerLink::Connecting { .. }) => false,
            Some(BrokerLink::Disconnected { retry_at, .. }) if *retry_at > now => {
                plan.wake_at(*retry_at);
                false
            }
            Some(BrokerLink::Disconnected { .. }) | None => {
                plan.connect.insert(broker);
                false
            }
        }
    }

    /// Starts the planned connection attempts, metadata refresh and producer id request.
    fn start_operations(&mut self, plan: &SendPlan) {
        for broker in plan.connect.iter().copied() {
            let failures = match self.links.get(&broker) {
                Some(BrokerLink::Disconnected { failures, .. }) => *failures,
                _ => 0,
            };
            self.links.insert(broker, BrokerLink::Connecting { failures });
            let cluster = self.state.cluster.clone();
            self.events
                .push(async move { SenderEvent::Connected(broker, cluster.open(broker).await) }.boxed());
        }
        for topic in plan.identify.iter().copied() {
            if self.identifying.insert(topic) {
                let cluster = self.state.cluster.clone();
                let identifying =
                    async move { SenderEvent::Identified(topic, request::init_producer_id(&cluster).await) };
                self.events.push(identifying.boxed());
            }
        }
        if !plan.add_partitions.is_empty()
            && !self.is_adding_partitions
            && let Some(transaction) = self.state.transaction.clone()
        {
            self.is_adding_partitions = true;
            let number = plan.transaction_number;
            let partitions = plan.add_partitions.clone();
            let adding = async move {
                SenderEvent::AddedPartitions(transaction.add_partitions(number, partitions).await)
            };
            self.events.push(adding.boxed());
        }
        if plan.refresh {
            let names = self.state.accumulator().names();
            let refresh = self.metadata.refresh(names, Instant::now());
            self.events.push(refresh.map(SenderEvent::Refreshed).boxed());
        }
    }

    async fn send(&mut self, broker: BrokerId, mut batches: RequestBatches) {
        let state = self.state.clone();
        let Some(BrokerLink::Connected { connection, in_flight }) = self.links.get_mut(&broker) else {
            return self.requeue(batches, "the connection ended", false);
        };
        for (queue_id, batch, error) in batches.encode_batches() {
            batch.completion.fail(error.to_string());
            state.accumulator().queue(queue_id).map(PartitionQueue::batch_finished);
        }
        if batches.is_empty() {
            return;
        }
        let connection = connection.clone();
        let request = {
            let accumulator = state.accumulator();
            batches.prepare(&state, |queue_id| accumulator.topic(queue_id).cloned())
        };
        match request::send(&connection, &request, state.options.acks).await {
            Ok(pending) => {
                *in_flight += 1;
                let produced = async move {
                    let response = pending.response().await;
                    let results =
                        response.map(|response| response.map(|response| batches.results(&request, response)));
                    SenderEvent::Produced(broker, connection, batches, results)
                };
                self.events.push(produced.boxed());
            }
            Err(error) => self.handle_request_error(broker, batches, &error),
        }
    }

    fn handle(&mut self, event: SenderEvent) {
        match event {
            SenderEvent::Connected(broker, Ok(connection)) => {
                let connection = Arc::new(connection);
                self.links.insert(broker, BrokerLink::Connected { connection, in_flight: 0 });
            }
            SenderEvent::Connected(broker, Err(error)) => {
                self.mark_disconnected(broker);
                self.metadata.mark_stale();
                self.record_error(Some(broker), &error);
            }
            SenderEvent::Refreshed(result) => {
                self.metadata.finish(&result, Instant::now());
                match result {
                    Ok(_) => self.apply_metadata(),
                    Err(error) => self.record_error(None, &error),
                }
            }
            SenderEvent::Identified(topic, result) => {
                self.identifying.remove(&topic);
                match result {
                    Ok(identity) => _ = self.topic_identities.insert(topic, identity),
                    Err(error) => self.fail_waiting(Some(topic), &error),
                }
            }
            SenderEvent::AddedPartitions(result) => {
                self.is_adding_partitions = false;
                if let Err(error) = result {
                    self.fail_waiting(None, &error);
                }
            }
            SenderEvent::Produced(broker, connection, batches, results) => {
                if let Some(BrokerLink::Connected { connection: current, in_flight }) =
                    self.links.get_mut(&broker)
                    && Arc::ptr_eq(current, &connection)
                {
                    *in_flight = in_flight.saturating_sub(1);
                }
                match results {
                    Ok(Some(results)) => {
                        for ((queue_id, batch), result) in batches.into_batches().zip(results) {
                            self.apply_result(queue_id, batch, result);
                        }
                    }
                    Ok(None) => {
                        for (queue_id, batch) in batches.into_batches() {
                            self.state.accumulator().queue(queue_id).map(PartitionQueue::batch_written);
                            batch.completion.succeed(None);
                        }
                    }
                    Err(error) => self.handle_request_error(broker, batches, &error),
                }
            }
        }
    }

    /// Finishes or requeues a batch according to the broker's response.
    fn apply_result(&mut self, queue_id: QueueId, mut batch: Batch, result: Option<PartitionResult>) {
        let state = self.state.clone();
        let mut accumulator = state.accumulator();
        let Some(topic) = accumulator.topic(queue_id).cloned() else { return };
        let Some(queue) = accumulator.queue(queue_id) else { return };
        let now = Instant::now();
        let retry_at = now + state.cluster.backoff(queue.failures());
        let Some(result) = result else {
            queue.last_error = Some("the response does not contain the partition".into());
            batch.completion.maybe_written = true;
            return queue.requeue(batch, retry_at);
        };
        let code = result.code;
        match BatchStatus::from_code(code, result.nothing_appended) {
            BatchStatus::Written => {
                queue.batch_written();
                batch.completion.succeed(result.base_offset);
            }
            BatchStatus::Retry { maybe_written, leader_changed } => {
                batch.completion.maybe_written |= maybe_written;
                queue.last_error = Some(LastError::from_broker(code, result.message));
                let partition = PartitionId(i32::try_from(queue_id.partition).unwrap_or(-1));
                let has_new_leader =
                    result.hint.is_some_and(|hint| state.cluster.apply_hint(&topic.name, partition, &hint));
                queue.requeue(batch, if has_new_leader { now } else { retry_at });
                // A hint does not show whether the name now belongs to another topic.
                if leader_changed {
                    self.metadata.mark_stale();
                }
                if has_new_leader && let Some(metadata) = state.cluster.known_topic(&topic.name) {
                    accumulator.register(metadata);
                }
            }
            // The producer identity cannot change within a transaction. With no earlier batch left
            // to retry, the transaction has failed.
            BatchStatus::OutOfOrder if state.transaction.is_some() && queue.is_oldest(&batch) => {
                queue.batch_finished();
                batch.completion.reject(code, result.message);
            }
            BatchStatus::OutOfOrder if state.options.is_idempotent() => {
                queue.last_error = Some(LastError::from_broker(code, result.message));
                let identity = queue.identity();
                if queue.requeue_out_of_order(batch, retry_at) {
                    let current = self.topic_identities.remove(&queue_id.topic);
                    if let Some(identity) = next_identity(current, identity) {
                        self.topic_identities.insert(queue_id.topic, identity);
                        queue.restart_sequence(identity);
                    }
                }
            }
            BatchStatus::OutOfOrder => {
                queue.batch_finished();
                batch.completion.reject(code, result.message);
            }
            BatchStatus::Rejected { maybe_written } => {
                queue.batch_finished();
                batch.completion.maybe_written |= maybe_written;
                batch.completion.set_record_errors(result.record_errors);
                batch.completion.reject(code, result.message);
            }
        }
    }

    /// Handles a request that got no response: requeues its batches if a retry may help, and fails
    /// them otherwise.
    fn handle_request_error(&mut self, broker: BrokerId, batches: RequestBatches, error: &RequestError) {
        if let Some(BrokerLink::Connected { connection, .. }) = self.links.get(&broker)
            && connection.is_closed()
        {
            self.mark_disconnected(broker);
        }
        self.metadata.mark_stale();
        let maybe_written = !error.was_not_received();
        if error.is_retriable() {
            return self.requeue(batches, &error.to_string(), maybe_written);
        }
        for (queue_id, mut batch) in batches.into_batches() {
            self.state.accumulator().queue(queue_id).map(PartitionQueue::batch_finished);
            batch.completion.maybe_written |= maybe_written;
            batch.completion.fail(error.to_string());
        }
    }

    fn requeue(&self, batches: RequestBatches, reason: &str, maybe_written: bool) {
        let now = Instant::now();
        let last_error = LastError::from(reason);
        let mut accumulator = self.state.accumulator();
        for (queue_id, mut batch) in batches.into_batches() {
            batch.completion.maybe_written |= maybe_written;
            if let Some(queue) = accumulator.queue(queue_id) {
                queue.last_error = Some(last_error.clone());
                queue.requeue(batch, now + self.state.cluster.backoff(queue.failures()));
            }
        }
    }

    fn mark_disconnected(&mut self, broker: BrokerId) {
        let failures = match self.links.get(&broker) {
            Some(BrokerLink::Connecting { failures }) => failures.saturating_add(1),
            _ => 1,
        };
        let retry_at = Instant::now() + self.state.cluster.backoff(failures);
        self.links.insert(broker, BrokerLink::Disconnected { retry_at, failures });
    }

    /// Copies the refreshed metadata of the cluster client into the accumulator.
    fn apply_metadata(&self) {
        let mut accumulator = self.state.accumulator();
        for name in accumulator.names() {
            if let Some(metadata) = self.state.cluster.known_topic(&name) {
                accumulator.register(metadata);
            }
        }
    }

    /// Records the error for all partitions that `broker` leads, or for all partitions if it is
    /// `None`.
    fn record_error(&self, broker: Option<BrokerId>, error: &ClusterError) {
        let last_error = LastError::from(error.to_string());
        for (_, leader, queue) in self.state.accumulator().queues() {
            if broker.is_none() || leader == broker {
                queue.last_error = Some(last_error.clone());
            }
        }
    }

    /// Fails the waiting batches of a topic, or of all topics if it is `None`.
    fn fail_waiting(&self, topic: Option<usize>, error: &ClusterError) {
        let last_error = LastError::from_cluster(error);
        // A broker that has no ids responds to InitProducerId with this code.
        let lacks_ids = topic.is_some()
            && matches!(error, ClusterError::Refused { code: ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, .. });
        let now = Instant::now();
        for (queue_id, _, queue) in self.state.accumulator().queues() {
            if topic.is_some_and(|topic| topic != queue_id.topic) {
                continue;
            }
            for batch in queue.take_expired(now) {
                if lacks_ids {
                    batch.completion.fail_without_producer_id();
                } else {
                    batch.completion.fail(last_error.clone());
                }
            }
        }
    }
}

/// Fails batches that have waited for too long, and all waiting batches of a transaction that is
/// being aborted.
fn fail_expired(state: &ProducerState, queue: &mut PartitionQueue, now: Instant, is_identifying: bool) {
    let is_aborting = state.transaction.as_ref().is_some_and(|transaction| transaction.is_aborting());
    let deadline = if is_aborting { Some(now) } else { now.checked_sub(state.options.delivery_timeout) };
    let reason = if is_aborting { "the transaction was aborted" } else { "no broker accepted it in time" };
    for batch in deadline.map(|deadline| queue.take_expired(deadline)).unwrap_or_default() {
        if is_identifying {
            batch.completion.fail_without_producer_id();
        } else {
            batch.completion.fail(queue.last_error.clone().unwrap_or_else(|| reason.into()));
        }
    }
}

/// Returns the identity to use after an out-of-order sequence error under `identity`: the next
/// epoch, unless another partition has already bumped it. Returns `None` if a new producer id is
/// required.
fn next_identity(
    current: Option<ProducerIdentity>,
    identity: Option<ProducerIdentity>,
) -> Option<ProducerIdentity> {
    let current = current?;
    if identity != Some(current) {
        return Some(current);
    }
    let epoch = current.epoch.checked_add(1)?;
    Some(ProducerIdentity { epoch, ..current })
}

#[cfg(test)]
mod tests {
    use record_batch::ProducerId;

    use super::*;

    #[test]
    fn the_epoch_is_raised_once_for_all_partitions() {
        let identity = |epoch| Some(ProducerIdentity { id: ProducerId(7), epoch });
        assert_eq!(next_identity(identity(0), identity(0)), identity(1));
        assert_eq!(next_identity(identity(1), identity(0)), identity(1), "another partition raised it");
        assert_eq!(next_identity(identity(i16::MAX), identity(i16::MAX)), None);
    }
}
