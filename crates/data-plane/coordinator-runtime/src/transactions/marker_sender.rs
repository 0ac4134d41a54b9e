//! Carries out the actions of transaction coordinators: sends markers to the leaders of their
//! partitions, and allocates producer ids.

use std::{collections::BTreeMap, future::pending, sync::Arc, time::Duration};

use bytes::Bytes;
use common::{BrokerId, PartitionId, TopicId};
use coordinator::{
    ProducerId,
    transactions::{Action, AddProducerIds, Call, CompleteMarkers, Marker, TransactionPartition, Verdict},
};
use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use kafka_client::ConnectionOptions;
use kafka_wire::{
    ErrorCode,
    messages::{
        WriteTxnMarkersRequest, WriteTxnMarkersResponse,
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic},
    },
};
use metadata_cache::{
    changes::ChangeFeed, controller_handle::ControllerHandle, image::SharedImage, producer_ids::ProducerIds,
};
use metadata_core::State;
use runtime::{TaskKind, Tasks};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    PendingAction, Transactions,
    broker_client::BrokerClient,
    marker_queue::{MarkerQueue, MarkerTarget, PendingMarker, UnwritableMarkers},
};

/// The number of producer ids that a coordinator gets at a time.
const PRODUCER_IDS: usize = 4;

/// The delay before a report or an allocation is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Sends the markers of all transaction coordinators on this broker.
pub struct MarkerSender {
    transactions: Transactions,
    image: SharedImage,
    producer_ids: ProducerIds,
    link: ControllerHandle,
    /// For each broker, the proof that authenticates this broker's requests to it.
    proofs: BTreeMap<BrokerId, Bytes>,
    client: BrokerClient,
    queue: MarkerQueue,
    /// Markers that wait until the end of a [hold](super::marker_hold).
    held: Vec<(Marker, PartitionId)>,
    is_holding: bool,
    events: FuturesUnordered<BoxFuture<'static, SenderEvent>>,
}

/// The completion of one of the sender's operations.
enum SenderEvent {
    Sent(Box<SentMarkers>),
    /// The coordinator has recorded these markers as written.
    Reported(Vec<Marker>),
    AllocatedProducerIds,
}

/// The result of a request.
struct SentMarkers {
    broker: BrokerId,
    markers: Vec<PendingMarker>,
    response: Option<WriteTxnMarkersResponse>,
}

impl MarkerSender {
    /// Starts the sender. `options` apply to its connections to other brokers.
    pub fn start(
        tasks: &Tasks,
        transactions: Transactions,
        image: SharedImage,
        producer_ids: ProducerIds,
        link: ControllerHandle,
        options: ConnectionOptions,
    ) {
        let changes = image.subscribe();
        let client = BrokerClient::new(Arc::clone(&image), options);
        let sender = Self {
            transactions,
            image,
            producer_ids,
            link,
            proofs: BTreeMap::new(),
            client,
            queue: MarkerQueue::default(),
            held: Vec::new(),
            is_holding: false,
            events: FuturesUnordered::new(),
        };
        tasks.spawn(TaskKind::Coordinator, "coordinator.markers", move |stop| async move {
            let _ = stop.or(sender.run(changes)).await;
        });
    }

    async fn run(mut self, changes: ChangeFeed) {
        let mut holds = self.transactions.markers().watch();
        loop {
            let hold = *holds.borrow_and_update();
            let held_until = hold.until.filter(|until| *until > Instant::now());
            self.is_holding = held_until.is_some();
            if !self.is_holding {
                let released = std::mem::take(&mut self.held);
                released.into_iter().for_each(|(marker, coordinator)| self.queue.add(marker, coordinator));
            }
            self.send_waiting();
            self.transactions.markers().report(hold, self.queue.len());
            let retry_at = [self.queue.next_retry(), held_until].into_iter().flatten().min();
            let retry = async {
                match retry_at {
                    Some(at) => sleep_until(at).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                // A reloaded coordinator re-emits markers whose reports are still in progress.
                // These duplicates must be ignored, so they are received before completed reports
                // are handled.
                biased;
                actions = self.transactions.next_actions() => self.accept(actions),
                Some(event) = self.events.next() => match event {
                    SenderEvent::Sent(sent) => self.handle(*sent),
                    SenderEvent::Reported(markers) => {
                        markers.iter().for_each(|marker| self.queue.remove(marker));
                    }
                    SenderEvent::AllocatedProducerIds => {}
                },
                (changes, _) = changes.next() => {
                    if changes.full || !changes.topics.is_empty() || !changes.partitions.is_empty() {
                        self.queue.reassign();
                    }
                }
                Ok(()) = holds.changed() => {}
                () = retry => {}
            }
        }
    }

    fn accept(&mut self, actions: Vec<PendingAction>) {
        for PendingAction { coordinator, action } in actions {
            match action {
                // All markers of a transaction arrive together.
                Action::WriteMarker(marker) if self.is_holding => self.held.push((marker, coordinator)),
                Action::WriteMarker(marker) => self.queue.add(marker, coordinator),
                Action::AllocateProducerIds => self.allocate_producer_ids(coordinator),
                Action::ReportTimeout(id, timeout_ms) => self.transactions.timeouts().note(id, timeout_ms),
            }
        }
    }

    /// Sends waiting markers to all brokers that can receive another request.
    fn send_waiting(&mut self) {
        let image = Arc::clone(&self.image);
        let target = |marker: &Marker| image.read(|state| find_target(state, &marker.partition));
        let UnwritableMarkers { restorable, purged } = self.queue.assign(Instant::now(), target);
        self.complete(restorable, true);
        self.complete(purged, false);
        while let Some((broker, mut markers)) = self.queue.take_request() {
            // Another broker is the coordinator now, and sends the markers itself.
            let transactions = &self.transactions;
            let queue = &mut self.queue;
            markers.retain(|PendingMarker { marker, coordinator, .. }| {
                let is_current = transactions.is_coordinator(*coordinator, marker.coordinator_epoch);
                if !is_current {
                    queue.remove(marker);
                }
                is_current
            });
            if markers.is_empty() {
                self.queue.finish(broker);
            } else {
                self.send(broker, markers);
            }
        }
    }

    fn send(&mut self, broker: BrokerId, markers: Vec<PendingMarker>) {
        let client = self.client.clone();
        let image = Arc::clone(&self.image);
        let proof =
            self.proofs.entry(broker).or_insert_with(|| self.link.proof_for(broker).to_bytes().into());
        let proof = proof.clone();
        let sending = async move {
            let request = encode(&markers, proof);
            // An unresponsive broker must not delay markers that another broker can write. However,
            // if it still leads some of the partitions, it is alive and will respond soon. Keep
            // waiting in that case, because a second copy of their markers could end the next
            // transaction.
            let moved = image.wait_for(|state| {
                let leads = |pending: &PendingMarker| {
                    find_target(state, &pending.marker.partition) == MarkerTarget::Leader(broker)
                };
                (!markers.iter().any(leads)).then_some(())
            });
            let response = tokio::select! {
                response = client.call(broker, &request) => response,
                () = moved => None,
            };
            SenderEvent::Sent(Box::new(SentMarkers { broker, markers, response }))
        };
        self.events.push(sending.boxed());
    }

    fn handle(&mut self, sent: SentMarkers) {
        let SentMarkers { broker, markers, response } = sent;
        self.queue.finish(broker);
        let mut codes = BTreeMap::new();
        if let Some(response) = response {
            codes = error_codes(&response);
        }
        let written = retry_unwritten(&mut self.queue, markers, &codes, Instant::now());
        self.complete(written, false);
    }

    /// Reports written markers. They stay in the queue until the coordinator has recorded the
    /// report. Otherwise, a second copy could be sent and end the next transaction.
    fn complete(&self, written: Vec<PendingMarker>, postpones: bool) {
        let mut by_coordinator: BTreeMap<PartitionId, Vec<Marker>> = BTreeMap::new();
        for PendingMarker { marker, coordinator, .. } in written {
            by_coordinator.entry(coordinator).or_default().push(marker);
        }
        for (coordinator, markers) in by_coordinator {
            let transactions = self.transactions.clone();
            let reporting = async move {
                report(&transactions, coordinator, CompleteMarkers { markers: markers.clone(), postpones })
                    .await;
                SenderEvent::Reported(markers)
            };
            self.events.push(reporting.boxed());
        }
    }

    fn allocate_producer_ids(&self, coordinator: PartitionId) {
        let producer_ids = self.producer_ids.clone();
        let transactions = self.transactions.clone();
        let allocating = async move {
            let mut ids = Vec::new();
            while ids.len() < PRODUCER_IDS {
                match producer_ids.next().await {
                    Ok(id) => ids.push(ProducerId(id)),
                    Err(error) => {
                        tracing::warn!(event = "coordinator.no_producer_id", "{error}");
                        sleep(RETRY_PAUSE).await;
                    }
                }
            }
            report(&transactions, coordinator, AddProducerIds { ids }).await;
            SenderEvent::AllocatedProducerIds
        };
        self.events.push(allocating.boxed());
    }
}

/// Returns the markers that were written, and queues the others for a retry.
fn retry_unwritten(
    queue: &mut MarkerQueue,
    markers: Vec<PendingMarker>,
    codes: &BTreeMap<(i64, String, i32), ErrorCode>,
    now: Instant,
) -> Vec<PendingMarker> {
    let mut written = Vec::new();
    for pending in markers {
        let partition = &pending.marker.partition;
        let key = (pending.marker.producer.id.0, partition.topic.to_string(), partition.partition);
        match codes.get(&key).copied() {
            Some(ErrorCode::NONE) => {
                written.push(pending);
                continue;
            }
            // This does not prove that another broker will send the marker. If one does, the marker
            // is dropped before a retry, as soon as this broker has the new metadata.
            Some(ErrorCode::TRANSACTION_COORDINATOR_FENCED) => tracing::warn!(
                event = "coordinator.marker_fenced",
                transactional_id = %pending.marker.transactional_id,
                topic = %partition.topic, partition = partition.partition,
                "a partition has a marker with a higher coordinator epoch; \
                 resending the marker as long as this broker is the coordinator",
            ),
            Some(ErrorCode::INVALID_PRODUCER_EPOCH) => tracing::error!(
                event = "coordinator.marker_refused",
                transactional_id = %pending.marker.transactional_id,
                topic = %partition.topic, partition = partition.partition,
                "a partition refused a transaction marker, so the transaction stays open there; \
                 the marker is sent again",
            ),
            _ => {}
        }
        queue.retry(pending, now);
    }
    written
}

/// Reports a result to a coordinator. Retries while the coordinator is suspended or reloading,
/// until another broker replaces it. The coordinator ignores duplicate results.
async fn report<C: Call<Reply = ()> + Clone>(
    transactions: &Transactions,
    coordinator: PartitionId,
    result: C,
) {
    while transactions.call_coordinator(coordinator, result.clone()).await.is_err()
        && transactions.has_coordinator(coordinator)
    {
        sleep(RETRY_PAUSE).await;
    }
}

/// Finds the broker that must write a marker to a partition.
///
/// This broker's metadata contains the topic, unless it was purged: the coordinator checked it
/// before it added the partition, and the election of a coordinator is a later change.
fn find_target(state: &State, partition: &TransactionPartition) -> MarkerTarget {
    let topic = state.topic_by_id(partition.topic_id);
    let index = usize::try_from(partition.partition).ok();
    match topic.zip(index).and_then(|(topic, index)| topic.partitions.get(index)) {
        Some(found) => found.leader.map_or(MarkerTarget::NoLeader, MarkerTarget::Leader),
        None if state.deleted_topics().get(partition.topic_id).is_some() => MarkerTarget::Restorable,
        None => MarkerTarget::Purged,
    }
}

/// Creates a request. The markers of a transaction share an entry.
fn encode(markers: &[PendingMarker], proof: Bytes) -> WriteTxnMarkersRequest {
    let mut entries: BTreeMap<_, BTreeMap<(&str, TopicId), Vec<i32>>> = BTreeMap::new();
    for PendingMarker { marker, .. } in markers {
        let key = (marker.producer, marker.verdict, marker.coordinator_epoch, marker.transaction_version);
        let topics = entries.entry(key).or_default();
        let TransactionPartition { topic, topic_id, partition } = &marker.partition;
        topics.entry((topic.as_str(), *topic_id)).or_default().push(*partition);
    }
    let entries =
        entries.into_iter().map(|((producer, verdict, coordinator_epoch, version), topics)| {
            let topics = topics.into_iter().map(|((name, topic_id), partition_indexes)| {
                WritableTxnMarkerTopic { name: name.to_owned(), topic_id: topic_id.0, partition_indexes }
            });
            WritableTxnMarker {
                producer_id: producer.id.0,
                producer_epoch: producer.epoch,
                transaction_result: verdict == Verdict::Commit,
                topics: topics.collect(),
                coordinator_epoch: coordinator_epoch.0,
                transaction_version: i8::try_from(version).unwrap_or(i8::MAX),
            }
        });
    WriteTxnMarkersRequest { markers: entries.collect(), proof }
}

/// Returns the error codes by producer id, topic and partition. A restored topic and its successor
/// can have the same name here. If one of their markers fails, both are sent again.
fn error_codes(response: &WriteTxnMarkersResponse) -> BTreeMap<(i64, String, i32), ErrorCode> {
    let mut codes = BTreeMap::new();
    for marker in &response.markers {
        for topic in &marker.topics {
            for partition in &topic.partitions {
                let key = (marker.producer_id, topic.name.clone(), partition.partition_index);
                let code = codes.entry(key).or_insert(ErrorCode::NONE);
                if code.is_none() {
                    *code = partition.error_code;
                }
            }
        }
    }
    codes
}

#[cfg(test)]
mod tests {
    use common::{LeaderEpoch, TopicName};
    use coordinator::transactions::ProducerIdentity;

    use super::*;

    #[test]
    fn a_marker_stays_in_the_queue_after_any_error() {
        let marker = Marker {
            transactional_id: "id".into(),
            producer: ProducerIdentity { id: ProducerId(7), epoch: 1 },
            verdict: Verdict::Commit,
            partition: TransactionPartition {
                topic: TopicName::new("orders").unwrap(),
                topic_id: TopicId(uuid::Uuid::nil()),
                partition: 0,
            },
            coordinator_epoch: LeaderEpoch(3),
            transaction_version: 2,
            decided_timestamp_ms: Some(5),
        };
        for code in ErrorCode::all() {
            let mut queue = MarkerQueue::default();
            let now = Instant::now();
            queue.add(marker.clone(), PartitionId(0));
            queue.assign(now, |_| MarkerTarget::Leader(BrokerId(101)));
            let (_, markers) = queue.take_request().unwrap();
            let codes = BTreeMap::from([((7, "orders".to_owned(), 0), code)]);
            let written = retry_unwritten(&mut queue, markers, &codes, now);
            assert_eq!(written.len(), usize::from(code.is_none()), "{code}");
            assert_eq!((queue.len(), queue.next_retry().is_none()), (1, code.is_none()), "{code}");
        }
    }
}
