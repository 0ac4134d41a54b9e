//! Commands for deleting, restoring and purging topics.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use access::{Operation, limits::ACLS_MAX};
use common::{
    BrokerId, CollectTree, Partition, Topic, TopicId, TopicName,
    limits::{DELETED_PARTITIONS_MAX, DELETED_TOPICS_MAX, PARTITIONS_MAX, TOPICS_MAX},
};
use settings::{TopicConfig, broker_config::topic_defaults};

use super::{
    Decision, candidates, check_limit, done,
    topics::{check_name, check_not_internal, existing},
};
use crate::{
    CommandOutcome, Event, MetadataPool, Rejection, Sender, State,
    election::{ElectionRules, update_leadership, with_leader_and_isr},
    state::{DeletedTopic, deleted_size},
};

/// Deletes a topic. If a time is given, the topic can be restored for `deletion.retention.ms` after
/// it.
pub(super) fn delete(state: &State, sender: &Sender, name: &TopicName, time_ms: Option<u64>) -> Decision {
    let topic = existing(state, name)?;
    check_not_internal(name, "deleted")?;
    let config = effective_config(state, &topic.configs);
    if config.deletion_protection {
        return Err(Rejection::TopicDeletionDisabled { topic_name: name.clone() });
    }
    let retention_ms = u64::try_from(config.deletion_retention_ms).unwrap_or(0);
    let restorable_until_ms =
        time_ms.filter(|_| retention_ms > 0).map(|time_ms| time_ms.saturating_add(retention_ms));
    let mut events = match restorable_until_ms {
        Some(_) => make_room(state, sender, topic)?,
        None => Vec::new(),
    };
    let topic_name = topic.topic_name.clone();
    let topic_id = topic.topic_id;
    events.push(Event::TopicDeleted { topic_name, topic_id, restorable_until_ms });
    events.extend(remove_unused_denials(state, &events));
    Ok((CommandOutcome::TopicDeleted, events))
}

/// Removes the inherited DENY ACLs of the names under which these events leave no records.
fn remove_unused_denials(state: &State, events: &[Event]) -> Option<Event> {
    let mut names = BTreeSet::new();
    let mut ids = BTreeSet::new();
    for event in events {
        match event {
            Event::TopicPurged { topic_name, topic_id }
            | Event::TopicDeleted { topic_name, topic_id, restorable_until_ms: None } => {
                names.insert(topic_name);
                ids.insert(*topic_id);
            }
            Event::TopicCreated { topic } => {
                let former = state.deleted_topics().get(topic.topic_id).map(|it| &it.topic.topic_name);
                names.extend(former.filter(|former| **former != topic.topic_name));
                ids.insert(topic.topic_id);
            }
            _ => {}
        }
    }
    let acls = state.access().acls();
    names.retain(|name| {
        let deleted = state.deleted_topics().iter().map(|deleted| &deleted.topic);
        let mut topics = deleted.filter(|topic| topic.topic_name == **name).chain(state.topic(name.as_str()));
        acls.inherited_denials(name.as_str()).next().is_some() && topics.all(|it| ids.contains(&it.topic_id))
    });
    let removed: Vec<_> =
        names.iter().flat_map(|name| acls.inherited_denials(name.as_str())).cloned().collect();
    (!removed.is_empty()).then_some(Event::AclsChanged { added: Vec::new(), removed })
}

/// The part of the deleted topics that a user can have even if others have filled the pool.
const GUARANTEED_SIZE: usize = DELETED_PARTITIONS_MAX / 16;

/// Purges deleted topics to make room for `added`. While the cleanup is paused, the deletion is
/// refused instead.
///
/// Nothing is purged below the limits. At them, a sender that holds more than its share and more
/// than [`GUARANTEED_SIZE`] loses its oldest topics. Otherwise, the owner that holds the most does.
fn make_room(state: &State, sender: &Sender, added: &Topic) -> Result<Vec<Event>, Rejection> {
    let deleted = state.deleted_topics();
    let pool = MetadataPool::DeletedTopics;
    let mut shares = state.shares(pool);
    let size = deleted_size(added);
    let mut topics = deleted.len() + 1;
    let mut partitions = deleted.partition_count() + added.partitions.len();
    if state.is_cleanup_paused() {
        let advice = "while `log.cleanup.paused` is set (purge some with `dmq topic delete ID --purge`)";
        check_limit(&format!("deleted topics {advice}"), topics, DELETED_TOPICS_MAX)?;
        check_limit(&format!("partitions of deleted topics {advice}"), partitions, DELETED_PARTITIONS_MAX)?;
        pool.check_growth(sender, &shares, size)?;
    }
    let mut kept: Vec<_> = deleted.iter().map(|it| &it.topic).collect();
    let mut events = Vec::new();
    while topics > DELETED_TOPICS_MAX || partitions > DELETED_PARTITIONS_MAX {
        let held = shares.held(&sender.owner);
        let is_above_share =
            held > 0 && held + size > GUARANTEED_SIZE && pool.check_growth(sender, &shares, size).is_err();
        let loser =
            if is_above_share { Some(&sender.owner) } else { shares.largest().map(|(owner, _)| owner) };
        let Some(owner) = loser.cloned() else { break };
        let Some(position) = kept.iter().position(|it| state.owners.of_topic(it.topic_id) == owner) else {
            break;
        };
        let oldest = kept.remove(position);
        shares.refund(&owner, deleted_size(oldest));
        topics -= 1;
        partitions -= oldest.partitions.len();
        events.push(purged(oldest));
    }
    Ok(events)
}

/// Restores a deleted topic, optionally under a different name, and increases its leader epochs.
/// The new name inherits the DENY ACLs of the former one.
pub(super) fn restore(state: &State, topic_id: TopicId, name: &TopicName, always_inherits: bool) -> Decision {
    let Some(deleted) = state.deleted_topics().get(topic_id) else {
        return Err(Rejection::UnknownTopic { topic_name: name.clone() });
    };
    check_not_internal(name, "created")?;
    check_name(state, name, topic_id)?;
    let partitions = state.total_partitions() + deleted.topic.partitions.len();
    check_limit("topics in the cluster", state.topic_count() + 1, TOPICS_MAX)?;
    check_limit("partitions in the cluster", partitions, PARTITIONS_MAX)?;
    let rules = ElectionRules::of(state, &deleted.topic);
    let partitions = deleted.topic.partitions.iter();
    let partitions = partitions.map(|former| restored_partition(state, deleted, rules, former));
    let topic = Arc::new(Topic {
        topic_name: name.clone(),
        partitions: partitions.collect::<Result<_, _>>()?,
        ..Topic::clone(&deleted.topic)
    });
    let acls = state.access().acls();
    let added = acls.missing_denials(&deleted.topic.topic_name, name.as_str(), Operation::All);
    let mut events = Vec::new();
    if (always_inherits || !acls.is_empty()) && !added.is_empty() {
        check_limit("ACLs of the cluster", acls.len() + added.len(), ACLS_MAX)?;
        events.push(Event::AclsChanged { added, removed: Vec::new() });
    }
    events.push(Event::TopicCreated { topic: Arc::clone(&topic) });
    events.extend(remove_unused_denials(state, &events));
    Ok((CommandOutcome::Topic { topic }, events))
}

/// Returns a partition of a restored topic, and elects its leader.
///
/// If the partition was being reassigned, it keeps both the original and the new replicas.
fn restored_partition(
    state: &State,
    deleted: &DeletedTopic,
    rules: ElectionRules,
    former: &Partition,
) -> Result<Partition, Rejection> {
    if former.replicas.is_empty() {
        let detail = format!("partition {}: all brokers that stored it were removed", former.id);
        return Err(Rejection::InvalidAssignment { detail });
    }
    let complete = complete_replicas(state, deleted, rules, former);
    let with_data =
        |ids: &[BrokerId]| ids.iter().copied().filter(|id| complete.contains(id)).collect::<Vec<_>>();
    let leader_epoch = former.leader_epoch.next();
    let restored = Partition {
        leader: None,
        leader_epoch,
        partition_epoch: former.partition_epoch.next(),
        isr: with_data(&former.isr),
        eligible_leader_replicas: with_data(&former.eligible_leader_replicas),
        reassignment: None,
        restored_in: Some(leader_epoch),
        ..former.clone()
    };
    let is_online = |id| state.brokers.is_online(id);
    let settled = with_leader_and_isr(&restored, rules, None, restored.isr.clone());
    let current = settled.as_ref().unwrap_or(&restored);
    let led = update_leadership(current, rules, candidates(state, &is_online));
    Ok(led.or(settled).unwrap_or(restored))
}

/// Returns the replicas that can lead a restored partition.
///
/// A broker that has restarted and then withdrawn another replica may have outdated files, so its
/// replica catches up with one of the others. Without others it stays, like the last ISR member of
/// a live topic. The broker does not replace it with an empty log while it is in the ISR.
fn complete_replicas(
    state: &State,
    deleted: &DeletedTopic,
    rules: ElectionRules,
    former: &Partition,
) -> Vec<BrokerId> {
    let (mut complete, doubtful): (Vec<_>, Vec<_>) = deleted.electable(former).partition(|id| {
        let lost = state.broker(*id).and_then(|broker| broker.disk_lost_at);
        lost.is_none_or(|lost| deleted.is_deleted_after(lost))
    });
    // An unclean election does not wait for the others, and could choose an empty replica.
    if complete.is_empty() || rules.unclean && !complete.iter().any(|id| state.brokers.is_online(*id)) {
        complete.extend(doubtful);
    }
    complete
}

/// Checks that all deleted topics can be restored without a broker. A drain does not move them.
pub(super) fn check_other_replicas(state: &State, broker_id: BrokerId) -> Result<(), Rejection> {
    let needs_broker = |deleted: &&DeletedTopic| deleted.needs_brokers(&[broker_id], |id| state.broker(id));
    let Some(DeletedTopic { topic, .. }) = state.deleted_topics().iter().find(needs_broker) else {
        return Ok(());
    };
    let topic_name = topic.topic_name.clone();
    let topic_id = topic.topic_id;
    Err(Rejection::BrokerHoldsDeletedTopic { broker_id, topic_name, topic_id })
}

/// Deletes the records of deleted topics.
pub(super) fn purge(state: &State, topic_ids: &[TopicId]) -> Decision {
    let topic_ids: BTreeSet<_> = topic_ids.iter().copied().collect_tree();
    let deleted = topic_ids.into_iter().filter_map(|id| state.deleted_topics().get(id));
    let mut events: Vec<_> = deleted.map(|deleted| purged(&deleted.topic)).collect();
    events.extend(remove_unused_denials(state, &events));
    done(events)
}

fn purged(topic: &Topic) -> Event {
    Event::TopicPurged { topic_name: topic.topic_name.clone(), topic_id: topic.topic_id }
}

/// Returns a topic's settings merged over the cluster-wide defaults.
pub(super) fn effective_config(state: &State, configs: &BTreeMap<String, String>) -> TopicConfig {
    let mut effective = topic_defaults(&[state.broker_configs().cluster_wide()]);
    effective.extend(configs.iter().map(|(name, value)| (name.clone(), value.clone())));
    TopicConfig::new(&effective)
}
