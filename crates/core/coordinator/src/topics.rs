//! The cluster's topics, with the properties that groups need.

use std::collections::{BTreeMap, BTreeSet};

use common::{CollectTree, CowMap, Fnv1a, TopicId, TopicName};

/// A topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicInfo {
    pub id: TopicId,
    pub partitions: i32,
}

/// All topics at one point in time. All coordinators of a broker share one instance. Clones
/// share the topics that do not change.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Topics {
    by_name: CowMap<TopicName, TopicInfo>,
    by_id: CowMap<TopicId, TopicName>,
    /// Deleted topics that can be restored, and whose names are not in use. Committed offsets are
    /// kept for them.
    restorable: BTreeMap<TopicName, TopicId>,
    /// All deleted topics that can be restored.
    deleted: BTreeMap<TopicId, TopicName>,
}

impl Eq for Topics {}

impl Topics {
    /// Returns the topics without the deleted ones.
    #[must_use]
    pub fn without_restorable(&self) -> Self {
        Self { by_name: self.by_name.clone(), by_id: self.by_id.clone(), ..Self::default() }
    }

    /// Adds a topic, or replaces the topic with this name.
    pub fn insert(&mut self, name: TopicName, info: TopicInfo) {
        self.remove(name.as_str());
        self.by_id.insert(info.id, name.clone());
        self.by_name.insert(name, info);
    }

    pub fn remove(&mut self, name: &str) {
        if let Some(info) = self.by_name.remove(name) {
            self.by_id.remove(&info.id);
        }
    }

    /// Adds a deleted topic that can be restored. If no live topic has the name, the last deleted
    /// one owns its offsets.
    pub fn insert_restorable(&mut self, name: TopicName, id: TopicId) {
        self.deleted.insert(id, name.clone());
        if !self.by_name.contains_key(&name) {
            self.restorable.insert(name, id);
        }
    }

    /// Returns the id of the topic to which the offsets for this name belong.
    pub(crate) fn owner_of_offsets(&self, name: &str) -> Option<TopicId> {
        self.get(name).map(|info| info.id).or_else(|| self.restorable.get(name).copied())
    }

    pub fn get(&self, name: &str) -> Option<TopicInfo> {
        self.by_name.get(name).copied()
    }

    pub fn name_of(&self, id: TopicId) -> Option<&TopicName> {
        self.by_id.get(&id)
    }

    /// Returns the name of a topic that exists or can be restored.
    pub(crate) fn name_of_records(&self, id: TopicId) -> Option<&TopicName> {
        self.by_id.get(&id).or_else(|| self.deleted.get(&id))
    }

    /// Whether a topic's records still exist: it was not deleted, or it can be restored.
    pub fn has_records(&self, id: TopicId) -> bool {
        self.name_of_records(id).is_some()
    }

    /// Whether a deleted topic was restored or purged in `later`.
    pub(crate) fn has_restored_or_purged(&self, later: &Self) -> bool {
        self.deleted.keys().any(|id| !later.deleted.contains_key(id))
    }

    /// Returns the deleted topics that exist in `later`.
    pub(crate) fn restored_in(&self, later: &Self) -> impl Iterator<Item = TopicId> {
        self.deleted.keys().copied().filter(|id| later.by_id.get(id).is_some())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_name.is_empty() && self.restorable.is_empty()
    }

    /// The topic names that, in `later`, refer to a different topic or to none.
    pub(crate) fn deleted_in(&self, later: &Self) -> BTreeSet<&TopicName> {
        let changed = self.by_name.unshared_with(&later.by_name).map(|(name, _)| name);
        let names = changed.chain(self.restorable.keys());
        let is_gone =
            |name: &&TopicName| later.owner_of_offsets(name.as_str()) != self.owner_of_offsets(name.as_str());
        names.filter(is_gone).collect_tree()
    }

    /// A hash that changes when one of the named topics is created, deleted or changed.
    pub(crate) fn hash<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> i64 {
        let existing = names.into_iter().filter_map(|name| Some((name, self.get(name)?)));
        let hash = existing.fold(Fnv1a::default(), |hash, (name, info)| {
            hash.bytes(name.as_bytes()).bytes(info.id.0.as_bytes()).bytes(&info.partitions.to_be_bytes())
        });
        hash.value().cast_signed()
    }

    /// All topics, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&TopicName, TopicInfo)> {
        self.by_name.iter().map(|(name, info)| (name, *info))
    }
}

impl FromIterator<(TopicName, TopicInfo)> for Topics {
    fn from_iter<I: IntoIterator<Item = (TopicName, TopicInfo)>>(topics: I) -> Self {
        let mut all = Self::default();
        for (name, info) in topics {
            all.insert(name, info);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn deleted_topics_have_records_even_if_their_name_is_in_use() {
        let [deleted, other] = [1, 2].map(|id| TopicId(Uuid::from_u128(id)));
        let name = || TopicName::new("orders").unwrap();
        let mut topics = Topics::default();
        topics.insert_restorable(name(), deleted);
        assert!(topics.has_records(deleted) && topics.name_of(deleted).is_none());
        let mut topics = Topics::from_iter([(name(), TopicInfo { id: other, partitions: 1 })]);
        topics.insert_restorable(name(), deleted);
        assert!(topics.has_records(other) && topics.has_records(deleted));
        assert_eq!(topics.owner_of_offsets("orders"), Some(other));
    }
}
