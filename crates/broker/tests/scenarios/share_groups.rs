//! Share groups (KIP-932): members share the records of a partition, acknowledge them one by one,
//! and lose them when they disconnect.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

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
use tempfile::TempDir;
use uuid::Uuid;

use crate::support::{
    BrokerFixture, Quorum, eventually,
    groups::{NO_REBALANCE_DELAY, post_to_group, set_group_config, start_coordinator},
    kafka::{Client, batch, fetch_request, produce_request},
};

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;

async fn start(quorum: &Quorum, dir: &TempDir) -> BrokerFixture {
    let config = [NO_REBALANCE_DELAY, &["share.coordinator.state.topic.num.partitions=2"]].concat();
    start_coordinator(quorum, dir, &config).await
}

fn topic_id(quorum: &Quorum) -> Uuid {
    quorum.state().metadata.topic("orders").unwrap().topic_id.0
}

/// Sets where group `g` starts.
fn start_at(broker: &BrokerFixture, reset: &str) {
    set_group_config(broker, "share.auto.offset.reset", reset);
}

fn produce(broker: &BrokerFixture, values: &[&str]) {
    let response = Client::new(broker).call(9, &produce_request(-1, 0, batch(values)));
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
    fn new(broker: &BrokerFixture, quorum: &Quorum, id: &'static str) -> Self {
        Self { client: Client::new(broker), id, topic_id: topic_id(quorum), partition: 0, epoch: 0 }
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

    fn fetch(&mut self) -> Option<PartitionData> {
        let request = self.request(200);
        let mut response = self.client.call(1, &request);
        assert_eq!(response.error_code, ErrorCode::NONE);
        self.epoch += 1;
        response.responses.pop().and_then(|mut topic| topic.partitions.pop())
    }

    /// Returns the offsets that the member acquires with the next fetch that has records.
    async fn acquire(&mut self) -> Vec<i64> {
        let mut offsets = Vec::new();
        eventually("the member acquires records", async || {
            let acquired = self.fetch().map(|data| data.acquired_records).unwrap_or_default();
            offsets = acquired.iter().flat_map(|range| range.first_offset..=range.last_offset).collect();
            !offsets.is_empty()
        })
        .await;
        offsets
    }

    fn acknowledge(&mut self, first_offset: i64, last_offset: i64, kind: i8) -> ErrorCode {
        let batch = AcknowledgementBatch { first_offset, last_offset, acknowledge_types: vec![kind] };
        let partition =
            AcknowledgePartition { partition_index: self.partition, acknowledgement_batches: vec![batch] };
        let topic = AcknowledgeTopic { topic_id: self.topic_id, partitions: vec![partition] };
        let request = ShareAcknowledgeRequest {
            group_id: Some("g".into()),
            member_id: Some(self.id.into()),
            share_session_epoch: self.epoch,
            topics: vec![topic],
            ..ShareAcknowledgeRequest::default()
        };
        let response = self.client.call(1, &request);
        assert_eq!(response.error_code, ErrorCode::NONE);
        self.epoch += 1;
        response.responses[0].partitions[0].error_code
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn released_records_go_to_another_member_and_accepted_ones_do_not() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    start_at(&broker, "earliest");
    produce(&broker, &["a", "b", "c", "d"]);
    let mut one = Member::new(&broker, &quorum, "one");
    let mut other = Member::new(&broker, &quorum, "other");
    assert_eq!(one.acquire().await, [0, 1, 2, 3]);
    assert_eq!(other.acknowledge_before_a_fetch(), ErrorCode::INVALID_SHARE_SESSION_EPOCH);
    assert_eq!(one.acknowledge(0, 1, ACCEPT), ErrorCode::NONE);
    assert_eq!(one.acknowledge(2, 2, RELEASE), ErrorCode::NONE);
    assert_eq!(other.acquire().await, [2]);
    assert_eq!(one.acknowledge(2, 2, ACCEPT), ErrorCode::INVALID_RECORD_STATE);
    // The end of the connection releases the last record at once.
    drop(one);
    assert_eq!(other.acquire().await, [3]);
    broker.stop().await.unwrap();
}

/// A broker sends the states of all its share partitions over one connection.
#[tokio::test(flavor = "multi_thread")]
async fn a_state_write_does_not_wait_for_earlier_requests_of_its_connection() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    start_at(&broker, "earliest");
    produce(&broker, &["a"]);
    let mut member = Member::new(&broker, &quorum, "one");
    assert_eq!(member.acquire().await, [0]);
    let topic_id = member.topic_id;
    let stored_state = || {
        let partitions =
            vec![read_share_group_state_summary::PartitionData { partition: 0, leader_epoch: -1 }];
        let topics = vec![read_share_group_state_summary::ReadStateSummaryData { topic_id, partitions }];
        let request = ReadShareGroupStateSummaryRequest { group_id: "g".into(), topics };
        Client::new(&broker).call(0, &request).results[0].partitions[0].clone()
    };
    let partitions = vec![write_share_group_state::PartitionData {
        state_epoch: stored_state().state_epoch,
        leader_epoch: -1,
        start_offset: 1,
        ..Default::default()
    }];
    let topics = vec![write_share_group_state::WriteStateData { topic_id, partitions }];
    let mut writer = Client::new(&broker);
    writer.send(1, 12, &fetch_request(0, 1, 600_000));
    writer.send(2, 0, &WriteShareGroupStateRequest { group_id: "g".into(), topics });
    eventually("the state is stored", async || stored_state().start_offset == 1).await;
    produce(&broker, &["b"]);
    assert_eq!(writer.receive::<FetchRequest>(12).0, 1);
    let (_, written) = writer.receive::<WriteShareGroupStateRequest>(0);
    assert_eq!(written.results[0].partitions[0].error_code, ErrorCode::NONE);
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_without_records_have_the_lock_duration() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    set_group_config(&broker, "share.record.lock.duration.ms", "20000");
    let mut member = Member::new(&broker, &quorum, "one");
    let request = member.request(0);
    assert_eq!(member.client.call(1, &request).acquisition_lock_timeout_ms, 20_000);
    let request = ShareAcknowledgeRequest {
        group_id: request.group_id,
        member_id: request.member_id,
        share_session_epoch: 1,
        ..ShareAcknowledgeRequest::default()
    };
    assert_eq!(member.client.call(2, &request).acquisition_lock_timeout_ms, 20_000);
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn first_fetch_of_a_cluster_waits_for_the_topic_of_the_states() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    start_at(&broker, "earliest");
    produce(&broker, &["a"]);
    produce(&broker, &["b"]);
    let mut member = Member::new(&broker, &quorum, "one");
    let request = member.request(5_000);
    let response = member.client.call(1, &request);
    let data = &response.responses[0].partitions[0];
    let ranges: Vec<_> = data.acquired_records.iter().map(|it| (it.first_offset, it.last_offset)).collect();
    assert_eq!((data.error_code, ranges), (ErrorCode::NONE, vec![(0, 1)]));
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn fetch_of_zero_bytes_acquires_no_records() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    start_at(&broker, "earliest");
    produce(&broker, &["a"]);
    let mut member = Member::new(&broker, &quorum, "one");
    assert_eq!(member.acquire().await, [0]);
    produce(&broker, &["b"]);
    let request = ShareFetchRequest { max_bytes: 0, ..member.request(0) };
    assert_eq!(member.client.call(1, &request).responses, []);
    member.epoch += 1;
    assert_eq!(member.acquire().await, [1]);
    broker.stop().await.unwrap();
}

impl Member {
    /// Only a fetch opens a session.
    fn acknowledge_before_a_fetch(&mut self) -> ErrorCode {
        let request = ShareAcknowledgeRequest {
            group_id: Some("g".into()),
            member_id: Some(self.id.into()),
            share_session_epoch: 0,
            ..ShareAcknowledgeRequest::default()
        };
        self.client.call(1, &request).error_code
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledgements_survive_a_restart() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    start_at(&broker, "earliest");
    produce(&broker, &["a", "b", "c"]);
    let mut member = Member::new(&broker, &quorum, "one");
    assert_eq!(member.acquire().await, [0, 1, 2]);
    assert_eq!(member.acknowledge(1, 1, ACCEPT), ErrorCode::NONE);
    drop(member);
    broker.stop().await.unwrap();
    let broker = start(&quorum, &dir).await;
    assert_eq!(Member::new(&broker, &quorum, "two").acquire().await, [0, 2]);
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_can_start_with_the_records_of_the_last_hour() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    // These records are from 1970.
    produce(&broker, &["a", "b"]);
    let now_ms = i64::try_from(unix_ms()).unwrap();
    let recent = BatchBuilder::default().record(now_ms, None, Some(b"c")).build(Offset(0)).unwrap();
    let response = Client::new(&broker).call(9, &produce_request(-1, 0, recent.into()));
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    start_at(&broker, "by_duration:PT1H");
    assert_eq!(Member::new(&broker, &quorum, "one").acquire().await, [2]);
    broker.stop().await.unwrap();
}

/// KAFKA-18918, KAFKA-20783: a fetch that ended early stopped the delivery of the partition.
#[tokio::test(flavor = "multi_thread")]
async fn a_disconnected_fetch_does_not_stop_the_partition() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    start_at(&broker, "earliest");
    produce(&broker, &["a"]);
    let mut one = Member::new(&broker, &quorum, "one");
    assert_eq!(one.acquire().await, [0]);
    assert_eq!(one.acknowledge(0, 0, ACCEPT), ErrorCode::NONE);
    let request = one.request(60_000);
    one.client.send(7, 1, &request);
    drop(one);
    produce(&broker, &["b"]);
    assert_eq!(Member::new(&broker, &quorum, "other").acquire().await, [1]);
    broker.stop().await.unwrap();
}

/// KAFKA-19231: consumers repeated their requests in a busy loop.
#[tokio::test(flavor = "multi_thread")]
async fn the_error_of_a_full_session_table_is_delayed() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let config = [NO_REBALANCE_DELAY, &["group.share.max.share.sessions=1"]].concat();
    let broker = start_coordinator(&quorum, &dir, &config).await;
    let mut one = Member::new(&broker, &quorum, "one");
    one.fetch();
    let mut other = Member::new(&broker, &quorum, "other");
    let (request, begun) = (other.request(500), Instant::now());
    let response = other.client.call(1, &request);
    assert_eq!(response.error_code, ErrorCode::SHARE_SESSION_LIMIT_REACHED);
    assert!(begun.elapsed() >= Duration::from_millis(500));
    broker.stop().await.unwrap();
}

/// KAFKA-19823: the limit was divided by the number of partitions, and nothing was delivered.
#[tokio::test(flavor = "multi_thread")]
async fn partitions_take_turns_if_only_one_batch_fits() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    start_at(&broker, "earliest");
    for partition in 0..2 {
        let response = Client::new(&broker).call(9, &produce_request(-1, partition, batch(&["a"])));
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
    let (mut member, mut read) = (Member::new(&broker, &quorum, "one"), BTreeSet::new());
    eventually("the member has a record of each partition", async || {
        let mut request = member.request(200);
        request.max_bytes = 1;
        let other = FetchPartition { partition_index: 1, ..FetchPartition::default() };
        request.topics[0].partitions.push(other);
        let response = member.client.call(1, &request);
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
    broker.stop().await.unwrap();
}

/// KAFKA-20052: consumers used the id of a deleted topic until they timed out.
#[tokio::test(flavor = "multi_thread")]
async fn the_deletion_of_a_topic_ends_a_waiting_fetch() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    start_at(&broker, "earliest");
    produce(&broker, &["a"]);
    let mut member = Member::new(&broker, &quorum, "one");
    assert_eq!(member.acquire().await, [0]);
    let request = member.request(60_000);
    member.client.send(7, 1, &request);
    quorum.delete_topic("orders");
    // It fails after 20 s.
    member.client.receive::<ShareFetchRequest>(1);
    member.epoch += 1;
    eventually("the member learns that the topic does not exist", async || {
        member.fetch().is_some_and(|data| data.error_code == ErrorCode::UNKNOWN_TOPIC_ID)
    })
    .await;
    broker.stop().await.unwrap();
}

/// KAFKA-20425: a new record wakes a single fetch. None of them may be forgotten.
#[tokio::test(flavor = "multi_thread")]
async fn new_records_reach_all_waiting_members() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    start_at(&broker, "earliest");
    produce(&broker, &["a"]);
    // Until the state is loaded, fetches return early.
    let mut first = Member::new(&broker, &quorum, "first");
    assert_eq!(first.acquire().await, [0]);
    let mut members = ["one", "two", "three"].map(|id| Member::new(&broker, &quorum, id));
    for member in &mut members {
        let request = member.request(15_000);
        member.client.send(7, 1, &request);
    }
    let has_response = |member: &Member| {
        let stream = &member.client.0;
        stream.set_nonblocking(true).unwrap();
        let is_readable = stream.peek(&mut [0]).is_ok();
        stream.set_nonblocking(false).unwrap();
        is_readable
    };
    eventually("each member has a response", async || {
        produce(&broker, &["a"]);
        members.iter().all(has_response)
    })
    .await;
    for member in &mut members {
        let (_, response) = member.client.receive::<ShareFetchRequest>(1);
        assert!(!response.responses[0].partitions[0].acquired_records.is_empty(), "{}", member.id);
    }
    broker.stop().await.unwrap();
}

/// After an unclean election, the log can end before records that the group has finished.
#[tokio::test(flavor = "multi_thread")]
async fn a_group_with_an_offset_after_the_end_of_the_log_receives_new_records() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    produce(&broker, &["a", "b"]);
    let partition = AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset: 99 };
    let topic =
        AlterShareGroupOffsetsRequestTopic { topic_name: "orders".into(), partitions: vec![partition] };
    let reset = AlterShareGroupOffsetsRequest { group_id: "g".into(), topics: vec![topic] };
    eventually("the offset is reset", async || {
        let response = Client::new(&broker).call(0, &reset);
        response.responses.first().is_some_and(|topic| topic.partitions[0].error_code.is_none())
    })
    .await;
    let mut member = Member::new(&broker, &quorum, "one");
    eventually("the group has started", async || member.fetch().is_none_or(|data| data.error_code.is_none()))
        .await;
    produce(&broker, &["c"]);
    assert_eq!(member.acquire().await, [2]);
    broker.stop().await.unwrap();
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

#[tokio::test(flavor = "multi_thread")]
async fn a_rest_worker_and_a_kafka_consumer_share_a_group() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    produce(&broker, &["a", "b", "c", "d"]);
    let (lease, records) = poll(&broker, 2).await;
    assert_eq!(records, [(0, 1), (1, 1)]);
    let mut member = Member::new(&broker, &quorum, "one");
    assert_eq!(member.acquire().await, [2, 3]);

    // Each of them receives the records that the other one releases.
    let first = json!([{"topic": "orders", "partition": 0, "offset": 0}]);
    let acked =
        post_to_group(&broker, "ack", json!({"lease": lease, "records": first, "release": true})).await;
    assert_eq!((&acked["acknowledged"], &acked["left"]), (&json!(1), &json!(1)), "{acked}");
    assert_eq!(member.acquire().await, [1]);
    assert_eq!(member.acknowledge(2, 2, ACCEPT), ErrorCode::NONE);
    assert_eq!(member.acknowledge(3, 3, RELEASE), ErrorCode::NONE);
    let (lease, records) = poll(&broker, 10).await;
    assert_eq!(records, [(3, 2)]);
    assert_eq!(post_to_group(&broker, "ack", json!({"lease": lease})).await["acknowledged"], 1);

    // Only the record that the member holds is left.
    let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
    assert_eq!((&group["offsets"][0]["offset"], &group["lag"]), (&json!(1), &json!(1)), "{group}");
    assert_eq!(member.acknowledge(1, 1, ACCEPT), ErrorCode::NONE);
    let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
    assert_eq!((&group["offsets"][0]["offset"], &group["lag"]), (&json!(4), &json!(0)), "{group}");
    broker.stop().await.unwrap();
}

fn heartbeat(broker: &BrokerFixture, member_id: &str, member_epoch: i32) -> (ErrorCode, i32, Vec<i32>) {
    let names = (member_epoch == 0).then(|| vec!["orders".to_owned()]);
    let request = ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member_id.into(),
        member_epoch,
        subscribed_topic_names: names,
        ..ShareGroupHeartbeatRequest::default()
    };
    let response = Client::new(broker).call(1, &request);
    let topics = response.assignment.map(|assignment| assignment.topic_partitions).unwrap_or_default();
    let partitions = topics.into_iter().flat_map(|topic| topic.partitions).collect();
    (response.error_code, response.member_epoch, partitions)
}

/// KAFKA-20742: with `latest`, the group missed records that were written before its first fetch.
#[tokio::test(flavor = "multi_thread")]
async fn a_group_receives_all_records_of_an_added_partition() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    eventually("the member has both partitions", async || heartbeat(&broker, "one", 0).2 == [0, 1]).await;
    quorum.add_partitions("orders", 3);
    eventually("the new partition accepts a record", async || {
        let response = Client::new(&broker).call(9, &produce_request(-1, 2, batch(&["a"])));
        response.responses[0].partition_responses[0].error_code.is_none()
    })
    .await;
    eventually("the member has all partitions", async || heartbeat(&broker, "one", 0).2 == [0, 1, 2]).await;
    let mut member = Member { partition: 2, ..Member::new(&broker, &quorum, "one") };
    assert_eq!(member.acquire().await.first(), Some(&0));
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn administrators_reset_and_delete_a_group_without_members() {
    let (quorum, dir) = (Quorum::start(1).await, TempDir::new().unwrap());
    let broker = start(&quorum, &dir).await;
    let mut epoch = 0;
    eventually("the member has both partitions", async || {
        let (code, member_epoch, partitions) = heartbeat(&broker, "one", 0);
        epoch = member_epoch;
        code == ErrorCode::NONE && partitions == [0, 1]
    })
    .await;
    let describe = ShareGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() };
    let described = Client::new(&broker).call(1, &describe).groups.remove(0);
    assert_eq!((described.group_state.as_str(), described.members.len()), ("Stable", 1));

    let partition = AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset: 1 };
    let topic =
        AlterShareGroupOffsetsRequestTopic { topic_name: "orders".into(), partitions: vec![partition] };
    let reset = AlterShareGroupOffsetsRequest { group_id: "g".into(), topics: vec![topic] };
    assert_eq!(Client::new(&broker).call(0, &reset).error_code, ErrorCode::NON_EMPTY_GROUP);
    assert_eq!(heartbeat(&broker, "one", -1).0, ErrorCode::NONE);
    assert_eq!(heartbeat(&broker, "one", epoch).0, ErrorCode::UNKNOWN_MEMBER_ID);
    let response = Client::new(&broker).call(0, &reset);
    assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::NONE);

    produce(&broker, &["a", "b", "c"]);
    let group = DescribeShareGroupOffsetsRequestGroup { group_id: "g".into(), topics: None };
    let offsets = DescribeShareGroupOffsetsRequest { groups: vec![group] };
    let described = Client::new(&broker).call(1, &offsets).groups.remove(0);
    let partition = &described.topics[0].partitions[0];
    assert_eq!((partition.start_offset, partition.lag), (1, 2));
    assert_eq!(Member::new(&broker, &quorum, "two").acquire().await, [1, 2]);

    let delete = DeleteGroupsRequest { groups_names: vec!["g".into()] };
    assert_eq!(Client::new(&broker).call(2, &delete).results[0].error_code, ErrorCode::NONE);
    let described = Client::new(&broker).call(1, &offsets).groups.remove(0);
    assert_eq!(described.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    broker.stop().await.unwrap();
}
