//! Brokers have all permissions. Users must not gain any when a broker acts for them.

use access::{
    Operation::{AlterConfigs, Read, Write},
    ResourceType::{Group, Topic},
};
use http_api::routes;
use kafka_wire::{
    ErrorCode,
    messages::{
        AlterConfigsRequest, IncrementalAlterConfigsRequest, alter_configs, incremental_alter_configs,
    },
};
use serde_json::{Value, json};
use testkit::{DEADLINE, eventually};

use super::{
    EXISTING, Grants,
    cluster::{SecureCluster, Sender, Token},
};

const GROUP: &str = "mailer";
const DEAD_LETTERS: &str = "dlq.mailer";
const SETTING: &str = "errors.deadletterqueue.topic.name";
const OWNER: &str = "errors.deadletterqueue.topic.owner";

/// Kafka's number for the settings of a group.
const GROUP_RESOURCE: i8 = 32;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_do_not_lend_their_permissions() {
    let cluster = SecureCluster::start().await;
    let grants = Grants::from([
        (Read, Group, GROUP),
        (AlterConfigs, Group, GROUP),
        (Read, Topic, DEAD_LETTERS),
        (Write, Topic, DEAD_LETTERS),
        (Write, Topic, EXISTING.topic),
    ]);
    let tokens = cluster.add_users([grants.clone()].into()).await;
    forward_without_a_registration(&cluster).await;
    choose_a_dead_letter_topic(&cluster, &tokens[&grants]).await;
    redrive_a_forged_dead_letter(&cluster, &tokens[&grants]).await;
}

/// The metadata node cannot verify the proof of a broker that is new or was removed.
async fn forward_without_a_registration(cluster: &SecureCluster) {
    let path = format!("{}/{}", routes::LIST_KEYS.path, EXISTING.key);
    assert_eq!(cluster.get_as_broker("", &path).await.0, 200);
    let (status, body) = cluster.get_as_broker("x-on-behalf-of: 10.0.0.7 User:eve\r\n", &path).await;
    assert_eq!(status, 503, "{body}");
}

async fn choose_a_dead_letter_topic(cluster: &SecureCluster, token: &Token) {
    let mut client = cluster.log_in(token).await;
    let denied = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    for (topic, status, code) in [("dlq.billing", 403, denied), (DEAD_LETTERS, 200, ErrorCode::NONE)] {
        let path = routes::GET_GROUP_CONFIGS.path_with(&[&GROUP]);
        let body = json!({"configs": {SETTING: topic}});
        let sent = cluster.send(cluster.metadata_port(), Sender::User(token), "PATCH", &path, Some(&body));
        assert_eq!(sent.await.0, status, "{topic}");

        let config = alter_configs::AlterableConfig { name: SETTING.into(), value: Some(topic.into()) };
        let resources = vec![alter_configs::AlterConfigsResource {
            resource_type: GROUP_RESOURCE,
            resource_name: GROUP.into(),
            configs: vec![config.clone()],
        }];
        let response = client.call(2, &AlterConfigsRequest { resources, validate_only: true }).await;
        assert_eq!(response.responses[0].error_code, code, "{topic}");

        let name = config.name;
        let value = config.value;
        let resources = vec![incremental_alter_configs::AlterConfigsResource {
            resource_type: GROUP_RESOURCE,
            resource_name: GROUP.into(),
            configs: vec![incremental_alter_configs::AlterableConfig { name, config_operation: 0, value }],
        }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: true };
        assert_eq!(client.call(1, &request).await.responses[0].error_code, code, "{topic}");
    }

    // The owner of the topic is stored, but clients neither see nor change it as a setting.
    let port = cluster.metadata_port();
    let path = routes::GET_GROUP_CONFIGS.path_with(&[&GROUP]);
    let (_, image) = cluster.send(port, Sender::Administrator, "GET", routes::GET_CLUSTER.path, None).await;
    let (_, configs) = cluster.send(port, Sender::Administrator, "GET", &path, None).await;
    assert!(image.contains(OWNER) && !configs.contains(OWNER), "{image} {configs}");
    let forged = json!({"configs": {OWNER: null}});
    assert_eq!(cluster.send(port, Sender::User(token), "PATCH", &path, Some(&forged)).await.0, 400);
}

/// For a dead letter without a copy, the broker reads the record that its headers name.
async fn redrive_a_forged_dead_letter(cluster: &SecureCluster, token: &Token) {
    let topic = json!({"topicName": DEAD_LETTERS, "numPartitions": 1, "replicationFactor": 1});
    let port = cluster.metadata_port();
    assert_eq!(
        cluster.send(port, Sender::Administrator, "POST", routes::CREATE_TOPIC.path, Some(&topic)).await.0,
        201
    );
    let post = async |path: String, body: Value, expected: u16| {
        eventually("the broker accepts the request", DEADLINE, async || {
            let sent = cluster.send(cluster.broker_port(), Sender::User(token), "POST", &path, Some(&body));
            let (status, response) = sent.await;
            if status == expected { Ok(response) } else { Err(format!("{path}: {status} {response}")) }
        })
        .await
    };
    post(routes::PRODUCE.path_with(&[&EXISTING.topic]), json!({"records": [{"value": "pay"}]}), 200).await;
    let headers = [("topic", EXISTING.topic), ("partition", "0"), ("offset", "0"), ("group", GROUP)];
    let headers = headers.map(|(name, value)| json!({"key": format!("__dlq.errors.{name}"), "value": value}));
    post(
        routes::PRODUCE.path_with(&[&DEAD_LETTERS]),
        json!({"records": [{"value": null, "headers": headers}]}),
        200,
    )
    .await;
    let response =
        post(routes::REDRIVE_DEAD_LETTERS.path_with(&[&GROUP]), json!({"dryRun": false}), 409).await;
    assert!(response.contains("you lack the permission for Read on topic `orders`"), "{response}");
}
