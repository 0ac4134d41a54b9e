//! Reads and writes the progress of share groups in a cluster.

use std::collections::{BTreeMap, BTreeSet};

use backup::{
    BackupError, Controllers,
    import::{BACK_OFF, LEADER_TIMEOUT, is_temporary},
};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::group_reading::FinishedRecords;
use kafka_client::{Cluster, ClusterError, CommittedOffset, CommittedOffsets, ErrorCode};
use metadata_client::{CallError, api};
use tokio::time::{Instant, sleep};

/// The number of groups that are read concurrently.
const CONCURRENT_REQUESTS: usize = 16;

/// Returns the first unfinished offsets of these share groups.
///
/// # Errors
/// Returns an error if a broker does not respond or refuses.
pub(super) async fn first_unfinished(
    cluster: &Cluster,
    controllers: Option<&Controllers>,
    ids: BTreeSet<String>,
) -> Result<BTreeMap<String, CommittedOffsets>, BackupError> {
    let read = stream::iter(ids).map(async |id| {
        // A converted consumer group keeps its committed offsets in a topic until it polls it.
        // They are read first, because that poll deletes them.
        let mut offsets = match cluster.committed_offsets(&id).await {
            Err(ClusterError::Refused { code: ErrorCode::GROUP_ID_NOT_FOUND, .. }) => CommittedOffsets::new(),
            committed => committed?,
        };
        for committed in offsets.values_mut() {
            committed.metadata.clear();
        }
        if controllers.is_some() {
            offsets.extend(cluster.share_offsets(&id).await?);
        } else {
            // Other brokers can report a start offset before the first unfinished one.
            for (partition, (offset, _)) in cluster.share_lags(&id).await? {
                offsets.insert(partition, CommittedOffset { offset, metadata: String::new() });
            }
        }
        Ok::<_, BackupError>((id, offsets))
    });
    read.buffer_unordered(CONCURRENT_REQUESTS).try_collect().await
}

/// Marks records as finished. Retries while their leader changes or loads the state of the group.
///
/// # Errors
/// Returns an error if the leader refuses the request, or does not respond in time.
pub(super) async fn finish(
    controllers: &Controllers,
    group: &str,
    records: FinishedRecords,
) -> Result<(), CallError> {
    let find_leader = api::partition_leader(&records.topic, records.partition);
    let call = api::finish_records(group, records);
    let deadline = Instant::now() + LEADER_TIMEOUT;
    let mut failures = 0;
    loop {
        let sent = async {
            let leader = controllers.metadata.call(&find_leader).await?;
            call.send(&controllers.http, &leader.url).await
        };
        match sent.await {
            Err(error) if is_temporary(&error) && Instant::now() < deadline => failures += 1,
            result => return result.map(drop),
        }
        sleep(BACK_OFF.pause(failures)).await;
    }
}
