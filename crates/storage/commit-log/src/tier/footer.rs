//! The footer of a log object.

use common::{LeaderEpoch, Offset};
use record_batch::{Batch, BatchError, ProducerId};
use serde::{Deserialize, Serialize};

/// The format version that this build writes.
const FORMAT: u16 = 1;

pub const TRAILER_BYTES: usize = 16;

const MAGIC: [u8; 8] = *b"DMQLOG1\n";

/// The maximum size of a footer. The footer of a 256 MiB object is about 30 KiB.
const FOOTER_BYTES_MAX: u32 = 64 << 20;

/// Describes the batches of a log object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LogObjectFooter {
    pub format: u16,
    /// The size of all batches.
    pub data_bytes: u64,
    pub first_offset: Offset,
    /// The offset after the last record.
    pub end_offset: Offset,
    /// The leader epochs of the batches.
    pub epochs: Vec<ObjectEpoch>,
    /// Transactions that were aborted in this object.
    pub aborted: Vec<ObjectTransaction>,
    /// Transactions that are still open at the end of this object.
    pub open: Vec<ObjectTransaction>,
    /// One entry for each MiB.
    pub index: Vec<IndexEntry>,
}

/// The first offset of a leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectEpoch {
    pub leader_epoch: LeaderEpoch,
    /// The first offset written in this epoch.
    pub first_offset: Offset,
}

/// An aborted or open transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectTransaction {
    pub producer_id: i64,
    /// The offset of the transaction's first record in this partition.
    pub first_offset: Offset,
    /// The offset of the marker. `None` if the transaction is open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub marker_offset: Option<Offset>,
}

impl ObjectTransaction {
    pub fn producer(&self) -> ProducerId {
        ProducerId(self.producer_id)
    }
}

/// A run of complete batches of about 1 MiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IndexEntry {
    /// The position of the first batch in the object.
    pub position: u64,
    /// The offset of the first record in this run.
    pub first_offset: Offset,
    /// The largest timestamp of all records, in ms since 1970.
    pub max_timestamp_ms: i64,
    /// The CRC-32C of the batches.
    pub crc32c: u32,
}

/// The last bytes of a log object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trailer {
    pub footer_bytes: u32,
    /// The CRC-32C of the footer.
    pub crc32c: u32,
}

/// A log object is damaged, or has a newer format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FooterError {
    #[error("the object does not end with the trailer of a log object")]
    NoTrailer,
    /// The footer is longer than the object or the limit.
    #[error(
        "the footer length is {footer_bytes} bytes, which is invalid for an object of {object_bytes} \
         bytes"
    )]
    Length {
        /// The size of the footer according to the trailer.
        footer_bytes: u32,
        object_bytes: u64,
    },
    /// The checksum of the footer is wrong.
    #[error("the footer is damaged")]
    Damaged,
    /// The object was written by a newer version.
    #[error("the log object has format {found}; this version reads up to {FORMAT}")]
    NewerFormat {
        /// The format version of the object.
        found: u16,
    },
    /// The footer does not describe the batches.
    #[error("{0}")]
    Mismatch(String),
    #[error("batch at position {position}: {source}")]
    Batch {
        /// The position of the batch in the object.
        position: u64,
        source: BatchError,
    },
}

impl Trailer {
    /// Reads a trailer from the last [`TRAILER_BYTES`] of an object with this size.
    ///
    /// # Errors
    /// Returns [`FooterError::NoTrailer`], or [`FooterError::Length`] if the footer cannot be this
    /// long.
    pub fn parse(bytes: &[u8], object_bytes: u64) -> Result<Self, FooterError> {
        let (numbers, magic) = bytes.split_last_chunk::<8>().ok_or(FooterError::NoTrailer)?;
        let ([a, b, c, d, e, f, g, h], &MAGIC) =
            (numbers.last_chunk::<8>().ok_or(FooterError::NoTrailer)?, magic)
        else {
            return Err(FooterError::NoTrailer);
        };
        let footer_bytes = u32::from_be_bytes([*a, *b, *c, *d]);
        let crc32c = u32::from_be_bytes([*e, *f, *g, *h]);
        let fits = u64::from(footer_bytes) + TRAILER_BYTES as u64 <= object_bytes;
        if !fits || footer_bytes > FOOTER_BYTES_MAX {
            return Err(FooterError::Length { footer_bytes, object_bytes });
        }
        Ok(Self { footer_bytes, crc32c })
    }

    fn encode(self) -> [u8; TRAILER_BYTES] {
        let mut bytes = [0; TRAILER_BYTES];
        let (numbers, magic) = bytes.split_at_mut(8);
        let parts = (u64::from(self.footer_bytes) << 32) | u64::from(self.crc32c);
        numbers.copy_from_slice(&parts.to_be_bytes());
        magic.copy_from_slice(&MAGIC);
        bytes
    }
}

impl LogObjectFooter {
    pub(super) const fn new(first_offset: Offset) -> Self {
        Self {
            format: FORMAT,
            data_bytes: 0,
            first_offset,
            end_offset: first_offset,
            epochs: Vec::new(),
            aborted: Vec::new(),
            open: Vec::new(),
            index: Vec::new(),
        }
    }

    /// Encodes the footer and trailer that end an object.
    pub fn encode(&self) -> Vec<u8> {
        // Plain structs with string keys can be serialized as JSON.
        let mut bytes = serde_json::to_vec(self).unwrap_or_default();
        let footer_bytes = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        let trailer = Trailer { footer_bytes, crc32c: crc32c::crc32c(&bytes) };
        bytes.extend_from_slice(&trailer.encode());
        bytes
    }

    /// Parses a footer. `bytes` are those between the batches and the trailer.
    pub fn parse(bytes: &[u8], trailer: Trailer) -> Result<Self, FooterError> {
        #[derive(Deserialize)]
        struct Version {
            format: u16,
        }
        if crc32c::crc32c(bytes) != trailer.crc32c {
            return Err(FooterError::Damaged);
        }
        let version: Version = serde_json::from_slice(bytes).map_err(|_| FooterError::Damaged)?;
        if version.format > FORMAT {
            return Err(FooterError::NewerFormat { found: version.format });
        }
        serde_json::from_slice(bytes).map_err(|_| FooterError::Damaged)
    }

    /// Parses a whole object. Returns the footer and the batches.
    ///
    /// # Errors
    /// Returns [`FooterError`]. The batches are not checked, see [`check`](Self::check).
    pub fn split(object: &[u8]) -> Result<(Self, &[u8]), FooterError> {
        let (rest, trailer) = object.split_last_chunk::<TRAILER_BYTES>().ok_or(FooterError::NoTrailer)?;
        let trailer = Trailer::parse(trailer, object.len() as u64)?;
        let footer_bytes = usize::try_from(trailer.footer_bytes).unwrap_or(usize::MAX);
        let position = rest.len().checked_sub(footer_bytes).ok_or(FooterError::Damaged)?;
        let (batches, footer) = rest.split_at(position);
        let footer = Self::parse(footer, trailer)?;
        if footer.data_bytes != batches.len() as u64 {
            let expected = footer.data_bytes;
            let found = batches.len();
            return Err(FooterError::Mismatch(format!(
                "the batches total {found} bytes, but the footer specifies {expected}"
            )));
        }
        Ok((footer, batches))
    }

    /// Checks all batches: their checksums, their order, and the checksums in the index.
    ///
    /// # Errors
    /// Returns the first damage that is found.
    pub fn check(&self, batches: &[u8]) -> Result<(), FooterError> {
        let end = batches.len() as u64;
        let ends = self.index.iter().skip(1).map(|entry| entry.position).chain([end]);
        for (entry, end) in self.index.iter().zip(ends) {
            let range = usize::try_from(entry.position).ok().zip(usize::try_from(end).ok());
            let part = range.and_then(|(start, end)| batches.get(start..end));
            if part.map(crc32c::crc32c) != Some(entry.crc32c) {
                let position = entry.position;
                return Err(FooterError::Mismatch(format!("the bytes from position {position} are damaged")));
            }
        }
        let mut position = 0;
        let mut next = self.first_offset;
        for batch in Batch::all(batches) {
            let batch = batch.map_err(|source| FooterError::Batch { position, source })?;
            batch.check_crc().map_err(|source| FooterError::Batch { position, source })?;
            let header = batch.header();
            if header.base_offset < next {
                let base = header.base_offset;
                return Err(FooterError::Mismatch(format!(
                    "the batch at offset {base} overlaps the previous batch, which ends at {next}"
                )));
            }
            next = header.next_offset();
            position += batch.bytes().len() as u64;
        }
        if next != self.end_offset {
            let expected = self.end_offset;
            return Err(FooterError::Mismatch(format!("the last offset is {next}, not {expected}")));
        }
        Ok(())
    }
}
