//! The responses of the API with all of their fields.

use axum::http::{Method, Request};
use http_api::ErrorCode;
use serde_json::{Value, json};

use super::harness::TestNode;

const TOPICS: &str = "/api/v1/metadata/topics";

/// Starts a node with the registered brokers 101 to 103. No processes run at their addresses.
async fn node_with_brokers() -> TestNode {
    let node = TestNode::leading().await;
    for id in 101..=103 {
        node.register(id, 1).await;
    }
    node
}

fn keys(value: &Value) -> Vec<&str> {
    value.as_object().unwrap_or_else(|| panic!("not an object: {value}")).keys().map(String::as_str).collect()
}

fn orders() -> Value {
    json!({"topicName": "orders", "numPartitions": 3, "replicationFactor": 3})
}

#[tokio::test]
async fn controller_returns_its_own_address() {
    let node = TestNode::leading().await;
    let info = node.get("/api/v1/metadata/controller").await.expect_status(200);
    assert_eq!(keys(&info), ["controllerId", "controllerTerm", "controllerUrl", "timestamp"]);
    assert_eq!(info["controllerId"], 1);
    assert_eq!(info["controllerUrl"], node.url);
    assert_eq!(info["controllerTerm"], node.consensus.leader().term.0);
}

#[tokio::test]
async fn topic_is_created_altered_and_deleted() {
    let node = node_with_brokers().await;
    let created = node.post(TOPICS, &orders()).await.expect_status(201);
    assert_eq!(
        keys(&created),
        ["configs", "numPartitions", "partitions", "replicationFactor", "topicId", "topicName"]
    );
    let partition = &created["partitions"][0];
    assert_eq!(keys(partition), ["id", "isr", "leader", "leaderEpoch", "partitionEpoch", "replicas"]);
    assert_eq!(partition["leader"], partition["replicas"][0], "the preferred leader leads a new partition");
    assert_eq!(partition["replicas"].as_array().unwrap().len(), 3);
    assert_eq!(node.get(&format!("{TOPICS}/orders")).await.expect_status(200), created);
    assert_eq!(node.get(TOPICS).await.expect_status(200), json!([created]));

    node.post(TOPICS, &orders()).await.expect_problem(ErrorCode::TopicAlreadyExists);

    let grow = json!({"numPartitions": 5, "configs": {"retention.ms": "60000"}});
    let altered = node.call(Method::PATCH, &format!("{TOPICS}/orders"), &grow).await.expect_status(200);
    assert_eq!(altered["numPartitions"], 5);
    assert_eq!(altered["configs"], json!({"retention.ms": "60000"}));
    let shrink = json!({"numPartitions": 2});
    let refused = node.call(Method::PATCH, &format!("{TOPICS}/orders"), &shrink).await;
    refused.expect_problem(ErrorCode::InvalidPartitions);
    let back = json!({"configs": {"retention.ms": null}});
    let altered = node.call(Method::PATCH, &format!("{TOPICS}/orders"), &back).await.expect_status(200);
    assert_eq!(altered["configs"], json!({}));

    let deleted = node.send_empty(Method::DELETE, &format!("{TOPICS}/orders")).await;
    assert_eq!((deleted.status.as_u16(), deleted.body.as_str()), (204, ""));
    node.get(&format!("{TOPICS}/orders")).await.expect_problem(ErrorCode::UnknownTopic);
    node.send_empty(Method::DELETE, &format!("{TOPICS}/orders"))
        .await
        .expect_problem(ErrorCode::UnknownTopic);
}

#[tokio::test]
async fn images_of_the_past_are_restored() {
    let node = node_with_brokers().await;
    let image =
        async |query: String| node.get(&format!("/api/v1/metadata/cluster{query}")).await.expect_status(200);
    node.post(TOPICS, &orders()).await.expect_status(201);
    let created = image(String::new()).await;
    let change = json!({"numPartitions": 5, "configs": {"retention.ms": "60000"}});
    node.call(Method::PATCH, &format!("{TOPICS}/orders"), &change).await.expect_status(200);
    assert_eq!(node.send_empty(Method::DELETE, &format!("{TOPICS}/orders")).await.status, 204);

    let restored = image(format!("?version={}", created["version"])).await;
    for field in ["version", "brokers", "featureLevel", "topics", "totalPartitions"] {
        assert_eq!(restored[field], created[field], "{field}");
    }
    let current = image(String::new()).await;
    assert_eq!(image(format!("?at={}", u64::MAX)).await["version"], current["version"]);
    let empty = image("?at=0".to_owned()).await;
    assert_eq!((&empty["version"], &empty["brokers"], &empty["topics"]), (&json!(0), &json!([]), &json!([])));
}

#[tokio::test]
async fn differences_between_two_moments_have_their_author() {
    let node = node_with_brokers().await;
    let created = node.post(TOPICS, &orders()).await.expect_status(201);
    let version = node.get("/api/v1/metadata/cluster").await.expect_status(200)["version"].clone();
    let change = json!({"configs": {"retention.ms": "60000"}});
    node.call(Method::PATCH, &format!("{TOPICS}/orders"), &change).await.expect_status(200);
    let diff = async |query: String| node.get(&format!("/api/v1/metadata/diff{query}")).await;
    let find = |diff: &Value, path: &str| {
        let mut changes = diff["changes"].as_array().unwrap().iter();
        let found = changes.find(|change| change["subject"] == "topic:orders" && change["path"] == path);
        found.cloned().unwrap_or_else(|| panic!("{path} is missing in {diff}"))
    };

    let recent = diff(format!("?from={version}")).await.expect_status(200);
    assert_eq!((&recent["from"], &recent["omitted"]), (&version, &json!(0)));
    let changed = find(&recent, "configs.retention.ms");
    assert_eq!((&changed["before"], &changed["after"]), (&Value::Null, &json!("60000")));
    assert_eq!(changed["author"], "User:ANONYMOUS at 10.0.0.7");
    assert!(changed["time"].is_u64(), "{changed}");
    // The cluster is less than an hour old.
    let all = diff(String::new()).await.expect_status(200);
    assert_eq!(find(&all, "")["after"]["topicId"], created["topicId"]);
    let none = diff(format!("?from={version}&to={version}")).await.expect_status(200);
    assert_eq!(none["changes"], json!([]));
    for query in [format!("?from={}&to={version}", recent["to"]), format!("?from={version}&fromTime=1")] {
        diff(query).await.expect_problem(ErrorCode::InvalidParameter);
    }
}

#[tokio::test]
async fn topic_can_have_defaults_a_partition_count_or_assignments() {
    let node = node_with_brokers().await;
    let created = node.post(TOPICS, &json!({"topicName": "plain"})).await.expect_status(201);
    assert_eq!([&created["numPartitions"], &created["replicationFactor"]], [1, 3]);
    let body = json!({"topicName": "a", "partitionCount": 2, "replicationFactor": 1});
    assert_eq!(node.post(TOPICS, &body).await.expect_status(201)["numPartitions"], 2);
    let body = json!({"topicName": "b", "assignments": [[103, 101], [102, 103]]});
    let created = node.post(TOPICS, &body).await.expect_status(201);
    assert_eq!(created["replicationFactor"], 2);
    assert_eq!(created["partitions"][0]["replicas"], json!([103, 101]));
    assert_eq!(created["partitions"][1]["leader"], 102);
}

#[tokio::test]
async fn partition_leader_has_both_addresses() {
    let node = TestNode::leading().await;
    let body = json!({
        "brokerId": 101, "host": "localhost", "port": 8081, "kafkaPort": 19092, "rack": "a",
        "incarnationId": uuid::Uuid::new_v4(),
    });
    node.post("/api/v1/metadata/brokers", &body).await.expect_status(201);
    node.post(TOPICS, &json!({"topicName": "t", "numPartitions": 1, "replicationFactor": 1}))
        .await
        .expect_status(201);
    let leader = node.get(&format!("{TOPICS}/t/partitions/0/leader")).await.expect_status(200);
    let expected = json!({
        "brokerId": 101, "url": "http://localhost:8081", "kafkaAddress": "localhost:19092", "leaderEpoch": 0,
    });
    assert_eq!(leader, expected);
    let problem = node
        .get(&format!("{TOPICS}/t/partitions/7/leader"))
        .await
        .expect_problem(ErrorCode::UnknownPartition);
    assert_eq!(problem.fields["partition"], 7);
    node.get(&format!("{TOPICS}/t/partitions/-1/leader")).await.expect_problem(ErrorCode::UnknownPartition);
    node.get(&format!("{TOPICS}/none/partitions/0/leader")).await.expect_problem(ErrorCode::UnknownTopic);
}

#[tokio::test]
async fn registered_broker_is_listed_with_its_last_heartbeat() {
    let node = TestNode::leading().await;
    let incarnation = uuid::Uuid::new_v4();
    let registered = node.register_as(101, 1, incarnation).await.expect_status(201);
    assert_eq!(keys(&registered), ["brokerEpoch", "brokerId", "controllerInfo", "metadataVersion"]);
    let epoch = registered["brokerEpoch"].as_i64().unwrap();
    // The same process can repeat its registration.
    let again = node.register_as(101, 1, incarnation).await.expect_status(201);
    assert_eq!(again["brokerEpoch"], epoch);

    let heartbeat = "/api/v1/metadata/heartbeat/101";
    let body = json!({"brokerEpoch": epoch, "metadataVersion": 0});
    let answer = node.post(heartbeat, &body).await.expect_status(200);
    assert_eq!(
        keys(&answer),
        [
            "brokerStatus",
            "controllerId",
            "controllerTerm",
            "metadataVersion",
            "success",
            "timestamp",
            "voters"
        ]
    );
    assert_eq!(answer["metadataVersion"], registered["metadataVersion"]);
    assert_eq!(answer["brokerStatus"], "ONLINE");
    assert_eq!(answer["success"], true);
    // Without a body, like `curl -X POST`.
    assert_eq!(node.send_empty(Method::POST, heartbeat).await.expect_status(200)["brokerStatus"], "ONLINE");

    let stale = node
        .post(heartbeat, &json!({"brokerEpoch": epoch - 1}))
        .await
        .expect_problem(ErrorCode::StaleBrokerEpoch);
    assert_eq!(stale.fields["currentEpoch"], epoch);
    node.send_empty(Method::POST, "/api/v1/metadata/heartbeat/999")
        .await
        .expect_problem(ErrorCode::UnknownBroker);

    let shown = node.get("/api/v1/metadata/brokers/101").await.expect_status(200);
    assert_eq!(
        keys(&shown),
        [
            "brokerEpoch",
            "brokerId",
            "host",
            "incarnationId",
            "kafkaPort",
            "lastHeartbeat",
            "leaderPartitions",
            "port",
            "rack",
            "replicaPartitions",
            "status"
        ]
    );
    assert!(shown["lastHeartbeat"].as_u64().unwrap() >= answer["timestamp"].as_u64().unwrap());
    let body = json!({"brokerEpoch": epoch, "metadataVersion": registered["metadataVersion"]});
    node.post(heartbeat, &body).await.expect_status(200);
    let shown = node.get("/api/v1/metadata/brokers").await.expect_status(200)[0].clone();
    assert_eq!(
        (&shown["brokerId"], &shown["metadataVersion"]),
        (&json!(101), &registered["metadataVersion"])
    );
    assert_eq!(shown["lastCaughtUp"], shown["lastHeartbeat"]);
    node.get("/api/v1/metadata/brokers/999").await.expect_problem(ErrorCode::UnknownBroker);
}

#[tokio::test]
async fn broker_that_shuts_down_loses_its_leaderships() {
    let node = node_with_brokers().await;
    node.post(TOPICS, &orders()).await.expect_status(201);
    let epoch = node.get("/api/v1/metadata/brokers/101").await.expect_status(200)["brokerEpoch"].clone();
    let body = json!({"brokerEpoch": epoch, "wantShutdown": true});
    let answer = node.post("/api/v1/metadata/heartbeat/101", &body).await.expect_status(200);
    assert_eq!(answer["brokerStatus"], "DRAINING");
    let shown = node.get("/api/v1/metadata/brokers/101").await.expect_status(200);
    assert_eq!((&shown["status"], &shown["leaderPartitions"]), (&json!("DRAINING"), &json!(0)));
    let refused = node.send_empty(Method::DELETE, "/api/v1/metadata/brokers/101").await;
    assert_eq!(refused.expect_problem(ErrorCode::BrokerHoldsReplicas).fields["replicas"], 3);
    node.send_empty(Method::DELETE, &format!("{TOPICS}/orders")).await.expect_status(204);
    node.send_empty(Method::DELETE, "/api/v1/metadata/brokers/101").await.expect_status(204);
    node.send_empty(Method::DELETE, "/api/v1/metadata/brokers/101")
        .await
        .expect_problem(ErrorCode::UnknownBroker);
}

#[tokio::test]
async fn broker_settings_are_stored_per_broker_and_per_cluster() {
    let node = node_with_brokers().await;
    let all = "/api/v1/metadata/broker-configs";
    let one = "/api/v1/metadata/brokers/102/configs";
    assert_eq!(node.get(all).await.expect_status(200)["configs"], json!({}));
    let retention = |ms: Option<&str>| json!({"configs": {"log.retention.ms": ms}});
    let kept = node.call(Method::PATCH, all, &retention(Some("60000"))).await.expect_status(200);
    assert_eq!(keys(&kept), ["configs", "metadataVersion"]);
    assert_eq!(kept["configs"], json!({"log.retention.ms": "60000"}));
    node.call(Method::PATCH, one, &retention(Some("5"))).await.expect_status(200);
    let of_one = node.get(one).await.expect_status(200);
    assert_eq!((&of_one["brokerId"], &of_one["configs"]), (&json!(102), &json!({"log.retention.ms": "5"})));
    let image = node.get("/api/v1/metadata/cluster").await.expect_status(200);
    let expected =
        json!({"brokers": {"102": {"log.retention.ms": "5"}}, "cluster": {"log.retention.ms": "60000"}});
    assert_eq!(image["brokerConfigs"], expected);
    node.call(Method::PATCH, one, &retention(None)).await.expect_status(200);
    assert_eq!(node.get(one).await.expect_status(200)["configs"], json!({}));

    let read_only = json!({"configs": {"num.flush.threads": "9"}});
    let problem = node.call(Method::PATCH, one, &read_only).await.expect_problem(ErrorCode::InvalidConfig);
    assert!(problem.detail.contains("read-only"), "{problem}");
    node.get("/api/v1/metadata/brokers/9/configs").await.expect_problem(ErrorCode::UnknownBroker);
    let unknown = node.call(Method::PATCH, "/api/v1/metadata/brokers/9/configs", &retention(None)).await;
    unknown.expect_problem(ErrorCode::UnknownBroker);
}

#[tokio::test]
async fn group_settings_are_limited_and_do_not_need_the_group() {
    let node = node_with_brokers().await;
    let all = "/api/v1/metadata/group-configs";
    let one = "/api/v1/metadata/groups/a%2Fb/configs";
    assert_eq!(node.get(all).await.expect_status(200), json!([]));
    let session = |ms: Option<&str>| json!({"configs": {"consumer.session.timeout.ms": ms}});
    let kept = node.call(Method::PATCH, one, &session(Some("50000"))).await.expect_status(200);
    assert_eq!(keys(&kept), ["configs", "groupId", "metadataVersion"]);
    assert_eq!(
        (&kept["groupId"], &kept["configs"]),
        (&json!("a/b"), &json!({"consumer.session.timeout.ms": "50000"}))
    );
    assert_eq!(node.get(one).await.expect_status(200), kept);
    assert_eq!(node.get(all).await.expect_status(200), json!([kept]));
    let image = node.get("/api/v1/metadata/cluster").await.expect_status(200);
    assert_eq!(image["groupConfigs"], json!({"a/b": kept["configs"]}));
    serde_json::from_value::<http_api::ClusterImage>(image).unwrap();
    let history = node.get("/api/v1/metadata/history?limit=1").await.expect_status(200);
    assert_eq!(
        (&history[0]["kind"], &history[0]["subject"]),
        (&json!("GROUP_CONFIGS_CHANGED"), &json!("group:a/b"))
    );

    let problem =
        node.call(Method::PATCH, one, &session(Some("5"))).await.expect_problem(ErrorCode::InvalidConfig);
    assert_eq!(problem.fields["config"], "consumer.session.timeout.ms");
    let bound = "must be at least 45000, which is `group.consumer.min.session.timeout.ms`";
    assert!(problem.detail.contains(bound), "{problem}");
    let too_long = format!("/api/v1/metadata/groups/{}/configs", "g".repeat(1_025));
    node.call(Method::PATCH, &too_long, &session(Some("50000")))
        .await
        .expect_problem(ErrorCode::InvalidGroupId);

    node.call(Method::PATCH, one, &session(None)).await.expect_status(200);
    assert_eq!(node.get(one).await.expect_status(200)["configs"], json!({}));
    assert_eq!(node.get(all).await.expect_status(200), json!([]));
}

#[tokio::test]
async fn metadata_is_returned_as_image_as_deltas_or_as_unchanged() {
    let node = node_with_brokers().await;
    node.post(TOPICS, &orders()).await.expect_status(201);
    let response = node.get("/api/v1/metadata/cluster").await;
    let image = response.expect_status(200);
    assert_eq!(
        keys(&image),
        [
            "activeMetadataNodes",
            "brokerConfigs",
            "brokers",
            "changedAt",
            "clusterId",
            "controllerInfo",
            "controllerLeaderId",
            "featureLevel",
            "full",
            "timeline",
            "topics",
            "totalPartitions",
            "version"
        ]
    );
    assert_eq!((&image["totalPartitions"], &image["full"]), (&json!(3), &json!(true)));
    assert_eq!(image["controllerInfo"]["controllerId"], image["controllerLeaderId"]);
    assert_eq!(image["activeMetadataNodes"][0]["nodeId"], 1);
    let version = image["version"].as_u64().unwrap();
    let etag = format!("\"{version}\"");
    assert_eq!(response.header("etag"), Some(etag.as_str()));
    serde_json::from_value::<http_api::ClusterImage>(image.clone()).unwrap();

    let unchanged = Request::get("/api/v1/metadata/cluster").header("if-none-match", &etag);
    let unchanged = node.send(unchanged.body(axum::body::Body::empty()).unwrap()).await;
    assert_eq!((unchanged.status.as_u16(), unchanged.body.as_str()), (304, ""));
    assert_eq!(unchanged.header("etag"), Some(etag.as_str()));

    node.post(TOPICS, &json!({"topicName": "t", "numPartitions": 1, "replicationFactor": 1}))
        .await
        .expect_status(201);
    let deltas = node.get(&format!("/api/v1/metadata/cluster?since={version}")).await.expect_status(200);
    assert_eq!(keys(&deltas), ["changedAt", "deltas", "fromVersion", "timeline", "version"]);
    assert_eq!(deltas["fromVersion"], version);
    assert_eq!(deltas["deltas"].as_array().unwrap().len(), 1);
    assert_eq!(deltas["deltas"][0]["event"]["kind"], "TOPIC_CREATED");
    assert_eq!(deltas["deltas"][0]["version"], deltas["version"]);
    let newest = deltas["version"].as_u64().unwrap();
    let nothing = node.get(&format!("/api/v1/metadata/cluster?since={newest}")).await.expect_status(200);
    assert_eq!(
        nothing,
        json!({
            "fromVersion": newest, "version": newest, "changedAt": deltas["changedAt"],
            "timeline": image["timeline"], "deltas": [],
        })
    );
    let ahead = node.get(&format!("/api/v1/metadata/cluster?since={}", newest + 1)).await;
    assert_eq!(ahead.header("etag"), Some(format!("\"{newest}\"").as_str()));
    assert_eq!(ahead.expect_status(200), nothing);

    let changed = Request::get("/api/v1/metadata/cluster").header("if-none-match", &etag);
    let changed = node.send(changed.body(axum::body::Body::empty()).unwrap()).await.expect_status(200);
    assert_eq!(changed["version"], newest);
}

#[tokio::test]
async fn retry_with_the_same_idempotency_key_has_the_same_result() {
    let node = node_with_brokers().await;
    let post = |key: &str, body: &Value| {
        let request = Request::post(TOPICS).header("idempotency-key", key);
        node.send(request.body(body.to_string().into()).unwrap())
    };
    let key = uuid::Uuid::new_v4().to_string();
    let first = post(&key, &orders()).await.expect_status(201);
    assert_eq!(post(&key, &orders()).await.expect_status(201), first);
    let other = json!({"topicName": "other", "numPartitions": 1, "replicationFactor": 1});
    post(&key, &other).await.expect_problem(ErrorCode::IdempotencyKeyReused);
    let problem = post("no-uuid", &other).await.expect_problem(ErrorCode::InvalidParameter);
    assert_eq!(problem.fields["value"], "no-uuid");
}

#[tokio::test]
async fn large_changes_enter_the_log_only_if_they_are_valid_and_new() {
    let node = node_with_brokers().await;
    let post = |key: u128, body: &Value| {
        let request = Request::post(TOPICS).header("idempotency-key", uuid::Uuid::from_u128(key).to_string());
        node.send(request.body(body.to_string().into()).unwrap())
    };
    let valid = json!({"topicName": "orders", "assignments": vec![[101]; 1_000]});
    let mut invalid = json!({"topicName": "other", "numPartitions": 1, "replicationFactor": 1});
    invalid["configs"] = (0..30_000).map(|number| (number.to_string(), "")).collect();

    let created = post(1, &valid).await.expect_status(201);
    assert_eq!(post(1, &valid).await.expect_status(201), created);
    post(1, &invalid).await.expect_problem(ErrorCode::IdempotencyKeyReused);
    post(2, &valid).await.expect_status(409);
    post(3, &invalid).await.expect_problem(ErrorCode::InvalidConfig);
    let log = node.get("/api/v1/raft/log").await.body;
    assert_eq!(log.matches(r#""createTopic""#).count(), 1);
}

#[tokio::test]
async fn isr_changes_are_compare_and_set() {
    let node = node_with_brokers().await;
    let created = node.post(TOPICS, &orders()).await.expect_status(201);
    let partition = &created["partitions"][0];
    let leader = partition["leader"].as_i64().unwrap();
    let shown = node.get(&format!("/api/v1/metadata/brokers/{leader}")).await.expect_status(200);
    let change = json!({
        "topicName": "orders", "topicId": created["topicId"], "partition": 0, "leaderEpoch": partition["leaderEpoch"],
        "partitionEpoch": partition["partitionEpoch"],
        "newIsr": [{"brokerId": leader, "brokerEpoch": shown["brokerEpoch"]}],
    });
    let body = json!({"brokerId": leader, "brokerEpoch": shown["brokerEpoch"], "changes": [change, change]});
    let answer = node.post("/api/v1/metadata/isr", &body).await.expect_status(200);
    assert_eq!(answer["results"][0]["state"]["isr"], json!([leader]));
    assert_eq!(answer["results"][1]["problem"]["code"], "INVALID_UPDATE_VERSION");
    assert!(answer["metadataVersion"].as_u64() > Some(0));
}

#[tokio::test]
async fn history_contains_authors_and_changes() {
    let node = node_with_brokers().await;
    node.post(TOPICS, &orders()).await.expect_status(201);
    let events = node.get("/api/v1/metadata/history?topic=orders").await.expect_status(200);
    let created = &events[0];
    assert_eq!(
        keys(created),
        ["after", "author", "before", "kind", "requestId", "subject", "time", "version"]
    );
    assert_eq!((&created["kind"], &created["subject"]), (&json!("TOPIC_CREATED"), &json!("topic:orders")));
    assert_eq!(created["before"], Value::Null);
    assert_eq!(created["author"], "User:ANONYMOUS at 10.0.0.7");
    let events = node.get("/api/v1/metadata/history?broker=101&limit=1").await.expect_status(200);
    assert_eq!(events[0]["kind"], "BROKER_REGISTERED");
    assert_eq!(events[0]["author"], "broker:101");
    let all = node.get("/api/v1/metadata/history?since=0").await.expect_status(200);
    let kinds: Vec<_> = all.as_array().unwrap().iter().map(|event| event["kind"].as_str().unwrap()).collect();
    let registered = "BROKER_REGISTERED";
    assert_eq!(kinds, [registered, registered, registered, "TOPIC_CREATED"]);
    let path = format!("/api/v1/metadata/history?limit=1&before={}", created["version"]);
    assert_eq!(node.get(&path).await.expect_status(200)[0]["kind"], registered);
}

#[tokio::test]
async fn raft_state_and_log_are_returned() {
    let node = node_with_brokers().await;
    let status = node.get("/api/v1/raft/status").await.expect_status(200);
    for field in [
        "nodeId",
        "state",
        "isLeader",
        "currentTerm",
        "leaderId",
        "commitIndex",
        "lastApplied",
        "metadataVersion",
        "lastLogIndex",
        "snapshotIndex",
        "members",
        "replication",
        "contacts",
        "storage",
    ] {
        assert!(status.get(field).is_some(), "{field} in {status}");
    }
    assert_eq!(status["state"], "LEADER");
    let log = node.get("/api/v1/raft/log?from=0&limit=1000").await.expect_status(200);
    let kinds: Vec<_> = log.as_array().unwrap().iter().map(|entry| entry["kind"].as_str().unwrap()).collect();
    assert!(kinds.contains(&"MEMBERSHIP") && kinds.contains(&"COMMAND"), "{kinds:?}");
    let newest = node.get("/api/v1/raft/log?limit=1").await.expect_status(200);
    // Raft may have written an entry in the meantime.
    assert_eq!(newest.as_array().unwrap().len(), 1);
    assert!(newest[0]["index"].as_u64() >= log.as_array().unwrap().last().unwrap()["index"].as_u64());
    assert_eq!(node.get("/api/v1/raft/members").await.expect_status(200)[0]["voter"], true);
    let events = node.get("/api/v1/raft/events").await.expect_status(200);
    let last = events.as_array().unwrap().last().unwrap();
    assert_eq!(
        (&last["kind"], &last["term"]),
        (&json!("TERM_COMMITTED"), &status["currentTerm"]),
        "{events}"
    );
    let later = node.get(&format!("/api/v1/raft/events?since={}", last["id"])).await.expect_status(200);
    assert_eq!(later, json!([]));
    let terms = node.get("/api/v1/raft/terms?limit=1").await.expect_status(200);
    assert_eq!((&terms[0]["term"], &terms[0]["leaderId"]), (&status["currentTerm"], &json!(1)), "{terms}");
    node.get("/api/v1/raft/terms?limit=0").await.expect_problem(ErrorCode::InvalidParameter);
}

#[tokio::test]
async fn producer_ids_internal_topics_and_feature_level_can_be_changed() {
    let node = node_with_brokers().await;
    let epoch = node.get("/api/v1/metadata/brokers/101").await.expect_status(200)["brokerEpoch"].clone();
    let body = json!({"brokerId": 101, "brokerEpoch": epoch});
    let first = node.post("/api/v1/metadata/producer-ids", &body).await.expect_status(200);
    let second = node.post("/api/v1/metadata/producer-ids", &body).await.expect_status(200);
    let next = first["firstProducerId"].as_i64().unwrap() + first["count"].as_i64().unwrap();
    assert_eq!(second["firstProducerId"], next);

    let internal_topic = |name: &str| {
        json!({"brokerId": 101, "brokerEpoch": epoch, "topicName": name, "numPartitions": 50,
        "replicationFactor": 3, "configs": {"cleanup.policy": "compact"}})
    };
    let path = "/api/v1/metadata/internal-topics";
    let made = node.post(path, &internal_topic("__consumer_offsets")).await.expect_status(201);
    assert_eq!((&made["numPartitions"], &made["replicationFactor"]), (&json!(50), &json!(3)));
    node.post(path, &internal_topic("__consumer_offsets"))
        .await
        .expect_problem(ErrorCode::TopicAlreadyExists);
    node.post(path, &internal_topic("orders")).await.expect_problem(ErrorCode::InvalidTopicName);

    assert_eq!(
        node.send_empty(Method::POST, "/api/v1/metadata/elections").await.expect_status(200)["elected"],
        0
    );
    let features = node.get("/api/v1/metadata/features").await.expect_status(200);
    assert_eq!(features["level"], features["maxLevel"], "a new cluster has the highest level");
    let too_high = json!({"level": 60_000});
    node.post("/api/v1/metadata/features", &too_high).await.expect_problem(ErrorCode::InvalidFeatureLevel);
}

#[tokio::test]
async fn readiness_has_reasons_and_metrics_have_kafkas_names() {
    let node = node_with_brokers().await;
    assert_eq!(node.get("/readyz").await.expect_status(200), json!({"ready": true}));
    let verbose = node.get("/readyz?verbose").await.expect_status(200);
    assert_eq!(verbose["checks"][0]["name"], "leader");
    assert!(verbose["checks"][0]["detail"].as_str().unwrap().contains("this node leads"));
    let text = node.get("/metrics").await;
    assert_eq!(text.status, 200);
    for line in [
        "kafka_brokers 3",
        "kafka_controller_kafkacontroller_activecontrollercount 1",
        "kafka_controller_kafkacontroller_offlinepartitionscount 0",
        "kafka_server_raftmetrics_current_state{current_state=\"leader\"} 1",
        "dmq_request_duration_seconds_count{api=\"/api/v1/metadata/brokers\",status=\"2xx\"} 3",
    ] {
        assert!(text.body.lines().any(|found| found == line), "{line} in {}", text.body);
    }
    let commit_time = text.body.lines().find_map(|line| line.strip_prefix("dmq_raft_commit_seconds_total "));
    let seconds: f64 = commit_time.unwrap().parse().unwrap();
    assert!((1e-6..100.0).contains(&seconds), "{seconds}");
}

#[tokio::test]
async fn linearizable_reads_succeed() {
    let node = node_with_brokers().await;
    for path in ["controller", "cluster", "topics", "brokers", "brokers/101", "features"] {
        node.get(&format!("/api/v1/metadata/{path}?consistency=linearizable")).await.expect_status(200);
    }
}
