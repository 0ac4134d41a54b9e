//! Passwords, tokens, keys and database URLs appear in no log, metric, response, SQL view, error or
//! entry of the audit log. The only exception is a password that a client sends as its user name:
//! the audit log contains these names.

use std::{collections::BTreeSet, path::Path};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures_util::future::join_all;
use http_api::{rights::Right, route::Server, routes};
use local_cluster::wait_for;
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, ConnectOptions as _, SqliteConnection, sqlite::SqliteConnectOptions};
use testkit::identity_provider::IdentityProvider;

use super::{audit, oidc};
use crate::up::{DEADLINE, SecureCluster, stderr};

/// The password of a user. It is long enough that it does not occur by accident.
const PASSWORD: &str = "planted-password-4711";

/// Passwords in the wrong fields. The first one is in the field of the user name.
const MISPLACED: [&str; 4] =
    ["planted-as-a-name-4711", "planted-in-json-4711", "planted-in-a-url-4711", "planted-wrong-4711"];

/// Requests for backups. Their responses contain the stored keys of users.
const SNAPSHOTS: [&str; 2] = [routes::GET_SNAPSHOT.path, routes::STORED_SNAPSHOT.path];

/// All visible strings, with their origin.
#[derive(Default)]
struct Findings {
    texts: Vec<(String, String)>,
}

impl Findings {
    fn add(&mut self, origin: impl Into<String>, text: impl Into<String>) {
        self.texts.push((origin.into(), text.into()));
    }

    /// Checks that no text contains a secret. Only snapshots may contain the stored keys, and only
    /// the audit log the names of unknown users.
    fn check(&self, secrets: &BTreeSet<String>, stored_keys: &BTreeSet<String>) {
        for (origin, text) in &self.texts {
            let is_snapshot = SNAPSHOTS.iter().any(|path| origin.ends_with(path));
            let is_audit_log = origin == "audit log" || origin.contains("__audit");
            let secrets = secrets.iter().filter(|secret| !(is_audit_log && *secret == MISPLACED[0]));
            for secret in secrets.chain(stored_keys.iter().filter(|_| !is_snapshot)) {
                assert!(!text.contains(secret.as_str()), "{origin} contains the secret {secret}:\n{text}");
            }
        }
    }

    /// Adds the responses to all GET requests of the administrator, at all processes. Each request
    /// must succeed at one of them.
    async fn add_responses(&mut self, cluster: &SecureCluster) {
        let requests =
            routes::all().filter(|route| route.method == "GET" && route.server != Server::Registry);
        let requests = requests.filter(|route| route.right != Right::Node);
        let templates: BTreeSet<&str> = requests.map(|route| route.path).collect();
        let mut failed = templates.clone();
        let processes = ["metadataNodes", "brokers"].map(|kind| cluster.up.view[kind].as_array().unwrap());
        for template in &templates {
            let requests = processes.into_iter().flatten().map(async |process| {
                // Brokers trace only the records of clients.
                let topic = if *template == routes::TRACE_RECORD.path { "orders" } else { "__audit" };
                let query = if *template == routes::LIST_KEY_CHANGES.path { "?since=0" } else { "" };
                let path = template
                    .replace("{name}", "orders")
                    .replace("{partition}", "0")
                    .replace("{offset}", "0")
                    .replace("{id}", "101")
                    .replace("{group}", "readers")
                    .replace("{user}", "alice")
                    .replace("{queue}", "mail")
                    .replace("{key}", "app")
                    .replace("{topic}", topic);
                let url = format!("{}{path}{query}", process["url"].as_str().unwrap());
                // Streams do not end by themselves.
                let args = ["-s", "-i", "-m", "5", "-K", "data/security/curl.conf", &url];
                let output = cluster.run("curl", &args, "").await;
                (url.clone(), String::from_utf8_lossy(&output.stdout).into_owned())
            });
            for (url, response) in join_all(requests).await {
                if response.starts_with("HTTP/1.1 200 ") {
                    failed.remove(template);
                }
                self.add(format!("GET {url}"), response);
            }
        }
        assert!(failed.is_empty(), "no process responds to GET {failed:?} with 200");
    }

    fn log_of(&self, process: &str) -> &str {
        let file = format!("logs/{process}.log");
        let found = self.texts.iter().find(|(origin, _)| origin.ends_with(&file));
        let Some((_, text)) = found else { panic!("{file} does not exist") };
        text
    }

    /// Adds all files with the extension `log` below `directory`.
    fn add_logs(&mut self, directory: &Path) {
        for entry in std::fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                self.add_logs(&path);
            } else if path.extension().is_some_and(|extension| extension == "log")
                && let Ok(text) = std::fs::read_to_string(&path)
            {
                self.add(path.display().to_string(), text);
            }
        }
    }

    /// Adds the rows of all SQL views and of the table with the history.
    async fn add_views(&mut self, database: &mut SqliteConnection) {
        let views = "SELECT name FROM sqlite_master WHERE type = 'view' OR name = 'metadata_events'";
        let views: Vec<String> = sqlx::query_scalar(views).fetch_all(&mut *database).await.unwrap();
        assert!(views.len() > 4, "{views:?}");
        for view in views {
            let columns = AssertSqlSafe(format!("SELECT name FROM pragma_table_info('{view}')"));
            let columns: Vec<String> = sqlx::query_scalar(columns).fetch_all(&mut *database).await.unwrap();
            let columns: Vec<String> = columns.iter().map(|name| format!("quote(\"{name}\")")).collect();
            let rows = AssertSqlSafe(format!("SELECT {} FROM \"{view}\"", columns.join(" || ' ' || ")));
            let rows: Vec<String> = sqlx::query_scalar(rows).fetch_all(&mut *database).await.unwrap();
            self.add(format!("SQL view {view}"), rows.join("\n"));
        }
    }
}

/// Adds all strings below the key `secret`, which the state machine stores.
fn stored_secrets(json: &Value, is_secret: bool, secrets: &mut BTreeSet<String>) {
    match json {
        Value::Object(fields) => {
            for (name, value) in fields {
                stored_secrets(value, is_secret || name == "secret", secrets);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| stored_secrets(item, is_secret, secrets)),
        Value::String(text) if is_secret => {
            secrets.insert(text.clone());
        }
        _ => {}
    }
}

/// Adds the lines of all private keys in `directory`.
fn private_keys(directory: &Path, secrets: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "key") {
            let text = std::fs::read_to_string(&path).unwrap();
            secrets.extend(text.lines().filter(|line| !line.starts_with("-----")).map(str::to_owned));
        }
    }
}

/// Creates the items that [`Findings::add_responses`] requests.
async fn create_items(cluster: &SecureCluster) {
    cluster.admin(&["topic", "create", "orders", "--partitions", "1"]).await;
    cluster.expect_write("orders", &["-K", "data/security/curl.conf"], "200").await;
    let create_group = ["group", "reset", "readers", "--to", "earliest", "--topic", "orders", "--execute"];
    let created = async || {
        let output = cluster.run(testkit::dmq(), &create_group, "").await;
        if output.status.success() { Ok(()) } else { Err(stderr(&output)) }
    };
    wait_for("the group exists", DEADLINE, created).await.unwrap();
    cluster.admin(&["kv", "put", "app", "1"]).await;
    cluster.admin(&["job", "add", "mail", "1", "--id", "101", "--create"]).await;
}

/// Uses passwords and tokens in the right and in wrong places. Returns the token.
async fn plant(cluster: &SecureCluster, findings: &mut Findings) -> String {
    let [as_name, in_json, in_url, wrong] = MISPLACED;
    let added = cluster.run(testkit::dmq(), &["user", "add", "alice", "--password-stdin"], PASSWORD).await;
    assert!(added.status.success(), "{}", stderr(&added));
    findings.add("dmq user add", stderr(&added));
    let token =
        cluster.admin(&["token", "create", "alice", "ci"]).await["token"].as_str().unwrap().to_owned();
    cluster.wait_for_user("alice", PASSWORD).await;
    cluster.wait_for_user("alice", &token).await;
    // Kafka clients can send API tokens only with PLAIN.
    for (user, password, mechanism, is_valid) in [
        ("alice", PASSWORD, "SCRAM-SHA-512", true),
        ("alice", token.as_str(), "PLAIN", true),
        ("alice", wrong, "PLAIN", false),
        (as_name, "x", "SCRAM-SHA-512", false),
    ] {
        let mechanism = format!("sasl.mechanisms={mechanism}");
        // After a refused login, kcat waits until its timeout.
        let seconds = if is_valid { "50" } else { "5" };
        let output = cluster.kcat(user, password, &["-X", &mechanism, "-L", "-m", seconds], "").await;
        assert_eq!(output.status.success(), is_valid, "{}", stderr(&output));
        findings.add("kcat", stderr(&output));
        let login = format!("{user}:{password}");
        let status = cluster.request("/api/v1/groups", &["-u", &login]).await;
        assert_eq!(status, if is_valid { "200" } else { "401" }, "{login}");
    }
    let url = cluster.up.view["metadataNodes"][0]["url"].as_str().unwrap();
    let url = format!("{url}/api/v1/metadata/users/alice/password?redirect=true");
    for body in [
        format!(r#"{{"password": ["{in_json}"]}}"#),
        format!(r#"{{"password": {{"a": "{in_json}"}}}}"#),
        format!(r#""{in_json}""#),
        in_json.to_owned(),
    ] {
        let args = ["-s", "-i", "-L", "-K", "data/security/curl.conf", "-X", "PUT", "-d", &body, &url];
        let output = cluster.run("curl", &args, "").await;
        let response = String::from_utf8_lossy(&output.stdout);
        assert!(response.contains("HTTP/1.1 400 "), "{body}: {response}");
        findings.add("response to an invalid password", response);
    }
    plant_database_password(cluster, findings, in_url).await;
    token
}

/// Starts metadata nodes with mistakes in the URL of their database, and in the password file.
async fn plant_database_password(cluster: &SecureCluster, findings: &mut Findings, password: &str) {
    let password_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&password_file, format!("*:*:*:{password}\n")).unwrap();
    let url = format!("postgres://dmq:{password}@127.0.0.1:1/dmq?sslpassword={password}&password={password}");
    let without_password = "postgres://dmq@127.0.0.1:1/dmq";
    let databases = [
        url.clone(),
        url.replace("postgres", "mysql"),
        format!("{url}${{"),
        format!("{without_password}?sslmode=require;password={password}"),
        format!("{without_password}&password={password}"),
        without_password.to_owned(),
    ];
    let nodes = databases.iter().map(async |database| {
        let mut node = tokio::process::Command::new(testkit::dmq());
        node.args(["metadata-node", "--id", "1", "--port", "0", "--database", database]);
        node.args(["--services", "data/services.running.json"]).current_dir(cluster.directory.path());
        node.env("PGPASSFILE", password_file.path());
        crate::identity::run_until_exit_or_wait(&mut node, "refused").await
    });
    for (code, log) in join_all(nodes).await {
        assert_ne!(code, Some(0));
        findings.add("error about a database", log);
    }
}

/// Logs in with OIDC tokens, over REST and Kafka: a valid one, and one for another audience.
/// Returns their signatures, which are the secret parts.
async fn plant_oidc_tokens(cluster: &SecureCluster, provider: &IdentityProvider) -> Vec<String> {
    let mut signatures = Vec::new();
    for (claims, status) in [(json!({}), "200"), (json!({"aud": "other"}), "401")] {
        let token = provider.token("carol", &claims);
        let header = format!("Authorization: Bearer {token}");
        assert_eq!(cluster.request("/api/v1/groups", &["-H", &header]).await, status);
        let (error, _) = oidc::log_in(&mut oidc::connect(cluster).await, &token).await;
        assert_eq!(error == 0, status == "200");
        signatures.push(token.rsplit('.').next().unwrap().to_owned());
    }
    signatures
}

#[tokio::test]
async fn secrets_appear_nowhere() {
    let provider = IdentityProvider::start();
    let cluster = oidc::start(&provider, &["--log-level", "debug"]).await;
    create_items(&cluster).await;
    let mut findings = Findings::default();
    let token = plant(&cluster, &mut findings).await;
    let signatures = plant_oidc_tokens(&cluster, &provider).await;
    // The entries about these logins are in the audit log after a few seconds.
    audit::wait_for_entry(&cluster, "LOGIN", "User:carol", "").await;
    audit::wait_for_entry(&cluster, "LOGIN_REFUSED", "User:alice", "").await;
    let unknown_user = format!("User:{}", MISPLACED[0]);
    audit::wait_for_entry(&cluster, "LOGIN_REFUSED", &unknown_user, "no user with this name").await;
    findings.add("audit log", serde_json::to_string(&audit::entries(&cluster).await).unwrap());
    findings.add_responses(&cluster).await;
    cluster.run(testkit::dmq(), &["cluster", "bundle", "bundle.tar.gz"], "").await;
    let bundle = String::from_utf8(cluster.run("tar", &["-xzOf", "bundle.tar.gz"], "").await.stdout).unwrap();
    assert!(bundle.contains("access.login_failed") && bundle.contains("USER_CHANGED"));
    findings.add("support bundle", bundle);

    let mut secrets: BTreeSet<String> = MISPLACED.map(str::to_owned).into();
    secrets.extend([PASSWORD.to_owned(), token.clone()]);
    secrets.extend([PASSWORD, &token].map(|password| STANDARD.encode(format!("alice:{password}"))));
    secrets.extend(signatures);
    private_keys(&cluster.security_directory(), &mut secrets);
    let directory = cluster.stop_and_keep_files().await;
    let data = directory.path().join("data");
    findings.add_logs(&data);
    for process in ["metadata-1", "metadata-2", "metadata-3", "broker-101", "broker-102"] {
        assert!(!findings.log_of(process).is_empty(), "{process}");
    }
    // The logs contain the requests with the planted secrets.
    assert!(findings.log_of("broker-101").contains("access.login_failed"));
    let mut stored_keys = BTreeSet::new();
    for id in 1..=3 {
        let path = data.join(format!("metadata-{id}/raft.db"));
        let mut database = SqliteConnectOptions::new().filename(path).connect().await.unwrap();
        let log = "SELECT payload FROM raft_log WHERE payload IS NOT NULL";
        let log: Vec<String> = sqlx::query_scalar(log).fetch_all(&mut database).await.unwrap();
        for entry in log {
            stored_secrets(&serde_json::from_str(&entry).unwrap(), false, &mut stored_keys);
        }
        findings.add_views(&mut database).await;
    }
    // Two mechanisms with three keys each, the token, and the key for unknown users.
    assert!(stored_keys.len() >= 6 + 2, "{stored_keys:?}");
    findings.check(&secrets, &stored_keys);
}
