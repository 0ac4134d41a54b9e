//! A group under test: its members, and an independent reader of its offsets.

use std::{sync::Arc, time::Duration};

use common::{Offset, PartitionId};
use drill::{connect, progress};
use futures_util::FutureExt as _;
use kafka_client::{
    Address, Cluster, GroupOptions, GroupProtocol, GroupView, TopicPartition,
    group::{Assignor, Partitions},
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    history::ObservedOffset,
    member::{RunningMember, SharedHistory},
};

/// Session timeout of all members. The drill's brokers use the same value for the consumer
/// protocol.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a rebalance waits for a member that releases partitions or joins.
pub(crate) const REBALANCE_TIMEOUT: Duration = Duration::from_secs(6);

/// Heartbeat interval of classic members.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(300);

/// Pause between two requests for the committed offsets.
pub(super) const OFFSET_READ_INTERVAL: Duration = Duration::from_millis(50);

/// Bounds on the group size. Below the minimum, members are only added; above the maximum, they are
/// only removed.
const MEMBERS_MIN: usize = 2;
const MEMBERS_MAX: usize = 6;

/// Instance ids of the static members in each group.
const INSTANCE_IDS: [&str; 2] = ["static-1", "static-2"];

/// The protocol of a group's members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum GroupKind {
    /// Classic: members release all partitions in each rebalance.
    Eager,
    /// Classic: members keep the partitions that do not move.
    Cooperative,
    /// KIP-848.
    Consumer,
    /// A mix of cooperative classic members and KIP-848 members.
    Mixed,
}

impl GroupKind {
    pub(crate) const ALL: [Self; 4] = [Self::Eager, Self::Cooperative, Self::Consumer, Self::Mixed];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Eager => "eager",
            Self::Cooperative => "cooperative",
            Self::Consumer => "consumer",
            Self::Mixed => "mixed",
        }
    }

    /// The protocol of a member. In a mixed group, `is_classic` selects it.
    fn protocol(self, is_classic: bool) -> GroupProtocol {
        match self {
            Self::Eager => GroupProtocol::Classic(Assignor::Range),
            Self::Cooperative => GroupProtocol::Classic(Assignor::CooperativeSticky),
            Self::Consumer => GroupProtocol::Consumer,
            Self::Mixed if is_classic => GroupProtocol::Classic(Assignor::CooperativeSticky),
            Self::Mixed => GroupProtocol::Consumer,
        }
    }
}

/// A group and its running members.
pub(crate) struct Group {
    pub(crate) kind: GroupKind,
    pub(crate) id: String,
    pub(crate) topic: String,
    pub(crate) partitions: Vec<PartitionId>,
    pub(crate) members: Vec<RunningMember>,
    pub(crate) history: Arc<SharedHistory>,
    /// When a member last joined or left, or a broker was last killed.
    pub(super) last_disruption: Instant,
    bootstrap: Vec<Address>,
    /// Number of members that have ever joined.
    joined: u64,
    _offset_reader: JoinSet<()>,
}

impl Group {
    /// Creates an empty group that will read a topic.
    pub(crate) fn new(
        kind: GroupKind,
        bootstrap: Vec<Address>,
        topic: &str,
        partitions: Vec<PartitionId>,
    ) -> Self {
        let id = format!("{topic}-{}", kind.name());
        let history = Arc::new(SharedHistory::default());
        let topic_partitions = partitions.iter().map(|partition| TopicPartition::new(topic, *partition));
        let mut offset_reader = JoinSet::new();
        let view = GroupView::new(connect(&bootstrap), id.clone());
        offset_reader.spawn(read_offsets(view, topic_partitions.collect(), Arc::clone(&history)).boxed());
        Self {
            kind,
            id,
            topic: topic.to_owned(),
            partitions,
            members: Vec::new(),
            history,
            last_disruption: Instant::now(),
            bootstrap,
            joined: 0,
            _offset_reader: offset_reader,
        }
    }

    /// Creates a client with its own connections.
    pub(crate) fn connect(&self) -> Cluster {
        connect(&self.bootstrap)
    }

    /// Adds, stops, crashes or restarts a random member.
    pub(crate) async fn change_members(&mut self, random: &mut fastrand::Rng) {
        let change = match self.members.len() {
            ..MEMBERS_MIN => 0,
            count if count > MEMBERS_MAX => random.u8(1..=2),
            _ => random.u8(0..=3),
        };
        let position = random.usize(0..self.members.len().max(1));
        match change {
            0 => self.add_member(random),
            1 => self.stop_member(position).await,
            2 => drop(self.crash_member(position).await),
            _ => self.restart_member(position, random).await,
        }
        self.record_disruption();
    }

    /// Crashes a static member and starts it again during a rebalance, as in a rolling update of an
    /// application. The coordinator learns its new member id between two generations.
    pub(crate) async fn restart_static_member_in_rebalance(&mut self, random: &mut fastrand::Rng) {
        let instance_id = random.choice(INSTANCE_IDS).map(str::to_owned);
        if let Some(position) = self.members.iter().position(|member| member.instance_id == instance_id) {
            self.crash_member(position).await;
        }
        // A classic group cannot finish this rebalance while it waits for the crashed member.
        match self.members.iter().position(|member| member.instance_id.is_none()) {
            Some(position) if self.members.len() > MEMBERS_MIN => self.stop_member(position).await,
            _ => self.join(None, random),
        }
        sleep(HEARTBEAT_INTERVAL).await;
        self.join(instance_id, random);
        self.record_disruption();
    }

    /// Records that a member has joined or left, or that a broker was killed.
    pub(crate) fn record_disruption(&mut self) {
        self.last_disruption = Instant::now();
    }

    /// Adds a dynamic member, or a static member that is not currently running.
    pub(crate) fn add_member(&mut self, random: &mut fastrand::Rng) {
        let is_stopped = |instance: &&str| {
            !self.members.iter().any(|member| member.instance_id.as_deref() == Some(instance))
        };
        let stopped: Vec<&str> = INSTANCE_IDS.into_iter().filter(is_stopped).collect();
        match random.choice(stopped).filter(|_| random.bool()) {
            Some(instance) => self.join(Some(instance.to_owned()), random),
            None => self.join(None, random),
        }
    }

    fn join(&mut self, instance_id: Option<String>, random: &mut fastrand::Rng) {
        self.joined += 1;
        let name = match &instance_id {
            Some(instance) => format!("{} member {} ({instance})", self.kind.name(), self.joined),
            None => format!("{} member {}", self.kind.name(), self.joined),
        };
        // A static member always uses the same protocol.
        let is_classic = instance_id.as_deref().map_or_else(|| random.bool(), |id| id == INSTANCE_IDS[0]);
        progress!("{name} joins");
        let options = GroupOptions {
            session_timeout: SESSION_TIMEOUT,
            rebalance_timeout: REBALANCE_TIMEOUT,
            heartbeat_interval: HEARTBEAT_INTERVAL,
            instance_id,
            ..GroupOptions::new(&self.id, [self.topic.clone()], self.kind.protocol(is_classic))
        };
        self.members.push(RunningMember::join(name, self.connect(), options, Arc::clone(&self.history)));
    }

    async fn stop_member(&mut self, position: usize) {
        if position < self.members.len() {
            let member = self.members.swap_remove(position);
            progress!("{} leaves", member.name);
            member.leave().await;
        }
    }

    /// Crashes the member at `position`. Returns its instance id.
    async fn crash_member(&mut self, position: usize) -> Option<String> {
        if position >= self.members.len() {
            return None;
        }
        let member = self.members.swap_remove(position);
        progress!("{} crashes", member.name);
        let instance_id = member.instance_id.clone();
        member.crash(&self.history).await;
        instance_id
    }

    /// Crashes a member and starts another one with the same instance id.
    async fn restart_member(&mut self, position: usize, random: &mut fastrand::Rng) {
        let instance_id = self.crash_member(position).await;
        self.join(instance_id, random);
    }
}

/// Reads the group's committed offsets until the task is dropped.
async fn read_offsets(view: GroupView, partitions: Partitions, history: Arc<SharedHistory>) {
    loop {
        let begun = Instant::now();
        if let Ok(offsets) = view.committed(&partitions).await {
            let ended = Instant::now();
            let observed = partitions.iter().map(|partition| ObservedOffset {
                partition: partition.partition,
                offset: offsets.get(partition).copied().unwrap_or(Offset(-1)),
                client: "the offset reader".to_owned(),
                is_commit: false,
                begun,
                ended,
            });
            history.lock().offsets.extend(observed);
        }
        sleep(OFFSET_READ_INTERVAL).await;
    }
}
