//! Share groups over REST: polls, leases and acknowledgements.

use std::pin::pin;

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use kafka_wire::{
    ErrorCode,
    messages::{
        JoinGroupRequest, LeaveGroupRequest, OffsetCommitRequest,
        join_group::JoinGroupRequestProtocol,
        leave_group::MemberIdentity,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    },
};
use metadata_client::HttpResponse;
use serde_json::{Value, json};
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};
use tokio::io::AsyncWriteExt as _;

use crate::support::{
    BrokerFixture,
    groups::{NO_REBALANCE_DELAY, damage_log, load_error, post_to_group, start_coordinator},
    kafka::{self, Client, start_with_orders},
    metadata::{PUSH_MS, create_topic, reassign},
};

/// Starts a broker that coordinates all groups, with few partitions for their states.
async fn start(cluster: &SimCluster) -> BrokerFixture {
    start_coordinator(cluster, &[NO_REBALANCE_DELAY, FEW_STATES].concat()).await
}

const FEW_STATES: &[&str] = &["share.coordinator.state.topic.num.partitions=2"];

async fn poll(broker: &BrokerFixture, options: Value) -> Value {
    let response = try_poll(broker, options).await;
    let body: Value = response.json().unwrap();
    assert_eq!(response.status, 200, "{body}");
    body
}

async fn try_poll(broker: &BrokerFixture, options: Value) -> HttpResponse {
    let mut request = json!({"topics": ["orders"], "leaseMs": 60_000, "maxWaitMs": 20_000});
    request.as_object_mut().unwrap().extend(options.as_object().unwrap().clone());
    broker.post("/api/v1/groups/g/poll", &request).await
}

/// Sends an acknowledgement that must succeed.
async fn ack(broker: &BrokerFixture, request: Value) -> Value {
    let response = broker.post("/api/v1/groups/g/ack", &request).await;
    let body: Value = response.json().unwrap();
    assert_eq!(response.status, 200, "{body}");
    body
}

/// Writes records to a partition. Their values are the numbers of the range.
async fn write(broker: &BrokerFixture, partition: i32, values: std::ops::Range<i32>) {
    let values: Vec<String> = values.map(|n| n.to_string()).collect();
    let values: Vec<&str> = values.iter().map(String::as_str).collect();
    let written = broker.call(9, &kafka::produce_request(-1, partition, kafka::batch(&values))).await;
    assert_eq!(written.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
}

/// The partition and the offset of each record.
fn positions(response: &Value) -> Vec<(i64, i64)> {
    let position =
        |record: &Value| (record["partition"].as_i64().unwrap(), record["offset"].as_i64().unwrap());
    let mut positions: Vec<_> = response["records"].as_array().unwrap().iter().map(position).collect();
    positions.sort_unstable();
    positions
}

/// The reasons for the refused records of an acknowledgement.
fn refusals(response: &Value) -> Vec<&str> {
    response["refused"].as_array().unwrap().iter().map(|record| record["reason"].as_str().unwrap()).collect()
}

/// The committed offset of partition 0.
async fn committed(broker: &BrokerFixture) -> Value {
    let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
    group["offsets"][0]["offset"].clone()
}

fn status_and_code(response: &HttpResponse) -> (u16, String) {
    let problem: Value = response.json().unwrap();
    (response.status.as_u16(), problem["code"].as_str().unwrap().to_owned())
}

#[test]
fn the_offset_moves_up_to_the_first_record_that_is_not_acknowledged() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 0, 0..10).await;

        // Two consumers never get the same records at the same time.
        let first = poll(&broker, json!({"maxRecords": 4})).await;
        assert_eq!(positions(&first), [(0, 0), (0, 1), (0, 2), (0, 3)]);
        assert_eq!(
            (&first["records"][0]["topic"], &first["records"][0]["value"]),
            (&json!("orders"), &json!("0"))
        );
        assert!(first["expiresAt"].as_i64().unwrap() > 1_700_000_000_000);
        let second = poll(&broker, json!({})).await;
        assert_eq!(positions(&second), (4..10).map(|offset| (0, offset)).collect::<Vec<_>>());
        let third = poll(&broker, json!({"maxWaitMs": 0})).await;
        assert_eq!(third, json!({"records": []}));

        // The second lease is acknowledged first. The offset moves only up to the first record that
        // is not acknowledged. The group API shows it like that of any other group.
        let acked = ack(&broker, json!({"lease": second["lease"]})).await;
        assert_eq!(acked, json!({"acknowledged": 6, "left": 0, "committed": []}));
        assert_eq!(committed(&broker).await, 0);
        let one = json!([{"topic": "orders", "partition": 0, "offset": 1}]);
        let acked = ack(&broker, json!({"lease": first["lease"], "records": one})).await;
        assert_eq!(acked, json!({"acknowledged": 1, "left": 3, "committed": []}));
        let acked = ack(&broker, json!({"lease": first["lease"]})).await;
        let committed = json!([{"topic": "orders", "partition": 0, "offset": 10}]);
        let refused = json!([{"topic": "orders", "partition": 0, "offset": 1, "reason": "finished"}]);
        assert_eq!(acked, json!({"acknowledged": 3, "refused": refused, "left": 0, "committed": committed}));
        let others = ["orders", "other"].map(|topic| json!({"topic": topic, "partition": 0, "offset": 4}));
        let acked = ack(&broker, json!({"lease": first["lease"], "records": others})).await;
        assert_eq!(refusals(&acked), ["notLeased", "notLeased"]);
        let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
        assert_eq!((&group["state"], &group["lag"]), (&json!("Empty"), &json!(0)));
        broker.stop().await;
    });
}

#[test]
fn records_are_delivered_again_when_their_lease_expires_or_is_released() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 1, 0..3).await;
        // A lease lasts 30 s by default.
        let first = post_to_group(&broker, "poll", json!({"topics": ["orders"], "maxWaitMs": 20_000})).await;
        let leased = Stopwatch::start();
        assert_eq!(positions(&first), [(1, 0), (1, 1), (1, 2)]);
        let again = poll(&broker, json!({"maxWaitMs": 60_000})).await;
        leased.assert_ms(29_990..=30_100);
        assert_eq!(positions(&again), positions(&first));
        let late = broker.post("/api/v1/groups/g/ack", &json!({"lease": first["lease"]})).await;
        assert_eq!(status_and_code(&late), (409, "LEASE_EXPIRED".to_owned()));
        assert_eq!(refusals(&late.json().unwrap()), ["leaseExpired"; 3]);
        let one = json!([{"topic": "orders", "partition": 1, "offset": 0}]);
        let acked = ack(&broker, json!({"lease": again["lease"], "records": one, "release": true})).await;
        assert_eq!((&acked["acknowledged"], &acked["left"]), (&json!(1), &json!(2)));
        // From the third delivery on, a poll gets fewer records, so that one bad record does not
        // archive others.
        assert_eq!(positions(&poll(&broker, json!({})).await), [(1, 1)]);
        broker.stop().await;
    });
}

#[test]
fn releasing_or_extending_a_lease_finishes_no_record() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 0, 0..1).await;
        let lease = &poll(&broker, json!({})).await["lease"];
        let ambiguous = json!({"lease": lease, "reject": true, "release": true});
        assert_eq!(broker.post("/api/v1/groups/g/ack", &ambiguous).await.status, 400);
        assert_eq!(ack(&broker, json!({"lease": lease, "leaseMs": 60_000})).await["acknowledged"], 0);
        assert_eq!(ack(&broker, json!({"lease": lease, "release": true})).await["acknowledged"], 0);
        assert_eq!(positions(&poll(&broker, json!({})).await), [(0, 0)]);
    });
}

#[test]
fn a_lease_lasts_as_long_as_its_poll_requests() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 0, 0..1).await;
        poll(&broker, json!({"leaseMs": 1_000})).await;
        let leased = Stopwatch::start();
        assert_eq!(positions(&poll(&broker, json!({})).await), [(0, 0)]);
        leased.assert_ms(990..=1_100);
    });
}

#[test]
fn an_extended_lease_lasts_from_the_time_of_its_extension() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 0, 0..1).await;
        let first = poll(&broker, json!({"leaseMs": 1_000})).await;
        sleep_ms(900).await;
        ack(&broker, json!({"lease": first["lease"], "records": [], "leaseMs": 2_000})).await;
        let extended = Stopwatch::start();
        assert_eq!(positions(&poll(&broker, json!({})).await), [(0, 0)]);
        extended.assert_ms(1_990..=2_100);
    });
}

#[test]
fn a_poll_without_records_returns_after_its_wait_time() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        poll(&broker, json!({"maxWaitMs": 0})).await;
        let stopwatch = Stopwatch::start();
        assert_eq!(positions(&poll(&broker, json!({"maxWaitMs": 7_000})).await), []);
        stopwatch.assert_ms(7_000..=7_020);
    });
}

/// Starts two polls and writes one record, and then another one. Returns the records of both polls,
/// with the first response first.
async fn poll_twice_and_write(broker: &BrokerFixture) -> [Vec<(i64, i64)>; 2] {
    let start_poll = || poll(broker, json!({"maxWaitMs": 60_000}));
    let mut one = pin!(start_poll());
    let mut other = pin!(start_poll());
    let first_response = async {
        tokio::select! {
            first = &mut one => (first, other),
            first = &mut other => (first, one),
        }
    };
    let ((first, waiting), ()) = tokio::join!(first_response, write(broker, 0, 5..6));
    write(broker, 0, 6..7).await;
    [positions(&first), positions(&waiting.await)]
}

#[test]
fn a_new_record_is_delivered_to_one_of_two_waiting_polls() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        // The group starts at the end of the partition, so it skips the existing records.
        write(&broker, 0, 0..5).await;
        assert_eq!(positions(&poll(&broker, json!({"start": "latest", "maxWaitMs": 0})).await), []);
        assert_eq!(committed(&broker).await, 5);
        assert_eq!(poll_twice_and_write(&broker).await, [[(0, 5)], [(0, 6)]]);
        broker.stop().await;
    });
}

async fn scrape(broker: &BrokerFixture) -> String {
    let scraped = broker.get("/metrics").await;
    assert_eq!(scraped.status, 200);
    String::from_utf8(scraped.body.to_vec()).unwrap()
}

/// The value of a metric that must exist.
async fn metric(broker: &BrokerFixture, series: &str) -> u64 {
    let scraped = scrape(broker).await;
    let value = scraped.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("{series} is missing")).parse().unwrap()
}

/// Waits until this number of polls waits for records.
async fn wait_for_polls(broker: &BrokerFixture, polls: u64) {
    let what = format!("{polls} polls wait");
    eventually(&what, async || metric(broker, "dmq_group_polls_waiting").await == polls).await;
}

#[test]
fn each_record_goes_to_one_of_many_waiting_polls() {
    scenario(async |cluster| {
        const POLLS: i32 = 16;
        let broker = start(cluster).await;
        let mut waiting: FuturesUnordered<_> =
            (0..POLLS).map(|_| poll(&broker, json!({"maxWaitMs": 60_000, "leaseMs": 600_000}))).collect();
        // The polls start when `waiting` is polled for the first time.
        tokio::select! {
            polled = waiting.next() => panic!("a poll returned without records: {polled:?}"),
            () = wait_for_polls(&broker, 16) => {}
        }
        for n in 0..POLLS {
            let stopwatch = Stopwatch::start();
            let (polled, ()) = tokio::join!(waiting.next(), write(&broker, 0, n..n + 1));
            stopwatch.assert_ms(0..=20);
            assert_eq!(positions(&polled.unwrap()), [(0, i64::from(n))]);
        }
        drop(waiting);
        wait_for_polls(&broker, 0).await;
        broker.stop().await;
    });
}

#[test]
fn cancelled_polls_do_not_block_others() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        cancel_some_polls(&broker).await;
        broker.stop().await;
    });
}

async fn cancel_some_polls(broker: &BrokerFixture) {
    let start_poll = || poll(broker, json!({"maxWaitMs": 60_000, "leaseMs": 600_000}));
    {
        let mut first = pin!(start_poll());
        let mut second = pin!(start_poll());
        let mut third = pin!(start_poll());
        for (poll, count) in [(&mut first, 1), (&mut second, 2), (&mut third, 3)] {
            tokio::select! {
                polled = poll => panic!("a poll returned without records: {polled}"),
                () = wait_for_polls(broker, count) => {}
            }
        }
    }
    // All three are canceled: the one that was notified of records, and those behind it in the
    // queue.
    wait_for_polls(broker, 0).await;
    let (polled, ()) = tokio::join!(start_poll(), async {
        wait_for_polls(broker, 1).await;
        write(broker, 0, 0..1).await;
    });
    assert_eq!(positions(&polled), [(0, 0)]);

    // One poll waits behind another that is canceled. It takes the place of the canceled one, and
    // is also notified when a lease is released.
    let mut cancelled = Box::pin(start_poll());
    let mut remaining = pin!(start_poll());
    tokio::select! {
        polled = &mut cancelled => panic!("a poll returned without records: {polled}"),
        () = wait_for_polls(broker, 1) => {}
    }
    tokio::select! {
        polled = &mut remaining => panic!("a poll returned without records: {polled}"),
        () = wait_for_polls(broker, 2) => {}
    }
    drop(cancelled);
    let (polled, ()) = tokio::join!(remaining, async {
        wait_for_polls(broker, 1).await;
        ack(broker, json!({"lease": polled["lease"], "records": [], "release": true})).await;
    });
    assert_eq!(positions(&polled), [(0, 0)]);
}

/// Settings for a coordinator that waits for a follower before it responds.
const WAITS_FOR_FOLLOWER: &[&str] = &[
    "group.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=2",
];

const OFFSETS: &str = "__consumer_offsets";

async fn coordinator_responds(broker: &BrokerFixture) -> bool {
    scrape(broker).await.contains("\ndmq_consumer_groups ")
}

/// Adds broker 102 as a follower to the partition of the coordinator, and separates the two. Until
/// the network is healed, the coordinator cannot commit records.
async fn add_silent_follower(cluster: &SimCluster, broker: &BrokerFixture) {
    cluster.start_brokers(&[102], WAITS_FOR_FOLLOWER).await;
    reassign(cluster, OFFSETS, &[101, 102]).await;
    sleep_ms(PUSH_MS).await;
    cluster.partition(101, 102).await;
    assert!(coordinator_responds(broker).await);
}

/// Creates `__share_group_state` before there is a second broker, so that it has no other replica.
async fn create_share_states(broker: &BrokerFixture) {
    let first_poll = broker.post("/api/v1/groups/first/poll", &json!({"topics": ["orders"]})).await;
    assert_eq!(first_poll.status, 200);
}

/// Sends a poll request without reading the response.
async fn send_poll(broker: &BrokerFixture) -> Client {
    let body = json!({"topics": ["orders"], "leaseMs": 3_600_000, "maxWaitMs": 60_000}).to_string();
    let head =
        format!("POST /api/v1/groups/g/poll HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}", body.len());
    let mut connection = Client::at(&broker.rest_address()).await;
    connection.write_bytes(format!("{head}\r\n\r\n{body}").as_bytes()).await;
    connection
}

#[test]
fn a_poll_that_disconnects_while_the_group_starts_takes_no_records() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, WAITS_FOR_FOLLOWER).await;
        create_share_states(&broker).await;
        write(&broker, 0, 0..5).await;
        add_silent_follower(cluster, &broker).await;

        let mut connection = send_poll(&broker).await;
        eventually("the poll waits for the coordinator", async || !coordinator_responds(&broker).await).await;
        connection.stream.shutdown().await.unwrap();
        assert_eq!(connection.read_text().await, "");
        cluster.heal().await;
        eventually("the coordinator responds", async || coordinator_responds(&broker).await).await;
        assert_eq!(positions(&poll(&broker, json!({"maxWaitMs": 0})).await).len(), 5);
        broker.stop().await;
    });
}

#[test]
fn a_reset_with_unknown_result_is_not_retried() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, WAITS_FOR_FOLLOWER).await;
        write(&broker, 0, 0..5).await;
        commit(&broker, "orders", 0, 4).await;
        add_silent_follower(cluster, &broker).await;
        let shift = json!({"to": {"shift": -1}, "dryRun": false});
        let mut reset = Box::pin(broker.post("/api/v1/groups/g/offsets", &shift));
        tokio::select! {
            response = &mut reset => {
                panic!("the reset was committed without the follower: {:?}", status_and_code(&response))
            }
            () = eventually("the reset waits", async || !coordinator_responds(&broker).await) => {}
        }
        // Another broker may have become the coordinator by now.
        cluster.crash(1).await;
        assert_eq!(status_and_code(&reset.await), (504, "COMMIT_UNKNOWN".to_owned()));
    });
}

#[test]
fn a_reset_can_create_the_first_group_of_the_cluster() {
    scenario(async |cluster| {
        let broker = kafka::start(cluster, NO_REBALANCE_DELAY).await;
        write(&broker, 0, 0..5).await;
        let reset =
            json!({"to": {"offset": 3}, "topics": [{"topic": "orders", "partitions": [0]}], "dryRun": false});
        let response = broker.post("/api/v1/groups/g/offsets", &reset).await;
        let partitions = json!([{"topic": "orders", "partition": 0, "to": 3}]);
        let expected = json!({"groupId": "g", "dryRun": false, "partitions": partitions});
        assert_eq!(response.json::<Value>().unwrap(), expected);
        assert_eq!(committed(&broker).await, 3);
        broker.stop().await;
    });
}

#[test]
fn acknowledgements_survive_a_restart() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 0, 0..6).await;
        let first = poll(&broker, json!({"maxRecords": 2})).await;
        let second = poll(&broker, json!({"maxRecords": 2})).await;
        ack(&broker, json!({"lease": first["lease"]})).await;
        broker.stop().await;

        // No other consumer has received these records, so the reader can still acknowledge them.
        let broker = start(cluster).await;
        let late = ack(&broker, json!({"lease": second["lease"]})).await;
        assert_eq!(
            (&late["acknowledged"], &late["committed"][0]["offset"]),
            (&json!(2), &json!(4)),
            "{late}"
        );
        let again = poll(&broker, json!({})).await;
        assert_eq!(positions(&again), [(0, 4), (0, 5)]);
        // A reset ends all leases.
        let reset = json!({"to": {"offset": 1}, "dryRun": false});
        assert_eq!(broker.post("/api/v1/groups/g/offsets", &reset).await.status, 200);
        let late = broker.post("/api/v1/groups/g/ack", &json!({"lease": again["lease"]})).await;
        assert_eq!(status_and_code(&late), (409, "LEASE_EXPIRED".to_owned()));
        assert_eq!(refusals(&late.json().unwrap()), ["groupReset"; 2]);
        assert_eq!(positions(&poll(&broker, json!({"maxRecords": 1})).await), [(0, 1)]);
        broker.stop().await;
    });
}

#[test]
fn invalid_group_requests_are_refused() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 0, 0..1).await;
        let invalid = (400, "INVALID_REQUEST".to_owned());
        for options in [
            json!({"topics": []}),
            json!({"topics": vec!["orders"; 101]}),
            json!({"maxRecords": 0}),
            json!({"maxRecords": 1_001}),
            json!({"maxWaitMs": 60_001}),
            json!({"leaseMs": 99}),
            json!({"leaseMs": 43_200_001}),
            json!({"lease": "x"}),
        ] {
            assert_eq!(status_and_code(&try_poll(&broker, options.clone()).await), invalid, "{options}");
        }
        let unknown = try_poll(&broker, json!({"topics": ["none"]})).await;
        assert_eq!(status_and_code(&unknown), (404, "UNKNOWN_TOPIC".to_owned()));
        let lease = uuid::Uuid::nil();
        for (request, expected) in [
            (json!({}), invalid.clone()),
            (json!({"lease": "mine"}), invalid.clone()),
            (json!({"lease": lease, "release": true, "leaseMs": 1_000}), invalid.clone()),
            (json!({"lease": lease, "leaseMs": 1}), invalid.clone()),
            (json!({"lease": lease, "error": "no disk space"}), invalid.clone()),
            (json!({"lease": lease}), (409, "LEASE_EXPIRED".to_owned())),
        ] {
            assert_eq!(
                status_and_code(&broker.post("/api/v1/groups/g/ack", &request).await),
                expected,
                "{request}"
            );
        }

        for path in ["groups?prefix=g", "groups/g?consistency=linearizable"] {
            let refused = broker.get(&format!("/api/v1/{path}")).await;
            assert_eq!(status_and_code(&refused), (400, "INVALID_PARAMETER".to_owned()), "{path}");
        }
        let refused = broker.post("/api/v1/groups/g/offsets?dryRun=false", &json!({"to": "earliest"})).await;
        assert_eq!(status_and_code(&refused), (400, "INVALID_PARAMETER".to_owned()));

        // A group that has members cannot be polled.
        let mut client = Client::new(&broker).await;
        let protocol = JoinGroupRequestProtocol { name: "range".into(), ..Default::default() };
        let join = JoinGroupRequest {
            group_id: "g".into(),
            session_timeout_ms: 30_000,
            rebalance_timeout_ms: 30_000,
            protocol_type: "consumer".into(),
            protocols: vec![protocol],
            ..JoinGroupRequest::default()
        };
        let joined = client.call(3, &join).await;
        assert_eq!(joined.error_code, ErrorCode::NONE);
        let refused = try_poll(&broker, json!({})).await;
        assert_eq!(status_and_code(&refused), (409, "GROUP_NOT_EMPTY".to_owned()));
        let members = vec![MemberIdentity { member_id: joined.member_id, ..Default::default() }];
        client
            .call(4, &LeaveGroupRequest { group_id: "g".into(), members, ..LeaveGroupRequest::default() })
            .await;

        // If the committed offset is outside the log, the group has to be reset explicitly.
        commit(&broker, "orders", 0, 99).await;
        let refused = try_poll(&broker, json!({})).await;
        assert_eq!(status_and_code(&refused), (416, "OFFSET_OUT_OF_RANGE".to_owned()));
        let problem: Value = refused.json().unwrap();
        assert_eq!((&problem["value"], &problem["logEndOffset"]), (&json!(99), &json!(1)));
        let reset = json!({"to": "earliest", "dryRun": false});
        assert_eq!(broker.post("/api/v1/groups/g/offsets", &reset).await.status, 200);
        assert_eq!(positions(&poll(&broker, json!({})).await), [(0, 0)]);

        // From now on, it is a share group.
        let commit = broker.call(8, &commit_request("g", "orders", 0, 0)).await;
        assert_eq!(commit.topics[0].partitions[0].error_code, ErrorCode::ILLEGAL_GENERATION);
        broker.stop().await;
    });
}

#[test]
fn a_consumer_group_continues_as_a_share_group() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, 0, 0..5).await;
        write(&broker, 1, 0..2).await;
        commit(&broker, "orders", 0, 3).await;
        // A partition without a committed offset starts as the poll requests.
        assert_eq!(positions(&poll(&broker, json!({"start": "latest"})).await), [(0, 3), (0, 4)]);
        broker.stop().await;
    });
}

/// Commits an offset of a partition from outside the group.
async fn commit(broker: &BrokerFixture, topic: &str, partition: i32, offset: i64) {
    let commit = commit_request("g", topic, partition, offset);
    let committed = broker.call(8, &commit).await.topics[0].partitions[0].error_code;
    assert_eq!(committed, ErrorCode::NONE);
}

fn commit_request(
    group: &str,
    topic: &str,
    partition_index: i32,
    committed_offset: i64,
) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition { partition_index, committed_offset, ..Default::default() };
    let topic =
        OffsetCommitRequestTopic { name: topic.into(), partitions: vec![partition], ..Default::default() };
    OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    }
}

#[test]
fn an_unreachable_partition_does_not_block_others() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        create_share_states(&broker).await;
        cluster.start_brokers(&[102], &[]).await;
        create_topic(cluster, "unreachable", 1, &[102]).await;
        cluster.partition(101, 102).await;
        eventually("the broker knows its leader", async || {
            broker.get("/api/v1/topics/unreachable/partitions/0/records").await.status == 503
        })
        .await;
        write(&broker, 0, 0..5).await;
        let both = |max_wait_ms: i64| json!({"topics": ["unreachable", "orders"], "maxWaitMs": max_wait_ms});
        let first = poll(&broker, both(20_000)).await;
        assert_eq!(positions(&first).len(), 5);
        ack(&broker, json!({"lease": first["lease"]})).await;
        // A poll without records returns the reason.
        let unreachable = (503, "LEADER_UNREACHABLE".to_owned());
        assert_eq!(status_and_code(&try_poll(&broker, both(0)).await), unreachable);
        let (waited, ()) = tokio::join!(poll(&broker, both(60_000)), write(&broker, 0, 5..6));
        assert_eq!(positions(&waited), [(0, 5)]);

        // The metrics contain the lag of the other partitions, for each type of group.
        for (topic, offset) in [("unreachable", 7), ("orders", 2)] {
            broker.call(8, &commit_request("h", topic, 0, offset)).await;
        }
        let lags = [("g", 1), ("h", 4)].map(|(group, lag)| {
            format!(
                "kafka_consumergroup_lag{{consumergroup=\"{group}\",topic=\"orders\",partition=\"0\"}} {lag}"
            )
        });
        eventually("the metrics contain the lag", async || {
            let scraped = scrape(&broker).await;
            lags.iter().all(|lag| scraped.lines().any(|line| line == lag))
        })
        .await;
        broker.stop().await;
    });
}

#[test]
fn offsets_beyond_the_end_of_the_log_are_reported_unchanged() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        for partition in 0..2 {
            commit(&broker, "orders", partition, i64::MAX).await;
        }
        let scraped = scrape(&broker).await;
        let labels = "consumergroup=\"g\",topic=\"orders\"";
        let sum = format!("kafka_consumergroup_current_offset_sum{{{labels}}} {}", i64::MAX);
        assert!(scraped.lines().any(|line| line == sum), "{scraped}");
        assert_eq!(
            status_and_code(&try_poll(&broker, json!({})).await),
            (416, "OFFSET_OUT_OF_RANGE".to_owned())
        );
        let reset = broker.post("/api/v1/groups/g/offsets", &json!({"to": {"shift": -3}})).await;
        assert_eq!(reset.json::<Value>().unwrap()["partitions"][0]["change"], -i64::MAX);
        broker.stop().await;
    });
}

#[test]
fn a_damaged_log_of_share_group_states_is_reported() {
    scenario(async |cluster| {
        let one_partition = ["share.coordinator.state.topic.num.partitions=1"];
        let config = [NO_REBALANCE_DELAY, &one_partition].concat();
        let broker = start_coordinator(cluster, &config).await;
        write(&broker, 0, 0..5).await;
        let polled = poll(&broker, json!({})).await;
        assert_eq!(ack(&broker, json!({"lease": polled["lease"]})).await["acknowledged"], 5);
        broker.stop().await;
        damage_log(cluster, "__share_group_state-0").await;

        let broker = start_with_orders(cluster, &config).await;
        let detail = load_error(&broker, "share-groups").await;
        assert!(
            detail.contains("; 1 cannot be loaded, for example 0: ") && detail.contains("damaged"),
            "{detail}"
        );
        broker.stop().await;
    });
}

#[test]
fn a_slow_worker_is_compared_with_the_producers() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        create_share_states(&broker).await;
        // The coordinator has to ask another broker about the worker.
        cluster.start_brokers(&[102], &[]).await;
        create_topic(cluster, "images", 1, &[102]).await;
        sleep_ms(PUSH_MS).await;
        let explain = async || {
            let group: Value = broker.get("/api/v1/groups/g?explain").await.json().unwrap();
            assert!(!group["explanation"].to_string().contains("delete"), "{group}");
            group["explanation"]["text"].as_str().unwrap().to_owned()
        };
        let records = json!({"records": vec![json!({"value": "x"}); 240]});
        let work = async || {
            assert!(broker.post("/api/v1/topics/images/records", &records).await.status.is_success());
            let polled = poll(&broker, json!({"topics": ["images"], "maxRecords": 72})).await;
            ack(&broker, json!({"lease": polled["lease"]})).await;
        };
        for _ in 0..15 {
            work().await;
            sleep_ms(12_100).await;
        }
        work().await;
        let text = explain().await;
        assert!(
            text.ends_with("; 1 REST worker finishes 6 records/s; producers write 20/s. Add workers"),
            "{text}"
        );
        sleep_ms(61_000).await;
        let text = explain().await;
        assert!(text.ends_with(" because no worker has polled it in the last minute"), "{text}");
    });
}
