//! Streams groups need permissions for the topics of their topologies.

use access::{Operation, ResourceType};
use http_api::query::HistoryQuery;
use kafka_wire::{
    ErrorCode,
    messages::{
        CreateTopicsRequest, StreamsGroupHeartbeatResponse, create_topics::CreatableTopic,
        streams_group_describe::DescribedGroup,
    },
};
use metadata_client::api;
use sim::{SimCluster, scenario, sleep_ms};

use super::{TOPIC_DENIED, alter_acls, rule, start};
use crate::{
    streams_groups::{CHANGELOG, Member, changelog, describe, find_coordinator, status},
    support::metadata::{PUSH_MS, find_topic},
};

/// This broker refuses the controller's anonymous pushes, so it pulls after its next heartbeat.
const PULL_MS: u64 = 500 + PUSH_MS;

async fn allow(cluster: &SimCluster, operation: Operation, topic: &str) {
    alter_acls(cluster, vec![rule("*", operation, ResourceType::Topic, topic)], None).await;
    sleep_ms(PULL_MS).await;
}

#[test]
fn internal_topics_are_created_with_the_permissions_of_the_member() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        find_coordinator(&broker, "ci").await;
        allow(cluster, Operation::Describe, CHANGELOG).await;
        let mut member = Member::new("ci", "a", vec![changelog(CHANGELOG, "compact")]);
        let detail = status(&member.heartbeat(&broker).await, 3);
        assert!(detail.ends_with("; Unauthorized to CREATE on topics app-changelog."), "{detail}");
        assert!(find_topic(cluster, CHANGELOG).await.is_none());

        allow(cluster, Operation::Create, "*").await;
        member.wait_for_tasks(&broker, 1).await;

        // The history feeds the audit log. Its author is the same as for the client's own request.
        let own = CreatableTopic {
            name: "own".into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        let create = CreateTopicsRequest { topics: vec![own], timeout_ms: 5_000, validate_only: false };
        assert_eq!(broker.call(7, &create).await.topics[0].error_code, ErrorCode::NONE);
        sleep_ms(1_000).await;
        let history = cluster.call(api::history(&HistoryQuery::default())).await;
        let author = |topic: &str| &history.iter().find(|change| change.subject == topic).unwrap().author;
        assert_eq!(author("topic:app-changelog"), author("topic:own"));
    });
}

#[test]
fn a_hidden_topic_hides_the_group_from_members_and_descriptions() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        find_coordinator(&broker, "ci").await;
        let mut member = Member::new("ci", "a", vec![changelog("payroll", "compact")]);
        let refused = member.heartbeat(&broker).await;
        assert_eq!(refused.error_code, TOPIC_DENIED);
        let error_message = refused.error_message.clone();
        let empty =
            StreamsGroupHeartbeatResponse { error_code: TOPIC_DENIED, error_message, ..Default::default() };
        assert_eq!(refused, empty);

        allow(cluster, Operation::Describe, "payroll").await;
        member.wait_for_tasks(&broker, 1).await;
        assert_eq!(describe(&broker, "ci").await.members.len(), 1);

        alter_acls(cluster, Vec::new(), Some(Operation::Describe)).await;
        sleep_ms(PULL_MS).await;
        assert_eq!(member.heartbeat(&broker).await, empty);
        let group = DescribedGroup { error_message: None, ..describe(&broker, "ci").await };
        assert_eq!(
            group,
            DescribedGroup { error_code: TOPIC_DENIED, group_id: "ci".into(), ..Default::default() }
        );
        member.request.member_epoch = -1;
        assert_eq!(member.heartbeat(&broker).await.error_code, ErrorCode::NONE);
    });
}
