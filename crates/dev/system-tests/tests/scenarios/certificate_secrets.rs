//! `dmq cert kubernetes`, and a cluster whose processes share the certificates of their roles.

use std::{fs, path::Path, process::Stdio};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use local_cluster::ports::ReservedPort;
use serde_json::json;
use settings::services_json::SecurityMode;
use testkit::{DEADLINE, eventually, kubernetes_api::KubernetesApi};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    process::Command,
};
use transport::Tls;

use crate::dmq;

/// Runs `dmq` with these arguments. Returns its standard output, or its error message.
async fn run(mut command: Command, words: &str) -> Result<String, String> {
    let output = command.args(words.split(' ')).kill_on_drop(true).output().await.unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

async fn reconcile(api: &KubernetesApi, options: &str) -> Result<String, String> {
    let mut command = Command::new(dmq());
    command.envs(api.variables()).env("NO_PROXY", "localhost");
    command.args(["cert", "kubernetes", "--service-account"]).arg(api.service_account());
    run(command, &format!("--prefix dmq --cluster-id test --metadata-host 127.0.0.1 {options}")).await
}

fn changes(output: &str) -> Vec<&str> {
    output.lines().map(|line| line.rsplit(' ').next().unwrap()).collect()
}

#[tokio::test]
async fn secrets_are_created_once_and_renewed_with_the_same_ca() {
    let api = KubernetesApi::start();
    let hosts = "--broker-host *.test.svc";
    assert_eq!(changes(&reconcile(&api, hosts).await.unwrap()), ["created"; 4]);
    api.secrets().get_mut("dmq-broker-tls").unwrap()["data"]["revoked.crl"] = json!("bGlzdA==");
    let before = api.secrets().clone();
    assert_eq!(changes(&reconcile(&api, hosts).await.unwrap()), ["unchanged"; 4]);
    assert_eq!(*api.secrets(), before);

    let output = reconcile(&api, &format!("{hosts} --broker-host kafka.example.com")).await.unwrap();
    assert_eq!(changes(&output), ["unchanged", "renewed", "unchanged", "unchanged"]);
    let old = &before["dmq-broker-tls"]["data"];
    let new = api.secrets()["dmq-broker-tls"]["data"].clone();
    let files = old.as_object().unwrap().keys();
    assert!(files.filter(|&file| old[file] != new[file]).eq(["tls.crt", "tls.key"]));

    let output = reconcile(&api, &format!("{hosts} --client prometheus")).await.unwrap();
    assert!(output.ends_with("dmq-admin-tls unchanged\nsecret/dmq-prometheus-tls created\n"), "{output}");
    let error = reconcile(&api, &format!("{hosts} --client broker")).await.unwrap_err();
    assert!(error.contains("has another purpose"), "{error}");

    // A new CA would separate the nodes from all clients.
    api.secrets().remove("dmq-ca");
    let before = api.secrets().clone();
    let error = reconcile(&api, &format!("{hosts} --renew")).await.unwrap_err();
    assert!(error.contains("dmq-broker-tls exists without the Secret dmq-ca"), "{error}");
    assert_eq!(*api.secrets(), before);
}

/// Writes the Secret of each role to the directory `ROLE/tls`.
fn mount(api: &KubernetesApi, root: &Path) {
    for role in ["broker", "metadata", "admin"] {
        let directory = root.join(role).join("tls");
        fs::create_dir_all(&directory).unwrap();
        for (name, content) in api.secrets()[&format!("dmq-{role}-tls")]["data"].as_object().unwrap() {
            fs::write(directory.join(name), STANDARD.decode(content.as_str().unwrap()).unwrap()).unwrap();
        }
    }
}

#[tokio::test]
async fn brokers_with_one_certificate_replicate_and_forward_requests() {
    let api = KubernetesApi::start();
    let root = tempfile::tempdir().unwrap();
    reconcile(&api, "--broker-host 127.0.0.1").await.unwrap();
    mount(&api, root.path());
    let reserved = [(); 5].map(|()| ReservedPort::find().unwrap());
    let ports = reserved.each_ref().map(ReservedPort::number);
    let broker =
        |id, rest: u16, kafka: u16| json!({"id": id, "host": "127.0.0.1", "port": rest, "kafkaPort": kafka});
    let services = json!({
        "clusterId": "test",
        "security": {"mode": "required", "directory": "tls", "authorization": "enforce", "superUsers": "User:admin"},
        "services": {
            "metadata-services": [{"id": 1, "host": "127.0.0.1", "port": ports[0]}],
            "storage-services": [broker(101, ports[1], ports[2]), broker(102, ports[3], ports[4])],
        },
    });
    fs::write(root.path().join("services.json"), services.to_string()).unwrap();
    let in_pod = |role: &str| {
        let mut command = Command::new(dmq());
        command.current_dir(root.path().join(role)).env("DMQ_SERVICES", root.path().join("services.json"));
        command
    };
    let servers =
        [("metadata", "metadata-node", "1"), ("broker", "broker", "101"), ("broker", "broker", "102")];
    let _servers = servers.map(|(role, server, id)| {
        in_pod(role).args([server, "--id", id]).stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap()
    });
    eventually("the cluster is healthy", 2 * DEADLINE, async || run(in_pod("admin"), "cluster status").await)
        .await;
    run(in_pod("admin"), "topic create orders --partitions 1 --replication-factor 2").await.unwrap();
    // A command next to a broker does not use the broker's certificate.
    assert!(run(in_pod("broker"), "topic create other").await.is_err());

    // One of the two brokers forwards these requests to the leader.
    let tls = Tls::load(SecurityMode::Required, &root.path().join("admin/tls"), None).unwrap();
    for port in [ports[1], ports[3]] {
        let record = json!({"records": [{"value": format!("through-{port}")}]}).to_string();
        let written = send(&tls, port, "POST /api/v1/topics/orders/records", &record).await;
        assert!(written.starts_with("HTTP/1.1 20"), "{written}");
        let read = send(&tls, port, "GET /api/v1/topics/orders/partitions/0/records", "").await;
        assert!(read.contains(&format!("through-{port}")), "{read}");
    }
}

async fn send(tls: &Tls, port: u16, method_and_path: &str, body: &str) -> String {
    let request = format!(
        "{method_and_path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = tls.connect("127.0.0.1", port).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    let mut response = String::new();
    tokio::time::timeout(DEADLINE, stream.read_to_string(&mut response)).await.unwrap().unwrap();
    response
}
