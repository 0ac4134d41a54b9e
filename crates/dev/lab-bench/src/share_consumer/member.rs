//! Membership in a share group: a background task sends heartbeats and receives the assignment.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use common::PartitionId;
use kafka_client::{
    cluster::Cluster,
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    group::GroupError,
    member_id::new_member_id,
};
use kafka_wire::{
    ErrorCode,
    messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, share_group_heartbeat::Assignment},
};
use tokio::{sync::watch, task::JoinSet, time::sleep};
use uuid::Uuid;

/// The member epochs that a heartbeat carries to join or leave the group.
const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;

/// Partitions by topic id.
pub(super) type AssignedPartitions = BTreeSet<(Uuid, PartitionId)>;

/// A member of a share group. If it is dropped without [`leave`](Self::leave), the coordinator
/// notices only when the session times out.
#[derive(Debug)]
pub struct ShareMember {
    group_id: String,
    member_id: String,
    link: Arc<CoordinatorLink>,
    topics: watch::Sender<Vec<String>>,
    assigned: watch::Receiver<AssignedPartitions>,
    task: JoinSet<GroupError>,
}

impl ShareMember {
    /// Joins a group. The member rejoins after errors and follows the coordinator to other brokers.
    pub fn join(
        cluster: Cluster,
        group_id: impl Into<String>,
        topics: impl IntoIterator<Item = String>,
    ) -> Self {
        let group_id = group_id.into();
        let member_id = new_member_id();
        let link = Arc::new(CoordinatorLink::new(cluster.clone(), CoordinatorKey::Group(group_id.clone())));
        let (topics, subscribed) = watch::channel(topics.into_iter().collect::<Vec<_>>());
        let (reported, assigned) = watch::channel(AssignedPartitions::new());
        let heartbeats = HeartbeatTask {
            cluster,
            link: Arc::clone(&link),
            group_id: group_id.clone(),
            member_id: member_id.clone(),
            topics: subscribed,
            assigned: reported,
        };
        let mut task = JoinSet::new();
        task.spawn(heartbeats.run());
        Self { group_id, member_id, link, topics, assigned, task }
    }

    pub fn id(&self) -> &str {
        &self.member_id
    }

    /// Replaces the subscribed topics.
    pub fn subscribe(&self, topics: impl IntoIterator<Item = String>) {
        self.topics.send_replace(topics.into_iter().collect());
    }

    /// Whether the coordinator has assigned partitions to the member. If so, their share partition
    /// state has been initialized.
    pub fn has_partitions(&self) -> bool {
        !self.assigned.borrow().is_empty()
    }

    pub(super) fn assigned(&self) -> AssignedPartitions {
        self.assigned.borrow().clone()
    }

    /// Waits until the assignment changes. Cancel safe.
    ///
    /// # Errors
    /// Returns the error that stopped the member permanently.
    pub async fn changed(&mut self) -> Result<(), GroupError> {
        if self.assigned.changed().await.is_ok() {
            return Ok(());
        }
        match self.task.join_next().await {
            Some(Ok(error)) => Err(error),
            _ => Err(GroupError::Ended { group_id: self.group_id.clone() }),
        }
    }

    /// Leaves the group. Does not retry.
    ///
    /// # Errors
    /// Returns an error if the coordinator does not respond. It then removes the member after the
    /// session timeout.
    pub async fn leave(mut self) -> Result<(), GroupError> {
        self.task.shutdown().await;
        let request = ShareGroupHeartbeatRequest {
            group_id: self.group_id,
            member_id: self.member_id,
            member_epoch: LEAVE_EPOCH,
            ..ShareGroupHeartbeatRequest::default()
        };
        self.link.call(&request, i16::MAX, Duration::ZERO, |response| response.error_code).await?;
        Ok(())
    }
}

/// The background task of a member.
struct HeartbeatTask {
    cluster: Cluster,
    link: Arc<CoordinatorLink>,
    group_id: String,
    member_id: String,
    topics: watch::Receiver<Vec<String>>,
    assigned: watch::Sender<AssignedPartitions>,
}

impl HeartbeatTask {
    /// Sends heartbeats until a permanent error occurs.
    async fn run(mut self) -> GroupError {
        let mut epoch = JOIN_EPOCH;
        let mut failures = 0;
        loop {
            let pause = match self.send_heartbeat(epoch).await {
                Ok(response) => {
                    (epoch, failures) = (response.member_epoch, 0);
                    self.apply(response)
                }
                Err(error) => {
                    if is_removed(&error) {
                        epoch = JOIN_EPOCH;
                    } else if !error.is_retriable() {
                        return error;
                    }
                    failures += 1;
                    self.cluster.backoff(failures)
                }
            };
            tokio::select! {
                () = sleep(pause) => {}
                Ok(()) = self.topics.changed() => {}
            }
        }
    }

    async fn send_heartbeat(&mut self, member_epoch: i32) -> Result<ShareGroupHeartbeatResponse, GroupError> {
        let topics = self.topics.borrow_and_update().clone();
        let request = ShareGroupHeartbeatRequest {
            group_id: self.group_id.clone(),
            member_id: self.member_id.clone(),
            member_epoch,
            rack_id: None,
            subscribed_topic_names: Some(topics),
        };
        let error_code = |response: &ShareGroupHeartbeatResponse| response.error_code;
        let response = self.link.call(&request, i16::MAX, Duration::ZERO, error_code).await?;
        match response.error_code {
            ErrorCode::NONE => Ok(response),
            code => Err(GroupError::Refused { group_id: self.group_id.clone(), action: "heartbeat", code }),
        }
    }

    /// Reports the assignment, if it has changed. Returns the time until the next heartbeat.
    fn apply(&self, response: ShareGroupHeartbeatResponse) -> Duration {
        if let Some(Assignment { topic_partitions }) = response.assignment {
            let partitions = topic_partitions.into_iter().flat_map(|topic| {
                let topic_id = topic.topic_id;
                topic.partitions.into_iter().map(move |id| (topic_id, PartitionId(id)))
            });
            let partitions: AssignedPartitions = partitions.collect();
            self.assigned.send_if_modified(|assigned| {
                let has_changed = *assigned != partitions;
                *assigned = partitions;
                has_changed
            });
        }
        let interval = Duration::from_millis(u64::try_from(response.heartbeat_interval_ms).unwrap_or(0));
        interval.max(self.cluster.options().retry_backoff)
    }
}

/// Whether the coordinator has removed the member, which can then join again.
fn is_removed(error: &GroupError) -> bool {
    let GroupError::Refused { code, .. } = error else { return false };
    matches!(*code, ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH)
}
