//! The console of a secure cluster has only the permissions of its users.

use std::time::Duration;

use local_cluster::wait_for;
use reqwest::{Client, RequestBuilder, StatusCode, header};
use serde_json::{Value, json};

use crate::up::{DEADLINE, SecureCluster};

const BROKERS: &str = "/api/v1/metadata/brokers";

/// The console requires a login, although its process has a certificate.
pub(super) async fn require_login(cluster: &SecureCluster) {
    let password = cluster.admin(&["user", "add", "alice"]).await["password"].clone();
    let console = cluster.up.view["console"].as_str().unwrap().to_owned();
    let http = Client::builder().no_proxy().timeout(Duration::from_secs(30)).build().unwrap();
    let status = async |request: RequestBuilder| request.send().await.unwrap().status();

    let get = |path: &str| http.get(format!("{console}{path}"));
    assert_eq!(status(get(BROKERS)).await, StatusCode::UNAUTHORIZED);
    assert_eq!(status(get("/api/v1/overview")).await, StatusCode::UNAUTHORIZED);
    let session: Value = get("/api/v1/session").send().await.unwrap().json().await.unwrap();
    assert_eq!(session["mustLogIn"], true);

    // The nodes learn about the new user after a moment.
    let log_in = async || {
        let login = http.post(format!("{console}/api/v1/session"));
        let response = login.json(&json!({"user": "alice", "password": password})).send().await.unwrap();
        match response.headers().get(header::SET_COOKIE) {
            Some(cookie) => Ok(cookie.to_str().unwrap().split(';').next().unwrap().to_owned()),
            None => Err(response.text().await.unwrap()),
        }
    };
    let cookie = wait_for("alice logs in", DEADLINE, log_in).await.unwrap();
    let as_alice = |request: RequestBuilder| request.header(header::COOKIE, &cookie);
    assert_eq!(status(as_alice(get(BROKERS))).await, StatusCode::OK);
    let topic = json!({"topicName": "orders", "numPartitions": 1, "replicationFactor": 1});
    let create =
        http.post(format!("{console}/api/v1/metadata/topics")).header("x-dmq-console", "1").json(&topic);
    assert_eq!(status(as_alice(create)).await, StatusCode::FORBIDDEN, "alice lacks the permission");
}
