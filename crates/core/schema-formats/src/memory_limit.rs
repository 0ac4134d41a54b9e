//! The memory that validations may use. The limits belong to the process, so that no caller can
//! forget them.

use std::sync::atomic::{AtomicUsize, Ordering};

static JSON_TREE_BYTES_MAX: AtomicUsize = AtomicUsize::new(128 << 20);
static PATTERN_CACHE_BYTES_MAX: AtomicUsize = AtomicUsize::new(64 << 20);

/// Lowers the memory for the parsed values of one payload of a JSON Schema.
pub fn limit_json_trees(bytes: usize) {
    JSON_TREE_BYTES_MAX.fetch_min(bytes, Ordering::Relaxed);
}

/// Returns the most memory for the parsed values of one payload, in bytes.
pub fn json_tree_bytes_max() -> usize {
    JSON_TREE_BYTES_MAX.load(Ordering::Relaxed)
}

/// Sets the memory for the search caches of all patterns of all schemas.
pub fn limit_pattern_caches(bytes: usize) {
    PATTERN_CACHE_BYTES_MAX.store(bytes, Ordering::Relaxed);
}

pub(crate) fn pattern_cache_bytes_max() -> usize {
    PATTERN_CACHE_BYTES_MAX.load(Ordering::Relaxed)
}
