//! The limits of the key-value store. They protect the quorum: each entry must be stored by a
//! majority before it takes effect, and every node keeps the store in memory.
//!
//! All limits are part of the protocol, as in [`common::limits`].

/// Maximum length of a key, in bytes.
pub const KEY_BYTES_MAX: usize = 512;
/// Maximum length of a value as compact JSON, in bytes.
pub const VALUE_BYTES_MAX: usize = 64 * 1_024;
/// Maximum nesting depth of arrays and objects in a value.
pub const VALUE_DEPTH_MAX: usize = 64;
/// Maximum number of conditions and operations in a batch.
pub const BATCH_OPERATIONS_MAX: usize = 128;
/// Maximum total length of all keys and values in a batch, in bytes.
pub const BATCH_BYTES_MAX: usize = 512 * 1_024;
/// Maximum number of keys in the store.
pub const KEYS_MAX: usize = 1_000_000;
/// Maximum total length of all keys and values in the store, in bytes.
pub const STORE_BYTES_MAX: usize = 64 * 1_024 * 1_024;
/// The least that a key counts in its owner's share of [`STORE_BYTES_MAX`], in bytes. It keeps
/// users from reaching [`KEYS_MAX`].
pub const KEY_SHARE_BYTES_MIN: usize = 64;
/// The prefix of the keys with which a restore records its progress. They have their own space, so
/// that the backup of a full store can be restored.
pub const RESTORE_KEYS: &str = "_restores/";
pub const SESSIONS_MAX: usize = 16_384;
/// The estimated memory of a session without its keys, in bytes.
pub const SESSION_BYTES: usize = 256;
/// Maximum number of keys attached to one session.
pub const SESSION_KEYS_MAX: usize = 1_000;
/// Minimum and maximum time to live of a session, in ms.
pub const SESSION_TTL_MS: std::ops::RangeInclusive<u64> = 1_000..=24 * 60 * 60 * 1_000;
/// Shortest and longest lifetime of a key, in ms.
pub const KEY_TTL_MS: std::ops::RangeInclusive<u64> = 100..=366 * 24 * 60 * 60 * 1_000;
/// Largest absolute value of a counter. All integers up to it are exact in JavaScript.
pub const COUNTER_MAX: i64 = (1 << 53) - 1;
/// Highest value to which the revision can be raised. Subsequent revisions are still exact in
/// JavaScript.
pub const RAISED_REVISION_MAX: u64 = 1 << 52;

/// Maximum number of requests that are remembered for idempotency.
pub const REQUESTS_MAX: usize = 262_144;
/// Maximum time for which a request is remembered, in ms.
pub const REQUESTS_AGE_MS_MAX: u64 = 15 * 60 * 1_000;
/// Maximum size of a result that is kept as long as its request, in bytes.
pub const SMALL_RESULT_BYTES_MAX: usize = 128;
/// Maximum size of all larger remembered results, in bytes.
pub const LARGE_RESULTS_BYTES_MAX: usize = 16 * 1_024 * 1_024;

const _: () = {
    assert!(VALUE_BYTES_MAX + KEY_BYTES_MAX <= BATCH_BYTES_MAX, "a single value must fit into a batch");
    assert!(BATCH_BYTES_MAX <= STORE_BYTES_MAX, "a batch must fit into the store");
    assert!(2 * BATCH_BYTES_MAX <= LARGE_RESULTS_BYTES_MAX, "the largest result must fit");
};
