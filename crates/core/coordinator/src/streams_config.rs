//! The configuration of streams groups, with Kafka's setting names and defaults. Times are in ms.

use crate::{CoordinatorConfig, GroupId};

/// The minimum heartbeat interval while a group is stable. Kafka's minimum is 5 s, with which a
/// member would learn of a rebalance only after that time.
const CALM_INTERVAL_MIN_MS: i32 = 500;

/// The broker's settings `group.streams.*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsConfig {
    pub session_timeout_ms: i32,
    /// The maximum heartbeat interval.
    pub heartbeat_interval_ms: i32,
    /// The maximum number of members of a group.
    pub max_size: usize,
    /// The number of standbys for each task with a changelog.
    pub num_standby_replicas: usize,
    /// How long an empty group waits for more members before it assigns tasks.
    pub initial_rebalance_delay_ms: i32,
    /// Only returned to members.
    pub task_offset_interval_ms: i32,
    /// Only returned to members.
    pub acceptable_recovery_lag: i64,
    /// Members without these tags get a status. The assignor ignores tags, as in Kafka.
    pub rack_aware_assignment_tags: Vec<String>,
}

/// The settings `streams.*` of one group. Fields that are `None` fall back to [`StreamsConfig`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsGroupConfig {
    pub session_timeout_ms: Option<i32>,
    pub heartbeat_interval_ms: Option<i32>,
    pub num_standby_replicas: Option<usize>,
    pub initial_rebalance_delay_ms: Option<i32>,
    pub task_offset_interval_ms: Option<i32>,
    pub acceptable_recovery_lag: Option<i64>,
    pub rack_aware_assignment_tags: Option<Vec<String>>,
}

impl Default for StreamsConfig {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            max_size: i32::MAX as usize,
            num_standby_replicas: 0,
            initial_rebalance_delay_ms: 3_000,
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
            rack_aware_assignment_tags: Vec::new(),
        }
    }
}

/// The settings that apply to one streams group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EffectiveStreamsConfig<'a> {
    broker: &'a StreamsConfig,
    own: Option<&'a StreamsGroupConfig>,
}

impl CoordinatorConfig {
    pub(crate) fn streams_group(&self, group_id: &GroupId) -> EffectiveStreamsConfig<'_> {
        let own = self.group_configs.get(group_id).map(|own| &own.streams);
        EffectiveStreamsConfig { broker: &self.streams, own }
    }
}

macro_rules! own_or_broker {
    ($($name:ident: $type:ty),*) => {
        $(pub(crate) fn $name(self) -> $type {
            self.own.and_then(|own| own.$name).unwrap_or(self.broker.$name)
        })*
    };
}

impl<'a> EffectiveStreamsConfig<'a> {
    own_or_broker!(
        session_timeout_ms: i32,
        num_standby_replicas: usize,
        initial_rebalance_delay_ms: i32,
        task_offset_interval_ms: i32,
        acceptable_recovery_lag: i64
    );

    /// The minimum and maximum heartbeat interval while the group is stable. Both are the same if
    /// the group sets its own interval.
    pub(crate) fn heartbeat_interval_ms(self) -> (i32, i32) {
        let own = self.own.and_then(|own| own.heartbeat_interval_ms);
        own.map_or((CALM_INTERVAL_MIN_MS, self.broker.heartbeat_interval_ms), |own| (own, own))
    }

    pub(crate) fn required_tags(self) -> &'a [String] {
        let own = self.own.and_then(|own| own.rack_aware_assignment_tags.as_ref());
        own.unwrap_or(&self.broker.rack_aware_assignment_tags)
    }
}
