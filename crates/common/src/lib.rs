//! The types that all crates share: identifiers, limits, and the models of topics, partitions and
//! brokers.
//!
//! | module | purpose |
//! |---|---|
//! | [`ids`], [`offset`], [`topic_name`] | identifiers, each with its own type |
//! | [`model`] | topics, partitions with their ISR, brokers |
//! | [`demotion`] | brokers that are slow or half connected |
//! | [`endpoint`] | hosts and ports, `host:port` and URLs |
//! | [`listener`] | named Kafka listeners with their advertised addresses |
//! | [`principal`] | users |
//! | [`schemas`] | ids, formats and compatibility of schemas |
//! | [`client_network`](fn@client_network) | the network of a client, for limits |
//! | [`Now`], [`Token`], [`calls!`] | the time and the requests of a replicated state machine |
//! | [`pool`] | fair shares of memory |
//! | [`limits`] | the limits of a cluster |
//! | [`back_off`] | the growing pause between retries |
//! | [`error_text`] | an error with its causes |
//! | [`text`] | numbers with their nouns, for messages |
//! | [`CowMap`] | an ordered map that is cheap to clone |
//! | [`CollectTree`] | `collect` for B-trees that is cheaper to compile |
//! | [`JsonTree`] | untrusted JSON of any shape |
//! | [`node_name`] | the identity of a process in its certificate |
//! | [`broker_key`], [`process_secret`] | proofs that a request comes from a broker or process |
//! | [`Fnv1a`], [`SplitMix64`] | a stable hash, random numbers from a seed |
//! | [`mutant`], [`fault_point`] | known bugs and rare events for the simulation |
//!
//! This crate does not perform I/O and reads neither clocks nor random numbers. A type moves here
//! when a second crate needs it. A type that only one component uses stays in that component's
//! crate.

pub mod back_off;
pub mod broker_key;
mod calls;
mod client_network;
mod collect_tree;
mod cow_map;
pub mod demotion;
mod departure;
pub mod endpoint;
pub mod error_text;
pub mod fault_point;
mod fnv1a;
mod hex_text;
pub mod ids;
mod json_tree;
pub mod limits;
pub mod listener;
pub mod model;
pub mod mutant;
pub mod node_name;
mod now;
pub mod offset;
pub mod pool;
pub mod principal;
pub mod process_secret;
pub mod schemas;
mod split_mix64;
mod string_id;
pub mod text;
pub mod topic_name;
mod topic_summary;

pub use back_off::BackOff;
pub use broker_key::{Audience, BrokerKey, BrokerProof, BrokerPublicKey, ProvenBroker, VerifiedProofs};
pub use calls::Token;
pub use client_network::client_network;
pub use collect_tree::CollectTree;
pub use cow_map::CowMap;
pub use demotion::{Demotion, DemotionCause, Impairment};
pub use departure::DepartureReason;
pub use endpoint::Endpoint;
pub use fault_point::FaultPoint;
pub use fnv1a::Fnv1a;
pub use ids::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, DirectoryStamp, IncarnationId, LeaderEpoch,
    MetadataVersion, NodeId, PartitionEpoch, PartitionId, QuorumId, Revision, SchemaGuid, SchemaId,
    SessionId, Term, TopicId,
};
pub use json_tree::JsonTree;
pub use listener::{Listener, ListenerName, SecurityProtocol};
pub use model::{
    Broker, BrokerCapacity, BrokerStatus, CommitPoint, MinInsyncReplicas, Partition, Reassignment,
    TierPointer, TierRecovery, Topic,
};
pub use mutant::Mutant;
pub use node_name::{CertificateHolder, CertificateName, ClusterMember, NodeName};
pub use now::Now;
pub use offset::Offset;
pub use principal::{Principal, PrincipalName};
pub use process_secret::{ProcessSecret, SecretDigest};
pub use split_mix64::SplitMix64;
pub use topic_name::TopicName;
pub use topic_summary::TopicSummary;
