//! Scenario 10: a node whose disk was wiped rejoins only after it is replaced. Scenario 11: the
//! second node on a database refuses to start.

use std::process::Stdio;

use http_api::{RaftLogEntry, query::RaftLogQuery};
use local_cluster::Observer;
use metadata_client::api;
use settings::services_json::{AuthorizationMode, SecurityMode};
use testkit::{Cluster, DEADLINE, Storage, eventually, postgres::PostgresServer, wait_until};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::Command,
};

use crate::{
    dmq, on_both_databases,
    shell::{Shell, run},
};

/// Exit code of a node that refuses to start.
const REFUSED: i32 = 3;

/// Returns the exit code and the log of a node. Kills the node once it waits for this `reason`.
pub(crate) async fn run_until_exit_or_wait(node: &mut Command, reason: &str) -> (Option<i32>, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    node.stdin(Stdio::null()).stderr(file.reopen().unwrap()).kill_on_drop(true);
    let mut child = node.spawn().unwrap();
    eventually("the node exits or waits", DEADLINE, async || {
        let code = child.try_wait().unwrap().map(|status| status.code().unwrap());
        let log = std::fs::read_to_string(file.path()).unwrap();
        let waits = log.lines().any(|line| line.contains("store_waiting") && line.contains(reason));
        if code.is_some() || waits { Ok((code, log)) } else { Err(log) }
    })
    .await
}

fn records_databases(entry: &RaftLogEntry, count: usize) -> bool {
    entry.payload.to_string().matches("storageId").count() == count
}

/// Waits until each node has a membership entry with the databases of all nodes.
///
/// The founders of a cluster are ready earlier. Until then, a wiped node is admitted as a new one.
pub(crate) async fn wait_for_recorded_databases(observer: &Observer) {
    let size = observer.nodes().count();
    let is_complete = |entry: &RaftLogEntry| records_databases(entry, size);
    let read = api::raft_log(&RaftLogQuery { from: Some(0), limit: Some(1000) });
    for node in observer.nodes() {
        wait_until("every database is recorded", DEADLINE, async || {
            observer.call(node, &read).await.is_ok_and(|entries| entries.iter().any(is_complete))
        })
        .await;
    }
}

on_both_databases!(second_node_on_one_database_refuses_to_start);

async fn second_node_on_one_database_refuses_to_start(storage: Storage) {
    let cluster = Cluster::start(dmq(), storage, |spec| spec.brokers = 0).await;
    let services = cluster.directory().join("services.json");
    let databases = cluster.databases();
    // The same node with another port, and another node with the same database.
    for (id, database) in [("1", &databases[0]), ("2", &databases[0])] {
        let mut node = Command::new(dmq());
        node.args(["metadata-node", "--id", id, "--port", "0", "--database", database, "--services"]);
        let (code, output_text) = run_until_exit_or_wait(node.arg(&services), "in use").await;
        // On Postgres, the lock could belong to a dead session, so the node waits for it.
        assert_eq!(code, (storage == Storage::Sqlite).then_some(REFUSED), "{output_text}");
        assert!(
            output_text.contains("metadata-1")
                || output_text.contains("node 1")
                || output_text.contains("in use"),
            "{output_text}"
        );
    }
    // The running nodes are not affected.
    assert!(cluster.client().call(&api::topics()).await.is_ok());
    cluster.leader().await;
}

on_both_databases!(lost_database_is_replaced_with_one_command);

/// With logins, the empty node refuses all users, so only the controller can report it.
async fn lost_database_is_replaced_with_one_command(storage: Storage) {
    let mut cluster = Cluster::launch(dmq(), storage, |spec| {
        spec.brokers = 1;
        if storage == Storage::Sqlite {
            (spec.security, spec.authorization) = (SecurityMode::Required, AuthorizationMode::Enforce);
        }
    })
    .await;
    let shell = Shell::new(&mut cluster);
    wait_for_output(&shell, "cluster status", 0, "").await;
    eventually("every database is recorded", DEADLINE, async || {
        let log = shell.run(&["raft", "log", "--limit", "1000", "-o", "json"]).await.stdout;
        let entries: Vec<RaftLogEntry> = serde_json::from_str(&log).unwrap_or_default();
        if entries.iter().any(|entry| records_databases(entry, 3)) { Ok(()) } else { Err(log) }
    })
    .await;
    run(&shell, &["topic", "create", "orders"]).await;
    wait_for_output(&shell, "raft members replace 2", 1, "nothing to replace").await;

    let own = cluster.databases().remove(1);
    for round in 1..=2 {
        let empty = match storage {
            Storage::Sqlite => format!("sqlite:{}/empty-{round}/raft.db", cluster.directory().display()),
            Storage::Postgres => {
                let server = PostgresServer::shared();
                server.tcp_url(&server.create_database("empty").unwrap())
            }
        };
        restart_with_database(&mut cluster, &empty).await;
        wait_for_output(&shell, "raft status", 0, "dmq raft members replace 2").await;
        wait_for_output(&shell, "cluster status", 1, "dmq raft members replace 2").await;
        wait_for_output(&shell, "raft members replace 2", 0, "").await;
        run(&shell, &["raft", "members", "replace", "2"]).await;
        assert_eq!(cluster.local().process_mut(NODE).unwrap().try_exit_status(), None);
        restart_with_database(&mut cluster, &empty).await;
        wait_for_output(&shell, "cluster status", 0, "").await;
        wait_for_output(&shell, "raft members transfer 2", 0, "").await;
        run(&shell, &["topic", "create", &format!("after-{round}")]).await;
    }

    replacement_waits_for_the_node(&mut cluster, &shell).await;

    restart_with_database(&mut cluster, &own).await;
    let process = cluster.local().process_mut(NODE).unwrap();
    let status = tokio::time::timeout(DEADLINE, process.wait_for_exit()).await.unwrap().unwrap();
    let log = process.log_tail(1_000);
    assert_eq!(status.code(), Some(REFUSED), "{log}");
    assert!(log.contains("has been replaced") && !log.contains("ended unexpectedly"), "{log}");
}

async fn replacement_waits_for_the_node(cluster: &mut Cluster, shell: &Shell) {
    cluster.kill(NODE).await;
    wait_for_output(shell, "raft members add 4 http://127.0.0.1:1 --timeout 1", 1, "raise --timeout").await;
    let mut command = shell.start(&["raft", "members", "replace", "2", "--timeout", "2m"]);
    let mut messages = BufReader::new(command.stderr.take().unwrap()).lines();
    let first = messages.next_line().await.unwrap().unwrap();
    assert!(first.starts_with("waiting: node 2"), "{first}");
    let empty = format!("sqlite:{}/late/raft.db", cluster.directory().display());
    cluster.local().process_mut(NODE).unwrap().set_variable("DMQ_DATABASE", &empty);
    cluster.restart(NODE).await;
    assert!(command.wait().await.unwrap().success(), "{:?}", messages.next_line().await);
}

/// The node that loses its database.
const NODE: &str = "metadata-2";

async fn restart_with_database(cluster: &mut Cluster, database: &str) {
    cluster.kill(NODE).await;
    cluster.local().process_mut(NODE).unwrap().set_variable("DMQ_DATABASE", database);
    cluster.restart(NODE).await;
}

/// Repeats a command until it has this exit code and prints `text`.
async fn wait_for_output(shell: &Shell, command: &str, exit: i32, text: &str) {
    eventually(command, 2 * DEADLINE, async || {
        let output = shell.run(&command.split(' ').collect::<Vec<_>>()).await;
        let printed = output.stdout + &output.stderr;
        if output.exit == exit && printed.contains(text) { Ok(()) } else { Err(printed) }
    })
    .await;
}
