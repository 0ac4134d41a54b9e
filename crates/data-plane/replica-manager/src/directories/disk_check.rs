//! Detects data directories whose disk fails while the broker is running.
//!
//! A disk that hangs does not count as failed. Its logs cannot be closed, and its writes can still
//! succeed later.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    time::Duration,
};

use common::CollectTree;
use data_dirs::{DataDirError, check_disk};
use runtime::{
    StopSignal, TaskKind, Tasks,
    blocking::{self, BlockingWork},
};
use tokio::time::{Instant, timeout_at};

use crate::Partitions;

const INTERVAL: Duration = Duration::from_secs(2);

/// A disk that does not respond within this time is considered hung.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// A directory counts as failed after this many consecutive failed checks. Copying its replicas
/// again costs more than a short outage.
const FAILURES_MAX: u32 = 5;

/// The task that checks the disks.
#[derive(Debug)]
pub struct DiskCheck {
    partitions: Partitions,
    checks: RunningChecks<DataDirError>,
    failures: FailureCounts,
    /// The directories whose last check timed out.
    hanging: BTreeSet<PathBuf>,
}

/// The checks in progress, at most one for each directory.
#[derive(Debug)]
struct RunningChecks<E>(BTreeMap<PathBuf, BlockingWork<Option<E>>>);

/// The result of a check.
#[derive(Debug, PartialEq, Eq)]
enum DiskState<E> {
    Works,
    Failed(E),
    Hangs,
}

/// The number of consecutive failed checks per directory.
#[derive(Debug, Default)]
struct FailureCounts(BTreeMap<PathBuf, u32>);

impl DiskCheck {
    /// Starts the task if the broker has several data directories.
    pub fn start(tasks: &Tasks, partitions: &Partitions) {
        if partitions.log_dirs().all().len() > 1 {
            let check = Self {
                partitions: partitions.clone(),
                checks: RunningChecks(BTreeMap::new()),
                failures: FailureCounts::default(),
                hanging: BTreeSet::new(),
            };
            tasks.spawn(TaskKind::Background, "disk-check", move |stop| check.run(stop));
        }
    }

    async fn run(mut self, stop: StopSignal) {
        while stop.or(tokio::time::sleep(INTERVAL)).await.is_some() {
            if stop.or(self.check()).await.is_none() {
                return;
            }
        }
    }

    async fn check(&mut self) {
        let log_dirs = self.partitions.log_dirs().clone();
        let partitions = self.partitions.clone();
        let mut refused: BTreeSet<PathBuf> = blocking::run(move || {
            partitions.active().iter().filter_map(|partition| partition.refused_data_dir()).collect_tree()
        })
        .await;
        refused.extend(self.partitions.services().syncs.failing().map(Path::to_owned));
        let check = move |path: &Path| {
            // A write requires a sync, so it is attempted only after a log or a probe has failed.
            let error = check_disk(path, refused.contains(path)).err();
            error.filter(|error| !error.is_shortage())
        };
        let mut checked = Vec::new();
        for (path, state) in self.checks.run(log_dirs.available(), check, CHECK_TIMEOUT).await {
            match state {
                DiskState::Works => checked.push((path, None)),
                DiskState::Failed(error) => checked.push((path, Some(error))),
                DiskState::Hangs => {
                    if self.hanging.insert(path.clone()) {
                        let path = path.display();
                        tracing::error!(event = "data_dir.hangs", %path, "the disk is not responding");
                    }
                }
            }
        }
        for (path, _) in &checked {
            self.hanging.remove(path);
        }
        for (path, error) in self.failures.add(checked) {
            tracing::error!(
                event = "data_dir.failed",
                "{error}; its replicas will be recreated in other data directories",
            );
            log_dirs.record_failure(&path, &error.to_string());
            self.partitions.services().syncs.abandon(&path);
        }
    }
}

impl<E: Send + 'static> RunningChecks<E> {
    /// Runs `check` for all directories in parallel, except for those whose previous check is still
    /// running. Waits at most `timeout`.
    async fn run(
        &mut self,
        paths: Vec<PathBuf>,
        check: impl Fn(&Path) -> Option<E> + Clone + Send + 'static,
        timeout: Duration,
    ) -> Vec<(PathBuf, DiskState<E>)> {
        for path in &paths {
            self.0.entry(path.clone()).or_insert_with(|| {
                let path = path.clone();
                let check = check.clone();
                blocking::run(move || check(&path))
            });
        }
        let deadline = Instant::now() + timeout;
        let mut states = Vec::with_capacity(paths.len());
        for path in paths {
            let Some(running) = self.0.get_mut(&path) else { continue };
            let state = match timeout_at(deadline, running).await {
                Ok(error) => {
                    self.0.remove(&path);
                    error.map_or(DiskState::Works, DiskState::Failed)
                }
                Err(_) => DiskState::Hangs,
            };
            states.push((path, state));
        }
        states
    }
}

impl FailureCounts {
    /// Adds the results of all directories. Returns those that have failed, with their errors.
    ///
    /// If all directories fail their checks, none is marked as failed: the replicas cannot be
    /// recreated anywhere, and the disks may recover from a shared fault.
    fn add<E>(&mut self, checked: Vec<(PathBuf, Option<E>)>) -> Vec<(PathBuf, E)> {
        let has_working = checked.iter().any(|(_, error)| error.is_none());
        let mut failed = Vec::new();
        for (path, error) in checked {
            let Some(error) = error else {
                self.0.remove(&path);
                continue;
            };
            let count = self.0.entry(path.clone()).or_default();
            *count = count.saturating_add(1);
            if has_working && *count >= FAILURES_MAX {
                failed.push((path, error));
            }
        }
        failed
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex, mpsc};

    use super::*;

    #[tokio::test]
    async fn a_disk_that_hangs_does_not_delay_the_checks_of_others() {
        let (respond, response) = mpsc::channel::<()>();
        let response = Arc::new(Mutex::new(response));
        let check = move |path: &Path| {
            if path == Path::new("a") {
                response.lock().unwrap().recv().unwrap();
            }
            (path == Path::new("b")).then_some("broken")
        };
        let mut checks = RunningChecks(BTreeMap::new());
        let paths = || ["a", "b", "c"].map(PathBuf::from).to_vec();
        for _ in 0..2 {
            // On a busy machine, the other checks can miss a timeout as well.
            let others_respond = async {
                loop {
                    let states = checks.run(paths(), check.clone(), Duration::from_millis(100)).await;
                    let states: Vec<_> = states.into_iter().map(|(_, state)| state).collect();
                    assert_eq!(states[0], DiskState::Hangs);
                    if !states[1..].contains(&DiskState::Hangs) {
                        return states;
                    }
                }
            };
            let states = tokio::time::timeout(Duration::from_secs(60), others_respond).await.unwrap();
            assert_eq!(states[1..], [DiskState::Failed("broken"), DiskState::Works]);
        }
        // Only one check of the directory has started.
        respond.send(()).unwrap();
        let states = checks.run(paths(), check, Duration::from_secs(60)).await;
        assert_eq!(states[0], (PathBuf::from("a"), DiskState::Works));
    }

    #[test]
    fn a_directory_fails_only_while_another_one_works() {
        let mut failures = FailureCounts::default();
        let mut add = |a: Option<&'static str>, b: Option<&'static str>| {
            failures.add(vec![(PathBuf::from("a"), a), (PathBuf::from("b"), b)])
        };
        for _ in 0..FAILURES_MAX {
            assert!(add(Some("broken"), Some("broken")).is_empty());
        }
        assert_eq!(add(Some("broken"), None), [(PathBuf::from("a"), "broken")]);
        assert!(add(None, None).is_empty());
        for _ in 1..FAILURES_MAX {
            assert!(add(Some("broken"), None).is_empty(), "only failures in a row count");
        }
        assert_eq!(add(Some("broken"), None), [(PathBuf::from("a"), "broken")]);
    }
}
