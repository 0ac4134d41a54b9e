//! The owners of topics and of the settings of groups, and their shares of the cluster's limits.
//!
//! An object belongs to the sender that last created, enlarged or deleted it. Owners are not part
//! of events, so only the metadata nodes know them. All other objects belong to the cluster.

use common::{
    BrokerId, CowMap, Partition, Topic, TopicId,
    limits::{
        DELETED_PARTITIONS_MAX, DELETED_TOPICS_MAX, GROUPS_WITH_CONFIGS_MAX, PARTITIONS_MAX, TOPICS_MAX,
    },
    pool::{Owner, PoolUsage, Shares},
};
use serde::{Deserialize, Serialize};

use super::{
    State,
    capacity::{image_amounts, replica_amounts, settings_bytes},
};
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
    Topics,
    Partitions,
    /// The number of groups with their own settings.
    GroupConfigs,
    /// The partitions of the topics that can be restored.
    DeletedTopics,
}

impl MetadataPool {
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

/// A quantity that is counted for each owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resource {
    /// A limit of the cluster.
    Pool(MetadataPool),
    /// The memory of topics and partitions in the image of each broker.
    ImageBytes,
    /// The memory of large settings of topics in that image.
    SettingsBytes,
    /// The replicas on a broker.
    Replicas(BrokerId),
}

/// The resources that an object takes.
pub(super) type Amounts = Vec<(Resource, usize)>;

fn topic_amounts(partitions: usize) -> Vec<(MetadataPool, usize)> {
    vec![(MetadataPool::Topics, 1), (MetadataPool::Partitions, partitions)]
}

/// The objects that do not belong to the cluster.
#[derive(Debug, Clone, Default)]
pub(crate) struct Owners {
    objects: CowMap<OwnedObject, (Owner, Amounts)>,
    shares: CowMap<Resource, Shares>,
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
    fn set(&mut self, object: OwnedObject, owner: &Owner, amounts: Option<Amounts>) {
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
        for (resource, amount) in amounts.iter().filter(|(_, amount)| *amount > 0) {
            let mut shares = self.shares.remove(resource).unwrap_or_default();
            change(&mut shares, owner, *amount);
            if shares.used() > 0 {
                self.shares.insert(*resource, shares);
            }
        }
    }

    pub(super) fn used(&self, resource: Resource) -> usize {
        self.shares.get(&resource).map_or(0, Shares::used)
    }

    pub(super) fn held(&self, owner: &Owner, resource: Resource) -> usize {
        self.shares.get(&resource).map_or(0, |shares| shares.held(owner))
    }

    pub(super) fn holders(&self, resource: Resource) -> impl Iterator<Item = &Owner> {
        self.shares.get(&resource).into_iter().flat_map(Shares::owners)
    }

    /// Returns how much of a pool `owner` is charged for an object.
    fn held_for(&self, object: &OwnedObject, owner: &Owner, pool: MetadataPool) -> usize {
        let amounts = self.objects.get(object).filter(|(it, _)| it == owner).map(|(_, amounts)| amounts);
        amounts
            .into_iter()
            .flatten()
            .find(|(it, _)| *it == Resource::Pool(pool))
            .map_or(0, |(_, amount)| *amount)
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
        let mut shares = self.owners.shares.get(&Resource::Pool(pool)).cloned().unwrap_or_default();
        let total = match pool {
            MetadataPool::Topics => self.topic_count(),
            MetadataPool::Partitions => self.total_partitions(),
            MetadataPool::GroupConfigs => self.group_configs.len(),
            MetadataPool::DeletedTopics => self.deleted_topics.iter().map(|it| deleted_size(&it.topic)).sum(),
        };
        shares.charge(&Owner::Cluster, total.saturating_sub(shares.used()));
        shares
    }

    /// Checks that the objects which `events` create or enlarge fit into the sender's shares.
    pub(crate) fn check_shares(&self, sender: &Sender, events: &[Event]) -> Result<(), Rejection> {
        for (object, amounts) in events.iter().filter_map(|event| self.claim(event)) {
            for (pool, amount) in amounts {
                let growth = amount.saturating_sub(self.owners.held_for(&object, &sender.owner, pool));
                pool.check_growth(sender, &self.shares(pool), growth)?;
            }
        }
        Ok(())
    }

    /// Returns the object that an event assigns to its sender, with its new parts of the pools.
    fn claim(&self, event: &Event) -> Option<(OwnedObject, Vec<(MetadataPool, usize)>)> {
        let (topic_id, amounts) = match event {
            Event::TopicCreated { topic } => (topic.topic_id, topic_amounts(topic.partitions.len())),
            Event::PartitionsAdded { topic_id, partitions, .. } => {
                let before = self.topic_by_id(*topic_id)?.partitions.len();
                (*topic_id, topic_amounts(before + partitions.len()))
            }
            Event::TopicConfigsChanged { topic_id, configs, .. } => {
                let topic = self.topic_by_id(*topic_id)?;
                if settings_bytes(configs) <= settings_bytes(&topic.configs) {
                    return None;
                }
                (*topic_id, topic_amounts(topic.partitions.len()))
            }
            Event::TopicDeleted { topic_id, .. } | Event::TopicPurged { topic_id, .. } => {
                (*topic_id, Vec::new())
            }
            Event::GroupConfigsChanged { group_id, configs }
                if configs.is_empty() || self.group_configs.get(group_id).is_none() =>
            {
                let amounts = vec![(MetadataPool::GroupConfigs, usize::from(!configs.is_empty()))];
                return Some((OwnedObject::GroupConfigs(group_id.clone()), amounts));
            }
            _ => return None,
        };
        Some((OwnedObject::Topic(topic_id), amounts))
    }

    /// Returns the object whose size or owner an event changes, with its next owner. The event must
    /// not have been applied yet.
    pub(crate) fn owner_change(&self, sender: &Sender, event: &Event) -> Option<(OwnedObject, Owner)> {
        if let Some((object, _)) = self.claim(event) {
            return Some((object, sender.owner.clone()));
        }
        let resized = match event {
            Event::TopicConfigsChanged { topic_id, .. } => *topic_id,
            Event::PartitionsChanged { topic_id, partitions, .. } => {
                let topic = self.topic_by_id(*topic_id)?;
                let has_moved = |after: &Partition| {
                    let before =
                        usize::try_from(after.id.0).ok().and_then(|index| topic.partitions.get(index));
                    before.is_none_or(|before| before.replicas != after.replicas)
                };
                partitions.iter().any(has_moved).then_some(*topic_id)?
            }
            _ => return None,
        };
        Some((OwnedObject::Topic(resized), self.owners.of_topic(resized)))
    }

    /// Charges `owner` for the current size of an object, or forgets an object that is gone.
    pub(crate) fn charge_owner(&mut self, object: OwnedObject, owner: &Owner) {
        let amounts = self.measure(&object);
        self.owners.set(object, owner, amounts);
    }

    /// Assigns an object of a snapshot to its owner. The object must have been restored.
    pub(crate) fn restore_owner(&mut self, object: OwnedObject, owner: &Owner) {
        let amounts = self.measure(&object).unwrap_or_default();
        self.owners.set(object, owner, Some(amounts));
    }

    fn measure(&self, object: &OwnedObject) -> Option<Amounts> {
        match object {
            OwnedObject::Topic(id) => {
                let Some(topic) = self.topic_by_id(*id) else {
                    let topic = &self.deleted_topics.get(*id)?.topic;
                    let mut amounts = image_amounts(topic);
                    amounts.push((Resource::Pool(MetadataPool::DeletedTopics), deleted_size(topic)));
                    return Some(amounts);
                };
                let pools = topic_amounts(topic.partitions.len()).into_iter();
                let pools = pools.map(|(pool, amount)| (Resource::Pool(pool), amount));
                Some(pools.chain(image_amounts(topic)).chain(replica_amounts(topic)).collect())
            }
            OwnedObject::GroupConfigs(id) => {
                self.group_configs.get(id).map(|_| vec![(Resource::Pool(MetadataPool::GroupConfigs), 1)])
            }
        }
    }
}
