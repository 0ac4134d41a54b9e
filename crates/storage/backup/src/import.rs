//! Imports record batches into a read-only topic, preserving their offsets.

use std::time::Duration;

use bytes::Bytes;
use common::{BackOff, LeaderEpoch, Offset, PartitionId, TopicId};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::{
    ErrorCode,
    backups::{ImportQuery, ImportResponse},
};
use metadata_client::{CallError, api};
use record_batch::BatchRun;
use tokio::time::{Instant, sleep};

use crate::{BackupError, controllers::Controllers, copy::name_of};

/// The target size of a request. A single batch can exceed it.
const REQUEST_BYTES: usize = 8 << 20;

/// How long to retry while a partition has no leader.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// The back-off between attempts. Brokers learn of a new topic or leader epoch within milliseconds.
pub const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(10), Duration::from_millis(200));

/// The request timeout. The broker may wait up to 20 s for its followers.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The number of partitions whose leaders are polled concurrently.
const CONCURRENT_POLLS: usize = 16;

/// Consecutive batches for one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportBatches {
    /// The offset after the last record.
    pub end: Offset,
    pub first_epoch: LeaderEpoch,
    pub last_epoch: LeaderEpoch,
    pub records: Bytes,
}

impl ImportBatches {
    /// Splits batches into requests.
    pub fn divide(batches: &Bytes) -> Vec<Self> {
        let request = |BatchRun { bytes, end, first_epoch, last_epoch }| Self {
            end,
            first_epoch,
            last_epoch,
            records: batches.slice(bytes),
        };
        BatchRun::split(batches, REQUEST_BYTES).into_iter().map(request).collect()
    }
}

/// A partition that receives batches.
#[derive(Debug, Clone)]
pub struct ImportTarget {
    controllers: Controllers,
    topic: String,
    /// The id in the first response. Later requests depend on the offsets of that topic.
    topic_id: Option<TopicId>,
    partition: PartitionId,
    /// The leader's URL, cached until a request fails.
    leader: Option<String>,
}

impl ImportTarget {
    /// Creates a target. The leader is looked up on the first request.
    pub fn new(controllers: &Controllers, topic: &str, partition: PartitionId) -> Self {
        Self {
            controllers: controllers.clone(),
            topic: topic.to_owned(),
            topic_id: None,
            partition,
            leader: None,
        }
    }

    /// Returns the end of the log, and the leader epoch of the last record.
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send).
    pub async fn log_end(&mut self) -> Result<ImportResponse, CallError> {
        self.send(&ImportQuery::default(), &Bytes::new()).await
    }

    /// Sends a request to the partition leader, retrying during leader changes.
    ///
    /// # Errors
    /// Returns an error if the broker refuses the records, or if no leader accepts them in time.
    pub async fn send(&mut self, query: &ImportQuery, records: &Bytes) -> Result<ImportResponse, CallError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let mut failures = 0;
        loop {
            match self.send_once(query, records).await {
                Ok(response) => return Ok(response),
                Err(error) if is_temporary(&error) && Instant::now() < deadline => {
                    self.leader = None;
                    failures += 1;
                    sleep(BACK_OFF.pause(failures)).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Polls the leader until it refuses imports, which means that it accepts produced records.
    async fn wait_until_writable(mut self) -> Result<(), BackupError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let mut attempts = 0;
        loop {
            let reason = match self.send_once(&ImportQuery::default(), &Bytes::new()).await {
                Ok(_) => "its leader has not received the change".to_owned(),
                Err(CallError::Problem(problem)) if problem.code == ErrorCode::ReadOnlyTopic => return Ok(()),
                Err(error) if is_temporary(&error) => error.to_string(),
                Err(error) => return Err(error.into()),
            };
            if Instant::now() >= deadline {
                let name = name_of(&self.topic, self.partition);
                return Err(BackupError::Request(format!("{name} is not writable yet: {reason}")));
            }
            self.leader = None;
            attempts += 1;
            sleep(BACK_OFF.pause(attempts)).await;
        }
    }

    async fn send_once(&mut self, query: &ImportQuery, records: &Bytes) -> Result<ImportResponse, CallError> {
        let Controllers { metadata, http } = &self.controllers;
        let url = match &self.leader {
            Some(url) => url.clone(),
            None => metadata.call(&api::partition_leader(&self.topic, self.partition)).await?.url,
        };
        let query = &ImportQuery { topic_id: self.topic_id, ..query.clone() };
        let call = api::import_records(&self.topic, self.partition, query, records.clone());
        let response = call.send_within(http, &url, REQUEST_TIMEOUT).await?;
        self.leader = Some(url);
        self.topic_id = Some(response.topic_id);
        Ok(response)
    }
}

/// Waits until the leaders of all partitions know that a topic is no longer read-only. Producers do
/// not retry a write that a read-only partition has refused.
///
/// # Errors
/// Returns an error if a leader does not confirm this in time.
pub async fn wait_until_writable(
    controllers: &Controllers,
    topic: &str,
    partitions: usize,
) -> Result<(), BackupError> {
    let targets = (0..).take(partitions).map(|id| ImportTarget::new(controllers, topic, PartitionId(id)));
    let polls = stream::iter(targets).map(ImportTarget::wait_until_writable);
    polls.buffer_unordered(CONCURRENT_POLLS).try_collect::<Vec<()>>().await?;
    Ok(())
}

/// Whether the same request may succeed later. Retrying is safe because duplicates are skipped.
pub fn is_temporary(error: &CallError) -> bool {
    match error {
        CallError::Problem(problem) => problem.status >= 500 || problem.code == ErrorCode::ReadOnlyTopic,
        CallError::NoResponse(_)
        | CallError::NoLeader(_)
        | CallError::NotController { .. }
        | CallError::OutcomeUnknown { .. } => true,
        CallError::InvalidResponse { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use record_batch::BatchBuilder;

    use super::*;

    fn batch(offset: i64, epoch: i32, size: usize) -> Vec<u8> {
        let mut builder = BatchBuilder::default().leader_epoch(LeaderEpoch(epoch));
        builder.record(0, None, Some(&vec![7_u8; size])).build(Offset(offset)).unwrap()
    }

    #[test]
    fn batches_are_divided_without_changes() {
        assert!(ImportBatches::divide(&Bytes::new()).is_empty());
        let stored =
            [batch(3, 0, 10), batch(5, 1, 10), batch(6, 1, REQUEST_BYTES), batch(7, 1, 10), batch(9, 2, 10)];
        let all: Bytes = stored.concat().into();
        let requests = ImportBatches::divide(&all);
        let found: Vec<_> = requests.iter().map(|it| (it.end.0, it.first_epoch.0, it.last_epoch.0)).collect();
        assert_eq!(found, [(6, 0, 1), (7, 1, 1), (10, 1, 2)]);
        let sent: Vec<u8> = requests.iter().flat_map(|request| request.records.to_vec()).collect();
        assert_eq!(sent, all);
    }
}
