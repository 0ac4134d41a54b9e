//! Digests of replicated data. They are the same on every build and machine.

use serde::Serialize;
use sha2::{Digest as _, Sha256};

/// Returns a truncated hash of the entry's JSON form, which is stable. A collection's digest is the
/// sum of its entries' digests.
pub(crate) fn digest(entry: &impl Serialize) -> u64 {
    let json = serde_json::to_vec(entry).expect("the replicated types can be serialized as JSON");
    let hash: [u8; 32] = Sha256::digest(json).into();
    hash.first_chunk().map_or(0, |first| u64::from_le_bytes(*first))
}
