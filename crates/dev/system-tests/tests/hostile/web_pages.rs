//! Requests that a web page sends to a cluster on the visitor's machine through the visitor's
//! browser.

use metadata_client::api;
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde_json::Value;
use testkit::{Cluster, Storage};

use crate::dmq;

/// Headers that browsers send for pages of other sites. The last three cover insecure origins, old
/// browsers and DNS rebinding.
const FOREIGN: [&[(&str, &str)]; 6] = [
    &[("origin", "http://evil.example"), ("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "no-cors")],
    &[("origin", "http://localhost:3000"), ("sec-fetch-site", "same-site")],
    &[("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "navigate")],
    &[("origin", "null")],
    &[("origin", "http://evil.example")],
    &[("host", "evil.example")],
];

struct Browser {
    http: reqwest::Client,
    controller: String,
    broker: String,
}

impl Browser {
    fn request(&self, method: Method, url: String, body: &'static str) -> RequestBuilder {
        self.http.request(method, url).body(body)
    }

    /// Requests that change or return data, and some for unknown paths.
    fn requests(&self) -> Vec<RequestBuilder> {
        let Self { controller, broker, .. } = self;
        let topic = r#"{"topicName":"made-by-a-page","numPartitions":1,"replicationFactor":1}"#;
        let records = r#"{"records":[{"value":"x"}]}"#;
        vec![
            self.request(Method::POST, format!("{controller}/api/v1/metadata/topics"), topic),
            self.request(Method::DELETE, format!("{controller}/api/v1/metadata/topics/kept"), ""),
            self.request(Method::OPTIONS, format!("{controller}/api/v1/metadata/topics/kept"), ""),
            self.request(Method::POST, format!("{controller}/api/v1/metadata/heartbeat/101"), ""),
            self.request(Method::POST, format!("{controller}/api/v1/raft/transfer-leader"), "{}"),
            self.request(Method::POST, format!("{controller}/api/v1/raft/append-entries"), "{}"),
            self.request(Method::GET, format!("{controller}/api/v1/metadata/cluster"), ""),
            self.request(Method::GET, format!("{controller}/no/such/path"), ""),
            self.request(Method::POST, format!("{broker}/api/v1/topics/kept/records"), records),
            self.request(Method::GET, format!("{broker}/api/v1/topics/kept/partitions/0/records"), ""),
            self.request(Method::GET, format!("{broker}/api/v1/topics/kept/stream"), ""),
            self.request(Method::POST, format!("{broker}/api/v1/storage/metadata"), "{}"),
            self.request(Method::GET, format!("{broker}/metrics"), ""),
            self.request(Method::GET, format!("{broker}/livez?watch=true"), ""),
        ]
    }
}

async fn is_refused(response: Response) -> bool {
    let status = response.status();
    let headers = response.headers().clone();
    let problem: Value = response.json().await.unwrap_or_default();
    let allows_reading = headers.keys().any(|name| name.as_str().starts_with("access-control"));
    status == StatusCode::FORBIDDEN && problem["code"] == "CROSS_SITE" && !allows_reading
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn web_pages_of_other_sites_cannot_use_the_cluster() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
    })
    .await;
    cluster.client().call(&api::create_topic(&crate::topic("kept", 1))).await.unwrap();
    let url = |name: &str| {
        let members = cluster.local().members();
        members.into_iter().find(|member| member.name == name).unwrap().url
    };
    let [controller, broker] = ["metadata-1", "broker-101"].map(url);
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let browser = Browser { http, controller, broker };

    for headers in FOREIGN {
        for request in browser.requests() {
            let request =
                headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
            let description = format!("{request:?}");
            assert!(is_refused(request.send().await.unwrap()).await, "{description}");
        }
    }
    let topics = cluster.client().call(&api::topics()).await.unwrap();
    let names: Vec<_> = topics.iter().map(|topic| topic.topic_name.as_str()).collect();
    assert_eq!(names, ["kept"]);

    // `curl -d` sends this content type. Pages of the server itself send its own origin.
    let records = r#"{"records":[{"value":"x"}]}"#;
    let url = format!("{}/api/v1/topics/kept/records", browser.broker);
    let form = browser.request(Method::POST, url.clone(), records);
    let curl = form.header("content-type", "application/x-www-form-urlencoded").send().await.unwrap();
    assert_eq!(curl.status(), StatusCode::OK);
    let own = browser.request(Method::POST, url, records).header("origin", &browser.broker);
    let own_page = own.header("sec-fetch-site", "same-origin").send().await.unwrap();
    assert_eq!(own_page.status(), StatusCode::OK);
}
