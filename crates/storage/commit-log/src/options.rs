//! The settings of a log.

use std::path::Path;

use common::Offset;
use record_batch::BatchRules;

/// When appended batches are acknowledged and synced.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FlushPolicy {
    /// Acknowledge after the sync. Batches that arrive during a sync share the next one.
    #[default]
    Ack,
    /// Acknowledge after the write. Sync after `max_ms`, or when too many bytes are unsynced
    /// ([`LogOptions::unsynced_bytes_max`]).
    Interval {
        /// Maximum time between a write and its sync, in ms (`flush.ms`).
        max_ms: i64,
    },
    /// Acknowledge after the write. Sync only when too many bytes are unsynced.
    Os,
}

/// The settings of a log. Settings with a Kafka name behave like Kafka's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogOptions {
    /// Maximum size of a segment (`segment.bytes`). A larger batch gets its own segment.
    pub segment_bytes: u32,
    /// Maximum size of a segment's index (`segment.index.bytes`). The index takes 32 bytes per
    /// batch.
    pub index_bytes: u32,
    /// Maximum time span between a segment's first and last timestamps, in ms (`segment.ms`).
    pub segment_ms: i64,
    /// Maximum random reduction of `segment_ms`, in ms (`segment.jitter.ms`). It keeps many logs
    /// from rolling their segments at the same time.
    pub segment_jitter_ms: i64,
    /// With this many [stored segments](crate::Log::stored_segment_count), the log ignores lower
    /// limits until its last segment has 16 MiB, and deletes files without a delay.
    pub small_segments_max: usize,
    /// How long the files of deleted segments remain on disk, in ms (`file.delete.delay.ms`).
    pub file_delete_delay_ms: i64,
    /// When batches are acknowledged and synced.
    pub flush: FlushPolicy,
    /// Flush when this many bytes are unsynced, or when a completed segment is unsynced. This
    /// applies to every policy. Producers do not wait for this flush.
    ///
    /// Without this limit, unsynced bytes could fill the memory. The operating system would then
    /// write them all at once and block appends. The recovery point would also fall behind, because
    /// it covers only durable records.
    pub unsynced_bytes_max: u64,
    /// Advance the recovery point after this many bytes. This bounds how much is scanned after a
    /// crash.
    pub checkpoint_bytes: u64,
    /// Memory for the latest batches, in bytes. Consumers at the end of the log read from it.
    pub tail_bytes: usize,
    pub rules: BatchRules,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            index_bytes: 10 << 20,
            segment_ms: 7 * 24 * 3_600_000,
            segment_jitter_ms: 0,
            small_segments_max: usize::MAX,
            file_delete_delay_ms: 0,
            flush: FlushPolicy::default(),
            unsynced_bytes_max: 4 << 20,
            checkpoint_bytes: 16 << 20,
            tail_bytes: 1 << 20,
            rules: BatchRules::default(),
        }
    }
}

impl LogOptions {
    /// Returns the maximum time span of the segment at `base`, in ms. The jitter is derived from
    /// the segment's name, so it is the same after a restart.
    pub(crate) fn segment_ms_of(&self, dir: &Path, base: Offset) -> i64 {
        let jitter_max = self.segment_jitter_ms.min(self.segment_ms);
        if jitter_max <= 0 {
            return self.segment_ms;
        }
        let name = crc32c::crc32c(dir.as_os_str().as_encoded_bytes());
        let hash = crc32c::crc32c_append(name, &base.0.to_be_bytes());
        self.segment_ms - i64::from(hash) % jitter_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_differs_between_segments() {
        let options = LogOptions { segment_ms: 1_000, segment_jitter_ms: 300, ..LogOptions::default() };
        let of = |dir: &str, base| options.segment_ms_of(Path::new(dir), Offset(base));
        let spans_ms: Vec<_> = (0..100).flat_map(|base| [of("a-0", base), of("a-1", base)]).collect();
        assert!(spans_ms.iter().all(|ms| (701..=1_000).contains(ms)), "{spans_ms:?}");
        let distinct: std::collections::BTreeSet<_> = spans_ms.iter().collect();
        assert!(distinct.len() > 50, "{distinct:?}");
        assert_eq!(of("a-0", 7), of("a-0", 7));
        let without = LogOptions { segment_jitter_ms: 0, ..options.clone() };
        assert_eq!(without.segment_ms_of(Path::new("a-0"), Offset(7)), 1_000);
        let more = LogOptions { segment_jitter_ms: i64::MAX, ..options };
        assert!((1..=1_000).contains(&more.segment_ms_of(Path::new("a-0"), Offset(7))));
    }
}
