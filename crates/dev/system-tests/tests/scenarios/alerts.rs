//! The alert rules in a real Prometheus.

use std::{
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use metadata_client::api;
use serde_json::{Value, json};
use testkit::{Cluster, Storage, eventually};
use tokio::process::Command;

use crate::{dmq, topic};

fn rules() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../deploy/grafana/alerts.yml")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn problems_of_a_real_cluster_raise_alerts_with_prometheus() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    cluster.client().call(&api::create_topic(&topic("orders", 1, 3))).await.unwrap();
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let targets: Vec<_> =
        cluster.config().metadata_nodes.iter().map(|it| format!("{}:{}", it.host, it.port)).collect();
    let config = json!({
        "global": {"scrape_interval": "2s", "evaluation_interval": "1s"},
        "rule_files": [rules()],
        "scrape_configs": [{"job_name": "metadata-node", "static_configs": [{"targets": targets}]}],
    });
    fs::write(cluster.directory().join("prometheus.yml"), config.to_string()).unwrap();
    let mut command = Command::new("prometheus");
    command.current_dir(cluster.directory()).stderr(Stdio::null()).kill_on_drop(true);
    command.args([
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=tsdb",
        "--web.listen-address",
        &address,
    ]);
    let _prometheus = command.spawn().unwrap();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let records = format!("{}/api/v1/topics/orders/records", cluster.config().brokers[0].url);
    // The waiting times of the rules would take minutes, so a pending alert counts.
    let wait_for = async |name: &str, is_client_refused: bool| {
        eventually(name, Duration::from_secs(90), async || {
            if is_client_refused {
                http.post(&records).json(&json!({"wrong": 1})).send().await.unwrap();
            }
            let response = http.get(format!("http://{address}/api/v1/alerts")).send().await;
            let body = response.map_err(|it| it.to_string())?.text().await.map_err(|it| it.to_string())?;
            let json: Value = serde_json::from_str(&body).map_err(|_| body.clone())?;
            let mut alerts = json["data"]["alerts"].as_array().into_iter().flatten();
            alerts.find(|it| it["labels"]["alertname"] == name).cloned().ok_or(body)
        })
        .await
    };
    let refused = wait_for("ClientRefused", true).await;
    assert_eq!(refused["annotations"]["runbook"], "docs/operate/runbooks.md#client-refused");
    for process in ["metadata-1", "metadata-2", "broker-103"] {
        cluster.kill(process).await;
    }
    let blocked = wait_for("WritesBlocked", false).await;
    assert_eq!(blocked["annotations"]["summary"], "Writes are blocked. They wait for broker 103.");
}

#[test]
fn each_problem_of_the_controller_fires_one_alert_with_prometheus() {
    let problem = |instance: &str, kind: &str, level: &str| {
        let labels =
            format!(r#"instance="{instance}", kind="{kind}", level="{level}", subject="s", runbook="r""#);
        json!({"series": format!("dmq_problem{{{labels}}}"), "values": "1x20"})
    };
    let expected = [
        ("WRITES_BLOCKED", "error", "WritesBlocked"),
        ("WRITES_SLOW", "warning", "WritesSlow"),
        ("RECORDS_SKIPPED", "warning", "RecordsSkipped"),
        ("DISK_FILLING", "warning", "DiskWillFill"),
        ("TRANSACTION_OPEN", "warning", "ConsumerGroupBehind"),
        ("BROKER_DEMOTED", "error", "ClusterProblem"),
        ("CERTIFICATE_EXPIRES", "warning", "ClusterWarning"),
    ];
    let mut series: Vec<Value> = expected.iter().map(|(kind, level, _)| problem("a", kind, level)).collect();
    series.push(problem("cut-off", "NO_LEADER", "error"));
    series.extend(
        ["kafka_brokers", "dmq_problems"]
            .map(|it| json!({"series": format!(r#"{it}{{instance="a"}}"#), "values": "3x20"})),
    );
    let samples = expected.map(
        |(kind, _, name)| json!({"labels": format!(r#"{{alertname="{name}", kind="{kind}"}}"#), "value": 1}),
    );
    let query = json!({
        "expr": r#"count by (alertname, kind) (ALERTS{alertstate="firing"})"#,
        "eval_time": "15m",
        "exp_samples": samples,
    });
    let test = json!({"rule_files": [rules()], "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [query]}]});
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("test.yml");
    fs::write(&file, test.to_string()).unwrap();
    let output = std::process::Command::new("promtool").args(["test", "rules"]).arg(file).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
