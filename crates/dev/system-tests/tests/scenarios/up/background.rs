//! `dmq up --detach`, `dmq down`, `dmq logs`, and the lines that the terminal of `dmq up` shows.

use std::{fs, net::TcpListener};

use tokio::{io::AsyncRead, net::TcpStream, time::timeout};

use super::*;

/// The start of an `ApiVersions` request.
const KAFKA_REQUEST: &[u8] = &[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255];

/// A working directory. Its detached cluster is stopped even if the test fails.
struct Project(TestDirectory);

impl Project {
    fn command(&self, line: &str) -> std::process::Command {
        let mut command = std::process::Command::new(testkit::dmq());
        command.args(line.split(' ')).current_dir(self.0.path()).env("XDG_CONFIG_HOME", self.0.path());
        command.stdin(Stdio::null());
        command
    }

    /// Returns only when no process keeps the pipes open, like `$(dmq up -d)` in a shell.
    async fn run(&self, line: &str) -> Output {
        let mut command = Command::from(self.command(line));
        timeout(DEADLINE, command.output()).await.expect(line).unwrap()
    }

    /// Runs a command that must succeed. Returns standard output and standard error.
    async fn succeed(&self, line: &str) -> String {
        let output = self.run(line).await;
        assert!(output.status.success(), "{line}: {}", stderr(&output));
        format!("{}{}", String::from_utf8_lossy(&output.stdout), stderr(&output))
    }

    /// Runs a wrong guess, and then the command in its tip.
    async fn follow_tip(&self, guess: &str) -> String {
        let error = stderr(&self.run(guess).await);
        let command = error.split_once("`dmq ").and_then(|(_, rest)| rest.split_once('`')).expect(&error).0;
        self.succeed(command).await
    }

    fn pids(&self) -> Vec<u32> {
        let state = self.0.control().state().unwrap();
        state.members.iter().filter_map(|member| member.pid).chain([state.pid]).collect()
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        let _ = self.command("down").output();
    }
}

/// Reads until a line contains `text`. Returns all lines so far.
async fn read_until(output: &mut BufReader<impl AsyncRead + Unpin>, text: &str) -> String {
    let mut read = String::new();
    while !read.contains(text) {
        let length = timeout(DEADLINE, output.read_line(&mut read)).await;
        assert!(matches!(length, Ok(Ok(1..))), "`{text}` is missing in:\n{read}");
    }
    read
}

/// Sends bytes to a port, and waits until the server closes the connection.
async fn send(port: u16, bytes: &[u8]) {
    let mut stream = TcpStream::connect(("localhost", port)).await.unwrap();
    stream.write_all(bytes).await.unwrap();
    let _ = timeout(DEADLINE, stream.read_to_end(&mut Vec::new())).await.unwrap();
}

#[tokio::test]
async fn a_detached_cluster_runs_until_down_and_keeps_its_data_and_logs() {
    let project = Project(TestDirectory::new());
    let summary = project.follow_tip("start -d --no-console").await;
    assert!(
        summary.contains(" is ready: 3 metadata nodes, 2 brokers") && summary.contains("`dmq down` stops")
    );
    project.succeed("topic create orders").await;
    let pids = project.pids();
    let supervisor = project.0.control().state().unwrap().pid;
    let pid = nix::unistd::Pid::from_raw(supervisor.cast_signed());
    assert_eq!(nix::unistd::getsid(Some(pid)), Ok(pid), "the end of a terminal does not affect it");
    assert_eq!(project.run("up -d").await.status.code(), Some(3));

    let mut follow = Command::from(project.command("logs -f --level warn --tail all"));
    let mut follow = follow.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let killed = project.0.current_pid("broker-102").unwrap();
    signal("KILL", killed);
    read_until(&mut BufReader::new(follow.stdout.take().unwrap()), "broker-102 exited with SIGKILL").await;
    project.0.wait_for_restart("broker-102", killed).await;
    project.0.wait_until_ready().await;
    let pids = [pids, project.pids()].concat();

    assert!(project.follow_tip("stop").await.contains("Its data is kept in data."));
    assert!(!pids.into_iter().any(is_running));
    assert!(project.succeed("down").await.contains("No cluster is running in data."));
    let lines: Value =
        serde_json::from_str(&project.succeed("logs metadata --tail 3 -o json").await).unwrap();
    let processes = lines.as_array().unwrap().iter().map(|line| line["process"].as_str().unwrap());
    assert_eq!(processes.filter(|name| name.starts_with("metadata-")).count(), 3, "{lines}");
    assert!(project.succeed("logs --event raft.leader --since 1h").await.contains("raft.leader"));
    assert_eq!(project.succeed("logs --until 1h").await, "");

    project.succeed("up --detach --no-console").await;
    project.succeed("topic describe orders").await;
    project.succeed("context add mine").await;
    let data = project.0.path().join("data");
    fs::create_dir(data.join("broker-7")).unwrap();
    fs::write(data.join("logs/app.log"), "").unwrap();
    assert_eq!(project.run("down --context mine --delete-data").await.status.code(), Some(2));
    assert!(ControlClient::is_running(&data), "addresses do not identify the data");
    project.succeed("down --context mine").await;
    assert!(!ControlClient::is_running(&data));
    let identity = data.join("broker-7/meta.properties");
    fs::write(&identity, "cluster.id=other\nnode.id=7\n").unwrap();
    let refused = stderr(&project.run("down --delete-data").await);
    assert!(refused.contains("broker-7 belongs to cluster `other`"), "{refused}");
    assert!(data.join("broker-101").exists());
    fs::remove_file(identity).unwrap();
    project.succeed("up --detach --no-console").await;
    project.succeed("down --delete-data").await;
    let mut left: Vec<_> = fs::read_dir(&data).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    left.sort();
    assert_eq!(left, ["broker-7", "cluster.lock", "logs"], "the files of the user remain");
    assert_eq!(fs::read_dir(data.join("logs")).unwrap().count(), 1);
}

#[tokio::test]
async fn a_detached_start_fails_like_any_other() {
    let project = Project(TestDirectory::new());
    let _taken = TcpListener::bind(("127.0.0.1", project.0.port(0))).unwrap();
    let refused = project.run("up -d").await;
    assert_eq!(refused.status.code(), Some(3), "{}", stderr(&refused));
    assert!(stderr(&refused).contains(&project.0.port(0).to_string()), "{}", stderr(&refused));
    assert_eq!(project.run("up -d --postgres nonsense").await.status.code(), Some(2));
}

#[tokio::test]
async fn down_finds_an_ephemeral_cluster_and_ignores_the_process_ids_of_a_killed_one() {
    let project = Project(TestDirectory::new());
    let mut stranger = Command::new("sleep").arg("300").kill_on_drop(true).spawn().unwrap();
    let data = project.0.path().join("data");
    fs::create_dir(&data).unwrap();
    fs::write(data.join("cluster.json"), json!({"pid": stranger.id(), "members": []}).to_string()).unwrap();
    drop(std::os::unix::net::UnixListener::bind(data.join("cluster.sock")).unwrap());
    assert!(project.succeed("down").await.contains("No cluster is running"));

    let output = project.run("up -d --ephemeral --no-console -o json").await;
    let view: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", stderr(&output)));
    let directory = Path::new(view["directory"].as_str().unwrap());
    Project(TestDirectory::new()).succeed("down").await;
    assert!(ControlClient::is_running(directory), "the cluster belongs to another directory");
    project.succeed("down").await;
    assert!(!directory.exists());
    assert_eq!(stranger.try_wait().unwrap(), None);
}

#[tokio::test]
async fn the_terminal_shows_clients_on_the_wrong_port_but_no_routine_lines() {
    let project = Project(TestDirectory::new());
    let directory = &project.0;
    let mut up = directory.start_with(&["--console-port", "0"]).await;
    let mut terminal = BufReader::new(up.child.stderr.take().unwrap());
    project.succeed("topic create orders").await;
    let rest = directory.port(3);
    let kafka = directory.port(4);
    let console = up.view["console"].as_str().unwrap().rsplit_once(':').unwrap().1.parse().unwrap();

    let mut shown = String::new();
    for port in [directory.port(1), rest, console] {
        send(port, KAFKA_REQUEST).await;
        shown += &read_until(&mut terminal, &format!("a Kafka client connected to port {port}")).await;
    }
    let advice = format!("port {rest}, which serves HTTP; set its bootstrap servers to localhost:{kafka} ");
    assert!(shown.contains(&advice), "{shown}");
    send(kafka, b"GET / HTTP/1.1\r\n\r\n").await;
    shown +=
        &read_until(&mut terminal, &format!("REST API of this broker is at http://localhost:{rest}")).await;
    assert!(!shown.contains(" INFO "), "{shown}");
    assert!(project.succeed("logs").await.contains(" INFO "));

    project.succeed("down").await;
    assert!(timeout(DEADLINE, up.child.wait()).await.unwrap().unwrap().success());
}
