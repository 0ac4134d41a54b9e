//! Deleted topics come back with their offsets, and a cluster continues after the loss of all
//! metadata nodes.

use std::{path::Path, pin::pin, process::Stdio, time::Duration};

use backup::{
    create::{CreateOptions, create},
    cut::{Controllers, Source},
    verify::verify,
};
use metadata_client::HttpClient;
use object_storage::{ObjectStorage, SimulatedStorage};
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, cluster::node_name, eventually, wait_until};
use tokio::{
    process::{Child, Command},
    time::sleep,
};

use crate::{
    dmq,
    lost_cluster::{GROUP, position},
    replication::kafka,
    shell::{FORMAT, Shell, produce, records, run},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_topic_is_restored_with_its_records_and_positions() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "orders"]).await;
    produce(&shell, "orders", "a\nb\nc\n").await;
    let written = records(&shell, "orders").await;
    kafka(&cluster).set_committed_offsets(GROUP, &position("orders", 2)).await.unwrap();

    run(&shell, &["topic", "delete", "orders"]).await;
    assert!(run(&shell, &["topic", "deleted"]).await.stdout.contains("orders"));
    run(&shell, &["topic", "restore", "orders"]).await;
    eventually("the records are there again", DEADLINE, async || {
        let output = shell.run(&["consume", "orders", "--format", FORMAT]).await;
        if output.stdout == written { Ok(()) } else { Err(output.stderr) }
    })
    .await;
    assert_eq!(kafka(&cluster).committed_offsets(GROUP).await.unwrap(), position("orders", 2));

    run(&shell, &["topic", "config", "orders", "-c", "deletion.protection=true"]).await;
    let refused = shell.run(&["topic", "delete", "orders"]).await;
    assert!(refused.exit == 1 && refused.stderr.contains("deletion.protection"), "{}", refused.stderr);
    run(&shell, &["topic", "config", "orders", "-c", "deletion.protection=false"]).await;
    run(&shell, &["topic", "delete", "orders", "--purge"]).await;
    assert_eq!(shell.run(&["topic", "restore", "orders"]).await.exit, 1);

    // The space of a topic that was deleted before can be freed, too.
    run(&shell, &["topic", "create", "old"]).await;
    run(&shell, &["topic", "delete", "old"]).await;
    eventually("the space is free", DEADLINE, async || {
        let output = shell.run(&["topic", "delete", "old", "--purge"]).await;
        if output.exit == 0 { Ok(()) } else { Err(output.stderr) }
    })
    .await;
    eventually("the topic is gone", DEADLINE, async || {
        let output = shell.run(&["topic", "deleted"]).await;
        if output.stdout.contains("old") { Err(output.stdout) } else { Ok(()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_are_complete_despite_compaction_and_lost_objects() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        spec.settings.push("log.cleaner.backoff.ms=100".to_owned());
    })
    .await;
    let shell = Shell::new(&mut cluster);
    let settings = ["cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0"];
    let settings = settings.iter().flat_map(|setting| ["-c", setting]);
    run(&shell, &["topic", "create", "state"].into_iter().chain(settings).collect::<Vec<_>>()).await;
    let write = async |value: &str| {
        let record = json!({"key": "k", "value": value}).to_string();
        assert_eq!(shell.run_with_input(&["produce", "state", "--json"], &record).await.exit, 0);
    };
    let controllers = Controllers { metadata: cluster.client().clone(), http: HttpClient::default() };
    let source = Source::find(controllers).await.unwrap();
    let simulated = SimulatedStorage::new();
    let storage = ObjectStorage::from(simulated.clone());
    let options = |now_ms| CreateOptions { now_ms, ..CreateOptions::default() };
    create(&source, &storage, &options(1)).await.unwrap();

    // The second backup stops after its cut, while it reads the first manifest.
    write("old").await;
    simulated.set_read_latency(Duration::from_secs(3));
    let (second, listed) = (options(2), simulated.requests() + 2);
    let mut backup = pin!(create(&source, &storage, &second));
    tokio::select! {
        _ = &mut backup => panic!("the backup did not wait for the storage"),
        () = wait_until("the cut is read", DEADLINE, async || simulated.requests() >= listed) => {}
    }
    simulated.set_read_latency(Duration::ZERO);
    for _ in 0..3 {
        write("new").await;
    }
    // Ten rounds of compaction.
    sleep(Duration::from_secs(1)).await;
    assert!(records(&shell, "state").await.contains("old"));
    let manifest = backup.await.unwrap().manifest;
    let object = manifest.objects().next().unwrap();
    assert_eq!((object.first_offset.0, object.end_offset.0), (0, 1));
    wait_until("compaction continues", DEADLINE, async || !records(&shell, "state").await.contains("old"))
        .await;

    // Backups without new records share all objects.
    run(&shell, &["topic", "config", "state", "-c", "cleanup.policy=delete"]).await;
    let third = create(&source, &storage, &options(3)).await.unwrap().manifest;
    assert_eq!(create(&source, &storage, &options(4)).await.unwrap().new_bytes, 0);
    let full = create(&source, &storage, &CreateOptions { full: true, ..options(5) }).await.unwrap().manifest;
    assert!(full.objects().all(|new| third.objects().all(|old| old.name != new.name)));
    assert!(simulated.lose(&full.objects().next().unwrap().name));
    let next = create(&source, &storage, &options(6)).await.unwrap().manifest;
    assert!(verify(&storage, &next, None, false).await.unwrap().damage.is_empty());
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
async fn the_metadata_is_recovered_from_a_broker() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "orders"]).await;
    produce(&shell, "orders", "a\nb\nc\n").await;
    let written = records(&shell, "orders").await;
    kafka(&cluster).set_committed_offsets(GROUP, &position("orders", 2)).await.unwrap();
    let refused = shell.run(&["metadata", "recover", "--id", "4"]).await;
    assert!(
        refused.exit == 3 && refused.stderr.contains("the quorum is still available"),
        "{}",
        refused.stderr
    );

    let (lost, urls): (Vec<_>, _) = (cluster.observer().nodes().collect(), cluster.observer().urls());
    for node in lost {
        cluster.kill(&node_name(node)).await;
    }
    let services = cluster.local().services_file();
    let nodes = replace_nodes(&services);
    let (first, second) = (&nodes[0], &nodes[1]);
    run(&shell, &["metadata", "recover", "--id", first, "--dry-run"]).await;
    run(&shell, &["metadata", "recover", "--id", first]).await;
    let _first = start_node(&services, first);
    let _second = start_node(&services, second);
    eventually("another node joins", DEADLINE, async || {
        let output = shell.run(&["raft", "members", "add", second, &urls[1]]).await;
        if output.exit == 0 || output.stderr.contains("already") { Ok(()) } else { Err(output.stderr) }
    })
    .await;

    eventually("the topic accepts records", DEADLINE, async || {
        let output = shell.run_with_input(&["produce", "orders"], "new\n").await;
        if output.exit == 0 { Ok(()) } else { Err(output.stderr) }
    })
    .await;
    let all = records(&shell, "orders").await;
    assert!(all.starts_with(&written) && all.len() > written.len(), "{all}");
    eventually("the group has its offset", DEADLINE, async || {
        match kafka(&cluster).committed_offsets(GROUP).await {
            Ok(found) if found == position("orders", 2) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
}
