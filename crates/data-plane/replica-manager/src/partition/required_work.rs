//! The work that each batch of a client needs before it is appended.

use std::sync::{
    Arc, Mutex, OnceLock,
    atomic::{AtomicBool, AtomicI16, AtomicUsize, Ordering},
};

use record_batch::{BatchHeader, BatchRules, Compression, TargetCodec};
use runtime::lock::abort_if_poisoned;
use settings::topic_config::{self, TopicConfig};
use tokio::sync::Semaphore;

use super::{decompression::Decompression, options::log_options};

/// The sentinel for keeping the client's codec (`compression.type=producer`).
const ANY: i16 = -1;

/// The work that the topic settings require for each batch. It can be read without the partition
/// lock.
#[derive(Debug)]
pub(crate) struct RequiredWork {
    codec: AtomicI16,
    rules: Mutex<BatchRules>,
    /// The compressed size from which batches probably exceed the limit of a quick check.
    large_batch_bytes: AtomicUsize,
    validates_schemas: AtomicBool,
    /// The decompression threads that batches of this partition may use, so that one partition
    /// cannot occupy all of them.
    threads: OnceLock<Arc<Semaphore>>,
}

impl RequiredWork {
    pub(crate) fn new(config: &TopicConfig) -> Self {
        let work = Self {
            codec: AtomicI16::new(ANY),
            rules: Mutex::default(),
            large_batch_bytes: AtomicUsize::new(usize::MAX),
            validates_schemas: AtomicBool::new(false),
            threads: OnceLock::new(),
        };
        work.set(config);
        work
    }

    pub(crate) fn set(&self, config: &TopicConfig) {
        let code = codec_of(config.compression).map_or(ANY, |target| target.codec.code());
        self.codec.store(code, Ordering::Relaxed);
        *abort_if_poisoned(self.rules.lock()) = log_options(config, 0).rules;
        self.validates_schemas.store(config.schema_validation.is_enabled(), Ordering::Relaxed);
    }

    pub(crate) fn thread_permits(&self, all: &Decompression) -> &Arc<Semaphore> {
        self.threads.get_or_init(|| Arc::new(Semaphore::new(all.threads_per_partition())))
    }

    pub(crate) fn rules(&self) -> BatchRules {
        *abort_if_poisoned(self.rules.lock())
    }

    /// Records that a batch of this compressed size has exceeded the limit of a quick check.
    pub(crate) fn note_large_batch(&self, bytes: usize) {
        self.large_batch_bytes.store(bytes - bytes / 4, Ordering::Relaxed);
    }

    /// Whether a quick check of a batch of this compressed size would probably be wasted. Each such
    /// batch raises the threshold a little, because the compression ratio can change.
    pub(crate) fn predict_large_batch(&self, bytes: usize) -> bool {
        let raise = |threshold: usize| (bytes >= threshold).then(|| threshold + threshold / 256 + 1);
        self.large_batch_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, raise).is_ok()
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
