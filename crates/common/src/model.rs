//! Topics, partitions with their ISR, and brokers, as controllers and brokers know them.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{
    BrokerEpoch, BrokerId, BrokerPublicKey, Demotion, DemotionCause, DirectoryId, DirectoryStamp, Endpoint,
    Impairment, IncarnationId, LeaderEpoch, Listener, ListenerName, Offset, PartitionEpoch, PartitionId,
    TopicId, TopicName,
};

/// A topic with all its partitions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Topic {
    /// Name of the topic.
    pub topic_name: TopicName,
    /// ID of the topic. A topic that is deleted and created again gets a new id.
    pub topic_id: TopicId,
    /// Number of replicas per partition when the topic was created.
    pub replication_factor: i16,
    /// Settings overridden for this topic, keyed by their Kafka names.
    pub configs: BTreeMap<String, String>,
    /// The partitions. The index is the partition id.
    pub partitions: Vec<Partition>,
}

/// A partition with its replicas, its leader and its ISR.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Partition {
    /// Index of the partition within its topic.
    pub id: PartitionId,
    /// The leader, always a member of `isr`. Absent while no replica that may lead is ONLINE.
    pub leader: Option<BrokerId>,
    /// Increases when the leader changes, and when the leader's process has restarted.
    pub leader_epoch: LeaderEpoch,
    /// Increases with each change to the partition.
    pub partition_epoch: PartitionEpoch,
    /// All replicas, with the preferred leader first. Not empty, without duplicates. During a
    /// reassignment, the new replicas come last.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas: a subset of `replicas`, in the same order. While there is a leader,
    /// all of them are ONLINE.
    ///
    /// The last replicas stay in the ISR when they go offline, because they may lead again. The ISR
    /// is empty only if they returned without their disks. Then no replica is known to have all
    /// committed records.
    pub isr: Vec<BrokerId>,
    /// Eligible replicas: they left the ISR when it had at most [`min_isr`](Self::min_isr) members
    /// (KIP-966). The high watermark has not advanced since then, so they also have every committed
    /// record. They may lead if no replica in the ISR can. The list is in the order of `replicas`,
    /// and is empty while the ISR is large enough.
    ///
    /// Leaders must respect this: while the ISR that the controllers have committed is smaller than
    /// `min_isr`, the high watermark must not advance, even if a larger ISR has been proposed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub eligible_leader_replicas: Vec<BrokerId>,
    /// The ongoing reassignment (KIP-455).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reassignment: Option<Box<Reassignment>>,
    /// The records in object storage, if the topic uses tiered storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tier: Option<Box<TierPointer>>,
    /// Set from a recovery of the metadata until the next change of `tier`, if records that are on
    /// no disk may have been copied to object storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tier_recovery: Option<Box<TierRecovery>>,
    /// The first leader epoch after the topic was deleted and restored. Producers may have
    /// restarted their sequence numbers since the batches of earlier epochs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_in: Option<LeaderEpoch>,
    /// The last records that a leader committed although they are older than the previous leader
    /// epoch. A log with an epoch in between seems newer, but lacks them (Raft, figure 8).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit_point: Option<Box<CommitPoint>>,
}

/// The end of committed records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CommitPoint {
    /// The offset after the last record.
    pub end: Offset,
    /// The leader epoch of the last record.
    pub epoch: LeaderEpoch,
}

/// A partition's records in object storage, covering the offsets from `start` to `end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TierPointer {
    /// The manifest, which lists the objects. Nil if there are none.
    pub manifest: Uuid,
    /// The leader epoch in which the manifest was written.
    pub manifest_epoch: LeaderEpoch,
    /// The first offset that can be read. Earlier records are deleted, including from local disks.
    pub start: Offset,
    /// The offset after the last record.
    pub end: Offset,
    /// The leader epoch of the last record. It is used to check whether a local log contains the
    /// same records.
    pub end_epoch: LeaderEpoch,
}

impl TierPointer {
    /// A pointer without objects. The partition starts at `start`.
    pub fn empty(start: Offset) -> Self {
        let epoch = LeaderEpoch(0);
        Self { manifest: Uuid::nil(), manifest_epoch: epoch, start, end: start, end_epoch: epoch }
    }

    pub fn has_objects(&self) -> bool {
        !self.manifest.is_nil()
    }
}

/// Identifies the manifests that may have been published after a recovered copy of the metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TierRecovery {
    /// The leader epoch in the copy.
    pub first_epoch: LeaderEpoch,
    /// The leader epoch that the recovery assigned.
    pub end_epoch: LeaderEpoch,
    /// The highest start of the local logs during the recovery. `null` if a log was not found.
    pub log_start: Option<Offset>,
}

/// An ongoing reassignment. The new replicas copy the data, then `target` replaces the partition's
/// `replicas`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reassignment {
    /// The replicas after the reassignment, with the preferred leader first.
    pub target: Vec<BrokerId>,
    /// The new replicas. All of them must be in sync before the reassignment completes.
    pub adding: Vec<BrokerId>,
    /// The replicas that are removed when the reassignment completes.
    pub removing: Vec<BrokerId>,
}

impl Partition {
    /// Returns the number of replicas, excluding those that a reassignment is adding.
    pub fn settled_replicas(&self) -> usize {
        let adding = self.reassignment.as_ref().map_or(0, |moving| moving.adding.len());
        self.replicas.len().saturating_sub(adding)
    }

    /// Returns the minimum ISR size that allows the high watermark to advance:
    /// `min.insync.replicas` of the topic, but at most the number of settled replicas.
    pub fn min_isr(&self, min_insync: MinInsyncReplicas) -> usize {
        let settled = self.settled_replicas();
        min_insync.needed(settled).min(settled)
    }

    /// Returns how many members the ISR lacks. Replicas that a reassignment is adding are not
    /// expected to be in sync.
    #[inline]
    pub fn missing_replicas(&self) -> usize {
        self.settled_replicas().saturating_sub(self.isr.len())
    }

    /// Whether the ISR [lacks a replica](Self::missing_replicas).
    #[inline]
    pub fn is_under_replicated(&self) -> bool {
        self.missing_replicas() > 0
    }

    /// Whether the ISR is too small for the high watermark to advance.
    pub fn is_under_min_isr(&self, min_insync: MinInsyncReplicas) -> bool {
        self.isr.len() < self.min_isr(min_insync)
    }

    /// Whether the partition has no leader.
    pub fn is_offline(&self) -> bool {
        self.leader.is_none()
    }
}

/// The default for `min.insync.replicas`. It is capped at the partition's replica count.
const MIN_INSYNC_REPLICAS_DEFAULT: usize = 2;

/// The value of `min.insync.replicas`, or `None` if the topic does not set it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MinInsyncReplicas(pub Option<usize>);

impl MinInsyncReplicas {
    /// Returns the number of in-sync replicas that `acks=all` requires in a partition with this
    /// number of replicas. A value that the topic sets can exceed the number of replicas. The
    /// default is capped at that number, so that a topic with one replica accepts writes.
    pub fn needed(self, replicas: usize) -> usize {
        self.0.unwrap_or_else(|| MIN_INSYNC_REPLICAS_DEFAULT.min(replicas)).max(1)
    }
}

/// The status of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum BrokerStatus {
    /// The broker is registered and sends heartbeats.
    Online,
    /// The broker has not sent a heartbeat within the session timeout, or its process has ended. It
    /// is fenced: it cannot lead partitions or join an ISR.
    Offline,
    /// The broker is about to leave the cluster. It no longer leads partitions and has left all
    /// ISRs that have other members, but continues to follow until it stops.
    Draining,
}

/// Writes the status as it appears in JSON.
impl fmt::Display for BrokerStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Online => "ONLINE",
            Self::Offline => "OFFLINE",
            Self::Draining => "DRAINING",
        })
    }
}

/// How many topics and replicas a broker can hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrokerCapacity {
    /// Memory for the broker's replicas and for its copy of all topics, in bytes.
    pub memory_bytes: usize,
    /// Estimated memory of one replica, in bytes.
    pub replica_bytes: usize,
    /// Number of replicas above which only administrators can add partitions.
    pub user_replicas: usize,
}

/// A registered broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Broker {
    /// ID of the broker.
    pub broker_id: BrokerId,
    /// Epoch of the current registration.
    pub broker_epoch: BrokerEpoch,
    /// ID of the process that made this registration.
    pub incarnation_id: IncarnationId,
    /// ID of the data directory, if the broker reported it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory_id: Option<DirectoryId>,
    /// Last known stamp of the data directory. Absent in the API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory_stamp: Option<DirectoryStamp>,
    /// Epoch of the last registration in which the broker lost data, for example because it
    /// returned with a different disk or an older copy of its disk. Records that existed only on
    /// the previous disk are lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_lost_at: Option<BrokerEpoch>,
    /// Public key used to verify this broker's requests, if it registered with one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<BrokerPublicKey>,
    /// Host name or address at which clients and controllers reach the broker.
    pub host: String,
    /// Port of the REST API.
    pub port: u16,
    /// Port of the first Kafka listener, if the broker has one.
    pub kafka_port: Option<u16>,
    /// The Kafka listeners. The first one is for other brokers. Without any, the broker
    /// has one listener at `host` and `kafka_port`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<Listener>,
    /// Failure domain of the broker, used for replica placement.
    pub rack: Option<String>,
    /// Whether the broker has an object store for tiered topics.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub remote_storage: bool,
    /// The limits on topics and replicas. Without them, the broker accepts any number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<BrokerCapacity>,
    /// Status of the broker.
    pub status: BrokerStatus,
    /// Set while the cluster goes around this process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub demotion: Option<Box<Demotion>>,
}

impl Broker {
    /// Returns the cause of a demotion that is in effect, and not only reported.
    pub fn demoted_for(&self) -> Option<DemotionCause> {
        self.demotion.as_ref().filter(|it| !it.report_only).map(|it| it.cause)
    }

    /// Returns the reason to avoid this broker as a leader or a member of an ISR.
    pub fn impairment(&self) -> Option<Impairment> {
        self.demoted_for().map(DemotionCause::impairment)
    }

    /// Returns the base URL of the REST API.
    pub fn url(&self) -> String {
        Endpoint::new(&self.host, self.port).url()
    }

    /// Returns the address at which other brokers reach the Kafka server, if the broker has one.
    pub fn inter_broker_address(&self) -> Option<Endpoint> {
        match self.listeners.first() {
            Some(listener) => Some(listener.endpoint()),
            None => Some(Endpoint::new(&self.host, self.kafka_port?)),
        }
    }

    /// Returns an address for clients. Of several listeners, the first is for other brokers.
    pub fn client_address(&self) -> Option<Endpoint> {
        self.listeners.last().map(Listener::endpoint).or_else(|| self.inter_broker_address())
    }

    /// Returns the address for clients of the listener `name`, if the broker has this listener. A
    /// registration without listeners uses the same address for every listener name.
    pub fn listener_address(&self, name: &ListenerName) -> Option<Endpoint> {
        if self.listeners.is_empty() {
            return self.inter_broker_address();
        }
        self.listeners.iter().find(|listener| listener.name == *name).map(Listener::endpoint)
    }

    /// Whether [`listener_address`](Self::listener_address) returns an address.
    pub fn has_listener(&self, name: &ListenerName) -> bool {
        if self.listeners.is_empty() {
            return self.kafka_port.is_some();
        }
        self.listeners.iter().any(|listener| listener.name == *name)
    }
}
