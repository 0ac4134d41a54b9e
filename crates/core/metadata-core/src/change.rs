//! The changes that a command made, for the history, the SQL tables and the change stream.

use std::{collections::BTreeMap, sync::Arc};

use access::{User, quota::QuotaLimits};
use common::{Broker, BrokerId, BrokerStatus, MetadataVersion, Partition, Topic};
use serde::Serialize;

use crate::{Command, CommandOutcome, DeletedTopic, Event, Rejection, RequestId};

/// An event with its position in the change stream and the previous value. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// The Raft index of the command.
    pub version: MetadataVersion,
    /// The event's zero-based position within its command.
    pub seq: u32,
    /// The controller's wall-clock time, in Unix milliseconds.
    pub time_ms: u64,
    pub author: Arc<str>,
    /// The client's idempotency key.
    pub request_id: Option<RequestId>,
    /// The previous value of what `event` changed. `null` in JSON if there was none.
    pub before: PreviousValue,
    pub event: Arc<Event>,
}

/// The value that an event replaced.
///
/// It is moved out of the state, not copied, so that it costs nothing. Its JSON form has no tag,
/// because the kind of the event determines the type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum PreviousValue {
    /// There was no previous value.
    Nothing,
    /// A topic before its deletion.
    Topic(Arc<Topic>),
    /// A deleted topic that was restored or purged.
    DeletedTopic(DeletedTopic),
    /// All settings of a topic, a group, a broker or the cluster.
    Configs(BTreeMap<String, String>),
    User(Arc<User>),
    Quotas(QuotaLimits),
    /// The number of partitions of a topic.
    NumPartitions(usize),
    /// The changed partitions, in the order of the event.
    Partitions(Vec<Partition>),
    /// The previous registration of a broker, or a removed broker.
    Broker(Box<Broker>),
    Status(BrokerStatus),
    /// The first free producer id.
    NextProducerId(i64),
    FeatureLevel(u16),
}

/// The result of applying one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedCommand {
    /// The outcome, or the rejection.
    pub result: Result<CommandOutcome, Rejection>,
    /// The metadata version after the command: its own index if it produced an event, else the
    /// previous version.
    pub version: MetadataVersion,
    /// The events, in order. Empty for a rejection, a repeated request, or a command without
    /// effect.
    pub changes: Vec<Change>,
}

impl AppliedCommand {
    /// The number of partitions whose new leader may lack acknowledged records. `command` is the
    /// command that was applied.
    pub fn unclean_elections(&self, command: &Command) -> usize {
        // After an ISR change, the former leader guarantees that the members are complete, even if
        // they were not in the ISR before.
        let withdrawn = match command {
            Command::AlterIsr { broker_id, changes, .. }
                if changes.iter().all(|it| it.new_isr.is_empty()) =>
            {
                Some(*broker_id)
            }
            Command::AlterIsr { .. } => return 0,
            _ => None,
        };
        let wiped = self.changes.iter().find_map(|change| match &*change.event {
            Event::BrokerRegistered { broker } if broker.disk_lost_at == Some(broker.broker_epoch) => {
                Some(broker.broker_id)
            }
            _ => None,
        });
        self.changes.iter().map(|change| unclean_elections(change, withdrawn.or(wiped))).sum()
    }
}

/// Counts the unclean elections in one event. `wiped` is the broker that has just lost its data or
/// reported a loss.
fn unclean_elections(change: &Change, wiped: Option<BrokerId>) -> usize {
    let (Event::PartitionsChanged { partitions, .. }, PreviousValue::Partitions(before)) =
        (&*change.event, &change.before)
    else {
        return 0;
    };
    let is_unclean = |(before, after): &(&Partition, &Partition)| {
        let has_all = |leader| {
            let eligible = &before.eligible_leader_replicas;
            Some(leader) != wiped && (before.isr.contains(&leader) || eligible.contains(&leader))
        };
        let is_elected = after.leader_epoch != before.leader_epoch;
        is_elected && after.leader.is_some_and(|leader| !has_all(leader))
    };
    before.iter().zip(partitions).filter(is_unclean).count()
}
