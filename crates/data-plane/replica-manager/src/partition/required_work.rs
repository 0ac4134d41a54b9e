//! The work that each batch of a client needs before it is appended.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, AtomicI16, Ordering},
};

use record_batch::{BatchHeader, Compression, RecordCheck, TargetCodec};
use settings::topic_config::{self, TopicConfig};
use tokio::sync::Semaphore;

use super::{decompression::Decompression, options::record_check};

/// The sentinel for keeping the client's codec (`compression.type=producer`).
const ANY: i16 = -1;

/// The work that the topic settings require for each batch. It can be read without the partition
/// lock.
#[derive(Debug)]
pub(crate) struct RequiredWork {
    codec: AtomicI16,
    checks_records: AtomicBool,
    validates_schemas: AtomicBool,
    /// The decompression threads that batches of this partition may use, so that one partition
    /// cannot occupy all of them.
    threads: OnceLock<Arc<Semaphore>>,
}

impl RequiredWork {
    pub(crate) fn new(config: &TopicConfig) -> Self {
        let work = Self {
            codec: AtomicI16::new(ANY),
            checks_records: AtomicBool::new(false),
            validates_schemas: AtomicBool::new(false),
            threads: OnceLock::new(),
        };
        work.set(config);
        work
    }

    pub(crate) fn set(&self, config: &TopicConfig) {
        let code = codec_of(config.compression).map_or(ANY, |target| target.codec.code());
        self.codec.store(code, Ordering::Relaxed);
        let checks_records = record_check(config) > RecordCheck::Header;
        self.checks_records.store(checks_records, Ordering::Relaxed);
        self.validates_schemas.store(config.schema_validation.is_enabled(), Ordering::Relaxed);
    }

    pub(crate) fn thread_permits(&self, all: &Decompression) -> &Arc<Semaphore> {
        self.threads.get_or_init(|| Arc::new(Semaphore::new(all.threads_per_partition())))
    }

    pub(crate) fn checks_records(&self) -> bool {
        self.checks_records.load(Ordering::Relaxed)
    }

    pub(crate) fn validates_schemas(&self) -> bool {
        self.validates_schemas.load(Ordering::Relaxed)
    }

    /// Whether the batch's codec differs from the topic's. `false` if the header is invalid.
    pub(crate) fn converts(&self, batch: &[u8]) -> bool {
        let target = self.codec.load(Ordering::Relaxed);
        if target == ANY {
            return false;
        }
        let codec = BatchHeader::parse(batch).and_then(|header| header.attributes.compression());
        codec.is_ok_and(|codec| codec.code() != target)
    }
}

/// Returns the codec of a `compression.type`. `None` means that batches keep their codec.
pub(crate) fn codec_of(compression: topic_config::Compression) -> Option<TargetCodec> {
    use topic_config::Compression as Setting;
    let (codec, level) = match compression {
        Setting::Producer => return None,
        Setting::Uncompressed => (Compression::None, None),
        Setting::Gzip { level } => (Compression::Gzip, Some(level)),
        Setting::Snappy => (Compression::Snappy, None),
        Setting::Lz4 => (Compression::Lz4, None),
        Setting::Zstd { level } => (Compression::Zstd, Some(level)),
    };
    Some(TargetCodec { codec, level })
}
