//! `dmq standalone`: the variables of Kafka's image configure a broker that keeps its records.

use std::{fs, os::unix::fs::MetadataExt as _, path::Path, process::Stdio, time::Duration};

use kafka_client::{
    Address, Cluster, ClusterOptions, Connection, ConnectionOptions, NewRecord, Producer, ProducerOptions,
};
use kafka_wire::messages::MetadataRequest;
use local_cluster::ports::ReservedPort;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
    process::{Child, Command},
};

const DEADLINE: Duration = Duration::from_secs(90);

fn command(directory: &Path, variables: &[(&str, String)]) -> Command {
    let mut command = Command::new(testkit::dmq());
    command.current_dir(directory).envs(variables.iter().cloned()).stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Waits for the line that Testcontainers waits for. Returns the log up to it.
async fn wait_until_started(child: &mut Child) -> String {
    let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
    let mut log = String::new();
    while !log.contains("Transitioning from RECOVERY to RUNNING") {
        let line = tokio::time::timeout(DEADLINE, lines.next_line()).await.unwrap().unwrap();
        log += &line.unwrap_or_else(|| panic!("the broker has exited:\n{log}"));
        log.push('\n');
    }
    log
}

#[tokio::test]
async fn kafka_variables_configure_a_broker_that_keeps_its_records() {
    let (reserved, options) = reserve_ports();
    let kafka = reserved[0].number();
    let volume = tempfile::tempdir().unwrap();
    let variables = [
        ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw".to_owned()),
        ("KAFKA_NODE_ID", "7".to_owned()),
        ("KAFKA_LISTENERS", format!("HOST://127.0.0.1:{kafka},CONTROLLER://:1")),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER".to_owned()),
        ("KAFKA_LOG_DIRS", volume.path().display().to_string()),
        ("KAFKA_MESSAGE_MAX_BYTES", "1000".to_owned()),
        ("KAFKA_LOG_DELETION_RETENTION_MS", "1234".to_owned()),
        ("KAFKA_HEAP_OPTS", "-Xmx1g".to_owned()),
    ];
    let arguments = format!("standalone {options}");
    for run in 0..2 {
        // Like a new container, each run keeps only the volume.
        let directory = tempfile::tempdir().unwrap();
        let mut server = command(directory.path(), &variables);
        server.args(arguments.split(' ')).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut server = server.spawn().unwrap();
        wait_until_started(&mut server).await;

        let address = Address::new("127.0.0.1", kafka);
        let connection = Connection::open(&address, &ConnectionOptions::default()).await.unwrap();
        let cluster = connection.call(&MetadataRequest::default()).await.unwrap();
        assert_eq!(cluster.cluster_id.as_deref(), Some("4L6g3nShT-eMCtK--X86sw"));
        let brokers: Vec<_> = cluster.brokers.iter().map(|it| (it.node_id, it.port)).collect();
        assert_eq!(brokers, [(7, kafka.into())]);

        let dmq = async |arguments: &str| {
            let output = command(directory.path(), &[]).args(arguments.split(' ')).output().await.unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        if run == 0 {
            dmq("topic create orders").await;
        }
        let producer =
            Producer::new(Cluster::new([address], ClusterOptions::default()), ProducerOptions::default());
        let record = NewRecord {
            timestamp_ms: runtime::clock::timestamp_ms(),
            key: None,
            value: Some(b"hello"),
            headers: &[],
        };
        producer.send("orders", None, &record).await.unwrap().acked().await.unwrap();
        let large = NewRecord { value: Some(&[b'x'; 2000]), ..record };
        let refusal = producer.send("orders", None, &large).await.unwrap().acked().await.unwrap_err();
        assert!(refusal.to_string().contains("MESSAGE_TOO_LARGE"), "{refusal}");
        assert_eq!(dmq("consume orders").await, "hello\n".repeat(run + 1));
        assert!(dmq("cluster config").await.contains("1234"));

        let pid = server.id().unwrap().to_string();
        assert!(Command::new("kill").arg(pid).status().await.unwrap().success());
        let output = tokio::time::timeout(DEADLINE, server.wait_with_output()).await.unwrap().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert!(
            String::from_utf8_lossy(&output.stderr).contains("Kafka 4.4: KAFKA_HEAP_OPTS\n"),
            "{output:?}"
        );
    }
}

/// Returns four free ports, and the options for the last three.
fn reserve_ports() -> ([ReservedPort; 4], String) {
    let reserved = [(); 4].map(|()| ReservedPort::find().unwrap());
    let [_, rest, metadata, loopback] = reserved.each_ref().map(ReservedPort::number);
    (reserved, format!("--rest-port {rest} --metadata-port {metadata} --loopback-port {loopback}"))
}

#[tokio::test]
async fn all_ports_serve_each_advertised_name_with_ipv6() {
    let (reserved, options) = reserve_ports();
    let [kafka, rest, metadata, _] = reserved.each_ref().map(ReservedPort::number);
    let directory = tempfile::tempdir().unwrap();
    let variables = [
        ("KAFKA_LISTENERS", format!("A://:{kafka}")),
        ("KAFKA_ADVERTISED_LISTENERS", format!("A://kafka:{kafka}")),
    ];
    let mut server = command(directory.path(), &variables);
    let mut server =
        server.arg("standalone").args(options.split(' ')).stdout(Stdio::piped()).spawn().unwrap();
    wait_until_started(&mut server).await;
    for host in ["127.0.0.1", "::1"] {
        let connection = Connection::open(&Address::new(host, kafka), &ConnectionOptions::default()).await;
        connection.unwrap().call(&MetadataRequest::default()).await.unwrap();
        for (port, path) in
            [(rest, "/subjects"), (rest, "/api/v1/groups"), (rest, "/metrics"), (metadata, "/metrics")]
        {
            for (name, status) in [("kafka", "200"), ("other", "403")] {
                let mut stream = TcpStream::connect((host, port)).await.unwrap();
                let request = format!("GET {path} HTTP/1.1\r\nHost: {name}:{port}\r\n\r\n");
                stream.write_all(request.as_bytes()).await.unwrap();
                let line = BufReader::new(stream).lines().next_line().await.unwrap().unwrap();
                assert!(line.contains(status), "{name} at {host}:{port}{path}: {line}");
            }
        }
    }
}

/// Runs the start script of the image in a mount namespace, with a file and a volume.
#[tokio::test]
async fn the_image_reads_the_mounted_file_and_uses_kafkas_paths_as_root() {
    let (reserved, options) = reserve_ports();
    let kafka = reserved[0].number();
    let directory = tempfile::tempdir().unwrap();
    let script = format!(
        r#"cp -r "$1" image
        printf '#!/bin/sh\n[ "$1" != standalone ] || exec %s standalone {options}\n' "$2" >image/dmq
        TARGETARCH=a BUILDARCH=a sh image/assemble.sh root
        mount -t tmpfs config /mnt
        mount -t tmpfs data /var/lib
        mkdir -p /mnt/shared/config volume /var/lib/kafka/data
        mount --bind volume /var/lib/kafka/data
        printf 'listeners = A://127.0.0.1:{kafka}\nnode.id=5\nbroker.rack=a\nnum.io.threads=8' \
            >/mnt/shared/config/server.properties
        PATH=$PWD/root/usr/bin:$PATH exec root/etc/kafka/docker/run KAFKA_NODE_ID=6"#
    );
    let mut server = Command::new("unshare");
    server.args(["--mount", "sh", "-ec", &script, "sh"]);
    server.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/image")).arg(testkit::dmq());
    let mut server =
        server.current_dir(&directory).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let log = wait_until_started(&mut server).await;
    assert!(log.contains("num.io.threads in /mnt/shared/config/server.properties"), "{log}");

    let connection = Connection::open(&Address::new("127.0.0.1", kafka), &ConnectionOptions::default()).await;
    let brokers = connection.unwrap().call(&MetadataRequest::default()).await.unwrap().brokers;
    assert_eq!((brokers[0].node_id, brokers[0].rack.as_deref()), (6, Some("a")));
    assert!(directory.path().join("volume/metadata/raft.db").exists());
    // Testcontainers for Rust writes its script there.
    assert_eq!(fs::metadata(directory.path().join("root/opt/kafka")).unwrap().uid(), 1000);
}

#[tokio::test]
async fn security_and_the_data_of_apache_kafka_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("meta.properties"), "version=1\n").unwrap();
    for (variable, code, reason) in [
        (("KAFKA_LISTENERS", "SASL_SSL://:9092".to_owned()), 2, "has the protocol SASL_SSL"),
        (("KAFKA_LOG_DIRS", directory.path().display().to_string()), 3, "data of Apache Kafka"),
    ] {
        let output = command(directory.path(), &[variable]).arg("standalone").output().await.unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(reason), "{output:?}");
    }
}
