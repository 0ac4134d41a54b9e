//! A deleted topic returns with the progress of its groups, even if its name was used meanwhile.

use common::TopicId;
use http_api::topics::RestoreTopicRequest;
use metadata_client::api;
use serde_json::{Value, json};
use sim::{eventually, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    groups::post_to_group,
    metadata::{PUSH_MS, create_topic, delete_topic},
};

async fn poll(broker: &BrokerFixture, records: i64) -> Value {
    let request = json!({"topics": ["orders"], "maxRecords": records, "maxWaitMs": 9_000});
    broker.post("/api/v1/groups/workers/poll", &request).await.json().unwrap()
}

/// Creates `orders` with ten records. Consumer group `g` and share group `workers` process some.
async fn create_and_consume(broker: &BrokerFixture, processed: i64) -> TopicId {
    let id = create_topic(&broker.cluster, "orders", 1, &[101]).await;
    sleep_ms(PUSH_MS).await;
    let records = json!({"records": vec![json!({"value": "v"}); 10]});
    assert_eq!(broker.post("/api/v1/topics/orders/records", &records).await.status, 200);
    let reset = json!({"to": {"offset": processed}, "topics": [{"topic": "orders"}], "dryRun": false});
    post_to_group(broker, "offsets", reset).await;
    let ack = json!({"lease": poll(broker, processed).await["lease"]});
    assert_eq!(broker.post("/api/v1/groups/workers/ack", &ack).await.status, 200);
    assert_offsets(broker, processed).await;
    id
}

async fn assert_offsets(broker: &BrokerFixture, expected: i64) {
    for group in ["g", "workers"] {
        let found: Value = broker.get(&format!("/api/v1/groups/{group}")).await.json().unwrap();
        let offsets = found["offsets"].as_array().into_iter().flatten().map(|it| it["offset"].clone());
        assert_eq!(offsets.collect::<Vec<_>>(), [expected], "{found}");
    }
}

#[test]
fn each_topic_of_one_name_keeps_its_offsets_until_it_is_purged() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let original = create_and_consume(&broker, 7).await;
        delete_topic(cluster, "orders").await;
        let replacement = create_and_consume(&broker, 2).await;
        cluster.restart(101).await;
        let broker = BrokerFixture::of(cluster, 101);

        for (id, offset) in [(original, 7), (replacement, 2)] {
            delete_topic(cluster, "orders").await;
            cluster.call(api::restore_topic(id, &RestoreTopicRequest::default())).await;
            sleep_ms(1_000).await;
            assert_offsets(&broker, offset).await;
            assert_eq!(poll(&broker, 1).await["records"][0]["offset"], offset);
        }

        delete_topic(cluster, "orders").await;
        for id in [original, replacement] {
            cluster.call(api::purge_topic(id)).await;
        }
        eventually("the group has no offsets left", async || {
            broker.get("/api/v1/groups/g").await.status == 404
        })
        .await;
    });
}

#[test]
fn each_delay_topic_of_one_name_is_delivered_once() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        let original = create_topic(cluster, "later", 1, &[101]).await;
        let write = async |values: &[&str]| {
            sleep_ms(PUSH_MS).await;
            let records: Vec<_> = values.iter().map(|value| json!({"value": value})).collect();
            assert_eq!(
                broker.post("/api/v1/topics/later/records", &json!({"records": records})).await.status,
                200
            );
            sleep_ms(5_000).await;
        };
        sleep_ms(PUSH_MS).await;
        assert_eq!(
            broker.put("/api/v1/queues/later", br#"{"deliverTo": "orders"}"#.to_vec()).await.status,
            200
        );
        write(&["a"]).await;
        delete_topic(cluster, "later").await;
        create_topic(cluster, "later", 1, &[101]).await;
        write(&["b", "c", "d"]).await;
        delete_topic(cluster, "later").await;
        cluster.call(api::restore_topic(original, &RestoreTopicRequest::default())).await;
        write(&["e", "f", "g"]).await;

        let page: Value =
            broker.get("/api/v1/topics/orders/partitions/0/records?offset=earliest").await.json().unwrap();
        let values = page["records"].as_array().unwrap().iter().map(|it| it["value"].as_str().unwrap());
        assert_eq!(values.collect::<String>(), "abcdefg");
    });
}
