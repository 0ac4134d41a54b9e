//! No process of `dmq job work`, `dmq kv lock` or `dmq kv elect` outlives its job or its key.

use std::{fs, time::Duration};

use futures_util::future::join_all;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use testkit::{Cluster, DEADLINE, Storage, eventually, wait_until};
use tokio::{
    process::Child,
    time::{sleep, timeout},
};

use crate::{
    dmq,
    shell::{Shell, run},
};

/// Starts an orphan in a session of its own, which appends its id to the file `$0`.
const START_ORPHAN: &str = r#"(setsid sh -c 'echo $$ >> "$0"; exec sleep 300' "$0" &)"#;

/// One of the three commands, with a job or a key that no other holder uses.
struct Holder<'a> {
    shell: &'a Shell,
    name: String,
    process: Child,
}

impl<'a> Holder<'a> {
    async fn start(shell: &'a Shell, kind: &str, case: &str, lease: &str, script: &str) -> Self {
        let name = format!("{kind}-{case}");
        let command = if kind == "work" {
            run(shell, &["job", "add", &name, "x", "--id", "x", "--create"]).await;
            ["job", kind, &name, "--lease", lease]
        } else {
            ["kv", kind, &name, "--ttl", lease]
        };
        let process = shell.start(&[&command[..], &["--", "sh", "-c", script, &name]].concat());
        Self { shell, name, process }
    }

    /// Waits for the orphan of a run of the script. The first run is 0.
    async fn orphan(&self, run: usize) -> u32 {
        eventually("the script runs", DEADLINE, async || {
            let ids = fs::read_to_string(self.shell.directory().join(&self.name)).unwrap_or_default();
            ids.lines().nth(run).map(|id| id.parse().unwrap()).ok_or_else(|| self.name.clone())
        })
        .await
    }

    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.process.id().unwrap().cast_signed()), signal).unwrap();
    }

    async fn wait_for_end_of(&self, orphan: u32) {
        wait_until(&format!("the orphan of {} ends", self.name), DEADLINE, async || !is_running(orphan))
            .await;
    }
}

fn is_running(pid: u32) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|command| !command.is_empty())
}

async fn start_cluster() -> (Cluster, Shell) {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.brokers = 1).await;
    let shell = Shell::new(&mut cluster);
    (cluster, shell)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_processes_end_if_their_holder_is_stopped_killed_or_paused() {
    let (_cluster, shell) = start_cluster().await;
    let script = format!("{START_ORPHAN}; sleep 300");
    // Only the processes of a paused holder may run until the end of the lease.
    for (signal, lease) in [(Signal::SIGTERM, "10m"), (Signal::SIGKILL, "10m"), (Signal::SIGSTOP, "5s")] {
        join_all(["work", "lock", "elect"].map(async |kind| {
            let holder = Holder::start(&shell, kind, signal.as_str(), lease, &script).await;
            let orphan = holder.orphan(0).await;
            holder.signal(signal);
            holder.wait_for_end_of(orphan).await;
        }))
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn processes_that_ignore_sigterm_end_with_their_job_or_key() {
    let (_cluster, shell) = start_cluster().await;
    let script = format!("trap '' TERM; {START_ORPHAN}; sleep 300");

    let worker = Holder::start(&shell, "work", "canceled", "10s", &script).await;
    let orphan_of_job = worker.orphan(0).await;
    run(&shell, &["job", "cancel", &worker.name, "x"]).await;

    let lock = Holder::start(&shell, "lock", "replaced", "10m", &script).await;
    let orphan = lock.orphan(0).await;
    run(&shell, &["kv", "put", &lock.name, "1"]).await;
    let output = timeout(DEADLINE, lock.process.wait_with_output()).await.unwrap().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && errors.contains("was replaced"), "{errors}");
    assert!(!is_running(orphan));

    let leader = Holder::start(&shell, "elect", "deleted", "10m", &script).await;
    let orphan = leader.orphan(0).await;
    run(&shell, &["kv", "delete", &leader.name]).await;
    leader.orphan(1).await;
    assert!(!is_running(orphan), "the first run ends before the candidate leads again");

    worker.wait_for_end_of(orphan_of_job).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_leaves_its_exit_code_and_no_processes() {
    let (_cluster, shell) = start_cluster().await;
    // `kill -HUP 0` would also reach the supervisor.
    let signals = "for name in HUP QUIT USR1 USR2; do kill -s $name $PPID; done";
    let script = format!(r#"{START_ORPHAN}; {signals}; until [ -s "$0" ]; do sleep 0.01; done; exit 7"#);
    let mut lock = Holder::start(&shell, "lock", "exits", "10m", &script).await;
    assert_eq!(timeout(DEADLINE, lock.process.wait()).await.unwrap().unwrap().code(), Some(7));
    assert!(!is_running(lock.orphan(0).await));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_behind_a_pipe_reads_the_terminal_with_python() {
    let (mut cluster, shell) = start_cluster().await;
    let in_terminal = "import os, pty, sys
pid, terminal = pty.fork()
if pid == 0:
    os.execvp(sys.argv[1], sys.argv[1:])
os.write(terminal, b'7\\n')
sys.exit(os.WEXITSTATUS(os.wait()[1]))";
    let script = r#"echo | "$0" kv lock prompt --ttl 10m -- sh -c 'read code </dev/tty; exit $code'"#;
    let mut python = tokio::process::Command::new("python3");
    python.args(["-c", in_terminal, "sh", "-c", script]).arg(dmq()).kill_on_drop(true);
    python.env("DMQ_SERVICES", cluster.local().services_file()).env("XDG_CONFIG_HOME", shell.directory());
    assert_eq!(timeout(DEADLINE, python.status()).await.unwrap().unwrap().code(), Some(7));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_was_paused_during_its_poll_does_not_start_a_lost_job() {
    let (_cluster, shell) = start_cluster().await;
    let script = r#"trap '' TERM; touch "ran-$DMQ_JOB_ID""#;
    let has_run = |id: &str| shell.directory().join(format!("ran-{id}")).exists();
    let worker = Holder::start(&shell, "work", "polling", "3s", script).await;
    wait_until("the first job runs", DEADLINE, async || has_run("x")).await;
    // The start of the next poll cannot be observed. If it is late, the test still passes.
    sleep(Duration::from_secs(1)).await;
    worker.signal(Signal::SIGSTOP);
    run(&shell, &["job", "add", &worker.name, "x", "--id", "lost"]).await;
    sleep(Duration::from_secs(3)).await;
    run(&shell, &["job", "cancel", &worker.name, "lost"]).await;
    worker.signal(Signal::SIGCONT);
    run(&shell, &["job", "add", &worker.name, "x", "--id", "next"]).await;
    wait_until("the next job runs", DEADLINE, async || has_run("next")).await;
    assert!(!has_run("lost"));
}
