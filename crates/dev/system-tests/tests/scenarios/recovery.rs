//! A cluster continues after its metadata databases are lost, or are replaced by older copies.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
};

use http_api::storage::StoredLogList;
use local_cluster::ports::ReservedPort;
use metadata_client::{HttpClient, HttpRequest, api};
use serde_json::{Value, json};
use settings::services_json::{AuthorizationMode, SecurityMode};
use testkit::{Cluster, DEADLINE, Storage, cluster::node_name, eventually, wait_until};
use tokio::process::{Child, Command};

use crate::{
    dmq,
    lost_cluster::{GROUP, position},
    mirrors::addresses,
    producing::client,
    shell::{Shell, produce, records, run},
};

const NODE: &str = "metadata-1";
const BROKER: &str = "broker-101";

/// A cluster with one metadata node.
struct SmallCluster {
    cluster: Cluster,
    shell: Shell,
    recovered_node: Option<Child>,
}

impl SmallCluster {
    async fn start() -> Self {
        Self::with_brokers(1).await
    }

    async fn with_brokers(brokers: u64) -> Self {
        let mut cluster =
            Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, brokers)).await;
        Self { shell: Shell::new(&mut cluster), cluster, recovered_node: None }
    }

    /// Returns the exit code and all output of a command.
    async fn try_run(&self, line: &str) -> (i32, String) {
        let output = self.shell.run(&line.split(' ').collect::<Vec<_>>()).await;
        (output.exit, output.stdout + &output.stderr)
    }

    async fn run(&self, line: &str) -> String {
        let (exit, output) = self.try_run(line).await;
        assert_eq!(exit, 0, "{line}: {output}");
        output
    }

    async fn wait_for_output(&self, line: &str, expected: &str) {
        eventually(&format!("`{line}` prints {expected:?}"), DEADLINE, async || {
            let (_, output) = self.try_run(line).await;
            if output.contains(expected) { Ok(()) } else { Err(output) }
        })
        .await;
    }

    fn database(&self) -> PathBuf {
        self.cluster.databases()[0].strip_prefix("sqlite:").unwrap().into()
    }

    /// Copies the database of the running node.
    async fn copy_database(&self) -> PathBuf {
        let copy = self.shell.directory().join("copy.db");
        let mut sqlite = Command::new("sqlite3");
        sqlite.arg(self.database()).arg(format!("VACUUM INTO '{}'", copy.display()));
        assert!(sqlite.status().await.unwrap().success());
        copy
    }

    async fn restore_database(&mut self, copy: &Path) {
        self.cluster.kill(NODE).await;
        for suffix in ["-wal", "-shm"] {
            let _ = fs::remove_file(format!("{}{suffix}", self.database().display()));
        }
        fs::copy(copy, self.database()).unwrap();
        self.cluster.restart(NODE).await;
    }

    async fn stop(&mut self) {
        self.cluster.wait_for_metadata().await;
        self.cluster.terminate(BROKER).await;
        self.cluster.kill(NODE).await;
    }

    async fn stored_logs(&self) -> StoredLogList {
        let http = HttpClient::default();
        let url = &self.cluster.config().brokers[0].url;
        eventually("the broker responds", DEADLINE, async || api::stored_logs().send(&http, url).await).await
    }

    /// Starts the stopped broker, and a new quorum. Returns the output of the recovery.
    async fn recover(&mut self, database: &Path) -> String {
        let services = self.cluster.local().services_file();
        let node = &replace_nodes(&services)[0];
        self.cluster.restart(BROKER).await;
        self.stored_logs().await;
        let database = database.display();
        let output = self
            .run(&format!("metadata recover --id {node} --database 1=sqlite:{database} --allow-missing"))
            .await;
        self.recovered_node = Some(start_node(&services, node));
        output
    }

    async fn wait_for_refusal(&self) {
        let url = format!("{}/readyz?verbose", self.cluster.config().brokers[0].url);
        eventually("the broker is refused", DEADLINE, async || {
            let response = HttpClient::default().send(HttpRequest::get(url.clone())).await;
            let body =
                String::from_utf8_lossy(&response.map_err(|error| error.to_string())?.body).into_owned();
            if body.contains("older copies") { Ok(()) } else { Err(body) }
        })
        .await;
    }
}

/// Gives the metadata nodes new ids and empty databases, and returns the ids.
fn replace_nodes(services: &Path) -> Vec<String> {
    let mut file: Value = serde_json::from_str(&std::fs::read_to_string(services).unwrap()).unwrap();
    let nodes = file.pointer_mut("/services/metadata-services").unwrap().as_array_mut().unwrap();
    let mut replaced = Vec::new();
    for node in nodes {
        let id = node["id"].as_u64().unwrap() + 3;
        let database = services.with_file_name(format!("recovered-{id}.db"));
        node["id"] = json!(id);
        node["database"] = json!(format!("sqlite:{}", database.display()));
        replaced.push(id.to_string());
    }
    std::fs::write(services, file.to_string()).unwrap();
    replaced
}

/// Starts a metadata node. It ends when the result is dropped.
fn start_node(services: &Path, id: &str) -> Child {
    let mut command = Command::new(dmq());
    command.args(["metadata-node", "--id", id, "--services"]).arg(services).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_broker_follows_the_quorum_to_other_addresses() {
    let mut own = SmallCluster::start().await;
    let services = own.cluster.local().services_file();
    let database = own.cluster.databases().remove(0);
    let id = &replace_nodes(&services)[0];
    let port = ReservedPort::find().unwrap();
    let url = format!("http://127.0.0.1:{}", port.number());
    let mut file: Value = serde_json::from_str(&fs::read_to_string(&services).unwrap()).unwrap();
    let nodes = file.pointer_mut("/services/metadata-services").unwrap().as_array_mut().unwrap();
    let mut old = nodes[0].clone();
    (old["id"], old["database"]) = (json!(1), json!(database));
    (nodes[0]["port"], nodes[0]["url"]) = (json!(port.number()), json!(url));
    nodes.push(old);
    fs::write(&services, file.to_string()).unwrap();
    let mut node = start_node(&services, id);
    own.run(&format!("raft members add {id} {url} --timeout 1m")).await;
    own.run("raft members remove 1 --timeout 1m").await;
    let key = format!("{}/api/v1/kv/keys/k?consistency=linearizable", own.cluster.config().brokers[0].url);
    let wait_for_read = async || {
        wait_until("the broker forwards a read", DEADLINE, async || {
            HttpClient::default().send(HttpRequest::get(key.clone())).await.is_ok_and(|it| it.status == 404)
        })
        .await;
    };
    wait_for_read().await;
    own.cluster.kill(NODE).await;
    node.kill().await.unwrap();
    let _node = start_node(&services, id);
    wait_for_read().await;
    own.run("topic create orders -p 1").await;
    produce(&own.shell, "orders", "a\n").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_requires_a_login_does_not_count_as_lost() {
    let mut cluster = Cluster::launch(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        (spec.security, spec.authorization) = (SecurityMode::Required, AuthorizationMode::Enforce);
    })
    .await;
    let shell = Shell::new(&mut cluster);
    let ca = Path::new(&cluster.config().security.directory).join("ca.crt");
    let mut own = SmallCluster { cluster, shell, recovered_node: None };
    own.wait_for_output("cluster status", "(and 1 internal)").await;
    own.cluster.kill(NODE).await;
    replace_nodes(&own.cluster.local().services_file());
    fs::copy(ca, own.shell.directory().join("ca.crt")).unwrap();
    let (exit, output) = own.try_run("metadata recover --id 4 --allow-missing --security-directory .").await;
    assert!(exit == 1 && output.contains("log in as a super user"), "{output}");
    assert!(own.run("metadata recover --id 4").await.contains("recovered-4.db for node 4"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metadata_is_recovered_from_a_broker() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "orders"]).await;
    produce(&shell, "orders", "a\nb\nc\n").await;
    let written = records(&shell, "orders").await;
    client(&cluster).set_committed_offsets(GROUP, &position("orders", 2)).await.unwrap();
    let refused = shell.run(&["metadata", "recover", "--id", "4"]).await;
    assert!(
        refused.exit == 3 && refused.stderr.contains("the quorum is still available"),
        "{}",
        refused.stderr
    );

    cluster.wait_for_metadata().await;
    let lost: Vec<_> = cluster.observer().nodes().collect();
    let urls = cluster.observer().urls();
    for node in lost {
        cluster.kill(&node_name(node)).await;
    }
    let services = cluster.local().services_file();
    let nodes = replace_nodes(&services);
    let first = &nodes[0];
    let second = &nodes[1];
    let mut namesake = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.nodes = 1;
        spec.brokers = 1;
    })
    .await;
    let foreign = tempfile::tempdir().unwrap();
    let foreign = foreign.path().to_str().unwrap();
    run(&Shell::new(&mut namesake), &["backup", "create", foreign]).await;
    let refused = shell.run(&["metadata", "recover", "--id", first, "--backup", foreign]).await;
    assert!(refused.exit == 3 && refused.stderr.contains("belongs to quorum"), "{}", refused.stderr);
    let refused = shell.run(&["metadata", "recover", "--id", second]).await;
    assert!(refused.exit == 3 && refused.stderr.contains("a second quorum"), "{}", refused.stderr);
    run(&shell, &["metadata", "recover", "--id", first, "--dry-run"]).await;
    check_database_variable(&mut cluster, first, second).await;
    let recovered = run(&shell, &["metadata", "recover", "--id", first]).await;
    // Even a running broker may have missed the last changes.
    assert!(recovered.stderr.contains("are paused"), "{}", recovered.stderr);
    let _first = start_node(&services, first);
    let _second = start_node(&services, second);
    eventually("the status names the node that has not joined", DEADLINE, async || {
        let output = shell.run(&["cluster", "status"]).await;
        let is_named = output.stdout.contains(&format!("dmq raft members add {second} "));
        if output.exit == 1 && is_named { Ok(()) } else { Err(output.stdout) }
    })
    .await;
    // `dmq raft members` prints such URLs in a cluster with TLS.
    let url = urls[1].replace("http://", "https://");
    run(&shell, &["raft", "members", "add", second, &url, "--timeout", "1m"]).await;

    eventually("the topic accepts records", DEADLINE, async || {
        let output = shell.run_with_input(&["produce", "orders"], "new\n").await;
        if output.exit == 0 { Ok(()) } else { Err(output.stderr) }
    })
    .await;
    let all = records(&shell, "orders").await;
    assert!(all.starts_with(&written) && all.len() > written.len(), "{all}");
    eventually("the group has its offset", DEADLINE, async || {
        match client(&cluster).committed_offsets(GROUP).await {
            Ok(found) if found == position("orders", 2) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_from_a_backup_pauses_the_cleanup() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "orders"]).await;
    run(&shell, &["allow", "eve", "consume", "orders"]).await;
    run(&shell, &["backup", "create", "backups"]).await;
    cluster.kill("metadata-1").await;
    cluster.kill("broker-101").await;
    let reused =
        shell.run(&["metadata", "recover", "--id", "1", "--backup", "backups", "--allow-missing"]).await;
    assert!(reused.exit == 2 && reused.stderr.contains("may have been used before"), "{}", reused.stderr);
    let services = cluster.local().services_file();
    let node = &replace_nodes(&services)[0];
    let recover = ["metadata", "recover", "--id", node, "--backup", "backups", "--allow-missing"];
    let warnings = run(&shell, &recover).await.stderr;
    assert!(warnings.contains("may be outdated") && warnings.contains("eve"), "{warnings}");

    let _node = start_node(&services, node);
    let paused = async || {
        let stored = cluster.client().call(&api::broker_configs(None)).await.ok()?;
        Some(stored.configs.contains_key("log.cleanup.paused"))
    };
    wait_until("the cleanup is paused", DEADLINE, async || paused().await == Some(true)).await;
    let resume = warnings.lines().find_map(|line| line.trim().strip_prefix("dmq ")).unwrap();
    run(&shell, &resume.split(' ').collect::<Vec<_>>()).await;
    assert_eq!(paused().await, Some(false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_refuse_a_restored_database_and_provide_the_lost_changes() {
    let mut own = SmallCluster::start().await;
    own.run("topic create orders -p 1 -c retention.ms=1000").await;
    let database = own.database();
    let copy = own.copy_database().await;
    own.run("topic config orders -c retention.ms=987654321").await;
    own.run("topic create later -p 1").await;
    for topic in ["orders", "later"] {
        produce(&own.shell, topic, "kept\n").await;
    }
    own.cluster.wait_for_metadata().await;
    let version = own.stored_logs().await.metadata_version;

    own.restore_database(&copy).await;
    own.wait_for_refusal().await;
    own.wait_for_output("cluster status", "older copies").await;

    // The restored quorum assigns the lost versions to other changes.
    own.cluster.terminate(BROKER).await;
    for change in 1..=version.0 {
        own.run(&format!("topic config orders -c retention.ms={}", 1_000 + change)).await;
    }
    own.cluster.restart(BROKER).await;
    own.wait_for_refusal().await;

    own.cluster.kill(BROKER).await;
    own.cluster.kill(NODE).await;
    let output = own.recover(&database).await;
    assert!(output.contains("using the metadata of the broker"), "{output}");
    own.wait_for_output("topic describe orders -o json", "987654321").await;
    own.wait_for_output("consume orders", "kept").await;
    own.wait_for_output("consume later", "kept").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_followed_a_restored_database_does_not_decide_the_recovery() {
    let mut own = SmallCluster::with_brokers(2).await;
    own.cluster.terminate("broker-102").await;
    let copy = own.copy_database().await;
    own.run("topic create later --assignment 101").await;
    produce(&own.shell, "later", "kept\n").await;
    own.restore_database(&copy).await;
    own.wait_for_refusal().await;
    own.cluster.restart("broker-102").await;
    let http = HttpClient::default();
    let url = own.cluster.config().brokers[1].url.clone();
    let refused_at = own.stored_logs().await.metadata_changed_at;
    wait_until("the absent broker joins", DEADLINE, async || {
        api::stored_logs().send(&http, &url).await.is_ok_and(|it| it.metadata_changed_at > refused_at)
    })
    .await;
    own.cluster.kill(NODE).await;
    own.cluster.terminate(BROKER).await;
    own.cluster.restart(BROKER).await;
    own.stored_logs().await;
    replace_nodes(&own.cluster.local().services_file());
    let (exit, output) = own.try_run("metadata recover --id 4 --allow-missing").await;
    assert!(exit == 3 && output.contains("later changes (102)"), "{output}");
    own.cluster.kill("broker-102").await;
    let output = own.run("metadata recover --id 4 --allow-missing").await;
    assert!(!output.contains("is not in the metadata"), "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_finds_a_running_quorum_at_its_previous_address() {
    let mut own = SmallCluster::start().await;
    let services = own.cluster.local().services_file();
    replace_nodes(&services);
    let moved = fs::read_to_string(&services)
        .unwrap()
        .replace(&own.cluster.observer().urls()[0], "http://127.0.0.1:1");
    assert!(moved.contains("127.0.0.1:1\""));
    fs::write(&services, moved).unwrap();
    let (exit, output) = own.try_run("metadata recover --id 4").await;
    assert!(exit == 3 && output.contains("the quorum is still available"), "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tier_that_is_newer_than_the_copy_keeps_exactly_its_records() {
    let store = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        spec.settings.push(format!("remote.storage.url={}", store.path().display()));
        spec.settings.push("log.retention.check.interval.ms=200".to_owned());
    })
    .await;
    let mut own = SmallCluster { shell: Shell::new(&mut cluster), cluster, recovered_node: None };
    own.run("topic create orders -p 1 -c remote.log.delete.on.disable=true").await;
    let copy = own.copy_database().await;
    produce(&own.shell, "orders", "trimmed\nkept\n").await;
    own.run("topic config orders -c remote.storage.enable=true -c local.retention.ms=1").await;
    wait_until("the records leave the disk", DEADLINE, async || {
        let logs = own.stored_logs().await.logs;
        logs.iter().any(|log| log.topic_name.as_str() == "orders" && log.log_start.0 == 2)
    })
    .await;
    let partition = kafka_client::TopicPartition::new("orders", common::PartitionId(0));
    client(&own.cluster).delete_records(&partition, common::Offset(1)).await.unwrap();
    own.stop().await;
    fs::remove_file(own.cluster.directory().join(BROKER).join("metadata-snapshot")).unwrap();

    let output = own.recover(&copy).await;
    own.wait_for_output("consume orders", "kept\n").await;
    assert_eq!(run(&own.shell, &["consume", "orders"]).await.stdout, "kept\n");
    assert!(output.contains("`orders` keeps any records in object storage"), "{output}");
    let topic = own.cluster.client().call(&api::topic("orders")).await.unwrap();
    assert!(!topic.configs.contains_key("remote.log.delete.on.disable"));
    assert_eq!(topic.partitions[0].tier_recovery, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_protected_mirror_lacks_the_deleted_records_of_its_first_batch() {
    let source = SmallCluster::start().await;
    let own = SmallCluster::start().await;
    source.run("topic create orders -p 1").await;
    produce(&source.shell, "orders", "trimmed\nkept\n").await;
    let partition = kafka_client::TopicPartition::new("orders", common::PartitionId(0));
    client(&source.cluster).delete_records(&partition, common::Offset(1)).await.unwrap();
    source.run("topic config orders -c deletion.protection=true").await;
    own.run(&format!("mirror start old --from {}", addresses(&source.cluster))).await;
    own.wait_for_output("consume orders", "kept\n").await;
    own.run("mirror promote old --quiet 1s").await;
    assert_eq!(run(&own.shell, &["consume", "orders"]).await.stdout, "kept\n");
}

/// Returns a source with one record in `orders`, and a cluster whose mirror `old` has copied it.
async fn start_mirror() -> (SmallCluster, SmallCluster) {
    let source = SmallCluster::start().await;
    let own = SmallCluster::start().await;
    source.run("topic create orders -p 1").await;
    produce(&source.shell, "orders", "copied\n").await;
    own.run(&format!("mirror start old --from {}", addresses(&source.cluster))).await;
    own.wait_for_output("consume orders", "copied\n").await;
    (source, own)
}

async fn promote_and_write(own: &SmallCluster) {
    own.run("mirror promote old --quiet 1s").await;
    produce(&own.shell, "orders", "own\n").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forgotten_promotion_deletes_no_records() {
    let (source, mut own) = Box::pin(start_mirror()).await;
    let copy = own.copy_database().await;
    promote_and_write(&own).await;
    produce(&source.shell, "orders", "a\nb\nc\nd\n").await;
    let partition = kafka_client::TopicPartition::new("orders", common::PartitionId(0));
    client(&source.cluster).delete_records(&partition, common::Offset(5)).await.unwrap();
    own.stop().await;
    // Without the broker's copy of the metadata, the topic is read-only again.
    let _ = fs::remove_file(own.cluster.directory().join(BROKER).join("metadata-snapshot"));
    let output = own.recover(&copy).await;
    own.wait_for_output("consume orders", "own\n").await;

    own.run("mirror start old").await;
    own.wait_for_output("mirror status old", "the source lacks the last records").await;
    own.run("mirror promote old --quiet 1s --force").await;
    assert_eq!(run(&own.shell, &["consume", "orders"]).await.stdout, "copied\nown\n");
    let (exit, refusal) = own.try_run("mirror back old").await;
    assert!(exit == 1 && refusal.contains("it is unknown which records"), "{refusal}");
    assert!(output.contains("mirror `old` is stopped"), "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forgotten_switch_back_repeats_no_records() {
    let (source, mut own) = Box::pin(start_mirror()).await;
    promote_and_write(&own).await;
    let copy = own.copy_database().await;
    own.run("mirror back old").await;
    produce(&own.shell, "orders", "last\n").await;
    own.stop().await;
    own.recover(&copy).await;
    own.wait_for_output("consume orders", "last\n").await;

    own.run("mirror back old").await;
    assert_eq!(run(&source.shell, &["consume", "orders"]).await.stdout, "copied\nown\nlast\n");

    let command = own.shell.start(&["mirror", "back", "old", "--follow"]);
    produce(&own.shell, "orders", "followed\n").await;
    source.wait_for_output("consume orders", "followed\n").await;
    let more = http_api::AlterTopicRequest { num_partitions: Some(2), ..Default::default() };
    own.cluster.client().call(&api::alter_topic("orders", &more)).await.unwrap();
    let ended = tokio::time::timeout(DEADLINE, command.wait_with_output()).await;
    assert_eq!(ended.expect("the new partition is noticed").unwrap().status.code(), Some(1));
}

/// Commands for stopped nodes use the same database as a node with this environment.
async fn check_database_variable(cluster: &mut Cluster, first: &str, second: &str) {
    let variables = vec![("DMQ_DATABASE".to_owned(), "sqlite:other.db".to_owned())];
    let shell = Shell::new(cluster).with_variables(variables);
    run(&shell, &["metadata", "recover", "--id", first, "--data-dir", "."]).await;
    assert!(shell.directory().join("other.db").exists());
    let refused = shell.run(&["raft", "reset-term", "--id", first, "--id", second]).await;
    assert!(refused.exit == 2 && refused.stderr.contains("only one --id"), "{}", refused.stderr);
}

/// The disk may have topics that were created after the copy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_refuses_an_empty_mount_point() {
    let mut own = SmallCluster::start().await;
    own.stop().await;
    let recover = format!("metadata recover --id 4 --database 1=sqlite:{}", own.database().display());
    replace_nodes(&own.cluster.local().services_file());
    fs::remove_dir_all(own.cluster.directory().join(BROKER)).unwrap();
    own.cluster.restart(BROKER).await;
    own.stored_logs().await;
    let (exit, output) = own.try_run(&recover).await;
    assert!(exit == 1 && output.contains("its disk may not be mounted"), "{output}");
    own.run(&format!("{recover} --allow-missing")).await;
}
