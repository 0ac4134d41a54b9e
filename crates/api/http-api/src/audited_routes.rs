//! The REST requests that get an audit entry.
//!
//! Each request that can change something gets one, unless it is listed here. A new route therefore
//! needs no code for the audit log.

use crate::{paths, schemas::routes};

/// Paths whose changes reach the audit log through the history of the metadata.
const IN_HISTORY: [&str; 22] = [
    paths::TOPICS,
    paths::TOPIC,
    paths::DELETED_TOPIC,
    paths::BROKERS,
    paths::BROKER,
    paths::BROKER_CONFIGS,
    paths::CONFIGS_OF_BROKER,
    paths::CONFIGS_OF_GROUP,
    paths::ACLS,
    paths::USER,
    paths::USER_PASSWORD,
    paths::USER_CREDENTIALS,
    paths::USER_CREDENTIAL,
    paths::USER_TOKENS,
    paths::USER_TOKEN,
    paths::USER_ROLE,
    paths::QUOTAS,
    paths::ISR,
    paths::LEADER_EPOCHS,
    paths::ELECTIONS,
    paths::REASSIGNMENTS,
    paths::FEATURES,
];

/// Paths of the key-value store. It records each deletion itself, because a batch can have several.
const OF_KEYS: [&str; 5] =
    [paths::KV_KEY, paths::KV_KEY_ROUTE, paths::KV_BATCH, paths::KV_SESSIONS, paths::KV_SESSION];

/// The frequent requests of producers, consumers, workers, backups and nodes.
const TRAFFIC: [(&str, &str); 16] = [
    ("POST", paths::RECORDS),
    ("POST", paths::TRANSACTIONS),
    ("POST", paths::GROUP_POLL),
    ("POST", paths::GROUP_ACK),
    ("POST", paths::JOBS),
    ("PUT", paths::JOB),
    ("POST", paths::TAKE_JOBS),
    ("POST", paths::ACK_JOBS),
    ("POST", paths::FAIL_JOBS),
    ("POST", paths::MARKER_HOLD),
    ("POST", paths::COMPACTION_PAUSE),
    ("POST", paths::HEARTBEAT),
    ("POST", paths::STORAGE_METADATA),
    ("POST", routes::SUBJECT),
    ("POST", routes::COMPATIBILITY),
    ("POST", routes::VERSION_COMPATIBILITY),
];

/// Whether the server records a request of a user. `path` is the template of the route.
#[inline]
pub fn is_audited(method: &str, path: &str) -> bool {
    !(matches!(method, "GET" | "HEAD")
        || TRAFFIC.contains(&(method, path))
        || OF_KEYS.contains(&path)
        || IN_HISTORY.contains(&path))
}
