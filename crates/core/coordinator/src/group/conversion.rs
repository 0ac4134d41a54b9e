//! Conversion of groups with members between the two protocols (KIP-848,
//! `group.consumer.migration.policy`).
//!
//! A classic group becomes a consumer group when the first consumer joins with
//! ConsumerGroupHeartbeat. The other members keep their assignments and continue with the classic
//! protocol. When the last consumer-protocol member leaves, the group becomes a classic group
//! again. Epochs and generations continue the same sequence, so the numbers only increase.

use std::{collections::BTreeSet, mem};

use common::CollectTree;
use kafka_wire::consumer_protocol::{Subscription, has_user_data};

use super::{
    ClassicGroup, ConsumerGroup, StreamsGroup,
    classic::{Member, Phase, distinct, reject_join},
    consumer::CurrentAssignment,
};
use crate::{
    CoordinatorConfig, GroupError, MigrationPolicy, Record, Reply,
    assignment::Assignment,
    context::Context,
    embedded::{assigned_partitions, encode_assignment},
    records::{ClassicMemberMetadata, ConsumerGroupMemberMetadataValue},
    sizes,
    timers::Timer,
};

/// Whether a consumer can join a classic group with ConsumerGroupHeartbeat. It cannot if the
/// members' assignor stores user data in the assignments, as Kafka Streams does: the broker's
/// assignors would lose it.
pub(crate) fn can_upgrade(group: &ClassicGroup, config: &CoordinatorConfig) -> bool {
    use MigrationPolicy::{Bidirectional, Upgrade};
    let policy = config.group_consumer_migration_policy;
    let has_subscription = |member: &Member| {
        member.protocols.first().is_some_and(|protocol| Subscription::parse(&protocol.metadata).is_some())
    };
    let fits_into_record =
        |member: &Member| config.check_record(sizes::of_protocols(&member.protocols)).is_ok();
    group.is_empty()
        || matches!(policy, Bidirectional | Upgrade)
            && group.has_consumers()
            && group.members.len() < config.group_consumer_max_size
            && group.members.values().all(|member| {
                has_subscription(member) && fits_into_record(member) && !has_user_data(&member.assignment)
            })
}

/// Ends a classic group that another type replaces. Members with waiting requests have to join
/// again.
pub(crate) fn dissolve(ctx: &mut Context<'_>, classic: &mut ClassicGroup) {
    ctx.timers.cancel(Timer::Join(classic.id.clone()));
    ctx.timers.cancel(Timer::Sync(classic.id.clone()));
    for member_id in classic.pending_members.keys().chain(classic.members.keys()) {
        ctx.timers.cancel(Timer::Session(classic.id.clone(), member_id.clone()));
    }
    for (member_id, token) in mem::take(&mut classic.parked_joins) {
        reject_join(ctx, token, member_id, GroupError::RebalanceInProgress);
    }
    for (_, token) in mem::take(&mut classic.parked_syncs) {
        ctx.reply(token, Reply::SyncGroup(Err(GroupError::RebalanceInProgress)));
    }
    if classic.is_stored {
        ctx.decision.records.push(Record::GroupMetadata { group_id: classic.id.clone(), value: None });
    }
}

/// Converts an empty streams group to a classic group.
pub(crate) fn streams_to_classic(ctx: &mut Context<'_>, group: &mut StreamsGroup) -> ClassicGroup {
    group.write_tombstones(ctx);
    let memory = ctx.memory.pool.charge(group.memory.owner(), 0);
    let mut classic = ClassicGroup::new(group.id.clone(), ctx.now.unix_ms, memory);
    // With a protocol type, the retention of the offsets counts from now, not from their commit.
    classic.protocol_type = Some("consumer".to_owned());
    classic.update_memory();
    classic.store(ctx);
    classic
}

/// Converts a classic group to a consumer group.
pub(crate) fn upgrade(ctx: &mut Context<'_>, mut classic: ClassicGroup) -> ConsumerGroup {
    dissolve(ctx, &mut classic);
    let mut group = ConsumerGroup::new(classic.id, ctx.now.unix_ms, ctx.memory.charge(0));
    let mut taken = BTreeSet::new();
    // Skip new members. They do not know their id yet and will join under another one.
    for (member_id, member) in classic.members.into_iter().filter(|(_, member)| !member.is_new) {
        let partitions = assigned_partitions(&member.assignment, ctx.topics);
        // Assign each partition only once, even if the leader assigned it twice.
        let assigned: Assignment = partitions.iter().filter(|partition| taken.insert(*partition)).collect();
        group.add_classic_member(ctx, &member_id, consumer_metadata(member), assigned, classic.generation_id);
    }
    group.continue_from(ctx, classic.generation_id);
    group
}

fn consumer_metadata(member: Member) -> ConsumerGroupMemberMetadataValue {
    let bytes = member.protocols.first().map(|protocol| protocol.metadata.clone()).unwrap_or_default();
    let subscription = Subscription::parse(&bytes).unwrap_or_default();
    let names: BTreeSet<String> = subscription.topics.iter().copied().map(str::to_owned).collect_tree();
    ConsumerGroupMemberMetadataValue {
        instance_id: member.instance_id,
        rack_id: subscription.rack_id.map(str::to_owned),
        client_id: member.client_id,
        client_host: member.client_host,
        subscribed_topic_names: names.into_iter().collect(),
        subscribed_topic_regex: None,
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        server_assignor: None,
        classic_member_metadata: Some(ClassicMemberMetadata {
            session_timeout_ms: member.session_timeout_ms,
            supported_protocols: member.protocols,
        }),
        owner: member.memory.owner().clone(),
    }
}

/// Whether to convert a consumer group to a classic group, because all members use the classic
/// protocol.
pub(crate) fn can_downgrade(group: &ConsumerGroup, config: &CoordinatorConfig) -> bool {
    use MigrationPolicy::{Bidirectional, Downgrade};
    matches!(config.group_consumer_migration_policy, Bidirectional | Downgrade)
        && group.is_all_classic()
        && group.members.len() <= config.group_max_size
        && config.check_record(classic_record_size(group)).is_ok()
}

/// An upper bound on the size of the classic group's record.
fn classic_record_size(group: &ConsumerGroup) -> usize {
    let members = group.members.values().map(|member| {
        let classic = member.metadata.classic_member_metadata.as_ref();
        let protocols_size = classic.map_or(0, |classic| sizes::of_protocols(&classic.supported_protocols));
        let CurrentAssignment { assigned, revoking, .. } = &member.current;
        protocols_size + sizes::of_assignment(assigned) + sizes::of_assignment(revoking)
    });
    members.sum()
}

/// Converts a consumer group to a classic group.
///
/// The members continue without a rebalance if all have their target assignment. This happens when
/// the last consumer-protocol member is static and returns with the classic protocol. Otherwise all
/// members have to join again.
pub(crate) fn downgrade(ctx: &mut Context<'_>, mut group: ConsumerGroup) -> ClassicGroup {
    let is_reconciled = group.is_reconciled();
    let memory = ctx.memory.pool.charge(group.memory.owner(), 0);
    let mut classic = ClassicGroup::new(group.id(), ctx.now.unix_ms, memory);
    classic.generation_id = group.epoch;
    classic.protocol_type = Some("consumer".to_owned());
    classic.update_memory();
    for (member_id, member) in &group.members {
        let assignment_version = member.assignment_version();
        let metadata = member.metadata.clone();
        let Some(classic_metadata) = metadata.classic_member_metadata else { continue };
        let CurrentAssignment { assigned, revoking, .. } = &member.current;
        let owned: Assignment = assigned.iter().chain(revoking.iter()).collect();
        if let Some(instance_id) = &metadata.instance_id {
            classic.static_members.insert(instance_id.clone(), member_id.clone());
        }
        let mut member = Member {
            instance_id: metadata.instance_id,
            client_id: metadata.client_id,
            client_host: metadata.client_host,
            session_timeout_ms: classic_metadata.session_timeout_ms,
            rebalance_timeout_ms: metadata.rebalance_timeout_ms,
            protocols: distinct(classic_metadata.supported_protocols),
            assignment: encode_assignment(assignment_version, &owned, ctx.topics),
            is_new: false,
            memory: ctx.memory.pool.charge(&metadata.owner, 0),
        };
        member.update_memory();
        classic.protocols.add(&member);
        classic.members.insert(member_id.clone(), member);
    }
    group.cancel_all_timers(ctx);
    group.write_tombstones(ctx);
    if classic.members.is_empty() {
        classic.store(ctx);
        return classic;
    }
    classic.leader = classic.members.keys().next().cloned();
    classic.protocol_name = classic.select_protocol();
    classic.update_subscriptions();
    classic.enter(Phase::Stable, ctx.now);
    if !(is_reconciled && members_know_protocol(&classic)) {
        // A group without a leader has to rebalance, even after a failover. No member owns the
        // partitions of the member that left, and the others would not request them.
        classic.leader = None;
    }
    classic.store(ctx);
    classic.activate(ctx);
    classic
}

/// Whether all members know the protocol of the group. As members of a consumer group, each used
/// its own preferred protocol.
fn members_know_protocol(classic: &ClassicGroup) -> bool {
    let name = classic.protocol_name.as_deref();
    classic.members.values().all(|member| member.protocols.first().map(|first| first.name.as_str()) == name)
}
