//! The part of a run that copies the workload topic to object storage.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use common::{Offset, PartitionId, TierPointer};
use drill::{DEADLINE, DrillError, DrillRun, patient_client};
use http_api::AlterTopicRequest;
use local_cluster::wait_for;
use metadata_client::api;

use crate::object_store::ObjectStore;

/// Settings that make brokers upload records and delete the local copies within a few seconds.
const TOPIC_SETTINGS: [(&str, &str); 4] = [
    ("remote.storage.enable", "true"),
    ("remote.copy.lag.bytes", "8192"),
    ("local.retention.ms", "1000"),
    ("segment.bytes", "16384"),
];

/// The time limit for the first records to be deleted from the local disks. Their segment has to
/// fill up first.
const LOCAL_DEADLINE: Duration = Duration::from_secs(60);

/// The file with the first records of a partition.
const FIRST_SEGMENT: &str = "00000000000000000000.log";

/// Enables tiered storage for the workload topic. Waits until the first records of each
/// partition are only in object storage.
pub(crate) async fn start_copying(run: &DrillRun<'_>) -> Result<(), DrillError> {
    ObjectStore::of(run.cluster)?.start()?;
    let topic = run.record_topic().await?.topic_name;
    let configs = TOPIC_SETTINGS.map(|(name, value)| (name.to_owned(), Some(value.to_owned())));
    let request = AlterTopicRequest { configs: configs.into(), ..AlterTopicRequest::default() };
    let client = patient_client(&run.observer);
    let altered = wait_for("all brokers have an object store", DEADLINE, async || {
        client.call(&api::alter_topic(topic.as_str(), &request)).await
    });
    altered.await.map_err(DrillError::failed)?;
    let left = wait_for("the first records leave the local disks", LOCAL_DEADLINE, async || {
        let segments = first_segments(run, topic.as_str()).map_err(|error| error.to_string())?;
        if segments.is_empty() { Ok(()) } else { Err(segments.join(", ")) }
    });
    left.await.map_err(DrillError::failed)
}

/// The files on local disks that contain the first records of a partition.
fn first_segments(run: &DrillRun<'_>, topic: &str) -> Result<Vec<String>, DrillError> {
    let mut found = Vec::new();
    for broker in run.cluster.brokers()? {
        for directory in run.cluster.data_directories(broker)? {
            let segments = run
                .record_partitions()
                .into_iter()
                .map(|partition| directory.join(format!("{topic}-{partition}")).join(FIRST_SEGMENT));
            let segments = segments.filter(|segment| segment.exists());
            found.extend(segments.map(|segment| segment.display().to_string()));
        }
    }
    Ok(found)
}

/// The offset after the last copied record of each partition.
pub(crate) async fn copied_ends(run: &DrillRun<'_>) -> Result<BTreeMap<PartitionId, Offset>, DrillError> {
    let partitions = run.record_topic().await?.partitions.into_iter();
    let end = |tier: Option<&TierPointer>| tier.map_or(Offset(0), |tier| tier.end);
    Ok(partitions.map(|partition| (partition.id, end(partition.tier.as_deref()))).collect())
}

/// Waits until the object store has all current records, and records the time elapsed since the
/// fault.
pub(crate) async fn measure_copying(
    run: &mut DrillRun<'_>,
    name: &'static str,
    since: Instant,
) -> Result<(), DrillError> {
    let ends = run.record_ends().await?;
    let copied = wait_for("the object store has the records", DEADLINE, async || {
        let copied = copied_ends(run).await.map_err(|error| error.to_string())?;
        let is_complete = ends.iter().all(|(partition, end)| copied.get(partition) >= Some(end));
        if is_complete {
            Ok(())
        } else {
            Err(format!("records are copied up to offsets {copied:?}; expected {ends:?}"))
        }
    });
    copied.await.map_err(DrillError::failed)?;
    run.add_timing(name, since.elapsed());
    Ok(())
}
