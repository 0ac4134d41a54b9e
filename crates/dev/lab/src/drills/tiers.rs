//! Drills with tiered storage. The oldest records are only in object storage, so the final check
//! reads them from there.

use std::{
    collections::BTreeSet,
    fs, io,
    time::{Duration, Instant},
};

use common::{BrokerId, BrokerStatus, Offset, Partition};
use drill::{DEADLINE, DrillError, DrillRun, broker_name, connect, kafka_addresses, progress};
use http_api::TopicInfo;
use local_cluster::wait_for;
use tokio::time::sleep;

use super::upgrade::wait_until_healthy;
use crate::{
    object_store::{LogObject, ObjectStore},
    steps::tiers::{copied_ends, measure_copying, start_copying},
    topic_content::TopicContent,
};

/// Pause between two checks for an upload, which takes only a few milliseconds.
const SEARCH_PAUSE: Duration = Duration::from_millis(2);

/// Duration of an outage. It exceeds the local retention, to verify that brokers keep records that
/// have not been uploaded yet.
const OUTAGE: Duration = Duration::from_secs(4);

/// Kills `kills` brokers, each during an upload. The next leader must resume from the published end
/// offset and delete the unpublished objects.
pub(crate) async fn kill_uploaders(run: &mut DrillRun<'_>, kills: usize) -> Result<(), DrillError> {
    require_replicas(run)?;
    start_copying(run).await?;
    let partitions = run.record_partitions();
    for number in 1..=kills {
        let victim = pause_uploader(run).await?;
        let name = broker_name(victim);
        progress!("kill {number}/{kills}: {name} copies records");
        run.expect_offline(victim);
        let fault = Instant::now();
        run.cluster.kill(&name).await?;
        run.measure_record_outage(fault, &partitions).await?;
        measure_copying(run, "records are copied again after a kill", fault).await?;
        run.cluster.start(&name).await?;
        run.wait_for_status(victim, BrokerStatus::Online).await?;
        run.wait_until_in_sync().await?;
    }
    run.cluster.wait_until_ready().await?;
    check_objects(run).await
}

/// Makes the object store unavailable for some time. Clients continue to write and to read new
/// records. A consumer that needs old records resumes after the outage.
pub(crate) async fn interrupt_storage(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    start_copying(run).await?;
    let store = ObjectStore::of(run.cluster)?;
    let topic = run.record_topic().await?.topic_name;
    let ends = run.record_ends().await?;
    let client = connect(&kafka_addresses(&run.observer).await?);
    store.interrupt()?;
    let fault = Instant::now();
    progress!("the object store is not available for {} s", OUTAGE.as_secs());
    let reading = async {
        let content = TopicContent::read(client, topic.as_str(), &ends, DEADLINE).await;
        content.map(|content| (content.count(), Instant::now()))
    };
    let outage = async {
        let observed = observe_outage(run, fault).await;
        let ended = Instant::now();
        // Restore the storage even after an error, because the final checks need it.
        store.start()?;
        observed.map(|()| ended)
    };
    let (read, ended) = tokio::join!(reading, outage);
    let ended = ended?;
    let (count, read_at) = read?;
    if read_at < ended {
        return Err(DrillError::failed("brokers read from object storage during its outage"));
    }
    let expected: i64 = ends.values().map(|end| end.0).sum();
    run.check(
        "a consumer of old records continues after the outage",
        i64::try_from(count).is_ok_and(|count| count == expected),
        || format!("it received {count} of {expected} records"),
    );
    measure_copying(run, "records are copied again after the outage", ended).await
}

/// Waits for the end of an outage, and checks that clients that write and read new records are not
/// affected.
async fn observe_outage(run: &mut DrillRun<'_>, fault: Instant) -> Result<(), DrillError> {
    let partitions = run.record_partitions();
    run.measure_record_outage(fault, &partitions).await?;
    // Records that were uploaded before the outage can still be published.
    let mut copied = copied_ends(run).await?;
    loop {
        sleep(OUTAGE / 2).await;
        let before = copied;
        copied = copied_ends(run).await?;
        if copied == before && fault.elapsed() >= OUTAGE {
            break;
        }
        if fault.elapsed() >= DEADLINE {
            return Err(DrillError::failed("brokers wrote to object storage during its outage"));
        }
    }
    run.measure_record_outage(Instant::now(), &partitions).await
}

/// Deletes the disks of `disks` brokers, one at a time. Each broker returns with an empty disk.
pub(crate) async fn lose_disks(run: &mut DrillRun<'_>, disks: usize) -> Result<(), DrillError> {
    require_replicas(run)?;
    start_copying(run).await?;
    let brokers = run.cluster.brokers()?;
    for (number, victim) in (1..=disks).zip(brokers.into_iter().cycle()) {
        let name = broker_name(victim);
        let partitions = run.record_partitions();
        progress!("disk {number}/{disks}: {name}");
        run.expect_offline(victim);
        let fault = Instant::now();
        run.cluster.kill(&name).await?;
        for directory in run.cluster.data_directories(victim)? {
            fs::remove_dir_all(directory)?;
        }
        run.measure_record_outage(fault, &partitions).await?;
        run.wait_for_status(victim, BrokerStatus::Offline).await?;
        run.cluster.start(&name).await?;
        let started = Instant::now();
        run.wait_for_status(victim, BrokerStatus::Online).await?;
        // Wait for all topics. Otherwise, deleting the next disk could destroy another topic's last
        // replica.
        wait_until_healthy(run, 2).await?;
        run.add_timing("a broker with an empty disk is in sync after", started.elapsed());
    }
    run.cluster.wait_until_ready().await
}

/// Requires at least three brokers. With fewer, producers would block while one is down.
pub(super) fn require_replicas(run: &DrillRun<'_>) -> Result<(), DrillError> {
    match run.cluster.brokers()?.len() {
        0..=2 => Err(DrillError::usage("this drill needs at least three brokers")),
        _ => Ok(()),
    }
}

/// Pauses a broker that has started uploading records but has not published them yet.
async fn pause_uploader(run: &mut DrillRun<'_>) -> Result<BrokerId, DrillError> {
    let store = ObjectStore::of(run.cluster)?;
    let begun = Instant::now();
    while begun.elapsed() < DEADLINE {
        let Some(broker) = find_uploaders(&store, &run.record_topic().await?)?.pop_first() else {
            sleep(SEARCH_PAUSE).await;
            continue;
        };
        run.cluster.pause(&broker_name(broker))?;
        // It may have published the records before it was paused.
        if find_uploaders(&store, &run.record_topic().await?)?.contains(&broker) {
            return Ok(broker);
        }
        run.cluster.resume(&broker_name(broker))?;
    }
    Err(DrillError::failed(format!("no broker copied records within {} s", DEADLINE.as_secs())))
}

/// The leaders of partitions that have unpublished objects.
fn find_uploaders(store: &ObjectStore, topic: &TopicInfo) -> io::Result<BTreeSet<BrokerId>> {
    let mut found = BTreeSet::new();
    for partition in &topic.partitions {
        let objects = store.log_objects(topic.topic_id, partition.id)?;
        if has_upload(partition, &objects) {
            found.extend(partition.leader);
        }
    }
    Ok(found)
}

/// Whether there is an object that begins at the published end or later.
fn has_upload(partition: &Partition, objects: &[LogObject]) -> bool {
    let end = partition.tier.as_ref().map_or(Offset(0), |tier| tier.end);
    objects.iter().any(|object| object.start >= end)
}

/// Checks that the object store has one object for each offset.
async fn check_objects(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let store = ObjectStore::of(run.cluster)?;
    let topic = run.record_topic().await?;
    let deleted = wait_for("unpublished objects are deleted", DEADLINE, async || {
        let found = find_repeated(&store, &topic).map_err(|error| error.to_string())?;
        if found.is_empty() { Ok(()) } else { Err(found.join("; ")) }
    });
    let deleted = deleted.await;
    run.check("objects that were not published are deleted", deleted.is_ok(), || {
        deleted.err().map(|error| error.to_string()).unwrap_or_default()
    });
    Ok(())
}

/// Describes complete objects with the same first offset. At most one of them is published.
fn find_repeated(store: &ObjectStore, topic: &TopicInfo) -> io::Result<Vec<String>> {
    let mut repeated = Vec::new();
    for partition in &topic.partitions {
        let mut starts = BTreeSet::new();
        for object in store.log_objects(topic.topic_id, partition.id)? {
            if object.is_complete && !starts.insert(object.start) {
                repeated.push(format!("partition {}, offset {}", partition.id, object.start));
            }
        }
    }
    Ok(repeated)
}

#[cfg(test)]
mod tests {
    use common::TierPointer;

    use super::*;

    #[test]
    fn an_object_after_the_published_end_is_an_upload() {
        let object = |start| LogObject { start: Offset(start), is_complete: true };
        let mut partition = Partition::default();
        assert!(!has_upload(&partition, &[]));
        assert!(has_upload(&partition, &[object(0)]));
        partition.tier = Some(Box::new(TierPointer::empty(Offset(10))));
        assert!(!has_upload(&partition, &[object(0), object(5)]));
        assert!(has_upload(&partition, &[object(5), object(10)]));
    }
}
