//! A group as seen by clients that are not members.

use std::{collections::BTreeMap, time::Duration};

use common::{CollectTree, Offset, PartitionId};
use kafka_wire::{
    ErrorCode,
    messages::{
        ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribeGroupsRequest,
        DescribeGroupsResponse, consumer_group_describe, describe_groups,
    },
};

use super::{
    GroupError, Partitions, membership::GroupIdentity, offsets, streams, subscription::decode_assignment,
};
use crate::{
    cluster::{Cluster, ClusterError},
    connection::RequestError,
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    offsets::TopicPartition,
};

/// Inspects and modifies a group without joining it. Keeps a connection to the coordinator.
#[derive(Debug)]
pub struct GroupView {
    group_id: String,
    cluster: Cluster,
    link: CoordinatorLink,
}

/// The state and the members of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupDescription {
    /// The state as Kafka names it, such as `Stable`, `Empty`, `PreparingRebalance` or
    /// `Reconciling`.
    pub state: String,
    /// The assignment of each member, by member id.
    pub members: BTreeMap<String, Partitions>,
}

impl GroupView {
    /// Creates a view of a group, which need not exist. It does not connect until the first
    /// request.
    pub fn new(cluster: Cluster, group_id: impl Into<String>) -> Self {
        let group_id = group_id.into();
        let link = CoordinatorLink::new(cluster.clone(), CoordinatorKey::Group(group_id.clone()));
        Self { group_id, cluster, link }
    }

    /// Reads the committed offsets of these partitions. Omits partitions without one. Does not
    /// retry.
    ///
    /// # Errors
    /// Returns an error if the coordinator rejects the request or does not respond.
    pub async fn committed(
        &self,
        partitions: &Partitions,
    ) -> Result<BTreeMap<TopicPartition, Offset>, GroupError> {
        offsets::fetch(&self.link, &self.group_id, partitions).await
    }

    /// Like [`committed`](Self::committed), but retries temporary errors for up to `max.block.ms`.
    ///
    /// # Errors
    /// Returns an error if the coordinator rejects the request or is not available in time.
    pub async fn await_committed(
        &self,
        partitions: &Partitions,
    ) -> Result<BTreeMap<TopicPartition, Offset>, GroupError> {
        self.retry(|| self.committed(partitions)).await
    }

    async fn retry<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, GroupError>
    where
        F: Future<Output = Result<T, GroupError>>,
    {
        let mut retries = self.cluster.retries();
        loop {
            let error = match attempt().await {
                Err(error) if error.is_retriable() => error,
                result => return result,
            };
            if !retries.wait().await {
                return Err(error);
            }
        }
    }

    /// Commits offsets for an empty group. Does not retry.
    ///
    /// # Errors
    /// Returns an error if the coordinator rejects the request or does not respond. In the second
    /// case, the offsets may still have been committed.
    pub async fn commit(&self, offsets: &BTreeMap<TopicPartition, Offset>) -> Result<(), GroupError> {
        offsets::commit(&self.link, &self.group_id, &GroupIdentity::NONE, None, offsets).await
    }

    /// Describes a classic, consumer or streams group. Any other group has the state `Dead`.
    /// Retries temporary errors for up to `max.block.ms`.
    ///
    /// # Errors
    /// Returns an error if the coordinator rejects the request or is not available in time.
    pub async fn describe(&self) -> Result<GroupDescription, GroupError> {
        self.retry(|| self.request_description()).await
    }

    async fn request_description(&self) -> Result<GroupDescription, GroupError> {
        let request = ConsumerGroupDescribeRequest {
            group_ids: vec![self.group_id.clone()],
            ..ConsumerGroupDescribeRequest::default()
        };
        let code = |response: &ConsumerGroupDescribeResponse| {
            let group = response.groups.first();
            group.map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |group| group.error_code)
        };
        let response = self.link.call(&request, i16::MAX, Duration::ZERO, code).await?;
        match code(&response) {
            ErrorCode::NONE => {
                Ok(response.groups.into_iter().next().map(from_consumer_group).unwrap_or_default())
            }
            ErrorCode::GROUP_ID_NOT_FOUND => match self.describe_classic().await? {
                group if group.state == "Dead" => Ok(self.describe_streams().await?.unwrap_or(group)),
                group => Ok(group),
            },
            code => Err(self.rejection(code)),
        }
    }

    async fn describe_classic(&self) -> Result<GroupDescription, GroupError> {
        let request =
            DescribeGroupsRequest { groups: vec![self.group_id.clone()], ..DescribeGroupsRequest::default() };
        let code = |response: &DescribeGroupsResponse| {
            let group = response.groups.first();
            group.map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |group| group.error_code)
        };
        let response = self.link.call(&request, i16::MAX, Duration::ZERO, code).await?;
        match code(&response) {
            ErrorCode::NONE | ErrorCode::GROUP_ID_NOT_FOUND => {
                Ok(response.groups.into_iter().next().map(from_classic_group).unwrap_or_default())
            }
            code => Err(self.rejection(code)),
        }
    }

    /// Returns `None` if the group is not a streams group, or if the broker has none.
    async fn describe_streams(&self) -> Result<Option<GroupDescription>, GroupError> {
        let request = streams::describe_request(&self.group_id);
        let mut response = match self.link.call(&request, i16::MAX, Duration::ZERO, streams::error_code).await
        {
            Err(ClusterError::Call(RequestError::Version { .. })) => return Ok(None),
            response => response?,
        };
        match streams::error_code(&response) {
            ErrorCode::NONE => Ok(response.groups.pop().map(streams::description)),
            ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION => Ok(None),
            code => Err(self.rejection(code)),
        }
    }

    fn rejection(&self, code: ErrorCode) -> GroupError {
        GroupError::Refused { group_id: self.group_id.clone(), action: "describing the group", code }
    }
}

fn from_consumer_group(group: consumer_group_describe::DescribedGroup) -> GroupDescription {
    let members = group.members.into_iter().map(|member| {
        let topics = member.assignment.topic_partitions.into_iter();
        let partitions = topics.flat_map(|topic| {
            let name = topic.topic_name;
            let ids = topic.partitions.into_iter();
            ids.map(move |id| TopicPartition::new(&name, PartitionId(id)))
        });
        (member.member_id, partitions.collect_tree())
    });
    GroupDescription { state: group.group_state, members: members.collect_tree() }
}

fn from_classic_group(group: describe_groups::DescribedGroup) -> GroupDescription {
    let members = group.members.into_iter();
    let members = members.map(|member| (member.member_id, decode_assignment(&member.member_assignment)));
    GroupDescription { state: group.group_state, members: members.collect_tree() }
}

#[cfg(test)]
mod tests {
    use std::{
        future::ready,
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering},
        },
    };

    use kafka_wire::{
        ApiKey,
        messages::{FindCoordinatorResponse, find_coordinator::Coordinator},
    };

    use super::*;
    use crate::{
        cluster::ClusterOptions,
        mock_broker::{MockBroker, MockResponse, ReceivedRequest},
    };

    /// Rejects the first two descriptions.
    fn respond(request: &ReceivedRequest, descriptions: &AtomicUsize) -> MockResponse {
        match request.header.key {
            ApiKey::ApiVersions => {
                request.respond_versions(&[(ApiKey::FindCoordinator, 4), (ApiKey::ConsumerGroupDescribe, 0)])
            }
            ApiKey::FindCoordinator => {
                let host = request.broker.host.clone();
                let port = i32::from(request.broker.port);
                let found = Coordinator { node_id: 1, host, port, ..Coordinator::default() };
                request.respond(&FindCoordinatorResponse { coordinators: vec![found], ..Default::default() })
            }
            _ => {
                let error_code = match descriptions.fetch_add(1, Ordering::Relaxed) {
                    0 => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                    1 => ErrorCode::NOT_COORDINATOR,
                    _ => ErrorCode::NONE,
                };
                let group = consumer_group_describe::DescribedGroup {
                    error_code,
                    group_state: "Empty".to_owned(),
                    ..Default::default()
                };
                request.respond(&ConsumerGroupDescribeResponse { groups: vec![group], ..Default::default() })
            }
        }
    }

    #[tokio::test]
    async fn a_description_waits_for_the_coordinator() {
        let descriptions = Arc::new(AtomicUsize::new(0));
        let received = Arc::clone(&descriptions);
        let broker = MockBroker::start(move |request| ready(respond(&request, &received))).await;
        let cluster = Cluster::new([broker.address.clone()], ClusterOptions::default());
        let description = GroupView::new(cluster, "g").describe().await.unwrap();
        assert_eq!((description.state.as_str(), descriptions.load(Ordering::Relaxed)), ("Empty", 3));
    }
}
