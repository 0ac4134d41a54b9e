//! The target assignment of a consumer group.

use std::collections::BTreeMap;

use common::{CollectTree, TopicId};

use super::{
    assignor::{self, Assignor, GroupSpec, MemberSpec},
    group::ConsumerGroup,
};
use crate::{
    MemberId, Record, Topics, assignment::Assignment, context::Context, group::can_downgrade,
    records::ConsumerGroupMetadataValue,
};

/// The reason for a new target assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TargetChange {
    /// A member joined, left or changed its subscription.
    Members,
    /// Topics were created or deleted, or gained partitions.
    Topics,
}

impl ConsumerGroup {
    /// Updates the target assignment after a member joined, left or changed its subscription.
    ///
    /// A group that is about to become a classic group keeps its epoch. Its members then get
    /// REBALANCE_IN_PROGRESS, rather than an error that makes them give up their partitions.
    pub(super) fn members_changed(&mut self, ctx: &mut Context<'_>) {
        if can_downgrade(self, ctx.config) {
            self.needs_new_target = true;
        } else {
            self.update_target(ctx, TargetChange::Members);
        }
    }

    /// Bumps the group epoch and computes a new target assignment, if necessary.
    pub(super) fn update_target(&mut self, ctx: &mut Context<'_>, cause: TargetChange) {
        let was_outdated = std::mem::take(&mut self.needs_new_target);
        let partitions_max = self.partitions_max(ctx);
        self.remove_obsolete_matches(ctx);
        if partitions_max.is_some_and(|max| self.count_subscribed_partitions(ctx.topics) > max) {
            self.needs_new_target = true;
            return;
        }
        let metadata_hash = self.subscriptions.hash(ctx.topics);
        let is_new = was_outdated || self.epoch == 0 || self.assignment_epoch < self.epoch;
        if cause == TargetChange::Members || metadata_hash != self.metadata_hash || is_new {
            let value = ConsumerGroupMetadataValue { epoch: self.epoch.saturating_add(1), metadata_hash };
            let group_id = self.id.clone();
            self.write(ctx, Record::ConsumerGroupMetadata { group_id, value: Some(value) });
            self.raised_ms = Some(ctx.now.monotonic_ms);
            self.assign(ctx);
        }
        self.note_assigned_partitions();
    }

    /// Returns the number of partitions that the group must not exceed while it waits for memory.
    pub(super) fn partitions_max(&self, ctx: &mut Context<'_>) -> Option<usize> {
        let owners = self.members.values().map(|member| &member.metadata.owner);
        self.assigned_partitions.filter(|_| ctx.defers_growth(owners))
    }

    fn count_subscribed_partitions(&self, topics: &Topics) -> usize {
        let subscribed = self.subscriptions.topics(topics).into_values();
        subscribed.map(|topic| usize::try_from(topic.partitions).unwrap_or(0)).sum()
    }

    pub(super) fn note_assigned_partitions(&mut self) {
        self.assigned_partitions = Some(self.targets.values().map(|target| target.iter().count()).sum());
    }

    fn remove_obsolete_matches(&mut self, ctx: &mut Context<'_>) {
        for expression in self.subscriptions.obsolete() {
            let group_id = self.id.clone();
            self.write(ctx, Record::ConsumerGroupRegularExpression { group_id, expression, value: None });
        }
    }

    fn assign(&mut self, ctx: &mut Context<'_>) {
        let targets = assignor::assign(self.preferred_assignor(), &self.spec(ctx.topics));
        let members: Vec<MemberId> = self.members.keys().cloned().collect();
        for (member_id, target) in members.iter().zip(targets) {
            if self.targets.get(member_id) != Some(&target) {
                self.write_target(ctx, member_id, &target);
            }
        }
        let group_id = self.id.clone();
        let assignment_epoch = Some(self.epoch);
        self.write(ctx, Record::ConsumerGroupTargetAssignmentMetadata { group_id, assignment_epoch });
    }

    /// The assignor that most members prefer. `uniform` if no member has a preference.
    pub(super) fn preferred_assignor(&self) -> Assignor {
        let preferences =
            self.members.values().filter_map(|member| member.metadata.server_assignor.as_deref());
        let mut votes: BTreeMap<Assignor, usize> = BTreeMap::new();
        for assignor in preferences.filter_map(Assignor::parse) {
            *votes.entry(assignor).or_default() += 1;
        }
        let most = votes.values().copied().max();
        votes.into_iter().find(|(_, count)| Some(*count) == most).map_or(Assignor::Uniform, |(name, _)| name)
    }

    /// Collects the input of the assignor. Members with equal subscriptions share one entry.
    fn spec(&self, topics: &Topics) -> GroupSpec<'_> {
        let mut numbers: BTreeMap<(&[String], Option<&str>), usize> = BTreeMap::new();
        let mut subscriptions = Vec::new();
        let empty: &'static Assignment = const { &Assignment::none() };
        let mut members = Vec::with_capacity(self.members.len());
        for (member_id, member) in &self.members {
            let names = member.metadata.subscribed_topic_names.as_slice();
            let expression = member.metadata.subscribed_topic_regex.as_deref();
            let subscription = *numbers.entry((names, expression)).or_insert_with(|| {
                subscriptions.push(self.subscribed_topics(names, expression, topics));
                subscriptions.len() - 1
            });
            members.push(MemberSpec {
                member_id,
                instance_id: member.metadata.instance_id.as_ref(),
                subscription,
                target: self.targets.get(member_id).unwrap_or(empty),
            });
        }
        GroupSpec { subscriptions, members }
    }

    fn subscribed_topics(
        &self,
        names: &[String],
        expression: Option<&str>,
        topics: &Topics,
    ) -> Vec<(TopicId, i32)> {
        let resolved = expression.and_then(|expression| self.subscriptions.resolved.get(expression));
        let matched = resolved.map_or(&[][..], |value| value.topics.as_slice());
        let known = names.iter().chain(matched).filter_map(|name| topics.get(name));
        let by_id: BTreeMap<TopicId, i32> = known.map(|info| (info.id, info.partitions)).collect_tree();
        by_id.into_iter().collect()
    }
}
