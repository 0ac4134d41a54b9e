//! Requests to the REST APIs of the brokers that are still running.

use std::{collections::BTreeMap, time::Duration};

use reqwest::{Method, StatusCode};
use serde_json::Value;
use testkit::Cluster;

/// Longer than any wait of a broker.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The brokers' REST APIs by process name.
pub(super) struct Rest {
    http: reqwest::Client,
    urls: BTreeMap<String, String>,
}

impl Rest {
    pub(super) fn new(cluster: &mut Cluster) -> Self {
        let members = cluster.local().members().into_iter();
        let urls = members.filter(|it| it.name.starts_with("broker-")).map(|it| (it.name, it.url)).collect();
        let http = reqwest::Client::builder().no_proxy().timeout(TIMEOUT).build().unwrap();
        Self { http, urls }
    }

    /// Kills a broker. Later requests go to the others.
    pub(super) async fn kill(&mut self, cluster: &mut Cluster, broker_id: i64) {
        let name = format!("broker-{broker_id}");
        cluster.kill(&name).await;
        self.urls.remove(&name).unwrap();
    }

    /// Sends a request to one broker after the other. `turn` selects it.
    pub(super) async fn send(
        &self,
        turn: usize,
        method: Method,
        path: &str,
        body: &Value,
    ) -> (StatusCode, Value) {
        let url = self.urls.values().nth(turn % self.urls.len()).unwrap();
        let request = self.http.request(method, format!("{url}/api/v1/{path}"));
        let request = if body.is_null() { request } else { request.json(body) };
        let response = request.send().await.unwrap();
        let status = response.status();
        (status, serde_json::from_slice(&response.bytes().await.unwrap()).unwrap_or_default())
    }

    /// Sends a request that must succeed.
    pub(super) async fn post(&self, turn: usize, path: &str, body: &Value) -> Value {
        let (status, response) = self.send(turn, Method::POST, path, body).await;
        assert_eq!(status, 200, "{path}: {response}");
        response
    }

    /// Reads something that must exist.
    pub(super) async fn get(&self, path: &str) -> Value {
        let (status, response) = self.send(0, Method::GET, path, &Value::Null).await;
        assert_eq!(status, 200, "{path}: {response}");
        response
    }
}
