//! Delay topics and share groups keep their progress if their cluster is restored from a backup.

use std::time::Duration;

use backup::{
    Controllers,
    create::{CreateOptions, create},
    cut::Source,
    manifest::Manifest,
    restore::{BackupPart, RestoreOptions, plan::RestorePlan, restore},
};
use feature_state::BACKUP_FEATURES;
use futures_util::{StreamExt as _, stream};
use http_api::{broker_configs::AlterBrokerConfigsRequest, topics::RestoreTopicRequest};
use kafka_wire::messages::{
    OffsetCommitRequest,
    offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
};
use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions, api};
use object_storage::SimulatedStorage;
use runtime::clock::unix_ms;
use serde_json::{Value, json};
use sim::{SimCluster, eventually, scenario, sleep_ms};

use crate::{
    support::{
        BrokerFixture,
        groups::{post_to_group, set_group_config},
        metadata::{create_topic, delete_topic, find_topic},
    },
    waiting_records::configure,
};

const QUEUE: &str = "/api/v1/queues/later";

/// Starts a broker with the delay topic `later`, which delivers to `due`.
async fn start(cluster: &SimCluster) -> BrokerFixture {
    let broker = BrokerFixture::start(cluster, &[]).await;
    create_topic(cluster, "later", 1, &[101]).await;
    create_topic(cluster, "due", 1, &[101]).await;
    configure(cluster, "later", ("segment.ms", "1")).await;
    assert_eq!(broker.put(QUEUE, br#"{"deliverTo": "due"}"#.to_vec()).await.status, 200);
    broker
}

async fn write(broker: &BrokerFixture, delays_ms: impl IntoIterator<Item = u64>) {
    let record = |ms: u64| json!({"key": "k", "value": format!("v{ms}"), "headers": [{"key": "dmq-delay-ms", "value": ms.to_string()}]});
    let records = json!({"records": delays_ms.into_iter().map(record).collect::<Vec<_>>()});
    assert!(broker.post("/api/v1/topics/later/records", &records).await.status.is_success());
}

async fn count_records(broker: &BrokerFixture, topic: &str) -> usize {
    let page = format!("/api/v1/topics/{topic}/partitions/0/records?offset=earliest&maxRecords=1000");
    broker.get(&page).await.json::<Value>().unwrap()["records"].as_array().unwrap().len()
}

async fn wait_for_deliveries(broker: &BrokerFixture, count: usize) {
    eventually("the records are delivered", async || count_records(broker, "due").await >= count).await;
}

async fn source(cluster: &SimCluster) -> Source {
    let http = HttpClient::default();
    let metadata = MetadataClient::new(http.clone(), vec![cluster.url(1)], MetadataClientOptions::default());
    Source::find(Controllers { metadata, http }).await.unwrap()
}

/// The backup of a lost cluster, and the only broker of a new one.
struct Recovery {
    store: SimulatedStorage,
    manifest: Manifest,
    broker: BrokerFixture,
}

impl Recovery {
    async fn begin(cluster: &SimCluster) -> Self {
        Self::begin_during(cluster, async {}).await
    }

    /// Runs `work` concurrently with the backup.
    async fn begin_during(cluster: &SimCluster, work: impl Future<Output = ()>) -> Self {
        let store = SimulatedStorage::new();
        let options = CreateOptions { now_ms: unix_ms(), ..CreateOptions::default() };
        let source = source(cluster).await;
        let storage = store.clone().into();
        let (created, ()) = tokio::join!(create(BACKUP_FEATURES, &source, &storage, &options), work);
        let manifest = created.unwrap().manifest;
        cluster.crash(101).await;
        cluster.restart_with_database(1, true).await;
        let settings = ["log.cleaner.backoff.ms=500", "log.cleaner.min.cleanable.ratio=0"];
        cluster.start_brokers(&[102], &settings).await;
        Self { store, manifest, broker: BrokerFixture::of(cluster, 102) }
    }

    async fn restore(&self, options: RestoreOptions) {
        let target = source(&self.broker.cluster).await;
        let storage = self.store.clone().into();
        let plan = Box::pin(RestorePlan::new(BACKUP_FEATURES, &target, &storage, &self.manifest, &options))
            .await
            .unwrap();
        restore(&target, &storage, &self.manifest, &plan, &options, &|_| ()).await.unwrap();
    }
}

#[test]
fn deliveries_during_a_backup_are_not_repeated() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 2_000..2_900).await;
        wait_for_deliveries(&broker, 1).await;
        let recovery = Recovery::begin(cluster).await;
        let delivered = recovery.manifest.topic("due").unwrap().partitions[0].end.0;
        assert!(delivered < 900, "the backup overlaps the deliveries");
        recovery.restore(RestoreOptions::default()).await;
        wait_for_deliveries(&recovery.broker, 900).await;
        sleep_ms(3_000).await;
        assert_eq!(count_records(&recovery.broker, "due").await, 900);
    });
}

#[test]
fn revisions_are_raised_even_if_the_backup_has_no_keys() {
    scenario(async |cluster| {
        BrokerFixture::start(cluster, &[]).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        let recovery = Recovery::begin(cluster).await;
        assert_eq!(recovery.manifest.keys, None);
        recovery.restore(RestoreOptions::default()).await;
        let response = recovery.broker.put("/api/v1/kv/keys/lock", br#"{"value": 1}"#.to_vec()).await;
        let written: Value = response.json().unwrap();
        assert!(written["revision"].as_u64().unwrap() > 1_000_000_000, "{written}");
    });
}

#[test]
fn a_backup_has_no_records_of_a_topic_that_takes_the_name_while_it_runs() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["orders"], 2).await;
        let store = SimulatedStorage::new();
        let (source, storage) = (source(cluster).await, store.clone().into());
        let back_up = async || {
            let options = CreateOptions { now_ms: unix_ms(), ..CreateOptions::default() };
            let manifest = create(BACKUP_FEATURES, &source, &storage, &options).await.unwrap().manifest;
            manifest.topic("orders").unwrap().clone()
        };
        let write = async || {
            for _ in 0..5 {
                let records = json!({"records": [{"value": "v"}]});
                assert!(broker.post("/api/v1/topics/orders/records", &records).await.status.is_success());
            }
        };
        let first = back_up().await;
        write().await;
        // The backup reads the previous manifest between its cut and its first fetch.
        store.set_read_latency(Duration::from_secs(10));
        let replace = async {
            sleep_ms(5_000).await;
            delete_topic(cluster, "orders").await;
            create_topic(cluster, "orders", 1, &[101]).await;
            sleep_ms(500).await;
            write().await;
            write().await;
        };
        let (second, ()) = tokio::join!(back_up(), replace);
        let partition = &second.partitions[0];
        assert_eq!((second.id, &partition.objects), (first.id, &first.partitions[0].objects));
        assert!(partition.missing[0].reason.contains("created again"), "{partition:?}");
    });
}

fn resume_without(topic: &str) -> RestoreOptions {
    RestoreOptions { resume: true, skipped_topics: vec![topic.to_owned()], ..RestoreOptions::default() }
}

#[test]
fn a_delay_topic_that_a_client_has_recreated_is_read_from_its_start() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 0..3).await;
        wait_for_deliveries(&broker, 3).await;
        let recovery = Recovery::begin(cluster).await;
        create_topic(cluster, "later", 1, &[102]).await;
        write(&recovery.broker, 3..8).await;
        recovery.restore(resume_without("later")).await;
        wait_for_deliveries(&recovery.broker, 8).await;
    });
}

#[test]
fn a_delay_topic_is_not_compacted_before_its_queue_is_restored() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        configure(cluster, "later", ("cleanup.policy", "compact")).await;
        for value in 0..3 {
            write(&broker, [value]).await;
            sleep_ms(10).await;
        }
        wait_for_deliveries(&broker, 3).await;
        let recovery = Recovery::begin(cluster).await;
        recovery.store.set_read_latency(Duration::from_secs(1));
        recovery.restore(RestoreOptions { read_only: true, ..RestoreOptions::default() }).await;
        sleep_ms(3_000).await;
        let stored = async || count_records(&recovery.broker, "later").await;
        assert_eq!(stored().await, 3);
        recovery.restore(RestoreOptions { resume: true, ..RestoreOptions::default() }).await;
        eventually("the topic is compacted", async || stored().await < 3).await;
    });
}

#[test]
fn requests_for_queues_name_an_unfinished_restore() {
    scenario(async |cluster| {
        start(cluster).await;
        let recovery = Recovery::begin(cluster).await;
        recovery.restore(RestoreOptions { read_only: true, ..RestoreOptions::default() }).await;
        for path in ["/api/v1/queues", QUEUE] {
            let problem: Value = recovery.broker.get(path).await.json().unwrap();
            assert!(problem["status"] == 503 && problem.to_string().contains("--resume"), "{problem}");
        }
        recovery.restore(RestoreOptions { resume: true, ..RestoreOptions::default() }).await;
        assert_eq!(recovery.broker.get(QUEUE).await.status, 200);
    });
}

fn only_the_delay_topic() -> RestoreOptions {
    RestoreOptions { topics: vec!["later".to_owned()], ..RestoreOptions::default() }
}

#[test]
fn a_delay_topic_that_was_restored_first_is_not_delivered_again() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 0..3).await;
        wait_for_deliveries(&broker, 3).await;
        sleep_ms(1_000).await;
        let recovery = Recovery::begin(cluster).await;
        recovery.restore(only_the_delay_topic()).await;
        write(&recovery.broker, [3]).await;
        recovery.restore(RestoreOptions { resume: true, ..RestoreOptions::default() }).await;
        wait_for_deliveries(&recovery.broker, 4).await;
        sleep_ms(3_000).await;
        assert_eq!(count_records(&recovery.broker, "due").await, 4);
    });
}

#[test]
fn a_queue_is_not_restored_for_a_delay_topic_from_another_backup() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 0..3).await;
        wait_for_deliveries(&broker, 3).await;
        sleep_ms(1_000).await;
        let recovery = Recovery::begin(cluster).await;
        recovery.restore(only_the_delay_topic()).await;
        let other = Manifest { id: "other".to_owned(), ..recovery.manifest };
        let target = source(cluster).await;
        let storage = recovery.store.into();
        let options = RestoreOptions { resume: true, ..RestoreOptions::default() };
        let plan =
            Box::pin(RestorePlan::new(BACKUP_FEATURES, &target, &storage, &other, &options)).await.unwrap();
        assert!(plan.conflicts.concat().contains("delay topic `later` was restored from backup"), "{plan:?}");
    });
}

#[test]
fn a_resumed_restore_applies_new_settings_and_keeps_finished_work() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        create_topic(cluster, "archive", 1, &[101]).await;
        write(&broker, 0..3).await;
        wait_for_deliveries(&broker, 3).await;
        let commit = async |broker: &BrokerFixture, offset: u64| {
            let reset = json!({"to": {"offset": offset}, "topics": [{"topic": "due"}], "dryRun": false});
            post_to_group(broker, "offsets", reset).await;
        };
        commit(&broker, 1).await;
        let recovery = Recovery::begin(cluster).await;
        let read_only = || RestoreOptions { read_only: true, resume: true, ..RestoreOptions::default() };
        recovery.restore(RestoreOptions { topics: vec!["archive".to_owned()], ..read_only() }).await;
        recovery.restore(read_only()).await;
        commit(&recovery.broker, 3).await;

        let configs = [("retention.ms".to_owned(), "-1".to_owned())].into();
        recovery.restore(RestoreOptions { read_only: false, configs, ..read_only() }).await;
        assert_eq!(cluster.call(api::topic("due")).await.configs["retention.ms"], "-1");
        assert_eq!(cluster.call(api::topic("archive")).await.configs["read.only"], "true");
        let group: Value = recovery.broker.get("/api/v1/groups/g").await.json().unwrap();
        assert_eq!(group["offsets"][0]["offset"], 3, "{group}");
    });
}

const LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const ACCEPTS_LETTERS: &str = "errors.deadletterqueue.group.enable";

/// Starts a broker with topics that have `count` records each.
async fn start_with_records(cluster: &SimCluster, topics: &[&str], count: usize) -> BrokerFixture {
    let broker = BrokerFixture::start(cluster, &[]).await;
    for topic in topics {
        create_topic(cluster, topic, 1, &[101]).await;
        sleep_ms(500).await;
        let records = json!({"records": vec![json!({"value": "v"}); count]});
        assert!(broker.post(&format!("/api/v1/topics/{topic}/records"), &records).await.status.is_success());
    }
    broker
}

/// Accepts or rejects the available records as group `g`. Returns their number.
async fn consume(broker: &BrokerFixture, topic: &str, reject: bool) -> usize {
    let poll = json!({"topics": [topic], "start": "earliest", "maxRecords": 500, "maxWaitMs": 1_000});
    let polled = post_to_group(broker, "poll", poll).await;
    let count = polled["records"].as_array().unwrap().len();
    if count > 0 {
        post_to_group(broker, "ack", json!({"lease": polled["lease"], "reject": reject})).await;
        sleep_ms(3_000).await;
    }
    count
}

async fn count_letters(broker: &BrokerFixture) -> usize {
    let page: Value = broker.get("/api/v1/groups/g/dead?limit=1000").await.json().unwrap();
    page["deadLetters"].as_array().unwrap().len()
}

async fn recover(cluster: &SimCluster) -> BrokerFixture {
    let recovery = Recovery::begin(cluster).await;
    recovery.restore(RestoreOptions::default()).await;
    recovery.broker
}

#[test]
fn a_resumed_restore_refuses_a_dead_letter_topic_that_a_broker_has_created() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["work", "other"], 2).await;
        assert_eq!(consume(&broker, "work", true).await, 2);
        let records = json!({"records": [{"value": "late"}]});
        assert!(broker.post("/api/v1/topics/work/records", &records).await.status.is_success());
        let recovery = Recovery::begin(cluster).await;
        let only =
            |topic: &str| RestoreOptions { topics: vec![topic.to_owned()], ..RestoreOptions::default() };
        recovery.restore(only("work")).await;
        assert_eq!(consume(&recovery.broker, "work", true).await, 1);

        let target = source(cluster).await;
        let storage = recovery.store.clone().into();
        let options = RestoreOptions { resume: true, ..RestoreOptions::default() };
        let plan =
            Box::pin(RestorePlan::new(BACKUP_FEATURES, &target, &storage, &recovery.manifest, &options))
                .await
                .unwrap();
        let refused = restore(&target, &storage, &recovery.manifest, &plan, &options, &|_| ()).await;
        assert!(refused.unwrap_err().to_string().contains("`--skip dlq.g`"), "{plan:?}");
        assert!(find_topic(cluster, "other").await.is_none());

        let new_name = Some("dlq.old".to_owned());
        recovery.restore(RestoreOptions { new_name, ..only("dlq.g") }).await;
        recovery.restore(resume_without("dlq.g")).await;
        assert_eq!(count_records(&recovery.broker, "other").await, 2);
        assert_eq!(count_letters(&recovery.broker).await, 1);
        set_group_config(&recovery.broker, LETTER_TOPIC, "dlq.old").await;
        sleep_ms(1_000).await;
        assert_eq!(count_letters(&recovery.broker).await, 2);
    });
}

#[test]
fn pending_dead_letters_are_written_after_a_restore() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["work"], 2).await;
        create_topic(cluster, "failed", 1, &[101]).await;
        set_group_config(&broker, LETTER_TOPIC, "failed").await;
        assert_eq!(consume(&broker, "work", true).await, 2);
        let broker = recover(cluster).await;
        assert_eq!(consume(&broker, "work", false).await, 0);
        configure(cluster, "failed", (ACCEPTS_LETTERS, "true")).await;
        sleep_ms(15_000).await;
        assert_eq!(count_letters(&broker).await, 2);
    });
}

#[test]
fn a_share_group_keeps_its_offset_in_a_renamed_topic() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["work"], 2).await;
        assert_eq!(consume(&broker, "work", false).await, 2);
        let id = cluster.call(api::topic("work")).await.topic_id;
        cluster.call(api::delete_topic("work")).await;
        cluster
            .call(api::restore_topic(
                id,
                &RestoreTopicRequest { topic_name: Some("new".into()), force: false },
            ))
            .await;
        sleep_ms(3_000).await;
        let check = async |broker: &BrokerFixture| {
            let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
            assert_eq!(group["offsets"][0]["topic"], "new", "{group}");
            assert_eq!(group["offsets"][0]["offset"], 2, "{group}");
        };
        check(&broker).await;
        check(&recover(cluster).await).await;
    });
}

#[test]
fn a_converted_group_keeps_its_offsets_in_topics_that_it_has_not_polled() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["a", "b"], 3).await;
        let reset = json!({"to": {"offset": 1}, "topics": [{"topic": "a"}, {"topic": "b"}], "dryRun": false});
        post_to_group(&broker, "offsets", reset).await;
        assert_eq!(consume(&broker, "a", false).await, 2);
        assert_eq!(consume(&recover(cluster).await, "b", false).await, 2);
    });
}

#[test]
fn redrive_marks_of_a_deleted_group_in_a_former_topic_are_restored() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["work"], 3).await;
        assert_eq!(consume(&broker, "work", true).await, 3);
        post_to_group(&broker, "redrive", json!({"dryRun": false, "ids": ["0:1"]})).await;
        assert!(broker.delete("/api/v1/groups/g").await.status.is_success());
        set_group_config(&broker, LETTER_TOPIC, "dlq.other").await;
        configure(cluster, "dlq.g", (ACCEPTS_LETTERS, "false")).await;
        let broker = recover(cluster).await;
        configure(cluster, "dlq.g", (ACCEPTS_LETTERS, "true")).await;
        set_group_config(&broker, LETTER_TOPIC, "dlq.g").await;
        sleep_ms(1_000).await;
        assert_eq!(count_letters(&broker).await, 2);
    });
}

#[test]
fn redrives_during_a_backup_are_not_repeated() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["work"], 300).await;
        assert_eq!(consume(&broker, "work", true).await, 300);
        eventually("all letters are written", async || count_letters(&broker).await == 300).await;
        let redrives = async {
            for offset in 0..300 {
                post_to_group(&broker, "redrive", json!({"dryRun": false, "ids": [format!("0:{offset}")]}))
                    .await;
            }
        };
        let recovery = Recovery::begin_during(cluster, Box::pin(redrives)).await;
        recovery.restore(RestoreOptions::default()).await;
        let letters = count_letters(&recovery.broker).await;
        assert!(letters > 0, "the backup overlaps the redrives");
        assert_eq!(count_records(&recovery.broker, "work").await + letters, 600);
    });
}

#[test]
fn a_topic_that_is_created_during_a_backup_keeps_the_results_of_consumed_records() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["work"], 100).await;
        let poll = json!({"topics": ["work"], "start": "earliest", "maxRecords": 1, "maxWaitMs": 5_000});
        let mut leases = Vec::new();
        for _ in 0..100 {
            leases.push(post_to_group(&broker, "poll", poll.clone()).await["lease"].clone());
        }
        let process = async {
            for (number, lease) in leases.iter().enumerate() {
                create_topic(cluster, &format!("out-{number}"), 1, &[101]).await;
                post_to_group(&broker, "ack", json!({"lease": lease})).await;
            }
        };
        let recovery = Recovery::begin_during(cluster, Box::pin(process)).await;
        recovery.restore(RestoreOptions::default()).await;
        let results = recovery.manifest.topics.iter().filter(|it| it.name.starts_with("out-")).count();
        let unconsumed = consume(&recovery.broker, "work", false).await;
        assert!((1..100).contains(&unconsumed), "the backup overlaps the work");
        assert!(results + unconsumed >= 100, "{results} results, {unconsumed} unconsumed records");
    });
}

#[test]
fn a_resumed_restore_completes_a_group_with_a_pending_dead_letter() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["a", "z"], 2).await;
        set_group_config(&broker, LETTER_TOPIC, "missing").await;
        assert_eq!(consume(&broker, "a", true).await, 2);
        assert_eq!(consume(&broker, "z", true).await, 2);
        let recovery = Recovery::begin(cluster).await;
        // The first attempt restores the group only in `a`, and does not complete this topic.
        let target = source(cluster).await;
        let storage = recovery.store.clone().into();
        let options = RestoreOptions { read_only: true, ..RestoreOptions::default() };
        let mut plan =
            Box::pin(RestorePlan::new(BACKUP_FEATURES, &target, &storage, &recovery.manifest, &options))
                .await
                .unwrap();
        plan.topics.retain(|topic| topic.name != "z");
        restore(&target, &storage, &recovery.manifest, &plan, &options, &|_| ()).await.unwrap();
        let options = RestoreOptions { resume: true, ..RestoreOptions::default() };
        let mut plan =
            Box::pin(RestorePlan::new(BACKUP_FEATURES, &target, &storage, &recovery.manifest, &options))
                .await
                .unwrap();
        plan.topics.iter_mut().find(|topic| topic.name == "a").unwrap().is_complete = false;

        let restored =
            restore(&target, &storage, &recovery.manifest, &plan, &options, &|_| ()).await.unwrap();
        assert_eq!(restored.groups, ["g"], "{restored:?}");
        assert_eq!(consume(&recovery.broker, "z", false).await, 0);
    });
}

#[test]
fn dead_letters_without_a_copy_are_redriven_after_a_restore() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["work"], 2).await;
        set_group_config(&broker, "errors.deadletterqueue.copy.record.enable", "false").await;
        assert_eq!(consume(&broker, "work", true).await, 2);
        let broker = recover(cluster).await;
        let sent = post_to_group(&broker, "redrive", json!({"dryRun": false})).await;
        assert_eq!(count_records(&broker, "work").await, 4, "{sent}");
    });
}

#[test]
fn rejections_in_a_read_only_copy_do_not_prevent_a_reset_or_a_deletion() {
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["work"], 2).await;
        assert_eq!(consume(&broker, "work", true).await, 2);
        let recovery = Recovery::begin(cluster).await;
        recovery.restore(RestoreOptions { read_only: true, ..RestoreOptions::default() }).await;
        for _ in 0..2 {
            let reset = json!({"to": {"offset": 0}, "topics": [{"topic": "work"}], "dryRun": false});
            post_to_group(&recovery.broker, "offsets", reset).await;
            assert_eq!(consume(&recovery.broker, "work", true).await, 2);
        }
        assert_eq!(recovery.broker.delete("/api/v1/groups/g").await.status, 204);
    });
}

#[test]
fn a_backup_fails_while_groups_have_no_coordinator() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        assert!(source(cluster).await.groups().await.unwrap().is_empty());
        let reset = json!({"to": {"offset": 0}, "topics": [{"topic": "orders"}], "dryRun": false});
        post_to_group(&broker, "offsets", reset).await;
        cluster.crash(101).await;
        cluster.start_brokers(&[102], &[]).await;
        sleep_ms(20_000).await;

        let source = source(cluster).await;
        let storage = SimulatedStorage::new().into();
        let options = CreateOptions { now_ms: unix_ms(), ..CreateOptions::default() };
        let error = create(BACKUP_FEATURES, &source, &storage, &options).await.unwrap_err().to_string();
        assert!(error.contains("__consumer_offsets-0 has no leader"), "{error}");
        assert!(source.groups().await.is_err());

        create_topic(cluster, "solo", 1, &[102]).await;
        let topics = ["solo".to_owned()].into();
        let options = CreateOptions { topics, allow_missing_groups: true, ..options };
        let manifest = create(BACKUP_FEATURES, &source, &storage, &options).await.unwrap().manifest;
        assert!(manifest.topic("solo").is_some() && !manifest.is_complete(), "{manifest:?}");
        assert!(manifest.missing_groups.unwrap().contains("__consumer_offsets-0 has no leader"));
    });
}

#[test]
fn the_retention_of_a_backup_does_not_reach_the_other_topics_of_a_cluster() {
    scenario(async |cluster| {
        start_with_records(cluster, &["scratch"], 1).await;
        let configs = [("log.retention.ms".to_owned(), Some("3600000".to_owned()))].into();
        cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
        sleep_ms(1_000).await;
        let recovery = Recovery::begin(cluster).await;
        create_topic(cluster, "live", 1, &[102]).await;
        sleep_ms(1_000).await;
        recovery.restore(RestoreOptions::default()).await;
        assert!(cluster.call(api::broker_configs(None)).await.configs.is_empty());
        assert_eq!(cluster.call(api::topic("scratch")).await.configs["retention.ms"], "3600000");

        let revive = [BackupPart::Settings].into();
        recovery.restore(RestoreOptions { resume: true, revive, ..RestoreOptions::default() }).await;
        assert_eq!(cluster.call(api::broker_configs(None)).await.configs["log.retention.ms"], "3600000");
    });
}

#[test]
fn a_backup_of_many_groups_has_whole_transactions() {
    const GROUPS: usize = 3_000;
    scenario(async |cluster| {
        let broker = start_with_records(cluster, &["orders"], 1).await;
        let reset = json!({"to": "latest", "topics": [{"topic": "orders"}], "dryRun": false});
        post_to_group(&broker, "offsets", reset).await;
        let partitions = vec![OffsetCommitRequestPartition { committed_offset: 1, ..Default::default() }];
        let topics =
            vec![OffsetCommitRequestTopic { name: "orders".into(), partitions, ..Default::default() }];
        let source = source(cluster).await;
        let coordinator = source.cluster.coordinator("g").await.unwrap();
        source.cluster.refresh_all().await.unwrap();
        let connection = source.cluster.connection(coordinator).await.unwrap();
        let commits =
            stream::iter(1..GROUPS).map(|number| {
                let group_id = format!("group-{number}");
                let topics = topics.clone();
                let request = OffsetCommitRequest { group_id, topics, ..Default::default() };
                let connection = &connection;
                async move {
                    connection.start(&request, 8, Duration::ZERO).await.unwrap().response().await.unwrap()
                }
            });
        commits.buffer_unordered(100).count().await;
        assert_eq!(source.groups().await.unwrap().len(), GROUPS);
        let options = CreateOptions { now_ms: unix_ms(), ..CreateOptions::default() };
        let created =
            create(BACKUP_FEATURES, &source, &SimulatedStorage::new().into(), &options).await.unwrap();
        assert!(created.manifest.has_whole_transactions);
    });
}

#[test]
fn a_backup_waits_for_a_failover_or_a_restart() {
    for brokers in [&[101, 102, 103][..], &[101]] {
        scenario(async move |cluster| {
            cluster.start_brokers(brokers, &[]).await;
            let replicas: Vec<i32> = brokers.iter().copied().map(i32::from).collect();
            for delay_ms in (0..90).step_by(2) {
                let topic = format!("orders-{delay_ms}");
                create_topic(cluster, &topic, 1, &replicas).await;
                sleep_ms(500).await;
                let path = format!("/api/v1/topics/{topic}/records");
                let records = json!({"records": [{"value": "v"}]});
                assert!(BrokerFixture::of(cluster, 101).post(&path, &records).await.status.is_success());
                let source = source(cluster).await;
                let storage = SimulatedStorage::new().into();
                let options = CreateOptions { topics: [topic].into(), ..CreateOptions::default() };
                let crash = async {
                    sleep_ms(delay_ms).await;
                    cluster.crash(101).await;
                    sleep_ms(4_000).await;
                    cluster.start(101).await;
                    cluster.wait_until_ready(101).await;
                };
                let (created, ()) =
                    tokio::join!(create(BACKUP_FEATURES, &source, &storage, &options), Box::pin(crash));
                let is_complete = created.as_ref().is_ok_and(|created| created.manifest.is_complete());
                assert!(is_complete, "{brokers:?}, crash after {delay_ms} ms: {created:?}");
            }
        });
    }
}
