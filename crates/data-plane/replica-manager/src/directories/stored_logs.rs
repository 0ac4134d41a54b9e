//! Lists the logs on the disk of this broker, including those that are not in the metadata.
//! Metadata recovery uses the list to elect leaders.

use std::{
    io,
    path::{Path, PathBuf},
};

use commit_log::inspect::Inspector;
use common::{Offset, PartitionId, TopicId, TopicName};
use metadata_core::StoredLog;

use super::ReplicaDirs;
use crate::{Partitions, durability::high_watermarks::read_high_watermarks};

/// The logs on a disk.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct StoredLogs {
    /// The logs that can be read.
    pub logs: Vec<StoredLog>,
    /// The logs that cannot be read, each with the reason.
    pub unreadable: Vec<String>,
}

/// Reads the positions of all logs in the data directories `roots`. Blocks. Logs that `partitions`
/// has not opened are scanned as in crash recovery, which can take minutes.
///
/// # Errors
/// Returns an error if a data directory cannot be read.
pub fn stored_logs(roots: &[PathBuf], partitions: &Partitions) -> io::Result<StoredLogs> {
    let mut found = StoredLogs::default();
    let dirs = ReplicaDirs::open(roots)?;
    let high_watermarks = roots.first().map(|root| read_high_watermarks(root)).unwrap_or_default();
    let tier_starts = metadata_cache::tier_starts::load(roots);
    let live = dirs.replicas().map(|(topic, partition, id, dir)| (topic.clone(), partition, id, dir));
    // A topic that is deleted here can exist in the copy of the metadata.
    for (topic, partition, topic_id, dir) in live.chain(dirs.restorable_replicas()) {
        let log = match partitions.get_by_id(topic_id, partition) {
            Some(replica) => replica.stored_log().ok_or_else(|| "the log is not open".to_owned()),
            None => {
                let high_watermark =
                    high_watermarks.get(&(topic_id, partition)).copied().unwrap_or_default().offset;
                inspect(partitions, &dir, &topic, partition, topic_id, high_watermark)
            }
        };
        let tier_start = tier_starts.get(&(topic_id, partition)).copied();
        match log {
            Ok(log) => found.logs.push(StoredLog { tier_start, ..log }),
            Err(reason) => found.unreadable.push(format!("{topic}-{partition}: {reason}")),
        }
    }
    Ok(found)
}

/// Reads a log that is not in use.
fn inspect(
    partitions: &Partitions,
    dir: &Path,
    topic: &TopicName,
    partition: PartitionId,
    topic_id: TopicId,
    high_watermark: Offset,
) -> Result<StoredLog, String> {
    let journal = partitions.services().syncs.journal_link(dir).map_err(|error| error.to_string())?;
    let inspection =
        Inspector::new(dir).with_journal(journal).inspect().map_err(|error| error.to_string())?;
    Ok(StoredLog {
        topic_name: topic.clone(),
        topic_id,
        partition,
        last_epoch: inspection.knowledge.leader_epochs.last().map(|start| start.epoch),
        log_start: inspection.recovery.log_start,
        high_watermark: high_watermark.min(inspection.recovery.log_end),
        log_end: inspection.recovery.log_end,
        leads_in: None,
        tier_start: None,
        inconsistent: inspection.recovery.inconsistency.is_some(),
    })
}

#[cfg(test)]
mod tests {
    use std::{fs, sync::Arc};

    use bytes::Bytes;
    use commit_log::{Log, LogOptions, OpenFiles, disk::RealDisk};
    use common::{BrokerId, ClusterId, LeaderEpoch};
    use metadata_cache::{
        broker_config::{BrokerConfig, LiveConfig},
        image::MetadataImage,
    };
    use record_batch::BatchBuilder;
    use uuid::Uuid;

    use super::*;
    use crate::{
        directories::names::{PARTITION_METADATA, RenameReason, partition_metadata, renamed_dir_name},
        partition::PartitionSettings,
    };

    #[test]
    fn logs_are_found_without_metadata() {
        let root = tempfile::tempdir().unwrap();
        let topic_id = TopicId(Uuid::from_u128(7));
        for name in ["orders-0", "orders-1", &renamed_dir_name("orders-2", RenameReason::Deleted)] {
            let dir = root.path().join(name);
            fs::create_dir(&dir).unwrap();
            fs::write(dir.join(PARTITION_METADATA), partition_metadata(topic_id)).unwrap();
        }
        let files = Arc::new(OpenFiles::new(Arc::new(RealDisk), 8));
        let (mut log, _) = Log::open(&root.path().join("orders-1"), files, LogOptions::default()).unwrap();
        let mut builder = BatchBuilder::default().leader_epoch(LeaderEpoch(3));
        let batch = builder.record(1_000, None, Some(b"value")).build(Offset(5)).unwrap();
        log.append_replicated(&Bytes::from(batch)).unwrap();
        log.flush().unwrap();
        // The process ends without closing the log.
        drop(log);

        let me = BrokerId(1);
        let image = Arc::new(MetadataImage::new(ClusterId("test".into())));
        let config = LiveConfig::new(me, BrokerConfig::default(), image);
        let roots = [root.path().to_owned()];
        let partitions = Partitions::new(PartitionSettings::new(me), config, Arc::new(RealDisk));
        let found = stored_logs(&roots, &partitions).unwrap();
        assert_eq!(found.unreadable, [""; 0]);
        let positions: Vec<_> =
            found.logs.iter().map(|log| (log.partition.0, log.last_epoch, log.log_end)).collect();
        assert_eq!(
            positions,
            [(0, None, Offset(0)), (1, Some(LeaderEpoch(3)), Offset(6)), (2, None, Offset(0))]
        );
        assert!(found.logs.iter().all(|log| log.topic_id == topic_id && log.leads_in.is_none()));

        fs::remove_file(root.path().join("orders-1/checkpoint")).unwrap();
        let found = stored_logs(&roots, &partitions).unwrap();
        assert!(found.logs.iter().map(|log| log.inconsistent).eq([false, true, false]));
    }
}
