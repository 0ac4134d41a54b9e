//! Encrypted clusters with kcat and curl: the change from plain to encrypted connections, and
//! changed certificates, both under load.

use std::{
    path::{Path, PathBuf},
    process::{Output, Stdio},
    time::Duration,
};

use http_api::routes;
use local_cluster::create_certificates;
use metadata_client::api;
use settings::services_json::{ClusterConfig, SecurityMode};
use testkit::{Cluster, DEADLINE, Storage, eventually, wait_until};
use tokio::{
    io::AsyncWriteExt as _,
    process::{Child, Command},
    sync::oneshot,
    task::JoinSet,
};

use crate::{dmq, topic};

/// The time between two records of a producer.
const RECORD_INTERVAL: Duration = Duration::from_millis(5);

/// The connection settings of a client.
#[derive(Clone)]
struct Access {
    /// The arguments of kcat.
    kcat: Vec<String>,
}

impl Access {
    fn plain(config: &ClusterConfig) -> Self {
        let brokers = config.brokers.iter();
        let addresses: Vec<String> =
            brokers.map(|broker| format!("{}:{}", broker.host, broker.kafka_port.unwrap())).collect();
        Self { kcat: vec!["-b".to_owned(), addresses.join(",")] }
    }

    fn encrypted(config: &ClusterConfig, ca: &Path) -> Self {
        let mut access = Self::plain(config);
        let ca = format!("ssl.ca.location={}", ca.display());
        access.kcat.extend(["-X", "security.protocol=ssl", "-X", &ca].map(str::to_owned));
        access
    }

    fn kcat(&self, args: &[&str]) -> Command {
        let mut command = Command::new("kcat");
        command.args(&self.kcat).args(args).stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// Reads all records of partition 0 of a topic.
    async fn read(&self, topic: &str) -> Vec<u64> {
        let output =
            run(&mut self.kcat(&["-C", "-q", "-e", "-o", "beginning", "-t", topic, "-p", "0"])).await;
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().lines().map(|line| line.parse().unwrap()).collect()
    }
}

/// A producer that writes 0, 1, 2, ... to partition 0 of a topic.
struct Producer {
    kcat: Child,
    stop: oneshot::Sender<()>,
    writing: JoinSet<u64>,
}

impl Producer {
    fn start(access: &Access, topic: &str) -> Self {
        // Without duplicates, so that the records prove their order.
        // -E: kcat would exit when it has lost each broker once.
        let args = ["-P", "-E", "-t", topic, "-p", "0", "-X", "enable.idempotence=true"];
        let mut kcat = access.kcat(&args).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut stdin = kcat.stdin.take().unwrap();
        let (stop, mut stopped) = oneshot::channel();
        let mut writing = JoinSet::new();
        writing.spawn(async move {
            let mut interval = tokio::time::interval(RECORD_INTERVAL);
            let mut count = 0;
            while stopped.try_recv().is_err() {
                interval.tick().await;
                // If kcat exits early, `finish` prints its error message.
                if stdin.write_all(format!("{count}\n").as_bytes()).await.is_err() {
                    break;
                }
                count += 1;
            }
            count
        });
        Self { kcat, stop, writing }
    }

    /// Waits until all records are acknowledged. Returns their number.
    async fn finish(mut self) -> u64 {
        let _ = self.stop.send(());
        let count = self.writing.join_next().await.unwrap().unwrap();
        let output = tokio::time::timeout(DEADLINE, self.kcat.wait_with_output()).await.unwrap().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        count
    }
}

async fn create_topic(cluster: &Cluster, name: &str) {
    cluster.client().call(&api::create_topic(&topic(name, 1, 3))).await.unwrap();
}

async fn run(command: &mut Command) -> Output {
    tokio::time::timeout(DEADLINE, command.output()).await.expect("ends in time").unwrap()
}

/// Returns the status and the body of a response.
async fn curl(args: &[&str]) -> (String, String) {
    let mut command = Command::new("curl");
    command.args(["-s", "-S", "-w", "\n%{http_code}"]).args(args).kill_on_drop(true);
    let output = run(&mut command).await;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let (body, status) = text.rsplit_once('\n').unwrap_or_default();
    (status.to_owned(), format!("{body}{}", String::from_utf8_lossy(&output.stderr)))
}

/// Restarts all processes one at a time, with this security mode.
async fn restart_with(cluster: &mut Cluster, config: &mut ClusterConfig, mode: SecurityMode) {
    config.security.mode = mode;
    std::fs::write(cluster.local().services_file(), config.to_json()).unwrap();
    let ca = Path::new(&config.security.directory).join("ca.crt");
    for member in cluster.local().members() {
        assert!(cluster.terminate(&member.name).await.success(), "{}", member.name);
        cluster.restart(&member.name).await;
        let url = format!("{}/readyz", member.url.replace("http:", "https:"));
        eventually(&format!("{} is ready", member.name), DEADLINE, async || {
            let (status, body) = curl(&["--cacert", ca.to_str().unwrap(), &url]).await;
            if status == "200" { Ok(()) } else { Err(format!("{status} {body}")) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_cluster_changes_to_encrypted_connections_without_errors() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    for topic in ["plain", "encrypted"] {
        create_topic(&cluster, topic).await;
    }
    let mut config = cluster.config().clone();
    config.security.directory = cluster.directory().join("security").display().to_string();
    create_certificates(&config).unwrap();
    let ca: PathBuf = Path::new(&config.security.directory).join("ca.crt");
    let plain = Access::plain(&config);
    let encrypted = Access::encrypted(&config, &ca);

    let producer = Producer::start(&plain, "plain");
    restart_with(&mut cluster, &mut config, SecurityMode::Optional).await;
    let plain_count = producer.finish().await;
    let producer = Producer::start(&encrypted, "encrypted");
    restart_with(&mut cluster, &mut config, SecurityMode::Required).await;
    let encrypted_count = producer.finish().await;
    for (topic, count) in [("plain", plain_count), ("encrypted", encrypted_count)] {
        assert_eq!(encrypted.read(topic).await, (0..count).collect::<Vec<_>>(), "{topic}");
    }

    // Clients without TLS get an explanation or are disconnected.
    let url = config.metadata_nodes[0].url.clone();
    let (status, body) = curl(&[&format!("{url}/livez")]).await;
    assert!(status == "400" && body.contains("Use https://"), "{status} {body}");
    assert!(!run(&mut plain.kcat(&["-L", "-m", "2"])).await.status.success());
    check_identities(&config, &ca).await;
}

/// Only the certificate of a broker allows requests in its name.
async fn check_identities(config: &ClusterConfig, ca: &Path) {
    let directory = Path::new(&config.security.directory);
    let file = |name: &str| directory.join(name).display().to_string();
    let certificate = file("broker-102.crt");
    let key = file("broker-102.key");
    for identity in [&[][..], &["--cert", &certificate, "--key", &key][..]] {
        // Only the controller checks the identity.
        eventually("the controller refuses the request", DEADLINE, async || {
            let mut bodies = Vec::new();
            for node in &config.metadata_nodes {
                let url =
                    format!("{}{}", node.url.replace("http:", "https:"), routes::ALLOCATE_PRODUCER_IDS.path);
                let mut args = vec!["--cacert", ca.to_str().unwrap(), "-H", "content-type: application/json"];
                args.extend(["-d", r#"{"brokerId": 101, "brokerEpoch": 1}"#]);
                args.extend(identity);
                args.push(&url);
                bodies.push(curl(&args).await.1);
            }
            let is_refused = bodies.iter().any(|body| body.contains("BROKER_NOT_AUTHENTICATED"));
            if is_refused { Ok(()) } else { Err(format!("{bodies:?}")) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changed_certificates_cause_no_errors() {
    // The test itself uses plain connections.
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| spec.security = SecurityMode::Optional).await;
    create_topic(&cluster, "orders").await;
    let config = cluster.config().clone();
    let ca = Path::new(&config.security.directory).join("ca.crt");
    let access = Access::encrypted(&config, &ca);
    let producer = Producer::start(&access, "orders");
    create_certificates(&config).unwrap();
    for member in cluster.local().members() {
        wait_until(&format!("{} uses its new certificate", member.name), DEADLINE, async || {
            std::fs::read_to_string(&member.log).unwrap().contains("tls.reloaded")
        })
        .await;
    }
    let count = producer.finish().await;
    assert_eq!(access.read("orders").await, (0..count).collect::<Vec<_>>());

    // Clients refuse a server whose certificate has another issuer.
    let foreign = cluster.directory().join("foreign");
    certificates::CertificateAuthority::open_or_create(&foreign, certificates::DAY).unwrap();
    let access = Access::encrypted(&config, &foreign.join("ca.crt"));
    assert!(!run(&mut access.kcat(&["-L", "-m", "2"])).await.status.success());
    let mut command = Command::new(dmq());
    command.args(["topic", "list", "--timeout", "1", "--services"]).arg(cluster.local().services_file());
    let output = run(command.arg("--security-directory").arg(&foreign)).await;
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success() && text.contains("invalid peer certificate"), "{text}");
}
