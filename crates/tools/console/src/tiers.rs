//! `GET /api/v1/tiers`: the topics with tiered storage, their sizes and the problems of brokers.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State};
use common::{BrokerId, TopicId, TopicName, pool::Charge};
use futures_util::future::{join, join_all};
use http_api::{
    BrokerInfo, Problem, StorageStatus, TopicInfo, health::Readiness, routes, storage::TierStatus,
};
use http_server::{ProblemResponse, QueryParams};
use kafka_client::disk_usage::partition_sizes;
use replica_mover::DiskReader;
use serde::{Deserialize, Serialize};
use settings::TopicConfig;
use utoipa::IntoParams;

use crate::{
    Console,
    forward::read_json,
    login::Caller,
    upstream::{READ_TIMEOUT, UpstreamError},
    user_clients::ClusterUser,
};

/// The maximum number of topics in a response.
const ROWS_MAX: usize = 100;

/// The name of the readiness check that reports problems of tiered storage.
const TIER_CHECK: &str = "tier";

/// The query of `GET /api/v1/tiers`.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct TiersQuery {
    /// Returns only the topics whose names contain this text, in any case.
    #[serde(default, with = "crate::search_text")]
    filter: String,
}

/// The response of `GET /api/v1/tiers`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TierList {
    /// The topics with the most waiting bytes come first.
    topics: Vec<TieredTopic>,
    /// The number of tiered topics that match the filter.
    total: usize,
    /// The sums for these topics.
    #[serde(flatten)]
    sizes: TierStatus,
    problems: Vec<TierProblem>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct TieredTopic {
    topic_name: TopicName,
    /// The topic's own settings.
    configs: BTreeMap<String, String>,
    /// The size of one replica of each partition.
    local_bytes: Option<u64>,
    /// Absent until a leader has reported them.
    #[serde(flatten)]
    sizes: Option<TierStatus>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct TierProblem {
    broker_id: BrokerId,
    text: String,
}

/// The response of one broker.
struct BrokerTiers {
    broker_id: BrokerId,
    status: Result<(StorageStatus, Charge), UpstreamError>,
    problem: Option<String>,
}

/// `GET /api/v1/tiers`
pub(crate) async fn list(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<TiersQuery>,
    caller: Caller,
) -> Result<Json<TierList>, ProblemResponse> {
    let user = ClusterUser::of(&console.upstream, caller).await?;
    let requests: Vec<_> = user.online_brokers().into_iter().map(|it| ask(&console, &user, it)).collect();
    let (sizes, problems) = sum_up(join_all(requests).await)?;
    let (mut topics, _memory) =
        read_json::<Vec<TopicInfo>>(&console, &user.login, routes::LIST_TOPICS.path).await?;
    let filter = query.filter.to_lowercase();
    topics.retain(|it| is_tiered(it, &sizes) && it.topic_name.as_str().to_lowercase().contains(&filter));
    let size_of = |topic: &TopicInfo| sizes.get(&topic.topic_id).copied();
    let total = topics.len();
    let sum = topics.iter().filter_map(size_of).fold(TierStatus::default(), add);
    topics.sort_by_key(|topic| Reverse(size_of(topic).map(|it| (it.waiting_bytes, it.copied_bytes))));
    topics.truncate(ROWS_MAX);
    let local = if total == 0 { None } else { Box::pin(local_sizes(&console, &user)).await };
    let rows = topics.into_iter().map(|topic| TieredTopic {
        local_bytes: local.as_ref().and_then(|local| local.get(topic.topic_name.as_str()).copied()),
        sizes: size_of(&topic),
        topic_name: topic.topic_name,
        configs: topic.configs,
    });
    Ok(Json(TierList { topics: rows.collect(), total, sizes: sum, problems }))
}

async fn ask(console: &Console, user: &ClusterUser, broker: &BrokerInfo) -> BrokerTiers {
    let upstream = &console.upstream;
    let login = &user.login;
    let url = broker.url();
    let status = upstream.get_charged(login, &url, routes::STORAGE_STATUS.path, READ_TIMEOUT);
    let (status, readiness) = join(status, upstream.fetch(login, &url, routes::READYZ.path)).await;
    let readiness = readiness.ok().and_then(|response| response.json::<Readiness>().ok());
    let check = readiness.and_then(|it| it.checks.into_iter().find(|check| check.name == TIER_CHECK));
    BrokerTiers { broker_id: broker.broker_id, status, problem: check.map(|check| check.detail) }
}

/// Adds up the sizes that the leaders report. A broker that does not respond is a problem, but a
/// missing permission is an error.
fn sum_up(brokers: Vec<BrokerTiers>) -> Result<(BTreeMap<TopicId, TierStatus>, Vec<TierProblem>), Problem> {
    let mut sizes = BTreeMap::new();
    let mut problems = Vec::new();
    for BrokerTiers { broker_id, status, problem } in brokers {
        problems.extend(problem.map(|text| TierProblem { broker_id, text }));
        match status {
            Ok((status, _memory)) => {
                for replica in status.partitions {
                    let Some(tier) = replica.tier else { continue };
                    let sum = sizes.entry(replica.topic_id).or_default();
                    *sum = add(*sum, tier);
                }
            }
            Err(UpstreamError::Refused(refusal)) if refusal.status == 403 => return Err(*refusal),
            Err(error) => {
                let text = format!("the sizes of the partitions that it leads are missing: {error}");
                problems.push(TierProblem { broker_id, text });
            }
        }
    }
    Ok((sizes, problems))
}

fn add(one: TierStatus, other: TierStatus) -> TierStatus {
    TierStatus {
        copied_bytes: one.copied_bytes.saturating_add(other.copied_bytes),
        waiting_bytes: one.waiting_bytes.saturating_add(other.waiting_bytes),
    }
}

/// A topic can also be tiered by a default of the brokers, or keep its objects after a change.
fn is_tiered(topic: &TopicInfo, sizes: &BTreeMap<TopicId, TierStatus>) -> bool {
    TopicConfig::new(&topic.configs).remote_storage_enable
        || sizes.contains_key(&topic.topic_id)
        || topic.partitions.iter().any(|it| it.tier.as_ref().is_some_and(|tier| tier.has_objects()))
}

/// Returns the bytes on the disks by topic, or `None` if no broker reports them.
async fn local_sizes(console: &Console, user: &ClusterUser) -> Option<BTreeMap<String, u64>> {
    let cluster = console.kafka_clients.of(user).await.ok()?;
    let usage = DiskReader::new(&user.brokers, |_| cluster).read().await.ok()?;
    let mut sizes = BTreeMap::new();
    for (partition, bytes) in partition_sizes(&usage) {
        let sum: &mut u64 = sizes.entry(partition.topic.clone()).or_default();
        *sum = sum.saturating_add(bytes);
    }
    Some(sizes)
}
