//! The subscriptions of a group's members: topic names and regular expressions.

use std::collections::BTreeMap;

use common::Fnv1a;

use crate::{
    TopicInfo, Topics,
    api::TopicFilter,
    records::{ConsumerGroupMemberMetadataValue, RegularExpressionValue},
    regular_expression::compile,
};

/// The `version` of matches that were restricted by a [`TopicFilter`].
const FILTERED: i64 = -1;

/// The interval at which filtered matches are checked for permission changes, in ms.
const FILTER_INTERVAL_MS: i64 = 10_000;

/// The topics that a regular expression may match. As in Kafka, the permissions of one member apply
/// to all members with the same expression (KAFKA-18813).
#[derive(Debug)]
struct Visibility {
    /// `None`: all topics.
    filter: Option<TopicFilter>,
    /// The time of the last check, on the monotonic clock in ms.
    checked_ms: i64,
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
    visibility: BTreeMap<String, Visibility>,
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
                self.visibility.remove(expression);
            }
        }
    }

    /// Records a heartbeat from a member that uses this expression. Its filter replaces the stored
    /// one if the heartbeat contains the expression. Returns whether the matches must be checked
    /// again.
    pub(super) fn note_filter(
        &mut self,
        expression: &str,
        filter: Option<&TopicFilter>,
        is_sent: bool,
        now_ms: i64,
    ) -> bool {
        if !is_sent && let Some(known) = self.visibility.get_mut(expression) {
            let is_due =
                known.filter.is_some() && now_ms.saturating_sub(known.checked_ms) >= FILTER_INTERVAL_MS;
            if is_due {
                known.checked_ms = now_ms;
            }
            return is_due;
        }
        let visibility = Visibility { filter: filter.cloned(), checked_ms: now_ms };
        self.visibility.insert(expression.to_owned(), visibility);
        self.resolved.get(expression).is_some_and(|known| filter.is_some() || known.version == FILTERED)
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

    /// Resolves regular expressions to topics: the new ones and the outdated ones. Returns the
    /// expressions whose matches have changed.
    pub(super) fn resolve(
        &self,
        topics: &Topics,
        is_outdated: impl Fn(&str) -> bool,
        now_unix_ms: i64,
        owner_of: impl Fn(&str) -> common::pool::Owner,
    ) -> Vec<(String, RegularExpressionValue)> {
        let mut changed = Vec::new();
        for expression in self.expressions.keys() {
            let known = self.resolved.get(expression);
            if known.is_some() && !is_outdated(expression) {
                continue;
            }
            let Ok(compiled) = compile(expression) else { continue };
            let filtered = known.filter(|known| known.version == FILTERED);
            let filter = self.visibility.get(expression).map(|visibility| visibility.filter.as_ref());
            let is_visible = |name: &str| match filter {
                Some(filter) => filter.is_none_or(|filter| filter.accepts(name)),
                // Filtered matches cannot grow until the permissions are known again.
                None => filtered.is_none_or(|known| has_topic(known, name)),
            };
            let is_filtered = filter.map_or_else(|| filtered.is_some(), |filter| filter.is_some());
            // Internal topics are included, as in Kafka. Clients filter them out if necessary.
            let named = topics.iter().map(|(name, _)| name.as_str());
            let named = named.filter(|name| is_visible(name) && compiled.is_match(name));
            let named: Vec<String> = named.map(str::to_owned).collect();
            if known.is_none_or(|known| known.topics != named) || is_filtered != filtered.is_some() {
                let version = if is_filtered { FILTERED } else { 0 };
                let owner = owner_of(expression);
                let value =
                    RegularExpressionValue { topics: named, version, timestamp_ms: now_unix_ms, owner };
                changed.push((expression.clone(), value));
            }
        }
        changed
    }

    /// The subscribed topics that exist.
    pub(super) fn topics<'a>(&'a self, topics: &Topics) -> BTreeMap<&'a str, TopicInfo> {
        let matched = self.resolved.values().flat_map(|value| value.topics.iter().map(String::as_str));
        let all = self.names.keys().map(String::as_str).chain(matched);
        all.filter_map(|name| Some((name, topics.get(name)?))).collect()
    }

    /// A hash that changes when the set of topics or one of the topics changes.
    pub(super) fn hash(&self, topics: &Topics) -> i64 {
        let hash = self.topics(topics).into_iter().fold(Fnv1a::default(), |hash, (name, info)| {
            hash.bytes(name.as_bytes()).bytes(info.id.0.as_bytes()).bytes(&info.partitions.to_be_bytes())
        });
        hash.value().cast_signed()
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
