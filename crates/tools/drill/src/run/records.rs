//! The part of a run that writes, reads and moves records.

use std::{collections::BTreeMap, time::Instant};

use common::{BrokerId, BrokerStatus, Offset, PartitionId};
use http_api::{
    CreateTopicRequest, ErrorCode, TopicInfo,
    reassignments::{ReassignRequest, ReassignmentRequest},
};
use kafka_client::Address;
use local_cluster::{Observer, wait_for};
use metadata_client::api;

use super::{DEADLINE, DrillRun, Observations};
use crate::{
    client::{connect, patient_client},
    error::DrillError,
    records::{
        failover::{Failover, Outage},
        history::{HistoryMark, PartitionVerdict},
        workload::{RecordLoad, RecordWorkload},
    },
    topics::{self, log_ends},
};

/// Number of partitions in the workload topic, which the record workload writes to and reads from.
const PARTITIONS: usize = 6;

/// Replicas of each partition, if there are enough brokers.
const REPLICAS: usize = 3;

/// Creates a topic and starts the workload on it. Returns `None` if the cluster has no brokers.
pub(super) async fn start(
    observer: &Observer,
    brokers: &[BrokerId],
    load: RecordLoad,
) -> Result<Option<RecordWorkload>, DrillError> {
    if brokers.is_empty() {
        return Ok(None);
    }
    let bootstrap = kafka_addresses(observer).await?;
    let name = format!("drill-records-{}", uuid::Uuid::new_v4().simple());
    create_topic(observer, brokers.len(), &name).await?;
    let records = RecordWorkload::start(bootstrap, name, PARTITIONS, load);
    if !records.wait_for_progress(DEADLINE).await {
        return Err(DrillError::failed("no record was acknowledged and read before the first fault"));
    }
    Ok(Some(records))
}

/// Creates a topic with as many partitions as the workload topic.
pub async fn create_topic(observer: &Observer, brokers: usize, name: &str) -> Result<(), DrillError> {
    let replicas = brokers.min(REPLICAS);
    let mut create = CreateTopicRequest {
        topic_name: name.to_owned(),
        num_partitions: i64::try_from(PARTITIONS).ok(),
        replication_factor: i64::try_from(replicas).ok(),
        ..CreateTopicRequest::default()
    };
    let min_isr = replicas.min(2).to_string();
    create.configs.insert("min.insync.replicas".to_owned(), min_isr);
    patient_client(observer).call(&api::create_topic(&create)).await?;
    Ok(())
}

/// The Kafka addresses of all brokers.
pub async fn kafka_addresses(observer: &Observer) -> Result<Vec<Address>, DrillError> {
    let brokers = patient_client(observer).call(&api::brokers()).await?.into_iter();
    let addresses: Vec<Address> =
        brokers.flat_map(|broker| broker.kafka_addresses()).map(Address::from).collect();
    if addresses.is_empty() {
        return Err(DrillError::usage("this drill writes records, but no broker has a Kafka port"));
    }
    Ok(addresses)
}

/// Checks that records are still written and read, then accounts for each record.
pub(super) async fn finish(
    observer: &Observer,
    records: RecordWorkload,
    observations: &mut Observations,
    is_passed: bool,
) -> Result<(), DrillError> {
    let resumed = records.wait_for_progress(DEADLINE).await;
    observations.check(
        "records are written and read in every partition after the last fault",
        resumed,
        || format!("not within {} s", DEADLINE.as_secs()),
    );
    let topic = records.topic().to_owned();
    let (history, verdicts) = records.stop(DEADLINE).await;
    if let Some(outage) = observations.outage.take() {
        observations.failover = Some(Failover::new(&outage, &history.sent));
    }
    observations.record_history = Some(history);
    let verdicts = verdicts?;
    let is_passed = is_passed && verdicts.values().all(PartitionVerdict::is_pass);
    for (partition, verdict) in verdicts {
        observations.records.entry(partition).or_default().merge(verdict);
    }
    if is_passed {
        topics::delete(&patient_client(observer), &topic).await?;
    }
    Ok(())
}

impl DrillRun<'_> {
    pub(crate) fn record_workload(&self) -> Result<&RecordWorkload, DrillError> {
        self.records.as_ref().ok_or_else(|| DrillError::usage("this drill needs brokers"))
    }

    /// The workload topic, as the controller describes it.
    pub async fn record_topic(&self) -> Result<TopicInfo, DrillError> {
        let records = self.record_workload()?;
        Ok(patient_client(&self.observer).call(&api::topic(records.topic())).await?)
    }

    /// All partitions of the workload topic.
    pub fn record_partitions(&self) -> Vec<PartitionId> {
        self.records.as_ref().map(RecordWorkload::partitions).unwrap_or_default()
    }

    /// The current end offset of each partition in the workload topic.
    pub async fn record_ends(&self) -> Result<BTreeMap<PartitionId, Offset>, DrillError> {
        let client = connect(&kafka_addresses(&self.observer).await?);
        let ends = log_ends(&client, self.record_workload()?.topic(), &self.record_partitions()).await?;
        Ok(ends.into_iter().map(|(partition, end)| (partition.partition, end)).collect())
    }

    /// Stops the producers and the consumer before the end of the run, and checks all records. The
    /// topic remains.
    pub async fn stop_records(&mut self) -> Result<(), DrillError> {
        let records = self.records.take().ok_or_else(|| DrillError::usage("this drill needs brokers"))?;
        finish(&self.observer, records, self.observations, false).await
    }

    /// Measures the time from `fault` until new records are acknowledged and read in each of these
    /// partitions. Call this once the fault is in effect.
    pub async fn measure_record_outage(
        &mut self,
        fault: Instant,
        partitions: &[PartitionId],
    ) -> Result<(), DrillError> {
        let since = self.mark_records()?;
        if self.shows_outages
            && let Some(records) = &mut self.records
        {
            records.show_outage(fault.into(), partitions.to_vec(), since.clone());
        }
        let (written, read) = self.wait_for_records(&since, partitions).await?;
        self.add_timing("producers' outage", written.duration_since(fault));
        self.add_timing("consumer's outage", read.duration_since(fault));
        let partitions = partitions.to_vec();
        self.observations.outage = Some(Outage { fault: fault.into(), end: written.into(), partitions });
        Ok(())
    }

    /// Marks the current position in the record history.
    pub fn mark_records(&self) -> Result<HistoryMark, DrillError> {
        Ok(self.record_workload()?.history().mark())
    }

    /// Waits until records that were sent after the mark are acknowledged and read in each of these
    /// partitions. Returns the acknowledgement time and the read time.
    pub async fn wait_for_records(
        &self,
        since: &HistoryMark,
        partitions: &[PartitionId],
    ) -> Result<(Instant, Instant), DrillError> {
        let records = self.record_workload()?;
        let written = records.wait(DEADLINE, |history| history.all_acknowledged(partitions, since)).await;
        let read = records.wait(DEADLINE, |history| history.all_consumed(partitions, since)).await;
        let late = |what| {
            DrillError::failed(format!(
                "no record was {what} within {} s after the fault",
                DEADLINE.as_secs()
            ))
        };
        let written = written.ok_or_else(|| late("acknowledged"))?;
        Ok((written.into_std(), read.ok_or_else(|| late("read"))?.into_std()))
    }

    /// Starts to move every partition of the workload topic to random ONLINE brokers.
    pub async fn move_records(&self, random: &mut fastrand::Rng) -> Result<(), DrillError> {
        let topic = self.record_topic().await?;
        let brokers = patient_client(&self.observer).call(&api::brokers()).await?.into_iter();
        let online = brokers.filter(|broker| broker.status == BrokerStatus::Online);
        let online: Vec<BrokerId> = online.map(|broker| broker.broker_id).collect();
        let reassignments = topic.partitions.iter().map(|partition| ReassignmentRequest {
            topic_name: topic.topic_name.clone(),
            topic_id: None,
            partition: partition.id,
            replicas: Some(random.choose_multiple(&online, REPLICAS).into_iter().copied().collect()),
        });
        let request = ReassignRequest { reassignments: reassignments.collect(), dry_run: false };
        let response = patient_client(&self.observer).call(&api::reassign_partitions(&request)).await?;
        let problems = response.results.into_iter().filter_map(|result| result.problem);
        // A broker may have become OFFLINE in the meantime. The affected partition then stays where
        // it is.
        match problems.into_iter().find(|problem| problem.code != ErrorCode::InvalidAssignment) {
            Some(problem) => Err(DrillError::failed(problem)),
            None => Ok(()),
        }
    }

    /// Waits until all replicas of the workload topic are in sync.
    pub async fn wait_until_in_sync(&self) -> Result<(), DrillError> {
        if self.records.is_none() {
            return Ok(());
        }
        let brokers = self.cluster.brokers()?.len();
        let wait = wait_for("all replicas are in sync", DEADLINE, async || {
            let topic = self.record_topic().await.map_err(|error| error.to_string())?;
            let behind: Vec<_> = topic
                .partitions
                .iter()
                .filter(|partition| partition.isr.len() != REPLICAS.min(brokers))
                .collect();
            if behind.is_empty() { Ok(()) } else { Err(format!("{behind:?}")) }
        });
        let Err(error) = wait.await else { return Ok(()) };
        let brokers = patient_client(&self.observer).call(&api::brokers()).await.unwrap_or_default();
        let demoted = brokers.iter().filter_map(|it| {
            Some(format!("broker {} is demoted ({}); ", it.broker_id, it.demotion.as_ref()?.evidence))
        });
        Err(DrillError::failed(format!("{}{error}", demoted.collect::<String>())))
    }
}
