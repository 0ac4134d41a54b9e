//! A promotion notices changes of the source that the mirror has missed, and records that wait.

use std::{fs::OpenOptions, io::Write as _, os::unix::fs::OpenOptionsExt as _};

use common::{Offset, PartitionId};
use kafka_client::{ForeignCluster, TopicPartition};
use metadata_client::HttpClient;
use mirror::{Controllers, Mirror, definition::MirrorDefinition};
use serde_json::json;
use settings::services_json::{AuthorizationMode, SecurityMode};
use testkit::{Cluster, DEADLINE, Storage, eventually, wait_until};

use crate::{
    dmq,
    lost_cluster::{GROUP, SHARE_GROUP, position, share_position},
    mirrors::addresses,
    producing::client,
    rest::Rest,
    scripts::run_with_dmq,
    shell::{Shell, produce, run},
};

pub(crate) const PROMOTE: &str = "mirror promote old --quiet 1s";

#[test]
fn each_login_works_with_a_secured_kafka() {
    run_with_dmq("compat/mirror-secured/run.py", &["--short"]);
}

async fn start() -> (Cluster, Shell) {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.nodes = 1;
        spec.brokers = 1;
        spec.settings.push("log.cleaner.backoff.ms=100".to_owned());
    })
    .await;
    let shell = Shell::new(&mut cluster);
    (cluster, shell)
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

pub(crate) async fn command(shell: &Shell, line: &str) -> String {
    run(shell, &words(line)).await.stdout
}

async fn write(shell: &Shell, line: &str, input: &str) {
    let output = shell.run_with_input(&words(line), input).await;
    assert_eq!(output.exit, 0, "{}", output.stderr);
}

/// Repeats a command until it has this exit code and prints all these texts.
pub(crate) async fn expect(shell: &Shell, line: &str, exit: i32, texts: &[&str]) {
    eventually(&format!("`{line}` prints {texts:?}"), DEADLINE, async || {
        let output = shell.run(&words(line)).await;
        let text = format!("{}{}", output.stdout, output.stderr);
        if output.exit == exit && texts.iter().all(|it| text.contains(it)) { Ok(()) } else { Err(text) }
    })
    .await;
}

/// Writes a record, compacts the topic until `removed` is gone, and restores the settings.
async fn compact_briefly(shell: &Shell, topic: &str, record: &str, removed: &str) {
    let settings = "-c delete.retention.ms=1 -c segment.ms=1 -c min.cleanable.dirty.ratio=0";
    command(shell, &format!("topic config {topic} -c cleanup.policy=compact {settings}")).await;
    write(shell, &format!("produce {topic} --json"), record).await;
    wait_until("the record is removed", DEADLINE, async || {
        write(shell, &format!("produce {topic} -K :"), "other:1").await;
        !command(shell, &format!("consume {topic} --format %k=%s,")).await.contains(removed)
    })
    .await;
    command(shell, &format!("topic config {topic} -c cleanup.policy=delete -c delete.retention.ms=1d")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_while_the_mirror_is_stopped_are_noticed() {
    let ((source, old), (_target, new)) = tokio::join!(Box::pin(start()), Box::pin(start()));
    let topics = ["deleted", "updated", "guarded"];
    for topic in topics {
        command(&old, &format!("topic create {topic} -p 1")).await;
        write(&old, &format!("produce {topic} -K :"), "ann:first").await;
    }
    command(&new, &format!("mirror start old --from {}", addresses(&source))).await;
    for topic in topics {
        expect(&new, &format!("consume {topic}"), 0, &["first"]).await;
    }
    command(&new, "mirror stop old").await;
    let is_stopped = async || !command(&new, "mirror status").await.contains("broker");
    wait_until("no broker copies", DEADLINE, is_stopped).await;

    command(&old, "topic create fresh -p 1").await;
    command(&old, "topic config updated -c retention.ms=-1").await;
    expect(&new, &format!("{PROMOTE} --dry-run"), 1, &["FAIL  topic fresh", "`retention.ms` would remove"])
        .await;

    compact_briefly(&old, "deleted", r#"{"key": "ann", "value": null}"#, "ann").await;
    compact_briefly(&old, "updated", r#"{"key": "other", "value": "old"}"#, "old").await;
    command(&new, "topic config guarded -c deletion.protection=true").await;
    command(&old, "topic config guarded -c retention.ms=1h").await;
    produce(&old, "guarded", "second\n").await;
    client(&source).delete_records(&TopicPartition::new("guarded", PartitionId(0)), Offset(1)).await.unwrap();
    command(&new, "mirror start old").await;
    let revived = "the copy has 1 key that the source has deleted";
    expect(&new, "mirror status", 0, &[revived, "refuses the source's `retention.ms`"]).await;
    expect(&new, &format!("{PROMOTE} --topic deleted"), 1, &[revived]).await;
    expect(&new, &format!("{PROMOTE} --topic updated --topic guarded"), 0, &[]).await;
    assert_eq!(command(&new, "consume guarded").await, "first\nsecond\n");

    // The same happens on the way back.
    let tombstone = r#"{"key": "ann", "value": null}"#;
    compact_briefly(&new, "updated", tombstone, "ann").await;
    let back = "mirror back old --topic updated";
    expect(&new, back, 1, &["FAIL  keys updated", "at offsets 0;"]).await;
    write(&new, "produce updated --json", tombstone).await;
    command(&new, back).await;
    command(&new, "topic delete updated").await;
    command(&new, "topic create updated -p 1").await;
    expect(&new, back, 1, &["nothing was copied", "created again here"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trimmed_copy_prevents_a_promotion() {
    let ((source, old), (_target, new)) = tokio::join!(Box::pin(start()), Box::pin(start()));
    command(&old, "topic create orders -p 1").await;
    produce(&old, "orders", "first\nsecond\n").await;
    command(&new, &format!("mirror start old --from {}", addresses(&source))).await;
    expect(&new, "consume orders", 0, &["second"]).await;
    let trim = "topic trim orders --before-offset 1 --execute";
    command(&new, trim).await;
    expect(&new, PROMOTE, 1, &["FAIL  topic orders", "starts at offset 1 here"]).await;
    command(&old, trim).await;
    expect(&new, PROMOTE, 0, &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_records_prevent_a_promotion() {
    let ((source, old), (_target, new)) = tokio::join!(Box::pin(start()), Box::pin(start()));
    for topic in ["orders", "later", "dlq.mailer"] {
        command(&old, &format!("topic create {topic} -p 1")).await;
    }
    let queue = "job queue later --deliver-to orders";
    let limit = "group config mailer --config share.delivery.count.limit=9";
    for line in
        [queue, limit, "job queue mail --create", "job add mail hello", "job schedule mail daily --every 1d"]
    {
        command(&old, line).await;
    }
    client(&source).set_share_offsets(SHARE_GROUP, &share_position("orders", 0)).await.unwrap();
    write(&old, "produce later -H dmq-delay-ms=1", "due").await;
    write(&old, "produce later -H dmq-delay-ms=3600000", "waiting").await;
    expect(&new, &format!("mirror start old --from {}", addresses(&source)), 0, &["job queues"]).await;
    expect(&new, "consume orders", 0, &["due"]).await;
    let reasons = ["FAIL  queue later", "FAIL  queue mail", "1 unfinished job and 1 schedule", limit];
    expect(&new, PROMOTE, 1, &reasons).await;

    command(&old, "job cancel later 0-1").await;
    command(&old, "job unschedule mail daily").await;
    command(&new, limit).await;
    expect(&new, &format!("{PROMOTE} --topic orders"), 1, &["promote `later`", "promote `dlq.mailer`"]).await;
    expect(&new, PROMOTE, 1, &["would deliver the records of `later` again"]).await;
    command(&old, "topic trim later --before-offset 2 --execute").await;
    let queue = &format!("{queue} --force");
    expect(&new, PROMOTE, 1, &[queue, "1 unfinished job and 0 schedules"]).await;
    run(&new, &[words(PROMOTE), vec!["--accept", "queue mail"]].concat()).await;
    command(&new, queue).await;
    write(&new, "produce later -H dmq-delay-ms=1", "new").await;
    expect(&new, "consume orders", 0, &["new"]).await;
    assert_eq!(command(&new, "consume orders").await, "due\nnew\n");

    write(&new, "produce later -H dmq-delay-ms=3600000", "waiting").await;
    expect(&new, "mirror back old", 1, &["FAIL  queue later"]).await;
    command(&new, "kv put _mirrors/runners/old/back other").await;
    expect(&new, "mirror back old", 1, &["another `dmq mirror back old` is running"]).await;
    command(&new, "kv delete _mirrors/runners/old/back").await;
    run(&new, &["mirror", "back", "old", "--accept", "queue later"]).await;
    assert_eq!(command(&old, "consume later").await, "");
    assert_eq!(command(&old, "consume orders").await, "due\nnew\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mirror_removes_no_records_by_mistake() {
    let ((source, old), (_target, new)) = tokio::join!(Box::pin(start()), Box::pin(start()));
    for (shell, record) in [(&old, "theirs"), (&new, "ours")] {
        command(shell, "topic create archive -p 1").await;
        write(shell, "produce archive", record).await;
    }
    command(&new, "topic config archive -c read.only=true").await;
    let start = format!("mirror start old --from {}", addresses(&source));
    expect(&new, &start, 1, &["the source lacks the last records"]).await;
    expect(&new, &format!("{start} --prefix old. -c retenton.ms=1d"), 1, &["retenton.ms"]).await;
    command(&old, "topic create jobs -p 1").await;
    expect(&new, &format!("{start} --prefix __ --dry-run"), 1, &["`__jobs` is an internal topic"]).await;

    // A queue outlives its delay topic.
    for line in [
        "topic create due -p 1",
        "topic create old.archive -p 1",
        "job queue old.archive --deliver-to due",
        "topic delete old.archive --purge",
        "topic create other -p 1",
        "topic delete other",
    ] {
        expect(&new, line, 0, &[]).await;
    }
    expect(&new, &format!("{start} --prefix old. --dry-run"), 1, &["queue `old.archive` of this"]).await;
    expect(&new, "topic restore other --as old.archive", 1, &["would deliver all records"]).await;
    command(&new, "job delete-queue old.archive --force").await;

    command(&new, &format!("{start} --prefix old. -c retention.ms=30")).await;
    expect(&new, &format!("{PROMOTE} --dry-run"), 1, &["FAIL  retention"]).await;
    expect(&new, "consume old.archive", 0, &["theirs"]).await;
    command(&new, "job queue old.archive --deliver-to due --force").await;
    expect(&new, &format!("{PROMOTE} --dry-run"), 1, &["FAIL  queue old.archive"]).await;
    assert_eq!(command(&new, "consume due").await, "");
    assert_eq!(command(&new, "consume archive").await, "ours\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_letters_move_only_if_a_redrive_stays_correct() {
    let ((mut source, old), (_target, new)) = tokio::join!(Box::pin(start()), Box::pin(start()));
    let rest = Rest::new(&mut source);
    command(&old, "topic create mails -p 1").await;
    produce(&old, "mails", "first\nsecond\nthird\n").await;
    // The topic of this group has a hash in its name.
    let poll = json!({"topics": ["mails"], "maxWaitMs": 20_000});
    let lease = &rest.post(0, "groups/a_b/poll", &poll).await["lease"];
    rest.post(0, "groups/a_b/ack", &json!({"lease": lease, "reject": true})).await;
    expect(&old, "group dead list a_b", 0, &["0:2 "]).await;
    command(&old, "group dead redrive a_b 0:1 --execute").await;
    // The marks of this group outlive it.
    command(&old, "topic create notes -p 1").await;
    produce(&old, "notes", "note\n").await;
    let poll = json!({"topics": ["notes"], "maxWaitMs": 20_000});
    let lease = &rest.post(0, "groups/gone/poll", &poll).await["lease"];
    rest.post(0, "groups/gone/ack", &json!({"lease": lease, "reject": true})).await;
    expect(&old, "group dead list gone", 0, &["0:0 "]).await;
    command(&old, "group dead redrive gone --execute").await;
    let from = addresses(&source);
    command(&new, &format!("mirror start old --from {from}")).await;
    command(&new, &format!("mirror start eu --from {from} --prefix eu.")).await;
    expect(&new, "mirror promote eu --quiet 1s --dry-run", 1, &["without the prefix"]).await;
    expect(&new, &format!("{PROMOTE} --topic mails"), 1, &["promote `dlq.a-b--"]).await;
    expect(&new, PROMOTE, 1, &["FAIL  dead-letters a_b", "listed again"]).await;
    expect(&new, "group dead redrive a_b --execute", 1, &["unfinished copy"]).await;
    command(&old, "group dead redrive a_b 0:0 --execute").await;
    expect(&old, "group delete gone", 0, &[]).await;
    expect(&new, PROMOTE, 0, &[]).await;
    assert!(!command(&new, "group dead list gone").await.contains("0:0 "));
    command(&new, "group dead redrive a_b --execute").await;
    let mails = command(&new, "consume mails").await;
    assert_eq!(["first", "second", "third"].map(|mail| mails.matches(mail).count()), [2; 3], "{mails}");
    expect(&new, "mirror back old", 1, &["that were redriven here"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_that_no_mirror_copies_is_named() {
    let ((source, old), (target, new)) = tokio::join!(Box::pin(start()), Box::pin(start()));
    command(&old, "topic create mails -p 1").await;
    source.wait_for_metadata().await;
    command(&new, &format!("mirror start old --from {}", addresses(&source))).await;
    expect(&new, &format!("{PROMOTE} --dry-run"), 0, &["warn  keys"]).await;
    expect(&new, PROMOTE, 0, &[]).await;
    let back = run(&new, &words("mirror back old")).await.stderr;
    assert!(!back.contains("not copied back"), "{back}");
    command(&new, "topic create fresh -p 1").await;
    command(&new, "kv put flag 1").await;
    expect(&new, "mirror back old", 0, &["not copied back: `fresh`\n", "keys such as `flag`"]).await;

    // The migration is repeated. The marker of the promotion has the offset of this record.
    produce(&old, "mails", "late\n").await;
    command(&new, "mirror stop old --delete").await;
    command(&new, "topic config mails -c read.only=true").await;
    let start = format!("mirror start old --from {} --dry-run", addresses(&source));
    expect(&new, &start, 1, &["were written in this cluster"]).await;
    // The promotion does not rely on the plan.
    let source = vec![addresses(&source)];
    let topics = vec!["mails".to_owned()];
    let definition = MirrorDefinition { source, topics, ..MirrorDefinition::default() };
    let controllers = Controllers { metadata: target.client().clone(), http: HttpClient::default() };
    let again = Box::pin(Mirror::connect("old".to_owned(), definition, controllers)).await.unwrap();
    mirror::plan::create(&again).await.unwrap();
    expect(&new, PROMOTE, 1, &["FAIL  topic mails", "were written in this cluster"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hidden_dead_letter_topic_prevents_a_promotion() {
    let secure = Cluster::launch(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        (spec.security, spec.authorization) = (SecurityMode::Required, AuthorizationMode::Enforce);
    });
    let (mut source, (_target, new)) = tokio::join!(Box::pin(secure), Box::pin(start()));
    let old = Shell::new(&mut source);
    let from = addresses(&source);
    for line in [
        "topic create mails -p 1",
        "topic create dlq.mailer -p 1",
        "acl add ANONYMOUS read --topic __jobs",
        "acl add ANONYMOUS all --cluster",
        "acl add ANONYMOUS all --group *",
        "acl add ANONYMOUS all --topic mails",
    ] {
        expect(&old, line, 0, &[]).await;
    }
    let file = new.directory().join("source.properties");
    let ca = std::path::Path::new(&source.config().security.directory).join("ca.crt");
    let settings =
        format!("bootstrap.servers={from}\nsecurity.protocol=SSL\nssl.ca.location={}\n", ca.display());
    let mut created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&file).unwrap();
    created.write_all(settings.as_bytes()).unwrap();
    let anonymous = ForeignCluster::new(vec![from.parse().unwrap()], Some(file.clone()));
    let anonymous = anonymous.client(kafka_client::ClusterOptions::default());
    eventually("the broker knows the permissions", DEADLINE, async || {
        let position = share_position("mails", 0);
        anonymous.set_share_offsets(SHARE_GROUP, &position).await.map_err(|error| error.to_string())
    })
    .await;
    command(&new, &format!("mirror start old --from {from} --no-acls --source-config {}", file.display()))
        .await;
    expect(&new, PROMOTE, 1, &["FAIL  dead-letters mailer", "cannot see it"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_record_overtakes_one_that_the_source_refuses() {
    let ((source, old), (_target, new)) = tokio::join!(Box::pin(start()), Box::pin(start()));
    command(&old, "topic create mails -p 1").await;
    produce(&old, "mails", "old\n").await;
    command(&new, &format!("mirror start old --from {}", addresses(&source))).await;
    expect(&new, PROMOTE, 0, &[]).await;
    command(&old, "topic config mails -c max.message.bytes=10000").await;
    eventually("the broker applies the limit", DEADLINE, async || {
        let cluster = kafka_client::Cluster::new(
            [addresses(&source).parse().unwrap()],
            kafka_client::ClusterOptions::default(),
        );
        let value =
            cluster.topic_configs("mails").await.unwrap().values["max.message.bytes"][0].value.clone();
        if value == "10000" { Ok(()) } else { Err(value) }
    })
    .await;
    let compressible = format!("a\n{}\n", "b".repeat(70_000));
    let random: String = (0..2_000).map(|_| uuid::Uuid::new_v4().to_string()).collect();
    let all = format!("{compressible}{random}\nc\n");
    produce(&new, "mails", &all).await;
    expect(&new, "mirror back old", 1, &["MESSAGE_TOO_LARGE"]).await;
    assert!(command(&old, "consume mails").await == format!("old\n{compressible}"));
    command(&old, "topic config mails --reset max.message.bytes").await;
    expect(&new, "mirror back old", 0, &[]).await;
    assert!(command(&old, "consume mails").await == format!("old\n{all}"));

    // A running command also copies a topic that is promoted later.
    command(&old, "topic create notes -p 1").await;
    let _follower = new.start(&words("mirror back old --follow"));
    produce(&new, "mails", "followed\n").await;
    expect(&old, "consume mails --tail 1", 0, &["followed"]).await;
    expect(&new, &format!("{PROMOTE} --topic notes"), 0, &[]).await;
    produce(&new, "notes", "later\n").await;
    expect(&old, "consume notes", 0, &["later"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_while_the_mirror_is_stopped_lose_and_revive_nothing() {
    let (old, source) = start().await;
    let (_new, target) = start().await;
    for topic in ["replaced", "keys", "lagging"] {
        command(&source, &format!("topic create {topic} -p 1")).await;
        produce(&source, topic, "first\n").await;
    }
    let backups = source.directory().join("backups").display().to_string();
    command(&source, &format!("backup create {backups}")).await;
    command(&target, &format!("mirror start old --from {}", addresses(&old))).await;
    for topic in ["replaced", "keys", "lagging"] {
        expect(&target, &format!("consume {topic}"), 0, &["first"]).await;
    }
    command(&target, "mirror stop old").await;
    wait_until("no broker copies", DEADLINE, async || {
        !command(&target, "kv list _mirrors/runners/").await.contains("runners/old")
    })
    .await;
    for topic in ["replaced", "keys", "lagging"] {
        produce(&source, topic, "second\nthird\n").await;
    }
    for topic in ["replaced", "keys"] {
        command(&source, &format!("topic trim {topic} --before-offset 3 --execute")).await;
    }

    command(&target, "topic delete replaced").await;
    command(&target, &format!("backup restore {backups} --topic replaced --read-only")).await;
    command(&target, &format!("{PROMOTE} --topic replaced --force")).await;
    assert_eq!(command(&target, "consume replaced").await, "first\n");

    for shell in [&source, &target] {
        command(shell, "topic config keys -c cleanup.policy=compact,delete -c deletion.protection=true")
            .await;
    }
    expect(&target, &format!("{PROMOTE} --topic keys"), 1, &["may include tombstones"]).await;

    command(&source, "cluster config -c log.cleanup.paused=true").await;
    expect(&target, &format!("{PROMOTE} --topic lagging"), 1, &["log.cleanup.paused"]).await;
    command(&target, &format!("{PROMOTE} --topic lagging --force")).await;
    expect(&target, "mirror back old --topic lagging", 0, &["offsets 1 to 3 exist only at the source"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_keep_their_positions_when_offsets_are_copied_again() {
    let (old, source) = start().await;
    let (new, target) = start().await;
    let there = client(&old);
    let here = client(&new);
    command(&source, "topic create orders -p 1").await;
    produce(&source, "orders", "a\nb\n").await;
    for group in [GROUP, "gone"] {
        there.set_committed_offsets(group, &position("orders", 2)).await.unwrap();
    }
    command(&target, &format!("mirror start old --from {}", addresses(&old))).await;
    let is_copied = async |group| here.committed_offsets(group).await.unwrap() == position("orders", 2);
    wait_until("the groups are copied", DEADLINE, async || is_copied(GROUP).await && is_copied("gone").await)
        .await;
    command(&source, "group delete gone").await;
    command(&target, &format!("group delete {GROUP}")).await;
    wait_until("the group is copied again", DEADLINE, async || is_copied(GROUP).await).await;
    // One group moves before the promotion. Two others change their type after it.
    here.set_committed_offsets("early", &position("orders", 2)).await.unwrap();
    for group in ["early", "converted"] {
        there.set_committed_offsets(group, &position("orders", 1)).await.unwrap();
    }
    expect(&target, PROMOTE, 0, &["group gone"]).await;

    // Offset 2 has ended the import.
    produce(&target, "orders", "c\nd\ne\nf\n").await;
    here.set_committed_offsets(GROUP, &position("orders", 6)).await.unwrap();
    here.set_committed_offsets("early", &position("orders", 6)).await.unwrap();
    command(&target, "group delete converted").await;
    here.set_share_offsets("converted", &share_position("orders", 6)).await.unwrap();
    here.set_committed_offsets("refused", &position("orders", 6)).await.unwrap();
    there.set_share_offsets("refused", &share_position("orders", 0)).await.unwrap();
    expect(&target, "mirror back old", 1, &["FAIL  group refused"]).await;
    assert_eq!(there.committed_offsets("early").await.unwrap(), position("orders", 5));
    assert_eq!(there.committed_offsets("converted").await.unwrap(), share_position("orders", 5));
    command(&source, "group delete refused").await;
    command(&target, "mirror back old").await;
    command(&target, "topic trim orders --before-offset 6 --execute").await;
    command(&target, "mirror back old").await;
    assert_eq!(there.committed_offsets(GROUP).await.unwrap(), position("orders", 5));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_moved_early_is_not_rewound_at_the_source() {
    let (old, source) = start().await;
    let (new, target) = start().await;
    let there = client(&old);
    let here = client(&new);
    command(&source, "topic create orders -p 1").await;
    produce(&source, "orders", "a\nb\nlast\n").await;
    command(&target, &format!("mirror start old --from {}", addresses(&old))).await;
    expect(&target, "consume orders", 0, &["last"]).await;
    here.set_committed_offsets("early", &position("orders", 1)).await.unwrap();
    for group in ["early", "reset"] {
        there.set_committed_offsets(group, &position("orders", 3)).await.unwrap();
    }
    command(&target, &format!("{PROMOTE} --force")).await;
    here.set_committed_offsets("reset", &position("orders", 1)).await.unwrap();
    command(&target, "mirror back old").await;
    assert_eq!(there.committed_offsets("early").await.unwrap(), position("orders", 3));
    assert_eq!(there.committed_offsets("reset").await.unwrap(), position("orders", 1));

    // Offset 3 has ended the import.
    produce(&target, "orders", "d\n").await;
    here.set_committed_offsets("early", &position("orders", 5)).await.unwrap();
    command(&target, "mirror back old").await;
    assert_eq!(there.committed_offsets("early").await.unwrap(), position("orders", 4));
}
