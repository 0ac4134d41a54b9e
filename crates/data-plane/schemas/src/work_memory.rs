//! Divides [`MemoryShare::SchemaWork`] between new schemas and the schemas of records.

use runtime::memory::MemoryShare;

/// Returns the memory for evicted schemas that batches and pages still use, in bytes.
pub(crate) fn held_bytes_max() -> usize {
    MemoryShare::SchemaWork.bytes() / 5
}

/// Returns the memory for the schemas in requests to the registry, in bytes.
pub(crate) fn draft_bytes_max() -> usize {
    MemoryShare::SchemaWork.bytes() - held_bytes_max()
}
