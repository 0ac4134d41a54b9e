//! Log objects: consecutive batches of one partition in object storage, with an index.
//!
//! ```text
//!   batches    byte for byte as in a .log file
//!   footer     JSON, see LogObjectFooter
//!   trailer    16 bytes: length and CRC-32C of the footer, both 32-bit and big-endian, and the
//!              magic bytes `DMQLOG1\n`
//! ```
//!
//! All later releases can read existing log objects. `docs/develop/data-files.md` describes them.
//! This module only encodes and decodes them.

mod builder;
mod footer;
#[cfg(test)]
mod tests;

pub use builder::{LogObjectBuilder, ObjectError};
pub use footer::{
    FooterError, IndexEntry, LogObjectFooter, ObjectEpoch, ObjectTransaction, TRAILER_BYTES, Trailer,
};
