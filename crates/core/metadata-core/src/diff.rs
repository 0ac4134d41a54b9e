//! Human-readable differences between two states.

use std::collections::{BTreeMap, BTreeSet};

use common::CollectTree;
use serde_json::{Value, json};

use crate::{Record, State};

/// A value that differs between two states.
#[derive(Debug, Clone, PartialEq)]
pub struct Difference {
    /// The object, named as in the history: for example `topic:orders`, `broker:101` or `cluster`.
    pub subject: String,
    /// The path of the value within the object, such as `configs.retention.ms`. Empty for the whole
    /// object.
    pub path: String,
    /// The earlier value. `null` if it did not exist.
    pub before: Value,
    /// The later value. `null` if it no longer exists.
    pub after: Value,
}

/// The differences between two states, as many as fit into a response.
#[derive(Debug, Default, PartialEq)]
pub struct Differences {
    /// The first differences, sorted by object.
    pub found: Vec<Difference>,
    /// The number of differences that were omitted.
    pub omitted: usize,
    /// The number of JSON values in `found`.
    values: usize,
}

impl Differences {
    pub const MAX: usize = 10_000;

    /// The number of JSON values after which no further difference is added. A deleted topic is one
    /// difference with many values.
    const VALUES_MAX: usize = 100_000;

    fn add(&mut self, subject: &str, path: &str, before: &Value, after: &Value) {
        if self.found.len() >= Self::MAX || self.values >= Self::VALUES_MAX {
            self.omitted += 1;
            return;
        }
        self.values += count_values(before) + count_values(after);
        self.found.push(Difference {
            subject: subject.to_owned(),
            path: path.to_owned(),
            before: before.clone(),
            after: after.clone(),
        });
    }
}

/// Returns the number of JSON values in a value, including itself.
fn count_values(value: &Value) -> usize {
    1 + match value {
        Value::Array(items) => items.iter().map(count_values).sum::<usize>(),
        Value::Object(fields) => fields.values().map(count_values).sum::<usize>(),
        _ => 0,
    }
}

/// Identifies a record in both states.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RecordKey {
    subject: String,
    path: &'static str,
    /// Distinguishes records that share a path. Each such record is compared as a whole.
    member: Option<String>,
}

impl State {
    /// Returns the values that are different in `later`. Secrets, remembered requests and deleted
    /// topics are omitted.
    ///
    /// # Errors
    /// Returns an error if a value has no JSON form.
    pub fn differences(&self, later: &Self) -> serde_json::Result<Differences> {
        let mut records: BTreeMap<RecordKey, (Option<Record>, Option<Record>)> = BTreeMap::new();
        for record in self.records() {
            if let Some(key) = key_of(&record)? {
                records.entry(key).or_default().0 = Some(record);
            }
        }
        for record in later.records() {
            if let Some(key) = key_of(&record)? {
                records.entry(key).or_default().1 = Some(record);
            }
        }
        let mut differences = Differences::default();
        for (key, (before, after)) in &records {
            if before != after {
                compare_records(key, before.as_ref(), after.as_ref(), &mut differences)?;
            }
        }
        Ok(differences)
    }
}

/// Returns a record's key, or `None` if changes to the record are not reported.
fn key_of(record: &Record) -> serde_json::Result<Option<RecordKey>> {
    let cluster = || "cluster".to_owned();
    let (subject, path, member) = match record {
        Record::Header { .. } => (cluster(), "", None),
        Record::Broker { broker } => (format!("broker:{}", broker.broker_id), "", None),
        Record::BrokerConfigs { broker_id: Some(id), .. } => (format!("broker:{id}"), "configs", None),
        Record::BrokerConfigs { broker_id: None, .. } => (cluster(), "brokerConfigs", None),
        Record::GroupConfigs { group_id, .. } => (format!("group:{group_id}"), "configs", None),
        Record::Acl { acl } => (cluster(), "acls", Some(serde_json::to_string(acl)?)),
        Record::Quotas { entity, .. } => (cluster(), "quotas", Some(serde_json::to_string(entity)?)),
        Record::User { name, .. } => (format!("user:{}", name.user()), "", None),
        Record::Topic { topic } => (format!("topic:{}", topic.topic_name), "", None),
        Record::DecoyKey { .. }
        | Record::Quorum { .. }
        | Record::DeletedTopic { .. }
        | Record::Owner { .. }
        | Record::Request { .. } => return Ok(None),
    };
    Ok(Some(RecordKey { subject, path, member }))
}

/// Returns the contents of a record without secrets.
fn value_of(record: &Record) -> serde_json::Result<Value> {
    let mut value = match record {
        Record::Header { feature_level, .. } => json!({"featureLevel": feature_level}),
        Record::Broker { broker } => serde_json::to_value(broker)?,
        Record::BrokerConfigs { configs, .. } | Record::GroupConfigs { configs, .. } => {
            serde_json::to_value(configs)?
        }
        Record::User { user, .. } => serde_json::to_value(user)?,
        Record::Topic { topic } => serde_json::to_value(topic)?,
        Record::Acl { acl } => serde_json::to_value(acl)?,
        Record::Quotas { .. }
        | Record::DecoyKey { .. }
        | Record::Quorum { .. }
        | Record::DeletedTopic { .. }
        | Record::Owner { .. }
        | Record::Request { .. } => {
            let mut value = serde_json::to_value(record)?;
            if let Some(fields) = value.as_object_mut() {
                fields.remove("record");
            }
            value
        }
    };
    access::remove_secrets(&mut value);
    Ok(value)
}

fn compare_records(
    key: &RecordKey,
    before: Option<&Record>,
    after: Option<&Record>,
    differences: &mut Differences,
) -> serde_json::Result<()> {
    let value = |record: Option<&Record>| record.map_or(Ok(Value::Null), value_of);
    let before = value(before)?;
    let after = value(after)?;
    if key.member.is_some() {
        differences.add(&key.subject, key.path, &before, &after);
    } else {
        compare(&key.subject, key.path, &before, &after, differences);
    }
    Ok(())
}

/// Adds the differences between two values of an object. Lists without objects, such as replica
/// ids, are compared as a whole.
fn compare(subject: &str, path: &str, before: &Value, after: &Value, differences: &mut Differences) {
    let inner = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    match (before, after) {
        _ if before == after => {}
        (Value::Object(before), Value::Object(after)) => {
            let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect_tree();
            for name in names {
                let before = before.get(name);
                let after = after.get(name);
                let before = before.unwrap_or(&Value::Null);
                let after = after.unwrap_or(&Value::Null);
                compare(subject, &inner(name), before, after, differences);
            }
        }
        (Value::Array(before), Value::Array(after)) if before.iter().chain(after).any(Value::is_object) => {
            for index in 0..before.len().max(after.len()) {
                let before = before.get(index);
                let after = after.get(index);
                let before = before.unwrap_or(&Value::Null);
                let after = after.unwrap_or(&Value::Null);
                compare(subject, &inner(&index.to_string()), before, after, differences);
            }
        }
        _ => differences.add(subject, path, before, after),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use common::{BrokerId, ClusterId, MetadataVersion, Partition, PartitionId, Topic, TopicId, TopicName};
    use uuid::Uuid;

    use super::*;
    use crate::Event;

    fn topic(name: &str, retention: &str, leader: i32) -> Event {
        let replicas = vec![BrokerId(1), BrokerId(2)];
        let partition = Partition {
            id: PartitionId(0),
            leader: Some(BrokerId(leader)),
            isr: replicas.clone(),
            replicas,
            ..Partition::default()
        };
        let topic = Topic {
            topic_name: TopicName::new(name).unwrap(),
            topic_id: TopicId(Uuid::from_u128(u128::from(name.as_bytes()[0]))),
            replication_factor: 2,
            configs: [("retention.ms".to_owned(), retention.to_owned())].into(),
            partitions: vec![partition],
        };
        Event::TopicCreated { topic: Arc::new(topic) }
    }

    fn state(version: u64, events: &[Event]) -> State {
        let mut state = State::new(ClusterId("test".to_owned()));
        events.iter().for_each(|event| state.evolve(MetadataVersion(version), event));
        state
    }

    #[test]
    fn only_changed_values_are_returned() {
        let level = Event::FeatureLevelChanged { level: 6 };
        let earlier = state(3, &[topic("a", "1", 1), topic("b", "1", 1)]);
        let later = state(4, &[topic("a", "2", 2), level]);
        let found = earlier.differences(&later).unwrap().found;
        let shown: Vec<_> =
            found.iter().map(|it| (it.subject.as_str(), it.path.as_str(), &it.before, &it.after)).collect();
        let removed = &found.last().unwrap().before;
        let expected = [
            ("cluster", "featureLevel", &json!(5), &json!(6)),
            ("topic:a", "configs.retention.ms", &json!("1"), &json!("2")),
            ("topic:a", "partitions.0.leader", &json!(1), &json!(2)),
            ("topic:b", "", removed, &Value::Null),
        ];
        assert_eq!(shown, expected);
        assert_eq!(removed["topicName"], "b");
        assert_eq!(later.differences(&later).unwrap(), Differences::default());
    }

    #[test]
    fn the_number_and_the_size_of_the_differences_are_limited() {
        let mut differences = Differences::default();
        for _ in 0..Differences::MAX + 5 {
            differences.add("topic:a", "partitions.0.leader", &json!(1), &json!(2));
        }
        assert_eq!((differences.found.len(), differences.omitted), (Differences::MAX, 5));

        let deleted = json!({"partitions": vec![0; Differences::VALUES_MAX]});
        let mut differences = Differences::default();
        for _ in 0..3 {
            differences.add("topic:a", "", &deleted, &Value::Null);
        }
        assert_eq!((differences.found.len(), differences.omitted), (1, 2));
    }
}
