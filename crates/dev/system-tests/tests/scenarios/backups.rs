//! Deleted topics come back with their offsets, and backups restore all parts of a cluster.

use std::{pin::pin, time::Duration};

use access::{AclBinding, AclFilter, Operation, PatternType, Permission, ResourceType};
use backup::{
    Controllers,
    create::{CreateOptions, create},
    cut::Source,
    import::wait_until_writable,
    manifest::{self, Manifest},
    restore::{RestoreOptions, plan::RestorePlan, restore},
    verify::verify,
};
use common::{LeaderEpoch, Offset, PartitionId};
use feature_state::BACKUP_FEATURES;
use http_api::{acls::AlterAclsRequest, kv::ChangesQuery, topics::RaiseLeaderEpochsRequest};
use kafka_client::{
    GroupMetadata, NewRecord, ProducerOptions, TopicPartition, TransactionOptions, TransactionalProducer,
};
use metadata_client::{HttpClient, HttpRequest, api};
use object_storage::{Fault, ObjectStorage, SimulatedStorage};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually, wait_until};
use tokio::time::timeout;

use crate::{
    dmq,
    lost_cluster::{GROUP, position},
    metrics::Scrape,
    producing::{client, write_first_batch},
    rest::Rest,
    shell::{FORMAT, Shell, produce, records, run},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_topic_is_restored_with_its_records_and_positions() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "orders"]).await;
    produce(&shell, "orders", "a\nb\nc\n").await;
    let written = records(&shell, "orders").await;
    client(&cluster).set_committed_offsets(GROUP, &position("orders", 2)).await.unwrap();

    run(&shell, &["topic", "delete", "orders"]).await;
    assert!(run(&shell, &["topic", "deleted"]).await.stdout.contains("orders"));
    run(&shell, &["topic", "restore", "orders"]).await;
    eventually("the records are there again", DEADLINE, async || {
        let output = shell.run(&["consume", "orders", "--format", FORMAT]).await;
        if output.stdout == written { Ok(()) } else { Err(output.stderr) }
    })
    .await;
    assert_eq!(client(&cluster).committed_offsets(GROUP).await.unwrap(), position("orders", 2));

    run(&shell, &["topic", "config", "orders", "-c", "deletion.protection=true"]).await;
    let refused = shell.run(&["topic", "delete", "orders"]).await;
    assert!(refused.exit == 1 && refused.stderr.contains("deletion.protection"), "{}", refused.stderr);
    eventually("benchmarks refuse the topic", DEADLINE, async || {
        let output = shell.run(&["bench", "produce", "-t", "orders", "-n", "1", "--append"]).await;
        if output.stderr.contains("deletion.protection") { Ok(()) } else { Err(output.stderr) }
    })
    .await;
    run(&shell, &["topic", "config", "orders", "-c", "deletion.protection=false"]).await;
    run(&shell, &["topic", "delete", "orders", "--purge"]).await;
    assert_eq!(shell.run(&["topic", "restore", "orders"]).await.exit, 1);

    // The space of a topic that was deleted before can be freed, too.
    let created = run(&shell, &["topic", "create", "old", "-o", "json"]).await.json();
    let id = created["topicId"].as_str().unwrap();
    run(&shell, &["topic", "delete", "old"]).await;
    let by_name = shell.run(&["topic", "delete", "old", "--purge"]).await;
    assert!(by_name.exit == 1 && by_name.stderr.contains("by the id"), "{}", by_name.stderr);
    eventually("the space is free", DEADLINE, async || {
        let output = shell.run(&["topic", "delete", id, "--purge"]).await;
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
async fn a_deletion_ends_when_all_brokers_have_applied_it() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.nodes = 1).await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "orders"]).await;
    run(&shell, &["topic", "delete", "orders"]).await;
    let brokers = cluster.client().call(&api::brokers()).await.unwrap();
    let deleted = cluster.client().call(&api::deleted_topics()).await.unwrap();
    assert!(brokers.iter().all(|it| it.metadata_version >= Some(deleted[0].deleted_at)), "{brokers:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_undo_refuses_a_default_that_has_become_stricter() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.nodes = 1).await;
    let shell = Shell::new(&mut cluster);
    for name in ["forced", "paused"] {
        run(&shell, &["topic", "create", name]).await;
        run(&shell, &["topic", "delete", name]).await;
    }
    run(&shell, &["cluster", "config", "-c", "log.retention.ms=1h"]).await;
    let refused = shell.run(&["topic", "restore", "forced"]).await;
    assert!(refused.exit == 1 && refused.stderr.contains("`retention.ms`"), "{}", refused.stderr);
    run(&shell, &["topic", "restore", "forced", "--force"]).await;
    run(&shell, &["cluster", "config", "-c", "log.cleanup.paused=true"]).await;
    run(&shell, &["topic", "restore", "paused"]).await;
}

/// Creates the topic `state`. If its policy is `compact`, old records disappear at once.
async fn create_state(shell: &Shell, policy: &str) {
    let policy = format!("cleanup.policy={policy}");
    let settings = [policy.as_str(), "segment.ms=1", "min.cleanable.dirty.ratio=0"];
    let settings = settings.into_iter().flat_map(|setting| ["-c", setting]);
    let command = ["topic", "create", "state", "-p", "1", "--replication-factor", "1"];
    run(shell, &command.into_iter().chain(settings).collect::<Vec<_>>()).await;
}

/// Writes a new value of the only key in `state`.
async fn write_state(shell: &Shell, value: &str) {
    let record = json!({"key": "k", "value": value}).to_string();
    let output = shell.run_with_input(&["produce", "state", "--json"], &record).await;
    assert_eq!(output.exit, 0, "{}", output.stderr);
}

/// Creates a backup that stops after its cut while `meanwhile` runs. It must not be the first.
async fn back_up_slowly(
    source: &Source,
    simulated: &SimulatedStorage,
    now_ms: u64,
    meanwhile: impl Future<Output = ()>,
) -> Manifest {
    let storage = ObjectStorage::from(simulated.clone());
    // Before its cut, a backup lists the ids and writes its mark.
    let listed = simulated.requests() + 3;
    let options = CreateOptions { now_ms, ..CreateOptions::default() };
    simulated.set_read_latency(Duration::from_secs(3));
    let mut backup = pin!(create(BACKUP_FEATURES, source, &storage, &options));
    tokio::select! {
        _ = &mut backup => panic!("the backup did not wait for the storage"),
        () = wait_until("the cut is read", DEADLINE, async || simulated.requests() >= listed) => {}
    }
    simulated.set_read_latency(Duration::ZERO);
    meanwhile.await;
    backup.await.unwrap().manifest
}

/// Waits until the only broker has completed this number of further rounds of compaction.
async fn wait_for_compaction_rounds(cluster: &Cluster, more: u32) {
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let rounds = async || {
        let metrics = Scrape::fetch(&http, &cluster.config().brokers[0].url).await;
        metrics.value("dmq_log_compaction_rounds_total").unwrap()
    };
    let goal = rounds().await + f64::from(more);
    wait_until("the rounds of compaction are complete", DEADLINE, async || rounds().await >= goal).await;
}

/// Returns the offset after the last record that the objects of a backup contain.
fn last_offset(manifest: &Manifest) -> Option<i64> {
    manifest.objects().map(|object| object.end_offset.0).max()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_begins_again_if_compaction_was_not_paused() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 2);
        spec.settings.push("log.cleaner.backoff.ms=100".to_owned());
    })
    .await;
    let shell = Shell::new(&mut cluster);
    create_state(&shell, "delete").await;
    let controllers = Controllers { metadata: cluster.client().clone(), http: HttpClient::default() };
    let source = Source::find(controllers).await.unwrap();
    let simulated = testkit::simulated_storage();
    let storage = ObjectStorage::from(simulated.clone());
    create(BACKUP_FEATURES, &source, &storage, &CreateOptions::default()).await.unwrap();
    let replace = async |old: &str| {
        for _ in 0..3 {
            write_state(&shell, "new").await;
        }
        wait_until("the value is removed", DEADLINE, async || !records(&shell, "state").await.contains(old))
            .await;
    };

    // Compaction is enabled after the cut. The restart ends the pause, which such a topic misses.
    write_state(&shell, "first").await;
    let leader = cluster.client().call(&api::topic("state")).await.unwrap().partitions[0].leader;
    let leader = format!("broker-{}", leader.unwrap());
    let enable = async {
        run(&shell, &["topic", "config", "state", "-c", "cleanup.policy=compact"]).await;
        cluster.kill(&leader).await;
        cluster.restart(&leader).await;
        replace("first").await;
    };
    let manifest = back_up_slowly(&source, &simulated, 1, enable).await;
    assert_eq!(last_offset(&manifest), Some(4), "the key has a value");

    // The leader forgets the pause.
    write_state(&shell, "second").await;
    let restart = async {
        cluster.kill(&leader).await;
        cluster.restart(&leader).await;
        replace("second").await;
    };
    let manifest = back_up_slowly(&source, &simulated, 2, restart).await;
    assert_eq!(last_offset(&manifest), Some(8), "the key has a value");

    // A dead broker cannot pause, but it cannot send records either.
    cluster.kill(if leader == "broker-101" { "broker-102" } else { "broker-101" }).await;
    let options = CreateOptions { full: true, now_ms: 3, ..CreateOptions::default() };
    let manifest = create(BACKUP_FEATURES, &source, &storage, &options).await.unwrap().manifest;
    assert!(manifest.is_complete() && last_offset(&manifest) == Some(8), "{manifest:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_are_complete_despite_compaction_and_lost_objects() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        spec.settings.push("log.cleaner.backoff.ms=100".to_owned());
    })
    .await;
    let shell = Shell::new(&mut cluster);
    create_state(&shell, "compact").await;
    let write = async |value: &str| write_state(&shell, value).await;
    let controllers = Controllers { metadata: cluster.client().clone(), http: HttpClient::default() };
    let source = Source::find(controllers).await.unwrap();
    let simulated = testkit::simulated_storage();
    let storage = ObjectStorage::from(simulated.clone());
    let options = |now_ms| CreateOptions { now_ms, ..CreateOptions::default() };
    create(BACKUP_FEATURES, &source, &storage, &options(1)).await.unwrap();

    // The second backup stops after its cut, while it reads the first manifest.
    write("old").await;
    let replace = async {
        for _ in 0..3 {
            write("new").await;
        }
        wait_for_compaction_rounds(&cluster, 10).await;
        assert!(records(&shell, "state").await.contains("old"));
    };
    let manifest = back_up_slowly(&source, &simulated, 2, replace).await;
    let object = manifest.objects().next().unwrap();
    assert_eq!((object.first_offset.0, object.end_offset.0), (0, 1));
    wait_until("compaction continues", DEADLINE, async || !records(&shell, "state").await.contains("old"))
        .await;

    // Backups without new records share all objects.
    run(&shell, &["topic", "config", "state", "-c", "cleanup.policy=delete"]).await;
    let third = create(BACKUP_FEATURES, &source, &storage, &options(3)).await.unwrap().manifest;
    assert_eq!(create(BACKUP_FEATURES, &source, &storage, &options(4)).await.unwrap().new_bytes, 0);
    let full = create(BACKUP_FEATURES, &source, &storage, &CreateOptions { full: true, ..options(5) })
        .await
        .unwrap()
        .manifest;
    assert!(full.objects().all(|new| third.objects().all(|old| old.name != new.name)));
    assert!(simulated.lose(&full.objects().next().unwrap().name));
    let next = create(BACKUP_FEATURES, &source, &storage, &options(6)).await.unwrap().manifest;
    assert!(verify(BACKUP_FEATURES, &storage, &next, None, false).await.unwrap().damage.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_and_restorations_can_stop_at_any_request_to_the_storage() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "orders", "-p", "2"]).await;
    for partition in ["0", "1"] {
        let output = shell.run_with_input(&["produce", "orders", "--partition", partition], "a\nb\n").await;
        assert_eq!(output.exit, 0, "{}", output.stderr);
    }
    client(&cluster).set_committed_offsets(GROUP, &position("orders", 1)).await.unwrap();
    let controllers = Controllers { metadata: cluster.client().clone(), http: HttpClient::default() };
    let source = Source::find(controllers).await.unwrap();
    let simulated = testkit::simulated_storage();
    let storage = ObjectStorage::from(simulated.clone());
    let mut stop = 0;
    let manifest = loop {
        simulated.fail_at(simulated.requests() + stop, Fault::FromHere);
        let options = CreateOptions { full: true, now_ms: stop, ..CreateOptions::default() };
        let created = create(BACKUP_FEATURES, &source, &storage, &options).await;
        simulated.recover();
        for id in manifest::ids(&storage).await.unwrap() {
            let manifest = Manifest::read(&storage, &id).await.unwrap();
            let damage = verify(BACKUP_FEATURES, &storage, &manifest, None, false).await.unwrap().damage;
            assert!(damage.is_empty() && manifest.objects().count() == 2, "request {stop}: {damage:?}");
        }
        match created {
            Ok(created) => break created.manifest,
            Err(_) => stop += 1,
        }
    };
    assert!(stop > 5, "the storage has failed");

    let read = async |topic: &str| {
        let output = run(&shell, &["consume", topic, "--format", "%p %o %T %s\\n"]).await;
        output.sorted().join("\n")
    };
    // It reads two objects and the offsets of the groups.
    for stop in 0..3 {
        let name = format!("copy-{stop}");
        let attempt = async |resume: bool| {
            let topics = vec!["orders".to_owned()];
            let new_name = Some(name.clone());
            let options =
                RestoreOptions { topics, new_name, resume, with_offsets: true, ..RestoreOptions::default() };
            let plan =
                RestorePlan::new(BACKUP_FEATURES, &source, &storage, &manifest, &options).await.unwrap();
            if !resume {
                simulated.fail_at(simulated.requests() + stop, Fault::FromHere);
            }
            restore(&source, &storage, &manifest, &plan, &options, &|_| {}).await
        };
        assert!(attempt(false).await.is_err(), "request {stop} fails");
        let configs = cluster.client().call(&api::topic(&name)).await.unwrap().configs;
        assert_eq!(configs["read.only"], "true", "clients cannot write to an incomplete topic");
        simulated.recover();
        attempt(true).await.unwrap();
        assert_eq!(read(&name).await, read("orders").await);
        let offsets = client(&cluster).committed_offsets(GROUP).await.unwrap();
        assert!(position(&name, 1).iter().all(|(partition, it)| offsets.get(partition) == Some(it)));
    }
    Box::pin(check_wait_for_leaders(&source, &shell, &storage, &manifest)).await;
}

/// Starts a cluster with a topic, and with the smallest memory for groups.
async fn start_with_little_memory(topic: &str) -> (Cluster, Shell, Source) {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        spec.settings.push("group.coordinator.memory.max.bytes=1048576".to_owned());
    })
    .await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", topic, "-p", "1"]).await;
    produce(&shell, topic, "a\n").await;
    let controllers = Controllers { metadata: cluster.client().clone(), http: HttpClient::default() };
    let source = Source::find(controllers).await.unwrap();
    (cluster, shell, source)
}

/// Creates numbered groups until one is refused for lack of memory. Returns its number.
async fn fill_groups(client: &kafka_client::Cluster, first: usize) -> usize {
    for number in first..1_000 {
        if let Err(error) =
            client.set_committed_offsets(&format!("{number:03}"), &position("orders", 1)).await
        {
            assert!(error.is_lack_of_memory(), "{error}");
            return number;
        }
    }
    panic!("the memory of groups is limited")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_can_fill_the_memory_of_groups_and_resumes_after_a_refusal() {
    let (old, _old_shell, source) = Box::pin(start_with_little_memory("orders")).await;
    let share = fill_groups(&client(&old), 0).await;
    let groups = fill_groups(&source.cluster, share).await;
    assert!(groups > share + share / 4, "one client gets {share} of {groups} groups");
    let storage = ObjectStorage::from(testkit::simulated_storage());
    let manifest =
        create(BACKUP_FEATURES, &source, &storage, &CreateOptions::default()).await.unwrap().manifest;

    let (new, shell, target) = Box::pin(start_with_little_memory("other")).await;
    let unused = ["unused-1", "unused-2"];
    for group in unused {
        client(&new).set_committed_offsets(group, &position("other", 1)).await.unwrap();
    }
    let attempt = async |resume: bool| {
        let options =
            RestoreOptions { topics: vec!["orders".to_owned()], resume, ..RestoreOptions::default() };
        let plan = RestorePlan::new(BACKUP_FEATURES, &target, &storage, &manifest, &options).await.unwrap();
        restore(&target, &storage, &manifest, &plan, &options, &|_| {}).await
    };
    let error = attempt(false).await.unwrap_err().to_string();
    assert!(error.contains("group.coordinator.memory.max.bytes"), "{error}");
    for group in unused {
        run(&shell, &["group", "delete", group]).await;
    }
    assert_eq!(attempt(true).await.unwrap().groups.len(), groups);
    let last = client(&new).committed_offsets(&format!("{:03}", groups - 1)).await.unwrap();
    assert_eq!(last, position("orders", 1));
}

/// Checks that the last step of restorations and promotions ends only when producers can write.
async fn check_wait_for_leaders(
    source: &Source,
    shell: &Shell,
    storage: &ObjectStorage,
    manifest: &Manifest,
) {
    let topics = vec!["orders".to_owned()];
    let new_name = Some("frozen".to_owned());
    let options = RestoreOptions { topics, new_name, read_only: true, ..RestoreOptions::default() };
    let plan = RestorePlan::new(BACKUP_FEATURES, source, storage, manifest, &options).await.unwrap();
    restore(source, storage, manifest, &plan, &options, &|_| {}).await.unwrap();
    let controllers = source.controllers.as_ref().unwrap();
    let mut waiting = Box::pin(wait_until_writable(controllers, "frozen", 2));
    // The same requests for a writable topic begin later, and end many times.
    let writable = Box::pin(async {
        for _ in 0..10 {
            wait_until_writable(controllers, "orders", 2).await.unwrap();
        }
    });
    tokio::select! {
        biased;
        early = &mut waiting => panic!("the topic is read-only: {early:?}"),
        () = writable => {}
    }
    run(shell, &["topic", "config", "frozen", "-c", "read.only=false"]).await;
    waiting.await.unwrap();
    produce(shell, "frozen", "new\n").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_topic_continues_after_the_epochs_and_producers_of_the_backup() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let shell = Shell::new(&mut cluster);
    let directory = tempfile::tempdir().unwrap();
    let url = directory.path().to_str().unwrap();
    let epoch = LeaderEpoch(7);
    run(&shell, &["topic", "create", "orders", "-p", "1"]).await;
    let request = RaiseLeaderEpochsRequest { topic_name: "orders".to_owned(), leader_epoch: epoch };
    cluster.client().call(&api::raise_leader_epochs(&request)).await.unwrap();
    let before = client(&cluster);
    let orders = TopicPartition::new("orders", PartitionId(0));
    wait_until("the leader has the epoch", DEADLINE, async || {
        matches!(before.end_of_epoch(&orders, epoch).await, Ok(Some(_)))
    })
    .await;
    write_first_batch(&before, "orders", PartitionId(0)).await;
    before.set_committed_offsets(GROUP, &position("orders", 1)).await.unwrap();
    run(&shell, &["backup", "create", url]).await;
    let refused = shell.run(&["backup", "restore", url, "--topic", "orders"]).await;
    assert!(refused.exit == 1 && refused.stderr.contains("use --as NAME"), "{}", refused.stderr);

    let command = ["backup", "restore", url, "--topic", "orders", "--as", "copy"];
    let plan = run(&shell, &[&command[..], &["--dry-run", "-o", "json"]].concat()).await.json();
    assert_eq!((&plan[0]["newName"], &plan[0]["partitions"]), (&json!("copy"), &json!(1)), "{plan}");
    assert!(cluster.client().call(&api::topic("copy")).await.is_err(), "a dry run creates no topic");
    let restored = run(&shell, &command).await.stderr;
    assert!(restored.contains(&format!("restored 1 topic with {} B ", plan[0]["bytes"])), "{restored}");
    let copy = cluster.client().call(&api::topic("copy")).await.unwrap();
    assert!(copy.partitions[0].leader_epoch > epoch, "clients ignore leaders with lower epochs");
    let offsets = before.committed_offsets(GROUP).await.unwrap();
    assert_eq!(offsets, position("orders", 1), "the copy adds nothing to the lag of the group");
    // The partition ends at offset 3, but only two offsets have records.
    wait_until("the marker of the import is not counted", DEADLINE, async || {
        let described = run(&shell, &["topic", "describe", "copy"]).await.stdout;
        described.lines().any(|line| line.split_whitespace().take(4).eq(["0", "0", "3", "2"]))
    })
    .await;

    // After a crash, the broker reads the producers and the epochs from the log.
    cluster.kill("broker-101").await;
    cluster.restart("broker-101").await;
    let after = client(&cluster);
    let copy = TopicPartition::new("copy", PartitionId(0));
    let offset = write_first_batch(&after, "copy", PartitionId(0)).await;
    assert!(offset > Offset(2), "the batch is taken for the one at offset {offset}");
    // A consumer with an offset from before the backup checks this, and finds no truncation.
    assert_eq!(after.end_of_epoch(&copy, epoch).await.unwrap(), Some(Offset(2)));
    let written = records(&shell, "orders").await;
    let all = records(&shell, "copy").await;
    assert!(all.starts_with(&written) && all.lines().count() == 4, "{all}");
}

/// Begins a transaction with one record in `orders` and a committed offset of the group.
async fn begin_transaction(producer: &mut TransactionalProducer, value: &str, offset: i64) {
    producer.begin().await.unwrap();
    let timestamp_ms = i64::try_from(runtime::clock::unix_ms()).unwrap();
    let record = NewRecord { timestamp_ms, key: None, value: Some(value.as_bytes()), headers: &[] };
    producer.send("orders", Some(PartitionId(0)), &record).await.unwrap().acked().await.unwrap();
    let offsets = [(TopicPartition::new("orders", PartitionId(0)), Offset(offset))].into();
    producer.send_offsets(&GroupMetadata::without_member(GROUP), &offsets).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_that_is_open_at_the_cut_is_aborted_in_the_restored_topic() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let shell = Shell::new(&mut cluster);
    let directory = tempfile::tempdir().unwrap();
    let url = directory.path().to_str().unwrap();
    run(&shell, &["topic", "create", "orders", "-p", "1"]).await;
    let options = TransactionOptions::new("writer");
    let producer = TransactionalProducer::init(client(&cluster), ProducerOptions::default(), options);
    let mut producer = producer.await.unwrap();
    begin_transaction(&mut producer, "committed", 1).await;
    producer.commit().await.unwrap();
    begin_transaction(&mut producer, "open", 2).await;
    run(&shell, &["backup", "create", url]).await;
    // The backup has not ended the transaction, and its commit does not reach the copy.
    producer.commit().await.unwrap();

    run(&shell, &["backup", "restore", url, "--topic", "orders", "--as", "copy", "--with-offsets"]).await;
    produce(&shell, "copy", "new\n").await;
    let all = records(&shell, "copy").await;
    assert!(all.contains(" open\n"), "the cut is inside the transaction: {all}");
    let stable = timeout(DEADLINE, run(&shell, &["consume", "copy", "--read-committed"])).await;
    assert_eq!(stable.unwrap().stdout, "committed\nnew\n");
    let offsets = client(&cluster).committed_offsets(GROUP).await.unwrap();
    assert_eq!(offsets[&TopicPartition::new("copy", PartitionId(0))].offset, Offset(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_topic_does_not_inherit_stricter_defaults() {
    let start = async |setting: &str| {
        Cluster::start(dmq(), Storage::Sqlite, |spec| {
            (spec.nodes, spec.brokers) = (1, 1);
            spec.settings.push(setting.to_owned());
        })
        .await
    };
    let directory = tempfile::tempdir().unwrap();
    let url = directory.path().to_str().unwrap();
    let mut old = Box::pin(start("log.retention.ms=-1")).await;
    let shell = Shell::new(&mut old);
    run(&shell, &["topic", "create", "orders", "-p", "1"]).await;
    run(&shell, &["backup", "create", url]).await;
    drop(old);

    let mut new = Box::pin(start("log.retention.bytes=1000000000")).await;
    run(&Shell::new(&mut new), &["backup", "restore", url]).await;
    let configs = new.client().call(&api::topic("orders")).await.unwrap().configs;
    let found = ["retention.bytes", "retention.ms", "cleanup.policy"].map(|name| configs.get(name).cloned());
    assert_eq!(found, [Some("-1".to_owned()), Some("-1".to_owned()), None], "{configs:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_incomplete_backup_fails_its_verification_and_its_restore() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.nodes = 1).await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "orders", "--assignment", "103"]).await;
    produce(&shell, "orders", "a\n").await;
    cluster.kill("broker-103").await;
    run(&shell, &["backup", "create", "backups", "--allow-missing"]).await;
    let verified = shell.run(&["backup", "verify", "backups"]).await;
    assert!(verified.exit == 1 && verified.stderr.contains("orders-0: offsets"), "{}", verified.stderr);
    let restore = ["backup", "restore", "backups", "--topic", "orders", "--as", "copy"];
    let restored = shell.run(&restore).await;
    assert!(
        restored.exit == 1 && restored.stderr.contains("the backup lacked records"),
        "{}",
        restored.stderr
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_of_offsets_fails_if_the_backup_lacked_groups() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.nodes = 1;
        spec.settings.push("offsets.topic.replication.factor=1".to_owned());
    })
    .await;
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "orders", "--assignment", "101"]).await;
    produce(&shell, "orders", "a\n").await;
    client(&cluster).committed_offsets(GROUP).await.unwrap();
    cluster.kill("broker-103").await;
    run(&shell, &["backup", "create", "backups", "--allow-missing"]).await;
    let restore = ["backup", "restore", "backups", "--topic", "orders", "--as"];
    run(&shell, &[&restore[..], &["records"]].concat()).await;
    let restored = shell.run(&[&restore[..], &["offsets", "--with-offsets"]].concat()).await;
    assert!(
        restored.exit == 1 && restored.stderr.contains("the backup lacked groups"),
        "{}",
        restored.stderr
    );
}

/// The broker of another cluster takes the place of one that has not received the new topic.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_does_not_omit_a_topic_that_a_broker_does_not_know() {
    let small = |spec: &mut local_cluster::ClusterSpec| (spec.nodes, spec.brokers) = (1, 1);
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let outdated = Cluster::start(dmq(), Storage::Sqlite, small).await;
    run(&Shell::new(&mut cluster), &["topic", "create", "orders", "-p", "1"]).await;
    let controllers = Controllers { metadata: cluster.client().clone(), http: HttpClient::default() };
    let source = Source { cluster: client(&outdated), controllers: Some(controllers) };
    let storage = ObjectStorage::from(testkit::simulated_storage());
    let error =
        create(BACKUP_FEATURES, &source, &storage, &CreateOptions::default()).await.unwrap_err().to_string();
    assert!(error.contains("outdated metadata for topic `orders`"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partial_restore_keeps_the_deny_acls_of_its_topics() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let shell = Shell::new(&mut cluster);
    let directory = tempfile::tempdir().unwrap();
    let key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(key.path(), "ab".repeat(32)).unwrap();
    let url = directory.path().to_str().unwrap();
    let key_file = key.path().to_str().unwrap();
    let deny = |pattern_type, name: &str| AclBinding {
        resource_type: ResourceType::Topic,
        resource_name: name.to_owned(),
        pattern_type,
        principal: "User:mallory".parse().unwrap(),
        host: "*".to_owned(),
        operation: Operation::Read,
        permission: Permission::Deny,
    };
    let add = AlterAclsRequest {
        add: vec![deny(PatternType::Prefixed, "ord")],
        remove: Vec::new(),
        match_all: false,
    };
    cluster.client().call(&api::alter_acls(&add)).await.unwrap();
    run(&shell, &["topic", "create", "orders", "-p", "1"]).await;
    run(&shell, &["topic", "create", "kept", "-p", "1"]).await;
    run(&shell, &["backup", "create", url, "--key-file", key_file]).await;
    let remove = AlterAclsRequest { add: Vec::new(), remove: vec![AclFilter::default()], match_all: true };
    cluster.client().call(&api::alter_acls(&remove)).await.unwrap();

    let command = ["backup", "restore", url, "--topic", "orders", "--as"];
    let refused = shell.run(&[&command[..], &["copy"]].concat()).await;
    assert!(refused.exit == 1 && refused.stderr.contains("--no-acls"), "{}", refused.stderr);
    run(&shell, &[&command[..], &["open", "--no-acls"]].concat()).await;
    run(&shell, &[&command[..], &["copy", "--key-file", key_file]].concat()).await;
    let acls = cluster.client().call(&api::acls(&AclFilter::default())).await.unwrap().acls;
    let inherited =
        AclBinding::inherited_denial(&common::TopicName::new("orders").unwrap(), "copy", Operation::All);
    assert_eq!(acls, [deny(PatternType::Literal, "copy"), inherited]);

    // In the original cluster, `--resume` skips the ACLs of the backup.
    cluster.client().call(&api::alter_acls(&remove)).await.unwrap();
    run(&shell, &["topic", "delete", "orders", "--purge"]).await;
    run(&shell, &["backup", "restore", url, "--resume", "--key-file", key_file]).await;
    let acls = cluster.client().call(&api::acls(&AclFilter::default())).await.unwrap().acls;
    assert_eq!(acls, [deny(PatternType::Literal, "orders")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jobs_and_keys_of_a_lost_cluster_are_restored() {
    let small = |spec: &mut local_cluster::ClusterSpec| (spec.nodes, spec.brokers) = (1, 1);
    let directory = tempfile::tempdir().unwrap();
    let url = directory.path().to_str().unwrap();
    let body = "x".repeat(100_000);
    let mut old = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let shell = Shell::new(&mut old);
    add_jobs(&shell, &body).await;
    run(&shell, &["kv", "put", "app/db", "1"]).await;
    run(&shell, &["kv", "put", "app/mode", "1"]).await;
    run(&shell, &["kv", "put", "app/cache", "1", "--ttl", "1h"]).await;
    let session = old.client().call(&api::kv::start_session(600_000)).await.unwrap().session;
    let lock = serde_json::from_str(&json!({"value": 1, "session": session}).to_string()).unwrap();
    old.client().call(&api::kv::put("lock", &lock)).await.unwrap();
    run(&shell, &["backup", "create", url]).await;
    run(&shell, &["backup", "verify", url]).await;
    let last_token = old.client().call(&api::kv::add("later", 1)).await.unwrap().revision;
    drop(old);

    let mut new = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let shell = Shell::new(&mut new);
    run(&shell, &["kv", "put", "app/mode", "2"]).await;
    run(&shell, &["backup", "restore", url]).await;
    let store = new.client().call(&api::kv::snapshot()).await.unwrap();
    let keys = store.keys.iter().filter(|it| !it.key.starts_with("_restores/"));
    let keys: Vec<_> = keys.map(|it| (&*it.key, it.value.get(), it.ttl_ms)).collect();
    let owner_of = |key: &str| store.keys.iter().find(|it| it.key == key).unwrap().owner.as_ref().unwrap();
    assert_eq!(owner_of("app/db"), owner_of("app/mode"), "a restored key returns to the share of its writer");
    assert_eq!(keys, [("app/cache", "1", Some(3_600_000)), ("app/db", "1", None), ("app/mode", "2", None)]);
    let token = new.client().call(&api::kv::add("later", 1)).await.unwrap().revision;
    assert!(token.0 > last_token.0 + 1_000_000, "the old cluster can have continued for a while");
    let changes = async |since| {
        let query = ChangesQuery { since, ..ChangesQuery::default() };
        new.client().call(&api::kv::changes(&query)).await.unwrap()
    };
    assert!(changes(last_token).await.reset, "clients of the old cluster read all keys again");
    assert_eq!(changes(store.revision).await.changes.len(), 1);

    let rest = Rest::new(&mut new);
    let queue = eventually("the queue is loaded", DEADLINE, async || {
        let (status, queue) = rest.send(0, Method::GET, "queues/mail", &Value::Null).await;
        if status == 200 { Ok(queue) } else { Err(queue) }
    })
    .await;
    assert_eq!((&queue["ready"], &queue["dead"]), (&json!(1), &json!(1)), "{queue}");
    let broker = new.client().call(&api::brokers()).await.unwrap()[0].url();
    let request = HttpRequest::get(format!("{broker}/api/v1/queues/mail/jobs/large/body"));
    assert!(HttpClient::default().send(request).await.unwrap().body == body.as_bytes());
    assert!(run(&shell, &["job", "schedules", "mail"]).await.stdout.contains("daily"));
    produce(&shell, "orders.later", "after\n").await;
    let delivered = async || run(&shell, &["consume", "orders"]).await.stdout;
    wait_until("the queue continues", DEADLINE, async || delivered().await.contains("after")).await;
    assert_eq!(delivered().await, "now\nafter\n", "each message is delivered once");
    let waiting = run(&shell, &["job", "list", "orders.later"]).await.stdout;
    assert_eq!(waiting.matches("tomorrow").count(), 1, "{waiting}");
    let refused = shell.run(&["topic", "config", "__jobs", "-c", "read.only=true"]).await;
    assert_ne!(refused.exit, 0, "the topic is an internal one again");
}

/// Adds a dead job, one with a large body, a schedule, a delivered message and a waiting one.
async fn add_jobs(shell: &Shell, body: &str) {
    run(shell, &["job", "add", "mail", "1", "--create"]).await;
    let taken = run(shell, &["job", "take", "mail", "--wait", "20s", "-o", "json"]).await.json();
    run(shell, &["job", "fail", "mail", taken["lease"].as_str().unwrap(), "--error", "no", "--dead"]).await;
    run(shell, &["job", "add", "mail", body, "--id", "large"]).await;
    run(shell, &["job", "schedule", "mail", "daily", "--cron", "0 0 29 2 *", "1"]).await;
    for topic in ["orders", "orders.later"] {
        run(shell, &["topic", "create", topic, "-p", "1"]).await;
    }
    run(shell, &["job", "queue", "orders.later", "--deliver-to", "orders"]).await;
    produce(shell, "orders.later", "now\n").await;
    let later =
        ["produce", "orders.later", "--header", "dmq-delay-ms=86400000", "--header", "dmq-id=tomorrow"];
    assert_eq!(shell.run_with_input(&later, "later\n").await.exit, 0);
    wait_until("only one message waits", DEADLINE, async || {
        let waiting = run(shell, &["job", "list", "orders.later"]).await.stdout;
        waiting.contains("tomorrow") && !waiting.contains("0-0")
    })
    .await;
}
