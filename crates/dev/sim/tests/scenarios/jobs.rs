//! Job queues over REST on one broker: bodies, priorities, leases, retries, schedules and delay
//! topics.

use metadata_client::{HttpResponse, api};
use serde_json::{Value, json};
use sim::{Stopwatch, eventually, scenario};

use crate::support::{
    BrokerFixture,
    kafka::produce_undecodable,
    metadata::{create_topic, wait_until_offline},
    without_heartbeats,
};

const MAIL: &str = "/api/v1/queues/mail";

fn body(response: &HttpResponse) -> Value {
    let body = response.json().unwrap();
    assert_eq!(response.status.as_u16() / 100, 2, "{body}");
    body
}

fn code(response: &HttpResponse) -> String {
    response.json::<Value>().unwrap()["code"].as_str().unwrap().to_owned()
}

async fn post(broker: &BrokerFixture, path: &str, request: Value) -> Value {
    body(&broker.post(&format!("{MAIL}/{path}"), &request).await)
}

async fn take(broker: &BrokerFixture, max_jobs: usize) -> Value {
    post(broker, "take", json!({"maxJobs": max_jobs, "maxWaitMs": 20_000})).await
}

fn ids(taken: &Value) -> Vec<&str> {
    taken["jobs"].as_array().unwrap().iter().map(|job| job["id"].as_str().unwrap()).collect()
}

#[test]
fn a_job_goes_from_its_producer_to_its_worker() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;

        // A misspelled name does not create a queue.
        let job = json!({"jobs": [{"id": "a", "body": {"to": "ann"}}]});
        let unknown = broker.post(&format!("{MAIL}/jobs"), &job).await;
        assert_eq!((unknown.status.as_u16(), code(&unknown)), (404, "UNKNOWN_QUEUE".to_owned()));
        let enqueued = post(&broker, "jobs?create=true", job.clone()).await;
        assert_eq!((&enqueued[0]["id"], &enqueued[0]["state"]), (&json!("a"), &json!("ready")));
        let urgent =
            json!({"jobs": [{"id": "b", "body": "text", "priority": 9}, {"body": 1, "priority": 10}]});
        let outcomes = post(&broker, "jobs", urgent).await;
        assert_eq!(outcomes[1]["problem"]["code"], "INVALID_REQUEST");

        let taken = take(&broker, 10).await;
        assert_eq!(ids(&taken), ["b", "a"]);
        assert_eq!(
            (&taken["jobs"][0]["body"], &taken["jobs"][1]["body"]),
            (&json!("text"), &json!({"to": "ann"}))
        );
        let lease = &taken["lease"];
        let failed =
            post(&broker, "fail", json!({"lease": lease, "jobs": ["b"], "error": "bounced", "dead": true}));
        assert_eq!(failed.await[0]["state"], "dead");
        let acked = post(&broker, "ack", json!({"lease": lease})).await;
        assert_eq!(acked, json!({"acknowledged": 1, "left": 0}));

        // A repeated request does not enqueue a finished job again.
        assert_eq!(post(&broker, "jobs", job).await[0]["state"], "done");
        let dead: Value = body(&broker.get(&format!("{MAIL}/jobs?state=dead")).await);
        assert_eq!((&dead["jobs"][0]["id"], &dead["jobs"][0]["error"]), (&json!("b"), &json!("bounced")));
        assert_eq!(post(&broker, "redrive", json!({"errorContains": "bounce"})).await["jobs"], json!(["b"]));
        assert_eq!(ids(&take(&broker, 10).await), ["b"]);
        assert_eq!(broker.delete(&format!("{MAIL}/jobs/b")).await.status, 204);
        let queues: Value = body(&broker.get("/api/v1/queues").await);
        let counts = ["ready", "scheduled", "taken", "dead"].map(|state| queues[0][state].as_u64().unwrap());
        assert_eq!((&queues[0]["name"], counts), (&json!("mail"), [0; 4]));
        broker.stop().await;
    });
}

#[test]
fn only_jobs_with_ids_may_be_retried_if_the_owner_does_not_respond() {
    scenario(async |cluster| {
        let owner = BrokerFixture::start(cluster, &[]).await;
        post(&owner, "jobs?create=true", json!({"jobs": [{"body": 1}]})).await;
        cluster.start_brokers(&[102], &[]).await;
        let other = BrokerFixture::of(cluster, 102);
        post(&other, "jobs", json!({"jobs": [{"body": 2}]})).await;
        cluster.partition(101, 102).await;
        let error = async |job| code(&other.post(&format!("{MAIL}/jobs"), &json!({"jobs": [job]})).await);
        assert_eq!(error(json!({"body": 3})).await, "COMMIT_UNKNOWN");
        assert_eq!(error(json!({"id": "a", "body": 4})).await, "COORDINATOR_NOT_AVAILABLE");
    });
}

/// The changes that the broker has missed could include the creation of the internal topic.
#[test]
fn a_broker_updates_its_metadata_before_it_reports_a_missing_queue_or_group() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start_with(cluster, without_heartbeats(cluster)).await;
        wait_until_offline(cluster, 101).await;
        let group = http_api::routes::GET_GROUP.path_with(&[&"g"]);
        for (id, path, expected) in [(102, MAIL, "UNKNOWN_QUEUE"), (103, group.as_str(), "UNKNOWN_GROUP")] {
            cluster.start_brokers(&[id], &[]).await;
            let missed = cluster.call(api::latest_cluster()).await.version;
            assert!(broker.status().await.metadata_version < missed, "{path}");
            assert_eq!(code(&broker.get(path).await), expected);
            assert!(broker.status().await.metadata_version >= missed, "{path}");
        }
    });
}

#[test]
fn bodies_have_any_size_and_survive_a_restart() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let large = (0..64_u8).map(|part| vec![part; 1 << 20]).collect::<Vec<_>>().concat();
        for (id, bytes) in [("empty", Vec::new()), ("one", vec![255]), ("large", large.clone())] {
            let path = format!("{MAIL}/jobs/{id}?create=true");
            assert_eq!(broker.put(&path, bytes.clone()).await.status, 201, "{id}");
            assert_eq!(broker.put(&path, bytes).await.status, 200, "{id} exists");
            let other = broker.put(&path, b"other".to_vec()).await;
            assert_eq!((other.status.as_u16(), code(&other)), (409, "JOB_EXISTS".to_owned()));
        }
        broker.stop().await;

        let broker = BrokerFixture::start(cluster, &[]).await;
        let taken = take(&broker, 10).await;
        assert_eq!(ids(&taken), ["empty", "one", "large"]);
        assert_eq!(taken["jobs"][1]["body"], json!({"base64": "/w=="}));
        assert_eq!(
            (&taken["jobs"][2]["body"], &taken["jobs"][2]["bodyBytes"]),
            (&Value::Null, &json!(64 << 20))
        );
        let stored = broker.get(&format!("{MAIL}/jobs/large/body")).await;
        assert!(stored.body == large, "{} bytes", stored.body.len());
        broker.stop().await;
    });
}

#[test]
fn releasing_or_extending_a_lease_finishes_no_job() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        post(&broker, "jobs?create=true", json!({"jobs": [{"id": "a", "body": 1}]})).await;
        let lease = &take(&broker, 1).await["lease"];
        let extended = post(&broker, "ack", json!({"lease": lease, "leaseMs": 600_000})).await;
        assert_eq!((&extended["acknowledged"], &extended["left"]), (&json!(0), &json!(1)));
        assert_eq!(post(&broker, "ack", json!({"lease": lease, "release": true})).await["acknowledged"], 0);
        assert_eq!(ids(&take(&broker, 1).await), ["a"]);
    });
}

#[test]
fn lists_with_several_pages_are_complete() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let names: Vec<String> = (0..1_001).map(|number| format!("q{number:04}")).collect();
        let schedules = "/api/v1/queues/q0000/schedules";
        for name in &names {
            body(&broker.put(&format!("/api/v1/queues/{name}"), b"{}".to_vec()).await);
            let schedule = br#"{"everyMs": 86400000, "body": 1}"#;
            body(&broker.put(&format!("{schedules}/{name}"), schedule.to_vec()).await);
        }
        for path in ["/api/v1/queues", schedules] {
            let list = body(&broker.get(path).await);
            let listed: Vec<&str> =
                list.as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap()).collect();
            assert_eq!(listed, names, "{path}");
        }
    });
}

#[test]
fn only_requests_that_enqueue_suggest_creating_a_queue() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let suggests = |response: HttpResponse| {
            assert_eq!(code(&response), "UNKNOWN_QUEUE");
            response.json::<Value>().unwrap()["detail"].as_str().unwrap().contains("create")
        };
        assert!(!suggests(broker.delete(&format!("{MAIL}/jobs/a")).await));
        assert!(suggests(broker.put(&format!("{MAIL}/jobs/a"), b"1".to_vec()).await));
    });
}

#[test]
fn waiting_workers_get_scheduled_jobs_and_expired_leases() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let schedule = json!({"everyMs": 1_000, "body": "report"});
        let jobs = json!({"jobs": [{"id": "later", "body": 1, "delayMs": 5_000}]});
        let scheduled = post(&broker, "jobs?create=true", jobs).await;
        let enqueued = Stopwatch::start();
        assert_eq!(scheduled[0]["state"], "scheduled");
        let first = post(&broker, "take", json!({"maxWaitMs": 20_000, "leaseMs": 2_000})).await;
        enqueued.assert_ms(4_990..=5_100);
        let leased = Stopwatch::start();
        assert_eq!((ids(&first), &first["jobs"][0]["attempt"]), (vec!["later"], &json!(1)));
        let run_at = scheduled[0]["runAt"].as_i64().unwrap();
        let taken_at = first["leaseEndsAt"].as_i64().unwrap() - 2_000;
        assert!(taken_at >= run_at, "the job is {} ms early", run_at - taken_at);
        let second = take(&broker, 1).await;
        leased.assert_ms(1_990..=2_100);
        assert_eq!((ids(&second), &second["jobs"][0]["attempt"]), (vec!["later"], &json!(2)));
        let late = broker.post(&format!("{MAIL}/ack"), &json!({"lease": first["lease"]})).await;
        assert_eq!((late.status.as_u16(), code(&late)), (409, "LEASE_EXPIRED".to_owned()));

        let put = broker.put(&format!("{MAIL}/schedules/report"), schedule.to_string().into_bytes()).await;
        let next_at = body(&put)["nextAt"].as_i64().unwrap();
        let report = take(&broker, 1).await;
        assert_eq!(ids(&report), [format!("report@{next_at}")]);
        let late_ms = runtime::clock::timestamp_ms() - next_at;
        assert!((0..=100).contains(&late_ms), "the job is {late_ms} ms late");
        broker.stop().await;
    });
}

#[test]
fn records_of_a_delay_topic_are_delivered_on_time() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        for topic in ["orders", "orders.later"] {
            create_topic(cluster, topic, 1, &[101]).await;
        }
        let queue = "/api/v1/queues/orders.later";
        eventually("the delay topic exists", async || {
            let put = broker.put(queue, br#"{"deliverTo": "orders"}"#.to_vec()).await;
            put.status == 200
        })
        .await;
        let back = broker.put("/api/v1/queues/orders", br#"{"deliverTo": "orders.later"}"#.to_vec()).await;
        assert_eq!((back.status.as_u16(), code(&back)), (400, "INVALID_REQUEST".to_owned()));
        let header =
            |name: &str, value: &str| json!([{"key": name, "value": value}, {"key": "trace", "value": "1"}]);
        let records = json!({"records": [
            {"key": "k", "value": "{\n}", "headers": header("dmq-delay-ms", "5000")},
            {"value": "cancelled", "headers": header("dmq-deliver-at", "4000000000000")},
        ]});
        let written = body(&broker.post("/api/v1/topics/orders.later/records", &records).await);
        eventually("both records wait", async || {
            let queue: Value = body(&broker.get(queue).await);
            queue["lastMinute"]["enqueued"] == 2
        })
        .await;
        assert_eq!(broker.delete(&format!("{queue}/jobs/0-1")).await.status, 204);

        let path = "/api/v1/topics/orders/partitions/0/records?offset=earliest&maxWaitMs=20000";
        let delivered: Value = body(&broker.get(path).await);
        let record = &delivered["records"][0];
        assert_eq!(
            (&record["key"], &record["headers"]),
            (&json!("k"), &json!([{"key": "trace", "value": "1"}]))
        );
        let base64: Value = body(&broker.get(&format!("{path}&format=base64")).await);
        assert_eq!(base64["records"][0]["value"], json!({"base64": "ewp9"}), "the bytes stay the same");
        let sent_at = written[0]["timestamp"].as_i64().unwrap();
        let delay_ms = record["timestamp"].as_i64().unwrap() - sent_at;
        assert!((5_000..=5_100).contains(&delay_ms), "the record is delivered after {delay_ms} ms");
        eventually("the queue is empty", async || {
            let queue: Value = body(&broker.get(queue).await);
            ["ready", "scheduled", "taken", "dead"].iter().all(|state| queue[*state] == 0)
        })
        .await;
        let offsets: Value = body(&broker.get(path).await);
        assert_eq!(offsets["highWatermark"], 1, "each record is delivered once");
        broker.stop().await;
    });
}

#[test]
fn invalid_records_of_a_delay_topic_die_and_the_others_keep_their_partitions() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        for topic in ["orders", "orders.later"] {
            create_topic(cluster, topic, 3, &[101]).await;
        }
        let queue = "/api/v1/queues/orders.later";
        eventually("the delay topic exists", async || {
            broker.put(queue, br#"{"deliverTo": "orders"}"#.to_vec()).await.status == 200
        })
        .await;
        produce_undecodable(&broker, "orders.later").await;
        let headers = json!([{"key": "dmq-delay-ms", "value": "1h"}]);
        let mut records = vec![json!({"value": "in an hour", "partition": 0, "headers": headers})];
        records.extend((0..3).map(|partition| json!({"key": "k", "value": "now", "partition": partition})));
        body(&broker.post("/api/v1/topics/orders.later/records", &json!({"records": records})).await);
        eventually("only the invalid records are left", async || {
            let queue = body(&broker.get(queue).await);
            queue["lastMinute"]["enqueued"] == 5
                && queue["dead"] == 2
                && queue["ready"] == 0
                && queue["taken"] == 0
        })
        .await;

        for partition in 0..3 {
            let path = format!("/api/v1/topics/orders/partitions/{partition}/records?offset=earliest");
            let page = body(&broker.get(&path).await);
            assert!(page["highWatermark"] == 1 && page["records"][0]["value"] == "now", "{page}");
        }
        for (id, reason) in [("unread-0-0", "orders.later-0"), ("0-1", "`dmq-delay-ms` is \"1h\"")] {
            let job = body(&broker.get(&format!("{queue}/jobs/{id}")).await);
            assert!(job["error"].as_str().unwrap().contains(reason), "{job}");
        }
    });
}
