//! The HTTP handlers of the scripted metadata nodes.

use axum::{
    Json, Router,
    extract::{Path, Query, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::{get, patch, post},
};
use common::{BrokerId, BrokerStatus, DirectoryId, IncarnationId, NodeId, Term};
use http_api::{
    BrokerInfo, ClusterImage, ClusterMetadata, ControllerInfo, Delta, DeltaSet, ErrorCode, HeartbeatRequest,
    HeartbeatResponse, Problem, RegisterBrokerRequest, RegisterBrokerResponse, TopicInfo,
    broker_configs::{AlterBrokerConfigsRequest, BrokerConfigsInfo},
    group_configs::{AlterGroupConfigsRequest, GroupConfigsInfo},
    headers,
    isr::{AlterIsrRequest, AlterIsrResponse},
    query::{ClusterQuery, HistoryQuery},
    routes,
};
use metadata_core::{Command, CommandOutcome, command::IsrChange};
use uuid::Uuid;

use super::{QuorumState, SharedState};

type NodeState = State<(u64, SharedState)>;

pub(super) fn router(id: u64, quorum: SharedState) -> Router {
    Router::new()
        .route(routes::GET_CONTROLLER.path, get(controller))
        .route(routes::REGISTER_BROKER.path, post(register))
        .route(routes::HEARTBEAT.path, post(heartbeat))
        .route(routes::GET_CLUSTER.path, get(cluster))
        .route(routes::ALTER_ISR.path, post(alter_isr))
        .route(routes::GET_HISTORY.path, get(history))
        .route(routes::ALTER_CLUSTER_BROKER_CONFIGS.path, patch(alter_all_brokers))
        .route(routes::ALTER_GROUP_CONFIGS.path, patch(alter_group))
        .with_state((id, quorum))
}

pub(super) fn registration(
    broker_id: BrokerId,
    incarnation: Uuid,
    host: String,
    port: u16,
    directory_id: Option<DirectoryId>,
    previous_is_gone: bool,
) -> Command {
    Command::RegisterBroker {
        broker_id,
        incarnation_id: IncarnationId(incarnation),
        host,
        port,
        kafka_port: None,
        listeners: Vec::new(),
        rack: None,
        remote_storage: false,
        capacity: None,
        public_key: None,
        directory_id,
        directory_stamps: Vec::new(),
        previous_is_gone,
    }
}

fn problem(code: ErrorCode) -> Response {
    let status = StatusCode::from_u16(code.status()).unwrap();
    (status, Json(Problem::new(code, format!("simulated error {code}")))).into_response()
}

fn rejected(rejection: &metadata_core::Rejection) -> Response {
    let code = match rejection {
        metadata_core::Rejection::DuplicateBrokerId { .. } => ErrorCode::DuplicateBrokerId,
        metadata_core::Rejection::StaleBrokerEpoch { .. } => ErrorCode::StaleBrokerEpoch,
        metadata_core::Rejection::UnknownBroker { .. } => ErrorCode::UnknownBroker,
        other => panic!("unexpected rejection: {other}"),
    };
    problem(code)
}

impl QuorumState {
    fn leader_known_to(&self, node: u64) -> Option<ControllerInfo> {
        let (leader, term) = match self.stale_leaders.get(&node) {
            Some(stale) => *stale,
            None => (self.leader?, self.term),
        };
        Some(ControllerInfo {
            controller_id: NodeId(leader),
            controller_url: self.urls[&leader].clone(),
            controller_term: Term(term),
            timestamp: runtime::clock::unix_ms(),
        })
    }

    /// Returns the controller information if the node is the leader, and otherwise the error
    /// response.
    fn check_leader(&self, node: u64) -> Result<ControllerInfo, Response> {
        match self.leader_known_to(node) {
            Some(info) if info.controller_id == NodeId(node) => Ok(info),
            Some(info) => {
                let names = [
                    (headers::CONTROLLER_LEADER, info.controller_id.to_string()),
                    (headers::CONTROLLER_URL, info.controller_url),
                ];
                Err((names, problem(ErrorCode::NotController)).into_response())
            }
            None => Err(problem(ErrorCode::NotController)),
        }
    }
}

async fn controller(State((id, quorum)): NodeState) -> Response {
    match quorum.lock().unwrap().leader_known_to(id) {
        Some(info) => Json(info).into_response(),
        None => problem(ErrorCode::NotController),
    }
}

async fn register(
    State((id, quorum)): NodeState,
    headers: HeaderMap,
    Json(request): Json<RegisterBrokerRequest>,
) -> Response {
    let mut state = quorum.lock().unwrap();
    let controller_info = match state.check_leader(id) {
        Ok(info) => info,
        Err(response) => return response,
    };
    state.registrations += 1;
    let previous_is_gone = state.previous_is_gone;
    let RegisterBrokerRequest {
        broker_id,
        host,
        port,
        kafka_port,
        listeners,
        incarnation_id,
        directory_id,
        directory_stamps,
        capacity,
        ..
    } = request;
    let mut command = registration(broker_id, incarnation_id.0, host, port, directory_id, previous_is_gone);
    if let Command::RegisterBroker {
        kafka_port: port,
        listeners: named,
        public_key,
        directory_stamps: stamps,
        capacity: stored_capacity,
        ..
    } = &mut command
    {
        *port = kafka_port;
        *stored_capacity = capacity;
        *stamps = if state.stores_stamps { directory_stamps } else { Vec::new() };
        *named = listeners;
        let proof = headers.get(http_api::headers::BROKER_PROOF).unwrap().to_str().unwrap();
        let key = proof.parse::<common::BrokerProof>().unwrap().public_key();
        *public_key = Some(key);
    }
    match state.apply(command).result {
        Ok(CommandOutcome::Broker { broker }) => {
            let response = RegisterBrokerResponse {
                broker_id,
                broker_epoch: broker.broker_epoch,
                data_lost: broker.disk_lost_at == Some(broker.broker_epoch),
                metadata_version: state.metadata.version(),
                controller_info,
            };
            (StatusCode::CREATED, Json(response)).into_response()
        }
        Ok(other) => panic!("{other:?}"),
        Err(rejection) => rejected(&rejection),
    }
}

async fn heartbeat(
    State((id, quorum)): NodeState,
    Path(broker_id): Path<BrokerId>,
    Json(request): Json<HeartbeatRequest>,
) -> Response {
    let mut state = quorum.lock().unwrap();
    let controller = match state.check_leader(id) {
        Ok(info) => info,
        Err(response) => return response,
    };
    if let Some(code) = state.heartbeat_error {
        return problem(code);
    }
    match state.metadata.broker(broker_id) {
        None => return problem(ErrorCode::UnknownBroker),
        Some(broker) if broker.broker_epoch != request.broker_epoch => {
            return problem(ErrorCode::StaleBrokerEpoch);
        }
        Some(broker) if broker.status == BrokerStatus::Offline => {
            state
                .apply(Command::UnfenceBroker { broker_id, broker_epoch: request.broker_epoch })
                .result
                .unwrap();
        }
        Some(_) => {}
    }
    if request.want_shutdown {
        state.apply(Command::DrainBroker { broker_id, broker_epoch: request.broker_epoch }).result.unwrap();
    }
    state.heartbeats.push((id, request));
    let broker_status = state.metadata.broker(broker_id).unwrap().status;
    Json(HeartbeatResponse {
        success: true,
        metadata_version: state.metadata.version(),
        controller_id: controller.controller_id,
        controller_term: controller.controller_term,
        broker_status,
        shutdown_notice: None,
        voters: Vec::new(),
        timestamp: runtime::clock::unix_ms(),
    })
    .into_response()
}

async fn cluster(State((_, quorum)): NodeState, Query(query): Query<ClusterQuery>) -> Json<ClusterMetadata> {
    let mut state = quorum.lock().unwrap();
    let version = state.metadata.version();
    if let Some(from_version) = query.since
        && let Some(events) = state.deltas.since(from_version)
    {
        let deltas = events.into_iter().map(|(version, event)| Delta { version, event }).collect();
        return Json(ClusterMetadata::Deltas(DeltaSet {
            from_version,
            version,
            changed_at: None,
            timeline: None,
            deltas,
        }));
    }
    state.full_responses += 1;
    let metadata = &state.metadata;
    Json(ClusterMetadata::Full(Box::new(ClusterImage {
        cluster_id: metadata.cluster_id().clone(),
        quorum_id: None,
        changed_at: None,
        timeline: None,
        version,
        full: true,
        controller_leader_id: None,
        controller_info: None,
        brokers: metadata.brokers().map(|broker| BrokerInfo::new(broker, 0, 0)).collect(),
        broker_configs: metadata.broker_configs().into(),
        group_configs: metadata.group_configs().iter().map(|(id, it)| (id.to_owned(), it.clone())).collect(),
        access: metadata.access().into(),
        feature_level: metadata.feature_level(),
        topics: metadata.topics().map(|topic| TopicInfo::from(topic.as_ref().clone())).collect(),
        deleted_topics: metadata.deleted_topics().iter().cloned().collect(),
        total_partitions: metadata.total_partitions(),
        active_metadata_nodes: Vec::new(),
    })))
}

/// Applies changes by which a broker leaves the ISR. Leaders get no result, because their followers
/// in the tests do not keep up and would be removed.
async fn alter_isr(State(node): NodeState, Json(request): Json<AlterIsrRequest>) -> Response {
    let AlterIsrRequest { broker_id, broker_epoch, changes } = request;
    let keeps_sender = |change: &IsrChange| change.new_isr.iter().any(|it| it.broker_id == broker_id);
    if changes.iter().any(keeps_sender) {
        return problem(ErrorCode::CommitUnknown);
    }
    let command = Command::AlterIsr { broker_id, broker_epoch, changes };
    apply_and_respond(&node, command, |state, outcome| match outcome {
        CommandOutcome::IsrChanges { results } => {
            let results = results.into_iter().map(Into::into).collect();
            let metadata_version = state.metadata.version();
            Json(AlterIsrResponse { metadata_version, results }).into_response()
        }
        other => panic!("{other:?}"),
    })
}

async fn history(
    State((_, quorum)): NodeState,
    Query(query): Query<HistoryQuery>,
) -> Json<Vec<http_api::HistoryEntry>> {
    let state = quorum.lock().unwrap();
    if state.history_is_lost {
        return Json(Vec::new());
    }
    let topic = query.topic.unwrap();
    let since = query.since.unwrap();
    let is_of_topic = |entry: &&http_api::HistoryEntry| {
        let after = &entry.after;
        let name = after["topicName"].as_str().or_else(|| after["topic"]["topicName"].as_str());
        entry.version > since && name == Some(&topic)
    };
    Json(state.history.iter().filter(is_of_topic).cloned().collect())
}

/// Applies a command at the leader. `respond` creates the response from the result.
fn apply_and_respond(
    (id, quorum): &(u64, SharedState),
    command: Command,
    respond: impl FnOnce(&QuorumState, CommandOutcome) -> Response,
) -> Response {
    let mut state = quorum.lock().unwrap();
    if let Err(response) = state.check_leader(*id) {
        return response;
    }
    match state.apply(command).result {
        Ok(outcome) => respond(&state, outcome),
        Err(rejection) => {
            let problem = Problem::from(rejection);
            (StatusCode::from_u16(problem.status).unwrap(), Json(problem)).into_response()
        }
    }
}

async fn alter_all_brokers(
    State(node): NodeState,
    Json(request): Json<AlterBrokerConfigsRequest>,
) -> Response {
    let command = Command::AlterBrokerConfigs { broker_id: None, configs: request.configs };
    apply_and_respond(&node, command, |state, _| {
        let configs = state.metadata.broker_configs().cluster_wide().clone();
        Json(BrokerConfigsInfo { broker_id: None, configs, metadata_version: state.metadata.version() })
            .into_response()
    })
}

async fn alter_group(
    State(node): NodeState,
    Path(group_id): Path<String>,
    Json(request): Json<AlterGroupConfigsRequest>,
) -> Response {
    let command = Command::AlterGroupConfigs { group_id: group_id.clone(), configs: request.configs };
    apply_and_respond(&node, command, |state, _| {
        let configs = state.metadata.group_configs().get(&group_id).cloned().unwrap_or_default();
        let metadata_version = state.metadata.version();
        Json(GroupConfigsInfo { group_id, configs, metadata_version }).into_response()
    })
}
