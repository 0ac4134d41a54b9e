//! The binary format of all values: [`Decoder`], [`Encoder`], and [`Wire`] for each type.
//!
//! A message version is either plain or *flexible* (KIP-482). In a flexible version, lengths are
//! varints and every structure ends with tagged fields. Readers skip unknown tagged fields. The
//! decoder and the encoder handle the difference, so the generated messages do not have to.

mod decode;
mod encode;
mod error;
mod wire;

pub use decode::{CostLimit, Decoder, MEMORY_ALLOWANCE_BYTES, MEMORY_PER_INPUT_BYTE};
pub use encode::{Encoder, Insert, TagCount};
pub use error::{DecodeError, DecodeProblem, EncodeError};
pub use wire::{Struct, Wire};
