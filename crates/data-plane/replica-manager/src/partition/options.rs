//! Derives the options of a log from the settings of its topic.

use commit_log::{FlushPolicy, LogOptions, RetentionOptions};
use record_batch::{self, BatchRules, RecordCheck, buffer_bytes_max};
use settings::topic_config::{self, TimestampType, TopicConfig};

/// The maximum number of segments deleted at a time. Later writes of the log wait for that.
pub(crate) const SEGMENTS_PER_PASS: usize = 2;

/// The maximum decompressed size of a batch whose records are checked or converted, as a multiple
/// of `max.message.bytes`. This limits the processing time per batch, not the memory. Producers do
/// not reach it, because they limit a batch by its size before or shortly after compression.
const DECOMPRESSED_RATIO: usize = 4;

/// The lowest such limit in topics whose batches are compacted or converted, and in all others.
const REWRITTEN_BYTES_MIN: usize = 64 << 20;
const CHECKED_BYTES_MIN: usize = 256 << 20;

/// Returns the options of a log whose topic has these settings.
pub(crate) fn log_options(config: &TopicConfig, tail_bytes: usize) -> LogOptions {
    let timestamp_type = match config.message_timestamp_type {
        TimestampType::CreateTime => record_batch::TimestampType::CreateTime,
        TimestampType::LogAppendTime => record_batch::TimestampType::LogAppendTime,
    };
    let max_bytes = usize::try_from(config.max_message_bytes).unwrap_or(usize::MAX);
    let rules = BatchRules {
        max_bytes,
        max_decompressed_bytes: decompressed_bytes_max(config, max_bytes),
        max_decompressed_record_bytes: config
            .max_decompressed_message_bytes
            .map_or(usize::MAX, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX)),
        timestamp_type,
        timestamp_before_max_ms: config.message_timestamp_before_max_ms,
        timestamp_after_max_ms: config.message_timestamp_after_max_ms,
        records: record_check(config),
    };
    let flush = match config.flush_policy {
        topic_config::FlushPolicy::Ack => FlushPolicy::Ack,
        topic_config::FlushPolicy::Interval => FlushPolicy::Interval { max_ms: config.flush_ms },
        topic_config::FlushPolicy::Os => FlushPolicy::Os,
    };
    LogOptions {
        segment_bytes: config.segment_bytes,
        index_bytes: config.segment_index_bytes,
        segment_ms: segment_ms(config),
        segment_jitter_ms: config.segment_jitter_ms,
        file_delete_delay_ms: config.file_delete_delay_ms,
        flush,
        tail_bytes,
        rules,
        ..LogOptions::default()
    }
}

fn decompressed_bytes_max(config: &TopicConfig, batch_bytes_max: usize) -> usize {
    let bytes = batch_bytes_max.saturating_mul(DECOMPRESSED_RATIO);
    if config.cleanup_policy.compact || config.compression != topic_config::Compression::Producer {
        // A compaction must be able to read the batch, even after a delete horizon has enlarged it.
        bytes.max(REWRITTEN_BYTES_MIN).min(buffer_bytes_max() / 2)
    } else {
        bytes.max(CHECKED_BYTES_MIN)
    }
}

/// Returns the parts of a client's batch that the topic's settings make the leader validate.
pub(crate) fn record_check(config: &TopicConfig) -> RecordCheck {
    if config.cleanup_policy.compact {
        RecordCheck::Keys
    } else if config.validates_records
        || config.max_decompressed_message_bytes.is_some()
        // The header has only the newest timestamp.
        || config.message_timestamp_before_max_ms < i64::MAX
    {
        RecordCheck::Records
    } else {
        RecordCheck::Header
    }
}

/// Returns the age at which a segment is closed. Compaction skips the active segment, so that
/// segment must be closed in time to meet `max.compaction.lag.ms` (`LogConfig.maxSegmentMs` in
/// Kafka).
fn segment_ms(config: &TopicConfig) -> i64 {
    if config.cleanup_policy.compact {
        config.segment_ms.min(config.max_compaction_lag_ms)
    } else {
        config.segment_ms
    }
}

/// Returns how many records may remain unsynced. `None` means no limit.
pub(crate) fn unsynced_records_max(config: &TopicConfig) -> Option<i64> {
    (config.flush_policy == topic_config::FlushPolicy::Interval).then_some(config.flush_messages)
}

/// Returns the retention limits for local disks. `None` means that nothing is deleted by age or
/// size.
pub(crate) fn retention(config: &TopicConfig) -> Option<RetentionOptions> {
    let total = total_retention(config)?;
    let max_age_ms = config.local_retention_ms;
    let max_bytes = config.local_retention_bytes;
    Some(if config.remote_storage_enable {
        RetentionOptions { max_age_ms, max_bytes, ..total }
    } else {
        total
    })
}

/// Returns the retention limits for all records of a partition, on local disks and in object
/// storage.
pub(crate) fn total_retention(config: &TopicConfig) -> Option<RetentionOptions> {
    retention_limits(config).filter(|_| !config.read_only)
}

/// Returns the limits of [`total_retention`], also for a read-only topic.
pub(crate) fn retention_limits(config: &TopicConfig) -> Option<RetentionOptions> {
    (config.cleanup_policy.delete && !config.is_cleanup_paused).then_some(RetentionOptions {
        max_age_ms: config.retention_ms,
        max_bytes: config.retention_bytes,
        segments_per_pass: SEGMENTS_PER_PASS,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(settings: &[(&str, &str)]) -> TopicConfig {
        TopicConfig::new(&settings.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect())
    }

    #[test]
    fn a_lower_bound_for_timestamps_applies_to_each_record() {
        let disabled = ("record.validation.enable", "false");
        assert_eq!(record_check(&config(&[disabled])), RecordCheck::Header);
        assert_eq!(
            record_check(&config(&[disabled, ("message.timestamp.before.max.ms", "1000")])),
            RecordCheck::Records
        );
    }

    #[test]
    fn defaults_equal_those_of_kafka() {
        let config = TopicConfig::default();
        let mut options = LogOptions::default();
        options.rules.records = RecordCheck::Records;
        options.rules.max_decompressed_bytes = CHECKED_BYTES_MIN;
        assert_eq!(log_options(&config, options.tail_bytes), options);
        let retention = retention(&config).unwrap();
        assert_eq!((retention.max_age_ms, retention.max_bytes), (Some(7 * 24 * 3_600_000), None));
        assert_eq!(unsynced_records_max(&config), None);
    }

    #[test]
    fn log_options_follow_the_topic_settings() {
        let config = config(&[
            ("cleanup.policy", "compact"),
            ("max.message.bytes", "500"),
            ("segment.bytes", "1024"),
            ("segment.index.bytes", "640"),
            ("flush.policy", "interval"),
            ("flush.ms", "9"),
            ("flush.messages", "3"),
        ]);
        let options = log_options(&config, 7);
        assert_eq!(retention(&config), None);
        assert_eq!(options.rules.records, RecordCheck::Keys);
        assert_eq!((options.rules.max_bytes, options.segment_bytes, options.tail_bytes), (500, 1024, 7));
        assert_eq!(options.index_bytes, 640);
        assert_eq!(options.flush, FlushPolicy::Interval { max_ms: 9 });
        assert_eq!(unsynced_records_max(&config), Some(3));
    }
}
