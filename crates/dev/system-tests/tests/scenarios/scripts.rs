//! Runs the `curl` examples in `scripts/`, and other scripts for the modules that test them.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use testkit::{Cluster, Storage};

use crate::dmq;

pub(crate) fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../scripts")
}

/// Runs a script that starts its own cluster. Returns its standard output.
pub(crate) fn run_with_dmq(name: &str, args: &[&str]) -> String {
    let output = Command::new(directory().join(name)).args(args).env("DMQ", dmq()).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{name}: {stdout}\n{}", String::from_utf8_lossy(&output.stderr));
    stdout
}

async fn run(name: &'static str, cluster: &Cluster) {
    let nodes = cluster.observer().urls().join(",");
    let run = tokio::task::spawn_blocking(move || {
        let path = directory().join(name);
        Command::new("bash").arg(path).env("DMQ_METADATA", nodes).output().unwrap()
    });
    let output = run.await.unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stdout}\n{stderr}");
    assert!(stdout.contains("passed"), "{stdout}\n{stderr}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn examples_with_curl_pass() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    for name in ["examples/curl-tour.sh", "examples/curl-redirect.sh"] {
        run(name, &cluster).await;
    }
}
