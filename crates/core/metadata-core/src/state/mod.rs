//! The replicated state, which every metadata node holds in memory.
//!
//! Each kind of object has a file with its data and indexes. [`crate::decide`] reads them, and only
//! `crate::evolve` changes them.

mod access;
mod broker_configs;
mod brokers;
mod capacity;
mod deleted_topics;
mod features;
mod group_configs;
mod invariants;
mod owners;
mod partitions;
mod producer_ids;
mod queries;
mod requests;
mod topics;

use common::{ClusterId, MetadataVersion, QuorumId};

pub use self::{
    access::AccessControl,
    broker_configs::BrokerConfigs,
    capacity::{BrokerLoad, BrokerPool, topic_image_bytes},
    deleted_topics::{DeletedTopic, DeletedTopics, LostDisk},
    group_configs::{GroupConfigConflict, GroupConfigs},
    owners::{MetadataPool, OwnedObject},
};
pub(crate) use self::{
    brokers::Brokers,
    features::Features,
    owners::{Owners, deleted_size},
    partitions::{Delta, PartitionIndex},
    producer_ids::ProducerIds,
    requests::{RememberedRequest, Requests},
    topics::Topics,
};

/// The replicated state. Cloning it is cheap: clones share their data until one of them changes.
///
/// [`check_invariants`](Self::check_invariants) lists and checks its invariants.
#[derive(Debug, Clone)]
pub struct State {
    pub(crate) cluster_id: ClusterId,
    pub(crate) quorum_id: Option<QuorumId>,
    /// The Raft index of the last command that produced an event.
    pub(crate) version: MetadataVersion,
    pub(crate) features: Features,
    pub(crate) producer_ids: ProducerIds,
    pub(crate) brokers: Brokers,
    pub(crate) broker_configs: BrokerConfigs,
    pub(crate) group_configs: GroupConfigs,
    pub(crate) access: AccessControl,
    pub(crate) topics: Topics,
    pub(crate) deleted_topics: DeletedTopics,
    /// An index of the partitions, derived from `topics`.
    pub(crate) partitions: PartitionIndex,
    /// Changes with every command that has a request id, even if the command produces no event.
    pub(crate) requests: Requests,
    /// Like `requests`, these depend on the proposals and not only on the events.
    pub(crate) owners: Owners,
}

impl State {
    pub fn new(cluster_id: ClusterId) -> Self {
        Self {
            cluster_id,
            quorum_id: None,
            version: MetadataVersion::default(),
            features: Features::default(),
            producer_ids: ProducerIds::default(),
            brokers: Brokers::default(),
            broker_configs: BrokerConfigs::default(),
            group_configs: GroupConfigs::default(),
            access: AccessControl::default(),
            topics: Topics::default(),
            deleted_topics: DeletedTopics::default(),
            partitions: PartitionIndex::default(),
            requests: Requests::default(),
            owners: Owners::default(),
        }
    }
}
