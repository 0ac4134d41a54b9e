//! Brokers: register, list, get and remove.

use std::{slice, sync::Arc};

use access::{ResourceType, binding::CLUSTER_NAME};
use auth::Permissions;
use axum::{Json, extract::State, http::StatusCode};
use common::{
    Broker, BrokerId, QuorumId, Term,
    endpoint::{InvalidHost, check_host, plain_host},
};
use http_api::{
    BrokerInfo, ErrorCode, Problem, RegisterBrokerRequest, RegisterBrokerResponse, query::ReadQuery,
};
use http_server::JsonBody;
use metadata_core::{Command, CommandOutcome, Rejection, State as Metadata};
use uuid::Uuid;

use super::{
    api::Api,
    params::{PathParams, QueryParams},
    problem_response::{ApiResult, ProblemResponse},
    proposer::{Proposer, unexpected_outcome},
    sender_proof::SenderProof,
};

/// Handles `REGISTER_BROKER`.
pub(super) async fn register(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    sender: SenderProof,
    JsonBody(mut request): JsonBody<RegisterBrokerRequest>,
) -> ApiResult<(StatusCode, Json<RegisterBrokerResponse>)> {
    request.host = advertised_host(&request.host)?;
    for listener in &mut request.listeners {
        listener.host = advertised_host(&listener.host)?;
    }
    let previous = api.consensus.read(|state| state.broker(request.broker_id).cloned());
    let previous_is_gone = match &previous {
        Some(previous) if previous.incarnation_id != request.incarnation_id => {
            api.controller.is_gone(proposer.term(), previous).await
        }
        _ => true,
    };
    let public_key = match (sender.authorize_registration(&api, &request, previous.as_ref()).await, &previous)
    {
        (Err(_), Some(Broker { broker_id, broker_epoch, .. })) if !previous_is_gone => {
            let broker_id = *broker_id;
            let broker_epoch = *broker_epoch;
            return Err(Rejection::DuplicateBrokerId { broker_id, broker_epoch }.into());
        }
        (key, _) => key?,
    };
    let proposer = proposer.for_broker(request.broker_id);
    assign_quorum_id(&api, &proposer, &request).await?;
    let term = proposer.term();
    let controller_info = proposer.controller_info()?;
    let command = Command::RegisterBroker {
        broker_id: request.broker_id,
        incarnation_id: request.incarnation_id,
        host: request.host,
        port: request.port,
        kafka_port: request.kafka_port,
        listeners: request.listeners,
        rack: request.rack,
        remote_storage: request.remote_storage,
        capacity: request.capacity,
        directory_id: request.directory_id,
        public_key,
        directory_stamps: request.directory_stamps,
        previous_is_gone,
    };
    let (outcome, metadata_version) = proposer.propose(command).await?;
    let CommandOutcome::Broker { broker } = outcome else {
        return Err(unexpected_outcome(&outcome));
    };
    api.controller.record_heartbeat(term, (broker.broker_id, broker.broker_epoch), None, metadata_version);
    let data_lost = broker.disk_lost_at == Some(broker.broker_epoch);
    if data_lost {
        tracing::warn!(
            event = "broker.data_lost", broker_id = %broker.broker_id, broker_epoch = %broker.broker_epoch,
            "broker {} registered with another disk or an older copy of its disk, and was removed from all \
             ISRs", broker.broker_id,
        );
    }
    let answer = RegisterBrokerResponse {
        broker_id: broker.broker_id,
        broker_epoch: broker.broker_epoch,
        data_lost,
        metadata_version,
        controller_info,
    };
    Ok((StatusCode::CREATED, Json(answer)))
}

/// Gives the quorum an id before the first broker stores data for it.
async fn assign_quorum_id(api: &Api, proposer: &Proposer, request: &RegisterBrokerRequest) -> ApiResult<()> {
    if request.directory_id.is_some() && api.consensus.read(Metadata::quorum_id).is_none() {
        let command = Command::AssignQuorumId { quorum_id: QuorumId(Uuid::new_v4()) };
        proposer.clone().without_idempotency_key().propose(command).await?;
    }
    Ok(())
}

/// Returns the canonical form of the host that a broker advertises. Other errors are found when the
/// command is applied.
fn advertised_host(host: &str) -> ApiResult<String> {
    match check_host(host) {
        Err(error @ InvalidHost::Zone(_)) => {
            let problem = Problem::new(ErrorCode::InvalidRegistration, error.to_string());
            Err(problem.with("field", "host").into())
        }
        _ => Ok(plain_host(host).into_owned()),
    }
}

/// Handles `LIST_BROKERS`.
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    permissions: Permissions,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<Vec<BrokerInfo>>> {
    api.wait_for_consistency(query.consistency).await?;
    let mut brokers: Vec<_> =
        api.consensus.read(|state| state.brokers().map(|broker| broker_info(state, broker)).collect());
    count_visible_partitions(&api, &permissions, &mut brokers);
    for broker in &mut brokers {
        show_heartbeat(&api, broker);
    }
    Ok(Json(brokers))
}

/// Handles `GET_BROKER`.
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    permissions: Permissions,
    PathParams(id): PathParams<BrokerId>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<BrokerInfo>> {
    api.wait_for_consistency(query.consistency).await?;
    let found = api.consensus.read(|state| state.broker(id).map(|broker| broker_info(state, broker)));
    let mut broker = found.ok_or_else(|| unknown_broker(id))?;
    count_visible_partitions(&api, &permissions, slice::from_mut(&mut broker));
    show_heartbeat(&api, &mut broker);
    Ok(Json(broker))
}

/// Counts only the partitions of visible topics if the user lacks the Describe permission on the
/// cluster. Otherwise, the totals would reveal that other topics exist.
fn count_visible_partitions(api: &Api, permissions: &Permissions, brokers: &mut [BrokerInfo]) {
    if permissions.sees(ResourceType::Cluster, CLUSTER_NAME) {
        return;
    }
    for broker in brokers.iter_mut() {
        (broker.leader_partitions, broker.replica_partitions) = (0, 0);
    }
    let state = api.consensus.read(Clone::clone);
    let visible = state.topics().filter(|it| permissions.sees(ResourceType::Topic, it.topic_name.as_str()));
    for partition in visible.flat_map(|topic| &topic.partitions) {
        for broker in brokers.iter_mut() {
            broker.leader_partitions += usize::from(partition.leader == Some(broker.broker_id));
            broker.replica_partitions += usize::from(partition.replicas.contains(&broker.broker_id));
        }
    }
}

/// Adds the last heartbeat, which only the controller knows.
pub(super) fn show_heartbeat(api: &Api, broker: &mut BrokerInfo) {
    broker.condition = api.controller.condition(broker.broker_id);
    let heartbeat = api.controller.last_heartbeat(broker.broker_id);
    broker.last_heartbeat = heartbeat.map(|heartbeat| heartbeat.at_ms);
    broker.metadata_version = heartbeat.and_then(|heartbeat| heartbeat.metadata_version);
    broker.last_caught_up = heartbeat.and_then(|heartbeat| heartbeat.caught_up_ms);
}

/// Handles `REMOVE_BROKER`.
pub(super) async fn remove(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    PathParams(id): PathParams<BrokerId>,
) -> ApiResult<StatusCode> {
    require_stopped(&api, proposer.term(), id).await?;
    match proposer.propose(Command::RemoveBroker { broker_id: id }).await?.0 {
        CommandOutcome::Done { .. } => Ok(StatusCode::NO_CONTENT),
        other => Err(unexpected_outcome(&other)),
    }
}

/// Refuses to remove a running broker, because it would register again immediately. Brokers that
/// still have replicas are skipped, since their removal fails later with a more specific error.
async fn require_stopped(api: &Api, term: Term, id: BrokerId) -> ApiResult<()> {
    let broker = api.consensus.read(|state| match state.replica_partitions(id) {
        0 => state.broker(id).cloned(),
        _ => None,
    });
    let Some(broker) = broker else { return Ok(()) };
    if api.controller.is_gone(term, &broker).await {
        return Ok(());
    }
    let detail = format!("broker {id} is still running and would register again; stop it first");
    Err(Problem::new(ErrorCode::BrokerRunning, detail).with("brokerId", id.0).into())
}

/// Converts a broker to its API representation, without its last heartbeat.
pub(super) fn broker_info(state: &Metadata, broker: &Broker) -> BrokerInfo {
    let id = broker.broker_id;
    BrokerInfo {
        cordoned: state.broker_configs().is_cordoned(id),
        ..BrokerInfo::new(broker, state.leader_partitions(id), state.replica_partitions(id))
    }
}

pub(super) fn unknown_broker(id: BrokerId) -> ProblemResponse {
    Problem::new(ErrorCode::UnknownBroker, format!("broker {id} is not registered"))
        .with("brokerId", id.0)
        .into()
}
