//! The sizes of topics in object storage, as the leaders of their partitions report them.

use std::{collections::BTreeMap, time::Duration};

use common::{BrokerStatus, TopicId};
use futures_util::future::join_all;
use http_api::{BrokerInfo, StorageStatus, TopicInfo, paths, storage::TierStatus};
use metadata_client::{HttpClient, HttpRequest, MetadataClient, api};

/// How long a broker may take to respond.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the sizes of the tiered topics among `topics`. Partitions whose leader does not respond
/// are left out of the totals.
pub(crate) async fn fetch_tier_sizes(
    client: &MetadataClient,
    topics: &[TopicInfo],
) -> BTreeMap<TopicId, TierStatus> {
    let mut sizes = BTreeMap::new();
    if !topics.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.tier.is_some()) {
        return sizes;
    }
    let brokers = client.call(&api::brokers()).await.unwrap_or_default();
    for replica in fetch_statuses(client.http(), &brokers).await.into_iter().flat_map(|it| it.partitions) {
        let Some(tier) = replica.tier else { continue };
        let sum: &mut TierStatus = sizes.entry(replica.topic_id).or_default();
        sum.copied_bytes = sum.copied_bytes.saturating_add(tier.copied_bytes);
        sum.waiting_bytes = sum.waiting_bytes.saturating_add(tier.waiting_bytes);
    }
    sizes
}

/// Requests the state of all ONLINE brokers.
async fn fetch_statuses(http: &HttpClient, brokers: &[BrokerInfo]) -> Vec<StorageStatus> {
    http.routes().add_brokers(brokers);
    let online = brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
    let requests = online.map(|broker| async move {
        let request = HttpRequest::get(format!("{}{}", broker.url(), paths::STORAGE_STATUS));
        http.send(request.timeout(TIMEOUT)).await.ok()?.json::<StorageStatus>().ok()
    });
    join_all(requests).await.into_iter().flatten().collect()
}
