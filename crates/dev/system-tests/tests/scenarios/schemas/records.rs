//! Records with schemas over REST, and the tasks of brokers that write to validated topics.

use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};
use testkit::{DEADLINE, eventually, wait_until};

use super::validation::{ORDER, SchemaCluster, VALIDATED};

const EVENTS: &str =
    r#"syntax = "proto3"; message Paid { int32 cents = 1; } message Sent { string to = 1; }"#;

struct Api {
    site: SchemaCluster,
    http: Client,
}

impl Api {
    async fn start() -> Self {
        let site = SchemaCluster::start().await;
        assert_eq!(site.register("orders-value", "AVRO", ORDER).await, 1);
        Self { site, http: Client::builder().no_proxy().build().unwrap() }
    }

    fn url(&self, broker: usize, path: &str) -> String {
        format!("{}/api/v1/{path}", self.site.urls[broker])
    }

    /// Repeats a request while the response says that nothing was done.
    async fn send(request: RequestBuilder) -> (u16, Value) {
        eventually("the broker is available", DEADLINE, async || {
            let response = request.try_clone().unwrap().send().await.unwrap();
            let status = response.status().as_u16();
            let body = response.json::<Value>().await.unwrap();
            if status == 503 { Err(body) } else { Ok((status, body)) }
        })
        .await
    }

    async fn post(&self, path: &str, body: Value, status: u16) -> Value {
        let (found, response) = Self::send(self.http.post(self.url(1, path)).json(&body)).await;
        assert_eq!(found, status, "{path}: {response}");
        response
    }

    async fn get(&self, broker: usize, path: &str) -> Value {
        let (status, response) = Self::send(self.http.get(self.url(broker, path))).await;
        assert_eq!(status, 200, "{path}: {response}");
        response
    }

    /// Waits until the list `name` in a response has these values.
    async fn expect_values(&self, broker: usize, path: &str, name: &str, expected: Value) -> Value {
        eventually(path, DEADLINE, async || {
            let list = self.get(broker, path).await[name].take();
            if column(&list, "value") == expected { Ok(list) } else { Err(list) }
        })
        .await
    }

    /// Polls until the group has records.
    async fn poll(&self, topic: &str) -> Value {
        eventually("the group has records", DEADLINE, async || {
            let request =
                json!({"topics": [topic], "maxWaitMs": 1_000, "leaseMs": 600_000, "format": "decoded"});
            let polled = self.post("groups/g/poll", request, 200).await;
            if polled["lease"].is_string() { Ok(polled) } else { Err(polled) }
        })
        .await
    }
}

fn column(list: &Value, name: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item[name].clone()).collect()
}

fn order(id: i64) -> Value {
    json!({"id": id, "note": ""})
}

#[track_caller]
fn assert_detail(problem: &Value, text: &str) {
    assert!(problem["detail"].as_str().unwrap().contains(text), "{problem}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_are_encoded_validated_and_decoded() {
    let api = Api::start().await;
    api.site
        .command(&format!("topic create orders -p 1 {VALIDATED} -c schema.validation.mode=payload"))
        .await;
    api.site.register("orders-key", "AVRO", r#""string""#).await;
    api.site.register("events", "PROTOBUF", EVENTS).await;
    let path = "topics/orders/records";
    let subject = "orders-value";
    let records =
        json!([{"key": "a", "value": {"id": 1}}, {"key": "b", "value": order(i64::MAX)}, {"value": null}]);
    api.post(path, json!({"records": records, "keySchema": "orders-key", "valueSchema": subject}), 200).await;

    let good = json!({"value": {"id": 2}, "valueSchema": {"subject": subject, "version": 1}});
    let sent = json!({"value": {"to": "x"}, "valueSchema": {"subject": "events", "message": "Sent"}});
    for (bad, reason) in [
        (json!({"value": {"id": "x"}, "valueSchema": subject}), "record 1: value: Order.id"),
        (json!({"value": "text"}), "record 1: value: it begins with byte 0x74"),
        (sent, "record 1: value: schema 3 is not a version of subject `orders-value`"),
        (json!({"value": 1, "valueSchema": "missing"}), "Subject 'missing' not found"),
    ] {
        assert_detail(&api.post(path, json!({"records": [good, bad]}), 400).await, reason);
        let transaction = json!({"topics": [{"topic": "orders", "records": [good, bad]}]});
        assert_detail(&api.post("transactions", transaction, 400).await, reason);
    }
    let post = |broker| api.http.post(api.url(broker, path));
    let lines = format!("{}\n{good}\n", json!({"value": "text"}));
    let (_, bulk) = Api::send(post(1).header("content-type", "application/x-ndjson").body(lines)).await;
    assert_eq!((&bulk["written"], column(&bulk["problems"], "line")), (&json!(1), json!([1])), "{bulk}");

    // The retry is recognized although its latest schema, and so its bytes, have changed.
    let once = json!({"records": [{"value": {"id": 3}}], "valueSchema": subject});
    let key = "6f1c0c0e-6f0b-4b7e-9d53-0d1c5a0e7a11";
    for broker in 0..2 {
        let (_, written) = Api::send(post(broker).header("idempotency-key", key).json(&once)).await;
        assert_eq!(written[0]["offset"], 4, "{written}");
        api.site.register(subject, "AVRO", &ORDER.replace("\"\"", "\"none\"")).await;
    }
    api.post("transactions", json!({"topics": [{"topic": "orders", "records": [good]}]}), 200).await;

    let read = "topics/orders/partitions/0/records";
    let all = json!([order(1), order(i64::MAX), null, order(2), order(3), order(2)]);
    for broker in 0..2 {
        let records =
            api.expect_values(broker, &format!("{read}?format=decoded"), "records", all.clone()).await;
        assert_eq!([&records[0]["key"], &records[0]["valueFormat"]], ["a", "decoded"]);
        assert_eq!(
            records[0]["valueSchema"],
            json!({"id": 1, "subject": subject, "version": 1, "schemaType": "AVRO"})
        );
    }
    for filter in ["where=value.id%3E3", "key=b", "contains=92233"] {
        api.expect_values(0, &format!("{read}?format=decoded&{filter}"), "records", json!([order(i64::MAX)]))
            .await;
    }
    let plain = &api.get(0, read).await["records"][0];
    assert_eq!((&plain["value"], plain.get("valueSchema")), (&json!("\0\0\0\0\u{1}\u{2}\0"), None));

    let stream = api.http.get(api.url(1, "topics/orders/stream?offset=earliest&format=decoded"));
    let mut stream = stream.send().await.unwrap();
    let mut events = String::new();
    while !events.contains(r#""offset":1"#) {
        events.push_str(&String::from_utf8_lossy(&stream.chunk().await.unwrap().unwrap()));
    }
    assert!(events.contains(r#""value":{"id":1,"note":""},"valueFormat":"decoded""#), "{events}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redrives_delay_topics_and_dead_letters_report_a_rejection_and_continue() {
    let api = Api::start().await;
    api.site.command("topic create orders -p 1").await;
    let records =
        json!({"records": [{"value": "text"}, {"value": {"id": 1}, "valueSchema": "orders-value"}]});
    api.post("topics/orders/records", records.clone(), 200).await;
    let values = json!(["text", order(1)]);
    // The leader has the schema once it has decoded a read.
    api.expect_values(0, "topics/orders/partitions/0/records?format=decoded", "records", values.clone())
        .await;
    let mut polled_values = Vec::new();
    while polled_values.len() < 2 {
        let polled = api.poll("orders").await;
        polled_values.extend(column(&polled["records"], "value").as_array().unwrap().clone());
        api.post("groups/g/ack", json!({"lease": polled["lease"], "reject": true}), 200).await;
    }
    assert_eq!(json!(polled_values), values);
    // Dead letters are written concurrently, so they can be in either order.
    let list = async || api.get(0, "groups/g/dead?format=decoded").await["deadLetters"].take();
    wait_until("both records are decoded dead letters", DEADLINE, async || {
        [&values, &json!([order(1), "text"])].contains(&&column(&list().await, "value"))
    })
    .await;
    let letters = list().await;
    let (invalid, valid) = if letters[0]["value"] == "text" { (0, 1) } else { (1, 0) };
    assert_eq!(letters[valid]["valueSchema"]["subject"], "orders-value");
    let id = letters[valid]["id"].as_str().unwrap();
    let shown = api.site.command(&format!("group dead show g {id}")).await;
    assert!(shown.contains("version 1 of `orders-value`") && shown.contains(r#"{"id":1,"#), "{shown}");

    let dead_topic = api.get(0, "groups/g/dead").await["topic"].as_str().unwrap().to_owned();
    for topic in ["orders", &dead_topic] {
        api.site.command(&format!("topic config {topic} {VALIDATED}")).await;
        // With a key, the gateway leaves the validation to the leader. Retries would always pass.
        wait_until("the leader validates", DEADLINE, async || {
            let key = format!("00000000-0000-4000-8000-{:012x}", runtime::clock::unix_ms());
            let probe = json!({"records": [{"value": "probe", "partition": 0}]});
            let request = api.http.post(api.url(0, &format!("topics/{topic}/records"))).json(&probe);
            Api::send(request.header("idempotency-key", key)).await.0 == 400
        })
        .await;
    }
    let redriven = &api.post("groups/g/redrive", json!({"dryRun": false}), 409).await["deadLetters"];
    assert_detail(&redriven[invalid]["problem"], "it begins with byte 0x74");
    assert!(redriven[valid]["offset"].is_i64(), "{redriven}");

    // The subject of the dead letter topic does not have the schema.
    let polled = api.poll("orders").await;
    api.post("groups/g/ack", json!({"lease": polled["lease"], "reject": true}), 200).await;
    wait_until("a dead letter has no copy", DEADLINE, async || {
        let errors = column(&api.get(0, "groups/g/dead").await["deadLetters"], "error");
        errors.to_string().contains("the record is not copied: INVALID_RECORD")
    })
    .await;

    api.site.register("due-value", "AVRO", ORDER).await;
    api.site.command(&format!("topic create due -p 1 {VALIDATED}")).await;
    api.site.command("topic create later -p 1").await;
    api.site.command("job queue later --deliver-to due").await;
    api.post("topics/later/records", records, 200).await;
    api.expect_values(0, "topics/due/partitions/0/records?format=decoded", "records", json!([order(1)]))
        .await;
    wait_until("the invalid record is a dead job", DEADLINE, async || {
        api.get(0, "queues/later/jobs?state=dead").await.to_string().contains("it begins with byte 0x74")
    })
    .await;
}
