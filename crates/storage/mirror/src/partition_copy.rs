//! The steps that copy one partition: finding the position, and importing batches.

use std::{sync::Arc, time::Duration};

use backup::{
    Controllers,
    gaps::abort_transactions,
    import::{ImportBatches, ImportTarget},
};
use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use http_api::{ErrorCode, backups::ImportQuery, topics::RaiseLeaderEpochsRequest};
use kafka_client::{Cluster, ClusterError, OffsetSpec, TopicPartition};
use metadata_client::{CallError, MetadataClient, api};
use record_batch::Batch;
use tokio::time::sleep;
use uuid::Uuid;

use crate::{
    definition::MirroredTopic,
    missed_markers,
    origin::{OWN_RECORDS, has_own_records},
    store::MirrorStore,
};

/// How far the local leader epochs are raised above the source's, so that a
/// few elections at the source cause no change here.
const EPOCH_RESERVE: i32 = 100;

/// Where the records of a partition go, and what is known about the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PartitionPlan {
    /// The name of the topic in this cluster.
    pub(crate) topic: String,
    /// The topic id at the source.
    pub(crate) source_id: Uuid,
    /// The log start offset at the source, if it is known and the copy follows it.
    pub(crate) log_start: Option<Offset>,
    /// The leader epoch in this cluster.
    pub(crate) leader_epoch: LeaderEpoch,
}

/// The reason why a partition cannot be copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CopyError {
    /// A broker does not respond, or a partition has no leader.
    Temporary(String),
    /// The error requires operator intervention.
    Permanent(String),
}

impl From<ClusterError> for CopyError {
    fn from(error: ClusterError) -> Self {
        Self::Temporary(error.to_string())
    }
}

impl From<CallError> for CopyError {
    fn from(error: CallError) -> Self {
        match error.code() {
            Some(ErrorCode::InvalidRecord | ErrorCode::InvalidRequest) => Self::Permanent(error.to_string()),
            _ => Self::Temporary(error.to_string()),
        }
    }
}

/// The clients of both clusters.
#[derive(Debug, Clone)]
pub(crate) struct CopyClients {
    pub(crate) mirror: Arc<str>,
    pub(crate) source: Cluster,
    pub(crate) target: Cluster,
    pub(crate) controllers: Controllers,
}

/// The position from which to resume copying a partition.
#[derive(Debug)]
pub(crate) struct Located {
    pub(crate) target: ImportTarget,
    /// The local log end offset.
    pub(crate) end: Offset,
    /// The leader epoch of the last record in this cluster.
    pub(crate) last_epoch: Option<LeaderEpoch>,
    /// The first offset to fetch. The source lacks the records between `end` and this one.
    pub(crate) position: Offset,
}

/// After a pause, finds the position to resume from. Checks that the source still has the records
/// that were copied earlier.
pub(crate) async fn locate(
    clients: CopyClients,
    partition: TopicPartition,
    plan: PartitionPlan,
    pause: Duration,
) -> Result<Located, CopyError> {
    sleep(pause).await;
    let source = &clients.source;
    let mut target = ImportTarget::new(&clients.controllers, &plan.topic, partition.partition);
    let log = target.log_end().await?;
    let end = log.log_end;
    let found = source.look_up(&partition.topic).await?;
    if found.id != plan.source_id {
        return Err(CopyError::Permanent(crate::definition::REPLACED_TOPIC.to_owned()));
    }
    if has_own_records(&found, partition.partition, log.leader_epoch) {
        // A broker of the source can also have outdated metadata.
        return Err(CopyError::Temporary(OWN_RECORDS.to_owned()));
    }
    let start = offset(source, &partition, OffsetSpec::Earliest).await?;
    if end > Offset(0) {
        let latest = offset(source, &partition, OffsetSpec::Latest).await?;
        if end > latest {
            // A new leader at the source may not know yet which records are committed.
            let reason = format!("the mirror ends at offset {end}, but the source ends at {latest}");
            return Err(CopyError::Temporary(diverged(&reason)));
        }
        check_epoch(source, &partition, log.leader_epoch, end).await?;
    }
    Ok(Located { target, end, last_epoch: log.leader_epoch, position: start.max(end) })
}

pub(crate) async fn offset(
    source: &Cluster,
    partition: &TopicPartition,
    spec: OffsetSpec,
) -> Result<Offset, CopyError> {
    let found = source.offsets([(partition.clone(), spec)]).await?;
    let offset = found.into_values().flatten().next();
    offset.ok_or_else(|| CopyError::Temporary("the source does not report its offsets".to_owned()))
}

/// Checks that the source has all records of `epoch` up to `end`. After an unclean election, the
/// source may have different records at the same offsets.
pub(crate) async fn check_epoch(
    source: &Cluster,
    partition: &TopicPartition,
    epoch: Option<LeaderEpoch>,
    end: Offset,
) -> Result<(), CopyError> {
    let Some(epoch) = epoch.filter(|epoch| epoch.0 >= 0) else { return Ok(()) };
    let Some(epoch_end) = source.end_of_epoch(partition, epoch).await? else {
        if offset(source, partition, OffsetSpec::Earliest).await? >= end {
            // The source has deleted all records of the epoch, so there is nothing to compare.
            return Ok(());
        }
        let reason = format!("the source does not know leader epoch {epoch}");
        return Err(CopyError::Permanent(diverged(&reason)));
    };
    if epoch_end >= end {
        return Ok(());
    }
    let reason = format!("leader epoch {epoch} ends at offset {epoch_end} at the source");
    let reason = format!("{reason}, but the mirror has records up to {end}");
    Err(CopyError::Permanent(diverged(&reason)))
}

fn diverged(reason: &str) -> String {
    let advice = "save the records that you need, then delete the topic here to copy it again";
    format!("the source has lost records that the mirror has: {reason}; {advice}")
}

/// A request to import batches.
#[derive(Debug)]
pub(crate) struct PartitionImport {
    pub(crate) clients: CopyClients,
    pub(crate) partition: TopicPartition,
    pub(crate) topic: String,
    pub(crate) target: ImportTarget,
    /// The local log end offset.
    pub(crate) end: Offset,
    pub(crate) last_epoch: Option<LeaderEpoch>,
    /// The leader epoch in this cluster.
    pub(crate) leader_epoch: LeaderEpoch,
    /// The batches to import, or `None` to advance only the log start offset.
    pub(crate) batches: Option<ImportBatches>,
    /// The new log start offset.
    pub(crate) start: Option<Offset>,
}

/// The state of the local log after an import.
#[derive(Debug)]
pub(crate) struct Imported {
    pub(crate) target: ImportTarget,
    pub(crate) end: Offset,
    pub(crate) last_epoch: Option<LeaderEpoch>,
    /// The leader epoch in this cluster.
    pub(crate) leader_epoch: LeaderEpoch,
}

impl PartitionImport {
    /// Requests a comparison of the keys. This precedes the import, so that a crash cannot lose it.
    async fn mark_unverified(&self, end: Offset) -> Result<(), CopyError> {
        let CopyClients { mirror, source, controllers, .. } = &self.clients;
        // With the end of the source, one write and one comparison cover the whole backlog.
        let latest = offset(source, &self.partition, OffsetSpec::Latest).await?;
        let mark = |state: &mut MirroredTopic| {
            let marked = state.unverified.entry(self.partition.partition).or_default();
            if *marked < end {
                *marked = latest.max(end);
            }
        };
        let store = MirrorStore::new(controllers.metadata.clone());
        let marked = store.update_topic(mirror, &self.partition.topic, mark).await;
        marked.map(drop).map_err(|error| CopyError::Temporary(error.to_string()))
    }

    async fn add_missed_markers(&self, records: Bytes) -> Result<Bytes, CopyError> {
        let CopyClients { source, target, .. } = &self.clients;
        let here = TopicPartition::new(self.topic.clone(), self.partition.partition);
        let mut removed = Vec::new();
        for open in target.open_transactions([here]).await? {
            if !missed_markers::has_records(source, &self.partition, &open, self.end).await? {
                removed.push(open);
            }
        }
        if removed.is_empty() {
            return Ok(records);
        }
        tracing::warn!(
            event = "mirror.transactions_aborted", topic = %self.topic, partition = %self.partition.partition,
            "the source no longer has the records of {} before offset {}; the copy treats them as aborted",
            common::text::count(removed.len(), "transaction"), self.end,
        );
        abort_transactions(removed, self.end, &records)
            .map_err(|reason| CopyError::Permanent(diverged(&reason)))
    }

    /// Sends the request.
    pub(crate) async fn run(mut self) -> Result<Imported, CopyError> {
        let mut records = Bytes::new();
        let mut expected = self.end;
        if let Some(mut batches) = self.batches.take() {
            if self.last_epoch.is_some_and(|last| batches.first_epoch > last) {
                check_epoch(&self.clients.source, &self.partition, self.last_epoch, self.end).await?;
            }
            if batches.last_epoch > self.leader_epoch {
                let metadata = &self.clients.controllers.metadata;
                self.leader_epoch = raise_epochs(metadata, &self.topic, batches.last_epoch).await?;
            }
            // The first response cannot lack the tombstone of an earlier record.
            if self.end > Offset(0) && Batch::has_gaps(self.end, &batches.records) {
                self.mark_unverified(batches.end).await?;
                batches.records = self.add_missed_markers(batches.records).await?;
            }
            (records, expected) = (batches.records, batches.end);
        }
        let query = ImportQuery { end: self.end, start: self.start, ..ImportQuery::default() };
        let log = self.target.send(&query, &records).await?;
        if log.log_end != expected {
            // Either a new leader lacks some records, or another process has imported them.
            let reason = format!("the log ends at offset {} instead of {expected}", log.log_end);
            return Err(CopyError::Temporary(reason));
        }
        let Self { target, leader_epoch, .. } = self;
        Ok(Imported { target, end: log.log_end, last_epoch: log.leader_epoch, leader_epoch })
    }
}

/// Raises the leader epochs of a topic above `epoch`. Clients ignore a leader whose epoch is lower
/// than one they have already seen. Returns the new epoch.
pub(crate) async fn raise_epochs(
    metadata: &MetadataClient,
    topic: &str,
    epoch: LeaderEpoch,
) -> Result<LeaderEpoch, CallError> {
    let leader_epoch = LeaderEpoch(epoch.0.max(0).saturating_add(EPOCH_RESERVE));
    let request = RaiseLeaderEpochsRequest { topic_name: topic.to_owned(), leader_epoch };
    metadata.call(&api::raise_leader_epochs(&request)).await?;
    Ok(leader_epoch)
}
