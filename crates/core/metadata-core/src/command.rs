//! The commands of the controller.
//!
//! Each command is self-contained. It contains all random and time-dependent values, so that
//! applying it gives the same result on every node.
//!
//! The Raft log stores the JSON form forever. Never rename or reuse a tag. A new field needs a
//! default that keeps the old behavior. Unknown fields are rejected, and [`FEATURE_LEVEL_MAX`]
//! limits what may be proposed while older nodes exist. `fixtures/commands/` contains one golden
//! file per command.

use std::collections::BTreeMap;

use access::{
    AclBinding, ResourceType, RoleName, TokenCredential,
    quota::{QuotaEntity, QuotaKey, QuotaValue},
    scram::{ScramCredential, ScramMechanism},
    users::DecoyKey,
};
use common::{
    BrokerCapacity, BrokerEpoch, BrokerId, BrokerPublicKey, DirectoryId, DirectoryStamp, IncarnationId,
    LeaderEpoch, Listener, PartitionEpoch, PartitionId, PrincipalName, QuorumId, TierPointer, TopicId,
    TopicName,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{Sender, digest::DigestWriter};

/// The feature level of a new cluster, in every build. A node that replays a log must start at the
/// same level as the node that wrote it.
pub const FEATURE_LEVEL_INITIAL: u16 = 1;

/// The highest feature level that this build can apply. Decisions must never depend on it, because
/// nodes running other builds must make the same decisions.
pub const FEATURE_LEVEL_MAX: u16 = 5;

/// From this feature level on, groups have their own settings, and brokers have settings that limit
/// them.
pub const GROUP_CONFIGS_LEVEL: u16 = 2;

/// From this feature level on, lists may be empty (`cleanup.policy`), and
/// `replica.alter.log.dirs.io.max.bytes.per.second` may have any value.
pub const RELAXED_CONFIGS_LEVEL: u16 = 2;

/// From this feature level on, a replica that removes itself from an ISR starts a new leader epoch.
pub const ISR_WITHDRAWAL_LEVEL: u16 = 2;

/// From this feature level on, registrations contain the public key of the broker.
pub const BROKER_KEYS_LEVEL: u16 = 3;

/// From this feature level on, registrations contain the stamps of the data directory, and a
/// replica can report that it lacks committed records.
pub const DIRECTORY_STAMPS_LEVEL: u16 = 3;

/// From this feature level on, absent brokers get replicas, and configured brokers appear in the
/// metadata before they register.
pub const ABSENT_BROKERS_LEVEL: u16 = 3;

/// From this feature level on, brokers register a list of named listeners.
pub const LISTENERS_LEVEL: u16 = 4;

/// From this feature level on, brokers coordinate transactions.
pub const TRANSACTIONS_LEVEL: u16 = 4;

/// From this feature level on, proposals name the user who sent the request, and an idempotency key
/// belongs to the user who sent it.
pub const PRINCIPALS_LEVEL: u16 = 4;

/// From this feature level on, deleted topics can be restored, and topics can be protected.
pub const TOPIC_RESTORE_LEVEL: u16 = 5;

/// From this feature level on, brokers have settings for automatic balancing.
pub const AUTO_BALANCE_LEVEL: u16 = 5;

/// From this feature level on, ACLs, users and quotas are supported.
pub const ACCESS_CONTROL_LEVEL: u16 = 4;

/// From this feature level on, share groups are supported, with their settings and internal topic.
pub const SHARE_GROUPS_LEVEL: u16 = 5;

/// From this feature level on, job queues are supported, with their internal topic.
pub const JOBS_LEVEL: u16 = 5;

/// From this feature level on, topics can use tiered storage.
pub const TIERED_STORAGE_LEVEL: u16 = 5;

/// From this feature level on, a replica that requests an empty ISR always starts a new leader
/// epoch, so that its leader forgets its earlier fetches.
pub const REPLICA_RESTART_LEVEL: u16 = 5;

/// From this feature level on, the Raft log can contain commands of the [key-value
/// store](crate::kv), and ACLs can apply to its keys.
pub const KEY_VALUE_LEVEL: u16 = 5;

/// From this feature level on, proposals name the [`Sender`] whose share they use.
pub const SHARES_LEVEL: u16 = 5;

const _: () = assert!(FEATURE_LEVEL_INITIAL <= FEATURE_LEVEL_MAX, "this build supports new clusters");

/// Identifies a client's request (its `Idempotency-Key`). Requests with the same id are applied
/// once.
pub type RequestId = Uuid;

/// A command with the metadata that the controller adds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Proposal {
    /// The controller's wall-clock time, in Unix milliseconds. Used for display and expiry, never
    /// for safety.
    pub time_ms: u64,
    /// The author of the command in human-readable form, for example
    /// `User:alice at 10.0.0.7 via broker 101`, `broker:101` or `controller:1`.
    pub author: String,
    /// The user who sent the request, since [`PRINCIPALS_LEVEL`]. `None` if a broker or the
    /// controller sent it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<PrincipalName>,
    /// The party that is charged, since [`SHARES_LEVEL`]. `None` for the cluster itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sender: Option<Sender>,
    /// The client's idempotency key, if it sent one. Each user has its own keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<RequestId>,
    /// The command.
    pub command: Command,
}

/// A request to change the metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub enum Command {
    /// Creates a topic and places its partitions.
    CreateTopic {
        /// The topic name.
        topic_name: TopicName,
        /// The topic id, generated by the controller.
        topic_id: TopicId,
        /// The number of partitions. If `assignments` is set, this must be its length or -1.
        num_partitions: i32,
        /// The number of replicas per partition. If `assignments` is set, this must match it or be
        /// -1.
        replication_factor: i16,
        /// The topic settings. They are checked when the command is applied.
        #[serde(default)]
        configs: BTreeMap<String, String>,
        /// The replicas of each partition, chosen by the client, with the preferred leader first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        assignments: Option<Vec<Vec<BrokerId>>>,
        /// The starting point for round-robin placement, generated by the controller.
        placement_seed: u64,
        /// Whether the system creates the topic. Clients cannot create internal topics.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        internal: bool,
    },
    /// Adds partitions, changes settings, or both.
    AlterTopic {
        /// The topic name.
        topic_name: TopicName,
        /// The new number of partitions. It cannot be lower than the current one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        num_partitions: Option<i32>,
        /// The settings to change. `None` resets a setting to its default.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        configs: BTreeMap<String, Option<String>>,
        /// The replicas of each new partition, chosen by the client, with the preferred leader
        /// first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        assignments: Option<Vec<Vec<BrokerId>>>,
        /// The starting point for placing new partitions, generated by the controller.
        placement_seed: u64,
    },
    /// Changes broker settings.
    AlterBrokerConfigs {
        /// The broker id, or `None` for the cluster-wide settings.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        broker_id: Option<BrokerId>,
        /// The settings to change. `None` removes a setting.
        configs: BTreeMap<String, Option<String>>,
    },
    /// Changes the settings of a group. The group does not have to exist yet, because the
    /// controllers do not know which groups exist.
    AlterGroupConfigs {
        /// The group id.
        group_id: String,
        /// The settings to change. `None` removes a setting. With the topic for dead letters, the
        /// controller sets or removes the entry that names its owner.
        configs: BTreeMap<String, Option<String>>,
    },
    /// Deletes a topic.
    DeleteTopic {
        /// The topic name.
        topic_name: TopicName,
        /// The controller's wall-clock time, in Unix milliseconds. The topic can be restored for
        /// `deletion.retention.ms` after this time. If `None`, its records are deleted immediately.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        time_ms: Option<u64>,
    },
    /// Restores a deleted topic with its records.
    RestoreTopic {
        /// The topic id, which stays the same.
        topic_id: TopicId,
        /// The name of the restored topic.
        topic_name: TopicName,
    },
    /// Deletes the records of deleted topics, which then cannot be restored.
    PurgeTopics {
        /// The topic ids. Topics that are not deleted are ignored.
        topic_ids: Vec<TopicId>,
    },
    /// Registers a broker process. A new incarnation of a known broker fences the previous one.
    RegisterBroker {
        /// The broker id.
        broker_id: BrokerId,
        /// The incarnation id of the process.
        incarnation_id: IncarnationId,
        /// The host name or address of the broker.
        host: String,
        /// The port of the REST API.
        port: u16,
        /// The port of the first Kafka listener, if there is one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        kafka_port: Option<u16>,
        /// The Kafka listeners, since [`LISTENERS_LEVEL`]. The first one is for other brokers.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        listeners: Vec<Listener>,
        /// The rack, if it is known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rack: Option<String>,
        /// Whether the broker has an object store, since [`TIERED_STORAGE_LEVEL`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        remote_storage: bool,
        /// The limits on topics and replicas, since [`SHARES_LEVEL`]. `None`: unlimited.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        capacity: Option<BrokerCapacity>,
        /// The id of the data directory. If it differs from that of the previous incarnation, the
        /// broker has lost its data. `None`: unknown.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        directory_id: Option<DirectoryId>,
        /// The key that authenticates later requests of this broker. `None` for scripts and for
        /// brokers running an earlier release.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        public_key: Option<BrokerPublicKey>,
        /// The data directory's stamps, oldest first, starting from the last one that the
        /// controllers confirmed. If the previous incarnation's last stamp is missing, the
        /// directory is an older copy. Empty if the stamps are unknown.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        directory_stamps: Vec<DirectoryStamp>,
        /// Whether the controller considers the previous incarnation dead, based on its heartbeats.
        /// If not, a new incarnation can register only if the previous one is OFFLINE.
        previous_is_gone: bool,
    },
    /// Adds a configured broker that has never registered, with status OFFLINE, so that it gets
    /// replicas. Does nothing if the broker exists.
    ExpectBroker {
        /// The broker id.
        broker_id: BrokerId,
        /// The host in `services.json`. The broker's registration replaces it.
        host: String,
        /// The port of the REST API.
        port: u16,
        /// The port of the first Kafka listener, if there is one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        kafka_port: Option<u16>,
        /// The Kafka listeners, since [`LISTENERS_LEVEL`].
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        listeners: Vec<Listener>,
        /// The rack, if it is known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rack: Option<String>,
    },
    /// Fences brokers that are silent or dead. They become OFFLINE and leave every ISR, and their
    /// partitions get new leaders.
    FenceBrokers {
        /// The brokers, each with the epoch whose session ended. Later registrations are not
        /// fenced.
        brokers: Vec<(BrokerId, BrokerEpoch)>,
    },
    /// Marks an OFFLINE broker as ONLINE, because it sends heartbeats again with the same epoch.
    UnfenceBroker {
        /// The broker id.
        broker_id: BrokerId,
        /// The broker epoch.
        broker_epoch: BrokerEpoch,
    },
    /// Prepares a broker for its shutdown: it becomes DRAINING, and other brokers take over the
    /// partitions that it leads.
    DrainBroker {
        /// The broker id.
        broker_id: BrokerId,
        /// The broker epoch.
        broker_epoch: BrokerEpoch,
    },
    /// Removes a broker that has no replicas.
    RemoveBroker {
        /// The broker id.
        broker_id: BrokerId,
    },
    /// Changes ISRs at the request of a partition leader. Each change is a compare-and-set and
    /// succeeds or fails independently (KIP-497).
    AlterIsr {
        /// The broker that sends the request.
        broker_id: BrokerId,
        /// The broker epoch.
        broker_epoch: BrokerEpoch,
        /// The changes.
        changes: Vec<IsrChange>,
    },
    /// Moves leadership back to the preferred replicas that are in sync and ONLINE.
    ElectPreferredLeaders {
        /// The partitions, or all partitions if empty.
        partitions: Vec<(TopicName, PartitionId)>,
    },
    /// Elects an ONLINE replica for partitions without a leader, even if it lacks acknowledged
    /// records.
    ElectUncleanLeaders {
        /// The partitions, or all partitions if empty.
        partitions: Vec<(TopicName, PartitionId)>,
    },
    /// Moves replicas or cancels moves. Each move succeeds or fails independently (KIP-455).
    ReassignPartitions {
        /// The moves.
        moves: Vec<ReplicaMove>,
    },
    /// Allocates a block of producer ids (KIP-730).
    AllocateProducerIds {
        /// The broker that gets the block.
        broker_id: BrokerId,
        /// The broker epoch.
        broker_epoch: BrokerEpoch,
        /// The first producer id to use if the cluster is new, generated by the controller. It
        /// keeps the ids of different clusters from colliding in topics that are copied between
        /// them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        first_of_cluster: Option<i64>,
    },
    /// Raises the leader epochs of a topic before it receives the records of another log.
    RaiseLeaderEpochs {
        /// The topic name.
        topic_name: TopicName,
        /// The new leader epoch for every partition whose epoch is lower.
        leader_epoch: LeaderEpoch,
    },
    /// Replaces a partition's object storage pointer at its leader's request. This is a
    /// compare-and-set.
    PublishTier {
        /// The broker that sends the request.
        broker_id: BrokerId,
        /// The broker epoch.
        broker_epoch: BrokerEpoch,
        /// The change.
        change: TierChange,
    },
    /// Adds and removes ACLs.
    AlterAcls {
        /// The ACLs to add. Existing ones are ignored.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        added: Vec<AclBinding>,
        /// The ACLs to remove, which the controller has resolved from a filter. ACLs that do not
        /// exist or are also in `added` are ignored.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        removed: Vec<AclBinding>,
    },
    /// Changes the credentials or the roles of a user.
    AlterUser {
        /// The user.
        name: PrincipalName,
        /// The change.
        change: UserChange,
    },
    /// Changes the quotas of a user, a client id or an address.
    AlterQuotas {
        /// The clients to which the quotas apply.
        entity: QuotaEntity,
        /// The quotas to change. `None` removes a quota.
        limits: BTreeMap<QuotaKey, Option<QuotaValue>>,
    },
    /// Gives the quorum its id. Has no effect if it already has one.
    AssignQuorumId {
        /// A random id.
        quorum_id: QuorumId,
    },
    /// Raises the feature level when all nodes support it.
    SetFeatureLevel {
        /// The new level.
        level: u16,
        /// [`FEATURE_LEVEL_MAX`] of the controller's build. It is recorded because nodes that run
        /// other builds also apply the command.
        level_max: u16,
    },
}

impl Command {
    /// The feature level that the command requires. Below it, the command must not be proposed,
    /// because some nodes may not be able to read it.
    pub fn feature_level(&self) -> u16 {
        match self {
            Self::AlterGroupConfigs { .. } => GROUP_CONFIGS_LEVEL,
            Self::RegisterBroker { capacity: Some(_), .. } => SHARES_LEVEL,
            Self::PublishTier { .. } | Self::RegisterBroker { remote_storage: true, .. } => {
                TIERED_STORAGE_LEVEL
            }
            Self::RegisterBroker { listeners, .. } | Self::ExpectBroker { listeners, .. }
                if !listeners.is_empty() =>
            {
                LISTENERS_LEVEL
            }
            Self::RegisterBroker { public_key: Some(_), .. } => BROKER_KEYS_LEVEL,
            Self::RegisterBroker { directory_stamps, .. } if !directory_stamps.is_empty() => {
                DIRECTORY_STAMPS_LEVEL
            }
            Self::ExpectBroker { .. } => ABSENT_BROKERS_LEVEL,
            Self::AlterAcls { added, .. } if added.iter().any(|it| it.resource_type == ResourceType::Key) => {
                KEY_VALUE_LEVEL
            }
            Self::AlterAcls { .. } | Self::AlterUser { .. } | Self::AlterQuotas { .. } => {
                ACCESS_CONTROL_LEVEL
            }
            Self::RaiseLeaderEpochs { .. } | Self::AllocateProducerIds { first_of_cluster: Some(_), .. } => {
                TOPIC_RESTORE_LEVEL
            }
            Self::DeleteTopic { time_ms: Some(_), .. }
            | Self::RestoreTopic { .. }
            | Self::PurgeTopics { .. } => TOPIC_RESTORE_LEVEL,
            _ => FEATURE_LEVEL_INITIAL,
        }
    }

    /// A hash used to detect whether two commands request the same change. It is the same on every
    /// build, and ignores values that the controller generates for each attempt.
    pub(crate) fn fingerprint(&self) -> u64 {
        let mut request = self.clone();
        match &mut request {
            Self::CreateTopic { topic_id, placement_seed, .. } => {
                *topic_id = TopicId(Uuid::nil());
                *placement_seed = 0;
            }
            Self::AlterTopic { placement_seed, .. } => *placement_seed = 0,
            Self::RegisterBroker { previous_is_gone, .. } => *previous_is_gone = false,
            Self::SetFeatureLevel { level_max, .. } => *level_max = 0,
            Self::AlterUser { change: UserChange::SetPassword { secret, .. }, .. } => {
                *secret = DecoyKey::default();
            }
            Self::DeleteTopic { time_ms, .. } => *time_ms = None,
            // A retry can come from another address.
            Self::AlterGroupConfigs { configs, .. } => {
                configs.remove(settings::group_config::DEAD_LETTER_OWNER);
            }
            Self::AllocateProducerIds { first_of_cluster, .. } => *first_of_cluster = None,
            Self::RestoreTopic { .. }
            | Self::PurgeTopics { .. }
            | Self::AlterBrokerConfigs { .. }
            | Self::AssignQuorumId { .. }
            | Self::ExpectBroker { .. }
            | Self::FenceBrokers { .. }
            | Self::UnfenceBroker { .. }
            | Self::DrainBroker { .. }
            | Self::RemoveBroker { .. }
            | Self::AlterIsr { .. }
            | Self::ElectPreferredLeaders { .. }
            | Self::ElectUncleanLeaders { .. }
            | Self::ReassignPartitions { .. }
            | Self::RaiseLeaderEpochs { .. }
            | Self::PublishTier { .. }
            | Self::AlterAcls { .. }
            | Self::AlterUser { .. }
            | Self::AlterQuotas { .. } => {}
        }
        let mut digest = DigestWriter::new(5);
        serde_json::to_writer(&mut digest, &request).expect("commands are JSON, and the digest takes any");
        digest.finish()
    }
}

/// A change to a user's credentials or roles.
///
/// The SQL views redact secrets at `$.command.change`. Storing a secret anywhere else requires a
/// new view.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub enum UserChange {
    /// Sets the password for one or more mechanisms.
    SetPassword {
        /// The keys that were derived from the password, for each mechanism.
        credentials: Vec<ScramCredential>,
        /// The secret for logins of unknown users, generated by the controller. The cluster keeps
        /// only the first secret that it receives.
        #[serde(default)]
        secret: DecoyKey,
    },
    /// Deletes the password for one mechanism.
    DeletePassword {
        /// The mechanism.
        mechanism: ScramMechanism,
    },
    /// Creates an API token.
    CreateToken {
        /// The name of the token, which is unique for the user.
        token_name: String,
        /// The digest of the token and its expiry.
        token: TokenCredential,
    },
    /// Deletes an API token.
    DeleteToken {
        /// The name of the token.
        token_name: String,
    },
    /// Grants a role to the user.
    AddRole {
        /// The role.
        role: RoleName,
    },
    /// Removes a role from the user.
    RemoveRole {
        /// The role.
        role: RoleName,
    },
    /// Deletes all passwords, tokens and roles.
    Delete,
}

/// An ISR change. It is applied only if the topic id and both epochs still match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct IsrChange {
    /// The topic name.
    pub topic_name: TopicName,
    /// The topic id. It is required because a deleted and recreated topic starts over with the same
    /// epochs.
    pub topic_id: TopicId,
    /// The partition id.
    pub partition: PartitionId,
    /// The leader epoch of the leader that sends the request.
    pub leader_epoch: LeaderEpoch,
    /// The last partition epoch that the leader knows.
    pub partition_epoch: PartitionEpoch,
    /// The new ISR, with the broker epochs that the leader knows (KIP-903). Since
    /// [`DIRECTORY_STAMPS_LEVEL`], an empty list means that the broker lacks committed records and
    /// leaves the ISR, even as the last member.
    pub new_isr: Vec<IsrMember>,
}

/// A new object storage pointer for a partition. It is applied only if the topic id, the leader
/// epoch and the previous pointer still match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TierChange {
    /// The topic name.
    pub topic_name: TopicName,
    /// The topic id.
    pub topic_id: TopicId,
    /// The partition id.
    pub partition: PartitionId,
    /// The leader epoch of the leader that sends the request.
    pub leader_epoch: LeaderEpoch,
    /// The last pointer that the leader knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<TierPointer>,
    /// The new pointer.
    pub next: TierPointer,
}

/// A member of a new ISR.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct IsrMember {
    /// The broker id.
    pub broker_id: BrokerId,
    /// The broker epoch at which the replica caught up.
    pub broker_epoch: BrokerEpoch,
}

/// A move of a partition's replicas, or its cancellation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReplicaMove {
    /// The topic name.
    pub topic_name: TopicName,
    /// The partition id.
    pub partition: PartitionId,
    /// The new replicas, with the preferred leader first. `None` cancels the current move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<Vec<BrokerId>>,
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, env, fs, path::PathBuf};

    use super::*;

    fn fixtures() -> PathBuf {
        [env!("CARGO_MANIFEST_DIR"), "fixtures"].iter().collect()
    }

    /// Retries can reach controllers of other builds, and snapshots contain fingerprints.
    #[test]
    fn fingerprints_are_the_same_on_every_build() {
        let fingerprint = |path: &PathBuf| {
            let command: Command = serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap();
            format!("{:016x}", command.fingerprint())
        };
        let files = fs::read_dir(fixtures().join("commands")).unwrap().map(|entry| entry.unwrap().path());
        let name = |path: &PathBuf| path.file_stem().unwrap().to_str().unwrap().to_owned();
        let found: BTreeMap<_, _> = files.map(|path| (name(&path), fingerprint(&path))).collect();
        let golden = fixtures().join("fingerprints.json");
        if env::var_os("UPDATE_FIXTURES").is_some() {
            fs::write(&golden, format!("{}\n", serde_json::to_string_pretty(&found).unwrap())).unwrap();
        }
        let golden: BTreeMap<String, String> =
            serde_json::from_str(&fs::read_to_string(golden).unwrap()).unwrap();
        assert_eq!(found, golden);
    }

    #[test]
    fn a_retry_has_the_fingerprint_of_the_first_try() {
        let create = |topic_name: &str, id, placement_seed| Command::CreateTopic {
            topic_name: TopicName::new(topic_name).unwrap(),
            topic_id: TopicId(Uuid::from_u128(id)),
            num_partitions: 1,
            replication_factor: 1,
            configs: BTreeMap::new(),
            assignments: None,
            placement_seed,
            internal: false,
        };
        assert_eq!(create("a", 1, 2).fingerprint(), create("a", 3, 4).fingerprint());
        assert_ne!(create("a", 1, 2).fingerprint(), create("b", 1, 2).fingerprint());
        let register = |port, previous_is_gone| Command::RegisterBroker {
            broker_id: BrokerId(1),
            incarnation_id: IncarnationId(Uuid::nil()),
            host: "localhost".to_owned(),
            port,
            kafka_port: None,
            listeners: Vec::new(),
            rack: None,
            remote_storage: false,
            capacity: None,
            public_key: None,
            directory_id: None,
            directory_stamps: Vec::new(),
            previous_is_gone,
        };
        assert_eq!(register(1, true).fingerprint(), register(1, false).fingerprint());
        assert_ne!(register(1, true).fingerprint(), register(2, true).fingerprint());
    }
}
