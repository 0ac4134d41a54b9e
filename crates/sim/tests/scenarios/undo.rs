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
