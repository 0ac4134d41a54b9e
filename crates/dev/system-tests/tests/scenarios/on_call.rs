//! The commands for an incident work while processes are down or hang, and name these processes.

use std::{fs, process::Command};

use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually};

use crate::{
    dmq,
    shell::{Shell, produce, run},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_level_reverts_after_the_command_has_ended() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.brokers = 1).await;
    let shell = Shell::new(&mut cluster);
    for process in ["101", "metadata-2"] {
        let show = ["broker", "log-level", process, "-o", "json"];
        let before = run(&shell, &show).await.json();
        let set = run(&shell, &[&show[..], &["trace", "--for", "2s"]].concat()).await.json();
        assert!(set["filter"].as_str().unwrap().ends_with("trace") && set != before, "{set}");
        eventually("the level reverts", DEADLINE, async || {
            let now = run(&shell, &show).await.json();
            if now == before { Ok(()) } else { Err(now) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disks_and_bundles_name_the_processes_that_do_not_respond() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.brokers = 3).await;
    let shell = Shell::new(&mut cluster);
    for (topic, repeats) in [("few", 1), ("many", 100)] {
        run(&shell, &["topic", "create", topic]).await;
        produce(&shell, topic, &"planted-record\n".repeat(repeats)).await;
    }
    run(&shell, &["kv", "put", "app", "planted-value"]).await;
    let sizes = run(&shell, &["topic", "list", "--size"]).await.stdout;
    assert!(sizes.find("many").unwrap() < sizes.find("few").unwrap(), "{sizes}");

    cluster.pause("broker-102");
    let disks = run(&shell, &["broker", "disks"]).await.stdout;
    assert!(disks.contains("the disks of broker 102 are unknown") && disks.contains(" many "), "{disks}");

    cluster.kill("metadata-1").await;
    cluster.pause("metadata-2");
    let mut services: Value =
        serde_json::from_slice(&fs::read(cluster.local().services_file()).unwrap()).unwrap();
    services["services"]["metadata-services"][0]["database"] =
        json!("postgres://dmq:planted-password@db/raft");
    fs::write(shell.directory().join("edited.json"), services.to_string()).unwrap();
    run(&shell, &["cluster", "bundle", "b.tar.gz", "--services", "edited.json"]).await;
    let extract = |files: &[&str]| {
        let output =
            Command::new("tar").arg("-xzOf").arg(shell.directory().join("b.tar.gz")).args(files).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    let index: Value = serde_json::from_str(&extract(&["dmq-bundle/index.json"])).unwrap();
    for process in ["metadata-1/", "metadata-2/", "broker-102/"] {
        assert!(index["missing"][process].is_string(), "{index}");
    }
    assert_eq!(index["versions"]["broker-101"], env!("CARGO_PKG_VERSION"));
    for (file, text) in [
        ("services.json", "postgres://dmq:***@db/raft"),
        ("cluster/metadata.json", "many"),
        ("cluster/history.json", "TOPIC_CREATED"),
        ("metadata-3/raft-status.json", "currentTerm"),
        ("broker-103/metrics.txt", "dmq_disk_free_bytes"),
    ] {
        assert!(extract(&[&format!("dmq-bundle/{file}")]).contains(text), "{file}: {index}");
    }
    assert!(!extract(&[]).contains("planted"));
    ["broker-102", "metadata-2"].into_iter().for_each(|process| cluster.resume(process));
}
