//! Queries and bodies that make a route expensive without destroying data. A route needs no entry.
//!
//! In the templates, `$items` is a list of `item`s. `$n` is the number of an item, and `$topic`,
//! `$group` and `$key` are its names.

use http_api::{
    kv, queues, records,
    route::{Route, Server},
    routes::{self, registry},
};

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

/// Returns the entry of a route, or else a request that changes nothing.
pub(super) fn case(route: &Route) -> RouteCase {
    let entries = [reads(), metadata_changes(), data_changes(), registry_changes()];
    match (entries.into_iter().flatten().find(|(row, _)| *row == route), route.method) {
        (Some((_, case)), _) => case,
        (None, "GET") if route.server == Server::Registry => {
            query("deleted=true&details=true&format=resolved")
        }
        (None, "GET" | "DELETE") => PLAIN,
        (None, _) if route.server == Server::Registry => {
            RouteCase { body: r#"{"compatibility":"$key","mode":"$key","mirror":0}"#, ..PLAIN }
        }
        (None, _) => INVALID,
    }
}

type Entries = Vec<(&'static Route, RouteCase)>;

fn reads() -> Entries {
    vec![
        (&routes::READ_RECORDS, download("offset=0&maxRecords=10000")),
        (&routes::STREAM_RECORDS, download("offset=0")),
        (&routes::LIST_KEYS, download("prefix=$key&limit=1000")),
        (&routes::STREAM_KEYS, download("prefix=$key")),
        (&routes::LIST_KEY_CHANGES, download("prefix=$key&since=0")),
        (&routes::GET_JOB_BODY, download("")),
        (&routes::LIST_JOBS, query("limit=1000")),
        (&routes::LIST_GROUPS, query("lag=true")),
        (&routes::GET_HISTORY, query("author=$key&limit=1000")),
        (&routes::GET_DIFF, query("from=1")),
        (&routes::GET_LOGS, query("limit=10000")),
        (&routes::LIST_ACLS, query("resourceName=$topic")),
    ]
}

fn metadata_changes() -> Entries {
    let setting = r#""$key":"""#;
    let settings = list(r#"{"configs":{$items}}"#, setting, COMMAND_BYTES);
    let topic = r#"{"topicName":"$topic","numPartitions":1,"replicationFactor":1,"configs":{$items}}"#;
    let acl = r#"{"principal":"User:absent","resourceName":"$key"}"#;
    let partition = r#"{"topicName":"absent","partition":$n}"#;
    let partitions = |body| RouteCase { items_max: 10_000, ..list(body, partition, COMMAND_BYTES) };
    let batch = list(r#"{"do":[$items]}"#, r#"{"get":{"key":"$key"}}"#, LIST_BYTES);
    vec![
        (&routes::CREATE_TOPIC, list(topic, setting, COMMAND_BYTES)),
        (&routes::ALTER_TOPIC, settings),
        (&routes::ALTER_CLUSTER_BROKER_CONFIGS, settings),
        (&routes::ALTER_BROKER_CONFIGS, settings),
        (&routes::ALTER_GROUP_CONFIGS, settings),
        (&routes::ALTER_ACLS, list(r#"{"remove":[$items]}"#, acl, COMMAND_BYTES)),
        (&routes::ELECT_LEADERS, partitions(r#"{"partitions":[$items]}"#)),
        (&routes::REASSIGN_PARTITIONS, partitions(r#"{"reassignments":[$items]}"#)),
        (&routes::PUT_KEY, list(r#"{"value":[$items]}"#, r#"{"":$n}"#, SMALL_BYTES)),
        (&routes::ADD_TO_KEY, RouteCase { body: r#"{"add":1}"#, ..PLAIN }),
        (&routes::CHANGE_KEYS, RouteCase { items_max: 128, ..batch }),
        (&routes::START_SESSION, RouteCase { body: r#"{"ttlMs":86400000}"#, ..PLAIN }),
        (&routes::RENEW_SESSION, PLAIN),
    ]
}

fn data_changes() -> Entries {
    let name = r#""$key""#;
    let topic = r#""$topic""#;
    let offset = r#"{"topic":"$topic","partition":0,"offset":$n}"#;
    // Only the first partitions exist, so most distinct items have an error in the response.
    let write = list(r#"{"records":[$items]}"#, r#"{"value":0,"partition":$n}"#, RECORDS_BYTES);
    let transaction =
        list(r#"{"topics":[$items]}"#, r#"{"topic":"$topic","records":[{"value":0}]}"#, COMMAND_BYTES);
    let reset = list(r#"{"to":"earliest","topics":[$items]}"#, r#"{"topic":"$topic"}"#, SMALL_BYTES);
    let poll = list(r#"{"maxRecords":1000,"leaseMs":100,"topics":[$items]}"#, topic, SMALL_BYTES);
    let jobs = |body| RouteCase { items_max: queues::JOBS_MAX, ..list(body, name, LIST_BYTES) };
    vec![
        (&routes::PRODUCE, RouteCase { items_max: OBJECTS_MAX, ..write }),
        (&routes::WRITE_TRANSACTION, RouteCase { items_max: OBJECTS_MAX / 3, ..transaction }),
        (&routes::IMPORT_RECORDS, RouteCase { query: "end=0", ..list("[$items]", "0", RECORDS_BYTES) }),
        (&routes::RESET_GROUP, reset),
        (&routes::POLL_GROUP, RouteCase { items_max: 100, has_large_response: true, ..poll }),
        (&routes::ACK_GROUP, list(r#"{"lease":"$group","records":[$items]}"#, offset, LIST_BYTES)),
        (&routes::LEAD_GROUP_PARTITIONS, list(r#"{"lease":{"topics":[$items]}}"#, topic, 1 << 20)),
        (&routes::REDRIVE_DEAD_LETTERS, list(r#"{"ids":[$items]}"#, name, SMALL_BYTES)),
        (&routes::ENQUEUE_JOBS, list(r#"{"jobs":[$items]}"#, r#"{"body":0,"id":"$key"}"#, RECORDS_BYTES)),
        (&routes::PUT_JOB, list("[$items]", r#""$n""#, RECORDS_BYTES)),
        (&routes::CHANGE_JOB, RouteCase { body: r#"{"priority":1}"#, ..PLAIN }),
        (&routes::TAKE_JOBS, RouteCase { body: r#"{"maxJobs":1000,"leaseMs":100}"#, ..download("") }),
        (&routes::ACK_JOBS, jobs(r#"{"lease":"11111111-1111-4111-8111-111111111111","jobs":[$items]}"#)),
        (
            &routes::FAIL_JOBS,
            jobs(r#"{"lease":"11111111-1111-4111-8111-111111111111","error":"$key","jobs":[$items]}"#),
        ),
        (&routes::REDRIVE_JOBS, jobs(r#"{"jobs":[$items]}"#)),
        (&routes::PUT_SCHEDULE, list(r#"{"everyMs":1000,"body":[$items]}"#, "$n", LIST_BYTES)),
    ]
}

fn registry_changes() -> Entries {
    let body = r#"{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[$items]}"}"#;
    let field = r#"{\"name\":\"f$n\",\"type\":\"int\",\"doc\":\"$key\"}"#;
    let schema = RouteCase { query: "verbose=true", items_max: 20_000, ..list(body, field, 1 << 20) };
    let version = r#"{"subject":"$topic","version":1,"id":1$n,"schema":"\"int\""}"#;
    vec![
        (&registry::LOOK_UP, schema),
        (&registry::REGISTER, schema),
        (&registry::CHECK_COMPATIBILITY, schema),
        (&registry::CHECK_AGAINST_VERSION, schema),
        (&registry::IMPORT, list(r#"{"dryRun":true,"versions":[$items]}"#, version, COMMAND_BYTES)),
    ]
}
