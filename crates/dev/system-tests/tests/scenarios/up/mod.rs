//! `dmq up`: its output, its data, its exit codes and the end of its processes.

mod background;
mod console_failures;
mod earlier_options;
mod postgres_errors;
mod security;

use std::{
    path::{Path, PathBuf},
    process::{ExitStatus, Output, Stdio},
    time::Duration,
};

use local_cluster::{ControlClient, ports::ReservedPort, wait_for, wait_until_ready};
use serde_json::{Value, json};
use settings::services_json::{
    AuthorizationMode, BrokerEntry, ClusterConfig, MetadataNodeEntry, SecurityMode,
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    process::{Child, Command},
};

/// Deadline for everything that should take a second at most.
const DEADLINE: Duration = Duration::from_secs(60);

/// A directory with a `services.json` for three metadata nodes and two brokers on reserved ports.
struct TestDirectory {
    directory: tempfile::TempDir,
    ports: Vec<ReservedPort>,
    /// The environment of `dmq up` and its servers.
    variables: Vec<(&'static str, String)>,
}

impl TestDirectory {
    fn new() -> Self {
        let ports: Vec<ReservedPort> = (0..7).map(|_| ReservedPort::find().unwrap()).collect();
        let directory = Self { directory: tempfile::tempdir().unwrap(), ports, variables: Vec::new() };
        let mut config = ClusterConfig::local(0, 0);
        config.metadata_nodes =
            (1..=3).map(|id| MetadataNodeEntry::local(id, directory.port(id - 1))).collect();
        config.brokers = (0..2)
            .map(|n| {
                let ports = (directory.port(3 + 2 * n), directory.port(4 + 2 * n));
                BrokerEntry::local(101 + i32::try_from(n).unwrap(), ports.0, Some(ports.1))
            })
            .collect();
        std::fs::write(directory.services(), config.to_json()).unwrap();
        directory
    }

    fn port(&self, index: u64) -> u16 {
        self.ports[usize::try_from(index).unwrap()].number()
    }

    fn services(&self) -> PathBuf {
        self.path().join("services.json")
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    fn command(&self) -> Command {
        let mut command = Command::new(testkit::dmq());
        command
            .args(["up", "-o", "json", "--services"])
            .arg(self.services())
            .arg("--data-dir")
            .arg(self.path())
            .envs(self.variables.clone())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command
    }

    /// Requests to `dmq up` in this directory.
    fn control(&self) -> ControlClient {
        ControlClient::open(self.path().join("data")).unwrap()
    }

    /// The current process id of a member.
    fn current_pid(&self, name: &str) -> Option<u32> {
        let members = self.control().state().unwrap().members;
        members.into_iter().find(|member| member.name == name).unwrap().pid
    }

    /// Waits until a killed process runs again. Returns its new process id.
    async fn wait_for_restart(&self, name: &str, killed: u32) -> u32 {
        let condition = format!("{name} runs again");
        let restarted = async || self.current_pid(name).filter(|pid| *pid != killed).ok_or("it is down");
        wait_for(&condition, DEADLINE, restarted).await.unwrap()
    }

    /// Stops a member with `kill PID`, as a user would.
    async fn stop_by_hand(&self, name: &str) {
        signal("TERM", self.current_pid(name).unwrap());
        let down = async || self.current_pid(name).map_or(Ok(()), |pid| Err(format!("process {pid}")));
        wait_for("the process has stopped", DEADLINE, down).await.unwrap();
    }

    /// Stops a member with SIGTERM and starts it again with `dmq broker --id 102`, as a user would.
    async fn restart_by_hand(&self, command: &str, name: &str) -> Child {
        self.stop_by_hand(name).await;
        let (_, id) = name.split_once('-').unwrap();
        let child = Command::new(testkit::dmq())
            .args([command, "--id", id, "--services"])
            .arg(self.path().join("data/services.running.json"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        self.wait_until_ready().await;
        assert_eq!(self.current_pid(name), child.id());
        child
    }

    async fn wait_until_ready(&self) {
        let members = self.control().state().unwrap().members;
        let urls: Vec<String> = members.into_iter().map(|member| member.url).collect();
        wait_until_ready(&urls, DEADLINE).await.unwrap();
    }

    /// Runs another command for this cluster.
    async fn run(&self, args: &[&str]) -> Output {
        let mut command = Command::new(testkit::dmq());
        command.args(args).arg("--services").arg(self.services()).stdin(Stdio::null());
        command.output().await.unwrap()
    }

    /// Starts the cluster and waits until it reports that it is ready.
    async fn start(&self) -> RunningCluster {
        self.start_with(&[]).await
    }

    async fn start_with(&self, args: &[&str]) -> RunningCluster {
        let mut child = self.command().args(args).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut text = String::new();
        let read = async {
            while let Some(line) = lines.next_line().await.unwrap() {
                text.push_str(&line);
                if line == "}" {
                    return;
                }
            }
        };
        tokio::time::timeout(DEADLINE, read).await.expect("ready in time");
        let view = match serde_json::from_str(&text) {
            Ok(view) => view,
            Err(error) => {
                let output = child.wait_with_output().await.unwrap();
                panic!("{error}: {text}\n{}", String::from_utf8_lossy(&output.stderr));
            }
        };
        RunningCluster { child, view }
    }
}

/// A running `dmq up` and what it printed.
struct RunningCluster {
    child: Child,
    view: Value,
}

impl RunningCluster {
    fn pid_of(&self, name: &str) -> u32 {
        let mut all =
            ["metadataNodes", "brokers"].iter().flat_map(|kind| self.view[kind].as_array().unwrap());
        let process = all.find(|process| process["name"] == name).unwrap();
        process["pid"].as_u64().unwrap().try_into().unwrap()
    }

    fn pids(&self) -> Vec<u32> {
        ["metadata-1", "metadata-2", "metadata-3", "broker-101", "broker-102"]
            .map(|name| self.pid_of(name))
            .to_vec()
    }

    /// Sends Ctrl-C. Returns the exit status and standard error.
    async fn interrupt(mut self) -> (ExitStatus, String) {
        signal("INT", self.child.id().unwrap());
        let mut stderr = self.child.stderr.take().unwrap();
        let mut text = String::new();
        let exit = async {
            stderr.read_to_string(&mut text).await.unwrap();
            self.child.wait().await.unwrap()
        };
        let status = tokio::time::timeout(DEADLINE, exit).await.expect("exits in time");
        (status, text)
    }
}

fn signal(name: &str, pid: u32) {
    let sent = std::process::Command::new("kill").args([format!("-{name}"), pid.to_string()]).status();
    assert!(sent.unwrap().success());
}

/// Whether the process is running. A zombie is not.
fn is_running(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(')').is_some_and(|(_, rest)| !rest.trim_start().starts_with('Z'))
}

async fn wait_until_gone(pids: &[u32]) {
    let check = async || match pids.iter().find(|pid| is_running(**pid)) {
        Some(pid) => Err(format!("process {pid} is still running")),
        None => Ok(()),
    };
    wait_for("all processes have exited", DEADLINE, check).await.unwrap();
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[tokio::test]
async fn ctrl_c_stops_all_processes_and_keeps_the_data() {
    let directory = TestDirectory::new();
    let up = directory.start().await;
    let url = up.view["metadataNodes"][0]["url"].as_str().unwrap().to_owned();
    let topics = format!("{url}/api/v1/metadata/topics?redirect=true");
    let body = r#"{"topicName": "orders", "numPartitions": 3, "replicationFactor": 2}"#;
    let request = reqwest::Client::new().post(topics).header("content-type", "application/json").body(body);
    assert_eq!(request.send().await.unwrap().status(), 201);
    // After a restart, a node guarantees only the changes that it had applied before.
    let orders = format!("{url}/api/v1/metadata/topics/orders");
    let read = async || reqwest::get(&orders).await.unwrap().error_for_status().map(drop);
    wait_for("the first node has the topic", DEADLINE, read).await.unwrap();
    // A second cluster in this directory would write the same files.
    let second = directory.command().output().await.unwrap();
    assert_eq!(second.status.code(), Some(3), "{}", stderr(&second));
    assert!(stderr(&second).contains("another `dmq up` (pid "), "{}", stderr(&second));
    assert!(
        stderr(&second)
            .contains(&format!("stop it with `dmq down --data-dir {}`", directory.path().display()))
    );
    let pids = up.pids();
    let (status, text) = up.interrupt().await;
    assert_eq!(status.code(), Some(0), "{text}");
    wait_until_gone(&pids).await;

    let up = directory.start().await;
    let topic = reqwest::get(&orders).await.unwrap();
    assert_eq!(topic.status(), 200);
    assert_eq!(up.interrupt().await.0.code(), Some(0));
}

#[tokio::test]
async fn the_console_shows_the_cluster_and_forwards_requests() {
    let directory = TestDirectory::new();
    let up = directory.start().await;
    let console = up.view["console"].as_str().unwrap().to_owned();
    let http = reqwest::Client::new();
    let page = http.get(format!("{console}/topics")).send().await.unwrap().text().await.unwrap();
    assert!(page.contains("/app.js"), "{page}");

    let post = async |path: &str, body: Value| {
        http.post(format!("{console}{path}")).json(&body).send().await.unwrap().status()
    };
    let topic = json!({"topicName": "orders", "numPartitions": 1, "replicationFactor": 2});
    assert_eq!(post("/api/v1/metadata/topics", topic).await, 201);
    assert_eq!(post("/api/v1/topics/orders/records", json!({"records": [{"value": "x"}]})).await, 200);

    signal("TERM", up.pid_of("metadata-1"));
    let overview = async || {
        let response = http.get(format!("{console}/api/v1/overview")).send().await.unwrap();
        let overview: Value = response.json().await.unwrap();
        let has_stopped = overview["nodes"][0]["error"].is_string();
        let is_complete = overview["topics"]["total"] == 1 && overview["brokers"][0]["recordsIn"].is_f64();
        if has_stopped && is_complete { Ok(()) } else { Err(overview.to_string()) }
    };
    wait_for("the overview names the stopped node", DEADLINE, overview).await.unwrap();
    up.interrupt().await;
}

#[tokio::test]
async fn a_secure_cluster_writes_a_file_for_each_client() {
    let directory = TestDirectory::new();
    let up = directory.start_with(&["--secure"]).await;
    let run = async |program: &str, args: &[&str], input: &str| {
        let mut command = Command::new(program);
        command.args(args).current_dir(directory.path()).kill_on_drop(true);
        let pipes = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = pipes.spawn().unwrap();
        child.stdin.take().unwrap().write_all(input.as_bytes()).await.unwrap();
        let output = tokio::time::timeout(DEADLINE, child.wait_with_output()).await.unwrap().unwrap();
        assert!(output.status.success(), "{program} {args:?}: {}", stderr(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    // The commands find the certificates in the working directory.
    let dmq = testkit::dmq().to_str().unwrap();
    run(dmq, &["topic", "create", "orders", "--partitions", "1"], "").await;
    run(dmq, &["produce", "orders"], "hello\n").await;
    let kcat = ["-F", "data/security/librdkafka.conf", "-C", "-q", "-e", "-t", "orders"];
    assert_eq!(run("kcat", &kcat, "").await, "hello\n");
    let url = up.view["metadataNodes"][0]["url"].as_str().unwrap();
    assert!(url.starts_with("https://"), "{url}");
    assert!(run(dmq, &["raft", "members", "list"], "").await.contains(url));
    let topic = format!("{url}/api/v1/metadata/topics/orders");
    assert!(run("curl", &["-sSf", "-K", "data/security/curl.conf", &topic], "").await.contains("orders"));
    let java = std::fs::read_to_string(directory.path().join("data/security/client.properties")).unwrap();
    assert!(java.contains("security.protocol=SSL\n"), "{java}");
    assert_eq!(up.interrupt().await.0.code(), Some(0));
}

/// A secure cluster, with programs that run in its directory.
struct SecureCluster {
    directory: TestDirectory,
    up: RunningCluster,
}

impl SecureCluster {
    async fn start() -> Self {
        Self::start_with(&[]).await
    }

    async fn start_with(args: &[&str]) -> Self {
        Self::start_in(TestDirectory::new(), args).await
    }

    async fn start_in(directory: TestDirectory, args: &[&str]) -> Self {
        let up = directory.start_with(&[&["--secure"][..], args].concat()).await;
        Self { directory, up }
    }

    async fn restart(self) -> Self {
        let directory = self.stop_and_keep_files().await;
        let up = directory.start_with(&["--secure"]).await;
        Self { directory, up }
    }

    async fn run(&self, program: impl AsRef<std::ffi::OsStr>, args: &[&str], input: &str) -> Output {
        let mut command = Command::new(program);
        command.args(args).current_dir(self.directory.path()).kill_on_drop(true);
        let pipes = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = pipes.spawn().unwrap();
        // Programs that ignore their input may have ended.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes()).await;
        tokio::time::timeout(DEADLINE, child.wait_with_output()).await.unwrap().unwrap()
    }

    /// Runs a `dmq` command as the administrator and returns its JSON.
    async fn admin(&self, args: &[&str]) -> Value {
        let output = self.run(testkit::dmq(), &[args, &["-o", "json"]].concat(), "").await;
        assert!(output.status.success(), "{args:?}: {}", stderr(&output));
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Sends a request with these arguments of curl to a broker. Returns the status.
    async fn request(&self, path: &str, args: &[&str]) -> String {
        let url = format!("{}{path}", self.up.view["brokers"][0]["url"].as_str().unwrap());
        let common =
            ["-s", "-m", "20", "--cacert", "data/security/ca.crt", "-o", "/dev/null", "-w", "%{http_code}"];
        let output = self.run("curl", &[&common[..], args, &[url.as_str()]].concat(), "").await;
        String::from_utf8(output.stdout).unwrap()
    }

    /// Writes a record with curl. Returns the status of the response.
    async fn write(&self, topic: &str, login: &[&str]) -> String {
        let body = ["-H", "content-type: application/json", "-d", r#"{"records": [{"value": "x"}]}"#];
        self.request(&format!("/api/v1/topics/{topic}/records"), &[&body[..], login].concat()).await
    }

    /// Writes a record with curl, until the response has the expected status. Brokers learn
    /// of changed users and permissions after a moment.
    async fn expect_write(&self, topic: &str, login: &[&str], status: &str) {
        let mut last = String::new();
        let written = async {
            loop {
                last = self.write(topic, login).await;
                if last == status {
                    return;
                }
            }
        };
        let is_expected = tokio::time::timeout(DEADLINE, written).await.is_ok();
        assert!(is_expected, "{topic} {login:?}: {last} instead of {status}");
    }

    /// The host and port at which Kafka clients reach the first broker.
    fn kafka_address(&self) -> (String, u16) {
        let address = self.up.view["brokers"][0]["kafka"].as_str().unwrap();
        let (host, port) = address.rsplit_once(':').unwrap();
        (host.to_owned(), port.parse().unwrap())
    }

    fn security_directory(&self) -> PathBuf {
        self.directory.path().join("data/security")
    }

    /// Waits until the first broker accepts a password or token.
    async fn wait_for_user(&self, user: &str, password: &str) {
        let login = format!("{user}:{password}");
        let accepted = async { while self.request("/api/v1/groups", &["-u", &login]).await != "200" {} };
        tokio::time::timeout(DEADLINE, accepted).await.expect("the broker accepts the user");
    }

    /// Waits until all `brokers` or all `metadataNodes` accept a GET request with this login.
    async fn wait_for_access(&self, kind: &str, path: &str, login: &str) {
        for process in self.up.view[kind].as_array().unwrap() {
            let url = format!("{}{path}", process["url"].as_str().unwrap());
            let curl = ["-sSf", "-m", "20", "--cacert", "data/security/ca.crt", "-u", login, url.as_str()];
            let accepted = async || {
                let output = self.run("curl", &curl, "").await;
                if output.status.success() { Ok(()) } else { Err(stderr(&output)) }
            };
            wait_for(&format!("{url} accepts the user"), DEADLINE, accepted).await.unwrap();
        }
    }

    async fn stop(self) {
        self.stop_and_keep_files().await;
    }

    async fn stop_and_keep_files(self) -> TestDirectory {
        assert_eq!(self.up.interrupt().await.0.code(), Some(0));
        self.directory
    }

    /// Runs kcat as a user with SCRAM.
    async fn kcat(&self, user: &str, password: &str, args: &[&str], input: &str) -> Output {
        let broker = self.up.view["brokers"][0]["kafka"].as_str().unwrap();
        let user = format!("sasl.username={user}");
        let password = format!("sasl.password={password}");
        let settings = [
            "security.protocol=sasl_ssl",
            "sasl.mechanisms=SCRAM-SHA-512",
            "ssl.ca.location=data/security/ca.crt",
            &user,
            &password,
        ];
        let settings = settings.iter().flat_map(|setting| ["-X", *setting]);
        let all: Vec<&str> = ["-b", broker].into_iter().chain(settings).chain(args.iter().copied()).collect();
        self.run("kcat", &all, input).await
    }
}

#[tokio::test]
async fn users_have_only_their_permissions() {
    let cluster = SecureCluster::start().await;
    for topic in ["orders", "billing"] {
        cluster.admin(&["topic", "create", topic, "--partitions", "1"]).await;
    }
    let added = cluster.admin(&["user", "add", "alice"]).await;
    let password = added["password"].as_str().unwrap();
    let basic = format!("alice:{password}");
    let alice = ["-u", basic.as_str()];
    let wrong = ["-u", "alice:wrong"];
    cluster.expect_write("orders", &alice, "403").await;
    cluster.admin(&["allow", "alice", "produce", "orders"]).await;
    cluster.admin(&["allow", "alice", "consume", "orders", "--group", "readers"]).await;
    cluster.expect_write("orders", &alice, "200").await;
    // Nothing has changed for these requests, so the first response must be right.
    assert_eq!(cluster.write("billing", &alice).await, "403");
    assert_eq!(cluster.write("missing", &alice).await, "403");
    assert_eq!(cluster.write("orders", &wrong).await, "401");
    assert_eq!(cluster.write("orders", &[]).await, "401");

    // kcat connects to the leader, which can be either broker, and also needs the second ACL.
    cluster.wait_for_access("brokers", "/api/v1/topics/orders/partitions/0/records", &basic).await;
    let written = cluster.kcat("alice", password, &["-P", "-t", "orders"], "y\n").await;
    assert!(written.status.success(), "{}", stderr(&written));
    let read = ["-C", "-q", "-e", "-o", "beginning", "-t"];
    let orders = cluster.kcat("alice", password, &[&read[..], &["orders"]].concat(), "").await;
    assert_eq!(String::from_utf8_lossy(&orders.stdout), "x\ny\n", "{}", stderr(&orders));
    for (password, topic, reason) in
        [(password, "billing", "authorization failed"), ("wrong", "orders", "authentication")]
    {
        let refused = cluster.kcat("alice", password, &["-L", "-m", "5", "-t", topic], "").await;
        let text = format!("{}{}", String::from_utf8_lossy(&refused.stdout), stderr(&refused)).to_lowercase();
        assert!(text.contains(reason), "{topic}: {text}");
    }

    let token = cluster.admin(&["token", "create", "alice", "ci"]).await;
    let bearer = format!("Authorization: Bearer {}", token["token"].as_str().unwrap());
    cluster.expect_write("orders", &["-H", &bearer], "200").await;
    cluster.admin(&["token", "revoke", "alice", "ci"]).await;
    cluster.expect_write("orders", &["-H", &bearer], "401").await;
    let why = cluster.admin(&["acl", "why", "alice", "write", "billing"]).await;
    assert_eq!(why["allowed"], false);
    cluster.admin(&["acl", "add", "alice", "all", "--cluster"]).await;
    let login = format!("DMQ_PASSWORD={password}");
    let dmq = testkit::dmq().display().to_string();
    let backup = [login.as_str(), &dmq, "backup", "create", "all", "--user", "alice"];
    let is_refused = async || {
        let text = stderr(&cluster.run("env", &backup, "").await);
        if text.contains("would lack topic `billing`") { Ok(()) } else { Err(text) }
    };
    wait_for("the backup notices the hidden topic", DEADLINE, is_refused).await.unwrap();
    cluster.admin(&["deny", "alice", "produce", "*"]).await;
    cluster.expect_write("orders", &alice, "403").await;
    cluster.admin(&["user", "delete", "alice"]).await;
    cluster.expect_write("orders", &alice, "401").await;
    assert_eq!(cluster.up.interrupt().await.0.code(), Some(0));
}

#[tokio::test]
async fn the_mode_report_shows_what_enforce_would_refuse() {
    let SecureCluster { directory, up } = SecureCluster::start().await;
    assert_eq!(up.interrupt().await.0.code(), Some(0));
    // The certificates stay. Clients can now connect without TLS and without a login.
    let text = std::fs::read_to_string(directory.services()).unwrap();
    let mut config = ClusterConfig::parse(&text).unwrap();
    config.security.mode = SecurityMode::Optional;
    config.security.authorization = AuthorizationMode::Report;
    config.security.super_users = Some("User:admin".to_owned());
    std::fs::write(directory.services(), config.to_json()).unwrap();
    let up = directory.start().await;
    let cluster = SecureCluster { directory, up };
    cluster.admin(&["topic", "create", "orders", "--partitions", "1"]).await;
    cluster.expect_write("orders", &[], "200").await;

    let list = cluster.admin(&["acl", "would-refuse"]).await;
    let denials = list["denials"].as_array().unwrap();
    let write = denials.iter().find(|denial| denial["missing"] == "Write on Topic `orders`");
    let write = write.unwrap_or_else(|| panic!("{list}"));
    assert_eq!(write["principal"], "User:ANONYMOUS");
    assert_eq!(write["command"], "dmq allow ANONYMOUS produce orders");
    assert!(denials.iter().all(|denial| denial["principal"] != "User:admin"), "{list}");
    let added = cluster.admin(&["acl", "add", "ANONYMOUS", "write", "--topic", "orders"]).await;
    assert_eq!(added[0], write["acl"]);
    assert_eq!(cluster.up.interrupt().await.0.code(), Some(0));
}

#[tokio::test]
async fn a_crashed_process_is_restarted() {
    let directory = TestDirectory::new();
    let up = directory.start().await;
    let killed = up.pid_of("broker-102");
    signal("KILL", killed);
    let pid = directory.wait_for_restart("broker-102", killed).await;
    directory.wait_until_ready().await;
    let (status, text) = up.interrupt().await;
    assert_eq!(status.code(), Some(0), "{text}");
    assert!(text.contains("broker-102 exited with SIGKILL and will be restarted in 1 s; see "), "{text}");
    assert!(text.contains("broker-102.log") && text.contains(&format!("restarted (pid {pid})")), "{text}");
}

#[tokio::test]
async fn a_broker_is_added_to_the_running_cluster() {
    let directory = TestDirectory::new();
    let up = directory.start_with(&["--quiet"]).await;
    for (guess, exit) in [("up --brokers 4", 3), ("broker --id 104", 2)] {
        let mut command = Command::new(testkit::dmq());
        command.args(guess.split(' ')).current_dir(directory.path()).stdin(Stdio::null());
        let refused = command.output().await.unwrap();
        assert_eq!(refused.status.code(), Some(exit), "{guess}: {}", stderr(&refused));
        assert!(stderr(&refused).contains("use `dmq broker add"), "{guess}: {}", stderr(&refused));
    }
    let ports = [(); 2].map(|()| ReservedPort::find().unwrap());
    let [port, kafka_port] = ports.each_ref().map(|port| port.number().to_string());
    let add = ["broker", "add", "--port", &port, "--kafka-port", &kafka_port];
    let added = directory.run(&add).await;
    assert!(added.status.success(), "{}", stderr(&added));
    let list = directory.run(&["broker", "describe", "103"]).await;
    assert!(list.status.success(), "{}", stderr(&list));
    let refused = directory.run(&add).await;
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains(&format!("cannot listen on port {port}")), "{}", stderr(&refused));

    let killed = directory.current_pid("broker-103").unwrap();
    signal("KILL", killed);
    directory.wait_for_restart("broker-103", killed).await;
    directory.wait_until_ready().await;
    let (status, text) = up.interrupt().await;
    assert_eq!(status.code(), Some(0), "{text}");
}

#[tokio::test]
async fn an_added_broker_starts_again_until_it_is_removed() {
    let directory = TestDirectory::new();
    let up = directory.start_with(&["--quiet"]).await;
    let url = up.view["metadataNodes"][0]["url"].as_str().unwrap();
    let ports = [(); 2].map(|()| ReservedPort::find().unwrap());
    let [port, kafka_port] = ports.each_ref().map(|port| port.number().to_string());
    // `dmq up` is found from any directory.
    let elsewhere = tempfile::tempdir().unwrap();
    let mut add = Command::new(testkit::dmq());
    add.args(["broker", "add", "--port", &port, "--kafka-port", &kafka_port, "--metadata", url]);
    let added = add.current_dir(elsewhere.path()).stdin(Stdio::null()).output().await.unwrap();
    assert!(added.status.success(), "{}", stderr(&added));
    assert_eq!(up.interrupt().await.0.code(), Some(0));

    let up = directory.start_with(&["--quiet"]).await;
    let drained = directory.run(&["broker", "drain", "103"]).await;
    let expected = format!("run `kill {}`, then run `dmq broker remove 103`\n", up.pid_of("broker-103"));
    assert!(stderr(&drained).ends_with(&expected), "{}", stderr(&drained));
    let refused = directory.run(&["broker", "remove", "103"]).await;
    let expected = format!("stop it with: kill {}\n", up.pid_of("broker-103"));
    assert!(stderr(&refused).ends_with(&expected), "{}", stderr(&refused));
    directory.stop_by_hand("broker-103").await;
    let remove = async || {
        let removed = directory.run(&["broker", "remove", "103"]).await;
        if removed.status.success() { Ok(()) } else { Err(stderr(&removed)) }
    };
    wait_for("the broker is removed", DEADLINE, remove).await.unwrap();
    assert_eq!(up.interrupt().await.0.code(), Some(0));

    let up = directory.start_with(&["--quiet"]).await;
    assert_eq!(up.view["brokers"].as_array().unwrap().len(), 2);
    assert_eq!(up.interrupt().await.0.code(), Some(0));
}

#[tokio::test]
async fn a_process_that_was_stopped_on_request_stays_down() {
    let directory = TestDirectory::new();
    let up = directory.start_with(&["--quiet"]).await;
    let control = directory.control();
    control.kill("broker-102").await.unwrap();
    let killed = up.pid_of("broker-101");
    signal("KILL", killed);
    directory.wait_for_restart("broker-101", killed).await;
    assert_eq!(directory.current_pid("broker-102"), None, "only the crashed process is restarted");
    let error = control.kill("broker-102").await.unwrap_err().to_string();
    assert!(error.contains("no running process `broker-102`"), "{error}");
    control.start("broker-102").await.unwrap();
    directory.wait_until_ready().await;
    let (status, text) = up.interrupt().await;
    assert_eq!(status.code(), Some(0), "{text}");
}

#[tokio::test]
async fn a_process_that_stops_properly_is_reported() {
    let directory = TestDirectory::new();
    let up = directory.start().await;
    let stopped = up.pid_of("broker-102");
    signal("TERM", stopped);
    let reported = async || directory.current_pid("broker-102").map_or(Ok(()), |_| Err("it runs"));
    wait_for("the exit is reported", DEADLINE, reported).await.unwrap();
    let others: Vec<u32> = up.pids().into_iter().filter(|pid| *pid != stopped).collect();
    let (status, text) = up.interrupt().await;
    assert_eq!(status.code(), Some(0), "{text}");
    assert!(!text.contains("did not stop cleanly"), "{text}");
    assert!(text.contains("broker-102 exited with exit code 0 and will not be restarted"), "{text}");
    assert!(text.contains("start it again with: dmq broker --id 102 --services "), "{text}");
    wait_until_gone(&others).await;
}

#[tokio::test]
async fn a_rolling_restart_replaces_all_processes() {
    let directory = TestDirectory::new();
    let up = directory.start_with(&["--quiet"]).await;
    let created = directory.run(&["topic", "create", "orders", "-p", "3", "-r", "2"]).await;
    assert!(created.status.success(), "{}", stderr(&created));
    let by_hand = directory.restart_by_hand("broker", "broker-102").await;
    let data_dir = directory.path().to_str().unwrap();
    let restarted = directory.run(&["cluster", "restart", "--data-dir", data_dir]).await;
    assert!(restarted.status.success(), "{}", stderr(&restarted));
    assert!(stderr(&restarted).ends_with("restarted 5 processes\n"), "{}", stderr(&restarted));
    assert!(stderr(&restarted).contains("broker-102 was started manually; "), "{}", stderr(&restarted));
    assert!(stderr(&restarted).contains("dmq broker --id 102 --services "), "{}", stderr(&restarted));
    let names = ["metadata-1", "metadata-2", "metadata-3", "broker-101", "broker-102"];
    let pids = names.map(|name| directory.current_pid(name).unwrap());
    assert!(pids.iter().all(|pid| !up.pids().contains(pid) && Some(*pid) != by_hand.id()), "{pids:?}");
    // In any other directory, the command cannot restart the processes.
    let steps = directory.run(&["cluster", "restart", "--data-dir", "/nowhere", "-o", "json"]).await;
    let steps: Value = serde_json::from_slice(&steps.stdout).unwrap();
    assert_eq!((steps.as_array().unwrap().len(), &steps[0]["process"]), (5, &Value::from("broker 101")));
    let (status, text) = up.interrupt().await;
    assert_eq!(status.code(), Some(0), "{text}");
}

#[tokio::test]
async fn a_rolling_restart_needs_all_processes_except_removed_ones() {
    let directory = TestDirectory::new();
    let up = directory.start_with(&["--quiet"]).await;
    let running = directory.run(&["broker", "remove", "102"]).await;
    let expected = format!("stop it with: kill {}\n", up.pid_of("broker-102"));
    assert!(stderr(&running).ends_with(&expected), "{}", stderr(&running));
    directory.stop_by_hand("broker-102").await;
    let restart = ["cluster", "restart", "--data-dir", directory.path().to_str().unwrap()];
    let refused = directory.run(&restart).await;
    assert_eq!(refused.status.code(), Some(1), "{}", stderr(&refused));
    let services = directory.path().join("data/services.running.json");
    let start = format!("dmq broker --id 102 --services {}", services.display());
    let expected = format!("broker-102 is stopped; start it with: {start}");
    assert!(stderr(&refused).contains(&expected), "{}", stderr(&refused));

    let advice = async || {
        let status = directory.run(&["cluster", "status"]).await;
        let status = String::from_utf8_lossy(&status.stdout).into_owned();
        if status.contains(&format!("      {start}\n")) { Ok(()) } else { Err(status) }
    };
    wait_for("the status contains the command", DEADLINE, advice).await.unwrap();

    let removed = directory.run(&["broker", "remove", "102"]).await;
    assert!(removed.status.success(), "{}", stderr(&removed));
    let restarted = directory.run(&restart).await;
    assert!(restarted.status.success(), "{}", stderr(&restarted));
    assert!(stderr(&restarted).contains("skipping broker-102: "), "{}", stderr(&restarted));
    assert!(stderr(&restarted).ends_with("restarted 4 processes\n"), "{}", stderr(&restarted));
    let (status, text) = up.interrupt().await;
    assert_eq!(status.code(), Some(0), "{text}");
}

#[tokio::test]
async fn a_drill_kills_a_controller_that_was_started_by_hand() {
    let directory = TestDirectory::new();
    let up = directory.start_with(&["--quiet"]).await;
    let mut by_hand = directory.restart_by_hand("metadata-node", "metadata-2").await;
    let transferred = directory.run(&["raft", "members", "transfer", "2"]).await;
    assert!(transferred.status.success(), "{}", stderr(&transferred));
    let data_dir = directory.path().to_str().unwrap();
    let drill = directory.run(&["drill", "run", "kill-controller", "--data-dir", data_dir]).await;
    let report = String::from_utf8_lossy(&drill.stdout);
    assert!(drill.status.success(), "{}{report}", stderr(&drill));
    assert!(!by_hand.wait().await.unwrap().success(), "the drill killed it");
    // Each node has its own copy of the history and of the drill's record.
    let is_one_row = async || {
        let history = directory.run(&["metadata", "history"]).await;
        let history = String::from_utf8_lossy(&history.stdout).into_owned();
        let is_folded = history.contains("Drill kill-controller passed, stopped node 2");
        if is_folded && !history.contains("drill-") { Ok(()) } else { Err(history) }
    };
    wait_for("the drill is one row", DEADLINE, is_one_row).await.unwrap();
    let (status, text) = up.interrupt().await;
    assert_eq!(status.code(), Some(0), "{text}");
}

#[tokio::test]
async fn all_processes_end_with_a_killed_parent() {
    let directory = TestDirectory::new();
    let mut up = directory.start().await;
    signal("STOP", up.pid_of("metadata-2"));
    let pids = up.pids();
    signal("KILL", up.child.id().unwrap());
    up.child.wait().await.unwrap();
    wait_until_gone(&pids).await;
}

#[tokio::test]
async fn errors_are_reported_before_any_process_starts() {
    let directory = TestDirectory::new();
    let taken = std::net::TcpListener::bind(("127.0.0.1", directory.port(1))).unwrap();
    let output = directory.command().output().await.unwrap();
    assert_eq!(output.status.code(), Some(3));
    let expected = format!("metadata-2 cannot listen on localhost:{}: the port is in use", directory.port(1));
    assert!(stderr(&output).contains(&expected), "{}", stderr(&output));
    let advice = format!("change `port`, `kafkaPort` and `url` in {}", directory.services().display());
    assert!(stderr(&output).contains(&advice), "{}", stderr(&output));
    drop(taken);

    let text = std::fs::read_to_string(directory.services()).unwrap();
    std::fs::write(
        directory.services(),
        text.replace("sqlite:data/metadata-2/raft.db", "postgres://me:${DMQ_TEST_NO_SUCH}@db/x"),
    )
    .unwrap();
    let output = directory.command().output().await.unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(
        stderr(&output).contains(
            "metadata node 2: the database URL references the environment variable DMQ_TEST_NO_SUCH"
        ),
        "{}",
        stderr(&output)
    );

    std::fs::write(directory.services(), text.replace("\"id\": 102", "\"id\": 101")).unwrap();
    let output = directory.command().output().await.unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(
        stderr(&output).contains("services.storage-services[1].id: id 101 is already"),
        "{}",
        stderr(&output)
    );
    let left: Vec<_> =
        std::fs::read_dir(directory.path().join("data")).unwrap().filter_map(Result::ok).collect();
    assert!(left.iter().all(|entry| entry.path().is_file()), "no process was started: {left:?}");
}

#[tokio::test]
async fn other_machines_can_connect_only_after_a_decision_about_security() {
    let directory = TestDirectory::new();
    let services = directory.services();
    for process in [["metadata-node", "--id", "1"], ["broker", "--id", "101"]] {
        let mut command = Command::new(testkit::dmq());
        command.args(process).args(["--host", "0.0.0.0", "--services"]).arg(&services);
        command.arg("--data-dir").arg(directory.path()).stdin(Stdio::null());
        let output = command.output().await.unwrap();
        assert_eq!(output.status.code(), Some(2), "{process:?}: {}", stderr(&output));
        assert!(stderr(&output).contains("`security.mode` is not set"), "{}", stderr(&output));
    }
    let text = std::fs::read_to_string(&services).unwrap();
    std::fs::write(&services, text.replacen("\"host\": \"localhost\"", "\"host\": \"0.0.0.0\"", 1)).unwrap();
    let output = directory.command().output().await.unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("`security.mode` is not set"), "{}", stderr(&output));
}

#[tokio::test]
async fn each_metadata_node_gets_a_postgres_database() {
    // Other tests of this process create such databases on the shared server.
    let server = testkit::postgres::PostgresServer::start().unwrap();
    let names =
        || server.sql("postgres", "SELECT datname FROM pg_database WHERE datname LIKE '%metadata%'").unwrap();
    let directory = TestDirectory::new();
    let mut command = Command::new(testkit::dmq());
    command.args(["up", "-o", "json", "--ephemeral", "--services"]).arg(directory.services());
    command.args(["--postgres", &server.tcp_url("postgres")]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let ready = async { while lines.next_line().await.unwrap().is_some_and(|line| line != "}") {} };
    tokio::time::timeout(DEADLINE, ready).await.expect("ready in time");
    assert_eq!(names().lines().filter(|name| name.starts_with("dmq_ephemeral_")).count(), 3, "{}", names());
    let up = RunningCluster { child, view: Value::Null };
    let (status, text) = up.interrupt().await;
    assert_eq!(status.code(), Some(0), "{text}");
    assert_eq!(names(), "");
}
