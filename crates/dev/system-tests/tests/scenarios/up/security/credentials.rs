//! Connections are closed when the password, the token or the certificate of their client expires,
//! is deleted or is revoked.

use std::path::Path;

use common::{CertificateName, NodeName};
use settings::services_json::SecurityMode;
use testkit::wait_until;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use transport::{Stream, Tls};

use crate::up::{DEADLINE, SecureCluster};

const SASL_HANDSHAKE: i16 = 17;
const API_VERSIONS: i16 = 18;
const SASL_AUTHENTICATE: i16 = 36;

/// Sends a Kafka request without a client id. Returns the body of the response.
async fn call(stream: &mut Stream, key: i16, version: i16, body: &[u8]) -> Vec<u8> {
    let header = [&key.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 7, 0xff, 0xff]].concat();
    let length = i32::try_from(header.len() + body.len()).unwrap().to_be_bytes();
    stream.write_all(&[&length[..], &header, body].concat()).await.unwrap();
    stream.flush().await.unwrap();
    let length = usize::try_from(stream.read_i32().await.unwrap()).unwrap();
    let mut response = vec![0; length];
    stream.read_exact(&mut response).await.unwrap();
    response.split_off(4)
}

/// Connects to a broker with the certificates in `directory`.
async fn connect(cluster: &SecureCluster, directory: &Path) -> Stream {
    let (host, port) = cluster.kafka_address();
    let tls = Tls::load(SecurityMode::Required, directory, None).unwrap();
    let mut stream = tls.connect(&host, port).await.unwrap();
    assert_eq!(call(&mut stream, API_VERSIONS, 0, &[]).await[..2], [0, 0]);
    stream
}

/// Whether a broker responds to a client with these certificates. With TLS 1.3, a client only
/// notices that its certificate is refused when it reads.
async fn is_accepted(cluster: &SecureCluster, tls: &Tls) -> bool {
    let (host, port) = cluster.kafka_address();
    let Ok(mut stream) = tls.connect(&host, port).await else { return false };
    let api_versions = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff];
    let is_sent = stream.write_all(&api_versions).await.is_ok() && stream.flush().await.is_ok();
    is_sent && stream.read_i32().await.is_ok()
}

/// Logs in with PLAIN.
async fn log_in(stream: &mut Stream, user: &str, password: &str) {
    assert_eq!(call(stream, SASL_HANDSHAKE, 1, b"\0\x05PLAIN").await[..2], [0, 0]);
    let token = format!("\0{user}\0{password}");
    let length = i32::try_from(token.len()).unwrap().to_be_bytes();
    let response = call(stream, SASL_AUTHENTICATE, 0, &[&length[..], token.as_bytes()].concat()).await;
    assert_eq!(response[..2], [0, 0], "{user}");
}

async fn wait_for_end(mut stream: Stream) {
    match tokio::time::timeout(DEADLINE, stream.read(&mut [0])).await.expect("the connection ends") {
        Ok(0) | Err(_) => {}
        Ok(_) => panic!("a response without a request"),
    }
}

/// Follows all keys with curl until the response from the process at `url` ends.
async fn follow_keys(cluster: &SecureCluster, login: &str, url: &str, file: &str) {
    let url = format!("{url}/api/v1/kv/stream");
    let args = ["-sN", "--cacert", "data/security/ca.crt", "-u", login, "-o", file, &url];
    cluster.run("curl", &args, "").await;
}

/// Without changes of keys, only the deletion of the user ends these streams.
async fn key_streams_end_with_their_user(cluster: &SecureCluster) {
    let carol = cluster.admin(&["user", "add", "carol"]).await;
    cluster.admin(&["acl", "add", "carol", "read", "--key", "app/*"]).await;
    let login = format!("carol:{}", carol["password"].as_str().unwrap());
    let urls = ["brokers", "metadataNodes"].map(|kind| cluster.up.view[kind][0]["url"].as_str().unwrap());
    for url in urls {
        let url = format!("{url}/api/v1/kv/keys");
        let args = ["-sf", "--cacert", "data/security/ca.crt", "-u", &login, "-o", "keys", &url];
        let accepted = async { while !cluster.run("curl", &args, "").await.status.success() {} };
        tokio::time::timeout(DEADLINE, accepted).await.expect("the user may read keys");
    }
    let files = ["stream-0", "stream-1"];
    let read = |file: &str| std::fs::read_to_string(cluster.directory.path().join(file)).unwrap_or_default();
    let delete = async {
        let are_complete = async || files.iter().all(|file| read(file).contains("complete"));
        wait_until("the streams send all keys", DEADLINE, are_complete).await;
        cluster.admin(&["user", "delete", "carol"]).await;
        files.map(read)
    };
    let ((), (), before) = tokio::join!(
        follow_keys(cluster, &login, urls[0], files[0]),
        follow_keys(cluster, &login, urls[1], files[1]),
        delete,
    );
    // An idle stream sends an id from time to time. It must not wait for that to check the user.
    for (file, before) in files.into_iter().zip(before) {
        let text = read(file);
        assert!(!text[before.len()..].contains("id: "), "{file} ends only after a keep-alive: {text}");
    }
}

#[tokio::test]
async fn open_connections_end_with_their_credentials() {
    let cluster = SecureCluster::start().await;
    let security = cluster.security_directory();
    let client = tempfile::tempdir().unwrap();
    std::fs::copy(security.join("ca.crt"), client.path().join("ca.crt")).unwrap();

    let alice = cluster.admin(&["user", "add", "alice"]).await;
    let bob = cluster.admin(&["token", "create", "bob", "ci"]).await;
    cluster.wait_for_user("alice", alice["password"].as_str().unwrap()).await;
    cluster.wait_for_user("bob", bob["token"].as_str().unwrap()).await;
    let mut with_password = connect(&cluster, client.path()).await;
    log_in(&mut with_password, "alice", alice["password"].as_str().unwrap()).await;
    let mut with_token = connect(&cluster, client.path()).await;
    log_in(&mut with_token, "bob", bob["token"].as_str().unwrap()).await;
    let listed = cluster.admin(&["cluster", "clients"]).await;
    let clients = listed["clients"].as_array().unwrap();
    assert!(clients.iter().any(|it| it["client"]["user"] == "User:bob"), "{listed}");
    assert!(clients.iter().all(|it| it["plainConnections"] == 0), "{listed}");
    // The benchmark logs in with SCRAM.
    let password = client.path().join("password").display().to_string();
    std::fs::write(&password, alice["password"].as_str().unwrap()).unwrap();
    let directory = client.path().display().to_string();
    let login = ["--security-directory", &directory, "--user", "alice", "--password-file", &password];
    let bench = [&["bench", "logins", "-n", "20", "--clients", "4", "-o", "json"][..], &login].concat();
    let output = cluster.run(testkit::dmq_lab(), &bench, "").await;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["figures"][0]["n"], 20, "{report}");
    assert!(report["setting"].as_str().unwrap().contains("TLS, SCRAM-SHA-256"), "{report}");

    cluster.admin(&["user", "delete", "alice"]).await;
    wait_for_end(with_password).await;
    // The other connections are still open.
    assert_eq!(call(&mut with_token, API_VERSIONS, 0, &[]).await[..2], [0, 0]);
    cluster.admin(&["token", "revoke", "bob", "ci"]).await;
    wait_for_end(with_token).await;
    Box::pin(key_streams_end_with_their_user(&cluster)).await;
    cluster.stop().await;
}

#[tokio::test]
async fn revoked_certificates_are_refused_without_a_restart() {
    let cluster = SecureCluster::start().await;
    cluster.admin(&["cert", "user", "carol", "--out", "carol"]).await;
    let node = ["cert", "node", "broker-103", "--host", "localhost", "--out", "broker-103"];
    let issued: CertificateName = cluster.admin(&node).await["name"].as_str().unwrap().parse().unwrap();
    let name = NodeName { cluster_id: issued.cluster_id, member: "broker-103".parse().unwrap() };
    let load = |directory: &str, name: Option<NodeName>| {
        Tls::load(SecurityMode::Required, &cluster.directory.path().join(directory), name).unwrap()
    };
    let user = load("carol", None);
    let node = load("broker-103", Some(name));
    let (host, port) = cluster.kafka_address();
    let mut open = Vec::new();
    for tls in [&user, &node] {
        assert!(is_accepted(&cluster, tls).await);
        let mut stream = tls.connect(&host, port).await.unwrap();
        assert_eq!(call(&mut stream, API_VERSIONS, 0, &[]).await[..2], [0, 0]);
        open.push(stream);
    }
    let url = format!("{}/livez", cluster.up.view["metadataNodes"][0]["url"].as_str().unwrap());
    let curl = ["-s", "--cacert", "data/security/ca.crt", "--cert", "carol/client.crt"];
    let curl = [&curl[..], &["--key", "carol/client.key", &url]].concat();
    assert!(cluster.run("curl", &curl, "").await.status.success());

    let revoke = ["cert", "revoke", "carol/client.crt", "broker-103/broker-103.crt"];
    assert_eq!(cluster.admin(&revoke).await["revoked"], serde_json::json!(["CN=carol", "CN=broker-103"]));
    for stream in open {
        wait_for_end(stream).await;
    }
    assert!(!is_accepted(&cluster, &user).await && !is_accepted(&cluster, &node).await);
    let refused = async { while cluster.run("curl", &curl, "").await.status.success() {} };
    tokio::time::timeout(DEADLINE, refused).await.expect("metadata nodes refuse the certificate");
    // Other certificates of the same CA remain valid.
    cluster.admin(&["cert", "user", "carol", "--out", "renewed"]).await;
    assert!(is_accepted(&cluster, &load("renewed", None)).await);
    cluster.stop().await;
}
