//! The audit log contains each login, refusal and change once, even after a restart.

use std::time::Duration;

use serde_json::Value;

use crate::up::{DEADLINE, SecureCluster, stderr};

/// Pause between two reads of the log. Each one starts a process.
const READ_PAUSE: Duration = Duration::from_millis(200);

/// Returns all entries of the audit log, oldest first.
pub(super) async fn entries(cluster: &SecureCluster) -> Vec<Value> {
    let args = ["audit", "tail", "--count", "1000000", "-o", "json"];
    let output = cluster.run(testkit::dmq(), &args, "").await;
    if !output.status.success() {
        return Vec::new();
    }
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Waits until the log contains an entry.
pub(super) async fn wait_for_entry(
    cluster: &SecureCluster,
    activity: &str,
    user: &str,
    message: &str,
) -> Vec<Value> {
    let mut last = Vec::new();
    let found = async {
        loop {
            last = entries(cluster).await;
            let is_expected = |entry: &Value| {
                entry["activity_name"] == activity
                    && entry["actor"]["user"]["name"] == user
                    && entry["message"].as_str().unwrap().contains(message)
            };
            if last.iter().any(is_expected) {
                return;
            }
            tokio::time::sleep(READ_PAUSE).await;
        }
    };
    let is_found = tokio::time::timeout(DEADLINE, found).await.is_ok();
    assert!(is_found, "{activity} of {user} with `{message}` is missing in {last:#?}");
    last
}

/// The versions and the descriptions of all changes in the audit log.
fn changes(entries: &[Value]) -> Vec<(u64, String)> {
    let changes = entries.iter().filter(|entry| entry["activity_name"] == "CHANGE");
    let describe = |entry: &Value| {
        let version = entry["unmapped"]["metadata_version"].as_u64().unwrap();
        // Further details follow the semicolon.
        (version, entry["message"].as_str().unwrap().split(';').next().unwrap().to_owned())
    };
    changes.map(describe).collect()
}

/// Compares the audit log with the history of the metadata, which must contain further changes at
/// most at its end.
async fn check_changes(cluster: &SecureCluster, entries: &[Value]) {
    let history = cluster.admin(&["metadata", "history", "--since", "0", "--limit", "1000"]).await;
    let expected = history.as_array().unwrap().iter().map(|change| {
        let text = |field: &str| change[field].as_str().unwrap().to_owned();
        (change["version"].as_u64().unwrap(), format!("{} {}", text("kind"), text("subject")))
    });
    let found = changes(entries);
    let expected = expected.collect::<Vec<_>>();
    assert!(
        !found.is_empty() && expected.starts_with(&found),
        "{found:#?}\nis not the start of\n{expected:#?}"
    );
}

#[tokio::test]
async fn the_audit_log_is_complete_after_a_restart() {
    let cluster = SecureCluster::start().await;
    cluster.admin(&["topic", "create", "orders", "--partitions", "1"]).await;
    let added = cluster.admin(&["user", "add", "alice"]).await;
    let password = added["password"].as_str().unwrap().to_owned();
    let right = format!("alice:{password}");
    let wrong = "alice:wrong";
    cluster.expect_write("orders", &["-u", &right], "403").await;
    cluster.expect_write("orders", &["-u", wrong], "401").await;
    wait_for_entry(&cluster, "LOGIN", "User:alice", "with a password").await;
    wait_for_entry(&cluster, "LOGIN_REFUSED", "User:alice", "").await;
    wait_for_entry(&cluster, "REQUEST_REFUSED", "User:alice", "orders").await;
    cluster.admin(&["role", "add", "writers", "alice"]).await;
    cluster.admin(&["quota", "set", "--for", "alice", "producer_byte_rate=1000000000"]).await;
    for change in ["TOPIC_CREATED topic:orders", "USER_CHANGED user:alice; roles: Role:writers"] {
        wait_for_entry(&cluster, "CHANGE", "User:admin", change).await;
    }
    cluster.admin(&["kv", "put", "app/mode", "1"]).await;
    assert!(cluster.run(testkit::dmq(), &["kv", "delete", "app/mode"], "").await.status.success());
    wait_for_entry(&cluster, "DATA_CHANGE", "User:admin", "DELETE key app/mode").await;
    let quotas = "QUOTAS_CHANGED cluster; user: alice";
    let entries = wait_for_entry(&cluster, "CHANGE", "User:admin", quotas).await;
    check_changes(&cluster, &entries).await;
    let mut summaries = entries.iter().filter_map(|entry| entry["unmapped"]["summary"].as_str());
    assert!(summaries.any(|text| text.starts_with("Quotas of user alice changed")), "{entries:#?}");
    let latest = cluster.run(testkit::dmq(), &["audit"], "").await;
    let text = String::from_utf8_lossy(&latest.stdout);
    assert!(latest.status.success() && text.contains("  User:"), "{text}{}", stderr(&latest));
    // Clients cannot change the log.
    let deleted = cluster.run(testkit::dmq(), &["topic", "delete", "__audit"], "").await;
    assert!(stderr(&deleted).contains("internal"), "{}", stderr(&deleted));
    let topic = cluster.admin(&["topic", "describe", "__audit"]).await;
    assert_eq!(topic["configs"]["retention.bytes"], "-1", "a default of the cluster must not apply");

    let cluster = cluster.restart().await;
    cluster.admin(&["topic", "create", "billing", "--partitions", "1"]).await;
    let entries = wait_for_entry(&cluster, "CHANGE", "User:admin", "TOPIC_CREATED topic:billing").await;
    // The cluster's own components, such as the console, cause no refusals.
    let is_anonymous = |entry: &&Value| entry["actor"]["user"]["name"] == "User:ANONYMOUS";
    assert_eq!(entries.iter().find(is_anonymous), None);
    check_changes(&cluster, &entries).await;
    cluster.stop().await;
}
