//! Brokers without an entry in `services.json`, and commands behind forwarded ports.

use std::{
    fs,
    path::Path,
    process::{Output, Stdio},
    time::Duration,
};

use local_cluster::{create_certificates, ports::ReservedPort};
use serde_json::{Value, json};
use settings::services_json::ClusterConfig;
use testkit::eventually;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    process::{Child, Command},
    task::JoinSet,
};

const DEADLINE: Duration = Duration::from_secs(90);

fn command(directory: &Path, line: &str) -> Command {
    let mut command = Command::new(testkit::dmq());
    command.current_dir(directory).args(line.split(' ')).stdin(Stdio::null()).kill_on_drop(true);
    command.env("XDG_CONFIG_HOME", directory).env("DMQ_PASSWORD", "correct horse battery staple");
    command
}

fn start(directory: &Path, line: &str) -> Child {
    command(directory, line).spawn().unwrap()
}

async fn run(directory: &Path, line: &str) -> Output {
    command(directory, line).output().await.unwrap()
}

async fn succeed(directory: &Path, line: &str) -> String {
    let output = run(directory, line).await;
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

async fn wait_for_success(directory: &Path, line: &str) {
    eventually(line, DEADLINE, async || {
        let output = run(directory, line).await;
        if output.status.success() { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
}

#[tokio::test]
async fn a_broker_without_an_entry_joins_and_commands_find_it() {
    let reserved = [(); 3].map(|()| ReservedPort::find().unwrap());
    let [node, rest, kafka] = reserved.each_ref().map(ReservedPort::number);
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let write_file = |host: &str| {
        let defaults = json!({"host": host, "port": rest, "kafkaPort": kafka, "dataDir": "disk-{id}"});
        let services = json!({"metadata-services": [{"id": 1, "port": node}], "storage-defaults": defaults});
        let file = json!({"clusterId": "defaults", "services": services});
        fs::write(directory.join("services.json"), file.to_string()).unwrap();
    };
    write_file("0.0.0.0");
    for (options, reason) in [("", "DMQ_ADVERTISED_HOST"), (" --advertised-host b", "`security.mode`")] {
        let refused = run(directory, &format!("broker --id 7{options}")).await;
        assert_eq!(refused.status.code(), Some(2), "{refused:?}");
        assert!(String::from_utf8_lossy(&refused.stderr).contains(reason), "{refused:?}");
    }

    write_file("127.0.0.1");
    let health = format!("health localhost:{rest}");
    assert_eq!(run(directory, &health).await.status.code(), Some(4));
    let mut broker = command(directory, "broker --id 7");
    let _broker = broker.env("DMQ_RACK", "zone-b").env("DMQ_ADVERTISED_HOST", "localhost").spawn().unwrap();
    wait_for_success(directory, &format!("{health} --live")).await;
    assert_eq!(run(directory, &health).await.status.code(), Some(1), "the broker has not registered");
    let _node = start(directory, "metadata-node --id 1");
    wait_for_success(directory, &format!("{health} localhost:{node}")).await;

    let brokers: Value = serde_json::from_str(&succeed(directory, "broker list -o json").await).unwrap();
    assert_eq!((&brokers[0]["host"], &brokers[0]["rack"]), (&json!("localhost"), &json!("zone-b")));
    assert!(directory.join("disk-7").is_dir());
    succeed(directory, "topic create orders").await;
    assert_eq!(succeed(directory, "consume orders").await, "");
}

/// Forwards a port of 127.0.0.1 to the same port of 127.0.0.2.
async fn forward_port(tasks: &mut JoinSet<()>, port: u16) {
    let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
    tasks.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            connections.spawn(async move {
                copy_bidirectional(&mut client, &mut TcpStream::connect(("127.0.0.2", port)).await?).await
            });
        }
    });
}

/// Writes the file and the certificates of a cluster on 127.0.0.2. The certificates lack this
/// address, so only the processes of the cluster can use it.
fn write_secure_cluster(directory: &Path, nodes: [u16; 3], rest: u16, kafka: u16) {
    let nodes = nodes.iter().zip(1..).map(|(port, id)| json!({"id": id, "host": "HOST", "port": port}));
    let broker = json!({"id": 101, "host": "HOST", "port": rest, "kafkaPort": kafka});
    let file = json!({
        "clusterId": "forwarded",
        "services": {"metadata-services": nodes.collect::<Vec<_>>(), "storage-services": [broker]},
        "security": {
            "mode": "required", "authorization": "enforce", "superUsers": "User:admin",
            "directory": directory.join("security"),
        },
        "raft": {"profile": "remote"},
    });
    let with_host = |host| file.to_string().replace("HOST", host);
    create_certificates(&ClusterConfig::parse(&with_host("localhost")).unwrap()).unwrap();
    fs::write(directory.join("services.json"), with_host("127.0.0.2")).unwrap();
}

#[tokio::test]
async fn a_follower_forwards_requests_with_the_permissions_of_their_user() {
    let reserved = [(); 5].map(|()| ReservedPort::find().unwrap());
    let [first, second, third, rest, kafka] = reserved.each_ref().map(ReservedPort::number);
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    write_secure_cluster(directory, [first, second, third], rest, kafka);
    let _nodes = [1, 2, 3].map(|id| start(directory, &format!("metadata-node --id {id}")));
    let _broker = start(directory, "broker --id 101 --rack zone-a");
    let mut forwarded = JoinSet::new();
    for port in [first, second, third, rest] {
        forward_port(&mut forwarded, port).await;
    }
    let ready = [first, second, third, rest].map(|port| format!("127.0.0.1:{port}")).join(" ");
    wait_for_success(directory, &format!("health {ready} --user unknown")).await;
    assert_eq!(run(directory, &format!("health 127.0.0.2:{first}")).await.status.code(), Some(4));

    fs::write(directory.join("password"), "correct horse battery staple").unwrap();
    succeed(directory, &format!("--metadata 127.0.0.1:{first} user add alice --password-file password"))
        .await;
    // At least two of the nodes are not the controller.
    for port in [first, second, third] {
        let line = |command: &str| format!("--metadata 127.0.0.1:{port} {command}");
        let create = line(&format!("--user alice topic create t{port}"));
        eventually("alice logs in, but lacks the permission", DEADLINE, async || {
            let output = run(directory, &create).await;
            assert_eq!(output.status.code(), Some(1), "{output:?}");
            let error = String::from_utf8_lossy(&output.stderr).into_owned();
            if error.contains("lack the permission") { Ok(()) } else { Err(error) }
        })
        .await;
        succeed(directory, &line(&format!("acl add alice Create --topic t{port}"))).await;
        wait_for_success(directory, &create).await;
        let history = succeed(directory, &line(&format!("metadata history --topic t{port} -o json"))).await;
        assert!(history.contains("User:alice at 127.0.0."), "{history}");
        let status = succeed(directory, &line("raft status")).await;
        assert!(!status.contains("TLS"), "{status}");
        assert!(succeed(directory, &line("broker list")).await.contains("zone-a"));
        wait_for_success(directory, &line("group list")).await;
    }
}
