//! Raft requests with extreme numbers, controllers on full disks, and databases restored from a
//! copy.

use std::{fs, os::unix::fs::symlink, path::Path, time::Duration};

use common::NodeId;
use futures_util::{StreamExt as _, stream};
use http_api::{CreateTopicRequest, Readiness};
use local_cluster::{ClusterSpec, LocalCluster};
use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions, api};
use serde_json::{Value, json};
use testkit::{Cluster, Storage, cluster::node_name, eventually, volume::SmallVolume, within_one_term};

use crate::is_long_run;

/// A node that was never a member.
const UNKNOWN_NODE: u64 = 77;

/// Deadline for conditions that should take a few seconds.
const DEADLINE: Duration = Duration::from_secs(60);

/// Number of concurrent forged requests.
const CONCURRENT_REQUESTS: usize = 32;

/// Size of the small disk.
const DISK_BYTES: u64 = 48 << 20;

fn topic(name: &str) -> CreateTopicRequest {
    CreateTopicRequest {
        topic_name: name.to_owned(),
        num_partitions: Some(1),
        replication_factor: Some(1),
        ..CreateTopicRequest::default()
    }
}

/// A client that forges requests of other nodes.
struct Forger {
    http: reqwest::Client,
    cluster_id: String,
    /// URLs of all nodes, in the order of their ids.
    nodes: Vec<String>,
}

impl Forger {
    fn new(cluster: &Cluster) -> Self {
        Self {
            http: reqwest::Client::builder().no_proxy().timeout(DEADLINE).build().unwrap(),
            cluster_id: cluster.config().cluster_id.to_string(),
            nodes: cluster.observer().urls(),
        }
    }

    /// Sends a request in the name of `from`. Returns the status and the response.
    async fn send(&self, to: usize, from: u64, storage: &str, path: &str, body: &Value) -> (u16, Value) {
        let header = json!({
            "version": 6, "clusterId": self.cluster_id, "from": from, "storageId": storage, "to": to + 1,
        });
        let request = json!({ "header": header, "body": body });
        let url = format!("{}/api/v1/raft/{path}", self.nodes[to]);
        let mut sent = self.http.post(url);
        if path == "install-snapshot" {
            sent = sent.header("x-raft-request", request.to_string()).body("nothing");
        } else {
            sent = sent.json(&request);
        }
        let response = sent.send().await.unwrap();
        (response.status().as_u16(), response.json().await.unwrap_or_default())
    }

    /// The id of a node's database, which every client can read.
    async fn storage_of(&self, node: usize) -> String {
        let (status, hello) = self.send(node, UNKNOWN_NODE, NIL, "hello", &Value::Null).await;
        assert_eq!(status, 200, "{hello}");
        hello["storageId"].as_str().unwrap().to_owned()
    }

    /// One request of each kind, in which `from` claims to be in `term`.
    fn requests(from: u64, term: u64, index: u64) -> [(&'static str, Value); 5] {
        let vote = |committed| json!({ "term": term, "node": from, "committed": committed });
        let last = json!({ "term": term, "index": index });
        let candidate = json!({ "vote": vote(false), "lastLogId": last, "leadershipTransfer": true });
        [
            ("request-vote", candidate.clone()),
            ("pre-vote", candidate),
            (
                "append-entries",
                json!({ "vote": vote(true), "prevLogId": null, "leaderCommit": last, "entries": [] }),
            ),
            ("timeout-now", json!({ "vote": vote(true), "to": 1, "lastLogId": null })),
            ("install-snapshot", json!({ "vote": vote(true) })),
        ]
    }
}

const NIL: &str = "00000000-0000-0000-0000-000000000000";

async fn create(client: &MetadataClient, name: &str) {
    // All attempts have the same idempotency key, because an earlier one may have taken effect.
    let create = api::create_topic(&topic(name));
    eventually("a topic is created", DEADLINE, async || {
        client.call(&create).await.map(drop).map_err(|error| error.to_string())
    })
    .await;
}

/// Forged votes, entries and snapshots change nothing. Neither extreme nor plausible terms have an
/// effect, and neither unknown nodes nor false members.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forged_raft_requests_change_nothing() {
    let mut cluster = Cluster::start(testkit::dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (3, 1);
    })
    .await;
    create(cluster.client(), "before").await;
    let forger = Forger::new(&cluster);
    let storage = forger.storage_of(1).await;
    let mut leader = cluster.leader().await;
    let rounds = if is_long_run() { 100 } else { 1 };
    let forge = async |round: u64, known: u64| {
        let terms = [known, known + 1, known + 1000 * round, 1 << 40, 1 << 62, i64::MAX as u64, u64::MAX];
        let senders = [(UNKNOWN_NODE, NIL), (2, storage.as_str()), (2, NIL), (u64::MAX, NIL)];
        let forged = terms.iter().flat_map(|term| senders.map(|sender| (*term, sender)));
        let forged = forged.flat_map(|(term, sender)| {
            let requests = Forger::requests(sender.0, term, term).into_iter();
            requests.flat_map(move |request| [0, 2].map(|to| (to, term, sender, request.clone())))
        });
        let sent = stream::iter(forged).map(async |(to, term, (from, storage), (path, body))| {
            let (status, response) = forger.send(to, from, storage, path, &body).await;
            assert!((400..500).contains(&status), "{path} of {from} in term {term}: {status} {response}");
        });
        sent.buffer_unordered(CONCURRENT_REQUESTS).collect::<()>().await;
    };
    for round in 1..=rounds {
        // A busy machine can cause one election, but a forged request would cause one each time.
        let mut attempts = 0;
        (leader, ()) = within_one_term(cluster.observer(), async |leader| {
            attempts += 1;
            assert!(attempts <= 2, "round {round} had an election twice");
            forge(round, leader.term.0).await;
            Ok::<_, String>(())
        })
        .await;
    }
    create(cluster.client(), "after").await;

    // No term was stored, and elections still work.
    cluster.kill(&node_name(leader.id)).await;
    create(cluster.client(), "elected").await;
    cluster.restart(&node_name(leader.id)).await;
    cluster.wait_until_ready().await;
    assert!(cluster.leader().await.term.0 < 100);
}

/// All metadata nodes share a disk that is full for a while. They refuse writes, serve reads, and
/// continue without a restart. A node that is restarted during this time waits for space.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controllers_survive_a_full_disk_as_root() {
    let directory = tempfile::tempdir().unwrap();
    let volume = SmallVolume::mount(directory.path(), DISK_BYTES).unwrap();
    let mut spec = ClusterSpec::new(testkit::dmq(), directory.path().join("cluster"));
    spec.brokers = 1;
    let mut cluster = LocalCluster::prepare(spec).await.unwrap();
    for id in 1..=3 {
        let data = volume.path().join(format!("metadata-{id}"));
        fs::create_dir(&data).unwrap();
        symlink(data, cluster.directory().join(format!("metadata-{id}"))).unwrap();
    }
    cluster.start_all().await.unwrap();
    cluster.wait_until_ready(DEADLINE).await.unwrap();
    let options =
        MetadataClientOptions { retry_timeout: Duration::from_secs(1), ..MetadataClientOptions::default() };
    let impatient = MetadataClient::new(HttpClient::default(), cluster.node_urls(), options);
    let client =
        MetadataClient::new(HttpClient::default(), cluster.node_urls(), MetadataClientOptions::default());
    create(&client, "before").await;
    // A follower that lacks the topic cannot store it once the disk is full.
    cluster.observer().wait_for_equal_versions(DEADLINE).await.unwrap();

    let ballast = volume.path().join("ballast");
    let mut attempts = 0;
    let mut written = vec!["before".to_owned()];
    let http = reqwest::Client::builder().no_proxy().timeout(DEADLINE).build().unwrap();
    eventually("a controller reports the full disk", DEADLINE, async || {
        // A write can also fail because the machine is busy.
        loop {
            fill(&ballast);
            attempts += 1;
            assert!(attempts < 10_000, "the disk does not get full");
            let name = format!("full-{attempts}");
            if impatient.call(&api::create_topic(&topic(&name))).await.is_err() {
                break;
            }
            written.push(name);
        }
        for url in cluster.node_urls() {
            let ready = http.get(format!("{url}/readyz?verbose")).send().await.map_err(|e| e.to_string())?;
            let ready: Readiness = ready.json().await.map_err(|error| error.to_string())?;
            if ready.checks.iter().any(|check| !check.ok && check.detail.contains("disk")) {
                return Ok(());
            }
        }
        Err("all are ready".to_owned())
    })
    .await;
    assert!(cluster.take_exited().is_empty(), "no process exits");
    for url in cluster.node_urls() {
        let read = http.get(format!("{url}/api/v1/metadata/topics/before")).send().await.unwrap();
        assert_eq!(read.status(), 200, "plain reads continue");
    }
    let restarted = node_name(NodeId(2));
    cluster.process_mut(&restarted).unwrap().kill().await.unwrap();
    cluster.process_mut(&restarted).unwrap().start().await.unwrap();

    fs::remove_file(&ballast).unwrap();
    create(&client, "after").await;
    cluster.wait_until_ready(DEADLINE).await.unwrap();
    assert!(cluster.take_exited().is_empty(), "no process exited");
    // A ready node can still be behind the leader.
    cluster.observer().wait_for_equal_versions(DEADLINE).await.unwrap();
    for name in written {
        client.call(&api::topic(&name)).await.unwrap_or_else(|error| panic!("{name}: {error}"));
    }
    cluster.stop().await.unwrap();
}

fn fill(ballast: &Path) {
    use std::io::Write as _;
    let mut file = fs::OpenOptions::new().create(true).append(true).open(ballast).unwrap();
    for size in [1 << 20, 4096, 512] {
        while file.write_all(&vec![1; size]).is_ok() {}
    }
    let _ = file.sync_all();
}

/// A metadata node whose database was restored from an older copy refuses to start. The others
/// continue.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_metadata_node_refuses_to_start() {
    let mut cluster = Cluster::start(testkit::dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (3, 1);
    })
    .await;
    create(cluster.client(), "yesterday").await;
    let leader = cluster.leader().await.id;
    let restored = (1..=3).map(NodeId).find(|id| *id != leader).unwrap();
    let name = node_name(restored);
    cluster.terminate(&name).await;
    // Recent changes may still be in the write-ahead log.
    let database = cluster.directory().join(&name).join("raft.db");
    let files = [database.with_extension("db-wal"), database];
    let copies = files.each_ref().map(|file| fs::read(file).ok());
    cluster.restart(&name).await;
    cluster.wait_until_ready().await;
    create(cluster.client(), "today").await;
    cluster.terminate(&name).await;
    for (file, copy) in files.iter().zip(copies) {
        let _ = fs::remove_file(file);
        copy.into_iter().for_each(|copy| fs::write(file, copy).unwrap());
    }

    cluster.restart(&name).await;
    let process = cluster.local().process_mut(&name).unwrap();
    let status = tokio::time::timeout(DEADLINE, process.wait_for_exit()).await.unwrap().unwrap();
    let log = process.log_tail(20);
    assert_eq!(status.code(), Some(3), "{log}");
    assert!(log.contains("is an older copy") && log.contains("dmq raft members replace"), "{log}");
    assert!(!log.contains("ended unexpectedly"), "{log}");
    create(cluster.client(), "tomorrow").await;
}
