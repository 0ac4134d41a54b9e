//! Finds the writer's position: the metadata version in the last record of the log.

use std::sync::Arc;

use common::{LeaderEpoch, MetadataVersion, Offset};
use record_batch::Batch;
use replica::Isolation;
use replica_manager::{LeaderLog, Partition, PartitionError, PartitionEvent, Reader};
use tokio::sync::Notify;

/// The maximum number of bytes to read from the end of the log. At least one batch is always read.
const READ_BYTES: usize = 64 * 1024;

/// The maximum decompressed size of a batch. The writer does not compress its batches.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// Returns the version up to which the log contains all changes. `None` if the log is empty.
///
/// A new leader does not know the high watermark at first. All records in its log will be
/// committed, so this function waits until they are.
pub(super) async fn last_version(
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
) -> Result<Option<MetadataVersion>, PartitionError> {
    let news = Arc::new(Notify::new());
    let _watch = partition.watch(PartitionEvent::Committed, &news);
    let range = LeaderLog::new(partition, epoch).range()?;
    if range.start >= range.end {
        return Ok(None);
    }
    while partition.high_watermark().is_none_or(|high_watermark| high_watermark < range.end) {
        news.notified().await;
        LeaderLog::new(partition, epoch).range()?;
    }
    let reader = Reader {
        isolation: Isolation::ReadUncommitted,
        leader_epoch: Some(epoch),
        last_fetched_epoch: None,
        from_follower: false,
    };
    let planned = partition.plan_read(reader, Offset(range.end.0.saturating_sub(1)), READ_BYTES)?;
    let mut read = planned.load().await?;
    Ok(read.take_batches().iter().filter_map(|piece| version_in(piece)).next_back())
}

/// Returns the metadata version in the last record of the given batches.
fn version_in(bytes: &[u8]) -> Option<MetadataVersion> {
    let mut version = None;
    for batch in Batch::all(bytes).flatten() {
        let mut records = batch.stream(BATCH_BYTES_MAX).ok()?;
        while let Some(Ok(record)) = records.next() {
            version = parse_key(record.key.unwrap_or_default()).or(version);
        }
    }
    version
}

/// Returns the key for a record that is written once all changes up to `version` are in the log.
pub(super) fn key_of(version: MetadataVersion) -> String {
    version.0.to_string()
}

fn parse_key(key: &[u8]) -> Option<MetadataVersion> {
    std::str::from_utf8(key).ok()?.parse().ok().map(MetadataVersion)
}

#[cfg(test)]
mod tests {
    use record_batch::BatchBuilder;
    use replica_manager::testing::flushing_leader;

    use super::*;

    #[tokio::test]
    async fn the_last_record_has_the_place_of_the_writer() {
        let tasks = runtime::Tasks::new();
        let partition = flushing_leader(&tasks);
        let (epoch, _) = partition.leader_epoch().unwrap();
        assert_eq!(last_version(&partition, epoch).await, Ok(None));
        for versions in [[3, 4], [5, 9]] {
            let mut batch = BatchBuilder::default();
            for version in versions {
                batch.record(0, Some(key_of(MetadataVersion(version)).as_bytes()), Some(b"{}"));
            }
            LeaderLog::new(&partition, epoch).append(batch.build(Offset(0)).unwrap().into(), None).unwrap();
        }
        assert_eq!(last_version(&partition, epoch).await, Ok(Some(MetadataVersion(9))));
        let later = LeaderEpoch(epoch.0 + 1);
        assert_eq!(last_version(&partition, later).await, Err(PartitionError::NotLeader));
    }
}
