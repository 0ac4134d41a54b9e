//! Copies the offsets of groups to one of the two clusters.
//!
//! A group can start using the receiving cluster at any time, and its offsets there must then be
//! left alone. The mirror detects this when the group's offset differs from the last one that the
//! mirror wrote. The written offsets are kept in the key-value store, where all of a mirror's
//! processes can see them. For a switch back, the promotion stores the source's offsets instead.

use std::collections::{BTreeMap, BTreeSet};

use backup::cut::Source;
use common::{Offset, PartitionId, Revision};
use futures_util::{StreamExt as _, TryStreamExt as _, future::join_all, stream};
use kafka_client::{
    Cluster, ClusterError, CommittedOffset, CommittedOffsets, ErrorCode, RequestError, TopicPartition,
};
use sha2::{Digest as _, Sha256};

use crate::{
    Mirror, MirrorError,
    feature::{Features, GroupType, group_types},
    offsets::LogEnds,
    store::{Side, Stored, WrittenOffsets},
};

/// The number of groups whose offsets are written concurrently.
const CONCURRENT_REQUESTS: usize = 16;

/// The maximum number of partitions in a [`WrittenOffsets`], which must fit in a single store
/// value.
const RANGE_PARTITIONS: i32 = 1_000;

/// The offsets that the mirror has written, keyed by group and partition range.
type KnownOffsets = BTreeMap<String, Stored<WrittenOffsets>>;

/// The result of a copy.
#[derive(Debug, Default)]
pub(crate) struct CopiedGroups {
    /// The number of groups whose offsets are copied.
    pub(crate) copied: usize,
    /// The groups that use the receiving cluster, or have used it, and keep their offsets there.
    pub(crate) skipped: BTreeSet<String>,
    /// The groups that the receiving cluster does not support, with their types.
    pub(crate) unsupported: BTreeMap<String, &'static str>,
    /// The groups whose offsets the source has refused, with the reasons.
    pub(crate) refused: BTreeMap<String, String>,
}

/// Copies the offsets of all groups that are not already using the receiving cluster.
#[derive(Debug)]
pub(crate) struct GroupCopier<'a> {
    copiers: Vec<OffsetCopier<'a>>,
}

impl<'a> GroupCopier<'a> {
    /// `side` is the cluster that receives the offsets.
    pub(crate) fn new(features: Features<'a>, mirror: &'a Mirror, side: Side) -> Self {
        let copier = |kind| OffsetCopier {
            mirror,
            kind,
            side,
            is_dry_run: false,
            skips_unavailable: false,
            known: None,
            copied: BTreeMap::new(),
        };
        let kinds = [GroupKind::Consumer].into_iter().chain(group_types(features).map(GroupKind::Feature));
        Self { copiers: kinds.map(copier).collect() }
    }

    /// Makes [`copy`](Self::copy) change nothing.
    pub(crate) fn dry_run(mut self) -> Self {
        for copier in &mut self.copiers {
            copier.is_dry_run = true;
        }
        self
    }

    /// Makes [`copy`](Self::copy) omit groups that have no coordinator, instead of failing.
    pub(crate) fn skip_unavailable(mut self) -> Self {
        for copier in &mut self.copiers {
            copier.skips_unavailable = true;
        }
        self
    }

    /// Writes the offsets that have changed since the last call. `translate` maps a group's offsets
    /// to their equivalents in the receiving cluster. If that cluster rejects a group, the
    /// remaining groups are still copied. Only a rejection by this cluster is an error.
    pub(crate) async fn copy(
        &mut self,
        translate: &dyn Fn(CommittedOffsets) -> CommittedOffsets,
    ) -> Result<CopiedGroups, MirrorError> {
        let mut all = CopiedGroups::default();
        for copied in join_all(self.copiers.iter_mut().map(|copier| copier.copy(translate))).await {
            let copied = copied?;
            all.copied += copied.copied;
            all.skipped.extend(copied.skipped);
            all.unsupported.extend(copied.unsupported);
            all.refused.extend(copied.refused);
        }
        Ok(all)
    }
}

/// The type of a group. Each type has its own offset APIs.
#[derive(Debug, Clone, Copy)]
enum GroupKind<'a> {
    Consumer,
    Feature(&'a dyn GroupType),
}

/// Copies the offsets of the groups of one kind.
#[derive(Debug)]
struct OffsetCopier<'a> {
    mirror: &'a Mirror,
    kind: GroupKind<'a>,
    /// The cluster that receives the offsets.
    side: Side,
    is_dry_run: bool,
    skips_unavailable: bool,
    /// `None` before the first copy, and after an error.
    known: Option<KnownOffsets>,
    /// The most recently copied offsets.
    copied: BTreeMap<String, CommittedOffsets>,
}

/// The result for one group.
struct GroupCopy {
    /// The stored offsets of the group.
    known: KnownOffsets,
    /// Whether the group uses, or has used, the receiving cluster.
    is_skipped: bool,
}

impl<'a> OffsetCopier<'a> {
    async fn copy(
        &mut self,
        translate: &dyn Fn(CommittedOffsets) -> CommittedOffsets,
    ) -> Result<CopiedGroups, MirrorError> {
        let Mirror { name, store, source, target, .. } = self.mirror;
        let sender = if self.side == Side::Target { source } else { target };
        let groups = match self.kind {
            GroupKind::Consumer if self.skips_unavailable => {
                sender.group_offsets(sender.cluster.available_group_ids(false).await?).await?
            }
            GroupKind::Consumer => sender.group_offsets(sender.cluster.group_ids().await?).await?,
            GroupKind::Feature(kind) => kind.read_all(sender, self.skips_unavailable).await?,
        };
        let mut groups: BTreeMap<String, CommittedOffsets> =
            groups.into_iter().map(|(group, offsets)| (group, translate(offsets))).collect();
        let known = match self.known.take() {
            Some(known) => known,
            None => store.written_offsets(name, self.side).await?,
        };
        groups.retain(|_, offsets| !offsets.is_empty());
        self.copied.retain(|group, offsets| groups.get(group) == Some(&*offsets));
        self.forget_deleted_groups().await?;
        groups.retain(|group, _| !self.copied.contains_key(group));
        // A poll over REST has converted these groups here, so the source has the other type.
        let converted = if matches!(self.kind, GroupKind::Feature(_))
            && self.side == Side::Source
            && !groups.is_empty()
        {
            source.cluster.available_group_ids(false).await?
        } else {
            BTreeSet::new()
        };
        let copier = &*self;
        let before = &known;
        let copies = stream::iter(groups).map(async |(group, offsets)| {
            let kind = if converted.contains(&group) { GroupKind::Consumer } else { copier.kind };
            let copy = match copier.copy_group(&group, kind, &offsets, before).await {
                Err(error) if !error.is_refusal() && !is_unsupported(&error) => return Err(error),
                copy => copy,
            };
            Ok::<_, MirrorError>((group, offsets, copy))
        });
        let copies: Vec<_> = copies.buffer_unordered(CONCURRENT_REQUESTS).try_collect().await?;
        self.apply(known, copies)
    }

    /// Updates the cached state with the results of the groups.
    fn apply(
        &mut self,
        mut known: KnownOffsets,
        copies: Vec<(String, CommittedOffsets, Result<GroupCopy, MirrorError>)>,
    ) -> Result<CopiedGroups, MirrorError> {
        let mut skipped = BTreeSet::new();
        let mut unsupported = BTreeMap::new();
        let mut refusal = None;
        let mut refused = BTreeMap::new();
        for (group, offsets, copy) in copies {
            if let GroupKind::Feature(kind) = self.kind
                && copy.as_ref().is_err_and(is_unsupported)
            {
                unsupported.insert(group, kind.name());
                continue;
            }
            let copy = match copy {
                Ok(copy) => copy,
                Err(error) if self.side == Side::Source => {
                    refused.insert(group, error.to_string());
                    continue;
                }
                Err(error) => {
                    refusal = Some(error);
                    continue;
                }
            };
            known.extend(copy.known);
            if copy.is_skipped {
                // The next call tries again.
                skipped.insert(group);
            } else {
                self.copied.insert(group, offsets);
            }
        }
        if let Some(error) = refusal {
            return Err(error);
        }
        // A failed copy may have changed the stored offsets.
        self.known = (unsupported.is_empty() && refused.is_empty()).then_some(known);
        Ok(CopiedGroups { copied: self.copied.len(), skipped, unsupported, refused })
    }

    /// Operators delete a group in the receiving cluster to have its offsets copied again.
    async fn forget_deleted_groups(&mut self) -> Result<(), MirrorError> {
        if !self.copied.is_empty() {
            let listed = self.receiver().0.groups().await?;
            let listed: BTreeSet<_> = listed.iter().map(|group| group.group_id.as_str()).collect();
            self.copied.retain(|group, _| listed.contains(group.as_str()));
        }
        Ok(())
    }

    async fn copy_group(
        &self,
        group: &str,
        kind: GroupKind<'a>,
        offsets: &CommittedOffsets,
        before: &KnownOffsets,
    ) -> Result<GroupCopy, MirrorError> {
        let (cluster, prefix) = self.receiver();
        let current = match kind {
            GroupKind::Consumer => cluster.committed_offsets(group).await?,
            GroupKind::Feature(kind) => kind.read(cluster, group).await?,
        };
        let mut plan = GroupPlan::new(group, prefix, offsets, &current, before);
        if self.side == Side::Target {
            plan.omit_rewinds_if_used(&current);
        }
        let ranges: Vec<String> = plan.written.keys().cloned().collect();
        let known = ranges.iter().filter_map(|range| Some((range.clone(), before.get(range)?.clone())));
        let mut copy = GroupCopy { known: known.collect(), is_skipped: plan.is_used };
        if self.is_dry_run {
            return Ok(copy);
        }
        // Store the offsets before committing them, so that the next process recognizes them after
        // a crash.
        self.store_written(&mut copy.known, plan.written).await?;
        if plan.offsets.is_empty() {
            return Ok(copy);
        }
        let written = match kind {
            GroupKind::Consumer => cluster.set_committed_offsets(group, &plan.offsets).await,
            GroupKind::Feature(kind) => kind.write(cluster, group, &plan.offsets).await,
        };
        match written {
            Ok(()) => copy.known.values_mut().for_each(|stored| keep_last(&mut stored.value)),
            Err(error) if error.is_group_in_use() => {
                // Forget these offsets: if members commit the same values, they must not count as
                // the mirror's.
                let none = ranges.into_iter().map(|range| (range, WrittenOffsets::new()));
                self.store_written(&mut copy.known, none.collect()).await?;
                copy.is_skipped = true;
            }
            Err(error) => return Err(error.into()),
        }
        Ok(copy)
    }

    /// Stores the partition ranges that differ from `known`, and updates `known`.
    async fn store_written(
        &self,
        known: &mut KnownOffsets,
        written: BTreeMap<String, WrittenOffsets>,
    ) -> Result<(), MirrorError> {
        let Mirror { name, store, .. } = self.mirror;
        for (range, value) in written {
            let stored = known.get(&range);
            if stored.map_or(!value.is_empty(), |stored| stored.value != value) {
                let revision = stored.map_or(Revision(0), |stored| stored.revision);
                let revision = store.put_written_offsets(name, self.side, &range, &value, revision).await?;
                known.insert(range, Stored { value, revision });
            }
        }
        Ok(())
    }

    /// Returns the receiving cluster, and the prefix of its topic names.
    fn receiver(&self) -> (&'a Cluster, &'a str) {
        let Mirror { source, target, definition, .. } = self.mirror;
        match self.side {
            Side::Source => (&source.cluster, ""),
            Side::Target => (&target.cluster, definition.prefix.as_str()),
        }
    }
}

/// Returns the offsets of the groups of all types.
pub(crate) async fn all_offsets(
    features: Features<'_>,
    cluster: &Source,
) -> Result<BTreeMap<String, CommittedOffsets>, MirrorError> {
    let mut groups = cluster.groups().await?;
    for kind in group_types(features) {
        groups.extend(kind.read_all(cluster, false).await?);
    }
    Ok(groups)
}

/// Stores the offsets that all groups have at the source in these topics. A switch back replaces
/// only these, also for groups whose offsets were not copied because they moved earlier.
/// `ends` contains the local log end offsets.
pub(crate) async fn store_source_offsets(
    features: Features<'_>,
    mirror: &Mirror,
    topics: &BTreeMap<String, String>,
    ends: &LogEnds,
) -> Result<(), MirrorError> {
    let Mirror { name, store, source, target, .. } = mirror;
    let local_groups = all_offsets(features, target).await?;
    let mut groups: Vec<_> = source.groups().await?.into_iter().collect();
    for kind in group_types(features) {
        for (group, offsets) in kind.read_all(source, false).await? {
            // The stored offsets can be lower than the copied ones, and can reach them later.
            groups.push((group.clone(), kind.read(&source.cluster, &group).await?));
            groups.push((group, offsets));
        }
    }
    let mut ranges: BTreeMap<String, WrittenOffsets> = BTreeMap::new();
    for (group, offsets) in groups {
        let hash = group_hash(&group);
        for (it, CommittedOffset { offset, .. }) in offsets {
            let Some(topic) = topics.get(&it.topic) else { continue };
            let here = TopicPartition::new(topic.clone(), it.partition);
            let local = local_groups.get(&group).and_then(|offsets| Some(offsets.get(&here)?.offset));
            // An offset beyond the end would skip the records that are copied back.
            let is_ahead = local < Some(offset) && Some(offset) <= ends.get(&here).copied().flatten();
            let range = range_name(&hash, &it.topic, it.partition);
            for range in is_ahead.then(|| ahead_name(&range)).into_iter().chain([range]) {
                let possible = ranges.entry(range).or_default().entry(it.partition).or_default();
                if !possible.contains(&offset) {
                    possible.push(offset);
                }
            }
        }
    }
    let known = store.written_offsets(name, Side::Source).await?;
    ranges.retain(|range, value| known.get(range).is_none_or(|stored| stored.value != *value));
    let writes = stream::iter(ranges).map(async |(range, value)| {
        let revision = known.get(&range).map_or(Revision(0), |stored| stored.revision);
        store.put_written_offsets(name, Side::Source, &range, &value, revision).await.map(drop)
    });
    writes.buffer_unordered(CONCURRENT_REQUESTS).try_collect().await
}

/// Keys contain a hash, since a group id may exceed their maximum length.
fn group_hash(group: &str) -> String {
    let hash: [u8; 32] = Sha256::digest(group).into();
    hex::encode(hash)
}

/// `topic` is the name at the source.
fn range_name(group_hash: &str, topic: &str, partition: PartitionId) -> String {
    format!("{group_hash}/{topic}/{}", partition.0 / RANGE_PARTITIONS)
}

/// Names the offsets of a range in which the source was ahead of this cluster at the promotion.
/// Unlike after a later reset, a lower local offset does not mean that records should be repeated.
fn ahead_name(range: &str) -> String {
    format!("{range}/ahead")
}

/// Whether a cluster does not implement an API, or has disabled it.
fn is_unsupported(error: &MirrorError) -> bool {
    matches!(
        error,
        MirrorError::Cluster(
            ClusterError::Call(RequestError::Version { .. })
                | ClusterError::Refused { code: ErrorCode::UNSUPPORTED_VERSION, .. }
        )
    )
}

/// The changes for a group.
#[derive(Debug, Default, PartialEq, Eq)]
struct GroupPlan {
    /// The new state of every partition range in which the group has offsets.
    written: BTreeMap<String, WrittenOffsets>,
    /// The offsets to commit.
    offsets: CommittedOffsets,
    /// Whether the group has committed offsets of its own.
    is_used: bool,
}

impl GroupPlan {
    /// `current` contains the offsets in the receiving cluster, and `prefix` is the prefix of its
    /// topic names.
    fn new(
        group: &str,
        prefix: &str,
        offsets: &CommittedOffsets,
        current: &CommittedOffsets,
        known: &KnownOffsets,
    ) -> Self {
        let hash = group_hash(group);
        let mut plan = Self::default();
        for (partition, committed) in offsets {
            let id = partition.partition;
            let topic = partition.topic.strip_prefix(prefix).unwrap_or(&partition.topic);
            let range = range_name(&hash, topic, id);
            let stored = || known.get(&range).map(|stored| stored.value.clone()).unwrap_or_default();
            let written = plan.written.entry(range.clone()).or_insert_with(stored);
            let current = current.get(partition);
            let is_own = |current: &CommittedOffset| {
                written.get(&id).is_some_and(|written| written.contains(&current.offset))
            };
            let is_rewound = |current: &CommittedOffset| {
                let ahead = || known.get(&ahead_name(&range))?.value.get(&id);
                committed.offset < current.offset && ahead().is_some_and(|it| it.contains(&current.offset))
            };
            if current.is_some_and(is_rewound) {
                plan.is_used = true;
            } else if current.is_none_or(is_own) {
                let mut possible: Vec<Offset> = current.iter().map(|current| current.offset).collect();
                if !possible.contains(&committed.offset) {
                    possible.push(committed.offset);
                }
                written.insert(id, possible);
                if current != Some(committed) {
                    plan.offsets.insert(partition.clone(), committed.clone());
                }
            } else {
                written.remove(&id);
                plan.is_used |= current.is_some_and(|current| current.offset != committed.offset);
            }
        }
        plan
    }

    /// A group that uses the cluster can have committed the mirror's own offset in a partition, for
    /// example at its end. Such an offset must not decrease either.
    fn omit_rewinds_if_used(&mut self, current: &CommittedOffsets) {
        if self.is_used {
            self.offsets
                .retain(|partition, new| current.get(partition).is_none_or(|it| it.offset <= new.offset));
        }
    }
}

/// After a successful write, keeps only the most recently written offset for each partition.
fn keep_last(written: &mut WrittenOffsets) {
    for offsets in written.values_mut() {
        offsets.drain(..offsets.len().saturating_sub(1));
    }
}

/// Returns the committed offsets in mirrored topics, clamped to the records in this cluster.
/// `topics` maps source topic names to local names, and `ends` contains the local log end offsets.
pub(crate) fn positions(
    offsets: CommittedOffsets,
    topics: &BTreeMap<String, String>,
    ends: &LogEnds,
) -> CommittedOffsets {
    let positions = offsets.into_iter().filter_map(|(partition, committed)| {
        let partition = TopicPartition::new(topics.get(&partition.topic)?.clone(), partition.partition);
        let end = ends.get(&partition).copied().flatten()?;
        let offset = committed.offset.min(end);
        Some((partition, CommittedOffset { offset, metadata: committed.metadata }))
    });
    positions.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(topic: &str, id: i32) -> TopicPartition {
        TopicPartition::new(topic, PartitionId(id))
    }

    fn committed(offset: i64) -> CommittedOffset {
        CommittedOffset { offset: Offset(offset), metadata: "note".to_owned() }
    }

    #[test]
    fn positions_are_limited_to_the_copied_records() {
        let offsets = [
            (partition("orders", 0), committed(5)),
            (partition("orders", 1), committed(9)),
            (partition("orders", 2), committed(9)),
            (partition("other", 0), committed(5)),
        ];
        let topics = [("orders".to_owned(), "eu.orders".to_owned())].into();
        let ends = [
            (partition("eu.orders", 0), Some(Offset(7))),
            (partition("eu.orders", 1), Some(Offset(7))),
            (partition("eu.orders", 2), None),
        ];
        let found = positions(offsets.into(), &topics, &ends.into());
        let expected = [(partition("eu.orders", 0), committed(5)), (partition("eu.orders", 1), committed(7))];
        assert_eq!(found, expected.into());
    }

    /// The offset of a group in one partition, as a mirror and the group change it.
    #[derive(Default)]
    struct Receiver {
        current: CommittedOffsets,
        known: KnownOffsets,
    }

    impl Receiver {
        /// Copies an offset. Returns whether the group was found to use the cluster.
        fn copy(&mut self, offset: i64, is_interrupted: bool) -> bool {
            let offsets = [(partition("eu.orders", 1_234), committed(offset))].into();
            let plan = GroupPlan::new("billing", "eu.", &offsets, &self.current, &self.known);
            let stored = plan.written.into_iter().map(|(range, mut value)| {
                if !is_interrupted {
                    keep_last(&mut value);
                }
                (range, Stored { value, revision: Revision(1) })
            });
            self.known.extend(stored);
            if !is_interrupted {
                self.current.extend(plan.offsets);
            }
            plan.is_used
        }

        /// Commits an offset as the group.
        fn commit(&mut self, offset: i64) {
            self.current.insert(partition("eu.orders", 1_234), committed(offset));
        }

        fn offset(&self) -> Option<i64> {
            self.current.values().next().map(|committed| committed.offset.0)
        }
    }

    #[test]
    fn groups_that_were_used_here_keep_their_offsets() {
        let mut group = Receiver::default();
        assert!(!group.copy(5, false) && !group.copy(7, false));
        assert_eq!(group.offset(), Some(7), "the group follows the source");
        group.commit(9);
        assert!(group.copy(8, false));
        assert_eq!(group.offset(), Some(9), "it would read records again");
        group.commit(7);
        assert!(group.copy(8, false), "an operator has reset the offset to one that was copied earlier");
        group.current.clear();
        assert!(!group.copy(8, false));
        assert_eq!(group.offset(), Some(8), "the topic was deleted and copied again");
    }

    #[test]
    fn a_group_that_was_used_in_one_partition_is_rewound_in_none() {
        let at = |offsets: [i64; 2]| -> CommittedOffsets {
            (0..).zip(offsets).map(|(id, offset)| (partition("orders", id), committed(offset))).collect()
        };
        let first =
            GroupPlan::new("billing", "", &at([5, 10]), &CommittedOffsets::new(), &KnownOffsets::new());
        let stored = |(range, value)| (range, Stored { value, revision: Revision(1) });
        let known: KnownOffsets = first.written.into_iter().map(stored).collect();
        for (current, changes) in [([5, 10], 2), ([10, 10], 0)] {
            let mut plan = GroupPlan::new("billing", "", &at([0, 0]), &at(current), &known);
            plan.omit_rewinds_if_used(&at(current));
            assert_eq!(plan.offsets.len(), changes, "{current:?}");
        }
    }

    #[test]
    fn unknown_offsets_are_not_replaced() {
        let mut group = Receiver::default();
        group.commit(5);
        assert!(group.copy(9, false));
        assert_eq!(group.offset(), Some(5));
    }

    #[test]
    fn interrupted_copies_continue() {
        let mut group = Receiver::default();
        group.copy(5, false);
        group.copy(7, true);
        assert!(!group.copy(8, false), "the process stopped before the write");
        group.copy(9, true);
        group.commit(9);
        assert!(!group.copy(10, false), "the process stopped after the write");
        assert_eq!(group.offset(), Some(10));
    }

    #[test]
    fn ranges_have_the_name_of_the_topic_at_the_source() {
        let mut group = Receiver::default();
        group.copy(5, false);
        let range = group.known.keys().next().unwrap();
        assert!(range.ends_with("/orders/1"), "{range}: the way back finds the copied offsets");
    }
}
