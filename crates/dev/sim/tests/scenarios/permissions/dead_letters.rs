//! Dead letters need the current permissions of their owner.

use access::{AclBinding, Operation, Permission, ResourceType};
use http::Method;
use http_api::{
    query::HistoryQuery,
    users::{Password, SetPasswordRequest},
};
use kafka_wire::{
    ErrorCode,
    messages::{SaslAuthenticateRequest, SaslHandshakeRequest},
};
use metadata_client::api;
use serde_json::{Value, json};
use sim::{SimCluster, scenario, sleep_ms};

use super::{
    add_alice, alter_acls,
    copies::{deny_payroll, start_with_wildcards, wait_for_metadata},
    job_owners::send_as_alice,
    rule, start,
};
use crate::{
    dead_letters::{dead_letters, wait_until_blocked},
    support::{
        BrokerFixture,
        groups::{post_to_group, set_group_config, set_group_config_with},
        kafka::Client,
        metadata::{create_topic, find_topic},
    },
};

const TOPIC_SETTING: &str = "errors.deadletterqueue.topic.name";

/// Writes a record to `payroll`, and returns the body of a poll for it.
async fn write_salary(broker: &BrokerFixture) -> Value {
    let records = json!({"records": [{"value": "salary"}]});
    assert_eq!(broker.post("/api/v1/topics/payroll/records", &records).await.status, 200);
    json!({"topics": ["payroll"], "maxWaitMs": 20_000})
}

/// Sends the dead letters of the group to `dlq.own`, as a user with the password `pencil`.
async fn configure_topic_as(broker: &BrokerFixture, user: &str) {
    let mut client = Client::new(broker).await;
    client.call(1, &SaslHandshakeRequest { mechanism: "PLAIN".into() }).await;
    let token = SaslAuthenticateRequest { auth_bytes: format!("\0{user}\0pencil").into() };
    assert_eq!(client.call(2, &token).await.error_code, ErrorCode::NONE);
    set_group_config_with(&mut client, TOPIC_SETTING, "dlq.own").await;
}

#[test]
fn dead_letters_pause_while_their_reader_lacks_a_permission() {
    scenario(async |cluster| {
        let broker = start_with_wildcards(cluster).await;
        set_group_config(&broker, TOPIC_SETTING, "missing").await;
        let polled = post_to_group(&broker, "poll", write_salary(&broker).await).await;
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;

        deny_payroll(cluster).await;
        wait_for_metadata(cluster, &broker).await;
        set_group_config(&broker, TOPIC_SETTING, "").await;
        wait_until_blocked(&broker, "g", "takes them over").await;
        assert!(find_topic(cluster, "dlq.g").await.is_none());

        alter_acls(cluster, Vec::new(), Some(Operation::Read)).await;
        assert_eq!(dead_letters(&broker, 1).await[0]["value"], "salary");
    });
}

#[test]
fn dead_letters_of_a_deleted_reader_wait_for_the_next_one() {
    scenario(async |cluster| {
        add_alice(cluster).await;
        let broker = start_with_wildcards(cluster).await;
        set_group_config(&broker, TOPIC_SETTING, "missing").await;
        let poll = write_salary(&broker).await;
        let polled = send_as_alice(&broker, Method::POST, "/api/v1/groups/g/poll", &poll).await;
        let reject = json!({"lease": polled["lease"], "reject": true});
        send_as_alice(&broker, Method::POST, "/api/v1/groups/g/ack", &reject).await;

        cluster.call(api::delete_user("alice")).await;
        wait_until_blocked(&broker, "g", "User:alice was deleted").await;
        set_group_config(&broker, TOPIC_SETTING, "").await;
        sleep_ms(30_000).await;
        assert!(find_topic(cluster, "dlq.g").await.is_none());

        post_to_group(&broker, "poll", json!({"topics": ["payroll"], "maxWaitMs": 1_000})).await;
        assert_eq!(dead_letters(&broker, 1).await[0]["value"], "salary");
    });
}

#[test]
fn a_configured_topic_pauses_with_its_owner_until_another_user_sets_it() {
    scenario(async |cluster| {
        add_alice(cluster).await;
        let password = SetPasswordRequest { password: Some(Password("pencil".to_owned())) };
        cluster.call(api::set_password("bob", &password)).await;
        let broker = start_with_wildcards(cluster).await;
        configure_topic_as(&broker, "alice").await;
        let write = rule("alice", Operation::Write, ResourceType::Topic, "dlq.own");
        alter_acls(cluster, vec![AclBinding { permission: Permission::Deny, ..write }], None).await;
        wait_for_metadata(cluster, &broker).await;
        let polled = post_to_group(&broker, "poll", write_salary(&broker).await).await;
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;
        wait_until_blocked(&broker, "g", "User:alice lacks Write on topic `dlq.own`").await;

        cluster.call(api::delete_user("alice")).await;
        wait_until_blocked(&broker, "g", "User:alice was deleted; to take them over, set").await;
        // A reader does not take over a configured topic.
        post_to_group(&broker, "poll", json!({"topics": ["payroll"], "maxWaitMs": 1_000})).await;
        sleep_ms(30_000).await;
        assert!(find_topic(cluster, "dlq.own").await.is_none());

        configure_topic_as(&broker, "bob").await;
        assert_eq!(dead_letters(&broker, 1).await[0]["value"], "salary");
        assert!(find_topic(cluster, "dlq.own").await.is_some());
        // The author of a topic is also the owner whose share contains it.
        let kind = Some("TOPIC_CREATED".to_owned());
        let query = HistoryQuery { topic: Some("dlq.own".to_owned()), kind, ..HistoryQuery::default() };
        let author = cluster.call(api::history(&query)).await.remove(0).author;
        assert!(author.starts_with("User:bob at ") && author.ends_with(" via broker 101"), "{author}");
    });
}

#[test]
fn a_reader_cannot_finish_records_without_a_lease() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let finish = json!({"finish": {"topic": "orders", "partition": 0, "ranges": [[0, 9]]}});
        assert_eq!(broker.post("/api/v1/groups/ci/partitions", &finish).await.status, 403);
    });
}

async fn hide_topic(cluster: &SimCluster, broker: &BrokerFixture, name: &str) {
    let all = rule("*", Operation::All, ResourceType::Topic, name);
    alter_acls(cluster, vec![AclBinding { permission: Permission::Deny, ..all }], None).await;
    wait_for_metadata(cluster, broker).await;
}

#[test]
fn the_reason_for_blocked_dead_letters_names_no_hidden_topic() {
    scenario(async |cluster| {
        let broker = start_with_wildcards(cluster).await;
        set_group_config(&broker, TOPIC_SETTING, "missing").await;
        let polled = post_to_group(&broker, "poll", write_salary(&broker).await).await;
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;
        deny_payroll(cluster).await;
        wait_for_metadata(cluster, &broker).await;
        set_group_config(&broker, TOPIC_SETTING, "").await;
        wait_until_blocked(&broker, "g", "payroll").await;

        hide_topic(cluster, &broker, "payroll").await;
        for response in [broker.get("/api/v1/groups/g").await, broker.delete("/api/v1/groups/g").await] {
            let text = String::from_utf8_lossy(&response.body);
            assert!(text.contains("dead letters") && !text.contains("payroll"), "{text}");
        }
    });
}

#[test]
fn a_hidden_topic_without_a_leader_does_not_fail_a_reset() {
    scenario(async |cluster| {
        let broker = start_with_wildcards(cluster).await;
        let first = json!({"to": "earliest", "topics": [{"topic": "payroll"}], "dryRun": false});
        post_to_group(&broker, "offsets", first).await;
        cluster.start_brokers(&[102], &[]).await;
        create_topic(cluster, "secret", 1, &[102]).await;
        wait_for_metadata(cluster, &broker).await;
        let second = json!({"to": "earliest", "topics": [{"topic": "secret"}], "dryRun": false});
        post_to_group(&broker, "offsets", second).await;

        hide_topic(cluster, &broker, "secret").await;
        BrokerFixture::of(cluster, 102).stop().await;
        let plan =
            post_to_group(&broker, "offsets", json!({"to": "earliest", "dryRun": true})).await.to_string();
        assert!(plan.contains("payroll") && !plan.contains("secret"), "{plan}");
    });
}
