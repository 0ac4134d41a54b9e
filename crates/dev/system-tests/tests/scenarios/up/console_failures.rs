//! A failure of the console ends no other process of `dmq up`.

use std::fs;

use local_cluster::process_search::command_line;

use super::{DEADLINE, RunningCluster, TestDirectory, is_running, signal, wait_until_gone};

/// Waits for a response of the console, and returns its process id.
async fn find_console(up: &RunningCluster) -> u32 {
    let url = format!("{}/api/v1/metadata/topics", up.view["console"].as_str().unwrap());
    assert_eq!(reqwest::Client::new().get(url).timeout(DEADLINE).send().await.unwrap().status(), 200);
    let parent = format!("PPid:\t{}\n", up.child.id().unwrap());
    let is_console = |pid: &u32| {
        fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|status| status.contains(&parent))
            && command_line(*pid).first().is_some_and(|name| name == "dmq-console")
    };
    let entries = fs::read_dir("/proc").unwrap().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).find(is_console).unwrap()
}

#[tokio::test]
async fn a_console_that_dies_returns_on_its_port_and_the_brokers_continue() {
    let directory = TestDirectory::new();
    let up = directory.start_with(&["--console-port", "0"]).await;
    // The second console is still down at the end, which must not change the exit code.
    for _ in 0..2 {
        let console = find_console(&up).await;
        let score = fs::read_to_string(format!("/proc/{console}/oom_score_adj")).unwrap();
        assert_eq!(score.trim(), "1000", "a lack of memory ends the console first");
        signal("KILL", console);
        wait_until_gone(&[console]).await;
        directory.wait_until_ready().await;
        assert!(up.pids().into_iter().all(is_running));
    }
    let (status, text) = up.interrupt().await;
    assert_eq!(status.code(), Some(0), "{text}");
    assert!(text.contains("the console exited with SIGKILL and will be restarted in 1 s"), "{text}");
}

#[tokio::test]
async fn a_console_that_hangs_ends_with_its_supervisor() {
    for name in ["INT", "KILL"] {
        let directory = TestDirectory::new();
        let up = directory.start_with(&["--console-port", "0", "--quiet"]).await;
        let console = find_console(&up).await;
        let supervisor = up.child.id().unwrap();
        signal("STOP", console);
        signal(name, supervisor);
        wait_until_gone(&[console, supervisor]).await;
    }
}
