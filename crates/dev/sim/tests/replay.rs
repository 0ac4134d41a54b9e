//! Runs the program as `cargo xtask sim` does.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers may panic")]

use std::{fs, process::Command, thread};

use serde_json::{Value, json};

/// A short run in which a metadata node crashes, a broker is paused and another node is cut off.
const PLAN: &str = r#"{
    "seed": 1, "nodes": 3, "brokers": 3, "rest": false, "groups": false, "share_group": false,
    "intruder": true, "writers": 2, "readers": 1, "pause_ms": 20, "record_pause_ms": 50,
    "duration_ms": 5000, "latency_ms": [1, 4], "commit_ms": 2, "snapshot_entries": 50,
    "replica_lag_ms": 2000, "leader_rebalance_ms": 30000, "fetch_sessions": 1000, "fault_points": [],
    "session_ms": 3000, "wakeup_delay_ms": 2, "triggered_faults": [],
    "faults": [
        {"at_ms": 2000, "server": 1, "fault": {"crash": {"for_ms": 300}}},
        {"at_ms": 3000, "server": 102, "fault": {"pause": {"for_ms": 500}}},
        {"at_ms": 4000, "server": 3, "fault": {"isolate": {"for_ms": 500}}}
    ]
}"#;

/// Runs a plan, which must pass. Returns the line of the output that starts with `prefix`.
fn run(plan: &str, prefix: &str) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, plan).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).arg("--plan").arg(file.path()).output().unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stdout}\n{stderr}");
    let line = stdout.lines().find(|line| line.starts_with(prefix));
    line.unwrap_or_else(|| panic!("no line starts with `{prefix}`: {stdout}")).to_owned()
}

#[test]
fn a_cluster_survives_faults_and_each_run_has_the_same_events() {
    let [first, second] = thread::scope(|scope| {
        [(); 2].map(|()| scope.spawn(|| run(PLAN, "event hash "))).map(|run| run.join().unwrap())
    });
    assert_eq!(first, second);
}

#[test]
fn bit_rot_in_the_newest_records_damages_the_segments_and_the_journal() {
    let mut plan: Value = serde_json::from_str(PLAN).unwrap();
    plan["faults"] = json!([
        {"at_ms": 3000, "server": 102, "fault": "bit_rot_at_end"},
        {"at_ms": 3000, "server": 101, "fault": {"power_cut": {"for_ms": 200}}},
        {"at_ms": 3000, "server": 102, "fault": {"power_cut": {"for_ms": 600}}},
        {"at_ms": 3000, "server": 103, "fault": {"power_cut": {"for_ms": 1500}}},
    ]);
    assert_eq!(run(&plan.to_string(), "effects: "), "effects: {SegmentsDamaged: 3, JournalsDamaged: 3}");
}
