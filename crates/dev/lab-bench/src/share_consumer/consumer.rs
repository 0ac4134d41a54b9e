//! The public handle of a share consumer.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    future::pending,
    ops::RangeInclusive,
    sync::Arc,
};

use common::{BrokerId, Offset};
use futures_util::{
    StreamExt as _,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use kafka_client::{
    cluster::{Cluster, ClusterError, MetadataRefresher},
    connection::Connection,
    group::Partitions,
    member_id::new_member_id,
    offsets::TopicPartition,
};
use kafka_wire::{ErrorCode, messages::ShareAcknowledgeRequest};
use tokio::time::sleep_until;
use uuid::Uuid;

use super::{
    Acknowledgement, AcknowledgementMode, AcquiredRecords, ShareConsumerOptions, ShareError, ShareMember,
    leaders::{InFlight, LeaderState, ShareEvent},
    member::AssignedPartitions,
    session::CLOSE_EPOCH,
};

/// The result of the acknowledgements for each partition. [`ErrorCode::NONE`] means that the leader
/// has stored them.
pub type AcknowledgeResults = BTreeMap<TopicPartition, ErrorCode>;

/// Reads records for a share group. Requests start only while one of its futures is awaited, but
/// heartbeats are sent in the background.
///
/// If the consumer is dropped without [`close`](Self::close), other consumers can get its records
/// when the brokers notice that its connections have closed.
pub struct ShareConsumer {
    pub(super) cluster: Cluster,
    pub(super) options: ShareConsumerOptions,
    pub(super) member_id: String,
    /// `None` if the partitions are fixed, or if the member has stopped because of an error.
    member: Option<ShareMember>,
    pub(super) topics: BTreeSet<Arc<str>>,
    /// The names of all topics that the consumer has read, by id.
    pub(super) topic_names: BTreeMap<Uuid, Arc<str>>,
    pub(super) assigned: AssignedPartitions,
    pub(super) leaders: BTreeMap<BrokerId, LeaderState>,
    /// Records to return from [`next`](Self::next), at most one response from each broker.
    pub(super) ready: VecDeque<(BrokerId, Vec<AcquiredRecords>)>,
    /// Errors to return from [`next`](Self::next).
    pub(super) errors: VecDeque<ShareError>,
    pub(super) results: AcknowledgeResults,
    pub(super) metadata: MetadataRefresher,
    pub(super) events: FuturesUnordered<BoxFuture<'static, ShareEvent>>,
}

impl ShareConsumer {
    /// Creates a consumer that joins its group. The coordinator assigns partitions of the topics.
    pub fn join(
        cluster: Cluster,
        options: ShareConsumerOptions,
        topics: impl IntoIterator<Item = String>,
    ) -> Self {
        let topics: Vec<String> = topics.into_iter().collect();
        let names: BTreeSet<Arc<str>> = topics.iter().map(|topic| topic.as_str().into()).collect();
        let member = ShareMember::join(cluster.clone(), options.group_id.as_str(), topics);
        let mut consumer = Self::new(cluster, options, member.id().to_owned());
        (consumer.member, consumer.topics) = (Some(member), names);
        consumer
    }

    /// Creates a consumer that reads fixed partitions without joining its group. Brokers allow
    /// this, but the group needs a [`ShareMember`], which creates the states of the partitions.
    ///
    /// # Errors
    /// Returns an error if a partition does not exist.
    pub async fn with_partitions(
        cluster: Cluster,
        options: ShareConsumerOptions,
        partitions: &Partitions,
    ) -> Result<Self, ClusterError> {
        let mut consumer = Self::new(cluster, options, new_member_id());
        for TopicPartition { topic, partition } in partitions {
            let known = consumer.cluster.topic(topic).await?;
            if known.partition(*partition).is_none() {
                let topic = topic.clone();
                let partitions = known.partitions.len();
                return Err(ClusterError::UnknownPartition { topic, partition: *partition, partitions });
            }
            consumer.assigned.insert((known.id, *partition));
            consumer.topics.insert(Arc::clone(&known.name));
        }
        Ok(consumer)
    }

    fn new(cluster: Cluster, options: ShareConsumerOptions, member_id: String) -> Self {
        Self {
            metadata: MetadataRefresher::new(cluster.clone()),
            cluster,
            options,
            member_id,
            member: None,
            topics: BTreeSet::new(),
            topic_names: BTreeMap::new(),
            assigned: AssignedPartitions::new(),
            leaders: BTreeMap::new(),
            ready: VecDeque::new(),
            errors: VecDeque::new(),
            results: AcknowledgeResults::new(),
            events: FuturesUnordered::new(),
        }
    }

    /// Replaces the subscription of a consumer that has joined its group. Records from unsubscribed
    /// topics can still be acknowledged.
    pub fn subscribe(&mut self, topics: impl IntoIterator<Item = String>) {
        if let Some(member) = &self.member {
            let topics: Vec<String> = topics.into_iter().collect();
            self.topics = topics.iter().map(|topic| topic.as_str().into()).collect();
            member.subscribe(topics);
        }
    }

    /// Returns the next records from any one broker, waiting until some are available. Pending
    /// acknowledgements are sent with the fetches. Cancel safe.
    ///
    /// # Errors
    /// Returns an error if a request or an acknowledgement has failed. The consumer remains usable.
    pub async fn next(&mut self) -> Result<Vec<AcquiredRecords>, ShareError> {
        loop {
            let wake = self.start_requests();
            if let Some((_, records)) = self.ready.pop_front() {
                if self.options.acknowledgement_mode == AcknowledgementMode::Implicit {
                    // These acknowledgements are not sent until the next call.
                    for records in &records {
                        self.acknowledge(records, Acknowledgement::Accept);
                    }
                }
                return Ok(records);
            }
            if let Some(error) = self.errors.pop_front().or_else(|| self.take_failed_acknowledgement()) {
                return Err(error);
            }
            let member = &mut self.member;
            tokio::select! {
                Some(event) = self.events.next() => self.handle(event),
                changed = async {
                    match member {
                        Some(member) => member.changed().await,
                        None => pending().await,
                    }
                } => {
                    if let Err(error) = changed {
                        // Otherwise, every later call would immediately return an error.
                        self.member = None;
                        return Err(error.into());
                    }
                    self.assigned = self.member.as_ref().map(ShareMember::assigned).unwrap_or_default();
                }
                () = async {
                    match wake {
                        Some(at) => sleep_until(at).await,
                        None => pending().await,
                    }
                } => {}
            }
        }
    }

    /// Acknowledges all these records in the next request. Until that request is sent, a later
    /// acknowledgement of the same records overrides this one.
    pub fn acknowledge(&mut self, records: &AcquiredRecords, reply: Acknowledgement) {
        for range in &records.ranges {
            self.acknowledge_range(records, range.first..=range.last, reply);
        }
    }

    /// Like [`acknowledge`](Self::acknowledge), for some of the records.
    pub fn acknowledge_range(
        &mut self,
        records: &AcquiredRecords,
        offsets: RangeInclusive<Offset>,
        reply: Acknowledgement,
    ) {
        self.add_acknowledgement(records.broker, records.source(), offsets, reply as i8);
    }

    /// Sends all acknowledgements and waits for the results, including those of earlier requests.
    /// Cancel safe: after cancellation, [`next`](Self::next) reports any failures.
    pub async fn commit(&mut self) -> AcknowledgeResults {
        loop {
            let idle = self.leaders.iter().filter(|(_, leader)| leader.in_flight == InFlight::Nothing);
            let ready: Vec<BrokerId> =
                idle.filter(|(_, leader)| !leader.pending.is_empty()).map(|(broker, _)| *broker).collect();
            for broker in ready {
                self.send_acknowledgements(broker);
            }
            if !self.leaders.values().any(LeaderState::has_acknowledgements) {
                return std::mem::take(&mut self.results);
            }
            if let Some(event) = self.events.next().await {
                self.handle(event);
            }
        }
    }

    /// Sends all acknowledgements, releases the remaining records, and leaves the group.
    ///
    /// # Errors
    /// Returns an error if acknowledgements have failed, or if the coordinator does not respond.
    /// The consumer is closed in any case.
    pub async fn close(mut self) -> Result<(), ShareError> {
        self.results = self.commit().await;
        // Otherwise, an in-flight fetch could acquire records after the session has closed.
        while self.leaders.values().any(|leader| leader.in_flight != InFlight::Nothing) {
            if let Some(event) = self.events.next().await {
                self.handle(event);
            }
        }
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.options.group_id.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch: CLOSE_EPOCH,
            ..ShareAcknowledgeRequest::default()
        };
        let open = self.leaders.values().filter(|leader| leader.session.is_open());
        let connections: Vec<Arc<Connection>> = open.filter_map(|leader| leader.connection.clone()).collect();
        // If a broker does not respond, it still closes the session when the connection closes.
        join_all(connections.iter().map(|connection| connection.call(&request))).await;
        if let Some(member) = self.member.take() {
            member.leave().await?;
        }
        self.take_failed_acknowledgement().map_or(Ok(()), Err)
    }

    /// Returns the next partition's acknowledgement failure, if any, and discards successful
    /// results.
    fn take_failed_acknowledgement(&mut self) -> Option<ShareError> {
        self.results.retain(|_, code| !code.is_none());
        let (TopicPartition { topic, partition }, code) = self.results.pop_first()?;
        Some(ShareError::Acknowledgement { topic, partition, code })
    }
}
