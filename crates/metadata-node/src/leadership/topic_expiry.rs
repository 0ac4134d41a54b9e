//! Decides when the records of deleted topics are purged.
//!
//! The deadline of a topic is a wall time on which most nodes agree. Their clocks can jump
//! together, so the monotonic clock must confirm it: either this controller has known the topic for
//! its whole retention, or the deadline has been in the past for `clock.jump.pause.ms`. Only the
//! first rule applies to topics that are deleted after a jump back, because their deadlines can be
//! too early.

use std::{collections::BTreeMap, time::Duration};

use common::{MetadataVersion, TopicId};
use metadata_client::quorum_clock::DIFFERENCE_MAX_MS;
use metadata_core::State;
use settings::{
    TopicConfig,
    broker_config::{CLOCK_JUMP_PAUSE_MS, LOG_CLEANUP_PAUSED, topic_defaults},
};
use tokio::time::Instant;

/// The deleted topics that the controller has seen in its term.
#[derive(Default)]
pub(super) struct TopicExpiry {
    /// The key includes the version of the deletion, since a restored topic can be deleted again.
    topics: BTreeMap<(TopicId, MetadataVersion), ExpiryTimes>,
    /// The wall time of the previous search.
    searched_ms: u64,
    has_jumped_back: bool,
}

struct ExpiryTimes {
    known_since: Instant,
    overdue_since: Option<Instant>,
    is_deadline_trusted: bool,
}

impl TopicExpiry {
    /// Returns the topics to purge.
    pub(super) fn find_expired(&mut self, state: &State, now: Instant, unix_ms: u64) -> Vec<TopicId> {
        self.has_jumped_back |= unix_ms.saturating_add(DIFFERENCE_MAX_MS.unsigned_abs()) < self.searched_ms;
        self.searched_ms = unix_ms;
        let configs = state.broker_configs();
        if configs.cluster_value(LOG_CLEANUP_PAUSED) {
            return Vec::new();
        }
        let pause = configs.cluster_value(CLOCK_JUMP_PAUSE_MS);
        let defaults = topic_defaults(&[configs.cluster_wide()]);
        let mut earlier = std::mem::take(&mut self.topics);
        let mut expired = Vec::new();
        for deleted in state.deleted_topics().iter() {
            let key = (deleted.topic.topic_id, deleted.deleted_at);
            let mut times = earlier.remove(&key).unwrap_or(ExpiryTimes {
                known_since: now,
                overdue_since: None,
                is_deadline_trusted: !self.has_jumped_back,
            });
            if unix_ms < deleted.restorable_until_ms {
                times.overdue_since = None;
            } else {
                let retention_ms = TopicConfig::of(&deleted.topic, &defaults).deletion_retention_ms;
                if (times.is_deadline_trusted && now - *times.overdue_since.get_or_insert(now) >= pause)
                    || now - times.known_since >= Duration::from_millis(retention_ms.unsigned_abs())
                {
                    expired.push(deleted.topic.topic_id);
                }
            }
            self.topics.insert(key, times);
        }
        expired
    }
}
