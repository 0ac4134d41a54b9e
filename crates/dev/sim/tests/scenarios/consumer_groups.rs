//! The consumer protocol (KIP-848): ConsumerGroupHeartbeat and ConsumerGroupDescribe, groups with
//! members of both protocols, and invalid metadata of members.

use bytes::{BufMut, Bytes};
use http_api::{broker_configs::AlterBrokerConfigsRequest, group_configs::AlterGroupConfigsRequest};
use kafka_wire::{
    ErrorCode,
    messages::{
        ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
        DescribeGroupsRequest, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, OffsetCommitRequest,
        SyncGroupRequest, SyncGroupResponse,
        consumer_group_describe::{Assignment, DescribedGroup},
        consumer_group_heartbeat::RequestTopicPartitions,
        join_group::JoinGroupRequestProtocol,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
        sync_group::SyncGroupRequestAssignment,
    },
};
use metadata_client::api;
use serde_json::{Value, json};
use sim::{SimCluster, Stopwatch, eventually, scenario};

use crate::support::{
    groups::{NO_REBALANCE_DELAY, start_coordinator},
    kafka::Client,
    metadata::id_of_topic,
};

/// The first heartbeat of a member that joins the group `g` and subscribes to `orders`.
fn first_heartbeat(member_id: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member_id.into(),
        member_epoch: 0,
        rebalance_timeout_ms: 30_000,
        subscribed_topic_names: Some(vec!["orders".into()]),
        topic_partitions: Some(Vec::new()),
        ..ConsumerGroupHeartbeatRequest::default()
    }
}

/// A later heartbeat of the member. `owned` are its current partitions, if they are to be reported.
fn next_heartbeat(
    member_id: &str,
    epoch: i32,
    owned: Option<Vec<RequestTopicPartitions>>,
) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member_id.into(),
        member_epoch: epoch,
        rebalance_timeout_ms: -1,
        topic_partitions: owned,
        ..ConsumerGroupHeartbeatRequest::default()
    }
}

/// The request field for a member that owns these partitions of `orders`.
async fn owned(cluster: &SimCluster, partitions: &[i32]) -> Option<Vec<RequestTopicPartitions>> {
    let topic_id = id_of_topic(cluster, "orders").await;
    Some(vec![RequestTopicPartitions { topic_id, partitions: partitions.to_vec() }])
}

/// The partitions that a response assigns, or `None` if it has no assignment.
fn assigned(response: &ConsumerGroupHeartbeatResponse) -> Option<Vec<i32>> {
    let topics = &response.assignment.as_ref()?.topic_partitions;
    Some(topics.iter().flat_map(|topic| topic.partitions.clone()).collect())
}

async fn described(client: &mut Client, version: i16, group: &str) -> DescribedGroup {
    let request =
        ConsumerGroupDescribeRequest { group_ids: vec![group.into()], include_authorized_operations: false };
    client.call(version, &request).await.groups.remove(0)
}

fn partitions(assignment: &Assignment) -> Vec<i32> {
    assignment.topic_partitions.iter().flat_map(|topic| topic.partitions.clone()).collect()
}

/// The metadata of a classic member that subscribes to `orders` and owns no partitions.
fn subscription() -> Bytes {
    let mut bytes = Vec::new();
    bytes.put_i16(0);
    bytes.put_i32(1);
    bytes.put_i16(6);
    bytes.put_slice(b"orders");
    bytes.put_i32(-1);
    bytes.into()
}

fn join_request(group: &str, member_id: &str, metadata: Bytes) -> JoinGroupRequest {
    JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 30_000,
        member_id: member_id.into(),
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata }],
        ..JoinGroupRequest::default()
    }
}

/// Joins with the classic protocol, in a version that assigns the member id immediately.
async fn join(client: &mut Client, request: &JoinGroupRequest) -> JoinGroupResponse {
    let joined = client.call(3, request).await;
    assert_eq!(joined.error_code, ErrorCode::NONE);
    joined
}

async fn sync(
    client: &mut Client,
    group: &str,
    joined: &JoinGroupResponse,
    assignments: &[(&str, Bytes)],
) -> SyncGroupResponse {
    let assignment = |(member, assignment): &(&str, Bytes)| SyncGroupRequestAssignment {
        member_id: (*member).into(),
        assignment: assignment.clone(),
    };
    let request = SyncGroupRequest {
        group_id: group.into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        assignments: assignments.iter().map(assignment).collect(),
        ..SyncGroupRequest::default()
    };
    client.call(3, &request).await
}

async fn heartbeat(client: &mut Client, group: &str, joined: &JoinGroupResponse) -> ErrorCode {
    let request = HeartbeatRequest {
        group_id: group.into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        ..HeartbeatRequest::default()
    };
    client.call(3, &request).await.error_code
}

#[test]
fn members_share_partitions_and_survive_a_restart() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut client = Client::new(&broker).await;

        // A single member gets all partitions immediately.
        let first = client.call(1, &first_heartbeat("one")).await;
        assert_eq!((first.error_code, first.member_id.as_deref()), (ErrorCode::NONE, Some("one")));
        assert_eq!((first.member_epoch, assigned(&first)), (1, Some(vec![0, 1])));

        // A second member has to wait until the first one has revoked some partitions.
        let second = client.call(1, &first_heartbeat("two")).await;
        assert_eq!((second.member_epoch, assigned(&second)), (2, Some(vec![])));
        let response = client.call(1, &next_heartbeat("one", 1, owned(cluster, &[0, 1]).await)).await;
        let kept = assigned(&response).unwrap();
        assert_eq!((response.member_epoch, kept.len()), (1, 1));
        assert_eq!(assigned(&client.call(1, &next_heartbeat("two", 2, None)).await), None);
        assert_eq!(described(&mut client, 1, "g").await.group_state, "Reconciling");
        let response = client.call(1, &next_heartbeat("one", 1, owned(cluster, &kept).await)).await;
        assert_eq!(response.member_epoch, 2);
        let moved = assigned(&client.call(1, &next_heartbeat("two", 2, None)).await).unwrap();
        assert_eq!((moved.len(), kept == moved), (1, false));

        let group = described(&mut client, 1, "g").await;
        assert_eq!((group.error_code, group.group_state.as_str()), (ErrorCode::NONE, "Stable"));
        assert_eq!(
            (group.group_epoch, group.assignment_epoch, group.assignor_name.as_str()),
            (2, 2, "uniform")
        );
        let members: Vec<_> =
            group.members.iter().map(|member| (member.member_id.as_str(), member.member_type)).collect();
        assert_eq!(members, [("one", 1), ("two", 1)]);
        assert_eq!(partitions(&group.members[0].assignment), kept);
        assert_eq!(partitions(&group.members[1].target_assignment), moved);
        assert_eq!(group.members[0].subscribed_topic_names, ["orders"]);
        assert_eq!(
            described(&mut client, 0, "g").await.members[0].member_type,
            -1,
            "the field exists since version 1"
        );
        broker.stop().await;

        // The members continue with the next coordinator in the same epoch. The new coordinator
        // sends them their assignment, because it cannot know whether they have received it.
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut client = Client::new(&broker).await;
        let response = client.call(1, &next_heartbeat("one", 2, None)).await;
        assert_eq!((response.error_code, response.member_epoch), (ErrorCode::NONE, 2));
        assert_eq!(assigned(&response).as_ref(), Some(&kept));
        let response = client.call(1, &next_heartbeat("one", 2, owned(cluster, &kept).await)).await;
        assert_eq!(
            (response.error_code, response.member_epoch, assigned(&response)),
            (ErrorCode::NONE, 2, None)
        );
        assert_eq!(response.heartbeat_interval_ms, 500, "the group is stable");

        // When one member leaves, the other gets all partitions.
        assert_eq!(client.call(1, &next_heartbeat("one", -1, None)).await.member_epoch, -1);
        let response = client.call(1, &next_heartbeat("two", 2, None)).await;
        assert_eq!((response.member_epoch, assigned(&response)), (3, Some(vec![0, 1])));
        assert_eq!(
            client.call(1, &next_heartbeat("one", 2, None)).await.error_code,
            ErrorCode::UNKNOWN_MEMBER_ID
        );
        broker.stop().await;
    });
}

#[test]
fn a_member_without_heartbeats_is_removed_after_45_s() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut client = Client::new(&broker).await;
        assert_eq!(client.call(1, &first_heartbeat("one")).await.error_code, ErrorCode::NONE);
        let silent = Stopwatch::start();
        for (ms, members) in [(44_900, 1), (45_100, 0)] {
            silent.sleep_until_ms(ms).await;
            assert_eq!(described(&mut client, 1, "g").await.members.len(), members, "after {ms} ms");
        }
    });
}

#[test]
fn a_member_that_keeps_a_revoked_partition_is_removed_after_its_rebalance_timeout() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut client = Client::new(&broker).await;
        client
            .call(1, &ConsumerGroupHeartbeatRequest { rebalance_timeout_ms: 5_000, ..first_heartbeat("one") })
            .await;
        client.call(1, &first_heartbeat("two")).await;
        let keeps_both = next_heartbeat("one", 1, owned(cluster, &[0, 1]).await);
        assert_eq!(assigned(&client.call(1, &keeps_both).await).unwrap().len(), 1);
        let revoked = Stopwatch::start();
        for (ms, code) in [(4_900, ErrorCode::NONE), (5_100, ErrorCode::UNKNOWN_MEMBER_ID)] {
            revoked.sleep_until_ms(ms).await;
            assert_eq!(client.call(1, &keeps_both).await.error_code, code, "after {ms} ms");
        }
        assert_eq!(assigned(&client.call(1, &next_heartbeat("two", 2, None)).await), Some(vec![0, 1]));
    });
}

#[test]
fn invalid_heartbeats_are_refused() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut client = Client::new(&broker).await;
        let mut code = async |version, change: &dyn Fn(&mut ConsumerGroupHeartbeatRequest)| {
            let mut request = first_heartbeat("one");
            change(&mut request);
            client.call(version, &request).await.error_code
        };
        assert_eq!(code(1, &|it| it.member_id.clear()).await, ErrorCode::INVALID_REQUEST);
        assert_eq!(code(1, &|it| it.group_id.clear()).await, ErrorCode::INVALID_REQUEST);
        assert_eq!(code(1, &|it| it.group_id = "g".repeat(1_025)).await, ErrorCode::INVALID_GROUP_ID);
        assert_eq!(code(1, &|it| it.subscribed_topic_names = None).await, ErrorCode::INVALID_REQUEST);
        assert_eq!(code(1, &|it| it.topic_partitions = None).await, ErrorCode::INVALID_REQUEST);
        assert_eq!(code(1, &|it| it.rebalance_timeout_ms = -1).await, ErrorCode::INVALID_REQUEST);
        assert_eq!(code(1, &|it| it.member_epoch = -3).await, ErrorCode::INVALID_REQUEST);
        assert_eq!(code(1, &|it| it.member_epoch = 7).await, ErrorCode::UNKNOWN_MEMBER_ID);
        assert_eq!(
            code(1, &|it| it.server_assignor = Some("best".into())).await,
            ErrorCode::UNSUPPORTED_ASSIGNOR
        );
        assert_eq!(
            code(1, &|it| it.subscribed_topic_regex = Some("(".into())).await,
            ErrorCode::INVALID_REGULAR_EXPRESSION
        );
        let names = vec!["x".repeat(249); 4_190];
        assert_eq!(
            code(1, &|it| it.subscribed_topic_names = Some(names.clone())).await,
            ErrorCode::UNKNOWN_SERVER_ERROR,
            "the record of the member is too large for the log"
        );
        // In version 0, the coordinator assigns the member id.
        let mut unnamed = first_heartbeat("");
        unnamed.group_id = "h".into();
        let joined = client.call(0, &unnamed).await;
        assert_eq!((joined.error_code, joined.member_epoch), (ErrorCode::NONE, 1));
        assert!(!joined.member_id.unwrap().is_empty());

        assert_eq!(client.call(1, &first_heartbeat("one")).await.member_epoch, 1);
        assert_eq!(
            client.call(1, &next_heartbeat("one", 5, None)).await.error_code,
            ErrorCode::FENCED_MEMBER_EPOCH
        );
        let unknown = described(&mut client, 1, "missing").await;
        assert_eq!(unknown.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
        assert!(unknown.error_message.unwrap().contains("missing"));
        broker.stop().await;
    });
}

#[test]
fn a_classic_group_is_converted_and_converted_back() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut old = Client::new(&broker).await;
        let mut new = Client::new(&broker).await;
        let joined = join(&mut old, &join_request("g", "", subscription())).await;
        let id = joined.member_id.clone();
        let mut assignment = subscription().to_vec();
        assignment.truncate(14);
        assignment.put_slice(&[0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff]);
        assert_eq!(
            sync(&mut old, "g", &joined, &[(&id, assignment.into())]).await.error_code,
            ErrorCode::NONE
        );
        assert_eq!(
            described(&mut new, 1, "g").await.error_code,
            ErrorCode::GROUP_ID_NOT_FOUND,
            "the group is still classic"
        );

        // A member of the consumer protocol joins. It gets no partitions until the classic member
        // has given some up.
        let response = new.call(1, &first_heartbeat("new")).await;
        assert_eq!((response.member_epoch, assigned(&response)), (2, Some(vec![])));
        assert_eq!(heartbeat(&mut old, "g", &joined).await, ErrorCode::REBALANCE_IN_PROGRESS);
        let group = described(&mut new, 1, "g").await;
        let types: Vec<_> =
            group.members.iter().map(|member| (member.member_id.as_str(), member.member_type)).collect();
        let mut expected = [("new", 1), (id.as_str(), 0)];
        expected.sort_unstable();
        assert_eq!(types, expected);

        // The classic member joins without partitions and gets its new assignment. The other member
        // gets the remaining partition.
        let joined = join(&mut old, &join_request("g", &id, subscription())).await;
        assert_eq!(joined.generation_id, 2);
        let synced = sync(&mut old, "g", &joined, &[]).await;
        assert_eq!(
            (synced.error_code, synced.assignment.len()),
            (ErrorCode::NONE, 26),
            "one partition of orders"
        );
        assert_eq!(heartbeat(&mut old, "g", &joined).await, ErrorCode::NONE);
        assert_eq!(
            assigned(&new.call(1, &next_heartbeat("new", 2, None)).await).map(|partitions| partitions.len()),
            Some(1)
        );
        let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
        assert_eq!((&group["groupType"], &group["state"]), (&json!("consumer"), &json!("Stable")));

        // When the last member of the consumer protocol leaves, the group becomes classic again and
        // its member has to join again.
        assert_eq!(new.call(1, &next_heartbeat("new", -1, None)).await.member_epoch, -1);
        assert_eq!(described(&mut new, 1, "g").await.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
        assert_eq!(heartbeat(&mut old, "g", &joined).await, ErrorCode::REBALANCE_IN_PROGRESS);
        let joined = join(&mut old, &join_request("g", &id, subscription())).await;
        assert_eq!((joined.generation_id, joined.leader == id), (3, true));
        broker.stop().await;
    });
}

#[test]
fn invalid_member_metadata_is_passed_on_unchanged() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut client = Client::new(&broker).await;
        let mut other = Client::new(&broker).await;
        // Lengths that are negative, beyond the end, or in the billions.
        let invalid: [&'static [u8]; 6] = [
            b"",
            b"\x00",
            b"mine",
            b"\x00\x00\x7f\xff\xff\xff\x00\x06orders",
            b"\x00\x03\x00\x00\x00\x01\x7f\xff",
            b"\x00\x02\x80\x00\x00\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff",
        ];
        for (n, bytes) in invalid.into_iter().enumerate() {
            let group = format!("n{n}");
            let joined = join(&mut client, &join_request(&group, "", Bytes::from_static(bytes))).await;
            let id = joined.member_id.clone();
            assert_eq!(&joined.members[0].metadata[..], bytes);
            let synced = sync(&mut client, &group, &joined, &[(&id, Bytes::from_static(bytes))]).await;
            assert_eq!((synced.error_code, &synced.assignment[..]), (ErrorCode::NONE, bytes));
            let describe = DescribeGroupsRequest { groups: vec![group.clone()], ..Default::default() };
            let described = client.call(5, &describe).await.groups.remove(0);
            assert_eq!(&described.members[0].member_metadata[..], bytes);
            assert_eq!(&described.members[0].member_assignment[..], bytes);
            let group_info: Value = broker.get(&format!("/api/v1/groups/{group}")).await.json().unwrap();
            assert_eq!(
                (&group_info["state"], &group_info["members"][0]["assignment"]),
                (&json!("Stable"), &json!([]))
            );
            // The subscription is unknown, so the group cannot be converted to a consumer group.
            let mut consumer = first_heartbeat("new");
            consumer.group_id.clone_from(&group);
            assert_eq!(other.call(1, &consumer).await.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
            assert_eq!(heartbeat(&mut client, &group, &joined).await, ErrorCode::NONE);
        }
        // A consumer group does not accept such a member.
        assert_eq!(other.call(1, &first_heartbeat("new")).await.error_code, ErrorCode::NONE);
        for bytes in invalid {
            let refused = client.call(3, &join_request("g", "", Bytes::from_static(bytes))).await;
            assert_eq!(refused.error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        assert_eq!(described(&mut other, 1, "g").await.members.len(), 1);
        broker.stop().await;
        // The written records can be loaded again.
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        assert_eq!(broker.get("/api/v1/groups").await.json::<Value>().unwrap().as_array().unwrap().len(), 7);
        broker.stop().await;
    });
}

#[test]
fn a_group_record_that_is_too_large_is_refused_without_losing_the_group() {
    scenario(async |cluster| {
        let config = ["group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1"];
        let broker = start_coordinator(cluster, &config).await;
        let mut first = Client::new(&broker).await;
        let mut second = Client::new(&broker).await;
        let metadata = Bytes::from(vec![7; 600_000]);
        let joined = join(&mut first, &join_request("g", "", metadata.clone())).await;
        let id = joined.member_id.clone();
        assert_eq!(sync(&mut first, "g", &joined, &[(&id, Bytes::new())]).await.error_code, ErrorCode::NONE);
        assert_eq!(commit(&mut first, "g", &joined, 5).await, ErrorCode::NONE);

        // Two members of this size exceed `max.message.bytes`. Kafka responds to all waiting
        // members with UNKNOWN_SERVER_ERROR.
        second.send(1, 3, &join_request("g", "", metadata.clone())).await;
        eventually("the group rebalances", async || {
            heartbeat(&mut first, "g", &joined).await == ErrorCode::REBALANCE_IN_PROGRESS
        })
        .await;
        let leader = join(&mut first, &join_request("g", &id, metadata.clone())).await;
        let follower = second.receive::<JoinGroupRequest>(3).await.1;
        assert_eq!((leader.generation_id, follower.error_code), (2, ErrorCode::NONE));
        let assignments = [(id.as_str(), Bytes::new()), (follower.member_id.as_str(), Bytes::new())];
        assert_eq!(
            sync(&mut first, "g", &leader, &assignments).await.error_code,
            ErrorCode::UNKNOWN_SERVER_ERROR
        );
        assert_eq!(heartbeat(&mut second, "g", &follower).await, ErrorCode::REBALANCE_IN_PROGRESS);

        // The coordinator keeps its state in memory: both are still members, although their
        // generation was not written.
        let smaller = join_request("g", &follower.member_id, Bytes::from_static(b"less"));
        second.send(2, 3, &smaller).await;
        let leader = join(&mut first, &join_request("g", &id, metadata)).await;
        assert_eq!((leader.generation_id, leader.members.len()), (3, 2));
        assert_eq!(second.receive::<JoinGroupRequest>(3).await.1.generation_id, 3);
        assert_eq!(sync(&mut first, "g", &leader, &assignments).await.error_code, ErrorCode::NONE);
        assert_eq!(commit(&mut first, "g", &leader, 6).await, ErrorCode::NONE);
        broker.stop().await;
    });
}

#[test]
fn changed_broker_settings_apply_to_existing_groups() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut client = Client::new(&broker).await;
        assert_eq!(client.call(1, &first_heartbeat("one")).await.error_code, ErrorCode::NONE);
        let settings = [
            ("group.consumer.heartbeat.interval.ms", "888"),
            ("group.consumer.min.heartbeat.interval.ms", "777"),
            ("group.consumer.max.size", "1"),
            ("group.min.session.timeout.ms", "40000"),
        ];
        let set = |(name, value): (&str, &str)| (name.to_owned(), Some(value.to_owned()));
        let configs = settings.map(set).into();
        cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
        eventually("the heartbeat response contains the new interval", async || {
            client.call(1, &next_heartbeat("one", 1, None)).await.heartbeat_interval_ms == 777
        })
        .await;
        assert_eq!(
            client.call(1, &first_heartbeat("two")).await.error_code,
            ErrorCode::GROUP_MAX_SIZE_REACHED
        );
        let refused = client.call(3, &join_request("h", "", subscription())).await;
        assert_eq!(refused.error_code, ErrorCode::INVALID_SESSION_TIMEOUT);

        // The maximum record size also applies immediately.
        let configs = [set(("message.max.bytes", "2000"))].into();
        cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
        let mut large = first_heartbeat("three");
        large.group_id = "h".into();
        large.subscribed_topic_names = Some(vec!["x".repeat(200), "y".repeat(200), "z".repeat(200)]);
        eventually("the record is too large", async || {
            client.call(1, &large).await.error_code == ErrorCode::UNKNOWN_SERVER_ERROR
        })
        .await;
        assert_eq!(client.call(1, &next_heartbeat("one", 1, None)).await.error_code, ErrorCode::NONE);
        broker.stop().await;
    });
}

#[test]
fn changed_group_settings_apply_immediately() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut client = Client::new(&broker).await;
        let set = |name: &str, value: &str| (name.to_owned(), Some(value.to_owned()));
        let bounds = ["session.timeout.ms", "heartbeat.interval.ms"];
        let bounds = bounds.map(|name| set(&format!("group.consumer.min.{name}"), "1"));
        cluster
            .call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs: bounds.into() }))
            .await;
        assert_eq!(client.call(1, &first_heartbeat("one")).await.error_code, ErrorCode::NONE);
        let mut other = first_heartbeat("other");
        other.group_id = "h".into();
        assert_eq!(client.call(1, &other).await.error_code, ErrorCode::NONE);

        // The setting of the group also limits the short interval while the group is changing.
        let alter = async |pairs: &[(&str, &str)]| {
            let configs = pairs.iter().map(|(name, value)| set(name, value)).collect();
            cluster.call(api::alter_group_configs("g", &AlterGroupConfigsRequest { configs })).await;
        };
        alter(&[("consumer.heartbeat.interval.ms", "77")]).await;
        eventually("the heartbeat response contains the new interval", async || {
            client.call(1, &next_heartbeat("one", 1, None)).await.heartbeat_interval_ms == 77
        })
        .await;
        let mut heartbeat = next_heartbeat("other", 1, None);
        heartbeat.group_id = "h".into();
        assert_ne!(
            client.call(1, &heartbeat).await.heartbeat_interval_ms,
            77,
            "the setting of another group must not apply"
        );

        // A member is removed after the session timeout of its group, which is much shorter than
        // that of other groups.
        let shorter = [("consumer.session.timeout.ms", "300"), ("consumer.heartbeat.interval.ms", "78")];
        alter(&shorter).await;
        eventually("the heartbeat response contains the new interval", async || {
            client.call(1, &next_heartbeat("one", 1, None)).await.heartbeat_interval_ms == 78
        })
        .await;
        let silent = Stopwatch::start();
        eventually("the session of the member ends", async || {
            described(&mut client, 1, "g").await.members.is_empty()
        })
        .await;
        silent.assert_ms(300..=320);
        assert_eq!(described(&mut client, 1, "h").await.members.len(), 1);
        broker.stop().await;
    });
}

#[test]
fn user_data_that_is_too_large_for_the_log_is_refused() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut old = Client::new(&broker).await;
        let mut new = Client::new(&broker).await;
        let metadata = |bytes: usize| {
            let mut subscription = subscription().to_vec();
            subscription.truncate(14);
            subscription.put_i32(i32::try_from(bytes).unwrap());
            subscription.resize(subscription.len() + bytes, 7);
            Bytes::from(subscription)
        };
        // A consumer group stores the metadata of a classic member unchanged, in addition to its
        // topics.
        assert_eq!(new.call(1, &first_heartbeat("new")).await.member_epoch, 1);
        let refused = old.call(3, &join_request("g", "", metadata(300_000))).await;
        assert_eq!(refused.error_code, ErrorCode::UNKNOWN_SERVER_ERROR);
        assert_eq!(described(&mut new, 1, "g").await.members.len(), 1);
        assert_eq!(new.call(1, &next_heartbeat("new", 1, None)).await.error_code, ErrorCode::NONE);
        join(&mut old, &join_request("g", "", metadata(100_000))).await;
        assert_eq!(described(&mut new, 1, "g").await.members.len(), 2);

        // A classic group accepts larger metadata, but then cannot be converted.
        let joined = join(&mut old, &join_request("h", "", metadata(300_000))).await;
        let assignments = [(joined.member_id.as_str(), Bytes::new())];
        assert_eq!(sync(&mut old, "h", &joined, &assignments).await.error_code, ErrorCode::NONE);
        let mut consumer = first_heartbeat("new");
        consumer.group_id = "h".into();
        assert_eq!(new.call(1, &consumer).await.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
        assert_eq!(heartbeat(&mut old, "h", &joined).await, ErrorCode::NONE);
        broker.stop().await;
    });
}

#[test]
fn subscriptions_are_described_as_the_member_sent_them() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut client = Client::new(&broker).await;
        let mut request = first_heartbeat("one");
        request.subscribed_topic_names = None;
        request.subscribed_topic_regex = Some("ord(er|eal)s".into());
        let joined = client.call(1, &request).await;
        assert_eq!((joined.error_code, assigned(&joined)), (ErrorCode::NONE, Some(vec![0, 1])));
        let subscription = async |client: &mut Client, version| {
            let member = described(client, version, "g").await.members.remove(0);
            (member.subscribed_topic_names, member.subscribed_topic_regex.unwrap())
        };
        for version in [0, 1] {
            assert_eq!(subscription(&mut client, version).await, (vec![], "ord(er|eal)s".to_owned()));
        }
        // The member adds a subscription by name, and later removes the regular expression.
        let mut heartbeat = next_heartbeat("one", 1, None);
        heartbeat.subscribed_topic_names = Some(vec!["audit".into()]);
        assert_eq!(client.call(1, &heartbeat).await.error_code, ErrorCode::NONE);
        assert_eq!(subscription(&mut client, 1).await, (vec!["audit".to_owned()], "ord(er|eal)s".to_owned()));
        let mut heartbeat =
            next_heartbeat("one", described(&mut client, 1, "g").await.members[0].member_epoch, None);
        heartbeat.subscribed_topic_regex = Some(String::new());
        assert_eq!(client.call(1, &heartbeat).await.error_code, ErrorCode::NONE);
        assert_eq!(subscription(&mut client, 1).await, (vec!["audit".to_owned()], String::new()));
        broker.stop().await;
    });
}

/// Commits an offset in partition 0 of `orders`.
async fn commit(client: &mut Client, group: &str, member: &JoinGroupResponse, offset: i64) -> ErrorCode {
    let partition = OffsetCommitRequestPartition { committed_offset: offset, ..Default::default() };
    let topic =
        OffsetCommitRequestTopic { name: "orders".into(), partitions: vec![partition], ..Default::default() };
    let request = OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: member.generation_id,
        member_id: member.member_id.clone(),
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    };
    client.call(7, &request).await.topics[0].partitions[0].error_code
}
