//! Streams groups (KIP-1071) on the wire: internal topics, settings, descriptions and failovers.

use access::quota::QuotaKey;
use kafka_wire::{
    ErrorCode,
    messages::{
        FindCoordinatorRequest, ListGroupsRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
        StreamsGroupHeartbeatResponse, StreamsGroupTopologyDescriptionUpdateRequest,
        streams_group_describe::DescribedGroup,
        streams_group_heartbeat::{
            KeyValue, RequestEndpoint, RequestTaskIds, Subtopology, TopicInfo, Topology,
        },
    },
};
use sim::{Stopwatch, eventually, scenario, sleep_ms};

use crate::{
    quotas::{all_client_ids, set_quota},
    support::{
        BrokerFixture,
        groups::{set_group_config, start_coordinator},
        metadata::{PUSH_MS, create_topic, find_topic},
    },
};

const SETTINGS: &[&str] = &["group.streams.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1"];

pub(crate) const CHANGELOG: &str = "app-changelog";

/// A member of a group that reads `orders`.
pub(crate) struct Member {
    /// The next heartbeat.
    pub(crate) request: StreamsGroupHeartbeatRequest,
}

impl Member {
    pub(crate) fn new(group: &str, id: &str, changelogs: Vec<TopicInfo>) -> Self {
        let subtopology = Subtopology {
            subtopology_id: "0".into(),
            source_topics: vec!["orders".into()],
            state_changelog_topics: changelogs,
            ..Default::default()
        };
        let request = StreamsGroupHeartbeatRequest {
            group_id: group.into(),
            member_id: id.into(),
            rebalance_timeout_ms: 60_000,
            topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            process_id: Some(id.into()),
            user_endpoint: Some(RequestEndpoint { host: id.into(), port: 80 }),
            ..Default::default()
        };
        Self { request }
    }

    /// Sends a heartbeat and follows its response. Repeats it while the coordinator is loading.
    pub(crate) async fn heartbeat(&mut self, broker: &BrokerFixture) -> StreamsGroupHeartbeatResponse {
        let mut response = StreamsGroupHeartbeatResponse::default();
        eventually("the coordinator responds", async || {
            response = broker.call(1, &self.request).await;
            !response.error_code.is_retriable()
        })
        .await;
        if response.error_code.is_none() {
            (self.request.member_epoch, self.request.topology) = (response.member_epoch, None);
            self.request.endpoint_information_epoch = response.endpoint_information_epoch;
        }
        if let Some(tasks) = response.active_tasks.clone() {
            let tasks = tasks.into_iter();
            let ids = tasks
                .map(|it| RequestTaskIds { subtopology_id: it.subtopology_id, partitions: it.partitions });
            self.request.active_tasks = Some(ids.collect());
        }
        response
    }

    fn tasks(&self) -> Vec<i32> {
        self.request.active_tasks.iter().flatten().flat_map(|it| it.partitions.clone()).collect()
    }

    pub(crate) async fn wait_for_tasks(&mut self, broker: &BrokerFixture, count: usize) {
        eventually("the member has its tasks", async || {
            assert_eq!(self.heartbeat(broker).await.error_code, ErrorCode::NONE);
            self.tasks().len() == count
        })
        .await;
    }
}

pub(crate) fn changelog(name: &str, cleanup_policy: &str) -> TopicInfo {
    let topic_configs = vec![KeyValue { key: "cleanup.policy".into(), value: cleanup_policy.into() }];
    TopicInfo { name: name.into(), topic_configs, ..Default::default() }
}

/// Returns the detail of a status, or an empty string.
pub(crate) fn status(response: &StreamsGroupHeartbeatResponse, code: i8) -> String {
    let found = response.status.iter().flatten().find(|status| status.status_code == code);
    found.map(|status| status.status_detail.clone()).unwrap_or_default()
}

pub(crate) async fn describe(broker: &BrokerFixture, group: &str) -> DescribedGroup {
    let request = StreamsGroupDescribeRequest {
        group_ids: vec![group.into()],
        include_topology_description: true,
        ..Default::default()
    };
    broker.call(1, &request).await.groups.remove(0)
}

/// Returns the coordinator of a group. The first request creates `__consumer_offsets`.
pub(crate) async fn find_coordinator(broker: &BrokerFixture, group: &str) -> u16 {
    let find = FindCoordinatorRequest { key: group.into(), ..Default::default() };
    let mut id = -1;
    eventually("the group has a coordinator", async || {
        id = broker.call(3, &find).await.node_id;
        id > 0
    })
    .await;
    id.try_into().unwrap()
}

async fn count_listed(broker: &BrokerFixture, group_type: &str, state: &str) -> usize {
    let request =
        ListGroupsRequest { states_filter: vec![state.into()], types_filter: vec![group_type.into()] };
    broker.call(5, &request).await.groups.len()
}

#[test]
fn internal_topics_are_created_with_the_settings_of_the_topology() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, SETTINGS).await;
        let mut member = Member::new("g", "a", vec![changelog(CHANGELOG, "compact")]);
        let joined = member.heartbeat(&broker).await;
        assert_eq!(status(&joined, 3), format!("Internal topics are missing: {CHANGELOG}"));
        assert_eq!((joined.task_offset_interval_ms, joined.acceptable_recovery_lag), (60_000, 10_000));
        assert!(!joined.topology_description_required);
        member.wait_for_tasks(&broker, 2).await;
        let topic = find_topic(cluster, CHANGELOG).await.unwrap();
        assert_eq!((topic.num_partitions, topic.configs["cleanup.policy"].as_str()), (2, "compact"));

        let group = describe(&broker, "g").await;
        assert_eq!((group.group_state.as_str(), group.assignor_name.as_deref()), ("Stable", Some("sticky")));
        assert_eq!((group.topology_description_status, group.topology_description), (1, None));
        assert_eq!(group.topology.unwrap().subtopologies.unwrap()[0].state_changelog_topics[0].partitions, 2);
        assert_eq!(group.members[0].assignment.active_tasks[0].partitions, [0, 1]);
        assert_eq!(describe(&broker, "h").await.error_message.unwrap(), "Group h not found.");
        let update =
            StreamsGroupTopologyDescriptionUpdateRequest { group_id: "g".into(), ..Default::default() };
        assert_eq!(broker.call(0, &update).await.error_code, ErrorCode::UNSUPPORTED_VERSION);
    });
}

#[test]
fn a_group_whose_topic_cannot_be_created_is_not_ready_and_reports_why() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, SETTINGS).await;
        let mut member = Member::new("g", "a", vec![changelog(CHANGELOG, "never")]);
        // The first heartbeat makes an attempt, and the second one falls into the back-off.
        for _ in 0..2 {
            let detail = status(&member.heartbeat(&broker).await, 3);
            assert_eq!(detail.matches("; Creation failed: app-changelog (").count(), 1, "{detail}");
            assert!(detail.contains("cleanup.policy"), "{detail}");
        }
        assert_eq!(count_listed(&broker, "streams", "NotReady").await, 1);
        assert_eq!(count_listed(&broker, "streams", "Stable").await, 0);
        assert_eq!(count_listed(&broker, "consumer", "NotReady").await, 0);
        let metrics = broker.get("/metrics").await.body;
        let line = r#"kafka_server_group_coordinator_metrics_streams_group_count{state="not_ready"} 1"#;
        assert!(String::from_utf8_lossy(&metrics).contains(line));
    });
}

#[test]
fn internal_topics_use_the_quota_without_pausing_heartbeats() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, SETTINGS).await;
        set_quota(cluster, &all_client_ids(), QuotaKey::ControllerMutationRate, Some(0.01)).await;
        let changelogs = ["first", "second", "third"].map(|name| changelog(name, "compact"));
        let mut member = Member::new("g", "a", changelogs.into());
        let response = member.heartbeat(&broker).await;
        assert!(status(&response, 3).contains("controller_mutation_rate"), "{response:?}");
        assert_eq!(response.throttle_time_ms, 0);
        assert!(find_topic(cluster, "third").await.is_none());
        set_quota(cluster, &all_client_ids(), QuotaKey::ControllerMutationRate, None).await;
        member.wait_for_tasks(&broker, 2).await;
    });
}

#[test]
fn a_silent_controller_does_not_hold_back_the_heartbeat() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, SETTINGS).await;
        let mut member = Member::new("g", "a", vec![changelog(CHANGELOG, "compact")]);
        cluster.pause(1, 2_300).await;
        let sent = Stopwatch::start();
        let detail = status(&member.heartbeat(&broker).await, 3);
        sent.assert_ms(0..=2_290);
        assert!(detail.contains("; Creation failed: app-changelog ("), "{detail}");
        member.wait_for_tasks(&broker, 2).await;
    });
}

/// KAFKA-20744: clients of version 0 fail at a status that they do not know.
#[test]
fn missing_client_tags_are_reported_only_in_version_1() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, SETTINGS).await;
        set_group_config(&broker, "streams.rack.aware.assignment.tags", "zone").await;
        set_group_config(&broker, "streams.task.offset.interval.ms", "20000").await;
        sleep_ms(PUSH_MS).await;
        let mut member = Member::new("g", "a", Vec::new());
        let response = member.heartbeat(&broker).await;
        assert!(status(&response, 6).contains("zone"), "{response:?}");
        assert_eq!(response.task_offset_interval_ms, 20_000);
        let response = broker.call(0, &member.request).await;
        assert_eq!((response.error_code, response.status), (ErrorCode::NONE, Some(Vec::new())));
    });
}

#[test]
fn members_keep_their_tasks_when_the_coordinator_fails() {
    scenario(async |cluster| {
        cluster.start_brokers(&[101, 102, 103], SETTINGS).await;
        create_topic(cluster, "orders", 2, &[101, 102, 103]).await;
        let first = find_coordinator(&BrokerFixture::of(cluster, 101), "g").await;
        let broker = BrokerFixture::of(cluster, first);
        let mut members = ["a", "b"].map(|id| Member::new("g", id, Vec::new()));
        eventually("each member has a task", async || {
            for member in &mut members {
                assert_eq!(member.heartbeat(&broker).await.error_code, ErrorCode::NONE);
            }
            let is_stable = describe(&broker, "g").await.group_state == "Stable";
            is_stable && members.iter().all(|member| member.tasks().len() == 1)
        })
        .await;
        let before = describe(&broker, "g").await;

        cluster.crash(first).await;
        let other = BrokerFixture::of(cluster, if first == 101 { 102 } else { 101 });
        eventually("the group has another coordinator", async || {
            find_coordinator(&other, "g").await != first
        })
        .await;
        let broker = BrokerFixture::of(cluster, find_coordinator(&other, "g").await);
        for member in &mut members {
            let state = (member.request.member_epoch, member.tasks());
            let response = member.heartbeat(&broker).await;
            assert_eq!((response.member_epoch, member.tasks()), state, "{response:?}");
            assert_eq!(response.partitions_by_user_endpoint.map(|endpoints| endpoints.len()), Some(2));
        }
        assert_eq!(describe(&broker, "g").await, before);
    });
}
