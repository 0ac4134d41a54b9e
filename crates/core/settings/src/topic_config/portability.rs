//! The topic settings that can be copied to Apache Kafka.

use super::declarations::*;

/// The settings that Apache Kafka does not have.
const EXTENSIONS: [&str; 10] = [
    DELETION_PROTECTION.setting.name,
    DELETION_RETENTION_MS.setting.name,
    FLUSH_POLICY.setting.name,
    KEY_SCHEMA_VALIDATION.setting.name,
    KEY_SUBJECT_NAME_STRATEGY.setting.name,
    READ_ONLY.setting.name,
    RECORD_VALIDATION_ENABLE.setting.name,
    SCHEMA_VALIDATION_MODE.setting.name,
    VALUE_SCHEMA_VALIDATION.setting.name,
    VALUE_SUBJECT_NAME_STRATEGY.setting.name,
];

/// Kafka's minimum for `segment.bytes`.
const KAFKA_SEGMENT_BYTES_MIN: u32 = 1 << 20;

/// Whether each cluster of Apache Kafka accepts this valid value. Kafka refuses all settings of a
/// topic if it refuses one.
pub fn is_portable(name: &str, value: &str) -> bool {
    if name == SEGMENT_BYTES.setting.name {
        SEGMENT_BYTES.read(Some(value)) >= KAFKA_SEGMENT_BYTES_MIN
    } else if name == REMOTE_STORAGE_ENABLE.setting.name {
        // Tiered storage needs a plugin, which Kafka does not include.
        !REMOTE_STORAGE_ENABLE.read(Some(value))
    } else {
        !EXTENSIONS.contains(&name)
    }
}
