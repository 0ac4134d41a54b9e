//! How tasks end, and the consequences of their failures.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::FutureExt;

use super::*;
use crate::shutdown::ShutdownReason;

const GRACE: Duration = Duration::from_secs(5);

async fn panic_with_message() {
    panic!("index {} is out of bounds", 7)
}

#[tokio::test]
async fn steps_end_in_the_declared_order() {
    let tasks = Tasks::new();
    let order = Arc::new(Mutex::new(Vec::new()));
    let kinds = [
        (TaskKind::Storage, "storage"),
        (TaskKind::Listener, "listener"),
        (TaskKind::Raft, "raft"),
        (TaskKind::LogFlush, "log-flush"),
        (TaskKind::Coordinator, "coordinator"),
        (TaskKind::Replication, "replication"),
    ];
    for (kind, name) in kinds {
        let order = Arc::clone(&order);
        tasks.spawn(kind, name, |stop| async move {
            stop.requested().await;
            order.lock().unwrap().push(name);
        });
    }
    assert_eq!(tasks.drain(GRACE).await, Vec::<&str>::new());
    let expected = ["listener", "coordinator", "replication", "log-flush", "raft", "storage"];
    assert_eq!(*order.lock().unwrap(), expected);
    assert_eq!(tasks.running(), Vec::<&str>::new());
}

#[tokio::test]
async fn a_panic_of_a_critical_task_ends_the_process_with_an_error() {
    let tasks = Tasks::new();
    tasks.spawn(TaskKind::Raft, "raft.core", |_| panic_with_message());
    let failed = tasks.supervise(GRACE).await.unwrap_err();
    assert_eq!(failed.to_string(), "task `raft.core` panicked: index 7 is out of bounds");
}

#[tokio::test]
async fn an_error_of_a_critical_task_ends_the_process_with_an_error() {
    let tasks = Tasks::new();
    tasks.spawn(TaskKind::Storage, "store.writer", |_| async { Err::<(), _>("disk full") });
    let failed = tasks.supervise(GRACE).await.unwrap_err();
    assert_eq!(failed.to_string(), "task `store.writer` failed: disk full");
}

#[tokio::test]
async fn an_unexpected_end_of_a_critical_task_ends_the_process_with_an_error() {
    let tasks = Tasks::new();
    tasks.spawn(TaskKind::Listener, "http", |_| async {});
    let failed = tasks.supervise(GRACE).await.unwrap_err();
    assert_eq!(failed.to_string(), "task `http` ended unexpectedly");
}

#[tokio::test]
async fn a_failed_connection_does_not_affect_the_process() {
    let tasks = Tasks::new();
    let panicking = tasks.spawn(TaskKind::Connection, "http.connection", |_| panic_with_message());
    panicking.ended().await;
    let failing = tasks.spawn_blocking(TaskKind::Request, "cleanup", |_| Err::<(), _>("busy"));
    failing.ended().await;
    assert!(!tasks.shutdown().is_requested());
}

#[tokio::test]
async fn the_process_continues_after_the_end_of_a_group() {
    let tasks = Tasks::new();
    tasks.spawn(TaskKind::Group, "group", |_| async {}).ended().await;
    assert!(!tasks.shutdown().is_requested());
}

#[tokio::test(start_paused = true)]
async fn tasks_that_do_not_end_in_time_are_aborted_and_reported() {
    let tasks = Tasks::new();
    let stuck = tasks.spawn(TaskKind::Coordinator, "stuck", |_| std::future::pending::<()>());
    tasks.spawn(TaskKind::Background, "push", |_| std::future::pending::<()>());
    let start = tokio::time::Instant::now();
    assert_eq!(tasks.drain(GRACE).await, ["stuck"]);
    assert_eq!(start.elapsed(), GRACE, "the task has the whole grace period");
    assert!(stuck.is_ended());
    assert!(!tasks.shutdown().is_requested(), "an aborted task is not a failure");
}

#[tokio::test]
async fn aborting_a_critical_task_is_not_a_failure() {
    let tasks = Tasks::new();
    let handle = tasks.spawn(TaskKind::Raft, "raft.link", |_| std::future::pending::<()>());
    handle.abort();
    handle.ended().await;
    assert!(!tasks.shutdown().is_requested());
}

#[tokio::test]
async fn the_first_shutdown_reason_is_kept() {
    let tasks = Tasks::new();
    assert!(tasks.shutdown().request(ShutdownReason::Signal("SIGTERM")));
    let late = ShutdownReason::TaskFailed { task: "raft", detail: "failed: late".into() };
    assert!(!tasks.shutdown().request(late));
    tasks.supervise(GRACE).await.unwrap();
    assert_eq!(tasks.shutdown().reason(), Some(&ShutdownReason::Signal("SIGTERM")));
}

#[tokio::test]
async fn a_failure_ends_the_delay_of_a_shutdown() {
    let tasks = Tasks::new();
    tasks.shutdown().request(ShutdownReason::Signal("SIGTERM"));
    let mut delay = std::pin::pin!(tasks.shutdown().delay(std::future::pending()));
    assert!(delay.as_mut().now_or_never().is_none());
    tasks.shutdown().request(ShutdownReason::TaskFailed { task: "raft", detail: "failed".into() });
    assert!(delay.as_mut().now_or_never().is_some());
}

#[tokio::test]
async fn work_ends_when_the_stop_signal_is_sent() {
    let tasks = Tasks::new();
    let stop = tasks.stop_signal(TaskKind::Coordinator);
    assert_eq!(stop.or(async { 3 }).await, Some(3));
    tasks.drain(GRACE).await;
    assert!(stop.is_requested());
    assert_eq!(stop.or(std::future::pending::<u8>()).await, None);
}
