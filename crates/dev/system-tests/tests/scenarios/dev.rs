//! `dmq dev`: a temporary cluster for the tests of an application.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Write as _,
    path::PathBuf,
    process::{Output, Stdio},
    time::Duration,
};

use futures_util::future::join_all;
use local_cluster::ports::ReservedPort;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

const DEADLINE: Duration = Duration::from_secs(120);

/// A working directory and a directory for temporary files.
struct Project {
    directory: TempDir,
    temporary: TempDir,
}

/// A running `dmq dev`.
struct Running {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Project {
    fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap(), temporary: tempfile::tempdir().unwrap() }
    }

    /// Scripts find the program in `$DMQ`.
    fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.directory.path()).env("TMPDIR", self.temporary.path());
        command.env("DMQ", testkit::dmq()).env_remove("DMQ_LOG").stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    fn dev(&self, arguments: &[&str]) -> Command {
        let mut command = self.command(testkit::dmq());
        command.arg("dev").args(arguments);
        command
    }

    fn write(&self, name: &str, content: &str) {
        fs::write(self.directory.path().join(name), content).unwrap();
    }

    fn leftovers(&self) -> Vec<PathBuf> {
        fs::read_dir(self.temporary.path()).unwrap().map(|entry| entry.unwrap().path()).collect()
    }
}

impl Running {
    fn start(command: &mut Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines }
    }

    /// Returns `None` when all processes have closed the output.
    async fn line(&mut self) -> Option<String> {
        timeout(DEADLINE, self.lines.next_line()).await.unwrap().unwrap()
    }

    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().unwrap().try_into().unwrap()), signal).unwrap();
    }

    async fn exit_code(&mut self) -> Option<i32> {
        timeout(DEADLINE, self.child.wait()).await.unwrap().unwrap().code()
    }
}

async fn finish(command: &mut Command) -> (Option<i32>, String, String) {
    let Output { status, stdout, stderr } = timeout(DEADLINE, command.output()).await.unwrap().unwrap();
    (status.code(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

#[tokio::test]
async fn the_command_reaches_only_its_own_cluster_with_the_topics_and_settings() {
    let project = Project::new();
    project.write(
        "cluster.yaml",
        "{version: 1, cluster: {settings: {num.partitions: '2'}}, topics: {orders: {partitions: 3, \
         replicationFactor: 3, settings: {min.insync.replicas: '2'}}}}",
    );
    project.write("services.json", r#"{"security": {"mode": "required"}}"#);
    let script = r#"set -e
        test "$KAFKA_BOOTSTRAP_SERVERS" = "$DMQ_BOOTSTRAP"
        echo hello | "$DMQ" produce orders > /dev/null
        "$DMQ" consume orders --group shop
        "$DMQ" topic create payments --replication-factor 3 -o json > payments.json
        "$DMQ" cluster config -o json > config.json
        exit 7"#;
    let mut command =
        project.dev(&["-f", "cluster.yaml", "--set", "num.partitions=5", "--", "sh", "-c", script]);
    command.envs([("DMQ_METADATA", "localhost:1"), ("DMQ_BOOTSTRAP", "localhost:1"), ("DMQ_USER", "ann")]);
    command.envs([("DMQ_SECURITY_DIRECTORY", "missing"), ("DMQ_HOST", "missing.invalid")]);
    command.env("DMQ_PARENT_PID", std::process::id().to_string());
    let (code, stdout, stderr) = finish(&mut command).await;
    assert_eq!((code, stdout.as_str()), (Some(7), "hello\n"), "{stderr}");
    let read = |name: &str| -> Value {
        serde_json::from_slice(&fs::read(project.directory.path().join(name)).unwrap()).unwrap()
    };
    assert_eq!(read("payments.json")["replicationFactor"], 1);
    assert_eq!(read("config.json")["configs"], json!({"num.partitions": "5"}));
    assert_eq!(project.leftovers(), [] as [PathBuf; 0]);
}

#[tokio::test]
async fn exit_codes_are_those_of_a_shell_and_invalid_arguments_run_nothing() {
    let project = Project::new();
    project.write("invalid.yaml", "{version: 1, topics: {orders: {settings: {retention.ms: soon}}}}");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().port().to_string();
    let cases: [(&[&str], i32, &str); 7] = [
        (&["true"], 0, ""),
        (&["sh", "-c", "kill -KILL $$"], 137, ""),
        (&["./missing"], 127, "`./missing`: command not found"),
        (&["./invalid.yaml"], 126, "dmq dev --file ./invalid.yaml"),
        (&["--set", "num.partitions=none", "echo"], 2, "num.partitions"),
        (&["--file", "invalid.yaml", "echo"], 2, "cannot apply invalid.yaml"),
        (&["--port", &taken, "echo"], 3, "the port is in use"),
    ];
    for (arguments, expected, message) in cases {
        let (code, stdout, stderr) = finish(&mut project.dev(arguments)).await;
        assert_eq!((code, stdout.as_str()), (Some(expected), ""), "{arguments:?}: {stderr}");
        assert!(
            stderr.contains(message) && stderr.is_empty() == message.is_empty(),
            "{arguments:?}: {stderr}"
        );
        assert_eq!(project.leftovers(), [] as [PathBuf; 0], "{arguments:?}");
    }
}

#[tokio::test]
async fn ten_clusters_run_at_once_and_share_nothing() {
    let project = Project::new();
    let fixed = ReservedPort::find().unwrap();
    let start = |port: u16| Running::start(&mut project.dev(&["-o", "json", "--port", &port.to_string()]));
    let mut clusters: Vec<Running> = [fixed.number()].into_iter().chain([0; 9]).map(start).collect();
    let lines = join_all(clusters.iter_mut().map(Running::line)).await;
    let addresses: Vec<Value> =
        lines.iter().map(|line| serde_json::from_str(line.as_ref().unwrap()).unwrap()).collect();
    assert_eq!(addresses[0]["bootstrap"], format!("127.0.0.1:{}", fixed.number()));
    let bootstraps: BTreeSet<_> = addresses.iter().map(|it| it["bootstrap"].as_str().unwrap()).collect();
    assert_eq!(bootstraps.len(), 10);
    for addresses in &addresses {
        let mut create = project.command(testkit::dmq());
        create.args(["topic", "create", "orders", "--metadata", addresses["metadataUrl"].as_str().unwrap()]);
        let (code, _, stderr) = finish(&mut create).await;
        assert_eq!(code, Some(0), "{stderr}");
    }
    for cluster in &mut clusters {
        cluster.signal(Signal::SIGTERM);
        assert_eq!(cluster.exit_code().await, Some(0));
    }
    assert_eq!(project.leftovers(), [] as [PathBuf; 0]);
}

#[tokio::test]
async fn a_signal_reaches_the_command_which_can_still_use_the_cluster() {
    let script = r#"trap 'kill -9 $!; "$DMQ" topic create teardown > /dev/null && exit 9' TERM
        sleep 600 > /dev/null &
        echo ready
        wait"#;
    let project = Project::new();
    let mut running = Running::start(&mut project.dev(&["sh", "-c", script]));
    assert_eq!(running.line().await.as_deref(), Some("ready"));
    running.signal(Signal::SIGTERM);
    assert_eq!(running.exit_code().await, Some(9));
    assert_eq!(project.leftovers(), [] as [PathBuf; 0]);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_command_reads_the_terminal_and_ctrl_c_ends_it() {
    let project = Project::new();
    // The second command leaves the process group, so only `dmq` receives the signal.
    for script in
        ["read line < /dev/tty; echo $line; exec sleep 600", "exec setsid sh -c 'echo typed; exec sleep 600'"]
    {
        let terminal = nix::pty::openpty(None, None).unwrap();
        let mut keyboard = File::from(terminal.master);
        let mut command = project.command("setsid");
        command.arg("--ctty").arg(testkit::dmq()).args(["dev", "sh", "-c", script]).stdin(terminal.slave);
        let mut running = Running::start(&mut command);
        keyboard.write_all(b"typed\n").unwrap();
        assert_eq!(running.line().await.as_deref(), Some("typed"));
        keyboard.write_all(b"\x03").unwrap();
        assert_eq!(running.exit_code().await, Some(130), "{script}");
    }
    assert_eq!(project.leftovers(), [] as [PathBuf; 0]);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn sigkill_ends_the_command_and_the_next_run_removes_the_directory() {
    let project = Project::new();
    let mut killed = Running::start(&mut project.dev(&["sh", "-c", "echo ready; exec sleep 600"]));
    assert_eq!(killed.line().await.as_deref(), Some("ready"));
    killed.signal(Signal::SIGKILL);
    assert_eq!((killed.exit_code().await, killed.line().await), (None, None));
    assert_eq!(project.leftovers().len(), 1);
    assert_eq!(finish(&mut project.dev(&["true"])).await.0, Some(0));
    assert_eq!(project.leftovers(), [] as [PathBuf; 0]);
}
