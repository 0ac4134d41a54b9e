//! A restore brings back neither deleted keys nor finished work, and fits a smaller cluster.

use reqwest::Method;
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, wait_until};

use crate::{
    dmq,
    lost_cluster::revoke_acls,
    rest::Rest,
    shell::{Shell, produce, records, run},
};

async fn start(settings: &[&str]) -> Cluster {
    let small = ["offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"];
    Box::pin(Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        spec.settings.extend(small.iter().chain(settings).map(|setting| (*setting).to_owned()));
    }))
    .await
}

async fn command(shell: &Shell, line: &str) {
    run(shell, &line.split(' ').collect::<Vec<_>>()).await;
}

fn values(records: &Value) -> Vec<&str> {
    records.as_array().into_iter().flatten().filter_map(|record| record["value"].as_str()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_that_was_compacted_away_between_two_backups_stays_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let url = directory.path().to_str().unwrap();
    let mut cluster = start(&["log.cleaner.backoff.ms=100"]).await;
    let shell = Shell::new(&mut cluster);
    let rest = Rest::new(&mut cluster);
    let write = async |key: &str, value: Value| {
        rest.post(0, "topics/state/records", &json!({"records": [{"key": key, "value": value}]})).await;
    };
    command(&shell, "topic create state -p 1 -c segment.ms=1 -c min.cleanable.dirty.ratio=0").await;
    write("deleted", json!("secret")).await;
    run(&shell, &["backup", "create", url]).await;
    command(&shell, "topic config state -c cleanup.policy=compact -c delete.retention.ms=0").await;
    write("deleted", Value::Null).await;
    wait_until("the tombstone is removed", DEADLINE, async || {
        write("other", json!("kept")).await;
        rest.get("topics/state/partitions/0/records?offset=earliest").await["records"][0]["key"] == "other"
    })
    .await;
    command(&shell, "topic config state -c cleanup.policy=delete -c delete.retention.ms=86400000").await;
    run(&shell, &["backup", "create", url]).await;
    run(&shell, &["backup", "restore", url, "--topic", "state", "--as", "copy"]).await;
    let restored = records(&shell, "copy").await;
    assert!(restored.contains("kept") && !restored.contains("secret"), "{restored}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_simpler_cluster_accepts_the_backup_and_repeats_no_finished_work() {
    let directory = tempfile::tempdir().unwrap();
    let tier = tempfile::tempdir().unwrap();
    let url = directory.path().to_str().unwrap();
    let tier = format!("remote.storage.url={}", tier.path().display());
    let mut old = start(&[&tier, "log.retention.bytes=1000000"]).await;
    let shell = Shell::new(&mut old);
    let rest = Rest::new(&mut old);
    command(&shell, "topic create mails -p 1 -c deletion.protection=true").await;
    command(&shell, "topic create later -p 1 -c remote.storage.enable=true -c min.insync.replicas=2").await;
    command(&shell, "cluster config -c log.remote.storage.enable=true").await;
    command(&shell, "kv put revoked 1").await;
    produce(&shell, "mails", "open\nredriven\ndead\n").await;
    let poll = json!({"topics": ["mails"], "maxWaitMs": 20_000, "leaseMs": 600_000});
    let lease = &rest.post(0, "groups/g/poll", &poll).await["lease"];
    for (offset, error) in [(1, "fixed"), (2, "broken")] {
        let records = json!([{"topic": "mails", "partition": 0, "offset": offset}]);
        let reject = json!({"lease": lease, "records": records, "reject": true, "error": error});
        rest.post(0, "groups/g/ack", &reject).await;
    }
    wait_until("both records are archived", DEADLINE, async || rest.get("groups/g").await["lag"] == 1).await;
    rest.post(0, "groups/g/redrive", &json!({"errorContains": "fixed", "dryRun": false})).await;
    run(&shell, &["backup", "create", url]).await;
    // The originals are still here, although this backup does not have them.
    command(&shell, "backup create letters --topic dlq.g").await;
    command(&shell, "backup restore letters --topic dlq.g --as letters").await;
    drop(old);

    let mut new = start(&[]).await;
    let shell = Shell::new(&mut new);
    let rest = Rest::new(&mut new);
    run(&shell, &["backup", "restore", url]).await;
    assert_eq!(values(&rest.get("groups/g/dead").await["deadLetters"]), ["dead"]);
    assert_eq!(values(&rest.post(0, "groups/g/poll", &poll).await["records"]), ["open", "redriven"]);
    let configs = new.client().call(&metadata_client::api::topic("mails")).await.unwrap().configs;
    assert!(!configs.contains_key("retention.bytes"), "the limit did not apply to the protected topic");
    produce(&shell, "later", "writable\n").await;

    let letters = format!("backup restore {url} --topic dlq.g --as letters");
    command(&shell, &letters).await;
    Box::pin(restore_letters_beside_an_unrelated_topic(&letters)).await;

    command(&shell, "kv delete revoked").await;
    run(&shell, &["backup", "restore", url, "--resume"]).await;
    assert_ne!(shell.run(&["kv", "get", "revoked"]).await.exit, 0, "keys are restored once");

    assert_eq!(rest.send(0, Method::PUT, "queues/later", &json!({"deliverTo": "mails"})).await.0, 200);
    command(&shell, "topic delete later --purge").await;
    let refused = shell.run(&["backup", "restore", url, "--topic", "later"]).await;
    let output = refused.stdout + &refused.stderr;
    assert!(refused.exit != 0 && output.contains("queue `later` would deliver"), "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ambiguous_commands_remove_no_records() {
    let mut cluster = start(&[]).await;
    let shell = Shell::new(&mut cluster);
    for line in [
        "topic create orders",
        "topic delete orders",
        "topic create orders",
        "job queue mail --create",
        "job add mail hello",
    ] {
        command(&shell, line).await;
    }
    produce(&shell, "orders", "kept\n").await;
    for line in [
        "job delete-queue mail",
        "topic delete orders --purge",
        "topic config orders -c retention.ms=6M",
        "topic trim orders --before 1M --execute",
        "topic create other --retention 500M",
    ] {
        assert_ne!(shell.run(&line.split(' ').collect::<Vec<_>>()).await.exit, 0, "{line}");
    }
    command(&shell, "job delete-queue mail --force").await;
    command(&shell, "topic delete orders").await;
    assert!(shell.run(&["topic", "delete", "orders", "--purge"]).await.stderr.contains("by the id"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_into_the_original_cluster_revives_only_what_is_named() {
    let mut cluster = start(&[]).await;
    let shell = Shell::new(&mut cluster);
    // This backup has a time in the future, and lacks everything that follows.
    command(&shell, "topic create orders -p 1").await;
    let id = run(&shell, &["backup", "create", "all", "-o", "json"]).await.json()[0]["id"].clone();
    let id = id.as_str().unwrap();
    let backups = shell.directory().join("all/backups");
    let future = "9000000000000-00000000";
    let manifest = std::fs::read_to_string(backups.join(id).join("manifest.json")).unwrap();
    let manifest = format!("{}}}", manifest.rsplit_once(r#","checksum":"#).unwrap().0);
    std::fs::rename(backups.join(id), backups.join(future)).unwrap();
    std::fs::write(backups.join(future).join("manifest.json"), manifest.replace(id, future)).unwrap();
    for line in [
        "kv put revoked 1",
        "allow alice produce orders",
        "cluster config -c log.retention.ms=7654321",
        "backup create all",
        "kv delete revoked",
        "cluster config --reset log.retention.ms",
        "topic delete orders --purge",
    ] {
        command(&shell, line).await;
    }
    assert_eq!(revoke_acls(&cluster).await, 1);
    for (options, expected) in [
        ("", [false; 3]),
        (" --resume", [false; 3]),
        (" --resume --revive keys", [true, false, false]),
        (" --resume --revive permissions,settings", [true; 3]),
    ] {
        command(&shell, &format!("backup restore all{options}")).await;
        let found = [
            shell.run(&["kv", "get", "revoked"]).await.exit == 0,
            revoke_acls(&cluster).await == 1,
            run(&shell, &["cluster", "config"]).await.stdout.contains("7654321"),
        ];
        assert_eq!(found, expected, "{options}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_without_a_key_names_what_it_omits_or_exposes() {
    let (mut source, mut target) = (start(&[]).await, start(&[]).await);
    let shell = Shell::new(&mut source);
    let url = shell.directory().join("all").display().to_string();
    let create = async || run(&shell, &["backup", "create", &url]).await.stderr;
    assert!(!create().await.contains("--key-file"));
    command(&shell, "user add alice").await;
    command(&shell, "kv put token 1").await;
    let warnings = create().await;
    assert!(warnings.contains("no passwords") && warnings.contains("key-value store"), "{warnings}");
    let restored = run(&Shell::new(&mut target), &["backup", "restore", &url]).await.stderr;
    assert_eq!(restored.matches("no password for user `alice`").count(), 1, "{restored}");
}

async fn restore_letters_beside_an_unrelated_topic(letters: &str) {
    let mut cluster = start(&[]).await;
    let shell = Shell::new(&mut cluster);
    command(&shell, "topic create mails -p 1").await;
    let refused = shell.run(&letters.split(' ').collect::<Vec<_>>()).await;
    assert!(refused.exit == 1 && refused.stderr.contains("original: `mails`"), "{}", refused.stderr);
    command(&shell, &format!("{letters} --accept-dead-letters")).await;
}
