//! The public handle of a group member.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::Offset;
use kafka_wire::messages::{ConsumerGroupHeartbeatRequest, LeaveGroupRequest, leave_group::MemberIdentity};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::Instant,
};

use super::{
    GroupError, GroupMetadata, GroupOptions, GroupProtocol, Partitions, member_task::MemberTask,
    membership::Membership, offsets,
};
use crate::{
    cluster::Cluster,
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    offsets::TopicPartition,
};

/// The maximum number of changes that are queued for the caller.
const CHANGE_QUEUE_SIZE: usize = 16;

/// The member epochs that a KIP-848 member sends to leave the group. A static member uses the
/// second one, which signals that it will rejoin.
const LEAVE_EPOCH: i32 = -1;
const STATIC_LEAVE_EPOCH: i32 = -2;

/// A group member whose membership is kept alive by a background task. If it is dropped without
/// [`leave`](Self::leave), the coordinator notices only when the session times out.
#[derive(Debug)]
pub struct GroupMember {
    options: GroupOptions,
    membership: Arc<Membership>,
    /// Used for commits, so that they do not delay heartbeats.
    link: Arc<CoordinatorLink>,
    changes: mpsc::Receiver<AssignmentChange>,
    task: JoinSet<GroupError>,
}

/// A change of the member's assignment. Drop it once the change has been applied.
#[derive(Debug)]
pub struct AssignmentChange {
    pub kind: ChangeKind,
    pub partitions: Partitions,
    /// The generation or member epoch of the assignment; -1 after the member has lost it.
    pub epoch: i32,
    /// [`Membership::losses`] at the time of the change.
    pub(super) losses: u64,
    pub(super) _done: oneshot::Sender<()>,
}

/// The kind of assignment change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeKind {
    Assigned,
    /// The member must give up the partitions. Stop processing them before dropping the
    /// [`AssignmentChange`]. Until then, their offsets can be committed.
    Revoked,
    /// The member has lost the partitions. Stop processing them immediately; commits are already
    /// being rejected. The set may include partitions whose revocation was pending, and partitions
    /// that were never reported as assigned.
    Lost,
}

impl GroupMember {
    /// Joins a group. The member rejoins after errors and follows the coordinator to other brokers.
    pub fn join(cluster: Cluster, options: GroupOptions) -> Self {
        let (sender, changes) = mpsc::channel(CHANGE_QUEUE_SIZE);
        let membership = Arc::new(Membership::new(options.session_timeout));
        let key = || CoordinatorKey::Group(options.group_id.clone());
        let link = || CoordinatorLink::new(cluster.clone(), key());
        let member_task = MemberTask {
            cluster: cluster.clone(),
            options: options.clone(),
            membership: Arc::clone(&membership),
            owned: Partitions::new(),
            link: link(),
            rebalance_link: link(),
            changes: sender,
        };
        let link = Arc::new(link());
        let mut task = JoinSet::new();
        task.spawn(member_task.run());
        Self { options, membership, link, changes, task }
    }

    /// The member id; empty until the coordinator has assigned one.
    pub fn id(&self) -> String {
        self.membership.identity().member_id
    }

    /// The generation or member epoch; -1 while the member is not in the group.
    pub fn epoch(&self) -> i32 {
        self.membership.identity().epoch
    }

    pub fn options(&self) -> &GroupOptions {
        &self.options
    }

    /// This member's identity, for committing offsets in a transaction (KIP-447).
    ///
    /// # Errors
    /// Returns an error if the member is not in its group.
    pub fn metadata(&self) -> Result<GroupMetadata, GroupError> {
        let group_id = self.options.group_id.clone();
        let Some(identity) = self.membership.valid_identity() else {
            return Err(GroupError::NotInGroup { group_id });
        };
        let member_id = identity.member_id;
        let instance_id = self.options.instance_id.clone();
        Ok(GroupMetadata { group_id, member_id, epoch: identity.epoch, instance_id })
    }

    /// Whether the member is currently in its group and owns its partitions. When a suspended
    /// process resumes, this is `false` immediately, before any [`AssignmentChange`] arrives. Check
    /// it before any operation that must not overlap with the next owner's work; commits check it
    /// automatically.
    pub fn is_in_group(&self) -> bool {
        self.membership.valid_identity().is_some()
    }

    /// The time at which the coordinator may reassign the member's partitions, unless the member
    /// renews its session first. If the assignment has been lost, this is when the lost session
    /// ended, which can be before the [`AssignmentChange`] arrives.
    pub fn session_end(&self) -> Instant {
        self.membership.session_end()
    }

    /// Returns the next assignment change, skipping assignments that have already been lost. Cancel
    /// safe.
    ///
    /// # Errors
    /// Returns the error that stopped the member permanently.
    pub async fn next(&mut self) -> Result<AssignmentChange, GroupError> {
        while let Some(change) = self.changes.recv().await {
            if change.kind != ChangeKind::Assigned || self.membership.is_current(change.losses) {
                return Ok(change);
            }
        }
        match self.task.join_next().await {
            Some(Ok(error)) => Err(error),
            _ => Err(GroupError::Ended { group_id: self.options.group_id.clone() }),
        }
    }

    /// Commits the offsets of the next records to read. Does not retry. The future does not borrow
    /// the member, so that the caller can wait for changes at the same time.
    ///
    /// # Errors
    /// Returns an error if the member is not in its group, or if the coordinator rejects the commit
    /// or does not respond. In the last case, the offsets may still have been committed.
    /// [`GroupError::is_retriable`] tells whether a retry may help.
    pub fn commit(
        &self,
        offsets: BTreeMap<TopicPartition, Offset>,
    ) -> impl Future<Output = Result<(), GroupError>> + Send + use<> {
        let link = self.link.clone();
        let identity = self.membership.valid_identity();
        let group_id = self.options.group_id.clone();
        let instance_id = self.options.instance_id.clone();
        async move {
            // A commit without an epoch would count as a commit from a non-member, which an empty
            // group accepts.
            let Some(identity) = identity else { return Err(GroupError::NotInGroup { group_id }) };
            offsets::commit(&link, &group_id, &identity, instance_id.as_deref(), &offsets).await
        }
    }

    /// Reads the committed offsets of these partitions. Omits partitions without one. Does not
    /// retry.
    ///
    /// # Errors
    /// See [`GroupMember::commit`].
    pub fn committed(
        &self,
        partitions: Partitions,
    ) -> impl Future<Output = Result<BTreeMap<TopicPartition, Offset>, GroupError>> + Send + use<> {
        let link = self.link.clone();
        let group_id = self.options.group_id.clone();
        async move { offsets::fetch(&link, &group_id, &partitions).await }
    }

    /// Leaves the group as Kafka's clients do: a static member of a classic group sends nothing,
    /// and a static member of a KIP-848 group signals that it will rejoin. Does not retry.
    ///
    /// # Errors
    /// Returns an error if the coordinator does not respond. It then removes the member after the
    /// session timeout.
    pub async fn leave(mut self) -> Result<(), GroupError> {
        self.task.shutdown().await;
        let identity = self.membership.identity();
        let group_id = self.options.group_id.clone();
        let instance_id = self.options.instance_id.clone();
        match (self.options.protocol, &instance_id) {
            (GroupProtocol::Classic(_), Some(_)) => Ok(()),
            (GroupProtocol::Classic(_), None) => {
                let leaving = MemberIdentity { member_id: identity.member_id, ..MemberIdentity::default() };
                let mut request = LeaveGroupRequest { group_id, ..LeaveGroupRequest::default() };
                request.members = vec![leaving];
                self.link.call(&request, i16::MAX, Duration::ZERO, |response| response.error_code).await?;
                Ok(())
            }
            (GroupProtocol::Consumer, _) => {
                let member_epoch = if instance_id.is_some() { STATIC_LEAVE_EPOCH } else { LEAVE_EPOCH };
                let request = ConsumerGroupHeartbeatRequest {
                    group_id,
                    member_id: identity.member_id,
                    member_epoch,
                    instance_id,
                    ..ConsumerGroupHeartbeatRequest::default()
                };
                self.link.call(&request, i16::MAX, Duration::ZERO, |response| response.error_code).await?;
                Ok(())
            }
        }
    }
}
