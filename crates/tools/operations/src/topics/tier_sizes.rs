//! The sizes of topics in object storage, as the leaders of their partitions report them.

use std::{collections::BTreeMap, time::Duration};

use common::{BrokerStatus, TopicId, TopicName};
use futures_util::future::join_all;
use http_api::{
    BrokerInfo, StorageStatus, TopicInfo, routes,
    storage::{ReplicaStatus, TierStatus},
};
use metadata_client::{HttpClient, HttpRequest, MetadataClient, api};

/// How long a broker may take to respond.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the sizes of the tiered topics among `topics`. Partitions whose leader does not respond
/// are left out of the totals.
pub async fn fetch_tier_sizes(
    client: &MetadataClient,
    topics: &[TopicInfo],
) -> BTreeMap<TopicId, TierStatus> {
    if !topics.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.tier.is_some()) {
        return BTreeMap::new();
    }
    let brokers = client.call(&api::brokers()).await.unwrap_or_default();
    sum_tier_sizes(&fetch_replicas(client.http(), &brokers, None).await)
}

/// Adds up the sizes that the replicas report for each topic.
pub fn sum_tier_sizes(replicas: &[ReplicaStatus]) -> BTreeMap<TopicId, TierStatus> {
    let mut sizes = BTreeMap::new();
    for replica in replicas {
        let Some(tier) = replica.tier else { continue };
        let sum: &mut TierStatus = sizes.entry(replica.topic_id).or_default();
        sum.copied_bytes = sum.copied_bytes.saturating_add(tier.copied_bytes);
        sum.waiting_bytes = sum.waiting_bytes.saturating_add(tier.waiting_bytes);
    }
    sizes
}

/// Requests the replicas of all ONLINE brokers, or only those of `topic`.
pub async fn fetch_replicas(
    http: &HttpClient,
    brokers: &[BrokerInfo],
    topic: Option<&TopicName>,
) -> Vec<ReplicaStatus> {
    let query = &topic.map(|name| format!("?topic={name}")).unwrap_or_default();
    http.routes().add_brokers(brokers);
    let online = brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
    let requests = online.map(|broker| async move {
        let request = HttpRequest::get(format!("{}{}{query}", broker.url(), routes::STORAGE_STATUS.path));
        http.send(request.timeout(TIMEOUT)).await.ok()?.json::<StorageStatus>().ok()
    });
    join_all(requests).await.into_iter().flatten().flat_map(|status| status.partitions).collect()
}
