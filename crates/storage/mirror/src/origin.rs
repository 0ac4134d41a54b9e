//! Checks that a topic which the mirror has not created is a copy of the source's topic.
//!
//! The mirror replaces the settings of a copy, and deletes the records that the source has deleted.
//! A topic that is read-only and has the same name may still be unrelated.

use std::{collections::BTreeMap, ops::Range};

use backup::import::ImportTarget;
use common::{LeaderEpoch, Offset, PartitionId};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::TopicInfo;
use kafka_client::{Cluster, OffsetSpec, TopicPartition, cluster::TopicMetadata};
use sha2::{Digest as _, Sha256};

use crate::{
    Mirror, MirrorError,
    partition_copy::{CopyError, check_epoch},
    record_scan::{offset, scan_range},
};

/// The number of offsets that are compared at the end of each partition.
const COMPARED_OFFSETS: i64 = 100;

/// The number of partitions whose epochs are compared concurrently.
const CONCURRENT_REQUESTS: usize = 16;

/// The error for a partition that [has its own records](has_own_records).
pub(crate) const OWN_RECORDS: &str = "its last records were written in this cluster; keep them with `dmq mirror \
     promote --force`, or delete the topic here to copy it again";

/// Whether a record with the leader epoch `last` cannot have come from the source. Local epochs are
/// far above those of the source, so this works even if the source has deleted all its records.
pub(crate) fn has_own_records(source: &TopicMetadata, id: PartitionId, last: Option<LeaderEpoch>) -> bool {
    let partition = usize::try_from(id.0).ok().and_then(|index| source.partitions.get(index));
    let epoch = partition.and_then(|partition| partition.leader).map(|leader| leader.epoch);
    epoch.zip(last).is_some_and(|(epoch, last)| epoch.0 >= 0 && last > epoch)
}

/// Returns a reason if a partition of the read-only topic `copy` ends with a batch that `source`
/// lacks. Equal end offsets do not show this: a promotion's marker takes the offset of a record.
pub(crate) async fn check_epochs(
    mirror: &Mirror,
    source: &TopicMetadata,
    copy: &TopicInfo,
) -> Result<Option<String>, MirrorError> {
    let ids = copy.partitions.iter().map(|it| it.id).filter(|id| source.partition(*id).is_some());
    let reasons = stream::iter(ids).map(async |id| {
        let log = ImportTarget::new(&mirror.controllers, copy.topic_name.as_str(), id).log_end().await?;
        if has_own_records(source, id, log.leader_epoch) {
            return Ok(Some(format!("partition {id}: {OWN_RECORDS}")));
        }
        let partition = TopicPartition::new(&*source.name, id);
        let epoch = log.leader_epoch.filter(|_| log.log_end > Offset(0));
        match check_epoch(&mirror.source.cluster, &partition, epoch, log.log_end).await {
            Ok(()) => Ok(None),
            Err(CopyError::Permanent(reason)) => Ok(Some(format!("partition {id}: {reason}"))),
            Err(CopyError::Temporary(reason)) => Err(MirrorError::Request(reason)),
        }
    });
    let reasons: Vec<Option<String>> = reasons.buffered(CONCURRENT_REQUESTS).try_collect().await?;
    Ok(reasons.into_iter().flatten().next())
}

/// Compares the last records of `existing` with those of `topic` at the source. Returns the reason
/// why the mirror must not use it.
pub(crate) async fn check(mirror: &Mirror, topic: &str, existing: &TopicInfo) -> Result<(), String> {
    let name = existing.topic_name.as_str();
    for id in existing.partitions.iter().map(|partition| partition.id) {
        let is_copy = is_copy(mirror, &TopicPartition::new(name, id), &TopicPartition::new(topic, id)).await;
        if !is_copy.map_err(|error| format!("cannot compare topic `{name}` with the source: {error}"))? {
            return Err(format!(
                "topic `{name}` exists in this cluster, and the source lacks the last records of its \
                 partition {id}; use --prefix, keep them with `dmq mirror promote --force`, or save them and \
                 delete the topic"
            ));
        }
    }
    Ok(())
}

async fn is_copy(
    mirror: &Mirror,
    here: &TopicPartition,
    there: &TopicPartition,
) -> Result<bool, MirrorError> {
    let end = offset(&mirror.target.cluster, here, OffsetSpec::Latest).await?;
    let range = Offset(end.0.saturating_sub(COMPARED_OFFSETS))..end;
    let own = digests(&mirror.target.cluster, here, range.clone()).await?;
    if own.is_empty() {
        return Ok(range.start <= offset(&mirror.target.cluster, here, OffsetSpec::Earliest).await?);
    }
    let original = digests(&mirror.source.cluster, there, range).await?;
    // Compaction removes different records in each cluster.
    let mut shared =
        own.iter().filter_map(|(offset, digest)| Some(original.get(offset)? == digest)).peekable();
    Ok(shared.peek().is_some() && shared.all(|is_equal| is_equal))
}

async fn digests(
    cluster: &Cluster,
    partition: &TopicPartition,
    range: Range<Offset>,
) -> Result<BTreeMap<Offset, [u8; 32]>, MirrorError> {
    let mut digests = BTreeMap::new();
    scan_range(cluster, partition, range, &mut |record| {
        let digest = Sha256::new()
            .chain_update(record.timestamp_ms.to_be_bytes())
            .chain_update(record.key.unwrap_or_default())
            .chain_update(record.value.unwrap_or_default());
        digests.insert(record.offset, digest.finalize().into());
    })
    .await?;
    Ok(digests)
}
