//! Share groups (KIP-932): members share the records of a partition, acknowledge them one by one,
//! and lose them when they disconnect.

use std::collections::BTreeSet;

use common::Offset;
use kafka_wire::{
    ErrorCode,
    messages::{
        AlterShareGroupOffsetsRequest, DeleteGroupsRequest, DescribeShareGroupOffsetsRequest, FetchRequest,
        ReadShareGroupStateSummaryRequest, ShareAcknowledgeRequest, ShareFetchRequest,
        ShareGroupDescribeRequest, ShareGroupHeartbeatRequest, WriteShareGroupStateRequest,
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
        },
        describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup,
        read_share_group_state_summary,
        share_acknowledge::{AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch},
        share_fetch::{FetchPartition, FetchTopic, PartitionData},
        write_share_group_state,
    },
};
use record_batch::BatchBuilder;
use runtime::clock::unix_ms;
use serde_json::{Value, json};
use sim::{SimCluster, Stopwatch, eventually, scenario};
use uuid::Uuid;

use crate::support::{
    BrokerFixture,
    groups::{NO_REBALANCE_DELAY, post_to_group, set_group_config, start_coordinator},
    kafka::{Client, batch, fetch_request, produce_request},
    metadata::{PUSH_MS, add_partitions, create_topic, delete_topic, id_of_topic},
};

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const RENEW: i8 = 4;

async fn start(cluster: &SimCluster) -> BrokerFixture {
    let config = [NO_REBALANCE_DELAY, &["share.coordinator.state.topic.num.partitions=2"]].concat();
    start_coordinator(cluster, &config).await
}

/// Sets where group `g` starts.
async fn start_at(broker: &BrokerFixture, reset: &str) {
    set_group_config(broker, "share.auto.offset.reset", reset).await;
}

async fn produce(broker: &BrokerFixture, values: &[&str]) {
    let response = broker.call(9, &produce_request(-1, 0, batch(values))).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
}

/// A member that fetches one partition of `orders` over its own connection.
struct Member {
    client: Client,
    id: &'static str,
    topic_id: Uuid,
    partition: i32,
    epoch: i32,
}

impl Member {
    async fn new(broker: &BrokerFixture, id: &'static str) -> Self {
        let topic_id = id_of_topic(&broker.cluster, "orders").await;
        Self { client: Client::new(broker).await, id, topic_id, partition: 0, epoch: 0 }
    }

    fn request(&self, max_wait_ms: i32) -> ShareFetchRequest {
        let partition = FetchPartition { partition_index: self.partition, ..FetchPartition::default() };
        let topic = FetchTopic { topic_id: self.topic_id, partitions: vec![partition] };
        ShareFetchRequest {
            group_id: Some("g".into()),
            member_id: Some(self.id.into()),
            share_session_epoch: self.epoch,
            max_wait_ms,
            min_bytes: 1,
            max_bytes: 1 << 20,
            max_records: 500,
            batch_size: 500,
            topics: vec![topic],
            ..ShareFetchRequest::default()
        }
    }

    async fn fetch(&mut self) -> Option<PartitionData> {
        let request = self.request(200);
        let mut response = self.client.call(1, &request).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        self.epoch += 1;
        response.responses.pop().and_then(|mut topic| topic.partitions.pop())
    }

    /// Returns the offsets that the member acquires with the next fetch that has records.
    async fn acquire(&mut self) -> Vec<i64> {
        let mut offsets = Vec::new();
        eventually("the member acquires records", async || {
            let acquired = self.fetch().await.map(|data| data.acquired_records).unwrap_or_default();
            offsets = acquired.iter().flat_map(|range| range.first_offset..=range.last_offset).collect();
            !offsets.is_empty()
        })
        .await;
        offsets
    }

    /// Waits up to a minute for records. Returns the first offset and its number of deliveries.
    async fn wait_for_record(&mut self) -> (i64, i16) {
        self.client.allow_long_waits();
        let response = self.client.call(1, &self.request(60_000)).await;
        self.epoch += 1;
        let range = &response.responses[0].partitions[0].acquired_records[0];
        (range.first_offset, range.delivery_count)
    }

    async fn acknowledge(&mut self, first_offset: i64, last_offset: i64, kind: i8) -> ErrorCode {
        let batch = AcknowledgementBatch { first_offset, last_offset, acknowledge_types: vec![kind] };
        let partition =
            AcknowledgePartition { partition_index: self.partition, acknowledgement_batches: vec![batch] };
        let topic = AcknowledgeTopic { topic_id: self.topic_id, partitions: vec![partition] };
        let request = ShareAcknowledgeRequest {
            group_id: Some("g".into()),
            member_id: Some(self.id.into()),
            share_session_epoch: self.epoch,
            topics: vec![topic],
            is_renew_ack: kind == RENEW,
        };
        let response = self.client.call(if kind == RENEW { 2 } else { 1 }, &request).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        self.epoch += 1;
        response.responses[0].partitions[0].error_code
    }
}

#[test]
fn released_records_go_to_another_member_and_accepted_ones_do_not() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        start_at(&broker, "earliest").await;
        produce(&broker, &["a", "b", "c", "d"]).await;
        let mut one = Member::new(&broker, "one").await;
        let mut other = Member::new(&broker, "other").await;
        assert_eq!(one.acquire().await, [0, 1, 2, 3]);
        let metrics = String::from_utf8(broker.get("/metrics").await.body.to_vec()).unwrap();
        assert!(metrics.contains("_bytesout_total{topic=\"orders\"} "), "{metrics}");
        assert_eq!(other.acknowledge_before_a_fetch().await, ErrorCode::INVALID_SHARE_SESSION_EPOCH);
        assert_eq!(one.acknowledge(0, 1, ACCEPT).await, ErrorCode::NONE);
        assert_eq!(one.acknowledge(2, 2, RELEASE).await, ErrorCode::NONE);
        assert_eq!(other.acquire().await, [2]);
        assert_eq!(one.acknowledge(2, 2, ACCEPT).await, ErrorCode::INVALID_RECORD_STATE);
        // The end of the connection releases the last record at once.
        drop(one);
        let stopwatch = Stopwatch::start();
        assert_eq!(other.acquire().await, [3]);
        stopwatch.assert_ms(0..=20);
        broker.stop().await;
    });
}

/// Starts a broker with one record. Returns the member that holds it, and the age of its lock.
async fn lock_record(cluster: &SimCluster) -> (BrokerFixture, Member, Stopwatch) {
    let broker = start(cluster).await;
    start_at(&broker, "earliest").await;
    produce(&broker, &["a"]).await;
    let mut member = Member::new(&broker, "one").await;
    assert_eq!(member.acquire().await, [0]);
    (broker, member, Stopwatch::start())
}

#[test]
fn a_lock_expires_after_30_s_even_if_the_wall_clock_jumps() {
    scenario(async |cluster| {
        let (broker, mut one, locked) = lock_record(cluster).await;
        cluster.move_clock(101, 3_600_000).await;
        let mut other = Member::new(&broker, "other").await;
        assert_eq!(other.wait_for_record().await, (0, 2));
        locked.assert_ms(29_990..=30_100);
        assert_eq!(one.acknowledge(0, 0, ACCEPT).await, ErrorCode::INVALID_RECORD_STATE);
    });
}

#[test]
fn a_renewed_lock_lasts_for_its_full_duration_again() {
    scenario(async |cluster| {
        let (broker, mut one, locked) = lock_record(cluster).await;
        locked.sleep_until_ms(20_000).await;
        assert_eq!(one.acknowledge(0, 0, RENEW).await, ErrorCode::NONE);
        assert_eq!(Member::new(&broker, "other").await.wait_for_record().await, (0, 2));
        locked.assert_ms(50_000..=50_100);
    });
}

#[test]
fn a_renewed_lock_ends_earlier_if_the_group_has_reduced_its_duration() {
    scenario(async |cluster| {
        let (broker, mut one, locked) = lock_record(cluster).await;
        set_group_config(&broker, "share.record.lock.duration.ms", "15000").await;
        locked.sleep_until_ms(1_000).await;
        assert_eq!(one.acknowledge(0, 0, RENEW).await, ErrorCode::NONE);
        assert_eq!(Member::new(&broker, "other").await.wait_for_record().await, (0, 2));
        locked.assert_ms(16_000..=16_100);
    });
}

/// A paused broker cannot receive the acknowledgement.
#[test]
fn a_lock_does_not_expire_while_the_broker_is_paused() {
    scenario(async |cluster| {
        let (broker, _one, locked) = lock_record(cluster).await;
        let mut other = Member::new(&broker, "other").await;
        cluster.pause(101, 2_000).await;
        assert_eq!(other.wait_for_record().await, (0, 2));
        // Up to 200 ms of a pause count.
        locked.assert_ms(31_790..=32_100);
    });
}

/// A broker sends the states of all its share partitions over one connection.
#[test]
fn a_state_write_does_not_wait_for_earlier_requests_of_its_connection() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        start_at(&broker, "earliest").await;
        produce(&broker, &["a"]).await;
        let mut member = Member::new(&broker, "one").await;
        assert_eq!(member.acquire().await, [0]);
        let topic_id = member.topic_id;
        let stored_state = async || {
            let partitions =
                vec![read_share_group_state_summary::PartitionData { partition: 0, leader_epoch: -1 }];
            let topics = vec![read_share_group_state_summary::ReadStateSummaryData { topic_id, partitions }];
            let request = ReadShareGroupStateSummaryRequest { group_id: "g".into(), topics };
            broker.call(0, &request).await.results[0].partitions[0].clone()
        };
        let partitions = vec![write_share_group_state::PartitionData {
            state_epoch: stored_state().await.state_epoch,
            leader_epoch: -1,
            start_offset: 1,
            ..Default::default()
        }];
        let topics = vec![write_share_group_state::WriteStateData { topic_id, partitions }];
        let mut writer = Client::new(&broker).await;
        writer.send(1, 12, &fetch_request(0, 1, 600_000)).await;
        writer.send(2, 0, &WriteShareGroupStateRequest { group_id: "g".into(), topics }).await;
        eventually("the state is stored", async || stored_state().await.start_offset == 1).await;
        produce(&broker, &["b"]).await;
        assert_eq!(writer.receive::<FetchRequest>(12).await.0, 1);
        let (_, written) = writer.receive::<WriteShareGroupStateRequest>(0).await;
        assert_eq!(written.results[0].partitions[0].error_code, ErrorCode::NONE);
        broker.stop().await;
    });
}

#[test]
fn an_acknowledgement_does_not_wait_for_a_state_from_which_the_leader_is_cut_off() {
    // At least two of these leaders do not store the state themselves.
    for replicas in [[101_u16, 102, 103], [102, 103, 101], [103, 101, 102]] {
        scenario(async move |cluster| {
            cluster.start_brokers(&replicas, &["share.coordinator.state.topic.num.partitions=1"]).await;
            create_topic(cluster, "orders", 1, &replicas.map(i32::from)).await;
            let [leader, others @ ..] = replicas;
            let broker = BrokerFixture::of(cluster, leader);
            start_at(&broker, "earliest").await;
            produce(&broker, &["a"]).await;
            let mut member = Member::new(&broker, "a").await;
            member.acquire().await;
            for other in others.into_iter().chain([1]) {
                cluster.partition(leader, other).await;
            }
            let began = Stopwatch::start();
            assert_eq!(member.acknowledge(0, 0, ACCEPT).await, ErrorCode::NOT_LEADER_OR_FOLLOWER);
            began.assert_ms(0..=4_500);
        });
    }
}

#[test]
fn responses_without_records_have_the_lock_duration() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        set_group_config(&broker, "share.record.lock.duration.ms", "20000").await;
        let mut member = Member::new(&broker, "one").await;
        let request = member.request(0);
        assert_eq!(member.client.call(1, &request).await.acquisition_lock_timeout_ms, 20_000);
        let request = ShareAcknowledgeRequest {
            group_id: request.group_id,
            member_id: request.member_id,
            share_session_epoch: 1,
            ..ShareAcknowledgeRequest::default()
        };
        assert_eq!(member.client.call(2, &request).await.acquisition_lock_timeout_ms, 20_000);
        broker.stop().await;
    });
}

#[test]
fn first_fetch_of_a_cluster_waits_for_the_topic_of_the_states() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        start_at(&broker, "earliest").await;
        produce(&broker, &["a"]).await;
        produce(&broker, &["b"]).await;
        let mut member = Member::new(&broker, "one").await;
        let request = member.request(5_000);
        let response = member.client.call(1, &request).await;
        let data = &response.responses[0].partitions[0];
        let ranges: Vec<_> =
            data.acquired_records.iter().map(|it| (it.first_offset, it.last_offset)).collect();
        assert_eq!((data.error_code, ranges), (ErrorCode::NONE, vec![(0, 1)]));
        broker.stop().await;
    });
}

#[test]
fn fetch_of_zero_bytes_acquires_no_records() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        start_at(&broker, "earliest").await;
        produce(&broker, &["a"]).await;
        let mut member = Member::new(&broker, "one").await;
        assert_eq!(member.acquire().await, [0]);
        produce(&broker, &["b"]).await;
        let request = ShareFetchRequest { max_bytes: 0, ..member.request(0) };
        assert_eq!(member.client.call(1, &request).await.responses, []);
        member.epoch += 1;
        assert_eq!(member.acquire().await, [1]);
        broker.stop().await;
    });
}

impl Member {
    /// Only a fetch opens a session.
    async fn acknowledge_before_a_fetch(&mut self) -> ErrorCode {
        let request = ShareAcknowledgeRequest {
            group_id: Some("g".into()),
            member_id: Some(self.id.into()),
            share_session_epoch: 0,
            ..ShareAcknowledgeRequest::default()
        };
        self.client.call(1, &request).await.error_code
    }
}

#[test]
fn acknowledgements_survive_a_restart() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        start_at(&broker, "earliest").await;
        produce(&broker, &["a", "b", "c"]).await;
        let mut member = Member::new(&broker, "one").await;
        assert_eq!(member.acquire().await, [0, 1, 2]);
        assert_eq!(member.acknowledge(1, 1, ACCEPT).await, ErrorCode::NONE);
        drop(member);
        broker.stop().await;
        let broker = start(cluster).await;
        assert_eq!(Member::new(&broker, "two").await.acquire().await, [0, 2]);
        broker.stop().await;
    });
}

#[test]
fn a_group_can_start_with_the_records_of_the_last_hour() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        // These records are from 1970.
        produce(&broker, &["a", "b"]).await;
        let now_ms = i64::try_from(unix_ms()).unwrap();
        let recent = BatchBuilder::default().record(now_ms, None, Some(b"c")).build(Offset(0)).unwrap();
        let response = broker.call(9, &produce_request(-1, 0, recent.into())).await;
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
        start_at(&broker, "by_duration:PT1H").await;
        assert_eq!(Member::new(&broker, "one").await.acquire().await, [2]);
        broker.stop().await;
    });
}

/// KAFKA-18918, KAFKA-20783: a fetch that ended early stopped the delivery of the partition.
#[test]
fn a_disconnected_fetch_does_not_stop_the_partition() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        start_at(&broker, "earliest").await;
        produce(&broker, &["a"]).await;
        let mut one = Member::new(&broker, "one").await;
        assert_eq!(one.acquire().await, [0]);
        assert_eq!(one.acknowledge(0, 0, ACCEPT).await, ErrorCode::NONE);
        let request = one.request(60_000);
        one.client.send(7, 1, &request).await;
        drop(one);
        produce(&broker, &["b"]).await;
        assert_eq!(Member::new(&broker, "other").await.acquire().await, [1]);
        broker.stop().await;
    });
}

/// KAFKA-19231: consumers repeated their requests in a busy loop.
#[test]
fn the_error_of_a_full_session_table_is_delayed() {
    scenario(async |cluster| {
        let config = [NO_REBALANCE_DELAY, &["group.share.max.share.sessions=1"]].concat();
        let broker = start_coordinator(cluster, &config).await;
        let mut one = Member::new(&broker, "one").await;
        one.fetch().await;
        let mut other = Member::new(&broker, "other").await;
        let request = other.request(500);
        let stopwatch = Stopwatch::start();
        let response = other.client.call(1, &request).await;
        assert_eq!(response.error_code, ErrorCode::SHARE_SESSION_LIMIT_REACHED);
        stopwatch.assert_ms(500..=510);
        broker.stop().await;
    });
}

/// KAFKA-19823: the limit was divided by the number of partitions, and nothing was delivered.
#[test]
fn partitions_take_turns_if_only_one_batch_fits() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        start_at(&broker, "earliest").await;
        for partition in 0..2 {
            let response = broker.call(9, &produce_request(-1, partition, batch(&["a"]))).await;
            assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
        }
        let mut member = Member::new(&broker, "one").await;
        let mut read = BTreeSet::new();
        eventually("the member has a record of each partition", async || {
            let mut request = member.request(200);
            request.max_bytes = 1;
            let other = FetchPartition { partition_index: 1, ..FetchPartition::default() };
            request.topics[0].partitions.push(other);
            let response = member.client.call(1, &request).await;
            assert_eq!(response.error_code, ErrorCode::NONE);
            member.epoch += 1;
            let partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
            let acquired: Vec<i32> = partitions
                .filter(|data| !data.acquired_records.is_empty())
                .map(|data| data.partition_index)
                .collect();
            assert!(acquired.len() <= 1, "{acquired:?}");
            read.extend(acquired);
            read.len() == 2
        })
        .await;
        broker.stop().await;
    });
}

/// KAFKA-20052: consumers used the id of a deleted topic until they timed out.
#[test]
fn the_deletion_of_a_topic_ends_a_waiting_fetch() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        start_at(&broker, "earliest").await;
        produce(&broker, &["a"]).await;
        let mut member = Member::new(&broker, "one").await;
        assert_eq!(member.acquire().await, [0]);
        let request = member.request(60_000);
        member.client.send(7, 1, &request).await;
        delete_topic(cluster, "orders").await;
        let deleted = Stopwatch::start();
        member.client.receive::<ShareFetchRequest>(1).await;
        deleted.assert_ms(0..=PUSH_MS);
        member.epoch += 1;
        eventually("the member learns that the topic does not exist", async || {
            member.fetch().await.is_some_and(|data| data.error_code == ErrorCode::UNKNOWN_TOPIC_ID)
        })
        .await;
        broker.stop().await;
    });
}

/// KAFKA-20425: a new record wakes a single fetch. None of them may be forgotten.
#[test]
fn new_records_reach_all_waiting_members() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        start_at(&broker, "earliest").await;
        produce(&broker, &["a"]).await;
        // Until the state is loaded, fetches return early.
        let mut first = Member::new(&broker, "first").await;
        assert_eq!(first.acquire().await, [0]);
        let mut members = Vec::new();
        for id in ["one", "two", "three"] {
            let mut member = Member::new(&broker, id).await;
            let request = member.request(15_000);
            member.client.send(7, 1, &request).await;
            members.push(member);
        }
        for _ in &members {
            produce(&broker, &["a"]).await;
        }
        let written = Stopwatch::start();
        for member in &mut members {
            let (_, response) = member.client.receive::<ShareFetchRequest>(1).await;
            assert!(!response.responses[0].partitions[0].acquired_records.is_empty(), "{}", member.id);
        }
        written.assert_ms(0..=10);
        broker.stop().await;
    });
}

/// After an unclean election, the log can end before records that the group has finished.
#[test]
fn a_group_with_an_offset_after_the_end_of_the_log_receives_new_records() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        produce(&broker, &["a", "b"]).await;
        let partition = AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset: 99 };
        let topic =
            AlterShareGroupOffsetsRequestTopic { topic_name: "orders".into(), partitions: vec![partition] };
        let reset = AlterShareGroupOffsetsRequest { group_id: "g".into(), topics: vec![topic] };
        eventually("the offset is reset", async || {
            let response = broker.call(0, &reset).await;
            response.responses.first().is_some_and(|topic| topic.partitions[0].error_code.is_none())
        })
        .await;
        let mut member = Member::new(&broker, "one").await;
        eventually("the group has started", async || {
            member.fetch().await.is_none_or(|data| data.error_code.is_none())
        })
        .await;
        produce(&broker, &["c"]).await;
        assert_eq!(member.acquire().await, [2]);
        broker.stop().await;
    });
}

/// Polls over REST. Returns the lease, and the offset and the number of deliveries of each record.
async fn poll(broker: &BrokerFixture, records_max: i32) -> (Value, Vec<(i64, i64)>) {
    let request = json!({"topics": ["orders"], "maxRecords": records_max, "maxWaitMs": 20_000});
    let polled = post_to_group(broker, "poll", request).await;
    let records = polled["records"].as_array().unwrap().iter();
    let number = |field: &Value| field.as_i64().unwrap();
    let records = records.map(|record| (number(&record["offset"]), number(&record["deliveryCount"])));
    (polled["lease"].clone(), records.collect())
}

#[test]
fn a_rest_worker_and_a_kafka_consumer_share_a_group() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        produce(&broker, &["a", "b", "c", "d"]).await;
        let (lease, records) = poll(&broker, 2).await;
        assert_eq!(records, [(0, 1), (1, 1)]);
        let mut member = Member::new(&broker, "one").await;
        assert_eq!(member.acquire().await, [2, 3]);

        // Each of them receives the records that the other one releases.
        let first = json!([{"topic": "orders", "partition": 0, "offset": 0}]);
        let acked =
            post_to_group(&broker, "ack", json!({"lease": lease, "records": first, "release": true})).await;
        assert_eq!((&acked["acknowledged"], &acked["left"]), (&json!(1), &json!(1)), "{acked}");
        assert_eq!(member.acquire().await, [1]);
        assert_eq!(member.acknowledge(2, 2, ACCEPT).await, ErrorCode::NONE);
        assert_eq!(member.acknowledge(3, 3, RELEASE).await, ErrorCode::NONE);
        let (lease, records) = poll(&broker, 10).await;
        assert_eq!(records, [(3, 2)]);
        assert_eq!(post_to_group(&broker, "ack", json!({"lease": lease})).await["acknowledged"], 1);

        // Only the record that the member holds is left.
        let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
        assert_eq!((&group["offsets"][0]["offset"], &group["lag"]), (&json!(1), &json!(1)), "{group}");
        assert_eq!(member.acknowledge(1, 1, ACCEPT).await, ErrorCode::NONE);
        let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
        assert_eq!((&group["offsets"][0]["offset"], &group["lag"]), (&json!(4), &json!(0)), "{group}");
        broker.stop().await;
    });
}

async fn heartbeat(broker: &BrokerFixture, member_id: &str, member_epoch: i32) -> (ErrorCode, i32, Vec<i32>) {
    let names = (member_epoch == 0).then(|| vec!["orders".to_owned()]);
    let request = ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member_id.into(),
        member_epoch,
        subscribed_topic_names: names,
        ..ShareGroupHeartbeatRequest::default()
    };
    let response = broker.call(1, &request).await;
    let topics = response.assignment.map(|assignment| assignment.topic_partitions).unwrap_or_default();
    let partitions = topics.into_iter().flat_map(|topic| topic.partitions).collect();
    (response.error_code, response.member_epoch, partitions)
}

/// KAFKA-20742: with `latest`, the group missed records that were written before its first fetch.
#[test]
fn a_group_receives_all_records_of_an_added_partition() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        eventually("the member has both partitions", async || heartbeat(&broker, "one", 0).await.2 == [0, 1])
            .await;
        add_partitions(cluster, "orders", 3).await;
        eventually("the new partition accepts a record", async || {
            let response = broker.call(9, &produce_request(-1, 2, batch(&["a"]))).await;
            response.responses[0].partition_responses[0].error_code.is_none()
        })
        .await;
        eventually("the member has all partitions", async || {
            heartbeat(&broker, "one", 0).await.2 == [0, 1, 2]
        })
        .await;
        let mut member = Member { partition: 2, ..Member::new(&broker, "one").await };
        assert_eq!(member.acquire().await.first(), Some(&0));
        broker.stop().await;
    });
}

#[test]
fn a_member_without_heartbeats_is_removed_after_45_s() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        eventually("the member has both partitions", async || heartbeat(&broker, "one", 0).await.2 == [0, 1])
            .await;
        let silent = Stopwatch::start();
        let describe = ShareGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() };
        for (ms, members) in [(44_900, 1), (45_100, 0)] {
            silent.sleep_until_ms(ms).await;
            assert_eq!(broker.call(1, &describe).await.groups[0].members.len(), members, "after {ms} ms");
        }
    });
}

#[test]
fn administrators_reset_and_delete_a_group_without_members() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut epoch = 0;
        eventually("the member has both partitions", async || {
            let (code, member_epoch, partitions) = heartbeat(&broker, "one", 0).await;
            epoch = member_epoch;
            code == ErrorCode::NONE && partitions == [0, 1]
        })
        .await;
        let describe = ShareGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() };
        let described = broker.call(1, &describe).await.groups.remove(0);
        assert_eq!((described.group_state.as_str(), described.members.len()), ("Stable", 1));

        let partition = AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset: 1 };
        let topic =
            AlterShareGroupOffsetsRequestTopic { topic_name: "orders".into(), partitions: vec![partition] };
        let reset = AlterShareGroupOffsetsRequest { group_id: "g".into(), topics: vec![topic] };
        assert_eq!(broker.call(0, &reset).await.error_code, ErrorCode::NON_EMPTY_GROUP);
        assert_eq!(heartbeat(&broker, "one", -1).await.0, ErrorCode::NONE);
        assert_eq!(heartbeat(&broker, "one", epoch).await.0, ErrorCode::UNKNOWN_MEMBER_ID);
        let response = broker.call(0, &reset).await;
        assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::NONE);

        produce(&broker, &["a", "b", "c"]).await;
        let group = DescribeShareGroupOffsetsRequestGroup { group_id: "g".into(), topics: None };
        let offsets = DescribeShareGroupOffsetsRequest { groups: vec![group] };
        let described = broker.call(1, &offsets).await.groups.remove(0);
        let partition = &described.topics[0].partitions[0];
        assert_eq!((partition.start_offset, partition.lag), (1, 2));
        assert_eq!(Member::new(&broker, "two").await.acquire().await, [1, 2]);

        let delete = DeleteGroupsRequest { groups_names: vec!["g".into()] };
        assert_eq!(broker.call(2, &delete).await.results[0].error_code, ErrorCode::NONE);
        let described = broker.call(1, &offsets).await.groups.remove(0);
        assert_eq!(described.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
        broker.stop().await;
    });
}
