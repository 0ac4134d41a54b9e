//! Scenario 10: a node whose disk was wiped does not rejoin with its old identity. Scenario 11: the
//! second node on a database refuses to start.

use std::{
    path::Path,
    process::{Command, Output, Stdio},
};

use http_api::{RaftLogEntry, query::RaftLogQuery};
use local_cluster::Observer;
use metadata_client::api;
use testkit::{Cluster, DEADLINE, Storage, cluster, postgres::PostgresServer, wait_until};

use crate::{dmq, on_both_databases};

/// Exit code of a node that refuses to start.
const REFUSED: i32 = 3;

/// Runs a metadata node that should refuse to start.
async fn metadata_node(services: &Path, args: &[&str]) -> Output {
    let mut command = Command::new(dmq());
    command.args(["metadata-node", "--services"]).arg(services).args(args).stdin(Stdio::null());
    tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap()
}

/// Waits until each node has a membership entry with the databases of all nodes.
///
/// The founders of a cluster are ready earlier. Until then, a wiped node is admitted as a new one.
pub(crate) async fn wait_for_recorded_databases(observer: &Observer) {
    let size = observer.nodes().count();
    let is_complete = |entry: &RaftLogEntry| entry.payload.to_string().matches("storageId").count() == size;
    let read = api::raft_log(&RaftLogQuery { from: Some(0), limit: Some(1000) });
    for node in observer.nodes() {
        wait_until("every database is recorded", DEADLINE, async || {
            observer.call(node, &read).await.is_ok_and(|entries| entries.iter().any(is_complete))
        })
        .await;
    }
}

on_both_databases!(nodes_without_their_own_database_refuse_to_start);

async fn nodes_without_their_own_database_refuse_to_start(storage: Storage) {
    let mut cluster = Cluster::start(dmq(), storage, |spec| spec.brokers = 0).await;
    the_second_node_on_one_database_refuses_to_start(&cluster).await;
    a_node_without_its_disk_does_not_rejoin(&mut cluster, storage).await;
}

async fn the_second_node_on_one_database_refuses_to_start(cluster: &Cluster) {
    let services = cluster.directory().join("services.json");
    let databases = cluster.databases();
    // The same node with another port, and another node with the same database.
    for (id, database) in [("1", &databases[0]), ("2", &databases[0])] {
        let output = metadata_node(&services, &["--id", id, "--port", "0", "--database", database]).await;
        let output_text =
            format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert_eq!(output.status.code(), Some(REFUSED), "{output_text}");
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

async fn a_node_without_its_disk_does_not_rejoin(cluster: &mut Cluster, storage: Storage) {
    wait_for_recorded_databases(cluster.observer()).await;
    let leader = cluster.leader().await;
    let wiped = cluster.observer().nodes().find(|node| *node != leader.id).unwrap();
    cluster.kill(&cluster::node_name(wiped)).await;
    let services = cluster.directory().join("services.json");
    let empty = match storage {
        Storage::Sqlite => format!("sqlite:{}", cluster.directory().join("wiped/raft.db").display()),
        Storage::Postgres => {
            let server = PostgresServer::shared();
            server.tcp_url(&server.create_database("wiped").unwrap())
        }
    };
    let output = metadata_node(&services, &["--id", &wiped.to_string(), "--database", &empty]).await;
    let output_text =
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(REFUSED), "{output_text}");
    assert!(output_text.contains("lost its disk") && output_text.contains("members"), "{output_text}");

    // The refused node changed nothing. With its own database, it can rejoin.
    let before = cluster.observer().call(leader.id, &api::raft_status()).await.unwrap();
    assert_eq!(before.members.len(), 3, "{before:?}");
    cluster.restart(&cluster::node_name(wiped)).await;
    cluster.wait_until_ready().await;
    cluster.leader().await;
}
