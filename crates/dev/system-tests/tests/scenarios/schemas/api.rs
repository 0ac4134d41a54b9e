//! The REST API of the schema registry, as Confluent's clients use it. Consecutive requests go to
//! different brokers, so most of them are forwarded.

mod inputs;
mod normalization;

use std::{cell::Cell, collections::BTreeSet};

use common::topic_name::SCHEMA_REGISTRY_TOPIC;
use futures_util::future::join_all;
use http_api::{
    ErrorCode,
    route::Server,
    routes,
    schemas::{REGISTRY_JSON, RegistryQuery},
};
use metadata_client::{RegistryClient, api};
use registry::{RegistryCode, SchemaRequest, VersionSelector};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually};

use crate::{dmq, metrics::Scrape};

/// The `Accept` header of Confluent's Java client.
const JAVA_ACCEPT: &str = "application/vnd.schemaregistry.v1+json, application/vnd.schemaregistry+json; qs=0.9, \
                           application/json; qs=0.5";

struct Brokers {
    http: reqwest::Client,
    urls: Vec<String>,
    turn: Cell<usize>,
}

impl Brokers {
    /// Prepares a request such as `GET /subjects` for the next broker.
    fn request(&self, line: &str) -> RequestBuilder {
        let (method, path) = line.split_once(' ').unwrap();
        let url = &self.urls[self.turn.replace(self.turn.get() + 1) % self.urls.len()];
        self.http.request(method.parse::<Method>().unwrap(), format!("{url}{path}"))
    }

    /// Returns the status and the body. Like the clients, it retries while the owner changes.
    async fn send(&self, line: &str, body: &Value) -> (u16, Value) {
        eventually(line, DEADLINE, async || {
            let request =
                self.request(line).header("accept", JAVA_ACCEPT).header("content-type", REGISTRY_JSON);
            let request = if body.is_null() { request } else { request.body(body.to_string()) };
            let response = request.send().await.unwrap();
            assert_eq!(response.headers()["content-type"], REGISTRY_JSON, "{line}");
            let status = response.status().as_u16();
            let body = response.json::<Value>().await.unwrap_or_default();
            if status == 503 { Err(body) } else { Ok((status, body)) }
        })
        .await
    }

    async fn succeed(&self, line: &str, body: &Value) -> Value {
        let (status, response) = self.send(line, body).await;
        assert_eq!(status, 200, "{line}: {response}");
        response
    }

    async fn get(&self, path: &str) -> Value {
        self.succeed(&format!("GET {path}"), &Value::Null).await
    }

    async fn register(&self, subject: &str, body: &Value) -> Value {
        self.succeed(&format!("POST /subjects/{subject}/versions"), body).await
    }

    /// Checks that each broker returns this error.
    async fn refuse(&self, line: &str, body: &Value, code: u32, phrase: &str) {
        for _ in &self.urls {
            let (status, error) = self.send(line, body).await;
            assert_eq!(
                (status, &error["error_code"]),
                (RegistryCode(code).status(), &json!(code)),
                "{line}: {error}"
            );
            assert!(error["message"].as_str().unwrap().starts_with(phrase), "{line}: {error}");
        }
    }
}

/// Returns a request with an Avro record.
fn record(name: &str, fields: &Value) -> Value {
    json!({"schema": json!({"type": "record", "name": name, "fields": fields}).to_string()})
}

fn empty(name: &str) -> Value {
    record(name, &json!([]))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_broker_serves_the_api_of_confluents_registry() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 3)).await;
    let urls = cluster.config().brokers.iter().map(|broker| broker.url.clone()).collect();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let brokers = Brokers { http, urls, turn: Cell::new(0) };
    reads_create_no_topic(&cluster, &brokers).await;
    a_new_id_is_known_at_once(&brokers).await;
    cluster.wait_until_in_sync(SCHEMA_REGISTRY_TOPIC).await;
    cluster.wait_for_metadata().await;
    concurrent_registrations_get_one_version(&brokers).await;
    java_serializers_and_converters(&brokers).await;
    references_and_types(&brokers).await;
    subjects_with_slashes(&brokers).await;
    lists_and_contexts(&brokers).await;
    invalid_requests(&brokers).await;
    inputs::check(&brokers).await;
    normalization::check(&brokers).await;
    deletions_and_settings(&brokers).await;
    settings_always_have_a_level(&brokers).await;
    media_types_and_errors_of_other_layers(&brokers).await;
    the_client_for_other_registries(&brokers).await;
    metrics(&brokers).await;
    quotas(&cluster, &brokers).await;
}

async fn reads_create_no_topic(cluster: &Cluster, brokers: &Brokers) {
    for route in routes::all().filter(|route| route.server == Server::Registry && route.method == "GET") {
        let template = route.path;
        let path: Vec<_> = template.split('/').map(|it| if it.starts_with('{') { "1" } else { it }).collect();
        let (status, body) = brokers.send(&format!("GET {}", path.join("/")), &Value::Null).await;
        assert!(status == 200 || body["error_code"].as_u64() > Some(40_400), "{template}: {body}");
        assert!(matches!(status, 200 | 404), "{template}: {body}");
    }
    assert_eq!(brokers.get("/").await, json!({}));
    assert_eq!(brokers.get("/schemas/types").await, json!(["JSON", "PROTOBUF", "AVRO"]));
    assert_eq!(brokers.get("/v1/metadata/version").await["version"], env!("CARGO_PKG_VERSION"));
    let clusters = &brokers.get("/v1/metadata/id").await["scope"]["clusters"];
    assert!(clusters["kafka-cluster"].as_str().is_some_and(|id| !id.is_empty()), "{clusters}");
    assert_eq!(brokers.get("/subjects").await, json!([]));
    assert_eq!(brokers.get("/contexts").await, json!(["."]));
    assert_eq!(brokers.get("/config").await["compatibilityLevel"], "BACKWARD");
    assert_eq!(brokers.get("/mode").await, json!({"mode": "READWRITE"}));
    let topic = cluster.client().call(&api::topic(SCHEMA_REGISTRY_TOPIC)).await;
    assert_eq!(topic.unwrap_err().code(), Some(ErrorCode::UnknownTopic));
}

/// sr#437, sr#406: a broker that has reported an id as missing must not remember that.
async fn a_new_id_is_known_at_once(brokers: &Brokers) {
    brokers.refuse("GET /schemas/ids/1", &Value::Null, 40403, "Schema 1 not found").await;
    assert_eq!(brokers.register("first", &json!({"schema": "\"long\""})).await["id"], 1);
    for _ in &brokers.urls {
        assert_eq!(brokers.get("/schemas/ids/1").await["schema"], "\"long\"");
    }
}

async fn concurrent_registrations_get_one_version(brokers: &Brokers) {
    let schema = empty("Crowd");
    let responses = join_all((0..100).map(|_| brokers.register("crowd", &schema))).await;
    let distinct: BTreeSet<String> = responses.iter().map(Value::to_string).collect();
    assert_eq!(distinct.len(), 1, "{distinct:?}");
    assert_eq!((&responses[0]["id"], &responses[0]["version"]), (&json!(2), &json!(1)));
    assert_eq!(brokers.get("/subjects/crowd/versions").await, json!([1]));
}

/// ka#1273: clients ask for associations before their first record. ka#916, ka#195: new clients
/// send new fields and parameters.
async fn java_serializers_and_converters(brokers: &Brokers) {
    let associations =
        "/associations/resources/-/orders?resourceType=topic&associationType=value&offset=0&limit=-1";
    assert_eq!(brokers.get(associations).await, json!([]));
    let mut schema = record("Order", &json!([{"name": "id", "type": "long"}]));
    schema["metadata"] = json!({"properties": {"major": "2"}});
    let mut newer = schema.clone();
    (newer["ruleSet"], newer["references"], newer["propagateSchemaTags"]) =
        (Value::Null, json!([]), json!(false));
    let registered =
        brokers.succeed("POST /subjects/orders-value/versions?normalize=false&future=false", &newer).await;
    let fields: BTreeSet<_> = registered.as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(fields, ["guid", "id", "metadata", "schema", "subject", "ts", "version"].into());

    // Serializers without auto-registration, and converters that look for the version of a record.
    for query in ["normalize=false&deleted=false", "normalize=False&deleted=True"] {
        assert_eq!(
            brokers.succeed(&format!("POST /subjects/orders-value?{query}"), &schema).await,
            registered
        );
    }
    for path in ["versions/latest", "versions/-1/", "versions/1?deleted=true", "metadata?key=major&value=2"] {
        assert_eq!(brokers.get(&format!("/subjects/orders-value/{path}")).await, registered, "{path}");
    }
    let id = &registered["id"];
    let guid = registered["guid"].as_str().unwrap();
    let expected = json!({"guid": guid, "metadata": schema["metadata"], "schema": registered["schema"]});
    // The subject is only a hint.
    for subject in ["copy-value", ""] {
        assert_eq!(
            brokers.get(&format!("/schemas/ids/{id}?fetchMaxId=false&subject={subject}")).await,
            expected
        );
    }
    assert_eq!(brokers.get(&format!("/schemas/guids/{guid}")).await, expected);
    assert_eq!(&brokers.get("/schemas/ids/1?fetchMaxId=true").await["maxId"], id);
    assert_eq!(brokers.get(&format!("/schemas/guids/{guid}/ids")).await, json!([{"context": ".", "id": id}]));
    assert_eq!(brokers.get(&format!("/schemas/ids/{id}/schema")).await["name"], "Order");
    assert_eq!(brokers.get("/subjects/orders-value/versions/1/schema").await["name"], "Order");
}

/// rp#11194, rp#5576: a response by id has the type and the references. These are the requests of
/// the Protobuf serializer and deserializer.
async fn references_and_types(brokers: &Brokers) {
    let money = json!({"schemaType": "PROTOBUF", "schema": "syntax = \"proto3\"; message Money { int64 cents = 1; }"});
    brokers.register("shop%2Fmoney.proto", &money).await;
    let version =
        brokers.succeed("POST /subjects/shop%2Fmoney.proto?deleted=false", &money).await["version"].take();
    let references = json!([{"name": "shop/money.proto", "subject": "shop/money.proto", "version": version}]);
    let text =
        "syntax = \"proto3\";\n\nimport \"shop/money.proto\";\n\nmessage Bill {\n  Money total = 1;\n}\n";
    let bill = json!({"schemaType": "PROTOBUF", "schema": text, "references": references});
    let id = brokers.register("bills-value", &bill).await["id"].take();
    for _ in &brokers.urls {
        let found = brokers.get(&format!("/schemas/ids/{id}?subject=bills-value")).await;
        assert_eq!(
            ["schemaType", "schema", "references"].map(|it| &found[it]),
            [&json!("PROTOBUF"), &json!(text), &references]
        );
        let serialized = brokers.get(&format!("/schemas/ids/{id}?format=serialized")).await;
        assert!(!serialized["schema"].as_str().unwrap().contains(' '), "{serialized}");
    }
    let path = "/subjects/shop%2Fmoney.proto/versions/1";
    assert_eq!(brokers.get(&format!("{path}/referencedby")).await, json!([id]));
    brokers.refuse(&format!("DELETE {path}"), &Value::Null, 42206, "One or more references").await;
}

/// sr#1446, sr#1874: a name is decoded once, after routing and after forwarding.
async fn subjects_with_slashes(brokers: &Brokers) {
    for _ in &brokers.urls {
        let registered = brokers.register("a%2Fversions%2F1%20%252F%3F", &empty("Slash")).await;
        assert_eq!(
            (&registered["subject"], &registered["version"]),
            (&json!("a/versions/1 %2F?"), &json!(1))
        );
    }
    assert_eq!(brokers.get("/subjects?subjectPrefix=a%2F").await, json!(["a/versions/1 %2F?"]));
}

async fn lists_and_contexts(brokers: &Brokers) {
    for (number, name) in ["a", "b", "c"].into_iter().enumerate() {
        let registered =
            brokers.succeed(&format!("POST /contexts/.eu/subjects/{name}/versions/"), &empty(name)).await;
        assert_eq!(
            (&registered["subject"], &registered["id"]),
            (&json!(format!(":.eu:{name}")), &json!(number + 1))
        );
    }
    assert_eq!(brokers.get("/contexts/").await, json!([".", ".eu"]));
    assert_eq!(brokers.get("/contexts/.eu/subjects?offset=1&limit=1").await, json!([":.eu:b"]));
    assert_eq!(brokers.get("/schemas?subjectPrefix=:.eu:&offset=2&limit=-1").await[0]["subject"], ":.eu:c");
    assert!(brokers.get("/subjects").await.as_array().unwrap().contains(&json!(":.eu:a")));
    for path in [
        "/contexts/.eu/schemas/ids/1/schema",
        "/contexts/:.eu:/subjects/a/versions/1/schema",
        "/schemas/ids/1/schema?subject=:.eu:",
    ] {
        assert_eq!(brokers.get(path).await["name"], "a", "{path}");
    }
    assert_eq!(brokers.get("/contexts/.eu/schemas/ids/2/subjects").await, json!([":.eu:b"]));
    assert_eq!(brokers.get("/schemas/ids/1/versions").await, json!([{"subject": "first", "version": 1}]));
    assert_eq!(brokers.get("/contexts/.eu/associations/resources/-/a").await, json!([]));
    let none = json!({"compatibility": "NONE"});
    assert_eq!(brokers.succeed("PUT /contexts/.eu/config", &none).await, none);
    assert_eq!(brokers.get("/config/:.eu:a?defaultToGlobal=true").await["compatibilityLevel"], "NONE");
    assert_eq!(brokers.get("/config").await["compatibilityLevel"], "BACKWARD");
    brokers.refuse("DELETE /contexts/.eu", &Value::Null, 42211, "The context .eu is not empty").await;
    assert_eq!(brokers.send("DELETE /contexts/.us", &Value::Null).await.0, 204);
}

/// rp#12654, rp#12892: each error has its code.
async fn invalid_requests(brokers: &Brokers) {
    let none = Value::Null;
    let register = "POST /subjects/first/versions";
    let huge =
        |bytes: usize| json!({"schema": "\"long\"", "metadata": {"properties": {"a": "x".repeat(bytes)}}});
    let cases = [
        ("GET /subjects/absent/versions", &none, 40401, "Subject 'absent' not found."),
        ("GET /subjects/first/versions/2", &none, 40402, "Version 2 not found."),
        ("POST /compatibility/subjects/first/versions/2", &empty("A"), 40402, "Version 2 not found."),
        ("POST /subjects/first", &empty("A"), 40403, "Schema not found"),
        ("GET /schemas/ids/2147483648", &none, 40403, "Schema 2147483648 not found"),
        ("GET /config/first", &none, 40408, "Subject 'first'"),
        ("GET /mode/first", &none, 40409, "Subject 'first'"),
        ("GET /subjects/first/tags", &none, 404, "there is nothing at"),
        ("POST /associations", &json!({}), 404, "there is nothing at"),
        ("GET /dek-registry/v1/keks", &none, 404, "there is nothing at"),
        ("PATCH /subjects", &none, 405, "`/subjects` does not support PATCH"),
        ("GET /subjects?limit=ten", &none, 400, "`limit`"),
        (register, &empty("A"), 40901, "Schema being registered is incompatible with an earlier schema"),
        (register, &json!({"schema": "{"}), 42201, "Invalid schema"),
        (register, &json!({"schema": {"type": "long"}}), 42201, "Invalid schema"),
        (register, &json!({"schema": "\"long\"", "schemaType": "XML"}), 42201, "Invalid schema"),
        ("GET /subjects/first/versions/0", &none, 42202, "The specified version '0' is not a valid"),
        ("PUT /config", &json!({"compatibility": "SIDEWAYS"}), 42203, "Invalid compatibility level"),
        ("PUT /mode", &json!({"mode": "SLEEP"}), 42204, "Invalid mode"),
        ("POST /subjects/a%0Ab/versions", &empty("A"), 42208, "Invalid subject"),
        (register, &huge(100_000), 42209, "`metadata` or `ruleSet`"),
        ("PUT /config", &json!({"compatibilityGroup": "x".repeat(17_000)}), 42209, "the body is larger"),
    ];
    for (line, body, code, phrase) in cases {
        brokers.refuse(line, body, code, phrase).await;
    }
    // The limit of the other routes is 64 KiB.
    brokers
        .register(
            "large",
            &record("Large", &json!([{"name": "a", "type": "int", "doc": "x".repeat(900_000)}])),
        )
        .await;
}

async fn deletions_and_settings(brokers: &Brokers) {
    let none = Value::Null;
    let update = json!({"compatibility": "none", "alias": null, "defaultMetadata": {}, "future": false});
    assert_eq!(brokers.succeed("PUT /config/old", &update).await, json!({"compatibility": "NONE"}));
    brokers.register("old", &empty("One")).await;
    let id = brokers.register("old", &empty("Two")).await["id"].take();
    assert_eq!(brokers.succeed("DELETE /config/old", &none).await["compatibilityLevel"], "NONE");
    let test =
        brokers.succeed("POST /compatibility/subjects/old/versions?verbose=True", &empty("Three")).await;
    assert!(test["is_compatible"] == false && test["messages"][0].is_string(), "{test}");
    let read_only = json!({"mode": "READONLY"});
    assert_eq!(brokers.succeed("PUT /mode/old", &read_only).await, read_only);
    brokers.refuse("POST /subjects/old/versions", &empty("Three"), 42205, "").await;
    assert_eq!(brokers.succeed("DELETE /mode/old", &none).await, read_only);

    brokers
        .refuse("DELETE /subjects/old/versions/2?permanent=true", &none, 40407, "Subject 'old' Version 2")
        .await;
    assert_eq!(brokers.succeed("DELETE /subjects/old/versions/latest", &none).await, 2);
    brokers.refuse("DELETE /subjects/old/versions/2", &none, 40406, "Subject 'old' Version 2").await;
    assert_eq!(brokers.get("/subjects/old/versions?deletedOnly=true").await, json!([2]));
    brokers.refuse("DELETE /subjects/old?permanent=true", &none, 40405, "Subject 'old'").await;
    assert_eq!(brokers.succeed("DELETE /subjects/old", &none).await, json!([1]));
    brokers.refuse("DELETE /subjects/old", &none, 40404, "Subject 'old'").await;

    // The broker that receives a permanent deletion removes the schema from its cache.
    let one = Brokers { http: brokers.http.clone(), urls: brokers.urls[..1].to_vec(), turn: Cell::new(0) };
    one.get(&format!("/schemas/ids/{id}")).await;
    assert_eq!(one.succeed("DELETE /subjects/old?permanent=true", &none).await, json!([1, 2]));
    one.refuse(&format!("GET /schemas/ids/{id}"), &none, 40403, "Schema").await;
}

/// The registry client of KafkaJS reads the level before each registration.
async fn settings_always_have_a_level(brokers: &Brokers) {
    let mut settings = json!({"compatibilityPolicy": "LENIENT"});
    brokers.succeed("PUT /config/lenient", &settings).await;
    assert_eq!(brokers.get("/config/lenient?details=true").await, settings);
    settings["compatibilityLevel"] = "BACKWARD".into();
    assert_eq!(brokers.get("/config/lenient").await, settings);
}

async fn media_types_and_errors_of_other_layers(brokers: &Brokers) {
    for accepted in ["application/json", "application/vnd.schemaregistry+json"] {
        let response = brokers.request("GET /schemas/types").header("accept", accepted).send().await.unwrap();
        assert_eq!(response.headers()["content-type"], accepted);
    }
    for kind in [Some("application/octet-stream"), Some("application/json; charset=utf-8"), None] {
        // Some clients send a login to a cluster that has no users.
        let request = brokers
            .request("POST /subjects/crowd")
            .basic_auth("user", Some(""))
            .body(empty("Crowd").to_string());
        let request = kind.into_iter().fold(request, |request, kind| request.header("content-type", kind));
        assert_eq!(request.send().await.unwrap().status(), 200, "{kind:?}");
    }
    let with_byte_order_mark = format!("\u{feff}{}", empty("Crowd"));
    let response = brokers.request("POST /subjects/crowd").body(with_byte_order_mark).send().await.unwrap();
    assert_eq!(response.status(), 200);
    let response =
        brokers.request("GET /subjects").header("host", "schema-registry:8081").send().await.unwrap();
    assert_eq!(response.status(), 403);
    let error: Value = response.json().await.unwrap();
    assert!(
        error["error_code"] == 40301 && error["message"].to_string().contains("DMQ_ALLOWED_HOSTS"),
        "{error}"
    );
    let response = brokers.request("GET /api/v1/absent").send().await.unwrap();
    assert_eq!(response.headers()["content-type"], "application/problem+json");
}

/// The first URL refuses connections, and the second one has a path.
async fn the_client_for_other_registries(brokers: &Brokers) {
    let urls = format!("http://127.0.0.1:1,{}/contexts/.remote/", brokers.urls[0]);
    let client = RegistryClient::foreign(&urls, None, None).unwrap();
    let subject = "a/b".parse().unwrap();
    let query = RegistryQuery::default();
    let request = SchemaRequest { schema: "\"int\"".to_owned(), ..SchemaRequest::default() };
    let registered = client.register(&subject, &request).await.unwrap();
    assert_eq!(registered.subject.to_string(), ":.remote:a/b");
    assert_eq!(client.version(&subject, VersionSelector::Latest, &query).await, Ok(registered));
    assert_eq!(client.delete_subject(&subject, false).await, Ok(vec![1]));
    assert_eq!(
        client.versions(&subject, &query).await.unwrap_err().code(),
        Some(RegistryCode::SUBJECT_NOT_FOUND)
    );
}

async fn metrics(brokers: &Brokers) {
    let subjects = brokers.get("/subjects").await.as_array().unwrap().len() as f64;
    eventually("one broker reports the subjects", DEADLINE, async || {
        let scrapes = join_all(brokers.urls.iter().map(|url| Scrape::fetch(&brokers.http, url))).await;
        let mut values: Vec<f64> =
            scrapes.iter().map(|it| it.value("dmq_schema_subjects").unwrap()).collect();
        values.retain(|value| *value > 0.0);
        if values.len() == 1 && values[0] >= subjects { Ok(()) } else { Err(format!("{values:?}")) }
    })
    .await;
}

async fn quotas(cluster: &Cluster, brokers: &Brokers) {
    let quota = json!({"entity": {"clientId": "<default>"}, "limits": {"request_percentage": 0.001}});
    cluster.client().call(&api::alter_quotas(&serde_json::from_value(quota).unwrap())).await.unwrap();
    let response = eventually("the quota is exhausted", DEADLINE, async || {
        let response = brokers.request("GET /subjects").send().await.unwrap();
        if response.status() == 429 { Ok(response) } else { Err(response.status()) }
    })
    .await;
    assert!(response.headers().contains_key("retry-after"));
    assert_eq!(response.json::<Value>().await.unwrap()["error_code"], 429);
}
