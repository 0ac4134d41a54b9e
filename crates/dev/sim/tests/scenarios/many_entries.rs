//! More groups, transactional ids and share states than the limits allow: new work still succeeds,
//! and the monitoring still shows the worst cases.

use std::{cell::RefCell, time::Duration};

use common::Offset;
use futures_util::future::join_all;
use http_api::groups::GroupsQuery;
use kafka_client::{ClusterOptions, ProducerOptions, TransactionOptions, TransactionalProducer};
use kafka_wire::{
    ErrorCode,
    messages::{
        InitProducerIdRequest, ListTransactionsRequest, OffsetCommitRequest, OffsetFetchRequest,
        ShareFetchRequest,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
        share_fetch::{FetchPartition, FetchTopic},
    },
};
use metadata_client::{HttpClient, api};
use record_batch::BatchBuilder;
use runtime::clock::unix_ms;
use serde_json::{Value, json};
use sim::scenario;
use tokio::time::sleep;

use crate::{
    dead_letters::dead_letters,
    support::{
        BrokerFixture,
        groups::{NO_REBALANCE_DELAY, post_to_group, start_coordinator},
        kafka::{Client, batch, produce_batch},
        metadata::id_of_topic,
    },
    waiting_records::configure,
};

const LITTLE_MEMORY: &[&str] = &[
    "group.coordinator.memory.max.bytes=1048576",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=2",
];

async fn commit(client: &mut Client, group: &str, committed_offset: i64) {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: "orders".into(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    assert_eq!(client.call(8, &request).await.topics[0].partitions[0].error_code, ErrorCode::NONE);
}

/// Returns a function that looks up the value of a series.
async fn scrape(broker: &BrokerFixture) -> impl Fn(&str) -> f64 {
    let text = String::from_utf8(broker.get("/metrics").await.body.to_vec()).unwrap();
    move |series| {
        let value = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        value.unwrap_or_else(|| panic!("{series} is missing")).parse().unwrap()
    }
}

#[test]
fn metrics_and_lists_show_the_lag_of_more_groups_than_the_limit() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut client = Client::new(&broker).await;
        let mut records = BatchBuilder::default();
        for offset in 0..310 {
            records.record(
                unix_ms() as i64 - if offset < 300 { 400_000 } else { 0 },
                None,
                Some(b"v".as_slice()),
            );
        }
        produce_batch(&mut client, records.build(Offset(0)).unwrap().into()).await;
        for number in 0..1_800 {
            commit(&mut client, &format!("current-{number}"), 305).await;
        }
        // These groups come last by name, and have more positions than a scrape reads.
        for number in 0..300 {
            commit(&mut client, &format!("late-{number}"), number).await;
        }
        let metric = scrape(&broker).await;
        let seconds = |number| {
            let labels = format!("consumergroup=\"late-{number}\",topic=\"orders\"");
            metric(&format!("dmq_consumer_group_lag_seconds{{{labels}}}"))
        };
        assert!(seconds(0) >= 400.0 && (0..300).all(|number| seconds(number) > 300.0));
        let total = 1_800 * 5 + (11..=310).sum::<i64>();
        assert_eq!(metric("dmq_consumer_groups_lag"), total as f64);
        for omitted in ["dmq_omitted_groups", "dmq_omitted_group_topics", "dmq_omitted_group_partitions"] {
            assert_eq!(metric(omitted), 100.0);
        }
        assert_eq!(metric("dmq_omitted_lag_reads"), 1_900.0);

        let listed: Vec<Value> = broker.get("/api/v1/groups?lag=true").await.json().unwrap();
        assert_eq!(listed.iter().map(|group| group["lag"].as_i64()).sum::<Option<i64>>(), Some(total));
        assert!(listed.iter().all(|group| group["lagMs"].is_i64()));

        let first = GroupsQuery { limit: Some(1_000), ..GroupsQuery::FIRST_WITH_LAG };
        let url = &broker.url();
        let sizes = &RefCell::new(Vec::new());
        let all = api::all_groups(first, |call| async move {
            call.send(&HttpClient::default(), url).await.inspect(|page| sizes.borrow_mut().push(page.len()))
        });
        let all = all.await.unwrap();
        assert_eq!((sizes.take(), all.len()), (vec![1_000, 1_000, 100], listed.len()));
        for (paged, whole) in all.iter().zip(&listed) {
            assert_eq!(json!([paged.summary.group_id, paged.lag]), json!([whole["groupId"], whole["lag"]]));
        }
        broker.stop().await;
    });
}

#[test]
fn concurrent_fetches_of_all_offsets_each_get_a_turn() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        commit(&mut Client::new(&broker).await, "g", 7).await;
        let request = OffsetFetchRequest { group_id: "g".into(), topics: None, ..Default::default() };
        for response in
            join_all((0..10).map(async |_| Client::new(&broker).await.call(7, &request).await)).await
        {
            assert_eq!(response.topics[0].partitions[0].committed_offset, 7);
        }
        broker.stop().await;
    });
}

#[test]
fn transactions_are_listed_by_pattern() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, LITTLE_MEMORY).await;
        let kafka = broker.kafka_cluster(ClusterOptions::default());
        TransactionalProducer::init(kafka, ProducerOptions::default(), TransactionOptions::new("copier"))
            .await
            .unwrap();
        for (pattern, error_code, count) in [
            (r"(?i)C\w+", ErrorCode::NONE, 1),
            ("cop", ErrorCode::NONE, 0),
            ("(", ErrorCode::INVALID_REGULAR_EXPRESSION, 0),
        ] {
            let transactional_id_pattern = Some(pattern.to_owned());
            let request = ListTransactionsRequest { transactional_id_pattern, ..Default::default() };
            let listed = broker.call(2, &request).await;
            assert_eq!(
                (listed.error_code, listed.transaction_states.len()),
                (error_code, count),
                "{pattern}"
            );
        }
        broker.stop().await;
    });
}

#[test]
fn idle_transactional_ids_block_neither_ids_nor_groups() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, LITTLE_MEMORY).await;
        let kafka = broker.kafka_cluster(ClusterOptions::default());
        // The client library creates `__transaction_state` and waits for the coordinator.
        TransactionalProducer::init(kafka, ProducerOptions::default(), TransactionOptions::new("copier"))
            .await
            .unwrap();
        let mut client = Client::new(&broker).await;
        for number in 0..500 {
            let request = InitProducerIdRequest {
                transactional_id: Some(format!("job-{number:01000}")),
                transaction_timeout_ms: 60_000,
                ..Default::default()
            };
            assert_eq!(client.call(4, &request).await.error_code, ErrorCode::NONE);
        }
        commit(&mut client, "new", 0).await;
        let metric = scrape(&broker).await;
        assert!(metric("dmq_transactional_ids_evicted_total") > 100.0);
        let pool = |name: &str| metric(&format!("dmq_pool_{name}{{pool=\"transactional_ids\"}}"));
        assert!(pool("bytes") <= pool("max_bytes"));
        broker.stop().await;
    });
}

#[test]
fn the_redrive_marks_in_a_deleted_topic_are_not_orphans() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, LITTLE_MEMORY).await;
        produce_batch(&mut Client::new(&broker).await, batch(&["a", "b"])).await;
        let poll = json!({"topics": ["orders"], "maxWaitMs": 5_000});
        let polled = post_to_group(&broker, "poll", poll.clone()).await;
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;
        dead_letters(&broker, 2).await;
        post_to_group(&broker, "redrive", json!({"ids": ["0:0"], "dryRun": false})).await;
        assert!(broker.delete("/api/v1/groups/g").await.status.is_success());
        let id = cluster.call(api::topic("dlq.g")).await.topic_id;
        cluster.call(api::delete_topic("dlq.g")).await;
        for number in 0..60 {
            broker.post(&format!("/api/v1/groups/{number}/poll"), &poll).await;
        }
        assert!(
            scrape(&broker).await("dmq_pool_bytes{pool=\"share_states\"}") > 262_144.0,
            "memory is scarce"
        );
        sleep(Duration::from_secs(25)).await;
        cluster.call(api::restore_topic(id, &Default::default())).await;
        dead_letters(&broker, 1).await;
    });
}

#[test]
fn share_states_without_a_group_are_limited_and_make_room() {
    check_orphaned_states("false");
}

#[test]
fn orphaned_states_in_a_dead_letter_topic_make_room() {
    check_orphaned_states("true");
}

fn check_orphaned_states(accepts_dead_letters: &'static str) {
    scenario(async move |cluster| {
        let broker = start_coordinator(cluster, LITTLE_MEMORY).await;
        produce_batch(&mut Client::new(&broker).await, batch(&["v"])).await;
        post_to_group(&broker, "poll", json!({"topics": ["orders"], "maxWaitMs": 5_000})).await;
        let used = async || scrape(&broker).await("dmq_pool_bytes{pool=\"share_states\"}");
        let of_real_group = used().await;
        assert!(of_real_group > 0.0);
        let topic_id = id_of_topic(cluster, "orders").await;
        let fetch = async |group_id: String| {
            let request = ShareFetchRequest {
                group_id: Some(group_id),
                member_id: Some("m".into()),
                max_records: 1,
                batch_size: 1,
                topics: vec![FetchTopic { topic_id, partitions: vec![FetchPartition::default()] }],
                ..Default::default()
            };
            let response = broker.call(1, &request).await;
            response.responses.first().map_or(response.error_code, |topic| topic.partitions[0].error_code)
        };
        assert_eq!(fetch("x".repeat(32_000)).await, ErrorCode::INVALID_GROUP_ID);
        for number in 0..120 {
            fetch(number.to_string()).await;
        }
        assert_eq!(fetch("x".repeat(1_000)).await, ErrorCode::UNKNOWN_SERVER_ERROR);
        let path = format!("/api/v1/groups/{}/poll", "y".repeat(200));
        let refused: Value = broker.post(&path, &json!({"topics": ["orders"]})).await.json().unwrap();
        assert!(refused.to_string().contains("group.coordinator.memory.max.bytes"), "{refused}");
        assert!(used().await <= 524_288.0);
        configure(cluster, "orders", ("errors.deadletterqueue.group.enable", accepts_dead_letters)).await;
        // The states are deleted by the second search.
        sleep(Duration::from_secs(25)).await;
        assert_eq!(used().await, of_real_group);
        assert_eq!(fetch("x".repeat(1_000)).await, ErrorCode::NONE);
        broker.stop().await;
    });
}
