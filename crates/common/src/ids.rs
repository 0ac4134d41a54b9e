//! Identifiers. Each one has its own type, so a broker id cannot be passed as a node id. In JSON,
//! they are plain numbers or strings.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

macro_rules! number_id {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
        #[serde(transparent)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        impl std::str::FromStr for $name {
            type Err = std::num::ParseIntError;

            fn from_str(s: &str) -> Result<Self, Self::Err> {
                s.parse().map(Self)
            }
        }
    };
}

macro_rules! uuid_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
        #[serde(transparent)]
        pub struct $name(pub Uuid);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        impl std::str::FromStr for $name {
            type Err = uuid::Error;

            fn from_str(s: &str) -> Result<Self, Self::Err> {
                s.parse().map(Self)
            }
        }
    };
}

number_id!(
    /// The id of a metadata node, as in `services.json`. The id of a removed node is never reused.
    NodeId(u64)
);
number_id!(
    /// The id of a broker, as in Kafka's protocol. Never negative.
    BrokerId(i32)
);
number_id!(
    /// The epoch of a broker's registration. Each registration has a higher epoch, and requests
    /// with an older epoch are rejected (KIP-631).
    BrokerEpoch(i64)
);
number_id!(
    /// The id of a schema within its context of the registry, from 1. It is never reused.
    SchemaId(i32)
);
uuid_id!(
    /// The id of a schema in all contexts and registries: a hash of its content.
    SchemaGuid
);
number_id!(
    /// The index of a partition within its topic, from 0.
    PartitionId(i32)
);
number_id!(
    /// The leader epoch of a partition. Increases with each new leader (KIP-101).
    LeaderEpoch(i32)
);
number_id!(
    /// The epoch of a partition. Increases when its leader, ISR or replicas change (KIP-497).
    PartitionEpoch(i32)
);
number_id!(
    /// The Raft index of the last command that changed the metadata. 0 if nothing has changed yet.
    MetadataVersion(u64)
);
number_id!(
    /// A revision of the key-value store: the Raft index of a change. 0 stands for the empty store,
    /// and for a key that does not exist.
    Revision(u64)
);
number_id!(
    /// A Raft term.
    Term(u64)
);
uuid_id!(
    /// The id of a topic. A topic that is deleted and created again gets a new id (KIP-516).
    TopicId
);
uuid_id!(
    /// The id of one run of a broker process. Chosen when the process starts.
    IncarnationId
);

uuid_id!(
    /// The id of a broker's data directory, chosen when the directory is created. It changes if the
    /// disk of a broker is wiped or replaced (KIP-858).
    DirectoryId
);
uuid_id!(
    /// The id of a key-value store session. Chosen when the session starts.
    SessionId
);
uuid_id!(
    /// A random id that a broker writes to its data directory at each start. The controllers
    /// remember the last one, so they recognize an older copy of the directory.
    DirectoryStamp
);
uuid_id!(
    /// The random id of a metadata quorum. It distinguishes quorums with the same cluster id, and
    /// stays the same when members are replaced or the metadata is recovered.
    QuorumId
);

impl From<u64> for NodeId {
    fn from(id: u64) -> Self {
        Self(id)
    }
}

impl LeaderEpoch {
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl PartitionEpoch {
    /// Returns the epoch after the next change.
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// The id of a cluster. Nodes and brokers of different clusters reject each other's requests.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
pub struct ClusterId(pub String);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
