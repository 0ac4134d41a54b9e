//! Producers and a consumer of records. The drills use the same clients and checks.

use std::time::Duration;

use drill::{RecordLoad, RecordWorkload};
use http_api::{CreateTopicRequest, ErrorCode};
use metadata_client::{MetadataClient, api};
use runtime::clock;
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{kafka_addresses, url},
    diagnosis,
    durability::SyncedRecords,
    features::Feature,
    gray_failures::{SICK_FROM_MS, WRITE_WAIT_MAX},
    plan::Plan,
    workload::{History, Phase},
};

pub(crate) const TOPIC: &str = "records";

/// The number of partitions of each topic.
pub(crate) const PARTITIONS: u16 = 3;

/// The number of replicas of each partition.
pub(crate) const REPLICAS: u8 = 3;

/// The number of replicas that must have a record before it is acknowledged.
pub(crate) const MIN_INSYNC_REPLICAS: usize = 2;

/// The pause between two attempts to create a topic.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The time limit for each client step after the repair.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// Writes and reads records until the last phase, and then accounts for each of them. Meanwhile, it
/// judges the diagnosis. If only one broker is sick, no write may wait for it.
pub(crate) async fn write_and_read(
    metadata: MetadataClient,
    plan: Plan,
    history: History,
    synced: SyncedRecords,
) {
    let start = Instant::now();
    let sick_from = plan.has(Feature::OneSickBroker).then(|| start + Duration::from_millis(SICK_FROM_MS));
    create_topic(&metadata, TOPIC).await;
    let brokers: Vec<u16> = plan.broker_ids().collect();
    let load = RecordLoad::LIGHT.with_pause(Some(Duration::from_millis(plan.record_pause_ms)));
    let mut records =
        RecordWorkload::start(kafka_addresses(&brokers), TOPIC.to_owned(), PARTITIONS.into(), load);
    records.add_rest_writers(u32::from(plan.rest), &brokers.iter().copied().map(url).collect::<Vec<_>>());
    let recover = async {
        history.wait_for(Phase::Repaired).await;
        check_copies(&records, &synced, &history);
        history.records_survived_faults(records.acknowledged());
        if !records.wait_for_progress(TIME_LIMIT).await {
            history.report_violation("producers or consumers made no progress after the repair".to_owned());
        }
        history.records_resumed();
        history.wait_for(Phase::Last).await;
    };
    tokio::select! {
        biased;
        () = recover => {}
        () = diagnosis::judge(&plan, &history, start, Some(&records)) => {}
    }
    check_copies(&records, &synced, &history);
    let longest = sick_from.and_then(|start| records.history().latency(start.., 100));
    if let Some(longest) = longest.filter(|longest| *longest > WRITE_WAIT_MAX) {
        history.report_violation(format!("a write has waited {longest:?} for the only sick broker"));
    }
    match records.finish(TIME_LIMIT).await {
        Ok(verdicts) => {
            let acknowledged = verdicts.values().map(|verdict| verdict.acknowledged).sum();
            for (partition, verdict) in verdicts {
                for (kind, violations) in verdict.violations() {
                    if let Some(violation) = violations.first() {
                        history.report_violation(format!("partition {partition}, {kind}: {violation}"));
                    }
                }
            }
            history.records_checked(acknowledged);
        }
        Err(error) => history.report_violation(format!("the records cannot be read: {error}")),
    }
}

/// Checks the copies of all records that were acknowledged so far.
fn check_copies(records: &RecordWorkload, synced: &SyncedRecords, history: &History) {
    let now_ms = synced.now_ms();
    let checked = records.acknowledgements().into_iter().try_for_each(|(partition, offset, at)| {
        synced.check(partition, offset, now_ms.saturating_sub(clock::as_ms(at.elapsed())))
    });
    if let Err(violation) = checked {
        history.report_violation(violation);
    }
}

/// Creates a topic as soon as the brokers are registered, unless it exists.
pub(crate) async fn create_topic(metadata: &MetadataClient, name: &str) {
    let mut request = CreateTopicRequest {
        topic_name: name.to_owned(),
        num_partitions: Some(PARTITIONS.into()),
        replication_factor: Some(REPLICAS.into()),
        ..CreateTopicRequest::default()
    };
    request.configs.insert("min.insync.replicas".to_owned(), MIN_INSYNC_REPLICAS.to_string());
    create(metadata, &request).await;
}

/// Like [`create_topic`], with any settings.
pub(crate) async fn create(metadata: &MetadataClient, request: &CreateTopicRequest) {
    let name = &request.topic_name;
    while let Err(error) = metadata.call(&api::create_topic(request)).await {
        if error.code() == Some(ErrorCode::TopicAlreadyExists) {
            return;
        }
        tracing::debug!("topic {name} cannot be created yet: {error}");
        sleep(RETRY_PAUSE).await;
    }
}
