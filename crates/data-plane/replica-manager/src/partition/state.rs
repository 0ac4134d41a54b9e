//! The state of a partition, behind one lock. The lock is never held during a call to the disk:
//! such work is planned under the lock and runs without it.

use std::{
    ops::{Deref, DerefMut},
    path::PathBuf,
    sync::{Arc, MutexGuard},
};

use commit_log::{FlushPolicy, Log, LogFiles};
use common::{BrokerId, BrokerStatus, CollectTree, LeaderEpoch, Offset, PartitionId, Topic};
use metadata_cache::image::SharedImage;
use replica::{Completeness, Leader, PartitionMetadata, Replica, ReplicaLog, StoredReplica, StoredWatermark};
use runtime::blocking::{self, BlockingScope};
use settings::topic_config::TopicConfig;

use super::{
    PartitionError, acks::AckQueue, checkout::Checkout, follower_session::FollowerSession,
    idle_replicas::IdleReplica, now::Now, options::unsynced_records_max, producer_memory::ProducerMemory,
    session::Session,
};

/// The state that the cluster metadata specifies for a replica.
#[derive(Debug, Clone)]
pub(crate) struct DesiredState {
    /// Leader, ISR and epochs of the partition, and the brokers that are online.
    pub metadata: PartitionMetadata,
    pub config: Arc<TopicConfig>,
}

impl DesiredState {
    /// Returns the desired state of partition `id` of `topic`. `config` holds the topic's settings.
    pub(crate) fn of(
        image: &SharedImage,
        topic: &Topic,
        config: &Arc<TopicConfig>,
        id: PartitionId,
    ) -> Option<Self> {
        let index = usize::try_from(id.0).ok()?;
        let partition = topic.partitions.get(index)?;
        let metadata = image.read(|state| {
            let online = |id: &BrokerId| {
                let broker = state.broker(*id).filter(|broker| broker.status == BrokerStatus::Online)?;
                Some((*id, broker.broker_epoch))
            };
            let demoted = |id: &BrokerId| Some((*id, state.broker(*id)?.impairment()?));
            PartitionMetadata {
                partition: partition.clone(),
                online: partition.replicas.iter().filter_map(online).collect_tree(),
                demoted: partition.replicas.iter().filter_map(demoted).collect(),
            }
        });
        Some(Self { metadata, config: Arc::clone(config) })
    }
}

/// The state guarded by a [`Partition`](crate::partition::Partition)'s lock.
#[derive(Debug)]
pub(crate) struct PartitionState {
    pub(crate) stage: Stage,
    /// The latest desired state. It is kept up to date while the log is not open.
    pub(crate) desired: DesiredState,
    pub(crate) acks: AckQueue,
    /// Whether the partition is in the queue of the flush threads or a journal, or being flushed.
    pub(crate) flush_queued: bool,
    /// Like `flush_queued`, for the checkpoint threads.
    pub(crate) checkpoint_queued: bool,
    /// Like `flush_queued`, for the threads that write segments.
    pub(crate) write_queued: bool,
    /// Whether the next round of [maintenance](crate::partition::activity) visits the partition.
    pub(crate) is_active: bool,
    /// The values for the metrics of the partition while it is not active.
    pub(crate) idle: Option<IdleReplica>,
    /// Valid only for the first attempt to open the log.
    pub(crate) files: LogFiles,
    /// Whether the partition was just closed after a panic. Its fetcher must be notified that it
    /// has no role.
    pub(crate) closed_by_panic: bool,
    /// Why the data directory failed, if it has. The replica will be recreated in another
    /// directory.
    pub(crate) data_dir_failure: Option<String>,
    /// The leader epoch of the last fetch that was sent.
    pub(crate) fetched_in: Option<LeaderEpoch>,
    /// The offset up to which each replica has confirmed records. Used only on the leader.
    pub(crate) confirmed: Vec<(BrokerId, Offset)>,
}

/// The locked state. Simulated disks refuse the calls of a thread that holds it.
pub(crate) struct StateGuard<'a> {
    state: MutexGuard<'a, PartitionState>,
    _scope: BlockingScope,
}

impl<'a> StateGuard<'a> {
    pub(super) fn new(state: MutexGuard<'a, PartitionState>) -> Self {
        Self { state, _scope: blocking::forbid() }
    }
}

impl Deref for StateGuard<'_> {
    type Target = PartitionState;

    fn deref(&self) -> &PartitionState {
        &self.state
    }
}

impl DerefMut for StateGuard<'_> {
    fn deref_mut(&mut self) -> &mut PartitionState {
        &mut self.state
    }
}

/// A replica's lifecycle stage.
#[derive(Debug)]
pub(crate) enum Stage {
    /// The log is being opened.
    Opening,
    /// The log is open and the replica has a role.
    Running(Box<Running>),
    /// A thread [works](super::checkout) on the log without the lock.
    CheckedOut(Box<Checkout>),
    /// The log cannot be opened now. The recovery task tries again.
    Failed(OpenFailure),
    /// The topic was deleted, or the replica moved to another broker.
    Removed,
}

/// An open log and its role in the cluster.
#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) log: Log,
    pub(crate) replica: Replica,
    pub(crate) completeness: Completeness,
    pub(crate) producers: ProducerMemory,
    /// The error that persists after reopening the log.
    pub(crate) disk_error: Option<String>,
    /// The time at which the replica got its role, on the monotonic clock.
    pub(crate) in_role_since_ms: i64,
    /// Whether a consumer has read from this follower since its last checkpoint (KIP-392).
    pub(crate) has_served_consumers: bool,
    /// Whether the replica is elected, but must first continue after the copied records.
    pub(crate) lacks_copied: bool,
    /// The session of each follower, and the id of its subscription to this partition.
    pub(crate) follower_sessions: Vec<(Arc<FollowerSession>, u64)>,
}

impl Running {
    /// Returns the high watermark to store. `None` while the stored one may be the only evidence of
    /// a loss.
    pub(crate) fn stored_watermark(&self) -> Option<StoredWatermark> {
        self.completeness
            .is_settled()
            .then(|| StoredWatermark::new(self.replica.high_watermark(), &LogView(&self.log)))
    }

    /// Returns the facts with which the log is opened again, if it is closed now.
    pub(crate) fn to_stored(&self) -> Option<StoredReplica> {
        Some(StoredReplica {
            high_watermark: self.stored_watermark()?,
            closed_with: self.completeness.proof(&LogView(&self.log)),
        })
    }

    /// Passes the latest heartbeats to the leader, see [`Leader::on_heartbeat`].
    pub(crate) fn apply_heartbeats(&mut self) {
        let Replica::Leader(leader) = &mut self.replica else { return };
        self.follower_sessions.iter().for_each(|(session, _)| session.report_to(leader));
    }

    /// Returns the log and its leader role, to serve clients. Returns [`PartitionError::NotLeader`]
    /// if another leader may have been elected.
    pub(crate) fn serving_leader(
        &mut self,
        session: &Session,
        now: Now,
    ) -> Result<(&mut Log, &mut Leader), PartitionError> {
        // The caller may have waited for the lock, so the session is checked again.
        let has_session = session.is_valid();
        if !has_session {
            self.apply_heartbeats();
        }
        let Replica::Leader(leader) = &mut self.replica else { return Err(PartitionError::NotLeader) };
        if !self.completeness.may_lead() {
            return Err(PartitionError::NotLeader);
        }
        leader.set_in_session(has_session);
        if leader.is_cut_off(now.monotonic_ms) {
            return Err(PartitionError::NotLeader);
        }
        Ok((&mut self.log, leader))
    }
}

impl PartitionState {
    /// Whether a sync is due. `now_ms` reads the monotonic clock.
    pub(crate) fn is_sync_due(&mut self, now_ms: impl FnOnce() -> i64) -> bool {
        let Stage::Running(running) = &mut self.stage else { return false };
        let unsynced = running.log.log_end() - running.log.durable().offset();
        let has_timer = matches!(running.log.options().flush, FlushPolicy::Interval { .. });
        running.log.flush_due(if has_timer { now_ms() } else { 0 })
            || unsynced_records_max(&self.desired.config).is_some_and(|max| unsynced >= max)
    }

    /// Whether the topic is compacted, or the log may have records from a time at which it was.
    pub(crate) fn is_compacted(&self) -> bool {
        self.desired.config.cleanup_policy.compact
            || matches!(&self.stage, Stage::Running(it) if it.log.was_ever_compacted())
    }

    /// Returns the log and its role, if the log is open.
    pub(crate) fn running(&mut self) -> Result<&mut Running, PartitionError> {
        match &mut self.stage {
            Stage::Running(running) => Ok(running),
            Stage::Opening | Stage::CheckedOut(_) => Err(PartitionError::NotLeader),
            Stage::Failed(failure) => Err(PartitionError::Storage(failure.reason.clone())),
            Stage::Removed => Err(PartitionError::Unknown),
        }
    }
}

/// The log as the `replica` crate sees it.
#[derive(Debug)]
pub(crate) struct LogView<'a>(pub(crate) &'a Log);

impl ReplicaLog for LogView<'_> {
    fn log_start(&self) -> Offset {
        self.0.log_start()
    }

    fn log_end(&self) -> Offset {
        self.0.log_end()
    }

    fn confirmed(&self) -> Offset {
        self.0.acknowledged()
    }

    fn accepts_records(&self) -> bool {
        self.0.fence().is_none()
    }

    fn last_stable(&self, high_watermark: Offset) -> Offset {
        self.0.last_stable(high_watermark)
    }

    fn epochs(&self) -> &[(LeaderEpoch, Offset)] {
        self.0.epochs()
    }

    fn is_inconsistent(&self) -> bool {
        self.0.inconsistency().is_some()
    }

    fn is_damaged(&self, offset: Offset) -> bool {
        self.0.missing().iter().any(|missing| missing.contains(&offset))
    }

    fn has_unapplied_loss(&self) -> bool {
        self.0.has_unapplied_loss()
    }
}

/// The reason why a log is not open.
#[derive(Debug)]
pub(crate) struct OpenFailure {
    pub(crate) reason: String,
    /// The directory in which to retry opening the log. `None` if a restart is required.
    pub(crate) dir: Option<PathBuf>,
}

impl OpenFailure {
    /// Creates a failure that lasts until the broker restarts.
    pub(crate) fn until_restart(reason: &str) -> Self {
        Self { reason: reason.to_owned(), dir: None }
    }
}
