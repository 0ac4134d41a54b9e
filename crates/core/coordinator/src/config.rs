//! The configuration of a coordinator, with Kafka's setting names and defaults.

use std::{collections::BTreeMap, str::FromStr, sync::Arc};

use thiserror::Error;

use crate::{GroupId, StreamsConfig, StreamsGroupConfig};

/// Whether a group with members can change its protocol (`group.consumer.migration.policy`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MigrationPolicy {
    /// In both directions.
    #[default]
    Bidirectional,
    /// From classic to consumer only.
    Upgrade,
    /// From consumer to classic only.
    Downgrade,
    /// In neither direction.
    Disabled,
}

/// Parses a policy name as Kafka spells it.
impl FromStr for MigrationPolicy {
    type Err = UnknownMigrationPolicy;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "bidirectional" => Ok(Self::Bidirectional),
            "upgrade" => Ok(Self::Upgrade),
            "downgrade" => Ok(Self::Downgrade),
            "disabled" => Ok(Self::Disabled),
            _ => Err(UnknownMigrationPolicy(name.to_owned())),
        }
    }
}

/// The name of a migration policy is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("invalid migration policy `{0}`; use bidirectional, upgrade, downgrade or disabled")]
pub struct UnknownMigrationPolicy(String);

/// The configuration of a coordinator. Times are in ms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CoordinatorConfig {
    /// `group.min.session.timeout.ms`: the minimum session timeout of a classic member.
    pub group_min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`: the maximum session timeout of a classic member.
    pub group_max_session_timeout_ms: i32,
    /// `group.initial.rebalance.delay.ms`: how long an empty group waits for more members before it
    /// rebalances.
    pub group_initial_rebalance_delay_ms: i32,
    /// `group.max.size`: the maximum number of members of a classic group.
    pub group_max_size: usize,
    /// `offset.metadata.max.bytes`: the maximum size of the metadata that a client stores with an
    /// offset.
    pub offset_metadata_max_bytes: usize,
    /// `max.message.bytes` of `__consumer_offsets`: the maximum size of a record.
    pub record_bytes_max: usize,
    /// `group.coordinator.memory.max.bytes`: the memory limit for groups and offsets, across all
    /// coordinators that share a [`Pool`](common::pool::Pool).
    pub memory_bytes_max: usize,
    /// `offsets.retention.minutes`, in ms.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`.
    pub offsets_retention_check_interval_ms: i64,
    /// `group.consumer.session.timeout.ms`: the session timeout of consumer groups that do not set
    /// their own.
    pub group_consumer_session_timeout_ms: i32,
    /// `group.consumer.heartbeat.interval.ms`: the maximum heartbeat interval of consumer groups
    /// that do not set their own.
    pub group_consumer_heartbeat_interval_ms: i32,
    /// `group.consumer.min.heartbeat.interval.ms`: the minimum heartbeat interval while a group is
    /// stable.
    pub group_consumer_min_heartbeat_interval_ms: i32,
    /// `group.consumer.max.size`: the maximum number of members of a consumer group.
    pub group_consumer_max_size: usize,
    /// `group.share.max.size`: the maximum number of members of a share group.
    pub group_share_max_size: usize,
    /// `group.share.session.timeout.ms`: for share groups that do not set their own.
    pub group_share_session_timeout_ms: i32,
    /// `group.share.heartbeat.interval.ms`: for share groups that do not set their own.
    pub group_share_heartbeat_interval_ms: i32,
    /// `group.consumer.migration.policy`.
    pub group_consumer_migration_policy: MigrationPolicy,
    /// `group.streams.*`.
    pub streams: StreamsConfig,
    /// Per-group configuration overrides.
    pub group_configs: Arc<BTreeMap<GroupId, GroupConfig>>,
}

/// The configuration of one group. Times are in ms. Fields that are `None` fall back to the
/// coordinator's [configuration](CoordinatorConfig).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupConfig {
    /// `consumer.session.timeout.ms`: the session timeout of its members.
    pub consumer_session_timeout_ms: Option<i32>,
    /// `consumer.heartbeat.interval.ms`: the heartbeat interval of its members.
    pub consumer_heartbeat_interval_ms: Option<i32>,
    /// `share.session.timeout.ms`: the session timeout for share group members.
    pub share_session_timeout_ms: Option<i32>,
    /// `share.heartbeat.interval.ms`: the heartbeat interval for share group members.
    pub share_heartbeat_interval_ms: Option<i32>,
    /// `streams.*`.
    pub streams: StreamsGroupConfig,
}

impl CoordinatorConfig {
    /// The session timeout for this consumer group, in ms.
    pub(crate) fn consumer_session_timeout_ms(&self, group_id: &GroupId) -> i32 {
        let own = self.group_configs.get(group_id).and_then(|own| own.consumer_session_timeout_ms);
        own.unwrap_or(self.group_consumer_session_timeout_ms)
    }

    /// The session timeout and the heartbeat interval of this share group, in ms.
    pub(crate) fn share_intervals_ms(&self, group_id: &GroupId) -> (i32, i32) {
        let own = self.group_configs.get(group_id);
        (
            own.and_then(|own| own.share_session_timeout_ms).unwrap_or(self.group_share_session_timeout_ms),
            own.and_then(|own| own.share_heartbeat_interval_ms)
                .unwrap_or(self.group_share_heartbeat_interval_ms),
        )
    }

    /// The minimum and maximum heartbeat interval of this consumer group while it is stable, in ms.
    /// Both are the same if the group sets its own interval.
    pub(crate) fn consumer_heartbeat_interval_ms(&self, group_id: &GroupId) -> (i32, i32) {
        match self.group_configs.get(group_id).and_then(|own| own.consumer_heartbeat_interval_ms) {
            Some(own) => (own, own),
            None => {
                (self.group_consumer_min_heartbeat_interval_ms, self.group_consumer_heartbeat_interval_ms)
            }
        }
    }
}

impl Default for CoordinatorConfig {
    fn default() -> Self {
        Self {
            group_min_session_timeout_ms: 6_000,
            group_max_session_timeout_ms: 1_800_000,
            group_initial_rebalance_delay_ms: 3_000,
            group_max_size: i32::MAX as usize,
            offset_metadata_max_bytes: 4_096,
            record_bytes_max: 1_048_588,
            memory_bytes_max: 1 << 30,
            offsets_retention_ms: 7 * 24 * 60 * 60 * 1_000,
            offsets_retention_check_interval_ms: 600_000,
            group_consumer_session_timeout_ms: 45_000,
            group_consumer_heartbeat_interval_ms: 5_000,
            group_consumer_min_heartbeat_interval_ms: 500,
            group_consumer_max_size: i32::MAX as usize,
            group_share_max_size: 200,
            group_share_session_timeout_ms: 45_000,
            group_share_heartbeat_interval_ms: 5_000,
            group_consumer_migration_policy: MigrationPolicy::Bidirectional,
            streams: StreamsConfig::default(),
            group_configs: Arc::default(),
        }
    }
}
