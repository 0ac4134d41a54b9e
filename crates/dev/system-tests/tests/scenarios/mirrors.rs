//! A mirror copies a cluster under load while brokers of both clusters are killed. Then the clients
//! move, and could return.

use std::collections::BTreeMap;

use common::{Offset, PartitionId};
use kafka_client::{
    Consumer, ConsumerOptions, GroupMember, GroupOptions, GroupProtocol, NewRecord, OffsetSpec,
    ProducerOptions, StartAt, TopicPartition, TransactionOptions, TransactionalProducer,
};
use lab_bench::share_consumer::{ShareConsumer, ShareConsumerOptions};
use metadata_client::{HttpClient, api};
use mirror::{Controllers, Mirror, definition::MirroredTopic};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use record_batch::Batch;
use testkit::{Cluster, DEADLINE, Storage, eventually, wait_until};
use tokio::time::timeout;

use crate::{
    dmq,
    lost_cluster::{SHARE_GROUP, position, share_position},
    producing::client,
    replication::{NumberProducer, RECORDS_BETWEEN, TOPIC, read_all},
    shell::{FORMAT, Shell, produce, records, run},
    topic,
};

const GROUP: &str = "billing";

/// A topic with committed and aborted transactions.
const EVENTS: &str = "events";

/// The offset, the leader epoch, the largest timestamp and the CRC of a batch.
type StoredBatch = (Offset, i32, i64, u32);

/// Returns the batches of a partition below `end`.
async fn batches(cluster: &Cluster, partition: &TopicPartition, end: Offset) -> Vec<StoredBatch> {
    let mut consumer = Consumer::new(client(cluster), ConsumerOptions::default());
    consumer.assign([(partition.clone(), StartAt::Offset(Offset(0)))]).await.unwrap();
    let mut found = Vec::new();
    while consumer.position(&partition.topic, partition.partition) < Some(end) {
        let fetched = timeout(DEADLINE, consumer.next()).await.unwrap().unwrap();
        for batch in Batch::all(fetched.batches()) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            let header = batch.header();
            if header.base_offset < end {
                found.push((header.base_offset, header.leader_epoch.0, header.max_timestamp_ms, header.crc));
            }
        }
    }
    found
}

async fn ends(cluster: &Cluster) -> BTreeMap<TopicPartition, Offset> {
    let partitions = (0..4).map(|id| TopicPartition::new(TOPIC, PartitionId(id)));
    let partitions = partitions.chain([TopicPartition::new(EVENTS, PartitionId(0))]);
    let specs = partitions.map(|partition| (partition, OffsetSpec::Latest));
    let found = client(cluster).offsets(specs).await.unwrap();
    found.into_iter().map(|(partition, end)| (partition, end.unwrap())).collect()
}

/// Writes a committed and an aborted transaction.
async fn write_transactions(cluster: &Cluster) {
    let options = TransactionOptions::new("writer");
    let producer = TransactionalProducer::init(client(cluster), ProducerOptions::default(), options);
    let mut producer = producer.await.unwrap();
    for (value, is_committed) in [(&b"kept"[..], true), (&b"aborted"[..], false)] {
        producer.begin().await.unwrap();
        let record = NewRecord { timestamp_ms: 1_000, key: None, value: Some(value), headers: &[] };
        producer.send(EVENTS, Some(PartitionId(0)), &record).await.unwrap().acked().await.unwrap();
        if is_committed { producer.commit().await.unwrap() } else { producer.abort().await.unwrap() }
    }
}

pub(crate) fn addresses(cluster: &Cluster) -> String {
    let brokers = cluster.config().brokers.iter();
    let addresses = brokers.map(|broker| format!("{}:{}", broker.host, broker.kafka_port.unwrap()));
    addresses.collect::<Vec<_>>().join(",")
}

/// Waits until a broker copies the mirror, other than `previous`. Returns its name as a process.
async fn runner(shell: &Shell, previous: &str) -> String {
    eventually("a broker copies", DEADLINE, async || {
        let status = shell.run(&["mirror", "status", "old", "-o", "json"]).await;
        let status: serde_json::Value =
            serde_json::from_str(&status.stdout).map_err(|error| format!("{error}: {}", status.stderr))?;
        let runner = status[0]["runner"].as_str().map(|runner| runner.replace(' ', "-"));
        runner.filter(|runner| runner != previous).ok_or_else(|| status.to_string())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_move_to_another_cluster_without_losses() {
    let mut old = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let mut new = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let old_shell = Shell::new(&mut old);
    let new_shell = Shell::new(&mut new);
    old.client().call(&api::create_topic(&topic(TOPIC, 4, 3))).await.unwrap();
    run(&old_shell, &["topic", "create", EVENTS, "-p", "1", "-c", "segment.ms=3600000"]).await;
    write_transactions(&old).await;
    let producer = NumberProducer::start(&old);
    producer.wait_for_records(RECORDS_BETWEEN).await;

    let from = addresses(&old);
    let start = ["mirror", "start", "old", "--from", &from];
    let plan = run(&new_shell, &[&start[..], &["--dry-run"]].concat()).await;
    assert!(plan.stdout.contains(TOPIC) && plan.stdout.contains(EVENTS), "{}", plan.stdout);
    run(&new_shell, &start).await;
    let first = runner(&new_shell, "").await;
    eventually("the topic exists", DEADLINE, async || new.client().call(&api::topic(TOPIC)).await).await;
    let refused = new_shell.run_with_input(&["produce", EVENTS], "too early\n").await;
    assert_ne!(refused.exit, 0, "the copy is read-only");

    // Another broker continues, and the source elects other leaders.
    new.kill(&first).await;
    old.kill("broker-101").await;
    producer.wait_for_records(RECORDS_BETWEEN).await;
    runner(&new_shell, &first).await;
    new.restart(&first).await;
    old.restart("broker-101").await;
    producer.wait_for_records(RECORDS_BETWEEN).await;
    old.wait_until_in_sync(TOPIC).await;

    promote(&old, &old_shell, &new_shell, producer).await;
    new.wait_until_in_sync(TOPIC).await;
    let before = ends(&old).await;
    for (partition, end) in &before {
        let copied = batches(&new, partition, *end).await;
        assert_eq!(copied, batches(&old, partition, *end).await, "{partition:?}");
    }
    let positions = client(&old).committed_offsets(GROUP).await.unwrap();
    assert!(!positions.is_empty());
    assert_eq!(client(&new).committed_offsets(GROUP).await.unwrap(), positions);
    let events = run(&new_shell, &["consume", EVENTS, "--read-committed"]).await;
    assert_eq!(events.stdout, "kept\n");
    let config = new.client().call(&api::topic(EVENTS)).await.unwrap().configs;
    assert_eq!(config.get("segment.ms").map(String::as_str), Some("3600000"));

    // A new producer begins with the same sequence numbers as the old one.
    let producer = NumberProducer::start(&new);
    producer.wait_for_records(RECORDS_BETWEEN).await;
    let acknowledged = producer.stop().await;
    let stored = read_all(&new).await;
    for (value, (partition, offset)) in &acknowledged {
        assert!(*offset >= before[&TopicPartition::new(TOPIC, *partition)]);
        assert!(stored[partition].contains(&(*offset, *value)), "record {value} is lost");
    }

    // The way back: the old cluster gets the same records in the same order.
    run(&new_shell, &["mirror", "back", "old"]).await;
    let values = |stored: BTreeMap<PartitionId, Vec<(Offset, u64)>>| -> BTreeMap<PartitionId, Vec<u64>> {
        let values = |records: Vec<(Offset, u64)>| records.into_iter().map(|(_, value)| value).collect();
        stored.into_iter().map(|(partition, records)| (partition, values(records))).collect()
    };
    assert_eq!(values(read_all(&old).await), values(stored));
}

/// Stops the clients of the old cluster and promotes all topics.
async fn promote(old: &Cluster, old_shell: &Shell, new_shell: &Shell, producer: NumberProducer) {
    let mut reader = old_shell.start(&["consume", TOPIC, "--group", GROUP, "--follow"]);
    let mut output = reader.stdout.take().unwrap();
    let drain = async { tokio::io::copy(&mut output, &mut tokio::io::sink()).await };
    let stop_clients = async {
        eventually("the group has offsets", DEADLINE, async || {
            match client(old).committed_offsets(GROUP).await {
                Ok(positions) if positions.len() == 4 => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
        let check = ["mirror", "promote", "old", "--quiet", "1s", "--dry-run"];
        let refused = new_shell.run(&check).await;
        assert_eq!(refused.exit, 1, "{}", refused.stdout);
        for reason in ["FAIL  source", "FAIL  group billing"] {
            assert!(refused.stdout.contains(reason), "{}", refused.stdout);
        }
        producer.stop().await;
        let pid = i32::try_from(reader.id().unwrap()).unwrap();
        kill(Pid::from_raw(pid), Signal::SIGINT).unwrap();
        reader.wait().await.unwrap();
    };
    let (copied, ()) = tokio::join!(drain, stop_clients);
    copied.unwrap();
    eventually("the topics are promoted", DEADLINE, async || {
        let output = new_shell.run(&["mirror", "promote", "old", "--quiet", "1s"]).await;
        if output.exit == 0 { Ok(()) } else { Err(format!("{}{}", output.stdout, output.stderr)) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conflicts_and_changes_of_the_source_are_reported() {
    let small = |spec: &mut local_cluster::ClusterSpec| (spec.nodes, spec.brokers) = (1, 1);
    let mut old = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let mut new = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let old_shell = Shell::new(&mut old);
    let new_shell = Shell::new(&mut new);
    for shell in [&old_shell, &new_shell] {
        run(shell, &["topic", "create", "orders", "-p", "1"]).await;
    }
    produce(&old_shell, "orders", "a\nb\n").await;
    let written = records(&old_shell, "orders").await;
    let from = addresses(&old);
    let start = ["mirror", "start", "old", "--from", &from];
    let refused = new_shell.run(&start).await;
    assert_eq!(refused.exit, 1);
    assert!(refused.stderr.contains("topic `orders` exists in this cluster"), "{}", refused.stderr);

    run(&new_shell, &[&start[..], &["--prefix", "eu."]].concat()).await;
    eventually("the records are copied", DEADLINE, async || {
        let copied = new_shell.run(&["consume", "eu.orders", "--format", FORMAT]).await;
        if copied.stdout == written { Ok(()) } else { Err(copied.stderr) }
    })
    .await;

    run(&new_shell, &["mirror", "stop", "old"]).await;
    run(&old_shell, &["topic", "delete", "orders", "--purge"]).await;
    run(&old_shell, &["topic", "create", "orders", "-p", "1"]).await;
    produce(&old_shell, "orders", "new 1\nnew 2\nnew 3\n").await;
    run(&new_shell, &["mirror", "start", "old"]).await;
    eventually("the new topic is detected", DEADLINE, async || {
        let status = new_shell.run(&["mirror", "status", "old"]).await;
        let is_reported = status.stderr.contains("the topic was deleted and created again at the source");
        if is_reported { Ok(()) } else { Err(status.stderr) }
    })
    .await;
    assert_eq!(records(&new_shell, "eu.orders").await, written, "the copy is not changed");
    run(&new_shell, &["topic", "delete", "eu.orders", "--purge"]).await;
    let written = records(&old_shell, "orders").await;
    eventually("the new topic is copied", DEADLINE, async || {
        let copied = new_shell.run(&["consume", "eu.orders", "--format", FORMAT]).await;
        if copied.stdout == written { Ok(()) } else { Err(copied.stderr) }
    })
    .await;
}

/// Waits until a topic has the same records as at the source.
async fn wait_for_copy(old_shell: &Shell, new_shell: &Shell, topic: &str) {
    let written = records(old_shell, topic).await;
    eventually("the copy equals the source", DEADLINE, async || {
        let copied = new_shell.run(&["consume", topic, "--format", FORMAT]).await;
        if copied.stdout == written { Ok(()) } else { Err(format!("{}{}", copied.stdout, copied.stderr)) }
    })
    .await;
}

async fn stop_mirror(cluster: &Cluster, shell: &Shell) -> Mirror {
    run(shell, &["mirror", "stop", "old"]).await;
    let controllers = Controllers { metadata: cluster.client().clone(), http: HttpClient::default() };
    let mirror = Box::pin(Mirror::open("old", controllers)).await.unwrap();
    wait_until("no broker copies", DEADLINE, async || mirror.store.runner("old").await.unwrap().is_none())
        .await;
    mirror
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missed_marker_does_not_commit_aborted_records() {
    let small = |spec: &mut local_cluster::ClusterSpec| (spec.nodes, spec.brokers) = (1, 1);
    let mut old = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let mut new = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let (old_shell, new_shell) = (Shell::new(&mut old), Shell::new(&mut new));
    run(&old_shell, &["topic", "create", EVENTS, "-p", "1"]).await;
    let options = TransactionOptions::new("writer");
    let producer = TransactionalProducer::init(client(&old), ProducerOptions::default(), options);
    let mut producer = producer.await.unwrap();
    let send = async |producer: &mut TransactionalProducer, value: &str| {
        producer.begin().await.unwrap();
        let record =
            NewRecord { timestamp_ms: 1_000, key: None, value: Some(value.as_bytes()), headers: &[] };
        producer.send(EVENTS, Some(PartitionId(0)), &record).await.unwrap().acked().await.unwrap();
    };
    send(&mut producer, "aborted").await;
    let from = addresses(&old);
    run(&new_shell, &["mirror", "start", "old", "--from", &from, "-c", "retention.ms=-1"]).await;
    let partition = TopicPartition::new(EVENTS, PartitionId(0));
    wait_until("the copy has the open transaction", DEADLINE, async || {
        client(&new).open_transactions([partition.clone()]).await.is_ok_and(|open| !open.is_empty())
    })
    .await;
    stop_mirror(&new, &new_shell).await;
    producer.abort().await.unwrap();
    send(&mut producer, "committed").await;
    producer.commit().await.unwrap();
    client(&old).delete_records(&partition, Offset(2)).await.unwrap();
    run(&new_shell, &["mirror", "start", "old"]).await;
    let copied = eventually("the copy has the second transaction", DEADLINE, async || {
        let copied = new_shell.run(&["consume", EVENTS, "--read-committed"]).await.stdout;
        if copied.contains("committed") { Ok(copied) } else { Err(copied) }
    });
    assert_eq!(copied.await, "committed\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_mirror_reports_deleted_records_and_stops_compacted_topics() {
    let small = |spec: &mut local_cluster::ClusterSpec| (spec.nodes, spec.brokers) = (1, 1);
    let mut old = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let mut new = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let old_shell = Shell::new(&mut old);
    let new_shell = Shell::new(&mut new);
    let write_state = async |record: &str| {
        let output = old_shell.run_with_input(&["produce", "state", "--json"], record).await;
        assert_eq!(output.exit, 0, "{}", output.stderr);
    };
    run(&old_shell, &["topic", "create", "orders", "-p", "1"]).await;
    run(&old_shell, &["topic", "create", "state", "-p", "1", "-c", "cleanup.policy=compact"]).await;
    produce(&old_shell, "orders", "a\nb\n").await;
    write_state(r#"{"key": "one", "value": "1"}"#).await;
    run(&new_shell, &["mirror", "start", "old", "--from", &addresses(&old)]).await;
    for name in ["orders", "state"] {
        wait_for_copy(&old_shell, &new_shell, name).await;
    }
    let copied = records(&new_shell, "state").await;
    let mirror = stop_mirror(&new, &new_shell).await;

    // Two days pass, and `delete.retention.ms` is one day. The source deletes uncopied records.
    for name in ["orders", "state"] {
        let age = |state: &mut MirroredTopic| state.caught_up_ms -= 2 * 24 * 3_600_000;
        mirror.store.update_topic("old", name, age).await.unwrap();
    }
    write_state(r#"{"key": "two", "value": "2"}"#).await;
    produce(&old_shell, "orders", "c\nd\n").await;
    produce(&old_shell, "orders", "e\n").await;
    client(&old).delete_records(&TopicPartition::new("orders", PartitionId(0)), Offset(4)).await.unwrap();
    run(&new_shell, &["mirror", "start", "old"]).await;
    let problems = [
        "orders-0: the source had deleted the offsets from 2 to 4",
        "state: the mirror of the compacted topic was behind for longer than `delete.retention.ms`",
    ];
    eventually("both problems are reported", DEADLINE, async || {
        let status = new_shell.run(&["mirror", "status", "old"]).await.stderr;
        if problems.iter().all(|problem| status.contains(*problem)) { Ok(()) } else { Err(status) }
    })
    .await;
    wait_until("the copy continues after the gap", DEADLINE, async || {
        let orders = new_shell.run(&["consume", "orders", "--format", "%o %s\\n"]).await;
        orders.stdout.ends_with("4 e\n")
    })
    .await;
    assert_eq!(records(&new_shell, "state").await, copied, "the compacted topic is not continued");

    // The message advises this.
    run(&new_shell, &["topic", "delete", "state", "--purge"]).await;
    for name in ["state", "orders"] {
        wait_for_copy(&old_shell, &new_shell, name).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_way_back_keeps_the_records_of_forgotten_producers() {
    let small = |spec: &mut local_cluster::ClusterSpec| (spec.nodes, spec.brokers) = (1, 1);
    let mut old = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let mut new = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let old_shell = Shell::new(&mut old);
    let new_shell = Shell::new(&mut new);
    run(&old_shell, &["topic", "create", "orders", "-p", "1"]).await;
    produce(&old_shell, "orders", "a\n").await;
    run(&old_shell, &["user", "add", "alice"]).await;
    run(&old_shell, &["allow", "alice", "produce", "orders"]).await;
    run(&old_shell, &["quota", "set", "--for", "alice", "producer_byte_rate=1048576"]).await;
    let from = addresses(&old);
    let start = ["mirror", "start", "old", "--from", &from];
    eventually("the brokers know the permissions", DEADLINE, async || {
        let plan = new_shell.run(&[&start[..], &["--dry-run"]].concat()).await;
        let is_complete = plan.stderr.contains("1 ACL and 1 quota would be copied");
        if is_complete { Ok(()) } else { Err(plan.stderr) }
    })
    .await;
    run(&new_shell, &start).await;
    for command in ["acl", "quota"] {
        let copied = run(&new_shell, &[command, "list"]).await.stdout;
        assert!(copied.contains("alice"), "{copied}");
    }
    let promoted = eventually("the topic is promoted", DEADLINE, async || {
        let output = new_shell.run(&["mirror", "promote", "old", "--quiet", "1s"]).await;
        if output.exit == 0 { Ok(output.stdout) } else { Err(format!("{}{}", output.stdout, output.stderr)) }
    })
    .await;
    assert!(promoted.contains("only at the source: alice"), "{promoted}");
    // The topic accepts records as soon as the command has ended.
    produce(&new_shell, "orders", "b\n").await;
    produce(&old_shell, "orders", "forgotten\n").await;
    // A definition that this version cannot read does not affect other mirrors.
    run(&new_shell, &["kv", "put", "_mirrors/definitions/newer", "{}"]).await;
    for _ in 0..2 {
        let back = run(&new_shell, &["mirror", "back", "old"]).await;
        assert!(back.stderr.contains("offsets 1 to 2 exist only at the source"), "{}", back.stderr);
        assert_eq!(run(&old_shell, &["consume", "orders"]).await.stdout, "a\nforgotten\nb\n");
    }

    // A process has returned `c` and was interrupted. Then the producer writes again.
    produce(&new_shell, "orders", "c\nd\ne\n").await;
    produce(&old_shell, "orders", "c\nlate\n").await;
    let back = run(&new_shell, &["mirror", "back", "old"]).await;
    assert_eq!(run(&old_shell, &["consume", "orders"]).await.stdout, "a\nforgotten\nb\nc\nlate\nd\ne\n");
    assert!(back.stderr.contains("offsets 4 to 5 exist only at the source"), "{}", back.stderr);

    // Two records are deleted before they are copied back.
    produce(&new_shell, "orders", "f\ng\nh\n").await;
    client(&new).delete_records(&TopicPartition::new("orders", PartitionId(0)), Offset(8)).await.unwrap();
    let back = run(&new_shell, &["mirror", "back", "old"]).await;
    assert!(back.stderr.contains("offsets 6 to 8 were deleted here"), "{}", back.stderr);
    assert!(run(&old_shell, &["consume", "orders"]).await.stdout.ends_with("d\ne\nh\n"));
    Box::pin(check_open_transaction(&new, &new_shell)).await;
}

/// The way back is not complete while a transaction hides an acknowledged record.
async fn check_open_transaction(cluster: &Cluster, shell: &Shell) {
    let options = TransactionOptions::new("open");
    let producer = TransactionalProducer::init(client(cluster), ProducerOptions::default(), options);
    let mut producer = producer.await.unwrap();
    producer.begin().await.unwrap();
    let record = NewRecord { timestamp_ms: 1_000, key: None, value: Some(b"open"), headers: &[] };
    producer.send("orders", Some(PartitionId(0)), &record).await.unwrap().acked().await.unwrap();
    produce(shell, "orders", "hidden\n").await;
    let back = shell.run(&["mirror", "back", "old"]).await;
    assert!(back.exit == 1 && back.stderr.contains("FAIL  transactions orders"), "{}", back.stderr);
}

/// Commits an offset of a group at the source, and waits until the mirror has copied it.
async fn copy_offset(old: &Cluster, new: &Cluster, group: &str, offset: i64) {
    let expected = position("orders", offset);
    client(old).set_committed_offsets(group, &expected).await.unwrap();
    eventually("the offset is copied", DEADLINE, async || match client(new).committed_offsets(group).await {
        Ok(copied) if copied == expected => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}

/// Checks that a share consumer at the source prevents the promotion, and stops it at offset 1.
async fn stop_share_group(old: &Cluster, new_shell: &Shell) {
    let source = client(old);
    source.set_share_offsets(SHARE_GROUP, &share_position("orders", 0)).await.unwrap();
    let consumer =
        ShareConsumer::join(client(old), ShareConsumerOptions::new(SHARE_GROUP), ["orders".to_owned()]);
    let members = async || source.share_subscriptions(SHARE_GROUP).await.unwrap().len();
    wait_until("the consumer has joined", DEADLINE, async || members().await == 1).await;
    let refused = new_shell.run(&["mirror", "promote", "old", "--quiet", "1s"]).await;
    assert!(refused.exit == 1 && refused.stdout.contains("FAIL  group mailer"), "{}", refused.stdout);
    consumer.close().await.unwrap();
    source.set_share_offsets(SHARE_GROUP, &share_position("orders", 1)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_that_have_used_this_cluster_keep_their_offsets() {
    let small = |spec: &mut local_cluster::ClusterSpec| (spec.nodes, spec.brokers) = (1, 1);
    let mut old = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let mut new = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        small(spec);
        spec.settings.push("log.retention.bytes=1000000000".to_owned());
    })
    .await;
    let old_shell = Shell::new(&mut old);
    let new_shell = Shell::new(&mut new);
    run(&old_shell, &["topic", "create", "orders", "-p", "1"]).await;
    produce(&old_shell, "orders", "a\nb\nc\nd\n").await;
    let from = addresses(&old);
    let options = ["--rate", "100MB", "--config", "retention.ms=2d"];
    run(&new_shell, &[&["mirror", "start", "old", "--from", &from][..], &options].concat()).await;
    copy_offset(&old, &new, GROUP, 1).await;
    let configs = new.client().call(&api::topic("orders")).await.unwrap().configs;
    assert_eq!(configs.get("retention.ms").map(String::as_str), Some("172800000"));
    assert_eq!(configs.get("retention.bytes").map(String::as_str), Some("-1"), "as at the source");

    // The group reads here for a moment, while its consumers at the source continue.
    client(&new).set_committed_offsets(GROUP, &position("orders", 4)).await.unwrap();
    client(&old).set_committed_offsets(GROUP, &position("orders", 2)).await.unwrap();
    // Another group has consumers in both clusters.
    copy_offset(&old, &new, "both", 1).await;
    let options = GroupOptions::new("both", ["orders".to_owned()], GroupProtocol::Consumer);
    let mut member = GroupMember::join(client(&new), options);
    drop(timeout(DEADLINE, member.next()).await.expect("the member joins in time").unwrap());
    client(&old).set_committed_offsets("both", &position("orders", 2)).await.unwrap();
    // The second copy begins after the first one has handled all groups.
    copy_offset(&old, &new, "other", 1).await;
    copy_offset(&old, &new, "other", 2).await;
    assert_eq!(client(&new).committed_offsets(GROUP).await.unwrap(), position("orders", 4));

    // The member reaches the offset that the mirror could not write.
    let partition = TopicPartition::new("orders", PartitionId(0));
    member.commit([(partition.clone(), Offset(2))].into()).await.unwrap();
    member.leave().await.unwrap();
    client(&old).set_committed_offsets("both", &position("orders", 3)).await.unwrap();
    copy_offset(&old, &new, "other", 3).await;
    copy_offset(&old, &new, "other", 4).await;
    let kept = client(&new).committed_offsets("both").await.unwrap();
    assert_eq!(kept.get(&partition).map(|committed| committed.offset), Some(Offset(2)));

    stop_share_group(&old, &new_shell).await;
    let promoted =
        run(&new_shell, &["mirror", "promote", "old", "--quiet", "1s", "--accept", "retention"]).await;
    assert!(promoted.stdout.contains("keeps its offsets here"), "{}", promoted.stdout);
    assert_eq!(client(&new).share_offsets(SHARE_GROUP).await.unwrap(), share_position("orders", 1));
    assert!(promoted.stderr.contains("group `billing` has already used this cluster"), "{}", promoted.stderr);
    assert_eq!(client(&new).committed_offsets(GROUP).await.unwrap(), position("orders", 4));

    // Now `billing` has used the source since the promotion, and `both` is ahead there.
    client(&old).set_committed_offsets(GROUP, &position("orders", 3)).await.unwrap();
    client(&new).set_committed_offsets("other", &position("orders", 3)).await.unwrap();
    client(&new).set_share_offsets(SHARE_GROUP, &share_position("orders", 3)).await.unwrap();
    let back = run(&new_shell, &["mirror", "back", "old"]).await;
    assert!(back.stderr.contains("group `billing` has made its own progress"), "{}", back.stderr);
    assert_eq!(client(&old).share_offsets(SHARE_GROUP).await.unwrap(), share_position("orders", 3));
    assert_eq!(client(&old).committed_offsets(GROUP).await.unwrap(), position("orders", 3));
    assert_eq!(client(&old).committed_offsets("both").await.unwrap()[&partition].offset, Offset(3));
    assert_eq!(client(&old).committed_offsets("other").await.unwrap(), position("orders", 3));
}
