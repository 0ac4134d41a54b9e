//! The commit rate of one coordinator, and how long its successor takes to load its offsets.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bench::{Measurement, measurement::latency_histogram};
use common::{Offset, PartitionId};
use drill::{DrillError, progress};
use futures_util::{StreamExt as _, stream};
use kafka_client::{ErrorCode, GroupError, GroupView, TopicPartition, group::Partitions};
use tokio::{task::JoinSet, time::sleep};

use crate::cluster::{BenchCluster, DEADLINE, OFFSETS_TOPIC};

/// Number of connections that commit.
const CONNECTIONS: usize = 64;

/// Number of concurrent commits on each connection.
const COMMITS_PER_CONNECTION: usize = 4;

/// Partitions of the topic whose offsets are committed.
const PARTITIONS: usize = 64;

/// Number of offsets per commit when preloading a large number of offsets.
const OFFSETS_PER_COMMIT: usize = 1000;

/// Number of concurrent commits when preloading offsets.
const PREPARING_COMMITS: usize = 4;

/// Commits during this time are not measured, to let a JVM-based broker finish JIT compilation.
const WARM_UP: Duration = Duration::from_secs(5);

/// Measures concurrent single-offset commits to one group that has no members.
pub(super) async fn measure_commits(
    cluster: &BenchCluster,
    duration: Duration,
) -> Result<Measurement, DrillError> {
    let topic = cluster.create_topic(PARTITIONS).await?;
    let group_id = cluster.group_ids().await?.next().unwrap_or_default();
    let client = cluster.connect_patiently();
    let mut views = Vec::new();
    for connection in 0..CONNECTIONS {
        let view = GroupView::new(client.clone(), &group_id);
        // The first commit opens the connection. It also waits until the coordinator knows the
        // topic.
        retry(|| async { view.commit(&[(partition(&topic, connection), Offset(0))].into()).await }).await?;
        views.push(Arc::new(view));
    }
    let begun = Instant::now() + WARM_UP;
    let mut tasks = JoinSet::new();
    for (connection, view) in views.into_iter().enumerate() {
        for _ in 0..COMMITS_PER_CONNECTION {
            let view = view.clone();
            let partition = partition(&topic, connection);
            tasks.spawn(async move {
                let mut latencies = Vec::new();
                let mut refused = 0;
                for offset in 0.. {
                    let commit_begun = Instant::now();
                    if commit_begun.duration_since(begun) >= duration {
                        break;
                    }
                    match view.commit(&BTreeMap::from([(partition.clone(), Offset(offset))])).await {
                        _ if commit_begun < begun => {}
                        Ok(()) => latencies.push(commit_begun.elapsed()),
                        Err(_) => refused += 1,
                    }
                }
                (latencies, refused)
            });
        }
    }
    let mut latencies_us = latency_histogram();
    let mut refused = 0;
    while let Some(done) = tasks.join_next().await {
        let (latencies, task_refused) = done.map_err(DrillError::failed)?;
        refused += task_refused;
        for latency in latencies {
            latencies_us.saturating_record(u64::try_from(latency.as_micros()).unwrap_or(u64::MAX).max(1));
        }
    }
    let per_second = Some(latencies_us.len() as f64 / begun.elapsed().as_secs_f64());
    let measurement = Measurement::from_histogram("commits of one offset", &latencies_us);
    Ok(Measurement { per_second, refused, ..measurement })
}

fn partition(topic: &str, id: usize) -> TopicPartition {
    TopicPartition::new(topic, PartitionId(i32::try_from(id).unwrap_or_default()))
}

/// Commits the given number of offsets to one coordinator, kills the coordinator, and measures the
/// time until its successor returns them.
pub(super) async fn measure_load(
    cluster: &mut BenchCluster,
    offsets: u64,
) -> Result<Measurement, DrillError> {
    let topic = cluster.create_topic(OFFSETS_PER_COMMIT).await?;
    let group_count = usize::try_from(offsets).unwrap_or(usize::MAX).div_ceil(OFFSETS_PER_COMMIT);
    let client = cluster.connect();
    let groups: Vec<String> = cluster.group_ids().await?.take(group_count).collect();
    let committed: Arc<BTreeMap<TopicPartition, Offset>> =
        Arc::new((0..OFFSETS_PER_COMMIT).map(|id| (partition(&topic, id), Offset(1))).collect());
    let begun = Instant::now();
    let commits = stream::iter(groups.clone()).map(|group| {
        let view = GroupView::new(client.clone(), group);
        let committed = committed.clone();
        async move { retry(|| view.commit(&committed)).await }
    });
    let mut commits = commits.buffer_unordered(PREPARING_COMMITS);
    while let Some(done) = commits.next().await {
        done?;
    }
    drop(commits);
    let per_second = offsets as f64 / begun.elapsed().as_secs_f64();
    progress!("{offsets} offsets are committed, {per_second:.0} per second");
    let last = groups.last().cloned().unwrap_or_default();
    let view = GroupView::new(client.clone(), &last);
    let requested: Partitions = [partition(&topic, 0)].into();
    retry(|| view.committed(&requested)).await?;
    let coordinator = client.coordinator(&last).await.map_err(DrillError::failed)?;
    let fault = Instant::now();
    cluster.kill(coordinator).await?;
    let read = retry(|| view.committed(&requested)).await?;
    let duration = fault.elapsed();
    if read.len() != requested.len() {
        return Err(DrillError::failed(format!("group {last} has lost its offsets")));
    }
    cluster.restart(coordinator, &[OFFSETS_TOPIC]).await?;
    let name = format!("coordinator of {offsets} offsets killed");
    Ok(Measurement::from_samples(name, &[duration]))
}

/// Retries a request until it succeeds or fails permanently.
async fn retry<T, F>(mut request: impl FnMut() -> F) -> Result<T, DrillError>
where
    F: Future<Output = Result<T, GroupError>>,
{
    let begun = Instant::now();
    loop {
        match request().await {
            Ok(response) => return Ok(response),
            Err(error) if !is_temporary(&error) || begun.elapsed() > DEADLINE => {
                return Err(DrillError::failed(error));
            }
            Err(_) => sleep(Duration::from_millis(5)).await,
        }
    }
}

/// Whether a request may succeed later. The coordinator may not know a new topic yet.
fn is_temporary(error: &GroupError) -> bool {
    let is_new = matches!(error, GroupError::Refused { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. });
    is_new || error.is_retriable()
}
