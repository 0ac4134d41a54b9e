//! The owners of topics and of the settings of groups, and their shares of the cluster's limits.
//!
//! An object belongs to the sender that last created, enlarged or deleted it. Owners are not part
//! of events, so only the metadata nodes know them. All other objects belong to the cluster.

use common::{
    CowMap, Topic, TopicId,
    limits::{
        DELETED_PARTITIONS_MAX, DELETED_TOPICS_MAX, GROUPS_WITH_CONFIGS_MAX, PARTITIONS_MAX, TOPICS_MAX,
    },
    pool::{Owner, PoolUsage, Shares},
};
use serde::{Deserialize, Serialize};

use super::State;
use crate::{
    Allowance, Event, Rejection, Sender,
    digest::Digest,
    sender::{FullShare, is_cluster},
};

/// The estimated memory of a partition, in bytes.
pub(super) const PARTITION_BYTES: usize = 128;

/// The estimated memory of a topic without its partitions, or of the settings of a group.
const OBJECT_BYTES: usize = 512;

/// An object that has an owner.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum OwnedObject {
    /// A topic that exists or can be restored.
    Topic(TopicId),
    /// The settings of the group with this id.
    GroupConfigs(String),
}

/// A limit of the cluster that users share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MetadataPool {
    /// The number of topics.
    Topics,
    /// The number of partitions.
    Partitions,
    /// The number of groups with their own settings.
    GroupConfigs,
    /// The partitions of the topics that can be restored.
    DeletedTopics,
}

impl MetadataPool {
    /// All pools.
    pub const ALL: [Self; 4] = [Self::Topics, Self::Partitions, Self::GroupConfigs, Self::DeletedTopics];

    /// The name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Topics => "topics",
            Self::Partitions => "partitions",
            Self::GroupConfigs => "group_settings",
            Self::DeletedTopics => "deleted_topics",
        }
    }

    /// Whether a command was rejected because its sender's share of this pool is full.
    pub fn has_caused(self, rejection: &Rejection) -> bool {
        matches!(rejection, Rejection::LimitExceeded { what, .. } if what == self.description())
    }

    fn description(self) -> &'static str {
        match self {
            Self::Topics => "topics in your share of the cluster (delete some first)",
            Self::Partitions => "partitions in your share of the cluster (delete topics first)",
            Self::GroupConfigs => "groups with their own settings in your share (remove settings first)",
            Self::DeletedTopics => {
                "partitions of deleted topics in your share while `log.cleanup.paused` is set (an \
                 administrator can purge some with `dmq topic delete ID --purge`)"
            }
        }
    }

    fn max(self) -> usize {
        match self {
            Self::Topics => TOPICS_MAX,
            Self::Partitions => PARTITIONS_MAX,
            Self::GroupConfigs => GROUPS_WITH_CONFIGS_MAX,
            Self::DeletedTopics => DELETED_PARTITIONS_MAX,
        }
    }

    /// Checks that the sender's share can grow. Administrators can reach the limits themselves, so
    /// that they can restore the backup of several users.
    pub(crate) fn check_growth(
        self,
        sender: &Sender,
        shares: &Shares,
        growth: usize,
    ) -> Result<(), Rejection> {
        if sender.allowance != Allowance::Share {
            return Ok(());
        }
        sender.check_growth(shares, growth, self.max()).map_err(|FullShare { value, bound }| {
            let what = self.description().to_owned();
            Rejection::LimitExceeded { what, value: value as u64, bound: bound as u64 }
        })
    }
}

/// Returns the part of [`MetadataPool::DeletedTopics`] that a topic takes. A small topic counts as
/// its part of the limit on topics.
pub(crate) fn deleted_size(topic: &Topic) -> usize {
    topic.partitions.len().max(DELETED_PARTITIONS_MAX / DELETED_TOPICS_MAX)
}

/// The parts of the pools that an object takes. Deleted topics have none, because they are few
/// enough to be counted on demand.
type Amounts = Vec<(MetadataPool, usize)>;

fn topic_amounts(partitions: usize) -> Amounts {
    vec![(MetadataPool::Topics, 1), (MetadataPool::Partitions, partitions)]
}

/// The objects that do not belong to the cluster.
#[derive(Debug, Clone, Default)]
pub(crate) struct Owners {
    objects: CowMap<OwnedObject, (Owner, Amounts)>,
    shares: CowMap<MetadataPool, Shares>,
    /// The sum of the digests of all objects with their owners.
    digest: u64,
}

impl Owners {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&OwnedObject, &Owner)> {
        self.objects.iter().map(|(object, (owner, _))| (object, owner))
    }

    /// Returns `None` if all objects belong to the cluster.
    pub(crate) fn digest(&self) -> Option<u64> {
        (!self.objects.is_empty()).then_some(self.digest)
    }

    pub(crate) fn of_topic(&self, id: TopicId) -> Owner {
        self.objects.get(&OwnedObject::Topic(id)).map(|(owner, _)| owner.clone()).unwrap_or_default()
    }

    /// Assigns an object to `owner`, or removes it if it has no amounts.
    pub(crate) fn set(&mut self, object: OwnedObject, owner: &Owner, amounts: Option<Amounts>) {
        if let Some((former, amounts)) = self.objects.remove(&object) {
            self.digest = self.digest.wrapping_sub(digest(&object, &former));
            self.change_shares(&former, &amounts, Shares::refund);
        }
        if let Some(amounts) = amounts.filter(|_| !is_cluster(owner)) {
            self.digest = self.digest.wrapping_add(digest(&object, owner));
            self.change_shares(owner, &amounts, Shares::charge);
            self.objects.insert(object, (owner.clone(), amounts));
        }
    }

    fn change_shares(&mut self, owner: &Owner, amounts: &Amounts, change: fn(&mut Shares, &Owner, usize)) {
        for (pool, amount) in amounts {
            let mut shares = self.shares.remove(pool).unwrap_or_default();
            change(&mut shares, owner, *amount);
            self.shares.insert(*pool, shares);
        }
    }

    /// Returns how much of a pool `owner` is charged for an object.
    fn held(&self, object: &OwnedObject, owner: &Owner, pool: MetadataPool) -> usize {
        let amounts = self.objects.get(object).filter(|(it, _)| it == owner).map(|(_, amounts)| amounts);
        amounts.into_iter().flatten().find(|(it, _)| *it == pool).map_or(0, |(_, amount)| *amount)
    }
}

fn digest(object: &OwnedObject, owner: &Owner) -> u64 {
    let hash = match object {
        OwnedObject::Topic(id) => Digest::new(30).bytes(id.0.as_bytes()),
        OwnedObject::GroupConfigs(id) => Digest::new(31).bytes(id.as_bytes()),
    };
    hash.owner(owner).finish()
}

impl State {
    /// Returns the usage of a pool, with estimated sizes.
    pub fn pool_usage(&self, pool: MetadataPool) -> PoolUsage {
        let unit_bytes = match pool {
            MetadataPool::Topics | MetadataPool::GroupConfigs => OBJECT_BYTES,
            MetadataPool::Partitions | MetadataPool::DeletedTopics => PARTITION_BYTES,
        };
        let usage = self.shares(pool).usage(pool.max());
        PoolUsage {
            bytes: usage.bytes * unit_bytes,
            max_bytes: usage.max_bytes * unit_bytes,
            largest_share_bytes: usage.largest_share_bytes * unit_bytes,
            ..usage
        }
    }

    /// Returns the memory of the remembered idempotency keys.
    pub fn request_usage(&self) -> PoolUsage {
        self.requests.usage()
    }

    /// Returns the shares of a pool, including that of the cluster.
    pub(crate) fn shares(&self, pool: MetadataPool) -> Shares {
        let mut shares = self.owners.shares.get(&pool).cloned().unwrap_or_default();
        let total = match pool {
            MetadataPool::Topics => self.topic_count(),
            MetadataPool::Partitions => self.total_partitions(),
            MetadataPool::GroupConfigs => self.group_configs.len(),
            MetadataPool::DeletedTopics => {
                for topic in self.deleted_topics.iter().map(|deleted| &deleted.topic) {
                    shares.charge(&self.owners.of_topic(topic.topic_id), deleted_size(topic));
                }
                return shares;
            }
        };
        shares.charge(&Owner::Cluster, total.saturating_sub(shares.used()));
        shares
    }

    /// Checks that the objects which `events` create or enlarge fit into the sender's shares.
    pub(crate) fn check_shares(&self, sender: &Sender, events: &[Event]) -> Result<(), Rejection> {
        for (object, amounts) in events.iter().filter_map(|event| self.owner_change(event)) {
            for (pool, amount) in amounts.into_iter().flatten() {
                let growth = amount.saturating_sub(self.owners.held(&object, &sender.owner, pool));
                pool.check_growth(sender, &self.shares(pool), growth)?;
            }
        }
        Ok(())
    }

    /// Returns the object that an event assigns to its sender, with its new amounts. They are
    /// `None` if the object ceases to exist. The event must not have been applied yet.
    pub(crate) fn owner_change(&self, event: &Event) -> Option<(OwnedObject, Option<Amounts>)> {
        let (topic_id, amounts) = match event {
            Event::TopicCreated { topic } => (topic.topic_id, Some(topic_amounts(topic.partitions.len()))),
            Event::PartitionsAdded { topic_id, partitions, .. } => {
                let before = self.topic_by_id(*topic_id)?.partitions.len();
                (*topic_id, Some(topic_amounts(before + partitions.len())))
            }
            Event::TopicDeleted { topic_id, restorable_until_ms, .. } => {
                (*topic_id, restorable_until_ms.map(|_| Amounts::new()))
            }
            Event::TopicPurged { topic_id, .. } => (*topic_id, None),
            Event::GroupConfigsChanged { group_id, configs }
                if configs.is_empty() || self.group_configs.get(group_id).is_none() =>
            {
                let amounts = (!configs.is_empty()).then(|| vec![(MetadataPool::GroupConfigs, 1)]);
                return Some((OwnedObject::GroupConfigs(group_id.clone()), amounts));
            }
            _ => return None,
        };
        Some((OwnedObject::Topic(topic_id), amounts))
    }

    /// Assigns an object of a snapshot to its owner. The object must have been restored.
    pub(crate) fn restore_owner(&mut self, object: OwnedObject, owner: &Owner) {
        let amounts = match &object {
            OwnedObject::Topic(id) => {
                self.topic_by_id(*id).map(|topic| topic_amounts(topic.partitions.len())).unwrap_or_default()
            }
            OwnedObject::GroupConfigs(_) => vec![(MetadataPool::GroupConfigs, 1)],
        };
        self.owners.set(object, owner, Some(amounts));
    }
}
