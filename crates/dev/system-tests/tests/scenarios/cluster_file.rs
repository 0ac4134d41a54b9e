//! `dmq cluster export` and `dmq cluster apply`.

use std::path::Path;

use testkit::{Cluster, Storage};

use crate::{commands::run, dmq, shell::CommandOutput};

const FILE: &str = "
version: 1
cluster:
  settings:
    log.retention.ms: 86400000
topics:
  orders:
    partitions: 2
    settings:
      retention.ms: 60000
  logs: {}
groups:
  billing:
    settings:
      consumer.session.timeout.ms: 50000
users:
  User:alice:
    roles:
      - Role:writers
acls:
  - resourceType: TOPIC
    resourceName: orders
    principal: Role:writers
    operation: WRITE
    permission: ALLOW
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_file_describes_several_clusters() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("cluster.yaml");
    std::fs::write(&file, FILE).unwrap();
    let first = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.nodes = 1).await;
    let metadata = first.observer().urls().join(",");

    let planned = apply(&metadata, &file, &["--dry-run"]).await;
    assert!(planned.stdout.contains("+ topic:orders\n    partitions: 2\n"), "{}", planned.stdout);
    assert!(!run(&metadata, &["topic", "list"]).await.stdout.contains("orders"), "a dry run changes nothing");
    let applied = apply(&metadata, &file, &[]).await;
    assert_eq!(applied.stdout, planned.stdout);
    assert!(applied.stderr.contains("created topic:orders"), "{}", applied.stderr);
    assert!(applied.stderr.contains("`dmq user add alice` creates one"), "{}", applied.stderr);
    assert_eq!(apply(&metadata, &file, &["--prune"]).await.stdout, "no differences\n");

    std::fs::write(&file, FILE.replace("  logs: {}\n", "").replace("60000", "70000")).unwrap();
    assert_eq!(
        apply(&metadata, &file, &[]).await.stdout,
        "~ topic:orders\n    retention.ms: 60000 -> 70000\n"
    );
    assert_eq!(apply(&metadata, &file, &["--prune"]).await.stdout, "- topic:logs\n");
    assert_eq!(apply(&metadata, &file, &["--prune", "--execute"]).await.stdout, "- topic:logs\n");
    assert_eq!(apply(&metadata, &file, &["--prune"]).await.stdout, "no differences\n");
    let exported = run(&metadata, &["cluster", "export"]).await.stdout;

    std::fs::write(&file, &exported).unwrap();
    let second = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.nodes = 1).await;
    let metadata = second.observer().urls().join(",");
    apply(&metadata, &file, &[]).await;
    assert_eq!(run(&metadata, &["cluster", "export"]).await.stdout, exported);
    failures_are_reported(&metadata, &file).await;
}

async fn apply(metadata: &str, file: &Path, flags: &[&str]) -> CommandOutput {
    let args = [&["cluster", "apply", file.to_str().unwrap()], flags].concat();
    let output = run(metadata, &args).await;
    assert_eq!(output.exit, 0, "{}", output.stderr);
    output
}

/// A refused change reports the changes that were made before it.
async fn failures_are_reported(metadata: &str, file: &Path) {
    let args = ["cluster", "apply", file.to_str().unwrap()];
    // Only the controller knows that these names collide.
    std::fs::write(file, "{version: 1, topics: {a.b: {}, a_b: {}, c: {}}}").unwrap();
    let failed = run(metadata, &args).await;
    assert_eq!(failed.exit, 1);
    assert!(failed.stderr.contains("created topic:a.b\n"), "{}", failed.stderr);
    assert!(failed.stderr.contains("dmq: cannot apply the change to topic:a_b: "), "{}", failed.stderr);
    assert!(failed.stderr.ends_with("1 of 3 changes were applied before the error\n"), "{}", failed.stderr);

    std::fs::write(file, "{version: 1, topics: {orders: {partitions: 1}, d: {}}}").unwrap();
    let conflict = run(metadata, &args).await;
    assert_eq!(conflict.exit, 1);
    assert!(conflict.stdout.contains("! topic `orders` has 2 partitions"), "{}", conflict.stdout);
    assert_eq!(run(metadata, &["topic", "describe", "d"]).await.exit, 1);
    std::fs::write(file, "{version: 1, topic: {}}").unwrap();
    assert_eq!(run(metadata, &args).await.exit, 2);
}
