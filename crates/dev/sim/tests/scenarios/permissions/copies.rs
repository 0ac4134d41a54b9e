//! A DENY applies to all topics that hold the records.

use std::time::Duration;

use access::{AclBinding, AclFilter, Operation, Permission, ResourceType};
use common::TopicId;
use http_api::topics::RestoreTopicRequest;
use metadata_client::api;
use serde_json::json;
use sim::{SimCluster, eventually, scenario};

use super::{TOPIC_DENIED, alter_acls, rule, start};
use crate::support::{
    BrokerFixture,
    groups::post_to_group,
    kafka::{Client, fetch_partition, fetch_request},
    metadata::{create_topic, delete_topic, find_topic, id_of_topic},
};

/// Starts a broker whose clients have all permissions that wildcards can give.
pub(super) async fn start_with_wildcards(cluster: &SimCluster) -> BrokerFixture {
    let all =
        [(ResourceType::Topic, "*"), (ResourceType::Group, "*"), (ResourceType::Cluster, "kafka-cluster")];
    alter_acls(cluster, all.map(|(kind, name)| rule("*", Operation::All, kind, name)).into(), None).await;
    start(cluster).await
}

pub(super) async fn deny_payroll(cluster: &SimCluster) {
    let read = rule("*", Operation::Read, ResourceType::Topic, "payroll");
    alter_acls(cluster, vec![AclBinding { permission: Permission::Deny, ..read }], None).await;
}

/// The broker refuses pushes without a certificate, so changes arrive with its next heartbeat.
pub(super) async fn wait_for_metadata(cluster: &SimCluster, broker: &BrokerFixture) {
    let version = cluster.call(api::acls(&AclFilter::default())).await.metadata_version;
    eventually("the broker has the metadata", async || broker.status().await.metadata_version >= version)
        .await;
}

async fn is_denied(broker: &BrokerFixture, topic: &str) -> bool {
    let mut fetch = fetch_request(0, 0, 0);
    fetch.topics[0].topic = topic.into();
    let is_denied = fetch_partition(&mut Client::new(broker).await, &fetch).await.error_code == TOPIC_DENIED;
    let response = broker.get(&format!("/api/v1/topics/{topic}/partitions/0/records")).await;
    assert_eq!(response.status, if is_denied { 401 } else { 200 }, "{topic}");
    is_denied
}

#[test]
fn a_later_deny_applies_to_dead_letters_and_delay_topics() {
    scenario(async |cluster| {
        let broker = start_with_wildcards(cluster).await;
        create_topic(cluster, "later", 1, &[101]).await;
        wait_for_metadata(cluster, &broker).await;
        let settings = json!({"deliverTo": "payroll"}).to_string().into_bytes();
        assert_eq!(broker.put("/api/v1/queues/later", settings).await.status, 200);
        let records = json!({"records": [{"value": "salary"}]});
        assert_eq!(broker.post("/api/v1/topics/payroll/records", &records).await.status, 200);
        let polled =
            post_to_group(&broker, "poll", json!({"topics": ["payroll"], "maxWaitMs": 20_000})).await;
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;
        eventually("the topic exists", async || find_topic(cluster, "dlq.g").await.is_some()).await;
        wait_for_metadata(cluster, &broker).await;
        assert!(is_denied(&broker, "__jobs").await);
        assert!(!is_denied(&broker, "dlq.g").await && !is_denied(&broker, "later").await);

        deny_payroll(cluster).await;
        wait_for_metadata(cluster, &broker).await;
        assert!(is_denied(&broker, "dlq.g").await && is_denied(&broker, "later").await);
        assert_eq!(broker.get("/api/v1/groups/g/dead").await.status, 403);
        assert!(!is_denied(&broker, "orders").await);

        let acls = async || cluster.call(api::acls(&AclFilter::default())).await.acls;
        let protected = acls().await;
        let id = TopicId(id_of_topic(cluster, "later").await);
        delete_topic(cluster, "later").await;
        cluster.call(api::purge_topic(id)).await;
        wait_for_metadata(cluster, &broker).await;
        for path in ["jobs", "jobs/0-0", "jobs/0-0/body"] {
            assert_eq!(broker.get(&format!("/api/v1/queues/later/{path}")).await.status, 403, "{path}");
        }
        create_topic(cluster, "later", 1, &[101]).await;
        eventually("the new delay topic is protected", async || acls().await == protected).await;
    });
}

#[test]
fn the_source_of_a_copy_is_recorded_while_permissions_are_off() {
    scenario(async |cluster| {
        let broker = crate::support::kafka::start(cluster, &[]).await;
        create_topic(cluster, "payroll", 1, &[101]).await;
        let id = TopicId(id_of_topic(cluster, "payroll").await);
        delete_topic(cluster, "payroll").await;
        let request = RestoreTopicRequest { topic_name: Some("old".into()), force: false };
        cluster.call(api::restore_topic(id, &request)).await;
        wait_for_metadata(cluster, &broker).await;
        let records = json!({"records": [{"value": "salary"}]});
        assert_eq!(broker.post("/api/v1/topics/old/records", &records).await.status, 200);
        let polled = post_to_group(&broker, "poll", json!({"topics": ["old"], "maxWaitMs": 20_000})).await;
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;
        eventually("the topic exists", async || find_topic(cluster, "dlq.g").await.is_some()).await;

        let acls = cluster.call(api::acls(&AclFilter::default())).await.acls;
        let mut sources: Vec<_> =
            acls.iter().map(|acl| (&*acl.resource_name, acl.source_topic().unwrap())).collect();
        sources.sort_unstable();
        assert_eq!(sources, [("dlq.g", "old"), ("dlq.g", "payroll"), ("old", "payroll")]);
    });
}

#[test]
fn a_deny_reaches_the_start_of_a_chain_of_delay_topics() {
    scenario(async |cluster| {
        let broker = start_with_wildcards(cluster).await;
        deny_payroll(cluster).await;
        create_topic(cluster, "first", 1, &[101]).await;
        create_topic(cluster, "second", 1, &[101]).await;
        wait_for_metadata(cluster, &broker).await;
        for (queue, target) in [("first", "second"), ("second", "payroll")] {
            let settings = json!({"deliverTo": target}).to_string().into_bytes();
            assert_eq!(broker.put(&format!("/api/v1/queues/{queue}"), settings).await.status, 200);
            // The task of the first queue must start before the second queue exists.
            tokio::time::sleep(Duration::from_secs(10)).await;
        }
        assert!(is_denied(&broker, "first").await);
    });
}

#[test]
fn a_deny_follows_a_restored_topic_until_it_is_purged() {
    scenario(async |cluster| {
        let broker = start_with_wildcards(cluster).await;
        deny_payroll(cluster).await;
        let acls = async || cluster.call(api::acls(&AclFilter::default())).await.acls;
        let before = acls().await;
        let id = TopicId(id_of_topic(cluster, "payroll").await);
        for (former, name) in [("payroll", "old"), ("old", "older"), ("older", "older")] {
            delete_topic(cluster, former).await;
            cluster
                .call(api::restore_topic(
                    id,
                    &RestoreTopicRequest { topic_name: Some(name.into()), force: false },
                ))
                .await;
            wait_for_metadata(cluster, &broker).await;
            assert!(is_denied(&broker, name).await, "{name}");
        }

        // Purging another topic with the same name must not expose the deleted one.
        let protected = acls().await;
        delete_topic(cluster, "older").await;
        create_topic(cluster, "older", 1, &[101]).await;
        let other = TopicId(id_of_topic(cluster, "older").await);
        delete_topic(cluster, "older").await;
        cluster.call(api::purge_topic(other)).await;
        assert_eq!(acls().await, protected);
        cluster.call(api::purge_topic(id)).await;
        assert_eq!(acls().await, before);
    });
}

#[test]
fn a_read_that_waits_for_a_restored_topic_is_denied() {
    scenario(async |cluster| {
        let broker = start_with_wildcards(cluster).await;
        let records = json!({"records": [{"value": "salary"}]});
        assert_eq!(broker.post("/api/v1/topics/payroll/records", &records).await.status, 200);
        deny_payroll(cluster).await;
        let id = TopicId(id_of_topic(cluster, "payroll").await);
        delete_topic(cluster, "payroll").await;
        wait_for_metadata(cluster, &broker).await;
        let request = RestoreTopicRequest { topic_name: Some("old".into()), force: false };
        // The response waits for the broker, so the read starts as soon as the change is committed.
        let read = async {
            while crate::support::metadata::find_topic(cluster, "old").await.is_none() {}
            broker.get("/api/v1/topics/old/partitions/0/records").await
        };
        let (_, response) = tokio::join!(cluster.call(api::restore_topic(id, &request)), read);
        // The check at the start of the request would return 401.
        assert_eq!(response.status, 403);
    });
}
