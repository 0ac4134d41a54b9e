//! The table of REST routes: the query and the body of each one.
//!
//! In the templates, `$items` is a list of `item`s. `$n` is the number of an item, and `$topic`,
//! `$group` and `$key` are its names.

use http_api::{kv, paths, queues, records, schemas};

/// The largest body with records or jobs.
const RECORDS_BYTES: usize = 16 << 20;

/// The number of JSON objects and arrays with records that fit into the share of one user.
const OBJECTS_MAX: usize = 50_000;

/// A metadata node proposes commands of up to 2 MiB.
const COMMAND_BYTES: usize = 1_900_000;

/// The largest body of acknowledgements and batches of keys.
const LIST_BYTES: usize = 512 << 10;

/// The largest body of all other routes of a broker.
pub(super) const SMALL_BYTES: usize = 64 << 10;

/// How to build the requests of a route.
#[derive(Debug, Clone, Copy)]
pub(super) struct RouteCase {
    pub(super) query: &'static str,
    pub(super) body: &'static str,
    /// Empty if the body has no list.
    pub(super) item: &'static str,
    pub(super) items_max: usize,
    pub(super) bytes_max: usize,
    /// Whether the response contains the large data of the attacker.
    pub(super) has_large_response: bool,
}

const PLAIN: RouteCase = RouteCase {
    query: "",
    body: "",
    item: "",
    items_max: queues::NEW_JOBS_MAX,
    bytes_max: 0,
    has_large_response: false,
};

/// For routes without lists whose valid requests would change the cluster.
const INVALID: RouteCase = RouteCase { body: r#"{"$key":0}"#, ..PLAIN };

const fn list(body: &'static str, item: &'static str, bytes_max: usize) -> RouteCase {
    RouteCase { body, item, bytes_max, ..PLAIN }
}

const fn query(query: &'static str) -> RouteCase {
    RouteCase { query, ..PLAIN }
}

const fn download(query: &'static str) -> RouteCase {
    RouteCase { query, has_large_response: true, ..PLAIN }
}

// The templates contain these limits as text.
const _: () =
    assert!(records::PAGE_RECORDS_MAX == 10_000 && queues::JOBS_MAX == 1_000 && kv::PAGE_MAX == 1_000);

/// Returns the case of a route in `rights::all`. A new route gets `None`.
pub(super) fn case(method: &str, path: &str) -> Option<RouteCase> {
    match method {
        _ if schemas::paths::is_registry_path(path) => registry_case(method, path),
        "GET" => read_case(path),
        "DELETE" => is_deletion(path).then_some(PLAIN),
        _ => metadata_case(method, path).or_else(|| data_case(method, path)),
    }
}

#[rustfmt::skip]
fn read_case(path: &str) -> Option<RouteCase> {
    Some(match path {
        paths::PARTITION_RECORDS => download("offset=0&maxRecords=10000"),
        paths::STREAM => download("offset=0"),
        paths::KV_KEYS => download("prefix=$key&limit=1000"),
        paths::KV_STREAM => download("prefix=$key"),
        paths::KV_CHANGES => download("prefix=$key&since=0"),
        paths::JOB_BODY => download(""),
        paths::JOBS => query("limit=1000"),
        paths::GROUPS => query("lag=true"),
        paths::HISTORY => query("author=$key&limit=1000"),
        paths::DIFF => query("from=1"),
        paths::LOGS => query("limit=10000"),
        paths::ACLS => query("resourceName=$topic"),
        paths::LIVEZ | paths::READYZ | paths::OPENAPI | paths::METRICS | paths::WOULD_REFUSE
        | paths::CONTROLLER | paths::CLUSTER | paths::TOPICS | paths::TOPIC | paths::DELETED_TOPICS
        | paths::PARTITION_LEADER | paths::BROKERS | paths::BROKER | paths::BROKER_CONFIGS
        | paths::CONFIGS_OF_BROKER | paths::GROUP_CONFIGS | paths::CONFIGS_OF_GROUP | paths::USERS
        | paths::USER | paths::QUOTAS | paths::SNAPSHOT | paths::KEY_SNAPSHOT | paths::REASSIGNMENTS
        | paths::FEATURES | paths::RAFT_STATUS | paths::RAFT_LOG | paths::RAFT_EVENTS
        | paths::RAFT_TERMS | paths::RAFT_MEMBERS | paths::STORAGE_STATUS | paths::STORAGE_LOGS
        | paths::STORAGE_SETTINGS
        | paths::STORAGE_HOLDS | paths::STORAGE_BLOCKED_GROUPS | paths::STORAGE_SNAPSHOT
        | paths::CONNECTIONS | paths::RECORD_TRACE | paths::WRITERS | paths::GROUP | paths::GROUP_DEAD
        | paths::GROUP_FINISHED | paths::SHARE_STATES | paths::QUEUES | paths::QUEUE | paths::JOB
        | paths::SCHEDULES | paths::KV_KEY | paths::KV_STATUS => PLAIN,
        _ => return None,
    })
}

#[rustfmt::skip]
fn is_deletion(path: &str) -> bool {
    matches!(
        path,
        paths::TOPIC | paths::DELETED_TOPIC | paths::BROKER | paths::USER | paths::USER_CREDENTIAL
        | paths::USER_TOKEN | paths::USER_ROLE | paths::RAFT_MEMBER | paths::GROUP | paths::QUEUE
        | paths::JOB | paths::SCHEDULE | paths::KV_KEY | paths::KV_SESSION
    )
}

#[rustfmt::skip]
fn metadata_case(method: &str, path: &str) -> Option<RouteCase> {
    let setting = r#""$key":"""#;
    let partition = r#"{"topicName":"absent","partition":$n}"#;
    Some(match (method, path) {
        ("POST", paths::TOPICS) => {
            let body = r#"{"topicName":"$topic","numPartitions":1,"replicationFactor":1,"configs":{$items}}"#;
            list(body, setting, COMMAND_BYTES)
        }
        ("PATCH", paths::TOPIC | paths::BROKER_CONFIGS | paths::CONFIGS_OF_BROKER | paths::CONFIGS_OF_GROUP) => {
            list(r#"{"configs":{$items}}"#, setting, COMMAND_BYTES)
        }
        ("POST", paths::ACLS) => list(r#"{"remove":[$items]}"#, r#"{"principal":"User:absent","resourceName":"$key"}"#, COMMAND_BYTES),
        ("POST", paths::ELECTIONS) => RouteCase { items_max: 10_000, ..list(r#"{"partitions":[$items]}"#, partition, COMMAND_BYTES) },
        ("POST", paths::REASSIGNMENTS) => RouteCase { items_max: 10_000, ..list(r#"{"reassignments":[$items]}"#, partition, COMMAND_BYTES) },
        ("PUT", paths::USER_PASSWORD | paths::USER_CREDENTIALS | paths::USER_ROLE)
        | ("PATCH", paths::QUOTAS)
        | ("POST", paths::DELETED_TOPIC | paths::BROKERS | paths::USER_TOKENS | paths::HEARTBEAT | paths::ISR
            | paths::SUSPICIONS | paths::INTERNAL_TOPICS | paths::PRODUCER_IDS | paths::TIERS
            | paths::LEADER_EPOCHS | paths::KEY_REVISION | paths::FEATURES | paths::RAFT_MEMBERS
            | paths::RAFT_MEMBER_REPLACE
            | paths::RAFT_TRANSFER_LEADER | paths::AUDIT | paths::STORAGE_METADATA | paths::MARKER_HOLD
            | paths::COMPACTION_PAUSE) => INVALID,
        ("PUT", paths::KV_KEY) => list(r#"{"value":[$items]}"#, r#"{"":$n}"#, SMALL_BYTES),
        ("POST", paths::KV_KEY) => RouteCase { body: r#"{"add":1}"#, ..PLAIN },
        ("POST", paths::KV_BATCH) => {
            RouteCase { items_max: 128, ..list(r#"{"do":[$items]}"#, r#"{"get":{"key":"$key"}}"#, LIST_BYTES) }
        }
        ("POST", paths::KV_SESSIONS) => RouteCase { body: r#"{"ttlMs":86400000}"#, ..PLAIN },
        ("POST", paths::KV_SESSION) => PLAIN,
        _ => return None,
    })
}

#[rustfmt::skip]
fn data_case(method: &str, path: &str) -> Option<RouteCase> {
    let name = r#""$key""#;
    let offset = r#"{"topic":"$topic","partition":0,"offset":$n}"#;
    Some(match (method, path) {
        // Only the first partitions exist, so most distinct items have an error in the response.
        ("POST", paths::RECORDS) => {
            let write = list(r#"{"records":[$items]}"#, r#"{"value":0,"partition":$n}"#, RECORDS_BYTES);
            RouteCase { items_max: OBJECTS_MAX, ..write }
        }
        ("POST", paths::TRANSACTIONS) => {
            let item = r#"{"topic":"$topic","records":[{"value":0}]}"#;
            RouteCase { items_max: OBJECTS_MAX / 3, ..list(r#"{"topics":[$items]}"#, item, COMMAND_BYTES) }
        }
        ("POST", paths::IMPORT) => RouteCase { query: "end=0", ..list("[$items]", "0", RECORDS_BYTES) },
        ("POST", paths::GROUP_OFFSETS) => {
            list(r#"{"to":"earliest","topics":[$items]}"#, r#"{"topic":"$topic"}"#, SMALL_BYTES)
        }
        ("POST", paths::GROUP_POLL) => {
            let poll = list(r#"{"maxRecords":1000,"leaseMs":100,"topics":[$items]}"#, r#""$topic""#, SMALL_BYTES);
            RouteCase { items_max: 100, has_large_response: true, ..poll }
        }
        ("POST", paths::GROUP_ACK) => list(r#"{"lease":"$group","records":[$items]}"#, offset, LIST_BYTES),
        ("POST", paths::GROUP_PARTITIONS) => list(r#"{"lease":{"topics":[$items]}}"#, r#""$topic""#, 1 << 20),
        ("POST", paths::GROUP_REDRIVE) => list(r#"{"ids":[$items]}"#, name, SMALL_BYTES),
        ("PUT", paths::QUEUE) => INVALID,
        ("POST", paths::JOBS) => list(r#"{"jobs":[$items]}"#, r#"{"body":0,"id":"$key"}"#, RECORDS_BYTES),
        ("PUT", paths::JOB) => list("[$items]", r#""$n""#, RECORDS_BYTES),
        ("PATCH", paths::JOB) => RouteCase { body: r#"{"priority":1}"#, ..PLAIN },
        ("POST", paths::TAKE_JOBS) => RouteCase { body: r#"{"maxJobs":1000,"leaseMs":100}"#, ..download("") },
        ("POST", paths::ACK_JOBS) => {
            let body = r#"{"lease":"11111111-1111-4111-8111-111111111111","jobs":[$items]}"#;
            RouteCase { items_max: queues::JOBS_MAX, ..list(body, name, LIST_BYTES) }
        }
        ("POST", paths::FAIL_JOBS) => {
            let body = r#"{"lease":"11111111-1111-4111-8111-111111111111","error":"$key","jobs":[$items]}"#;
            RouteCase { items_max: queues::JOBS_MAX, ..list(body, name, LIST_BYTES) }
        }
        ("POST", paths::REDRIVE_JOBS) => {
            RouteCase { items_max: queues::JOBS_MAX, ..list(r#"{"jobs":[$items]}"#, name, LIST_BYTES) }
        }
        ("PUT", paths::SCHEDULE) => list(r#"{"everyMs":1000,"body":[$items]}"#, "$n", LIST_BYTES),
        _ => return None,
    })
}

#[rustfmt::skip]
fn registry_case(method: &str, path: &str) -> Option<RouteCase> {
    use schemas::routes::{
        COMPATIBILITY, CONFIG, IMPORT, MIRROR, MODE, SCOPE_CONFIG, SCOPE_MODE, SUBJECT, VERSION_COMPATIBILITY, VERSIONS,
    };
    Some(match (method, path) {
        ("GET", _) => query("deleted=true&details=true&format=resolved"),
        ("DELETE", _) => PLAIN,
        ("POST", SUBJECT | VERSIONS | COMPATIBILITY | VERSION_COMPATIBILITY) => {
            let body = r#"{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[$items]}"}"#;
            let field = r#"{\"name\":\"f$n\",\"type\":\"int\",\"doc\":\"$key\"}"#;
            RouteCase { query: "verbose=true", items_max: 20_000, ..list(body, field, 1 << 20) }
        }
        ("POST", IMPORT) => {
            let version = r#"{"subject":"$topic","version":1,"id":1$n,"schema":"\"int\""}"#;
            list(r#"{"dryRun":true,"versions":[$items]}"#, version, COMMAND_BYTES)
        }
        ("PUT", CONFIG | SCOPE_CONFIG | MODE | SCOPE_MODE | MIRROR) => {
            RouteCase { body: r#"{"compatibility":"$key","mode":"$key","mirror":0}"#, ..PLAIN }
        }
        _ => return None,
    })
}
