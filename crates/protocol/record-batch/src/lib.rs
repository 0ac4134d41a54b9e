//! Record batches in Kafka's format (magic 2, KIP-98).
//!
//! Producers send batches, logs store them and consumers fetch them. A [`Batch`] consists of a
//! [`BatchHeader`] of 61 bytes and its [records](Record), which may be compressed. Most code reads
//! only the header. Records are decompressed to validate a client's batch, to find a timestamp, to
//! compact a log and to show them to REST clients.
//!
//! - `batch`, `header`, `record`: read a batch. [`RecordStream`] decompresses one record at a time.
//! - `builder`: create batches.
//! - `validate`, `framing`, `recompress`, `timestamps`: check and convert client batches.
//! - `producer`, `control`, `aborted`: idempotent producers and transactions.
//! - `compacted`: copy a batch without some of its records, for compaction.
//! - `record_copy`: copy one record of any size to another batch.
//! - `runs`: select and group whole batches, for backups and mirrors.
//! - `memory_limit`: bounds the buffers of all of them. `scratch` reuses these buffers.
//!
//! All input is untrusted. Every length is checked against the remaining bytes before it is used,
//! and decompression stops at a limit. Format:
//! <https://kafka.apache.org/documentation/#recordbatch>.

pub mod binary;

mod aborted;
mod batch;
mod builder;
mod compacted;
mod compression;
mod compressor;
mod control;
mod decoder;
mod decompressor;
mod error;
mod framing;
mod header;
mod memory_limit;
mod producer;
mod recompress;
mod record;
mod record_copy;
mod runs;
mod scratch;
mod snappy;
mod stream;
mod timestamps;
mod validate;

pub use aborted::AbortedFilter;
pub use batch::Batch;
pub use builder::{BatchBuilder, BuildError};
pub use compacted::{CompactedBatchBuilder, encode_placeholder, encode_without_records};
pub use compression::Compression;
pub use control::{ControlRecord, TransactionResult};
pub use error::BatchError;
pub use header::{Attributes, BatchHeader, HEADER_BYTES, TimestampType};
pub use memory_limit::{buffer_bytes_max, limit_buffers};
pub use producer::{ProducerId, ProducerStamp};
pub use recompress::{TargetCodec, recompress};
pub use record::{Headers, NewRecord, Payload, Record, RecordHeader, Records};
pub use record_copy::RecordCopy;
pub use runs::{BatchRun, BatchSelection};
pub use stream::{RecordPosition, RecordStream};
pub use timestamps::{compute_max_timestamp, correct_max_timestamp};
pub use validate::{
    BatchRules, InvalidBatch, InvalidTimestamp, LeaderTime, RecordCheck, validate, validate_header,
};

#[cfg(test)]
mod tests;
