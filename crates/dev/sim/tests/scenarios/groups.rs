//! Classic consumer groups as Kafka clients see them, also after a restart of the coordinator.

use bytes::Bytes;
use http_api::elections::ElectLeadersRequest;
use kafka_wire::{
    ErrorCode, Records,
    messages::{
        ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, DescribeGroupsRequest, FindCoordinatorRequest,
        HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, ListGroupsRequest,
        OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, ProduceRequest,
        StreamsGroupHeartbeatRequest, SyncGroupRequest,
        join_group::JoinGroupRequestProtocol,
        leave_group::MemberIdentity,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
        offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic},
        offset_fetch::{OffsetFetchRequestGroup, OffsetFetchResponsePartitions},
        produce::{PartitionProduceData, TopicProduceData},
        streams_group_heartbeat::{Subtopology, Topology},
        sync_group::SyncGroupRequestAssignment,
    },
};
use metadata_client::api;
use serde_json::{Value, json};
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    groups::{NO_REBALANCE_DELAY, damage_log, load_error, start_coordinator},
    kafka::Client,
    metadata::{create_topic, id_of_topic, reassign},
};

impl Client {
    /// Sends a join request for the group `g`. A new member first requests its id. Returns the
    /// member id without waiting for the response to the join request.
    pub(crate) async fn start_join(&mut self, member_id: &str) -> String {
        let mut request = join(member_id);
        if member_id.is_empty() {
            let first = self.call(9, &request).await;
            assert_eq!(first.error_code, ErrorCode::MEMBER_ID_REQUIRED);
            request.member_id = first.member_id;
        }
        self.send(7, 9, &request).await;
        request.member_id
    }

    pub(crate) async fn finish_join(&mut self) -> JoinGroupResponse {
        let response = self.receive::<JoinGroupRequest>(9).await.1;
        assert_eq!(response.error_code, ErrorCode::NONE);
        response
    }

    pub(crate) async fn commit(&mut self, version: i16, commit: &OffsetCommitRequest) -> ErrorCode {
        self.call(version, commit).await.topics[0].partitions[0].error_code
    }

    async fn offset(&mut self, group: &str) -> OffsetFetchResponsePartitions {
        let group = OffsetFetchRequestGroup { group_id: group.into(), topics: None, ..Default::default() };
        let request = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
        let response = self.call(9, &request).await;
        let group = &response.groups[0];
        assert_eq!(group.error_code, ErrorCode::NONE);
        group
            .topics
            .first()
            .map(|topic| topic.partitions[0].clone())
            .unwrap_or_else(|| OffsetFetchResponsePartitions { committed_offset: -1, ..Default::default() })
    }
}

pub(crate) fn join(member_id: &str) -> JoinGroupRequest {
    let protocol = JoinGroupRequestProtocol { name: "range".into(), metadata: Bytes::from_static(b"mine") };
    JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        member_id: member_id.into(),
        protocol_type: "consumer".into(),
        protocols: vec![protocol],
        ..JoinGroupRequest::default()
    }
}

pub(crate) fn sync(joined: &JoinGroupResponse, shares: &[(&str, &'static str)]) -> SyncGroupRequest {
    let share = |(member, share): &(&str, &'static str)| SyncGroupRequestAssignment {
        member_id: (*member).into(),
        assignment: Bytes::from_static(share.as_bytes()),
    };
    SyncGroupRequest {
        group_id: "g".into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        protocol_type: Some("consumer".into()),
        protocol_name: Some("range".into()),
        assignments: shares.iter().map(share).collect(),
        ..SyncGroupRequest::default()
    }
}

pub(crate) fn heartbeat(joined: &JoinGroupResponse) -> HeartbeatRequest {
    HeartbeatRequest {
        group_id: "g".into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        ..HeartbeatRequest::default()
    }
}

/// A commit of an offset in partition 0 of `orders`. Without a member, the commit comes from
/// outside the group.
pub(crate) fn commit(group: &str, offset: i64, member: Option<&JoinGroupResponse>) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition {
        partition_index: 0,
        committed_offset: offset,
        committed_leader_epoch: 3,
        committed_metadata: Some("note".into()),
    };
    let topic =
        OffsetCommitRequestTopic { name: "orders".into(), partitions: vec![partition], ..Default::default() };
    OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: member.map_or(-1, |member| member.generation_id),
        member_id: member.map(|member| member.member_id.clone()).unwrap_or_default(),
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    }
}

async fn start(cluster: &SimCluster) -> BrokerFixture {
    start_coordinator(cluster, NO_REBALANCE_DELAY).await
}

#[test]
fn members_join_get_assignments_commit_and_leave() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut first = Client::new(&broker).await;
        let mut second = Client::new(&broker).await;

        // The first member becomes the leader of the group immediately.
        let first_id = first.start_join("").await;
        let joined = first.finish_join().await;
        assert_eq!((joined.leader.as_str(), joined.generation_id), (first_id.as_str(), 1));
        let synced = first.call(5, &sync(&joined, &[(&first_id, "all")])).await;
        assert_eq!((synced.error_code, &synced.assignment[..]), (ErrorCode::NONE, &b"all"[..]));
        assert_eq!(first.call(4, &heartbeat(&joined)).await.error_code, ErrorCode::NONE);
        assert_eq!(first.commit(8, &commit("g", 5, Some(&joined))).await, ErrorCode::NONE);

        // When a second member joins, the first one is notified in its next heartbeat response and
        // joins again.
        let second_id = second.start_join("").await;
        eventually("the group rebalances", async || {
            first.call(4, &heartbeat(&joined)).await.error_code == ErrorCode::REBALANCE_IN_PROGRESS
        })
        .await;
        first.start_join(&first_id).await;
        let leader = first.finish_join().await;
        let follower = second.finish_join().await;
        assert_eq!((leader.members.len(), follower.members.len()), (2, 0));
        assert_eq!((leader.generation_id, follower.generation_id), (2, 2));
        second.send(7, 5, &sync(&follower, &[])).await;
        let synced = first.call(5, &sync(&leader, &[(&first_id, "one"), (&second_id, "two")])).await;
        assert_eq!(&synced.assignment[..], b"one");
        assert_eq!(&second.receive::<SyncGroupRequest>(5).await.1.assignment[..], b"two");

        // The previous generation is over.
        assert_eq!(first.commit(8, &commit("g", 6, Some(&joined))).await, ErrorCode::ILLEGAL_GENERATION);
        assert_eq!(first.commit(8, &commit("g", 7, Some(&leader))).await, ErrorCode::NONE);
        let offset = first.offset("g").await;
        let committed = (offset.committed_offset, offset.committed_leader_epoch, offset.metadata.as_deref());
        assert_eq!(committed, (7, 3, Some("note")));

        let listed = first.call(5, &ListGroupsRequest::default()).await.groups;
        let groups: Vec<_> =
            listed.iter().map(|group| (group.group_id.as_str(), group.group_state.as_str())).collect();
        assert_eq!(groups, [("g", "Stable")]);
        let describe = DescribeGroupsRequest { groups: vec!["g".into()], ..Default::default() };
        let described = first.call(6, &describe).await.groups.remove(0);
        assert_eq!((described.members.len(), described.protocol_data.as_str()), (2, "range"));
        assert_eq!(described.members[0].client_host, format!("/{}", cluster.client_address()));

        // A group can be deleted only after both members have left.
        let delete = DeleteGroupsRequest { groups_names: vec!["g".into()] };
        assert_eq!(first.call(2, &delete).await.results[0].error_code, ErrorCode::NON_EMPTY_GROUP);
        let refused = first.call(3, &delete).await.results.remove(0);
        assert_eq!((refused.error_code, refused.error_message), (ErrorCode::NON_EMPTY_GROUP, None));
        let leaving = |member_id: &str| MemberIdentity { member_id: member_id.into(), ..Default::default() };
        let members = vec![leaving(&first_id), leaving(&second_id), leaving("missing")];
        let leave = LeaveGroupRequest { group_id: "g".into(), members, ..LeaveGroupRequest::default() };
        let codes: Vec<_> =
            first.call(5, &leave).await.members.iter().map(|member| member.error_code).collect();
        assert_eq!(codes, [ErrorCode::NONE, ErrorCode::NONE, ErrorCode::UNKNOWN_MEMBER_ID]);
        assert_eq!(first.call(2, &delete).await.results[0].error_code, ErrorCode::NONE);
        assert_eq!(first.offset("g").await.committed_offset, -1);
        assert_eq!(first.call(6, &describe).await.groups[0].error_code, ErrorCode::GROUP_ID_NOT_FOUND);
        broker.stop().await;
    });
}

/// Joins the empty group `g` as its only member, and completes the rebalance.
async fn join_alone(client: &mut Client, request: JoinGroupRequest) -> JoinGroupResponse {
    let member_id = client.call(9, &request).await.member_id;
    let joined = client.call(9, &JoinGroupRequest { member_id, ..request }).await;
    let synced = client.call(5, &sync(&joined, &[(&joined.member_id, "all")])).await;
    assert_eq!(synced.error_code, ErrorCode::NONE);
    joined
}

async fn count_members(broker: &BrokerFixture) -> usize {
    let describe = DescribeGroupsRequest { groups: vec!["g".into()], ..Default::default() };
    broker.call(5, &describe).await.groups[0].members.len()
}

#[test]
fn the_first_rebalance_waits_3_s_for_more_members() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, &["offsets.topic.num.partitions=1"]).await;
        let mut client = Client::new(&broker).await;
        client.start_join("").await;
        let stopwatch = Stopwatch::start();
        assert_eq!(client.finish_join().await.generation_id, 1);
        stopwatch.assert_ms(3_000..=3_100);
    });
}

#[test]
fn a_member_is_removed_one_session_timeout_after_its_last_heartbeat() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut client = Client::new(&broker).await;
        let joined = join_alone(&mut client, join("")).await;
        sleep_ms(9_900).await;
        assert_eq!(client.call(4, &heartbeat(&joined)).await.error_code, ErrorCode::NONE);
        let silent = Stopwatch::start();
        for (ms, members) in [(9_900, 1), (10_100, 0)] {
            silent.sleep_until_ms(ms).await;
            assert_eq!(count_members(&broker).await, members, "after {ms} ms");
        }
        assert_eq!(client.call(4, &heartbeat(&joined)).await.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    });
}

#[test]
fn a_member_that_does_not_join_again_is_removed_after_the_rebalance_timeout() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut first = Client::new(&broker).await;
        join_alone(&mut first, JoinGroupRequest { session_timeout_ms: 60_000, ..join("") }).await;
        let mut second = Client::new(&broker).await;
        let id = second.start_join("").await;
        let stopwatch = Stopwatch::start();
        let joined = second.finish_join().await;
        stopwatch.assert_ms(10_000..=10_100);
        assert_eq!((joined.leader, joined.members.len()), (id, 1));
    });
}

#[test]
fn a_restarted_coordinator_gives_members_a_full_session_timeout() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        join_alone(&mut Client::new(&broker).await, join("")).await;
        sleep_ms(9_000).await;
        cluster.restart(101).await;
        let restarted = Stopwatch::start();
        for (ms, members) in [(9_900, 1), (10_100, 0)] {
            restarted.sleep_until_ms(ms).await;
            assert_eq!(count_members(&broker).await, members, "after {ms} ms");
        }
    });
}

#[test]
fn offsets_of_a_group_without_members_expire() {
    scenario(async |cluster| {
        let retention = ["offsets.retention.minutes=1", "offsets.retention.check.interval.ms=1000"];
        let broker = start_coordinator(cluster, &[NO_REBALANCE_DELAY, &retention].concat()).await;
        let mut client = Client::new(&broker).await;
        assert_eq!(client.commit(8, &commit("g", 5, None)).await, ErrorCode::NONE);
        let committed = Stopwatch::start();
        for (ms, offset) in [(59_900, 5), (61_100, -1)] {
            committed.sleep_until_ms(ms).await;
            assert_eq!(client.offset("g").await.committed_offset, offset, "after {ms} ms");
        }
    });
}

#[test]
fn a_failover_does_not_restart_the_retention_of_unused_groups() {
    scenario(async |cluster| {
        let retention = ["offsets.retention.minutes=1", "offsets.retention.check.interval.ms=1000"];
        let broker = start_coordinator(cluster, &[NO_REBALANCE_DELAY, &retention].concat()).await;
        let mut client = Client::new(&broker).await;
        for group in ["consumer", "streams"] {
            assert_eq!(client.commit(8, &commit(group, 5, None)).await, ErrorCode::NONE);
        }
        sleep_ms(10_000).await;
        let used = Stopwatch::start();
        let mut consumer = ConsumerGroupHeartbeatRequest {
            group_id: "consumer".into(),
            member_id: "m".into(),
            rebalance_timeout_ms: 30_000,
            subscribed_topic_names: Some(vec!["orders".into()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        let source_topics = vec!["orders".to_owned()];
        let subtopology = Subtopology { subtopology_id: "0".into(), source_topics, ..Default::default() };
        let mut streams = StreamsGroupHeartbeatRequest {
            group_id: "streams".into(),
            member_id: "m".into(),
            process_id: Some("p".into()),
            rebalance_timeout_ms: 30_000,
            topology: Some(Topology { subtopologies: vec![subtopology], ..Default::default() }),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..Default::default()
        };
        for epoch in [0, -1] {
            (consumer.member_epoch, streams.member_epoch) = (epoch, epoch);
            assert_eq!(client.call(1, &consumer).await.error_code, ErrorCode::NONE);
            assert_eq!(client.call(0, &streams).await.error_code, ErrorCode::NONE);
            streams.topology = None;
        }
        let poll = json!({"topics": ["orders"], "maxWaitMs": 0});
        assert_eq!(broker.post("/api/v1/groups/share/poll", &poll).await.status, 200);

        used.sleep_until_ms(30_000).await;
        cluster.restart(101).await;
        for (ms, status) in [(58_000, 200), (65_000, 404)] {
            used.sleep_until_ms(ms).await;
            for group in ["consumer", "streams", "share"] {
                let found = broker.get(&format!("/api/v1/groups/{group}")).await;
                assert_eq!(found.status, status, "{group} after {ms} ms");
            }
        }
    });
}

#[test]
fn groups_and_offsets_survive_a_restart() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut client = Client::new(&broker).await;
        let id = client.start_join("").await;
        let joined = client.finish_join().await;
        client.call(5, &sync(&joined, &[(&id, "all")])).await;
        for offset in 0..200 {
            client.send(7, 8, &commit("g", offset, Some(&joined))).await;
        }
        for _ in 0..200 {
            let committed = client.receive::<OffsetCommitRequest>(8).await.1;
            assert_eq!(committed.topics[0].partitions[0].error_code, ErrorCode::NONE);
        }
        assert_eq!(client.commit(2, &commit("h", 77, None)).await, ErrorCode::NONE);
        broker.stop().await;

        let broker = start(cluster).await;
        let mut client = Client::new(&broker).await;
        assert_eq!(client.offset("g").await.committed_offset, 199);
        assert_eq!(client.offset("h").await.committed_offset, 77);
        // The member is still in its generation and continues.
        assert_eq!(client.call(4, &heartbeat(&joined)).await.error_code, ErrorCode::NONE);
        assert_eq!(client.commit(8, &commit("g", 300, Some(&joined))).await, ErrorCode::NONE);
        let again = client.call(5, &sync(&joined, &[])).await;
        assert_eq!(&again.assignment[..], b"all");

        // Offsets of topics that no member subscribes to can be deleted.
        let partitions = vec![OffsetDeleteRequestPartition { partition_index: 0 }];
        let topics = vec![OffsetDeleteRequestTopic { name: "orders".into(), partitions }];
        let delete = OffsetDeleteRequest { group_id: "h".into(), topics };
        assert_eq!(client.call(0, &delete).await.topics[0].partitions[0].error_code, ErrorCode::NONE);
        assert_eq!(client.offset("h").await.committed_offset, -1);
        broker.stop().await;
    });
}

#[test]
fn unknown_groups_and_topics_have_no_offsets() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut client = Client::new(&broker).await;
        assert_eq!(client.offset("missing").await.committed_offset, -1);
        let mut unknown = commit("g", 1, None);
        unknown.topics[0].name = "none".into();
        assert_eq!(client.commit(8, &unknown).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        assert_eq!(client.commit(10, &unknown).await, ErrorCode::UNKNOWN_TOPIC_ID);
        let mut known = commit("g", 4, None);
        known.topics[0].topic_id = id_of_topic(cluster, "orders").await;
        assert_eq!(client.commit(10, &known).await, ErrorCode::NONE);
        assert_eq!(client.offset("g").await.committed_offset, 4);

        // Offsets of unknown partitions cannot be deleted, and a member cannot leave an unknown
        // group.
        let partitions = [0, 9].map(|partition_index| OffsetDeleteRequestPartition { partition_index });
        let topics = vec![OffsetDeleteRequestTopic { name: "orders".into(), partitions: partitions.into() }];
        let deleted = client.call(0, &OffsetDeleteRequest { group_id: "g".into(), topics }).await;
        let mut codes: Vec<_> =
            deleted.topics[0].partitions.iter().map(|it| (it.partition_index, it.error_code)).collect();
        codes.sort_unstable_by_key(|(index, _)| *index);
        assert_eq!(codes, [(0, ErrorCode::NONE), (9, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)]);
        let members = vec![MemberIdentity { member_id: "m".into(), ..MemberIdentity::default() }];
        let leave = LeaveGroupRequest { group_id: "missing".into(), members, ..LeaveGroupRequest::default() };
        let left = client.call(5, &leave).await;
        assert_eq!(
            (left.error_code, left.members[0].error_code),
            (ErrorCode::NONE, ErrorCode::UNKNOWN_MEMBER_ID)
        );

        // Only the coordinator writes to the offsets topic.
        let data =
            PartitionProduceData { index: 0, records: Records::Bytes(Bytes::from_static(b"anything")) };
        let topic = TopicProduceData {
            name: "__consumer_offsets".into(),
            partition_data: vec![data],
            ..TopicProduceData::default()
        };
        let produce =
            ProduceRequest { acks: -1, timeout_ms: 1_000, topic_data: vec![topic], ..Default::default() };
        let refused = client.call(9, &produce).await;
        assert_eq!(
            refused.responses[0].partition_responses[0].error_code,
            ErrorCode::INVALID_TOPIC_EXCEPTION
        );
        broker.stop().await;
    });
}

/// Each result has the position of its partition in the request.
#[test]
fn commits_for_unknown_partitions_are_refused() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut client = Client::new(&broker).await;
        let mut request = commit("g", 6, None);
        let at = |index| OffsetCommitRequestPartition {
            partition_index: index,
            ..request.topics[0].partitions[0].clone()
        };
        let mut long_metadata = at(1);
        long_metadata.committed_metadata = Some("x".repeat(5_000));
        request.topics = vec![
            OffsetCommitRequestTopic { name: "none".into(), ..Default::default() },
            OffsetCommitRequestTopic {
                name: "orders".into(),
                partitions: vec![at(2), at(0), at(-1), long_metadata, at(i32::MAX)],
                ..Default::default()
            },
        ];
        let topics = client.call(8, &request).await.topics;
        let codes: Vec<_> = topics[1]
            .partitions
            .iter()
            .map(|partition| (partition.partition_index, partition.error_code))
            .collect();
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        assert_eq!(
            codes,
            [
                (2, unknown),
                (0, ErrorCode::NONE),
                (-1, unknown),
                (1, ErrorCode::OFFSET_METADATA_TOO_LARGE),
                (i32::MAX, unknown)
            ]
        );
        assert_eq!((topics[0].name.as_str(), topics[0].partitions.len()), ("none", 0));
        assert_eq!(client.offset("g").await.committed_offset, 6);
        broker.stop().await;
    });
}

#[test]
fn waiting_members_get_a_response_when_the_coordinator_shuts_down() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut first = Client::new(&broker).await;
        let mut second = Client::new(&broker).await;
        let id = first.start_join("").await;
        let joined = first.finish_join().await;
        first.call(5, &sync(&joined, &[(&id, "all")])).await;
        second.start_join("").await;
        eventually("the group rebalances", async || {
            first.call(4, &heartbeat(&joined)).await.error_code == ErrorCode::REBALANCE_IN_PROGRESS
        })
        .await;
        broker.stop().await;
        assert_eq!(second.receive::<JoinGroupRequest>(9).await.1.error_code, ErrorCode::NOT_COORDINATOR);
    });
}

/// The log of the group's partition is damaged, and no other replica exists. The coordinator must
/// not report that the group has no offsets. All APIs report the error.
#[test]
fn a_damaged_offsets_log_is_not_treated_as_empty() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        assert_eq!(Client::new(&broker).await.commit(8, &commit("g", 5, None)).await, ErrorCode::NONE);
        broker.stop().await;
        let partition = coordinator::partition_of("g", 3);
        damage_log(cluster, &format!("__consumer_offsets-{partition}")).await;

        let broker = BrokerFixture::start(cluster, NO_REBALANCE_DELAY).await;
        let detail = load_error(&broker, "groups").await;
        assert!(
            detail.contains(&format!("; 1 cannot be loaded, for example {partition}: "))
                && detail.contains("damaged"),
            "{detail}"
        );
        let group = OffsetFetchRequestGroup { group_id: "g".into(), topics: None, ..Default::default() };
        let fetch = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
        let fetched = broker.call(9, &fetch).await;
        assert_eq!(fetched.groups[0].error_code, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        let response = broker.get("/api/v1/groups/g").await;
        let detail = response.json::<Value>().unwrap()["detail"].as_str().unwrap().to_owned();
        assert!(
            response.status == 503 && detail.contains("cannot be loaded") && detail.contains("damaged"),
            "{detail}"
        );
        let scraped = String::from_utf8(broker.get("/metrics").await.body.to_vec()).unwrap();
        let failed = "kafka_server_group_coordinator_metrics_num_partitions{state=\"failed\"} 1";
        assert!(scraped.lines().any(|line| line == failed), "{scraped}");
    });
}

/// Each read finds only the next damaged batch, so the load must not pause longer and longer.
#[test]
fn a_coordinator_loads_a_log_with_many_damaged_segments_within_seconds() {
    scenario(async |cluster| {
        let set = [
            "offsets.topic.num.partitions=1",
            "offsets.topic.segment.bytes=14",
            "log.cleaner.backoff.ms=600000",
        ];
        cluster.start_brokers(&[101, 102, 103], &set).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        let mut client = Client::at(&cluster.kafka_address(101)).await;
        let find = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
        eventually("the group has a coordinator", async || {
            client.call(6, &find).await.coordinators[0].node_id > 0
        })
        .await;
        let partition = async || cluster.call(api::topic("__consumer_offsets")).await.partitions.remove(0);
        let leader = u16::try_from(partition().await.replicas[0].0).unwrap();
        let commit_at_leader = async |offset| {
            let mut client = Client::at(&cluster.kafka_address(leader)).await;
            let request = commit("g", offset, None);
            eventually("the offset is committed", async || client.commit(8, &request).await.is_none()).await;
        };
        for offset in 0..20 {
            commit_at_leader(offset).await;
        }
        cluster.stop(leader).await;
        for base in 1..13 {
            cluster.damage_log(leader, &format!("__consumer_offsets-0/{base:020}.log"), 70).await;
        }
        cluster.start(leader).await;
        eventually("all replicas are in sync", async || partition().await.isr.len() == 3).await;
        cluster.call(api::elect_leaders(&ElectLeadersRequest::default())).await;
        let elected = Stopwatch::start();
        commit_at_leader(20).await;
        elected.assert_ms(0..=2_000);
    });
}

/// The metrics have the names of kafka_exporter, so that its dashboards work.
async fn check_group_metrics(broker: &BrokerFixture) {
    let labels = "consumergroup=\"g\",topic=\"orders\"";
    let seconds = format!("dmq_consumer_group_lag_seconds{{{labels}}} ");
    let mut scraped = String::new();
    eventually("the metrics contain the lag in seconds", async || {
        scraped = String::from_utf8(broker.get("/metrics").await.body.to_vec()).unwrap();
        scraped.contains(&seconds)
    })
    .await;
    for line in [
        "kafka_consumergroup_members{consumergroup=\"g\"} 1",
        &format!("kafka_consumergroup_current_offset{{{labels},partition=\"0\"}} 4"),
        &format!("kafka_consumergroup_lag{{{labels},partition=\"0\"}} 6"),
        &format!("kafka_consumergroup_lag_sum{{{labels}}} 6"),
        &format!("kafka_consumergroup_current_offset_sum{{{labels}}} 4"),
        "kafka_topic_partitions{topic=\"orders\"} 2",
        "kafka_topic_partition_current_offset{topic=\"orders\",partition=\"0\"} 10",
        "dmq_consumer_groups 1",
    ] {
        assert!(scraped.lines().any(|metric| metric == line), "`{line}` is missing in\n{scraped}");
    }
    let seconds = scraped.lines().find_map(|line| line.strip_prefix(&seconds)?.parse::<f64>().ok());
    assert!(seconds.unwrap() > 1_000.0);
    assert!(scraped.contains("kafka_broker_info{id=\"101\",address=\"10.0.0.101:"));
}

#[test]
fn a_waiting_coordinator_does_not_hide_the_metrics_of_others() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let group_in = |partition| {
            let mut ids = (0..).map(|number| format!("group-{number}"));
            ids.find(|id| coordinator::partition_of(id, 3) == partition).unwrap()
        };
        let waiting = group_in(0);
        let other = group_in(1);
        let mut client = Client::new(&broker).await;
        for group in [&waiting, &other] {
            assert_eq!(client.commit(8, &commit(group, 4, None)).await, ErrorCode::NONE);
        }
        let scrape = async || String::from_utf8(broker.get("/metrics").await.body.to_vec()).unwrap();
        let members = |group: &str| format!("kafka_consumergroup_members{{consumergroup=\"{group}\"}} 0\n");
        let count = "\ndmq_consumer_groups 2\n";
        eventually("the metrics contain both groups", async || {
            let metrics = scrape().await;
            metrics.contains(count)
                && metrics.contains(&members(&waiting))
                && metrics.contains(&members(&other))
        })
        .await;

        // The partition of the first group gets a follower that stops fetching.
        cluster.start_brokers(&[102], &[]).await;
        reassign(cluster, "__consumer_offsets", &[101, 102]).await;
        cluster.partition(101, 102).await;
        let mut metrics = String::new();
        eventually("the coordinator waits for the follower", async || {
            Client::new(&broker).await.send(7, 8, &commit(&waiting, 5, None)).await;
            metrics = scrape().await;
            !metrics.contains(&members(&waiting))
        })
        .await;
        assert!(metrics.contains(&members(&other)), "{metrics}");
        assert!(!metrics.contains("\ndmq_consumer_groups "), "the number of groups is unknown: {metrics}");
        broker.stop().await;
    });
}

/// With `?lag=true`, the list contains the member and the 6 unread records of the only group.
async fn check_list(broker: &BrokerFixture) {
    eventually("the list contains the lag", async || {
        let listed: Value = broker.get("/api/v1/groups?lag=true").await.json().unwrap();
        let group = &listed[0];
        (&group["members"], &group["lag"]) == (&json!(1), &json!(6)) && group["lagMs"].is_i64()
    })
    .await;
    let listed: Value = broker.get("/api/v1/groups").await.json().unwrap();
    assert!(listed[0]["groupId"] == "g" && listed[0].get("lag").is_none(), "{listed}");
    assert_eq!(broker.get("/api/v1/groups?lag=perhaps").await.status, 400);
}

#[test]
fn groups_can_be_described_reset_and_deleted_over_rest() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut client = Client::new(&broker).await;
        let mut builder = record_batch::BatchBuilder::default();
        for _ in 0..10 {
            builder.record(1_000, None, Some(b"value"));
        }
        let records = Records::Bytes(builder.build(common::Offset(0)).unwrap().into());
        let data = PartitionProduceData { index: 0, records };
        let topic = TopicProduceData {
            name: "orders".into(),
            partition_data: vec![data],
            ..TopicProduceData::default()
        };
        let produce =
            ProduceRequest { acks: -1, timeout_ms: 9_000, topic_data: vec![topic], ..Default::default() };
        assert_eq!(
            client.call(9, &produce).await.responses[0].partition_responses[0].error_code,
            ErrorCode::NONE
        );

        let id = client.start_join("").await;
        let joined = client.finish_join().await;
        let assignment =
            "\u{0}\u{1}\u{0}\u{0}\u{0}\u{1}\u{0}\u{6}orders\u{0}\u{0}\u{0}\u{1}\u{0}\u{0}\u{0}\u{0}";
        client.call(5, &sync(&joined, &[(&id, assignment)])).await;
        assert_eq!(client.commit(8, &commit("g", 4, Some(&joined))).await, ErrorCode::NONE);
        let get = async |path: &str| broker.get(path).await.json::<Value>().unwrap();
        let listed = get("/api/v1/groups").await;
        assert_eq!((&listed[0]["groupId"], &listed[0]["coordinatorId"]), (&json!("g"), &json!(101)));
        let mut group = Value::Null;
        // The response omits values that are not known in time.
        eventually("the response contains the lag in milliseconds", async || {
            group = get("/api/v1/groups/g").await;
            group["offsets"][0]["lagMs"].is_i64()
        })
        .await;
        check_list(&broker).await;
        assert!(group["stateText"].as_str().unwrap().starts_with("stable for "), "{group}");
        assert_eq!((&group["state"], &group["lag"]), (&json!("Stable"), &json!(6)));
        let offset = &group["offsets"][0];
        assert_eq!(
            (&offset["offset"], &offset["logEndOffset"], &offset["lag"]),
            (&json!(4), &json!(10), &json!(6))
        );
        assert!(
            offset["lagMs"].as_i64().unwrap() > 1_000_000,
            "the timestamp of the records is in 1970: {offset}"
        );
        assert_eq!(offset["memberId"], json!(id));
        assert_eq!(group["members"][0]["assignment"], json!([{"topic": "orders", "partitions": [0]}]));

        check_group_metrics(&broker).await;

        // Only a group without members can be reset or deleted.
        let earliest = json!({"to": "earliest", "dryRun": false});
        assert_eq!(broker.post("/api/v1/groups/g/offsets", &earliest).await.status, 409);
        assert_eq!(broker.delete("/api/v1/groups/g").await.status, 409);
        let members = vec![MemberIdentity { member_id: id, ..Default::default() }];
        client
            .call(5, &LeaveGroupRequest { group_id: "g".into(), members, ..LeaveGroupRequest::default() })
            .await;
        let dry_run = broker.post("/api/v1/groups/g/offsets", &json!({"to": {"shift": -3}})).await;
        let expected = json!({"groupId": "g", "dryRun": true,
            "partitions": [{"topic": "orders", "partition": 0, "from": 4, "to": 1, "change": -3}]});
        assert_eq!(dry_run.json::<Value>().unwrap(), expected);
        assert_eq!(client.offset("g").await.committed_offset, 4);
        assert_eq!(broker.post("/api/v1/groups/g/offsets", &earliest).await.status, 200);
        assert_eq!(client.offset("g").await.committed_offset, 0);
        let unknown = json!({"to": "latest", "topics": [{"topic": "orders", "partitions": [9]}]});
        assert_eq!(broker.post("/api/v1/groups/g/offsets", &unknown).await.status, 404);
        assert_eq!(broker.delete("/api/v1/groups/g").await.status, 204);
        assert_eq!(broker.get("/api/v1/groups/g").await.status, 404);
        broker.stop().await;
    });
}
