//! `dmq kv`: counters through all processes, locks and elections.

use futures_util::future::join_all;
use serde_json::Value;
use testkit::{Cluster, DEADLINE, Storage, cluster::node_name, eventually, wait_until};
use tokio::time::timeout;

use crate::{
    dmq,
    shell::{Shell, run},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn counters_locks_and_elections() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.brokers = 2).await;
    let shell = Shell::new(&mut cluster);
    counters(&shell).await;
    locks(&shell).await;
    elections(&shell).await;
    outages_do_not_end_the_wait(&mut cluster, &shell).await;
}

/// The outage is longer than the time for which the commands repeat a request. Only the first
/// session outlasts it.
async fn outages_do_not_end_the_wait(cluster: &mut Cluster, shell: &Shell) {
    run(shell, &["kv", "put", "taken", "1"]).await;
    let sessions = async || run(shell, &["kv", "status", "-o", "json"]).await.json()["sessions"].as_u64();
    wait_until("earlier sessions have ended", DEADLINE, async || sessions().await == Some(0)).await;
    let waiting = [("lock", "10m"), ("lock", "1s"), ("elect", "1s")].map(|(command, ttl)| {
        shell.start(&["kv", command, "taken", "--ttl", ttl, "--timeout", "2s", "--", "true"])
    });
    wait_until("all commands wait", DEADLINE, async || sessions().await >= Some(3)).await;
    let nodes: Vec<String> = cluster.observer().nodes().map(node_name).collect();
    nodes.iter().for_each(|node| cluster.pause(node));
    assert_ne!(shell.run(&["kv", "put", "other", "1", "--timeout", "6s"]).await.exit, 0);
    nodes.iter().for_each(|node| cluster.resume(node));
    run(shell, &["kv", "delete", "taken", "--timeout", "1m"]).await;
    for command in waiting {
        let output = timeout(DEADLINE, command.wait_with_output()).await.unwrap().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

/// Several processes count at the same time.
async fn counters(shell: &Shell) {
    let add = ["kv", "add", "visits", "2", "--through", "random", "--times", "25"];
    for added in join_all((0..4).map(|_| shell.run(&add))).await {
        assert_eq!(added.exit, 0, "{}", added.stderr);
        assert!(added.stdout.trim().parse::<u64>().is_ok(), "only the value: {}", added.stdout);
        assert!(
            added.stderr.contains("25 additions in ") && added.stderr.contains("p99"),
            "{}",
            added.stderr
        );
    }
    let read =
        shell.run(&["kv", "get", "visits", "--linearizable", "--through", "101", "--times", "2"]).await;
    assert_eq!((read.exit, read.stdout.as_str()), (0, "200\n"), "{}", read.stderr);
    assert!(read.stderr.ends_with("served by: broker 101 (2)\n"), "{}", read.stderr);
    let added = shell.run(&["kv", "add", "clicks", "--times", "3"]).await;
    assert!(added.stdout == "3\n" && added.stderr.contains("served by: metadata node "), "{}", added.stderr);
}

/// One process at a time holds a lock, and each one has a higher token.
async fn locks(shell: &Shell) {
    // `mkdir` fails if the directory exists.
    let script = "mkdir held && echo $DMQ_FENCING_TOKEN >> tokens && rmdir held";
    let lock = ["kv", "lock", "job", "--", "sh", "-c", script];
    for locked in join_all((0..4).map(|_| shell.run(&lock))).await {
        assert_eq!(locked.exit, 0, "{}", locked.stderr);
    }
    let tokens = std::fs::read_to_string(shell.directory().join("tokens")).unwrap();
    let tokens: Vec<u64> = tokens.lines().map(|token| token.parse().unwrap()).collect();
    assert_eq!(tokens.len(), 4);
    assert!(tokens.is_sorted_by(|earlier, later| earlier < later), "{tokens:?}");

    let program = dmq().to_str().unwrap();
    let again = ["kv", "lock", "job", "--", program, "kv", "lock", "job", "--wait", "1s", "--", "true"];
    let refused = shell.run(&again).await;
    assert_ne!(refused.exit, 0);
    assert!(refused.stderr.contains("another process holds the lock `job`"), "{}", refused.stderr);

    assert_eq!(shell.run(&["kv", "put", "ordinary", "1"]).await.exit, 0);
    let refused = shell.run(&["kv", "lock", "ordinary", "--wait", "1s", "--", "true"]).await;
    assert!(refused.stderr.contains("`ordinary` is an ordinary key"), "{}", refused.stderr);
    assert_eq!(shell.run(&["kv", "delete", "ordinary"]).await.exit, 0);
}

/// Another candidate leads after the leader was killed.
async fn elections(shell: &Shell) {
    let campaign = |name| {
        // The command ends with its parent, also after SIGKILL.
        let script = "exec tail --pid=$PPID -f /dev/null";
        shell.start(&["kv", "elect", "scheduler", "--as", name, "--ttl", "5s", "--", "sh", "-c", script])
    };
    let mut first = campaign("first");
    let first_token = wait_for_leader(shell, "first").await;
    let _second = campaign("second");
    first.kill().await.unwrap();
    assert!(wait_for_leader(shell, "second").await > first_token);
}

/// Waits until a candidate leads. Returns its token.
async fn wait_for_leader(shell: &Shell, name: &str) -> u64 {
    eventually("the candidate leads", DEADLINE, async || {
        let read = shell.run(&["kv", "get", "scheduler", "-o", "json"]).await;
        let info: Value = serde_json::from_str(&read.stdout).unwrap_or_default();
        match info["revision"].as_u64() {
            Some(revision) if info["value"] == name => Ok(revision),
            _ => Err(format!("{}{}", read.stdout, read.stderr)),
        }
    })
    .await
}
