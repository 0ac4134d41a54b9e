//! Keeps the matches of regular expressions up to date. Only heartbeats refresh them, so the work
//! belongs to a client: see [`TopicSearch`](crate::api::TopicSearch).

use common::Now;

use super::{group::ConsumerGroup, subscriptions::LastSearch};
use crate::{
    MemberId, Record,
    api::{ConsumerGroupHeartbeat, TopicFilter, TopicMatches},
    context::Context,
    records::RegularExpressionValue,
};

/// The interval at which filtered matches are checked for permission changes, in ms.
const FILTER_INTERVAL_MS: i64 = 10_000;

impl ConsumerGroup {
    /// Returns the member's expression and its filter, if the matches are missing or outdated. A
    /// heartbeat that contains the expression replaces the filter.
    pub(crate) fn needed_search(
        &self,
        request: &ConsumerGroupHeartbeat,
        now: Now,
    ) -> Option<(String, Option<TopicFilter>)> {
        let sent = request.subscribed_topic_regex.as_ref();
        let stored = || self.members.get(&request.member_id)?.metadata.subscribed_topic_regex.as_ref();
        let expression = sent.or_else(stored)?;
        let last = self.subscriptions.searches.get(expression);
        match last.filter(|last| sent.is_none() || last.filter == request.visible_topics) {
            Some(last) if now.monotonic_ms < last.due_ms => None,
            Some(last) => Some((expression.clone(), last.filter.clone())),
            None => Some((expression.clone(), request.visible_topics.clone())),
        }
    }

    /// Stores the result of a member's search. Returns whether the matches have changed.
    pub(super) fn store_matches(
        &mut self,
        ctx: &mut Context<'_>,
        member_id: &MemberId,
        matches: TopicMatches,
    ) -> bool {
        let TopicMatches { expression, filter, searched, names } = matches;
        let metadata = self.members.get(member_id).map(|member| &member.metadata);
        let subscriber = metadata.filter(|it| it.subscribed_topic_regex.as_ref() == Some(&expression));
        let Some(owner) = subscriber.map(|metadata| metadata.owner.clone()) else { return false };
        let due_ms = match filter {
            // The topics have changed during the search.
            _ if !std::ptr::eq(searched.as_ref(), ctx.topics) => i64::MIN,
            Some(_) => ctx.now.monotonic_ms.saturating_add(FILTER_INTERVAL_MS),
            None => i64::MAX,
        };
        self.subscriptions.searches.insert(expression.clone(), LastSearch { filter, due_ms });
        let known = self.subscriptions.resolved.get(&expression);
        if known.is_some_and(|known| known.topics == names || self.partitions_max(ctx).is_some()) {
            return false;
        }
        let value =
            RegularExpressionValue { topics: names, version: 0, timestamp_ms: ctx.now.unix_ms, owner };
        let group_id = self.id.clone();
        let value = Some(value);
        self.write(ctx, Record::ConsumerGroupRegularExpression { group_id, expression, value });
        true
    }

    /// Makes the next heartbeats match all expressions again.
    pub(super) fn expire_matches(&mut self) {
        for search in self.subscriptions.searches.values_mut() {
            search.due_ms = i64::MIN;
        }
    }
}
