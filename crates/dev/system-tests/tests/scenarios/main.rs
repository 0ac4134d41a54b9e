//! Scenarios with real clusters. They run on SQLite, and also on Postgres if they test what the
//! metadata nodes store.
//!
//! | module | scenario |
//! |---|---|
//! | `election` | 1: one leader per term, and all nodes agree on it |
//! | `discovery` | 2: a starting broker finds the controller, also while nodes are down |
//! | `heartbeats` | 3: heartbeats follow the configured interval and return the metadata version |
//! | `drills` | 4, 5, 8, 9: all drills pass |
//! | `catch_up` | 6: a broker pulls changes or a full image after an absence |
//! | `durability` | 7: acknowledged changes reach all nodes and survive SIGKILL of all |
//! | `identity` | 10, 11: a node without its disk, and two nodes on one database |
//! | `quorum` | metadata nodes without brokers: signals, restarts and failover |
//! | `listeners` | brokers with an internal and an external Kafka listener |
//! | `addresses` | brokers without an entry, and commands behind forwarded ports |
//! | `replication` | records survive SIGKILL of partition leaders and of all brokers |
//! | `shutdowns` | brokers that receive SIGTERM at the same time stop one after the other |
//! | `on_call` | disks, log levels and the support bundle, with half of the cluster down |
//! | `scripts` | the `curl` examples in `scripts/` |
//! | `clients` | Kafka clients in five languages, and parts of their own test suites |
//! | `browser` | the web console in Chromium |
//! | `pages` | the commands of the README, the tour and the guides print what the pages show |
//! | `packages` | the Debian package and the checks of a release |
//! | `releases` | the data and the names of each release remain valid |
//! | `chart` | the Helm chart renders a valid cluster, and refuses unsafe values |
//! | `lost_cluster` | a lost cluster is restored from a backup |
//! | `backups` | a deleted topic and lost metadata are restored |
//! | `tiered_storage` | records are read from object storage after they left the local disks |
//! | `s3` | `tiered_storage` and `lost_cluster` with an S3 server |
//! | `mirrors` | clients move to another cluster and back |
//! | `promotions` | the promotion of a mirror is interrupted after each step |
//! | `commands` | the commands for operators |
//! | `cluster_file` | a file describes the topics and settings of a cluster |
//! | `everyday` | common commands for records and settings |
//! | `first_guesses` | the commands of other tools, which new users try first |
//! | `moves` | brokers are drained, removed and balanced |
//! | `metrics` | names and values in `/metrics` |
//! | `dashboards` | dashboards and alert rules use metrics and labels that exist |
//! | `spans` | spans of all processes in an OpenTelemetry collector |
//! | `group_reading` | acknowledgements over REST survive the loss of a broker |
//! | `share_consumers` | share groups with Kafka's protocol: the cases of Kafka's own test |
//! | `jobs` | jobs and delayed messages survive the loss of their broker; workers in a shell |
//! | `group_bit_rot` | committed offsets survive bit rot |
//! | `throttle` | limits for replication traffic |
//! | `quotas` | limits for clients |
//! | `encryption` | encrypted clusters, the change to them, and changed certificates |
//! | `certificate_secrets` | certificates in Kubernetes Secrets, one for each role |
//! | `permissions` | each request needs exactly the documented permissions |
//! | `top` | `dmq top` on a real terminal |
//! | `transactions` | transactions are atomic while brokers are killed |
//! | `kafka_connection`, `producing`, `rest`, `shell` | not scenarios: clients of the others |
//! | `records` | records and streams over REST, through any broker |
//! | `keys` | counters, locks and elections with `dmq kv` |
//! | `up` | `dmq up`: output, exit codes, restarted processes and secure clusters |
//! | `copies` | searches and copies of records; misspelled names and units |
//! | `dev` | the temporary cluster for the tests of an application |
//! | `standalone` | the single broker that `KAFKA_*` variables configure |
//! | `log` | `dmq log` with intact and damaged directories |
//! | `local_commands` | commands that do not need a cluster |

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "tests fail by panicking, and clippy only exempts functions with a test attribute"
)]

mod addresses;
mod alerts;
mod backups;
mod browser;
mod catch_up;
mod certificate_secrets;
mod chart;
mod clients;
mod cluster_file;
mod commands;
mod copies;
mod dashboards;
mod dev;
mod discovery;
mod drills;
mod durability;
mod election;
mod encryption;
mod everyday;
mod first_guesses;
mod group_bit_rot;
mod group_reading;
mod heartbeats;
mod identity;
mod jobs;
mod kafka_connection;
mod keys;
mod listeners;
mod local_commands;
mod log;
mod lost_cluster;
mod metrics;
mod mirror_checks;
mod mirrors;
mod moves;
mod on_call;
mod packages;
mod pages;
mod permissions;
mod producing;
mod promotions;
mod quorum;
mod quotas;
mod records;
mod recovery;
mod releases;
mod replication;
mod rest;
mod restores;
mod s3;
mod schemas;
mod scripts;
mod share_consumers;
mod shell;
mod shutdowns;
mod spans;
mod standalone;
mod streams_tools;
mod supervision;
mod throttle;
mod tiered_storage;
#[cfg(target_os = "linux")]
mod top;
mod transactions;
mod up;

use http_api::CreateTopicRequest;
use testkit::dmq;

/// Defines one test for each database.
macro_rules! on_both_databases {
    ($body:ident) => {
        mod $body {
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn on_sqlite() {
                super::$body(testkit::Storage::Sqlite).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn on_postgres() {
                super::$body(testkit::Storage::Postgres).await;
            }
        }
    };
}
use on_both_databases;

fn topic(name: &str, partitions: i64, replication_factor: i64) -> CreateTopicRequest {
    CreateTopicRequest {
        topic_name: name.to_owned(),
        num_partitions: Some(partitions),
        replication_factor: Some(replication_factor),
        ..CreateTopicRequest::default()
    }
}
