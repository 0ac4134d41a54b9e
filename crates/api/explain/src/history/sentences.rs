//! One sentence for each kind of change.

use std::collections::BTreeSet;

use common::{Broker, BrokerId, BrokerStatus, Demotion, Partition, Topic};
use http_api::HistoryEntry;
use metadata_core::Event;
use serde::de::DeserializeOwned;
use settings::{Configs, SettingFamily};

use super::{Health, Sentence, SettingChange, access_changes, effects::Effects};
use crate::{
    effective_settings::value_text,
    text::{count, duration, printable},
};

/// The maximum number of settings or permissions in a sentence.
const ITEMS_MAX: usize = 5;

/// The maximum length of a setting's value in a sentence, in characters.
const VALUE_CHARS_MAX: usize = 100;

/// Describes one change. The result contains no control characters.
pub fn describe(entry: &HistoryEntry) -> Sentence {
    describe_parsed(entry, parse_event(entry).as_ref())
}

/// Returns `None` for an entry without an event, or with one of a newer release.
pub(super) fn parse_event(entry: &HistoryEntry) -> Option<Event> {
    serde::Deserialize::deserialize(&entry.after).ok()
}

/// The value that a change replaced. Its type depends on the event.
pub(super) fn previous<T: DeserializeOwned>(entry: &HistoryEntry) -> Option<T> {
    T::deserialize(&entry.before).ok()
}

pub(super) fn describe_parsed(entry: &HistoryEntry, event: Option<&Event>) -> Sentence {
    let sentence = match event {
        Some(event) => describe_event(entry, event),
        None if entry.kind == "SNAPSHOT_INSTALLED" => {
            Sentence::new("This node caught up from a snapshot".to_owned())
                .with_note("its history lacks the changes just before".to_owned())
        }
        None if entry.kind == "HISTORY_TRIMMED" => Sentence::new("Older changes have expired".to_owned()),
        None => Sentence::new(format!("{} {}", entry.kind, entry.subject)),
    };
    Sentence { text: printable(&sentence.text), note: printable(&sentence.note), ..sentence }
}

/// This match has no wildcard, so that a new event needs a sentence.
fn describe_event(entry: &HistoryEntry, event: &Event) -> Sentence {
    let linked = |sentence| Sentence { subject: Some(entry.subject.clone()), ..sentence };
    let routine = |text| Sentence { is_routine: true, ..Sentence::new(text) };
    let settings = |owner: &dyn std::fmt::Display| {
        let note = describe_settings(&setting_changes(entry, event));
        linked(Sentence::new(format!("Settings of {owner} changed")).with_note(note))
    };
    match event {
        Event::TopicCreated { topic } => linked(topic_created(topic, !entry.before.is_null())),
        Event::TopicConfigsChanged { topic_name, .. } => settings(topic_name),
        Event::PartitionsAdded { topic_name, partitions, .. } => {
            let before = previous::<usize>(entry).unwrap_or_default();
            let note = format!("{before} → {}", before.saturating_add(partitions.len()));
            linked(Sentence::new(format!("Partitions added to {topic_name}")).with_note(note))
        }
        Event::PartitionsChanged { topic_name, partitions, .. } => {
            let before = previous::<Vec<Partition>>(entry).unwrap_or_default();
            Effects::of(topic_name, &before, partitions).sentence()
        }
        Event::TopicDeleted { topic_name, restorable_until_ms, .. } => {
            // The deadline is computed just before the time of the change; `duration` rounds down.
            let start = entry.time.saturating_sub(1_000);
            let time = restorable_until_ms.map(|until| duration(until.saturating_sub(start)));
            let note = time.map(|time| format!("can be restored for {time}"));
            Sentence::new(format!("Topic {topic_name} deleted")).with_note(note.unwrap_or_default())
        }
        Event::TopicPurged { topic_name, .. } => {
            Sentence::new(format!("Records of the deleted topic {topic_name} removed"))
        }
        Event::BrokerRegistered { broker } => linked(broker_registered(broker, previous(entry).as_ref())),
        Event::BrokerStatusChanged { broker_id, status, .. } => {
            let state = match status {
                BrokerStatus::Online => Health::Ok,
                BrokerStatus::Draining => Health::Warn,
                BrokerStatus::Offline => Health::Bad,
            };
            linked(Sentence { state, ..Sentence::new(format!("Broker {broker_id} is {status}")) })
        }
        Event::BrokerDemotionChanged { broker_id, demotion, .. } => {
            linked(demotion_changed(*broker_id, demotion.as_ref()))
        }
        Event::BrokerConfigsChanged { broker_id: Some(id), .. } => settings(&format!("broker {id}")),
        Event::BrokerConfigsChanged { broker_id: None, .. } => settings(&"all brokers"),
        Event::GroupConfigsChanged { group_id, .. } => settings(&format!("group {group_id}")),
        Event::AclsChanged { added, removed } => access_changes::acls(added, removed),
        Event::UserChanged { name, user } => {
            let sentence = access_changes::user(name, &previous(entry).unwrap_or_default(), user);
            if user.is_empty() { sentence } else { linked(sentence) }
        }
        Event::QuotasChanged { entity, limits } => {
            access_changes::quotas(entity, &previous(entry).unwrap_or_default(), limits)
        }
        Event::BrokerRemoved { broker_id } => Sentence::new(format!("Broker {broker_id} removed")),
        Event::FeatureLevelChanged { level } => {
            let is_routine = !entry.author.starts_with("User:");
            Sentence { is_routine, ..Sentence::new(format!("Feature level raised to {level}")) }
        }
        Event::DecoyKeyCreated { .. } => routine("Secret for logins of unknown users created".to_owned()),
        Event::ProducerIdsAllocated { broker_id, .. } => {
            routine(format!("Broker {broker_id} reserved producer ids"))
        }
        Event::QuorumIdAssigned { .. } => routine("The quorum got its id".to_owned()),
    }
}

fn topic_created(topic: &Topic, is_restored: bool) -> Sentence {
    let verb = if is_restored { "restored" } else { "created" };
    Sentence {
        note: count(topic.partitions.len(), "partition"),
        is_routine: topic.topic_name.is_internal(),
        ..Sentence::new(format!("Topic {} {verb}", topic.topic_name))
    }
}

fn demotion_changed(id: BrokerId, demotion: Option<&Demotion>) -> Sentence {
    let Some(Demotion { evidence, report_only, .. }) = demotion else {
        return Sentence { state: Health::Ok, ..Sentence::new(format!("Broker {id} is no longer demoted")) };
    };
    let verb = if *report_only { "would be demoted" } else { "demoted" };
    Sentence { state: Health::Warn, ..Sentence::new(format!("Broker {id} {verb}: {evidence}")) }
}

fn broker_registered(broker: &Broker, before: Option<&Broker>) -> Sentence {
    let id = broker.broker_id;
    // The controller registers the brokers of its configuration before they start.
    if broker.status == BrokerStatus::Offline && before.is_none() {
        return Sentence { is_routine: true, ..Sentence::new(format!("Broker {id} added")) };
    }
    if before.is_some_and(|before| before.broker_epoch == broker.broker_epoch) {
        return Sentence::new(format!("Broker {id} updated its registration"));
    }
    if broker.disk_lost_at == Some(broker.broker_epoch) {
        let text = format!("Broker {id} started without its earlier data");
        return Sentence { state: Health::Warn, ..Sentence::new(text) };
    }
    Sentence::new(format!("Broker {id} started"))
}

/// Returns all settings of the object whose settings changed, or nothing for other events.
pub(super) fn setting_changes(entry: &HistoryEntry, event: &Event) -> Vec<SettingChange> {
    let (family, after) = match event {
        Event::TopicConfigsChanged { configs, .. } => (SettingFamily::Topic, configs),
        Event::BrokerConfigsChanged { configs, .. } => (SettingFamily::Broker, configs),
        Event::GroupConfigsChanged { configs, .. } => (SettingFamily::Group, configs),
        _ => return Vec::new(),
    };
    let before = previous::<Configs>(entry).unwrap_or_default();
    let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let change = |name: &String| {
        let text = |configs: &Configs| configs.get(name).map(|value| value_text(family.setting(name), value));
        SettingChange { name: name.clone(), before: text(&before), after: text(after) }
    };
    names.into_iter().map(change).collect()
}

fn describe_settings(settings: &[SettingChange]) -> String {
    let text = |value: &Option<String>| match value.as_deref() {
        None => "default".to_owned(),
        Some(value) if value.chars().count() <= VALUE_CHARS_MAX => value.to_owned(),
        Some(value) => value.chars().take(VALUE_CHARS_MAX).chain(['…']).collect(),
    };
    let changed = settings.iter().filter(|it| it.before != it.after);
    list(changed.map(|it| format!("{} {} → {}", it.name, text(&it.before), text(&it.after))).collect(), ", ")
}

/// Joins the first items, and counts the others.
pub(super) fn list(mut items: Vec<String>, separator: &str) -> String {
    if items.len() > ITEMS_MAX {
        let others = items.split_off(ITEMS_MAX).len();
        items.push(format!("and {others} more"));
    }
    items.join(separator)
}
