//! Finds offsets and deletes records.

use std::{sync::Arc, time::Duration};

use commit_log::{ProducerState, TimestampMatch, TimestampQuery, TimestampSpec};
use common::{LeaderEpoch, Offset};
use metadata_core::StoredLog;
use record_batch::ProducerId;
use replica::{EpochEnd, Isolation, Replica};
use tokio::time::timeout;

use super::fetch::slow_storage;
use crate::{
    durability::{flush::Flush, log_start::LogStartChange},
    partition::{
        Partition, PartitionError, PartitionName,
        decompression::{Decompression, DecompressionJob},
        state::{LogView, Running},
    },
};

/// Memory for a search by timestamp, in bytes. It reads up to 1 MiB of batches and decompresses
/// them in a window.
const SEARCH_MEMORY_BYTES: usize = 16 << 20;

/// How long [`Partition::find_copied`] searches. Kafka's clients wait longer for a response.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);

/// Selects an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The offset of the next record that a consumer would see.
    Latest,
    /// The offset of the first record.
    Earliest,
    /// The offset of the first record on the leader's disk.
    EarliestLocal,
    /// The offset of the last record in object storage. -1 if there is none.
    LatestTiered,
    /// The offset of the first record that is not in object storage. -1 if the topic does not copy
    /// records to object storage.
    EarliestPendingUpload,
    /// The offset up to which the log is compacted.
    Compacted,
    /// The offset of the record with the largest timestamp.
    MaxTimestamp,
    /// The offset of the first record whose timestamp is at least this, in ms.
    Since(i64),
}

/// The result of an offset lookup, or a search that will produce it.
#[derive(Debug)]
pub enum OffsetLookup {
    /// The offset, with its leader epoch if that is known.
    Known(Offset, Option<LeaderEpoch>),
    /// The offset must be found by searching the log, which blocks.
    Search(TimestampQuery),
}

/// Size and lag of a replica, for DescribeLogDirs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogStats {
    pub size_bytes: u64,
    /// The number of committed records that a follower lacks, according to its own high watermark.
    pub lag: i64,
}

impl Partition {
    /// Looks up an offset on the leader (ListOffsets).
    pub fn offset(
        self: &Arc<Self>,
        spec: OffsetSpec,
        isolation: Isolation,
        leader_epoch: Option<LeaderEpoch>,
    ) -> Result<OffsetLookup, PartitionError> {
        let now = self.services.now();
        let mut state = self.lock();
        let tier = state.desired.tier();
        let is_start_unknown = state.awaits_tier_search(self);
        let running = state.running()?;
        running.replica.check_epoch(leader_epoch)?;
        let (log, leader) = running.serving_leader(&self.services.session, now)?;
        let spec = match spec {
            OffsetSpec::Earliest | OffsetSpec::Since(_) | OffsetSpec::MaxTimestamp if is_start_unknown => {
                return Err(PartitionError::OffsetNotAvailable);
            }
            OffsetSpec::Earliest => {
                let start = tier.log_start(log.log_start());
                return Ok(OffsetLookup::Known(start, log.epoch_at(start)));
            }
            OffsetSpec::EarliestLocal => {
                // Deleted records remain on disk briefly.
                let start = log.log_start().max(tier.log_start(log.log_start()));
                return Ok(OffsetLookup::Known(start, log.epoch_at(start)));
            }
            OffsetSpec::LatestTiered => {
                let last =
                    tier.copied().map(|it| OffsetLookup::Known(Offset(it.end.0 - 1), Some(it.end_epoch)));
                return Ok(last.unwrap_or(OffsetLookup::NONE));
            }
            OffsetSpec::EarliestPendingUpload if !tier.copies => return Ok(OffsetLookup::NONE),
            OffsetSpec::EarliestPendingUpload => {
                return Ok(OffsetLookup::Known(tier.copied_end(log.log_start()), None));
            }
            OffsetSpec::Compacted => return Ok(OffsetLookup::Known(log.compacted_for_replicas(), None)),
            OffsetSpec::Latest => {
                let latest = leader.latest_offset(isolation, &LogView(log))?;
                return Ok(OffsetLookup::Known(latest, Some(leader.leader_epoch())));
            }
            OffsetSpec::MaxTimestamp => TimestampSpec::Max,
            OffsetSpec::Since(timestamp_ms) => TimestampSpec::At(timestamp_ms),
        };
        // A search ends at the high watermark, too. A leader that does not know it yet returns an
        // error.
        let limit = leader.latest_offset(isolation, &LogView(log))?;
        Ok(OffsetLookup::Search(log.plan_timestamp(spec, limit)))
    }

    /// Finds the first record with this timestamp or a later one, including records in object
    /// storage. Returns `None` if all records are older.
    pub async fn find_since(
        self: &Arc<Self>,
        timestamp_ms: i64,
        isolation: Isolation,
        leader_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<FoundOffset>, PartitionError> {
        let lookup = self.offset(OffsetSpec::Since(timestamp_ms), isolation, leader_epoch)?;
        // Copied records are older than those on the disk.
        if let Some(found) = self.find_copied(timestamp_ms).await? {
            return Ok(Some(found));
        }
        let found = lookup.search(&self.services.decompression).await?;
        let start = self.offset(OffsetSpec::Earliest, isolation, leader_epoch)?;
        match (found, start) {
            // The record has been deleted but is still on disk. The client will retry.
            (Some(found), OffsetLookup::Known(start, _)) if found.offset < start => {
                Err(PartitionError::OffsetNotAvailable)
            }
            _ => Ok(found),
        }
    }

    /// Finds the first copied record with this timestamp or a later one. Records on this disk are
    /// not searched.
    pub async fn find_copied(&self, timestamp_ms: i64) -> Result<Option<FoundOffset>, PartitionError> {
        let (pointer, range) = {
            let mut state = self.lock();
            let tier = state.desired.tier();
            let local = state.running()?.log.log_start();
            let Some(pointer) = tier.copied() else { return Ok(None) };
            (pointer, tier.log_start(local)..local)
        };
        if range.is_empty() {
            return Ok(None);
        }
        let found = self.services.tier.require_reader()?.find_timestamp(
            self.name().in_tier(),
            &pointer,
            range,
            timestamp_ms,
        );
        let found = timeout(SEARCH_TIMEOUT, found).await.map_err(|_| slow_storage())?;
        let found = found.map_err(|error| PartitionError::Storage(error.to_string()))?;
        Ok(found.map(|found| FoundOffset {
            offset: found.offset,
            timestamp_ms: found.timestamp_ms,
            leader_epoch: Some(found.leader_epoch),
        }))
    }

    /// Looks up an offset in the log of this replica, whether or not it is the leader. Uncommitted
    /// records are included.
    pub fn offset_of_replica(
        &self,
        spec: OffsetSpec,
        leader_epoch: Option<LeaderEpoch>,
    ) -> Result<OffsetLookup, PartitionError> {
        let mut state = self.lock();
        let Running { log, replica, .. } = state.running()?;
        replica.check_epoch(leader_epoch)?;
        let start = log.log_start();
        let end = log.log_end();
        Ok(match spec {
            OffsetSpec::Earliest | OffsetSpec::EarliestLocal => {
                OffsetLookup::Known(start, log.epoch_at(start))
            }
            OffsetSpec::LatestTiered | OffsetSpec::EarliestPendingUpload => OffsetLookup::NONE,
            OffsetSpec::Compacted => OffsetLookup::Known(log.compacted_for_replicas().max(start), None),
            OffsetSpec::Latest => OffsetLookup::Known(end, Some(replica.leader_epoch())),
            OffsetSpec::MaxTimestamp => OffsetLookup::Search(log.plan_timestamp(TimestampSpec::Max, end)),
            OffsetSpec::Since(timestamp_ms) => {
                OffsetLookup::Search(log.plan_timestamp(TimestampSpec::At(timestamp_ms), end))
            }
        })
    }

    /// Returns the end offset of a leader epoch (OffsetForLeaderEpoch). `None` if this leader does
    /// not know the epoch.
    pub fn end_of_epoch(
        &self,
        requested: LeaderEpoch,
        leader_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<EpochEnd>, PartitionError> {
        let now = self.services.now();
        let mut state = self.lock();
        let running = state.running()?;
        running.replica.check_epoch(leader_epoch)?;
        let (log, leader) = running.serving_leader(&self.services.session, now)?;
        Ok(leader.end_of_epoch(requested, &LogView(log)))
    }

    /// Deletes the records below `before`, or all committed records if it is `None`
    /// (DeleteRecords). Returns the new start of the log, and the offset at which the log starts on
    /// all replicas that are online or can be elected. Followers apply the deletion with their next
    /// fetch. Blocks.
    pub fn delete_records(
        self: &Arc<Self>,
        before: Option<Offset>,
    ) -> Result<(Offset, Offset), PartitionError> {
        let now = self.services.now();
        let mut state = self.lock();
        if state.desired.config.deletion_protection {
            return Err(PartitionError::DeletionDisabled);
        }
        let policy = &state.desired.config.cleanup_policy;
        if policy.compact && !policy.delete {
            return Err(PartitionError::OnlyCompacted);
        }
        let tier = state.desired.tier().with_storage(self.services.tier.reader().is_some());
        let is_start_unknown = state.awaits_tier_search(self);
        let running = state.running()?;
        let (log, leader) = running.serving_leader(&self.services.session, now)?;
        let high_watermark = leader.high_watermark();
        let before = before.unwrap_or(high_watermark);
        let log_start = tier.log_start(log.log_start());
        if before > high_watermark || before < Offset(0) {
            return Err(PartitionError::OffsetOutOfRange {
                offset: before,
                range: log_start..high_watermark,
            });
        }
        if tier.is_used() && before > log_start {
            // The controllers store the start of a tiered log. The local log start does not move
            // until they have done so.
            self.services.tier.require_reader()?;
            leader.tier_start.requested = leader.tier_start.requested.max(Some(before));
            self.services.tier.requests.add(self);
            return Ok((before, log_start));
        }
        if is_start_unknown {
            return Ok((before, Offset(0)));
        }
        if before > log.durable().offset() {
            drop(state);
            Flush::sync_until(self, before)?;
            return self.delete_records(Some(before));
        }
        let job = log.plan_stored_log_start(before);
        if !matches!(job, Ok(None)) {
            drop(state);
            LogStartChange { partition: self, job }.run()?;
            state = self.lock();
        }
        let Running { log, replica: Replica::Leader(leader), .. } = state.running()? else {
            return Err(PartitionError::NotLeader);
        };
        let start = before.max(tier.log_start(log.log_start()));
        Ok((start, leader.low_watermark(&LogView(log)).min(start)))
    }

    /// Returns the producer states of the log, by producer id. A follower may lack the newest ones.
    pub fn producers(&self) -> Result<Vec<ProducerState>, PartitionError> {
        Ok(self.lock().running()?.log.producers())
    }

    /// Returns the state of one producer, or `None` if it is unknown.
    pub fn producer(&self, id: ProducerId) -> Result<Option<ProducerState>, PartitionError> {
        Ok(self.lock().running()?.log.producer(id))
    }

    /// Returns the replica's size and lag. `None` if the log is not open.
    pub fn log_stats(&self) -> Option<LogStats> {
        let mut state = self.lock();
        let Running { log, replica, .. } = state.running().ok()?;
        let lag = match replica {
            Replica::Leader(_) => 0,
            Replica::Follower(follower) => (follower.high_watermark() - log.log_end()).max(0),
        };
        Some(LogStats { size_bytes: log.size_bytes(), lag })
    }

    /// Returns the log's position, for metadata recovery. `None` if the log is not open.
    pub fn stored_log(&self) -> Option<StoredLog> {
        let mut state = self.lock();
        let Running { log, replica, completeness, .. } = state.running().ok()?;
        let leads_in = match replica {
            Replica::Leader(leader) => Some(leader.leader_epoch()),
            Replica::Follower(_) => None,
        };
        let PartitionName { topic, topic_id, partition } = self.name().clone();
        Some(StoredLog {
            topic_name: topic,
            topic_id,
            partition,
            last_epoch: log.latest_epoch(),
            log_start: log.log_start(),
            high_watermark: replica.high_watermark(),
            log_end: log.log_end(),
            leads_in,
            tier_start: None,
            inconsistent: !completeness.may_follow(),
        })
    }
}

impl OffsetLookup {
    /// No record matches.
    pub(crate) const NONE: Self = Self::Known(Offset(-1), None);

    /// Completes a lookup. A search runs on another thread, because it may have to decompress a
    /// batch to read its timestamps.
    pub async fn search(self, threads: &Decompression) -> Result<Option<FoundOffset>, PartitionError> {
        if matches!(self, Self::Known(..)) {
            return self.find();
        }
        let job = DecompressionJob::Read { memory_bytes: SEARCH_MEMORY_BYTES };
        let found = threads.run(job, move || self.find()).await;
        found.map_or(Err(PartitionError::OffsetNotAvailable), |(found, _memory)| found)
    }

    /// Returns the offset, or `None` if no record matches. Blocks if the log has to be searched.
    ///
    /// # Errors
    /// Returns [`PartitionError::Storage`].
    pub fn find(self) -> Result<Option<FoundOffset>, PartitionError> {
        match self {
            Self::Known(offset, leader_epoch) => {
                Ok(Some(FoundOffset { offset, timestamp_ms: -1, leader_epoch }))
            }
            Self::Search(query) => {
                let found = query.find()?;
                Ok(found.map(|TimestampMatch { offset, timestamp_ms, leader_epoch }| FoundOffset {
                    offset,
                    timestamp_ms,
                    leader_epoch: Some(leader_epoch),
                }))
            }
        }
    }
}

/// The result of an [`OffsetLookup`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FoundOffset {
    pub offset: Offset,
    /// The timestamp of the record in ms. -1 if the lookup was not by timestamp.
    pub timestamp_ms: i64,
    pub leader_epoch: Option<LeaderEpoch>,
}
