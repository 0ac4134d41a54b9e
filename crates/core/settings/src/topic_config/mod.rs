//! The settings of topics, with the names, types, bounds and defaults of Kafka 4 (`TopicConfig` and
//! `LogConfig`).
//!
//! - `declarations`: each setting, for example `retention.ms`.
//! - `portability`: the settings that can be copied to Apache Kafka.
//! - `reader`: reads the typed value of one setting.
//! - `removal`: compares the settings that can remove records.
//! - `schemas`: the settings for the validation of records.
//! - `validation`: checks values before they are stored.
//! - `values`: [`TopicConfig`], the typed values that brokers work with.
//!
//! The list is closed: an unknown name is an error, so a misspelled setting is noticed when it is
//! set and not when the data is lost. The list is also part of the protocol, because replicated
//! commands are checked against it. Changing it requires a new feature level.
//!
//! Each setting has an effect: it has a field in [`TopicConfig`] and a test of the broker that
//! shows what it does. A setting whose feature does not exist here accepts only the value that
//! describes the actual behavior ([`ValueKind::Fixed`], [`ValueKind::AlwaysMet`]).
//!
//! [`ValueKind::Fixed`]: crate::ValueKind::Fixed
//! [`ValueKind::AlwaysMet`]: crate::ValueKind::AlwaysMet

mod declarations;
mod portability;
mod reader;
mod removal;
mod schemas;
mod validation;
mod values;

pub use declarations::SETTINGS;
pub(crate) use declarations::TOPIC_DEFAULTS;
pub use portability::is_portable;
pub use schemas::{SchemaValidation, SubjectNameStrategy, ValidationMode};
pub use validation::{InvalidTopicConfig, validate, validate_change};
pub use values::{
    CleanupPolicy, Compression, FlushPolicy, ThrottledReplicas, TimestampType, TopicConfig,
    min_insync_replicas, unclean_leader_election_enable,
};

use crate::{Configs, Setting};

/// The setting that makes a topic reject produced records.
pub const READ_ONLY: &str = declarations::READ_ONLY.setting.name;

/// The size of the largest batch that a topic accepts, in bytes, regardless of `max.message.bytes`.
/// Followers, backups and mirrors have fixed limits, and must be able to copy each batch.
pub const BATCH_BYTES_MAX: u32 = 100 << 20;

/// The setting that allows share groups to write dead letters to a topic.
pub const ACCEPTS_DEAD_LETTERS: &str = declarations::ERRORS_DEADLETTERQUEUE_GROUP_ENABLE.setting.name;

/// The values that replace the defaults of the cluster in a topic for dead letters. Dead letters
/// stay until an administrator deletes them, and come from topics with other size limits.
pub const DEAD_LETTER_DEFAULTS: [(&str, &str); 4] = [
    ("cleanup.policy", "delete"),
    ("max.message.bytes", "2147483647"),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
];

/// The settings of tiered storage. Their defaults disable it.
pub const TIER_SETTINGS: [&str; 7] = [
    "local.retention.bytes",
    "local.retention.ms",
    "remote.copy.lag.bytes",
    "remote.copy.lag.ms",
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
    "remote.storage.enable",
];

/// Returns the topic setting called `name`.
pub fn setting(name: &str) -> Option<&'static Setting> {
    // A test checks that the list is sorted.
    let index = SETTINGS.binary_search_by(|setting| setting.name.cmp(name)).ok()?;
    SETTINGS.get(index)
}

/// Whether a topic with these settings rejects produced records.
pub fn is_read_only(configs: &Configs) -> bool {
    declarations::READ_ONLY.read(configs.get(READ_ONLY).map(String::as_str))
}

#[cfg(test)]
mod tests;
