//! The subscriptions of a group's members: topic names and regular expressions.

use std::collections::BTreeMap;

use common::CollectTree;

use crate::{
    TopicInfo, Topics,
    api::TopicFilter,
    records::{ConsumerGroupMemberMetadataValue, RegularExpressionValue},
};

/// The last search for the matches of a regular expression.
#[derive(Debug)]
pub(super) struct LastSearch {
    /// The topics that it could match; `None`: all. As in Kafka, the permissions of one member
    /// apply to all members with the same expression (KAFKA-18813).
    pub(super) filter: Option<TopicFilter>,
    /// The time of the next search, on the monotonic clock in ms.
    pub(super) due_ms: i64,
}

/// The subscriptions of all members, each with its number of subscribers.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    /// The number of members for each topic name.
    names: BTreeMap<String, usize>,
    /// The number of members for each regular expression.
    expressions: BTreeMap<String, usize>,
    /// The topics that match each regular expression. New expressions have no entry yet.
    pub(super) resolved: BTreeMap<String, RegularExpressionValue>,
    /// Not stored in the log. After a failover, the next heartbeat of a member restores it.
    pub(super) searches: BTreeMap<String, LastSearch>,
}

impl Subscriptions {
    pub(super) fn add(&mut self, member: &ConsumerGroupMemberMetadataValue) {
        for name in &member.subscribed_topic_names {
            *self.names.entry(name.clone()).or_default() += 1;
        }
        if let Some(expression) = &member.subscribed_topic_regex {
            *self.expressions.entry(expression.clone()).or_default() += 1;
        }
    }

    pub(super) fn remove(&mut self, member: &ConsumerGroupMemberMetadataValue) {
        for name in &member.subscribed_topic_names {
            decrement(&mut self.names, name);
        }
        if let Some(expression) = &member.subscribed_topic_regex {
            decrement(&mut self.expressions, expression);
            if !self.expressions.contains_key(expression) {
                self.searches.remove(expression);
            }
        }
    }

    pub(super) fn contains(&self, topic: &str) -> bool {
        self.names.contains_key(topic) || self.resolved.values().any(|value| has_topic(value, topic))
    }

    /// Regular expressions that no member uses any more.
    pub(super) fn obsolete(&self) -> Vec<String> {
        self.resolved
            .keys()
            .filter(|expression| !self.expressions.contains_key(*expression))
            .cloned()
            .collect()
    }

    /// The subscribed topics that exist.
    pub(super) fn topics<'a>(&'a self, topics: &Topics) -> BTreeMap<&'a str, TopicInfo> {
        let matched = self.resolved.values().flat_map(|value| value.topics.iter().map(String::as_str));
        let all = self.names.keys().map(String::as_str).chain(matched);
        all.filter_map(|name| Some((name, topics.get(name)?))).collect_tree()
    }

    /// A hash that changes when the set of topics or one of the topics changes.
    pub(super) fn hash(&self, topics: &Topics) -> i64 {
        topics.hash(self.topics(topics).into_keys())
    }
}

fn has_topic(matches: &RegularExpressionValue, topic: &str) -> bool {
    matches.topics.binary_search_by(|name| name.as_str().cmp(topic)).is_ok()
}

fn decrement(counts: &mut BTreeMap<String, usize>, key: &str) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}
