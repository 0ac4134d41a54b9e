//! Scenarios 4, 5, 8 and 9, and all other drills. The verdict of each drill is the result of the
//! test. Drills that need the same settings share a cluster. The long form of each drill is
//! `cargo xtask lab drill run NAME --ephemeral --times 200`.

use std::{
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use drill::{Drill, DrillCluster, DrillOptions, report::Verdict};
use lab::LabOptions;
use local_cluster::ClusterSpec;
use testkit::{Database, Storage, postgres::PostgresServer};

use crate::{dmq, on_both_databases};

/// The pause of a client between two requests. With the defaults, the requests use most of the CPU
/// time of two cores.
const WRITE_PAUSE_MS: u32 = 40;

/// The URLs of empty databases for this number of metadata nodes.
fn postgres_urls(nodes: u64) -> Vec<String> {
    let server = PostgresServer::shared();
    (0..nodes).map(|_| server.tcp_url(&server.create_database("drill").unwrap())).collect()
}

/// Runs drills one after the other on a temporary cluster of this size, each with its number of
/// repetitions. Prints the report of the first drill that fails.
async fn assert_all_pass(drills: &[(&str, usize)], nodes: u64, brokers: u64, storage: Storage) {
    let find = |name: &str| Drill::find(lab::catalogue(LabOptions::default()), name).unwrap();
    let settings = |drill: &Drill| {
        let mut spec = ClusterSpec::new(dmq(), "cluster");
        drill.configure(&mut spec);
        spec.settings
    };
    let first = find(drills[0].0);
    let started = DrillCluster::temporary(|spec| {
        first.configure(spec);
        spec.program = dmq().to_owned();
        (spec.nodes, spec.brokers) = (nodes, brokers);
        if storage == Storage::Postgres {
            spec.database = Database::Postgres { urls: postgres_urls(nodes) };
        }
    });
    let mut cluster = started.await.unwrap();
    for (name, times) in drills {
        let drill = find(name);
        let has_settings = settings(&drill).iter().all(|setting| settings(&first).contains(setting));
        assert!(has_settings, "{name} needs another cluster");
        let pause = Some(Duration::from_millis(WRITE_PAUSE_MS.into()));
        let options = DrillOptions { pause, ..DrillOptions::times(*times) };
        let report = Box::pin(drill.run(options, &mut cluster)).await.unwrap();
        let json = serde_json::to_string(&report).unwrap();
        if report.verdict != Verdict::Pass {
            let files = cluster.keep_files();
            panic!("{name}: {}\n{json}\nfiles: {}", failed_checks(&json), files.display());
        }
        assert_complete(&json, *times);
    }
}

/// Checks that a report describes all runs, and that the clients have written.
fn assert_complete(report: &str, times: usize) {
    let report: serde_json::Value = serde_json::from_str(report).unwrap();
    assert_eq!(report["verdict"], "PASS");
    assert_eq!(report["times"], times);
    assert!(report["writes"]["acknowledged"].as_u64().unwrap() > 0, "{report}");
}

/// Runs `dmq drill` or `dmq-lab drill` with a cluster of its own. Prints the report if it fails.
async fn assert_passes(drill: &'static str, times: usize, args: &[&str], storage: Storage) {
    let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
    let run = tokio::task::spawn_blocking(move || {
        let is_in_dmq = drill::catalogue().iter().any(|known| known.name == drill);
        let mut command = Command::new(if is_in_dmq { dmq().to_owned() } else { testkit::dmq_lab() });
        command.args(["drill", "run", drill, "--ephemeral", "--times", &times.to_string(), "-o", "json"]);
        command.args(["--pause-ms", &WRITE_PAUSE_MS.to_string()]).args(args);
        if storage == Storage::Postgres {
            command.args(["--postgres", &PostgresServer::shared().tcp_url("postgres")]);
        }
        command.stdin(Stdio::null()).output().unwrap()
    });
    let output = run.await.unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    let messages = String::from_utf8_lossy(&output.stderr);
    // Failed checks come first, because the report is long.
    assert_eq!(output.status.code(), Some(0), "{}\n{messages}\n{report}", failed_checks(&report));
    assert_complete(&report, times);
}

/// The error of a report, and its failed checks with their examples.
fn failed_checks(report: &str) -> String {
    let report: serde_json::Value = serde_json::from_str(report).unwrap_or_default();
    let checks = report["checks"].as_object().into_iter().flatten();
    let failed = checks.filter(|(_, check)| check["failed"] != 0);
    let error = report["error"].as_str().map(|error| format!("ERROR {error}\n"));
    error.into_iter().chain(failed.map(|(what, check)| format!("FAILED {what}: {check}\n"))).collect()
}

// Scenario 4: failover after SIGKILL of the leader. Scenario 5: the old controller, resumed or
// restarted, refuses writes and heartbeats. Scenario 8: no failover marks a live broker OFFLINE.
// Scenario 9: quorum loss and restoration.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controllers_fail_on_sqlite() {
    let drills = [
        ("kill-controller", 3),
        ("stop-controller", 1),
        ("pause-controller", 1),
        ("restart-old-controller", 2),
        ("quorum-loss", 1),
        ("quorum-restore", 1),
        ("rolling-restart", 1),
    ];
    assert_all_pass(&drills, 3, 3, Storage::Sqlite).await;
}

// The database matters where a killed node takes its lock again and reads its state.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controllers_fail_on_postgres() {
    let drills = [("kill-controller", 3), ("restart-old-controller", 2), ("quorum-loss", 1)];
    assert_all_pass(&drills, 3, 3, Storage::Postgres).await;
}

// The old controller has writes that were not committed. It must remove them from its database.
on_both_databases!(partition_controller);
async fn partition_controller(storage: Storage) {
    assert_passes("partition-controller", 1, &[], storage).await;
}

// The controllers' database does not matter in the following drills, in which brokers or their
// network fail.

// Scenario 8: a killed broker becomes OFFLINE, and its partitions get new leaders from the ISR.
// Acknowledged records are kept once and in order when any broker dies or stalls. The drills check
// every record.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_fail() {
    let drills = [
        ("kill-broker", 2),
        ("kill-partition-leader", 2),
        ("pause-partition-leader", 1),
        ("kill-all-brokers", 1),
        // This drill also ends with a kill of all brokers.
        ("kill-random-brokers", 4),
    ];
    assert_all_pass(&drills, 3, 3, Storage::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn networks_of_brokers_fail() {
    let drills = [
        ("partition-broker", 1),
        ("partition-broker-from-peers", 1),
        ("mute-broker", 1),
        ("deafen-broker", 1),
        ("isolate-broker", 1),
    ];
    assert_all_pass(&drills, 3, 3, Storage::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_disk() {
    assert_passes("slow-disk", 1, &[], Storage::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kill_while_moving() {
    assert_passes("kill-while-moving", 3, &["--brokers", "5"], Storage::Sqlite).await;
}

// The long form is `--kills 50 --churns 200`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rebalance_storm() {
    assert_passes("rebalance-storm", 1, &[], Storage::Sqlite).await;
}

// Each kind of fault occurs once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exactly_once() {
    assert_passes("exactly-once", 4, &[], Storage::Sqlite).await;
}

// Each kind of fault occurs once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn share_group_and_jobs() {
    assert_all_pass(&[("share-group", 3), ("jobs", 3)], 3, 3, Storage::Sqlite).await;
}

// The copies of records in object storage, in backups and in another cluster stay complete while
// brokers, disks and the storage fail. All brokers lose their disks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_are_copied_while_brokers_disks_and_the_storage_fail() {
    let drills = [
        ("kill-uploader", 1),
        ("store-outage", 1),
        ("disk-lost", 3),
        ("backup-under-load", 1),
        ("restore-and-compare", 1),
        ("cut-over-and-back", 1),
    ];
    assert_all_pass(&drills, 3, 3, Storage::Sqlite).await;
}

// The long form is `--seconds 1800 --brokers 4`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn soak() {
    assert_passes("soak", 1, &["--brokers", "4", "--seconds", "20"], Storage::Sqlite).await;
}

// The long form is `cargo xtask long age`. This one checks the data and the counts, but is too
// short to show whether anything grows.
#[test]
fn age_on_postgres() {
    let directory = tempfile::tempdir().unwrap();
    let samples = directory.path().join("samples.tsv");
    let mut command = Command::new(testkit::dmq_lab());
    command.args(["age", "--seconds", "20", "--percent", "10", "--samples"]).arg(&samples);
    let output = command.stdin(Stdio::null()).output().unwrap();
    let (report, messages) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(0), "{messages}\n{report}");
    let samples = std::fs::read_to_string(samples).unwrap();
    for series in [
        "resident memory, MiB\tmetadata-1",
        "memory pools, MiB\tgroups",
        "files\tbroker-101",
        "size of topics, MiB\t__transaction_state",
        "size of tables, MiB\traft_log",
        "median latency, ms\tproducers",
        "restart, s\tbroker-103",
    ] {
        assert!(samples.contains(series), "no samples of {series}");
    }
}

// Other tests load the machine, so only the long form checks the latency: it has no options.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn noisy_neighbor() {
    let args = ["--seconds", "9", "--ignore-latency", "--raft-profile", "remote"];
    assert_passes("noisy-neighbor", 1, &args, Storage::Sqlite).await;
}

// Counters and registers of the key-value store are exact in a cluster with five nodes. All drills
// without records check them. The database does not affect the number of nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn some_of_five_controllers_fail() {
    let drills = [("kill-minority", 2), ("kill-all-nodes", 2), ("pause-follower", 1)];
    assert_all_pass(&drills, 5, 1, Storage::Sqlite).await;
}

// The long form has the binary of an earlier release as `--old`, and `--downgrade`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade() {
    assert_passes("upgrade", 1, &["--old", dmq().to_str().unwrap()], Storage::Sqlite).await;
}

// With three brokers, this drill ends early, after its clients have written records.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_drill_keeps_the_history_of_its_records() {
    let run = tokio::task::spawn_blocking(|| {
        let args = ["drill", "run", "kill-while-moving", "--ephemeral", "-o", "json"];
        Command::new(dmq()).args(args).stdin(Stdio::null()).output().unwrap()
    });
    let output = run.await.unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(6), "{report}\n{}", String::from_utf8_lossy(&output.stderr));
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["verdict"], "FAIL");
    let path = Path::new(report["recordHistories"][0].as_str().unwrap());
    let history = std::fs::read_to_string(path).unwrap();
    let count = |event| history.lines().filter(|line| line.split('\t').nth(1) == Some(event)).count() as u64;
    let records = report["records"].as_array().unwrap();
    let acknowledged: u64 = records.iter().map(|record| record["acknowledged"].as_u64().unwrap()).sum();
    assert!(acknowledged > 0);
    assert_eq!(count("acknowledged"), acknowledged);
    assert!(count("read") > 0 && count("stored") >= acknowledged);
    std::fs::remove_dir_all(path.parent().unwrap()).unwrap();
}
