//! Metadata change events.
//!
//! An event contains the state *after* the change. Applying it requires nothing else, and applying
//! it twice has the same effect as applying it once. Events are stored as history and sent to
//! brokers. The rules of [`crate::command`] for tags and fields also apply here. `fixtures/events/`
//! contains one golden file per event.

use std::{collections::BTreeMap, sync::Arc};

use access::{
    AclBinding, User,
    quota::{QuotaEntity, QuotaLimits},
    users::DecoyKey,
};
use common::{
    Broker, BrokerEpoch, BrokerId, BrokerStatus, Demotion, Partition, PrincipalName, QuorumId, Topic,
    TopicId, TopicName,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A change that has happened. (Each variant has its own `rename_all`, because utoipa does not
/// support `rename_all_fields`.)
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Event {
    /// A topic was created or restored.
    #[serde(rename_all = "camelCase")]
    TopicCreated {
        /// The new topic.
        topic: Arc<Topic>,
    },
    /// The settings of a topic changed.
    #[serde(rename_all = "camelCase")]
    TopicConfigsChanged {
        /// The topic name.
        topic_name: TopicName,
        /// The topic id.
        topic_id: TopicId,
        /// All topic settings after the change.
        configs: BTreeMap<String, String>,
    },
    /// Partitions were added to a topic.
    #[serde(rename_all = "camelCase")]
    PartitionsAdded {
        /// The topic name.
        topic_name: TopicName,
        /// The topic id.
        topic_id: TopicId,
        /// The new partitions, in order.
        partitions: Vec<Partition>,
    },
    /// Leaders, ISRs or replicas of one topic's partitions changed.
    #[serde(rename_all = "camelCase")]
    PartitionsChanged {
        /// The topic name.
        topic_name: TopicName,
        /// The topic id.
        topic_id: TopicId,
        /// The new state of each changed partition.
        partitions: Vec<Partition>,
    },
    /// A topic was deleted. Brokers delete data only after they receive this event.
    #[serde(rename_all = "camelCase")]
    TopicDeleted {
        /// The topic name.
        topic_name: TopicName,
        /// The topic id.
        topic_id: TopicId,
        /// The time until which the topic can be restored, in Unix milliseconds, or `None` if it
        /// cannot be restored. Brokers keep its data until it is purged.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        restorable_until_ms: Option<u64>,
    },
    /// A deleted topic can no longer be restored. Brokers delete its data.
    #[serde(rename_all = "camelCase")]
    TopicPurged {
        /// The topic's name when it was deleted. Another topic may have that name now.
        topic_name: TopicName,
        /// The topic id.
        topic_id: TopicId,
    },
    /// A broker registered or updated its registration.
    #[serde(rename_all = "camelCase")]
    BrokerRegistered {
        /// The broker after the registration.
        broker: Broker,
    },
    /// The status of a broker changed.
    #[serde(rename_all = "camelCase")]
    BrokerStatusChanged {
        /// The broker id.
        broker_id: BrokerId,
        /// The broker epoch.
        broker_epoch: BrokerEpoch,
        /// The new status.
        status: BrokerStatus,
    },
    /// A broker was demoted or restored.
    #[serde(rename_all = "camelCase")]
    BrokerDemotionChanged {
        /// The broker id.
        broker_id: BrokerId,
        /// The broker epoch.
        broker_epoch: BrokerEpoch,
        /// The decision with its evidence, or `None` if the broker was restored.
        demotion: Option<Demotion>,
    },
    /// Broker settings changed.
    #[serde(rename_all = "camelCase")]
    BrokerConfigsChanged {
        /// The broker id, or `None` for the cluster-wide settings.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        broker_id: Option<BrokerId>,
        /// The complete per-broker or cluster-wide settings after the change.
        configs: BTreeMap<String, String>,
    },
    /// The settings of a group changed.
    #[serde(rename_all = "camelCase")]
    GroupConfigsChanged {
        /// The group id.
        group_id: String,
        /// All settings of the group after the change.
        configs: BTreeMap<String, String>,
    },
    /// ACLs were added or removed.
    #[serde(rename_all = "camelCase")]
    AclsChanged {
        /// The new ACLs.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        added: Vec<AclBinding>,
        /// The deleted ACLs.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        removed: Vec<AclBinding>,
    },
    /// The credentials of a user changed.
    #[serde(rename_all = "camelCase")]
    UserChanged {
        /// The user.
        name: PrincipalName,
        /// All credentials of the user after the change. If none are left, the user was deleted.
        #[schema(value_type = Object)]
        user: User,
    },
    /// The secret for logins of unknown users was created.
    #[serde(rename_all = "camelCase")]
    DecoyKeyCreated {
        /// The secret.
        #[serde(default, skip_serializing_if = "DecoyKey::is_empty")]
        #[schema(ignore)]
        secret: DecoyKey,
    },
    /// The quotas of a user, a client id or an address changed.
    #[serde(rename_all = "camelCase")]
    QuotasChanged {
        /// The clients to which the quotas apply.
        entity: QuotaEntity,
        /// All quotas of the entity after the change.
        #[schema(value_type = BTreeMap<String, f64>)]
        limits: QuotaLimits,
    },
    /// A broker was removed, together with its settings.
    #[serde(rename_all = "camelCase")]
    BrokerRemoved {
        /// The broker id.
        broker_id: BrokerId,
    },
    /// A block of producer ids was allocated.
    #[serde(rename_all = "camelCase")]
    ProducerIdsAllocated {
        /// The broker that got the block.
        broker_id: BrokerId,
        /// The first id that is still free, which starts the next block (KAFKA-15552).
        next_producer_id: i64,
    },
    /// The quorum got its id, before the first broker with a data directory registered.
    #[serde(rename_all = "camelCase")]
    QuorumIdAssigned {
        /// The id.
        quorum_id: QuorumId,
    },
    /// The feature level was raised.
    #[serde(rename_all = "camelCase")]
    FeatureLevelChanged {
        /// The new feature level.
        level: u16,
    },
}

impl Event {
    /// Returns the event without secrets, for readers other than brokers.
    #[must_use]
    pub fn without_secrets(self: Arc<Self>) -> Arc<Self> {
        match &*self {
            Self::UserChanged { name, user } => {
                Arc::new(Self::UserChanged { name: name.clone(), user: user.without_secrets() })
            }
            Self::DecoyKeyCreated { .. } => Arc::new(Self::DecoyKeyCreated { secret: DecoyKey::default() }),
            _ => self,
        }
    }
}
