//! Dead letters (KIP-1191): records that a share group does not deliver again are copied to a
//! topic, and can be sent back.

use std::{collections::BTreeSet, time::Duration};

use access::quota::QuotaKey;
use common::{Offset, TopicId};
use http_api::topics::RestoreTopicRequest;
use kafka_wire::{
    ErrorCode,
    messages::{DeleteGroupsRequest, MetadataRequest, metadata::MetadataRequestTopic},
};
use metadata_client::{HttpClient, api};
use record_batch::{BatchBuilder, Compression};
use serde_json::{Value, json};
use sim::{SimCluster, eventually, scenario, sleep_ms};

use crate::{
    quotas::{all_client_ids, set_quota},
    support::{
        BrokerFixture,
        groups::{NO_REBALANCE_DELAY, post_to_group, set_group_config, start_coordinator},
        kafka::{batch, produce_request, produce_undecodable},
        metadata::{PUSH_MS, create_topic, delete_topic, find_topic, id_of_topic},
    },
    waiting_records::configure,
};

const SETTINGS: &[&str] =
    &["share.coordinator.state.topic.num.partitions=2", "group.share.delivery.count.limit=2"];

/// The topic for the dead letters of a group. If it is empty, the broker creates one.
const TOPIC_SETTING: &str = "errors.deadletterqueue.topic.name";

async fn start(cluster: &SimCluster) -> BrokerFixture {
    let broker = start_coordinator(cluster, &[NO_REBALANCE_DELAY, SETTINGS].concat()).await;
    let written = broker.call(9, &produce_request(-1, 0, batch(&["a", "b", "c"]))).await;
    assert_eq!(written.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    broker
}

async fn poll(broker: &BrokerFixture) -> Value {
    post_to_group(broker, "poll", json!({"topics": ["orders"], "maxWaitMs": 20_000, "leaseMs": 60_000})).await
}

/// Waits until the group has this number of dead letters, and returns them.
pub(crate) async fn dead_letters(broker: &BrokerFixture, count: usize) -> Vec<Value> {
    let mut letters = Vec::new();
    eventually("the dead letters are written", async || {
        let response: Value = broker.get("/api/v1/groups/g/dead").await.json().unwrap();
        // The response to a failed request has no list.
        let Some(listed) = response["deadLetters"].as_array() else { return false };
        letters.clone_from(listed);
        letters.len() == count
    })
    .await;
    letters
}

#[test]
fn rejected_records_become_dead_letters_and_can_be_sent_back() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        assert!(dead_letters(&broker, 0).await.is_empty());
        let polled = poll(&broker).await;
        let second = json!([{"topic": "orders", "partition": 0, "offset": 1}]);
        let reject =
            json!({"lease": polled["lease"], "records": second, "reject": true, "error": "no address"});
        assert_eq!(post_to_group(&broker, "ack", reject).await["acknowledged"], 1);
        post_to_group(&broker, "ack", json!({"lease": polled["lease"]})).await;

        let letter = dead_letters(&broker, 1).await.remove(0);
        let position = (&letter["topic"], &letter["partition"], &letter["offset"], &letter["deliveryCount"]);
        assert_eq!(position, (&json!("orders"), &json!(0), &json!(1), &json!(1)));
        assert_eq!((&letter["value"], &letter["error"]), (&json!("b"), &json!("no address")));
        eventually("the record is archived", async || {
            let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
            group["lag"] == 0
        })
        .await;

        // A dry run changes nothing.
        let dry_run = post_to_group(&broker, "redrive", json!({"errorContains": "address"})).await;
        assert_eq!((&dry_run["dryRun"], &dry_run["deadLetters"][0]["id"]), (&json!(true), &letter["id"]));
        assert_eq!(dead_letters(&broker, 1).await.len(), 1);
        let other =
            post_to_group(&broker, "redrive", json!({"errorContains": "disk", "dryRun": false})).await;
        assert_eq!(other["deadLetters"], json!([]));

        let sent = post_to_group(&broker, "redrive", json!({"ids": [letter["id"]], "dryRun": false})).await;
        assert_eq!(sent["deadLetters"][0]["offset"], 3, "{sent}");
        assert_eq!(dead_letters(&broker, 0).await.len(), 0);
        let again = post_to_group(&broker, "redrive", json!({"dryRun": false})).await;
        assert_eq!(again["deadLetters"], json!([]));
        let polled = poll(&broker).await;
        assert_eq!(
            (&polled["records"][0]["offset"], &polled["records"][0]["value"]),
            (&json!(3), &json!("b"))
        );
        broker.stop().await;
    });
}

#[test]
fn a_lease_covers_only_its_own_records_even_after_a_restart() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let request = json!({"topics": ["orders"], "maxWaitMs": 20_000, "maxRecords": 1});
        let polled = post_to_group(&broker, "poll", request).await;
        let lease = polled["lease"].as_str().unwrap();
        broker.stop().await;
        let broker = start(cluster).await;
        let (_, positions) = lease.split_once('/').unwrap();
        for forged in [lease.replace(":0-0:", ":0-2:"), format!("{}/{positions}", uuid::Uuid::nil().simple())]
        {
            let response =
                broker.post("/api/v1/groups/g/ack", &json!({"lease": forged, "reject": true})).await;
            let problem: Value = response.json().unwrap();
            assert_eq!(problem["refused"][0]["reason"], "notLeased", "{problem}");
        }
        let late = post_to_group(&broker, "ack", json!({"lease": lease, "reject": true})).await;
        assert_eq!(late["acknowledged"], 1);
        assert_eq!(dead_letters(&broker, 1).await[0]["value"], "a");
    });
}

/// Waits until the dead letters of a group are blocked for a reason that contains this text.
pub(crate) async fn wait_until_blocked(broker: &BrokerFixture, group: &str, reason: &str) {
    eventually("the dead letters are blocked", async || {
        let blocked: Value = broker.get("/api/v1/storage/blocked-groups").await.json().unwrap();
        blocked[group].as_str().is_some_and(|text| text.contains(reason))
    })
    .await;
}

#[test]
fn dead_letters_and_redrives_count_against_the_quotas_of_the_reader() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let clients = all_client_ids();
        let bytes = QuotaKey::ProducerByteRate;
        let partitions = QuotaKey::ControllerMutationRate;
        for key in [bytes, partitions] {
            set_quota(cluster, &clients, key, Some(0.001)).await;
        }
        assert_eq!(reject_next(&broker).await, 3);
        wait_until_blocked(&broker, "g", "producer_byte_rate").await;
        dead_letters(&broker, 1).await;
        let sent = try_redrive(&broker, json!({"dryRun": false})).await;
        assert_eq!(sent["deadLetters"][0]["problem"]["code"], "QUOTA_EXCEEDED", "{sent}");
        set_quota(cluster, &clients, bytes, None).await;
        dead_letters(&broker, 3).await;

        let poll = json!({"topics": ["orders"], "maxWaitMs": 20_000});
        let polled: Value = broker.post("/api/v1/groups/h/poll", &poll).await.json().unwrap();
        broker.post("/api/v1/groups/h/ack", &json!({"lease": polled["lease"], "reject": true})).await;
        wait_until_blocked(&broker, "h", "controller_mutation_rate").await;
        assert!(find_topic(cluster, "dlq.h").await.is_none());
    });
}

/// The dead letter contained the number of deliveries as the reason.
#[test]
fn a_rejection_of_the_last_delivery_is_the_reason_of_the_dead_letter() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let polled = poll(&broker).await;
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "records": [], "release": true}))
            .await;
        let polled = poll(&broker).await;
        assert_eq!(polled["records"][0]["deliveryCount"], 2, "{polled}");
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;
        assert_eq!(dead_letters(&broker, 1).await[0]["error"], "rejected by a consumer");
        broker.stop().await;
    });
}

/// The leader has the reason only in memory until then.
#[test]
fn a_rejection_waits_for_its_dead_letter() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let polled = poll(&broker).await;
        let reject = async |offset: i64| {
            let records = json!([{"topic": "orders", "partition": 0, "offset": offset}]);
            let request =
                json!({"lease": polled["lease"], "records": records, "reject": true, "error": "no"});
            assert_eq!(post_to_group(&broker, "ack", request).await["acknowledged"], 1);
        };
        reject(0).await;
        // The first dead letter also creates the topic, which can take longer.
        dead_letters(&broker, 1).await;
        reject(1).await;
        let listed: Value = broker.get("/api/v1/groups/g/dead").await.json().unwrap();
        assert_eq!(listed["deadLetters"].as_array().map(Vec::len), Some(2), "{listed}");
        broker.stop().await;
    });
}

/// Writes a record with this size to partition 1, and a small one after it.
async fn produce_large(broker: &BrokerFixture, bytes: usize) {
    let mut records = BatchBuilder::new(Compression::Zstd);
    records.record(1_000, None, Some(&vec![b'x'; bytes])).record(1_000, None, Some(b"after"));
    let request = produce_request(-1, 1, records.build(Offset(0)).unwrap().into());
    assert_eq!(
        broker.call(9, &request).await.responses[0].partition_responses[0].error_code,
        ErrorCode::NONE
    );
}

/// Polls until the record after the large one arrives. Returns all responses with records.
async fn poll_past_large(broker: &BrokerFixture) -> Vec<Value> {
    let mut responses = Vec::new();
    loop {
        let request = json!({"topics": ["orders"], "maxWaitMs": 30_000, "leaseMs": 600_000});
        let polled = post_to_group(broker, "poll", request).await;
        let records = polled["records"].as_array().unwrap();
        assert!(!records.is_empty(), "the group has stopped");
        let is_past = records.iter().any(|record| record["value"] == "after");
        responses.push(polled);
        if is_past {
            return responses;
        }
    }
}

/// Returns the response whose only record has a value of this size.
fn find_large(responses: &[Value], bytes: usize) -> &Value {
    let is_large = |polled: &&Value| match polled["records"].as_array().unwrap().as_slice() {
        [record] => record["value"].as_str().unwrap().len() == bytes && record["deliveryCount"] == 1,
        _ => false,
    };
    responses.iter().find(is_large).expect("the large record is returned alone")
}

#[test]
fn a_record_of_64_mib_is_polled_alone() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        produce_large(&broker, 64 << 20).await;
        let responses = poll_past_large(&broker).await;
        let lease = &find_large(&responses, 64 << 20)["lease"];
        assert_eq!(post_to_group(&broker, "ack", json!({"lease": lease})).await["acknowledged"], 1);
        broker.stop().await;
    });
}

/// The dead letter had the number of deliveries as its reason.
#[test]
fn a_record_that_is_too_large_for_a_poll_is_a_dead_letter_with_this_reason() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        set_group_config(&broker, "errors.deadletterqueue.copy.record.enable", "false").await;
        produce_large(&broker, 66 << 20).await;
        poll_past_large(&broker).await;
        let letter = dead_letters(&broker, 1).await.remove(0);
        assert_eq!((&letter["partition"], &letter["offset"]), (&json!(1), &json!(0)));
        assert!(letter["error"].as_str().unwrap().starts_with("a poll over REST cannot return"), "{letter}");
        broker.stop().await;
    });
}

/// The dead letter of a record above 16 MiB had neither key nor value.
#[test]
fn a_record_that_is_too_large_for_a_page_is_copied_and_sent_back() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        produce_large(&broker, 17 << 20).await;
        let size = async |offset: i64| {
            let path = format!("/api/v1/topics/orders/partitions/1/records?offset={offset}");
            let problem: Value = broker.get(&path).await.json().unwrap();
            assert_eq!(problem["code"], "RECORD_TOO_LARGE", "{problem}");
            problem["value"].as_u64().unwrap()
        };
        let responses = poll_past_large(&broker).await;
        let lease = &find_large(&responses, 17 << 20)["lease"];
        post_to_group(&broker, "ack", json!({"lease": lease, "reject": true})).await;
        let letter = dead_letters(&broker, 1).await.remove(0);
        assert_eq!((&letter["partition"], &letter["value"]), (&json!(1), &Value::Null));
        assert!(letter["largeBytes"].as_u64().unwrap() > size(0).await, "the headers are longer");
        let sent = post_to_group(&broker, "redrive", json!({"ids": [letter["id"]], "dryRun": false})).await;
        assert_eq!(sent["deadLetters"][0]["offset"], 2, "{sent}");
        assert_eq!(size(2).await, size(0).await);
        broker.stop().await;
    });
}

#[test]
fn groups_that_share_a_topic_list_and_send_back_only_their_own_dead_letters() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        set_group_config(&broker, TOPIC_SETTING, "dlq.other").await;
        let polled = poll(&broker).await;
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;
        let ids: Vec<Value> =
            dead_letters(&broker, 3).await.iter().map(|letter| letter["id"].clone()).collect();
        let post_to_other = async |path: &str, request: Value| -> Value {
            broker.post(&format!("/api/v1/groups/other/{path}"), &request).await.json().unwrap()
        };
        post_to_other("poll", json!({"topics": ["orders"], "maxWaitMs": 20_000})).await;
        let listed: Value = broker.get("/api/v1/groups/other/dead").await.json().unwrap();
        assert_eq!((&listed["topic"], &listed["deadLetters"]), (&json!("dlq.other"), &json!([])));
        for request in [json!({"ids": ids, "dryRun": false}), json!({"dryRun": false})] {
            let sent = post_to_other("redrive", request).await;
            assert_eq!(sent["deadLetters"], json!([]), "{sent}");
        }
        let sent = post_to_group(&broker, "redrive", json!({"dryRun": false})).await;
        assert_eq!(sent["deadLetters"].as_array().map(Vec::len), Some(3), "{sent}");
        broker.stop().await;
    });
}

/// KAFKA-20672: without a consumer, dead letters waited forever after a failover.
#[test]
fn dead_letters_that_wait_are_written_after_a_restart() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        set_group_config(&broker, TOPIC_SETTING, "missing").await;
        let polled = poll(&broker).await;
        let reject = json!({"lease": polled["lease"], "reject": true, "error": "no address"});
        assert_eq!(post_to_group(&broker, "ack", reject).await["acknowledged"], 3);
        broker.stop().await;
        let broker = start(cluster).await;
        assert!(find_topic(cluster, "dlq.g").await.is_none());
        set_group_config(&broker, TOPIC_SETTING, "").await;
        eventually("the topic exists", async || find_topic(cluster, "dlq.g").await.is_some()).await;
        let letters = dead_letters(&broker, 3).await;
        let values: BTreeSet<_> = letters.iter().filter_map(|letter| letter["value"].as_str()).collect();
        assert_eq!(values, BTreeSet::from(["a", "b", "c"]));
        broker.stop().await;
    });
}

#[test]
fn records_that_are_delivered_too_often_become_dead_letters() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        // The last delivery contains a single record, so that one bad record does not archive
        // others.
        for (delivery, count) in [(1, 3), (2, 1), (2, 1), (2, 1)] {
            let polled = poll(&broker).await;
            assert_eq!(polled["records"].as_array().unwrap().len(), count, "{polled}");
            assert_eq!(polled["records"][0]["deliveryCount"], delivery, "{polled}");
            post_to_group(&broker, "ack", json!({"lease": polled["lease"], "records": [], "release": true}))
                .await;
        }
        let letters = dead_letters(&broker, 3).await;
        assert_eq!(letters[0]["error"], "delivered 2 times, which is the limit");
        // They survive a restart, like any other record.
        broker.stop().await;
        let broker = start(cluster).await;
        assert_eq!(dead_letters(&broker, 3).await, letters);
        broker.stop().await;
    });
}

#[test]
fn other_clients_of_the_topic_neither_block_nor_hide_dead_letters() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let topics = Some(vec![MetadataRequestTopic { name: Some("dlq.g".into()), ..Default::default() }]);
        broker
            .call(9, &MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() })
            .await;

        let polled = poll(&broker).await;
        produce_undecodable(&broker, "dlq.g").await;
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;
        dead_letters(&broker, 3).await;
        let configs = find_topic(cluster, "dlq.g").await.unwrap().configs;
        let limits = ["cleanup.policy", "retention.bytes", "retention.ms"].map(|name| configs[name].as_str());
        assert_eq!(limits, ["delete", "-1", "-1"], "no default of the cluster applies");
    });
}

#[test]
fn only_other_groups_poll_dead_letters_and_keep_their_headers() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let polled = poll(&broker).await;
        post_to_group(&broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;
        dead_letters(&broker, 3).await;
        let request = json!({"topics": ["dlq.g"], "maxWaitMs": 20_000, "maxRecords": 1});
        assert_eq!(broker.post("/api/v1/groups/g/poll", &request).await.status, 400);

        let polled: Value = broker.post("/api/v1/groups/h/poll", &request).await.json().unwrap();
        let reject = json!({"lease": polled["lease"], "reject": true, "error": "again"});
        broker.post("/api/v1/groups/h/ack", &reject).await;
        let listed: Value = broker.get("/api/v1/groups/h/dead").await.json().unwrap();
        let headers = &polled["records"][0]["headers"];
        assert!(headers.as_array().is_some_and(|headers| !headers.is_empty()), "{polled}");
        assert_eq!(&listed["deadLetters"][0]["headers"], headers);
    });
}

#[test]
fn lists_and_redrives_report_the_records_that_they_cannot_read() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        assert_eq!(reject_next(&broker).await, 3);
        dead_letters(&broker, 3).await;
        produce_undecodable(&broker, "dlq.g").await;
        for page in [
            post_to_group(&broker, "redrive", json!({"errorContains": "other"})).await,
            try_redrive(&broker, json!({"ids": ["0:3"], "dryRun": false})).await,
            try_redrive(&broker, json!({"dryRun": false})).await,
            broker.get("/api/v1/groups/g/dead").await.json().unwrap(),
        ] {
            let unreadable = &page["unreadable"][0];
            assert!(unreadable["id"] == "0:3" && unreadable["count"] == 1, "{page}");
            assert!(unreadable["reason"].as_str().unwrap().contains("dlq.g-0"), "{page}");
        }
        let call = api::redrive("g", &serde_json::from_value(json!({"dryRun": false})).unwrap());
        let result = call.send(&HttpClient::default(), &broker.url()).await.unwrap();
        assert_eq!(result.unreadable.len(), 1, "`dmq` gets the result despite the status");
        dead_letters(&broker, 0).await;
    });
}

/// Sends a redrive, and checks that its status shows whether dead letters remain.
async fn try_redrive(broker: &BrokerFixture, request: Value) -> Value {
    let response = broker.post("/api/v1/groups/g/redrive", &request).await;
    let body: Value = response.json().unwrap();
    let has_failed = body["deadLetters"].as_array().unwrap().iter().any(|it| it["problem"].is_object());
    let expected = if has_failed || body["unreadable"].is_array() {
        (409, Some("REDRIVE_INCOMPLETE"))
    } else {
        (200, None)
    };
    assert_eq!((response.status.as_u16(), body["code"].as_str()), expected, "{body}");
    body
}

/// Rejects the records of one poll, and returns their number.
async fn reject_next(broker: &BrokerFixture) -> u64 {
    let reject = json!({"lease": poll(broker).await["lease"], "reject": true});
    post_to_group(broker, "ack", reject).await["acknowledged"].as_u64().unwrap()
}

#[test]
fn a_redrive_with_too_many_gaps_writes_nothing_and_a_full_one_succeeds() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        broker.call(9, &produce_request(-1, 0, batch(&vec!["v"; 4_007]))).await;
        let mut rejected = 0;
        while rejected < 4_010 {
            rejected += reject_next(&broker).await;
        }
        let end = async |topic: &str| {
            let path = format!("/api/v1/topics/{topic}/partitions/0/records?offset=latest");
            broker.get(&path).await.json::<Value>().unwrap()["highWatermark"].clone()
        };
        eventually("the dead letters are written", async || end("dlq.g").await == 4_010).await;
        let ids: Vec<String> = (1..4_010).step_by(2).map(|offset| format!("0:{offset}")).collect();
        for (index, ids) in ids.chunks(250).enumerate() {
            let request = json!({"ids": ids, "dryRun": false});
            let response = broker.post("/api/v1/groups/g/redrive", &request).await;
            assert_eq!(response.status, if index < 8 { 200 } else { 400 });
        }
        assert_eq!(end("orders").await, 6_010);
        for _ in 0..3 {
            post_to_group(&broker, "redrive", json!({"dryRun": false})).await;
        }
        dead_letters(&broker, 0).await;
        assert_eq!(end("orders").await, 8_020);
    });
}

#[test]
fn a_redrive_with_failing_writes_marks_each_record_that_it_writes() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let large = (0..150).map(|number| (number * 7_919).to_string()).collect::<Vec<_>>().concat();
        broker.call(9, &produce_request(-1, 0, batch(&vec!["v"; 3_997]))).await;
        let mut rejected = 0;
        while rejected < 4_000 {
            rejected += reject_next(&broker).await;
        }
        let end = async |topic: &str| {
            let path = format!("/api/v1/topics/{topic}/partitions/0/records?offset=latest");
            broker.get(&path).await.json::<Value>().unwrap()["highWatermark"].as_u64().unwrap()
        };
        eventually("the dead letters are written", async || end("dlq.g").await == 4_000).await;
        // Concurrent dead letters have no fixed order.
        for value in [large.as_str(), "v"].repeat(20) {
            broker.call(9, &produce_request(-1, 0, batch(&[value]))).await;
            reject_next(&broker).await;
        }
        let ids: Vec<String> = (1..3_980).step_by(2).map(|offset| format!("0:{offset}")).collect();
        for ids in ids.chunks(250) {
            post_to_group(&broker, "redrive", json!({"ids": ids, "dryRun": false})).await;
        }
        crate::waiting_records::configure(cluster, "orders", ("max.message.bytes", "300")).await;
        tokio::time::sleep(Duration::from_secs(2)).await;

        let before = end("orders").await;
        let ids: Vec<String> = (4_000..4_040).map(|offset| format!("0:{offset}")).collect();
        try_redrive(&broker, json!({"ids": ids, "dryRun": false})).await;
        let written = usize::try_from(end("orders").await - before).unwrap();
        assert!((1..20).contains(&written), "only some gaps fit, but {written} records are written");
        let unmarked = post_to_group(&broker, "redrive", json!({"ids": ids})).await;
        assert_eq!(unmarked["deadLetters"].as_array().unwrap().len(), 40 - written);
    });
}

#[test]
fn pending_dead_letters_prevent_a_reset_and_a_deletion() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        set_group_config(&broker, TOPIC_SETTING, "missing").await;
        reject_next(&broker).await;
        let reset = json!({"to": http_api::groups::ResetTo::Latest, "dryRun": false});
        let reset = broker.post(&http_api::routes::RESET_GROUP.path_with(&[&"g"]), &reset).await;
        for refused in [reset, broker.delete("/api/v1/groups/g").await] {
            assert_eq!(refused.json::<Value>().unwrap()["code"], "DEAD_LETTERS_PENDING");
        }
        let delete = DeleteGroupsRequest { groups_names: vec!["g".into()] };
        assert_eq!(broker.call(2, &delete).await.results[0].error_code, ErrorCode::NON_EMPTY_GROUP);
        set_group_config(&broker, TOPIC_SETTING, "").await;
        dead_letters(&broker, 3).await;
        assert_eq!(broker.delete("/api/v1/groups/g").await.status, 204);
    });
}

/// Rejects all records of `orders`, and replaces it with another topic. Returns the old id.
async fn reject_and_replace_topic(cluster: &SimCluster, broker: &BrokerFixture) -> TopicId {
    reject_next(broker).await;
    dead_letters(broker, 3).await;
    let id = TopicId(id_of_topic(cluster, "orders").await);
    delete_topic(cluster, "orders").await;
    create_topic(cluster, "orders", 2, &[101]).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    broker.call(9, &produce_request(-1, 0, batch(&["x", "y", "z"]))).await;
    id
}

/// Redrives all dead letters once the broker has the new metadata. Returns the first result.
async fn redrive_all(broker: &BrokerFixture) -> Value {
    tokio::time::sleep(Duration::from_secs(2)).await;
    try_redrive(broker, json!({"dryRun": false})).await["deadLetters"][0].clone()
}

#[test]
fn a_redrive_follows_a_topic_that_is_restored_with_another_name() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let id = reject_and_replace_topic(cluster, &broker).await;
        assert_eq!(redrive_all(&broker).await["problem"]["code"], "UNKNOWN_TOPIC");
        cluster
            .call(api::restore_topic(
                id,
                &RestoreTopicRequest { topic_name: Some("old".into()), force: false },
            ))
            .await;
        assert_eq!(redrive_all(&broker).await["topic"], "old");
        let page: Value =
            broker.get("/api/v1/topics/old/partitions/0/records?offset=3").await.json().unwrap();
        assert_eq!((&page["highWatermark"], &page["records"][0]["headers"]), (&json!(6), &Value::Null));
    });
}

#[test]
fn only_dead_letters_with_a_copy_are_redriven_to_the_successor_of_a_purged_topic() {
    for (copies, remaining) in [("true", 0), ("false", 3)] {
        scenario(async move |cluster| {
            let broker = start(cluster).await;
            set_group_config(&broker, "errors.deadletterqueue.copy.record.enable", copies).await;
            let id = reject_and_replace_topic(cluster, &broker).await;
            cluster.call(api::purge_topic(id)).await;
            redrive_all(&broker).await;
            dead_letters(&broker, remaining).await;
        });
    }
}

/// Writes records to the empty topic `states`, and rejects them from the last to the first.
async fn reject_backwards(broker: &BrokerFixture, records: Value) {
    let count = records.as_array().unwrap().len();
    let written = broker.post("/api/v1/topics/states/records", &json!({"records": records})).await;
    assert_eq!(written.status, 200);
    let poll = json!({"topics": ["states"], "maxWaitMs": 20_000, "leaseMs": 60_000});
    let polled = post_to_group(broker, "poll", poll).await;
    for offset in (0..count).rev() {
        let record = json!([{"topic": "states", "partition": 0, "offset": offset}]);
        post_to_group(broker, "ack", json!({"lease": polled["lease"], "records": record, "reject": true}))
            .await;
    }
    dead_letters(broker, count).await;
}

/// Returns the offsets to which a redrive writes the dead letters.
async fn redrive(broker: &BrokerFixture) -> Value {
    let sent = try_redrive(broker, json!({"dryRun": false})).await;
    sent["deadLetters"].as_array().unwrap().iter().map(|letter| letter["offset"].clone()).collect()
}

#[test]
fn a_redrive_keeps_the_order_of_a_key_in_a_compacted_topic() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        create_topic(cluster, "states", 1, &[101]).await;
        configure(cluster, "states", ("cleanup.policy", "compact")).await;
        // Random bytes do not fit into the lower limit, even when they are compressed.
        let value: String = std::iter::repeat_with(fastrand::alphanumeric).take(4_000).collect();
        reject_backwards(&broker, json!([{"key": "k", "value": value}, {"key": "k", "value": null}])).await;
        configure(cluster, "states", ("max.message.bytes", "1000")).await;
        assert_eq!(redrive(&broker).await, json!([null, null]), "the tombstone waits for the value");
        configure(cluster, "states", ("max.message.bytes", "10000")).await;
        assert_eq!(redrive(&broker).await, json!([3, 2]));
    });
}

#[test]
fn a_redrive_compresses_a_record_that_does_not_fit_otherwise() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        create_topic(cluster, "states", 1, &[101]).await;
        sleep_ms(PUSH_MS).await;
        reject_backwards(&broker, json!([{"value": "x".repeat(4_000)}])).await;
        configure(cluster, "states", ("max.message.bytes", "1000")).await;
        assert_eq!(redrive(&broker).await, json!([1]));
    });
}

#[test]
fn a_dead_letter_without_a_copy_is_redriven_if_the_clock_of_its_producer_was_ahead() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        create_topic(cluster, "states", 1, &[101]).await;
        set_group_config(&broker, "errors.deadletterqueue.copy.record.enable", "false").await;
        let timestamp = runtime::clock::timestamp_ms() + 60_000;
        reject_backwards(&broker, json!([{"value": "v", "timestamp": timestamp}])).await;
        assert_eq!(redrive(&broker).await, json!([1]));
    });
}
