//! The leaders of the consumer's partitions, and the requests sent to them.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};

use common::{BrokerId, Offset, PartitionId};
use futures_util::FutureExt as _;
use kafka_client::{
    cluster::{Cluster, ClusterError, RefreshResult, TopicMetadata},
    connection::{Connection, RequestError},
};
use kafka_wire::{
    ErrorCode,
    messages::{
        ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse,
        share_acknowledge::{AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch},
    },
};
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    ShareConsumer,
    acknowledged_offsets::AcknowledgedOffsets,
    session::{PendingAcknowledgements, ShareSession},
    share_partition::{SharePartition, group_by_topic},
};

/// A broker that delivers records.
#[derive(Debug)]
pub(super) struct LeaderState {
    /// Opened on the first fetch and reopened after a failure.
    pub(super) connection: Option<Arc<Connection>>,
    pub(super) session: ShareSession,
    /// Acknowledgements for the next request. Without an open session, there are none.
    pub(super) pending: PendingAcknowledgements,
    pub(super) in_flight: InFlight,
    pub(super) retry_at: Instant,
    /// The number of consecutive failures.
    pub(super) failures: u32,
}

/// A session's in-flight request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InFlight {
    Nothing,
    /// A fetch without acknowledgements.
    Fetch,
    /// A request with acknowledgements, possibly a fetch.
    Acknowledgements,
}

/// The completion of an operation that the consumer has started. Events for requests list the
/// partitions that were acknowledged.
pub(super) enum ShareEvent {
    Refreshed(RefreshResult),
    Fetched(BrokerId, BTreeSet<SharePartition>, Result<(Arc<Connection>, ShareFetchResponse), ClusterError>),
    Acknowledged(BrokerId, BTreeSet<SharePartition>, Result<ShareAcknowledgeResponse, RequestError>),
}

impl LeaderState {
    fn new(now: Instant) -> Self {
        Self {
            connection: None,
            session: ShareSession::default(),
            pending: PendingAcknowledgements::new(),
            in_flight: InFlight::Nothing,
            retry_at: now,
            failures: 0,
        }
    }

    /// Whether any acknowledgements are still pending or in flight.
    pub(super) fn has_acknowledgements(&self) -> bool {
        !self.pending.is_empty() || self.in_flight == InFlight::Acknowledgements
    }

    /// Delays the next fetch after a failure.
    pub(super) fn back_off(&mut self, cluster: &Cluster) {
        self.failures = self.failures.saturating_add(1);
        self.retry_at = Instant::now() + cluster.backoff(self.failures);
    }
}

impl ShareConsumer {
    /// Starts requests to all idle leaders and refreshes metadata if necessary. Returns the
    /// deadline for the next call.
    pub(super) fn start_requests(&mut self) -> Option<Instant> {
        let now = Instant::now();
        let (mut by_leader, lacks_leader) = self.partitions_by_leader();
        // A former leader may still have an open session and pending acknowledgements.
        for broker in self.leaders.keys() {
            by_leader.entry(*broker).or_default();
        }
        let mut wake: Option<Instant> = None;
        let mut wake_at = |at: Instant| wake = Some(wake.map_or(at, |wake| wake.min(at)));
        for (broker, partitions) in by_leader {
            if let Some(at) = self.start_request(broker, partitions, now) {
                wake_at(at);
            }
        }
        match self.metadata.next_refresh(lacks_leader) {
            Some(at) if at <= now => {
                let refresh = self.metadata.refresh(self.topics.iter().cloned().collect(), now);
                self.events.push(refresh.map(ShareEvent::Refreshed).boxed());
            }
            Some(at) => wake_at(at),
            None => {}
        }
        wake
    }

    /// Groups the assigned partitions by leader. Also returns whether any partition has no known
    /// leader.
    fn partitions_by_leader(&mut self) -> (BTreeMap<BrokerId, BTreeSet<SharePartition>>, bool) {
        let known = self.topics.iter().filter_map(|topic| self.cluster.known_topic(topic));
        let known: BTreeMap<Uuid, Arc<TopicMetadata>> = known.map(|topic| (topic.id, topic)).collect();
        let mut by_leader = BTreeMap::<_, BTreeSet<SharePartition>>::new();
        let mut lacks_leader = false;
        for (topic_id, partition) in &self.assigned {
            let topic = known.get(topic_id);
            let leader = topic.and_then(|topic| topic.partition(*partition)?.leader);
            let (Some(topic), Some(leader)) = (topic, leader) else {
                lacks_leader = true;
                continue;
            };
            let topic_id = *topic_id;
            let partition = *partition;
            let topic = Arc::clone(&topic.name);
            let partition = SharePartition { topic_id, partition, topic };
            by_leader.entry(leader.broker).or_default().insert(partition);
        }
        self.topic_names.extend(known.into_iter().map(|(id, topic)| (id, Arc::clone(&topic.name))));
        (by_leader, lacks_leader)
    }

    /// Starts a request to a broker for these partitions, unless one is already in flight. If the
    /// broker is in back-off, returns when to call this again.
    fn start_request(
        &mut self,
        broker: BrokerId,
        partitions: BTreeSet<SharePartition>,
        now: Instant,
    ) -> Option<Instant> {
        // The locks on this broker's unread records are already counting down, so do not acquire
        // more.
        let has_unread_records = self.ready.iter().any(|(from, _)| *from == broker);
        let leader = self.leaders.entry(broker).or_insert_with(|| LeaderState::new(now));
        if leader.in_flight != InFlight::Nothing {
            return None;
        }
        // A fetch with renewals returns no records.
        let has_renewals = leader.pending.values().any(AcknowledgedOffsets::has_renewals);
        if has_renewals || partitions.is_empty() && !leader.pending.is_empty() {
            self.send_acknowledgements(broker);
            return None;
        }
        if has_unread_records || partitions.is_empty() && !leader.session.has_partitions() {
            return None;
        }
        if leader.retry_at > now {
            return Some(leader.retry_at);
        }
        self.send_fetch(broker, partitions);
        None
    }

    /// Sends a fetch with all acknowledgements for the broker.
    fn send_fetch(&mut self, broker: BrokerId, partitions: BTreeSet<SharePartition>) {
        let Some(leader) = self.leaders.get_mut(&broker) else { return };
        let pending = std::mem::take(&mut leader.pending);
        let share_session_epoch = leader.session.epoch();
        let (topics, forgotten_topics_data) = leader.session.change_to(partitions, &pending);
        let options = &self.options;
        let number = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
        let request = ShareFetchRequest {
            group_id: Some(options.group_id.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch,
            max_wait_ms: i32::try_from(options.fetch_max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: number(options.fetch_min_bytes),
            max_bytes: number(options.fetch_max_bytes),
            max_records: number(options.max_poll_records),
            batch_size: number(options.max_poll_records),
            share_acquire_mode: options.acquire_mode.code(),
            is_renew_ack: false,
            topics,
            forgotten_topics_data,
        };
        leader.in_flight = if pending.is_empty() { InFlight::Fetch } else { InFlight::Acknowledgements };
        let acknowledged: BTreeSet<SharePartition> = pending.into_keys().collect();
        let cluster = self.cluster.clone();
        let connection = leader.connection.clone();
        let fetching = fetch(cluster, broker, connection, request, options.fetch_max_wait);
        self.events
            .push(fetching.map(move |result| ShareEvent::Fetched(broker, acknowledged, result)).boxed());
    }

    /// Sends all acknowledgements for the broker without a fetch.
    pub(super) fn send_acknowledgements(&mut self, broker: BrokerId) {
        let Some(leader) = self.leaders.get_mut(&broker) else { return };
        let pending = std::mem::take(&mut leader.pending);
        let Some(connection) = leader.connection.clone() else {
            return self.add_results(pending.keys(), ErrorCode::NETWORK_EXCEPTION);
        };
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.options.group_id.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch: leader.session.epoch(),
            is_renew_ack: pending.values().any(AcknowledgedOffsets::has_renewals),
            topics: acknowledged_topics(&pending),
        };
        leader.in_flight = InFlight::Acknowledgements;
        let acknowledged: BTreeSet<SharePartition> = pending.into_keys().collect();
        let acknowledging =
            async move { ShareEvent::Acknowledged(broker, acknowledged, connection.call(&request).await) };
        self.events.push(acknowledging.boxed());
    }

    /// Adds an acknowledgement to the next request. It fails if the session in which the records
    /// were delivered has ended.
    pub(super) fn add_acknowledgement(
        &mut self,
        broker: BrokerId,
        partition: SharePartition,
        offsets: RangeInclusive<Offset>,
        kind: i8,
    ) {
        match self.leaders.get_mut(&broker).filter(|leader| leader.session.is_open()) {
            Some(leader) => {
                leader.pending.entry(partition).or_default().insert(*offsets.start(), *offsets.end(), kind);
            }
            None => self.add_results([&partition], ErrorCode::SHARE_SESSION_NOT_FOUND),
        }
    }

    /// Adds the same result for several partitions. The first error for each partition is kept.
    pub(super) fn add_results<'a>(
        &mut self,
        partitions: impl IntoIterator<Item = &'a SharePartition>,
        code: ErrorCode,
    ) {
        for partition in partitions {
            let result = self.results.entry(partition.name()).or_insert(code);
            if result.is_none() {
                *result = code;
            }
        }
    }

    /// Resolves a topic id and partition index from a response.
    pub(super) fn find_partition(&self, topic_id: Uuid, index: i32) -> Option<SharePartition> {
        let topic = Arc::clone(self.topic_names.get(&topic_id)?);
        Some(SharePartition { topic_id, partition: PartitionId(index), topic })
    }
}

/// Sends a fetch on the given connection, opening one if necessary.
async fn fetch(
    cluster: Cluster,
    broker: BrokerId,
    connection: Option<Arc<Connection>>,
    request: ShareFetchRequest,
    wait: Duration,
) -> Result<(Arc<Connection>, ShareFetchResponse), ClusterError> {
    let connection = match connection {
        Some(connection) => connection,
        None => Arc::new(cluster.open(broker).await?),
    };
    let response = connection.start(&request, i16::MAX, wait).await?.response().await?;
    Ok((connection, response))
}

fn acknowledged_topics(pending: &PendingAcknowledgements) -> Vec<AcknowledgeTopic> {
    let batch = |(first, last, kind): (Offset, Offset, i8)| AcknowledgementBatch {
        first_offset: first.0,
        last_offset: last.0,
        acknowledge_types: vec![kind],
    };
    let partitions = pending.iter().map(|(partition, offsets)| {
        let acknowledgement_batches = offsets.ranges().into_iter().map(batch).collect();
        let partition_index = partition.partition.0;
        (partition.topic_id, AcknowledgePartition { partition_index, acknowledgement_batches })
    });
    let topic = |(topic_id, partitions)| AcknowledgeTopic { topic_id, partitions };
    group_by_topic(partitions).into_iter().map(topic).collect()
}
