//! Topics: create, list, get, alter and delete topics, and get the leader of a partition.

use std::sync::Arc;

use access::{Operation, ResourceType};
use auth::Permissions;
use axum::{
    Json,
    extract::State,
    http::{StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use common::{
    PartitionId, Topic, TopicId, TopicName,
    topic_name::{CLUSTER_METADATA_TOPIC, JOBS_TOPIC},
};
use http_api::{
    AlterTopicRequest, CreateTopicRequest, ErrorCode, PartitionLeader, Problem,
    query::{Consistency, DeleteTopicQuery, ReadQuery},
    topics::TopicRef,
};
use http_server::JsonBody;
use metadata_core::{Command, CommandOutcome, Rejection};
use runtime::clock;
use settings::{SettingFamily, topic_config::is_read_only};
use uuid::Uuid;

use super::{
    api::Api,
    broker_confirmation::wait_for_brokers,
    image,
    params::{PathParams, QueryParams},
    problem_response::{ApiResult, ProblemResponse},
    proposer::{Proposer, unexpected_outcome},
};

/// Handles `CREATE_TOPIC`.
pub(super) async fn create(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    permissions: Permissions,
    JsonBody(request): JsonBody<CreateTopicRequest>,
) -> ApiResult<Response> {
    permissions.require_creation(&request.topic_name)?;
    let assigned = request.assignments.is_some();
    let num_partitions = match request.num_partitions {
        Some(number) => num_partitions(number)?,
        None if assigned => -1,
        None => 1,
    };
    let replication_factor = match request.replication_factor {
        Some(number) => api.controller.cap_replication_factor(replication_factor(number)?),
        None if assigned => -1,
        None => {
            // A new controller may not have applied all registrations yet.
            api.wait_for_consistency(Consistency::Linearizable).await?;
            let brokers = api.consensus.read(|state| state.broker_count());
            api.controller.cap_replication_factor(CreateTopicRequest::default_replication_factor(brokers))
        }
    };
    let topic_name = topic_name(&request.topic_name)?;
    if topic_name.as_str() == CLUSTER_METADATA_TOPIC {
        return Err(Rejection::InternalTopic { topic_name, action: "created".to_owned() }.into());
    }
    let added = match &request.assignments {
        Some(assignments) => assignments.len(),
        None => usize::try_from(num_partitions).unwrap_or(0),
    };
    proposer.charge_partitions(added)?;
    // A restore creates the job queue topic as read-only and then imports its records.
    let internal = topic_name.as_str() == JOBS_TOPIC
        && is_read_only(&request.configs)
        && permissions.cluster(Operation::Alter);
    let mut configs = request.configs;
    SettingFamily::Topic.remove_units(&mut configs);
    let command = Command::CreateTopic {
        topic_name,
        topic_id: TopicId(Uuid::new_v4()),
        num_partitions,
        replication_factor,
        configs,
        assignments: request.assignments,
        placement_seed: placement_seed(),
        internal,
    };
    topic_response(proposer.propose(command).await?.0, StatusCode::CREATED, &permissions)
}

/// Handles `LIST_TOPICS`.
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    permissions: Permissions,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Response> {
    api.wait_for_consistency(query.consistency).await?;
    if !permissions.is_unlimited() {
        let state = api.consensus.read(Clone::clone);
        let visible =
            state.topics().filter(|it| permissions.sees(ResourceType::Topic, it.topic_name.as_str()));
        let topics: Vec<_> = visible.map(|topic| visible_parts(topic, &permissions)).collect();
        return Ok(Json(topics).into_response());
    }
    let json = image::topics(&api).await?;
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}

/// Handles `GET_TOPIC`.
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    permissions: Permissions,
    PathParams(name): PathParams<String>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Response> {
    api.wait_for_consistency(query.consistency).await?;
    let topic =
        api.consensus.read(|state| state.topic(&name).cloned()).ok_or_else(|| unknown_topic(&name))?;
    Ok(Json(visible_parts(&topic, &permissions)).into_response())
}

/// Handles `ALTER_TOPIC`.
pub(super) async fn alter(
    proposer: Proposer,
    permissions: Permissions,
    PathParams(name): PathParams<String>,
    JsonBody(request): JsonBody<AlterTopicRequest>,
) -> ApiResult<Response> {
    let topic_name = existing_name(&name)?;
    let num_partitions = request.num_partitions.map(num_partitions).transpose()?;
    if let Some(total) = num_partitions.and_then(|total| usize::try_from(total).ok()) {
        proposer.charge_partitions(total.saturating_sub(proposer.partition_count(&topic_name)))?;
    }
    let command = Command::AlterTopic {
        topic_name,
        topic_id: request.topic_id,
        num_partitions,
        configs: SettingFamily::Topic.changes_without_units(request.configs),
        assignments: request.assignments,
        placement_seed: placement_seed(),
    };
    topic_response(proposer.propose(command).await?.0, StatusCode::OK, &permissions)
}

/// Handles `DELETE_TOPIC`.
pub(super) async fn delete(
    State(api): State<Arc<Api>>,
    permissions: Permissions,
    QueryParams(query): QueryParams<DeleteTopicQuery>,
    PathParams(name): PathParams<String>,
    mut parts: Parts,
) -> ApiResult<StatusCode> {
    let proposer = Proposer::new(&mut parts, &api, query.redirect).await?;
    if query.purge && !permissions.cluster(Operation::Alter) {
        let detail = format!("purging topic `{name}` needs Alter on the cluster; it was not deleted");
        return Err(ProblemResponse::from_code(ErrorCode::PermissionDenied, detail));
    }
    let topic_name = existing_name(&name)?;
    proposer.charge_partitions(proposer.partition_count(&topic_name))?;
    // The agreed time is behind after a suspension. Only an early deadline loses records.
    let time_ms = (!query.purge).then(|| api.controller.command_time_ms().max(clock::unix_ms()));
    match proposer.propose(Command::DeleteTopic { topic_name, topic_id: query.topic_id, time_ms }).await? {
        (CommandOutcome::TopicDeleted, version) => {
            wait_for_brokers(&api, version).await?;
            Ok(StatusCode::NO_CONTENT)
        }
        (other, _) => Err(unexpected_outcome(&other)),
    }
}

/// Handles `GET_PARTITION_LEADER`.
pub(super) async fn leader(
    State(api): State<Arc<Api>>,
    PathParams((name, partition)): PathParams<(String, PartitionId)>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<PartitionLeader>> {
    api.wait_for_consistency(query.consistency).await?;
    api.consensus.read(|state| {
        let topic = state.topic(&name).ok_or_else(|| unknown_topic(&name))?;
        let found = usize::try_from(partition.0).ok().and_then(|position| topic.partitions.get(position));
        let found = found.ok_or_else(|| {
            let detail = format!(
                "topic `{name}` has no partition {partition}, only partitions 0 to {}",
                topic.partitions.len() - 1
            );
            partition_problem(Problem::new(ErrorCode::UnknownPartition, detail), &name, partition)
        })?;
        let broker = found.leader.and_then(|id| state.broker(id)).ok_or_else(|| {
            let detail = format!(
                "topic `{name}` partition {partition} has no leader, because no in-sync replica is online"
            );
            partition_problem(Problem::new(ErrorCode::LeaderNotAvailable, detail), &name, partition)
        })?;
        Ok(Json(PartitionLeader {
            broker_id: broker.broker_id,
            url: broker.url(),
            kafka_address: broker.inter_broker_address().map(|listener| listener.to_string()),
            leader_epoch: found.leader_epoch,
        }))
    })
}

/// Returns a new or changed topic. Its settings are included only if the client may see them.
pub(super) fn topic_response(
    outcome: CommandOutcome,
    status: StatusCode,
    permissions: &Permissions,
) -> ApiResult<Response> {
    match outcome {
        CommandOutcome::Topic { topic } => {
            Ok((status, Json(visible_parts(&topic, permissions))).into_response())
        }
        other => Err(unexpected_outcome(&other)),
    }
}

/// Omits the settings of a topic if the client may not see them.
fn visible_parts<'a>(topic: &'a Topic, permissions: &Permissions) -> TopicRef<'a> {
    let all = TopicRef::from(topic);
    if permissions.sees_configs(topic.topic_name.as_str()) { all } else { all.without_configs() }
}

fn partition_problem(problem: Problem, topic: &str, partition: PartitionId) -> ProblemResponse {
    problem.with("topicName", topic).with("partition", partition.0).into()
}

fn unknown_topic(name: &str) -> ProblemResponse {
    Problem::new(ErrorCode::UnknownTopic, format!("topic `{name}` does not exist"))
        .with("topicName", name)
        .into()
}

/// Checks the name of a new topic.
pub(super) fn topic_name(name: &str) -> ApiResult<TopicName> {
    TopicName::new(name).map_err(|error| {
        Problem::new(ErrorCode::InvalidTopicName, error.to_string()).with("field", "topicName").into()
    })
}

/// Checks the name of an existing topic. A topic with an invalid name cannot exist.
fn existing_name(name: &str) -> ApiResult<TopicName> {
    TopicName::new(name).map_err(|_| unknown_topic(name))
}

/// Checks that the number fits the command's integer type. The limits of the cluster are checked
/// when the command is applied. In a command, -1 means that the assignments determine the number,
/// so it is not allowed here.
pub(super) fn num_partitions(number: i64) -> ApiResult<i32> {
    i32::try_from(number).ok().filter(|number| *number > 0).ok_or_else(|| {
        let bound = common::limits::PARTITIONS_PER_TOPIC_MAX;
        let detail = format!("numPartitions is {number}; it must be between 1 and {bound}");
        out_of_bounds(ErrorCode::InvalidPartitions, detail, "numPartitions", number, bound)
    })
}

pub(super) fn replication_factor(number: i64) -> ApiResult<i16> {
    i16::try_from(number).ok().filter(|number| *number > 0).ok_or_else(|| {
        let bound = common::limits::REPLICATION_FACTOR_MAX;
        let detail = format!("replicationFactor is {number}; it must be between 1 and {bound}");
        out_of_bounds(ErrorCode::InvalidReplicationFactor, detail, "replicationFactor", number, bound)
    })
}

fn out_of_bounds(code: ErrorCode, detail: String, field: &str, value: i64, bound: usize) -> ProblemResponse {
    Problem::new(code, detail).with("field", field).with("value", value).with("bound", bound).into()
}

/// Generates the seed for replica placement. It is part of the command, so all nodes place the
/// replicas identically.
pub(super) fn placement_seed() -> u64 {
    Uuid::new_v4().as_u64_pair().0
}
