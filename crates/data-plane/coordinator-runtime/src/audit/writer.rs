//! [`AuditWriter`]: appends entries and changes while this broker leads the audit log.

use std::{convert::Infallible, pin::pin, sync::Arc, time::Duration};

use common::{
    BackOff, BrokerId, ClusterMember, LeaderEpoch, MetadataVersion, Offset, PartitionId,
    topic_name::AUDIT_TOPIC,
};
use http_api::{HistoryEntry, audit::AuditEntry};
use metadata_cache::{controller_handle::ControllerHandle, image::SharedImage};
use metadata_client::MetadataClient;
use record_batch::{BatchBuilder, BuildError};
use replica_manager::{LeaderLog, Partition, PartitionError, Partitions};
use runtime::{StopSignal, clock};
use serde_json::Value;
use thiserror::Error;
use tokio::{sync::mpsc, time::MissedTickBehavior};

use super::{
    changes::ChangeHistory,
    log::{AppendRequest, AuditLog},
    position::{key_of, last_version},
    topic::{AuditTopic, RETENTION},
};
use crate::topic_creator::TopicCreator;

/// How often the writer polls for new changes.
const CHANGES_INTERVAL: Duration = Duration::from_secs(1);

/// The back-off after failures, for example while too few replicas are in sync.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(200), Duration::from_secs(10));

/// The reason why the writer must restart.
#[derive(Debug, Error)]
enum WriteError {
    /// The partition does not accept the batch, or this broker no longer leads it.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// The batch is too large.
    #[error(transparent)]
    Build(#[from] BuildError),
}

/// Writes the audit log while this broker leads it.
#[derive(Debug)]
pub struct AuditWriter {
    topic: AuditTopic,
    history: ChangeHistory,
    partitions: Partitions,
    requests: mpsc::Receiver<AppendRequest>,
    /// The name of this broker.
    process: String,
}

/// How far the metadata changes have been copied to the log.
#[derive(Debug, Clone, Copy)]
struct Progress {
    /// All changes up to this version are in the log.
    version: MetadataVersion,
    /// No further changes exist up to this version.
    checked: MetadataVersion,
    /// An empty log starts with the first change since this time, because earlier ones are beyond
    /// its retention.
    since_ms: u64,
}

impl Progress {
    /// Returns the changes that belong in the log. After the first one, all changes do, so that a
    /// wrong clock leaves no gap.
    fn select<'a>(&mut self, changes: &'a [HistoryEntry]) -> &'a [HistoryEntry] {
        let Some(first) = changes.iter().position(|change| change.time >= self.since_ms) else { return &[] };
        self.since_ms = 0;
        changes.get(first..).unwrap_or_default()
    }
}

impl AuditWriter {
    /// Creates the writer and the log to which it writes. `nodes` are the URLs of the metadata
    /// nodes, and `configured_brokers` is the number of brokers in `services.json`.
    pub fn new(
        broker_id: BrokerId,
        configured_brokers: usize,
        nodes: Vec<String>,
        image: SharedImage,
        link: ControllerHandle,
        metadata: MetadataClient,
        partitions: Partitions,
    ) -> (AuditLog, Self) {
        let (log, requests) = AuditLog::new();
        let history = ChangeHistory { http: metadata.http().clone(), nodes };
        let creator = TopicCreator { broker_id, link, metadata };
        let topic = AuditTopic { creator, configured_brokers, image };
        let process = ClusterMember::Broker(broker_id).to_string();
        (log, Self { topic, history, partitions, requests, process })
    }

    /// Runs until the broker stops.
    pub async fn run(mut self, stop: StopSignal) {
        let _ = stop.or(self.write()).await;
    }

    async fn write(&mut self) -> Infallible {
        self.topic.ensure().await;
        let mut failures = 0;
        loop {
            let (partition, epoch) = self.lead().await;
            let started = tokio::time::Instant::now();
            let Err(error) = self.serve(&partition, epoch).await;
            if is_leader_change(&error) {
                tracing::debug!(event = "audit.not_leader", "another broker leads the audit log");
            } else {
                tracing::warn!(event = "audit.not_written", "cannot write the audit log; retrying: {error}");
            }
            failures = if started.elapsed() > BACK_OFF.pause(u32::MAX) { 1 } else { failures + 1 };
            tokio::time::sleep(BACK_OFF.pause(failures)).await;
        }
    }

    /// Waits until this broker leads the audit log. Meanwhile, refuses all requests.
    async fn lead(&mut self) -> (Arc<Partition>, LeaderEpoch) {
        let partitions = self.partitions.clone();
        let mut led = pin!(partitions.wait_for_internal(|| {
            let partition = partitions.get(AUDIT_TOPIC, PartitionId(0))?;
            let (epoch, leads) = partition.leader_epoch()?;
            leads.then_some((partition, epoch))
        }));
        loop {
            tokio::select! {
                led = led.as_mut() => return led,
                Some(refused) = self.requests.recv() => drop(refused),
            }
        }
    }

    /// Appends entries and changes until this broker no longer leads the log.
    async fn serve(
        &mut self,
        partition: &Arc<Partition>,
        epoch: LeaderEpoch,
    ) -> Result<Infallible, WriteError> {
        let version = last_version(partition, epoch).await?;
        let retention_ms = clock::as_ms(RETENTION);
        let mut progress = Progress {
            version: version.unwrap_or_default(),
            checked: MetadataVersion::default(),
            since_ms: if version.is_some() { 0 } else { clock::unix_ms().saturating_sub(retention_ms) },
        };
        let mut interval = tokio::time::interval(CHANGES_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                Some(AppendRequest { entries, written }) = self.requests.recv() => {
                    // If the sender has timed out, it will resend the entries, so they are not
                    // written here.
                    if !written.is_closed() {
                        let entries: Vec<Value> = entries.iter().map(AuditEntry::to_ocsf).collect();
                        append(partition, epoch, &entries, progress.version).await?;
                        let _ = written.send(());
                    }
                }
                _ = interval.tick() => {
                    LeaderLog::new(partition, epoch).check_append()?;
                    self.copy_changes(partition, epoch, &mut progress).await?;
                }
            }
        }
    }

    /// Copies all changes that are missing from the log.
    async fn copy_changes(
        &self,
        partition: &Arc<Partition>,
        epoch: LeaderEpoch,
        progress: &mut Progress,
    ) -> Result<(), WriteError> {
        loop {
            let newest = self.topic.image.version();
            if newest <= progress.checked.max(progress.version) {
                return Ok(());
            }
            let Some(changes) = self.history.after(progress.version).await else { return Ok(()) };
            let Some(last) = changes.last().map(|change| change.version) else {
                progress.checked = newest;
                return Ok(());
            };
            let recent = progress.select(&changes).iter();
            let entries: Vec<Value> = recent.map(|change| change_event(change, &self.process)).collect();
            append(partition, epoch, &entries, last).await?;
            progress.version = last;
        }
    }
}

/// Converts a change to OCSF, and adds its sentence for people.
fn change_event(change: &HistoryEntry, process: &str) -> Value {
    let mut event = AuditEntry::of_change(change, process).to_ocsf();
    if let Some(fields) = event.get_mut("unmapped").and_then(Value::as_object_mut) {
        fields.insert("summary".to_owned(), explain::history::describe(change).line().into());
    }
    event
}

/// Whether the writer failed because another broker took over as leader.
fn is_leader_change(error: &WriteError) -> bool {
    matches!(error, WriteError::Partition(PartitionError::NotLeader | PartitionError::Unknown))
}

/// Appends entries, and waits until they are committed. The log then contains all changes up to
/// `version`.
async fn append(
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
    entries: &[Value],
    version: MetadataVersion,
) -> Result<(), WriteError> {
    if entries.is_empty() {
        return Ok(());
    }
    let now_ms = partition.services().wall_clock().now().ms;
    let key = key_of(version);
    let mut batch = BatchBuilder::default();
    for entry in entries {
        batch.record(now_ms, Some(key.as_bytes()), Some(entry.to_string().as_bytes()));
    }
    let produced = LeaderLog::new(partition, epoch).append(batch.build(Offset(0))?.into(), None)?;
    if let Some(ack) = produced.ack {
        // If no result arrives, the replica was removed.
        ack.await.unwrap_or(Err(PartitionError::Unknown))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_before_the_first_recent_one_are_omitted() {
        let change = |time: &u64| HistoryEntry {
            version: MetadataVersion(1),
            time: *time,
            author: String::new(),
            request_id: None,
            kind: String::new(),
            subject: String::new(),
            before: Default::default(),
            after: Default::default(),
        };
        let mut progress =
            Progress { version: MetadataVersion(0), checked: MetadataVersion(0), since_ms: 100 };
        let mut select = |times: &[u64]| {
            let changes: Vec<HistoryEntry> = times.iter().map(change).collect();
            progress.select(&changes).iter().map(|change| change.time).collect::<Vec<_>>()
        };
        assert_eq!(select(&[10, 20]), [0; 0]);
        assert_eq!(select(&[30, 100, 40]), [100, 40]);
        assert_eq!(select(&[50, 110]), [50, 110]);
    }
}
