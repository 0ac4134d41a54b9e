//! Share groups over REST, through any broker. Each record is given to one reader. If a broker is
//! killed between poll and acknowledgement, the acknowledgement still counts.

use std::{collections::BTreeSet, time::Duration};

use metadata_client::api;
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{Cluster, Storage, wait_until};

use crate::{dmq, rest::Rest, topic};

const RECORDS: usize = 300;

/// Deadline for the new coordinator and the new leaders.
const DEADLINE: Duration = Duration::from_secs(60);

/// Partition and offset.
type RecordKey = (i64, i64);

async fn poll(rest: &Rest, turn: usize) -> Value {
    let request = json!({"topics": ["jobs"], "maxRecords": 40, "leaseMs": 600_000, "maxWaitMs": 30_000});
    rest.post(turn, "groups/workers/poll", &request).await
}

fn record_keys(polled: &Value) -> BTreeSet<RecordKey> {
    let key = |record: &Value| (record["partition"].as_i64().unwrap(), record["offset"].as_i64().unwrap());
    polled["records"].as_array().unwrap().iter().map(key).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledgements_over_rest_survive_the_loss_of_a_broker() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    cluster.client().call(&api::create_topic(&topic("jobs", 3, 3))).await.unwrap();
    let mut rest = Rest::new(&mut cluster);
    let records: Vec<Value> = (0..RECORDS).map(|n| json!({"value": n, "partition": n % 3})).collect();
    rest.post(0, "topics/jobs/records", &json!({"records": records})).await;

    // All brokers return records of the group, and no record twice.
    let acknowledged = poll(&rest, 0).await;
    let leased = poll(&rest, 1).await;
    assert_eq!((record_keys(&acknowledged).len(), record_keys(&leased).len()), (40, 40));
    assert!(record_keys(&acknowledged).is_disjoint(&record_keys(&leased)));
    let acked = rest.post(2, "groups/workers/ack", &json!({"lease": acknowledged["lease"]})).await;
    assert_eq!(acked["acknowledged"], 40);

    // The coordinator dies between poll and acknowledgement. It also leads some partitions.
    let coordinator = rest.get("groups/workers").await["coordinatorId"].as_i64().unwrap();
    rest.kill(&mut cluster, coordinator).await;
    let late = json!({"lease": leased["lease"]});
    wait_until("the new leaders respond", DEADLINE, async || {
        let (status, response) = rest.send(0, Method::POST, "groups/workers/ack", &late).await;
        assert!(status == 200 || status == 503, "{response}");
        status == 200
    })
    .await;

    // Two readers alternate between the remaining brokers. They receive all other records.
    let mut received: BTreeSet<RecordKey> =
        record_keys(&acknowledged).union(&record_keys(&leased)).copied().collect();
    let mut turn = 0;
    while received.len() < RECORDS {
        let polled = poll(&rest, turn).await;
        let keys = record_keys(&polled);
        assert!(!keys.is_empty(), "{} of {RECORDS} were received", received.len());
        assert!(keys.is_disjoint(&received), "no record is delivered twice");
        received.extend(keys);
        let ack = json!({"lease": polled["lease"]});
        let acked = rest.post(turn + 1, "groups/workers/ack", &ack).await;
        assert_eq!(acked["left"], 0, "{acked}");
        turn += 1;
    }
    wait_until("the group has no lag", DEADLINE, async || {
        rest.send(0, Method::GET, "groups/workers", &Value::Null).await.1["lag"] == 0
    })
    .await;
}
