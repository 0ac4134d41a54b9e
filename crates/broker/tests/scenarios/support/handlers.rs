//! The HTTP handlers of the simulated metadata nodes.

use axum::{
    Json, Router,
    extract::{Path, Query, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::{delete, get, patch, post},
};
use common::{BrokerId, BrokerStatus, DirectoryId, IncarnationId, NodeId, Term};
use http_api::{
    AlterTopicRequest, BrokerInfo, ClusterImage, ClusterMetadata, ControllerInfo, CreateTopicRequest, Delta,
    DeltaSet, ErrorCode, HeartbeatRequest, HeartbeatResponse, Problem, RegisterBrokerRequest,
    RegisterBrokerResponse, TopicInfo,
    acls::{AlterAclsRequest, AlterAclsResponse},
    broker_configs::{AlterBrokerConfigsRequest, BrokerConfigsInfo},
    elections::{ElectLeadersRequest, ElectLeadersResponse},
    features::{FeatureLevel, SetFeatureLevelRequest},
    group_configs::{AlterGroupConfigsRequest, GroupConfigsInfo},
    headers,
    internal_topics::CreateInternalTopicRequest,
    isr::{AlterIsrRequest, AlterIsrResponse},
    paths,
    producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse},
    query::{ClusterQuery, HistoryQuery},
    quotas::{AlterQuotasRequest, QuotaList},
};
use metadata_core::{
    Command, CommandOutcome,
    command::{BROKER_KEYS_LEVEL, IsrChange, LISTENERS_LEVEL},
};
use uuid::Uuid;

use super::{QuorumState, SharedState};

async fn alter_acls(State(node): NodeState, Json(request): Json<AlterAclsRequest>) -> Response {
    let removed: Vec<_> = {
        let state = node.1.lock().unwrap();
        request.remove.iter().map(|filter| state.metadata.access().acls().matching(filter)).collect()
    };
    let command = Command::AlterAcls { added: request.add, removed: removed.concat() };
    apply_and_respond(&node, command, |state, _| {
        let metadata_version = state.metadata.version();
        Json(AlterAclsResponse { removed, metadata_version }).into_response()
    })
}

async fn alter_quotas(State(node): NodeState, Json(request): Json<AlterQuotasRequest>) -> Response {
    let AlterQuotasRequest { entity, limits } = request;
    apply_and_respond(&node, Command::AlterQuotas { entity, limits }, |state, _| {
        let metadata_version = state.metadata.version();
        Json(QuotaList { quotas: Vec::new(), metadata_version }).into_response()
    })
}

type NodeState = State<(u64, SharedState)>;

pub(super) fn router(id: u64, quorum: SharedState) -> Router {
    Router::new()
        .route(paths::CONTROLLER, get(controller))
        .route(paths::BROKERS, post(register))
        .route(paths::BROKER, delete(remove_broker))
        .route(paths::HEARTBEAT, post(heartbeat))
        .route(paths::CLUSTER, get(cluster))
        .route(paths::ISR, post(alter_isr))
        .route(paths::INTERNAL_TOPICS, post(create_internal_topic))
        .route(paths::PRODUCER_IDS, post(allocate_producer_ids))
        .route(paths::HISTORY, get(history))
        .route(paths::TOPICS, post(create_topic))
        .route(paths::TOPIC, patch(alter_topic).delete(delete_topic))
        .route(paths::BROKER_CONFIGS, patch(alter_all_brokers))
        .route(paths::CONFIGS_OF_BROKER, patch(alter_broker))
        .route(paths::CONFIGS_OF_GROUP, patch(alter_group))
        .route(paths::FEATURES, get(feature_level).post(set_feature_level))
        .route(paths::ACLS, post(alter_acls))
        .route(paths::QUOTAS, patch(alter_quotas))
        .route(paths::ELECTIONS, post(elect))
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
    /// The leader that a node knows.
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
        ..
    } = request;
    let mut command = registration(broker_id, incarnation_id.0, host, port, directory_id, previous_is_gone);
    if let Command::RegisterBroker {
        kafka_port: port,
        listeners: named,
        public_key,
        directory_stamps: stamps,
        ..
    } = &mut command
    {
        *port = kafka_port;
        *stamps = if state.stores_stamps { directory_stamps } else { Vec::new() };
        *named = if state.metadata.feature_level() >= LISTENERS_LEVEL { listeners } else { Vec::new() };
        let proof = headers.get(http_api::headers::BROKER_PROOF).unwrap().to_str().unwrap();
        let key = proof.parse::<common::BrokerProof>().unwrap().public_key();
        *public_key = Some(key).filter(|_| state.metadata.feature_level() >= BROKER_KEYS_LEVEL);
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
        return Json(ClusterMetadata::Deltas(DeltaSet { from_version, version, deltas }));
    }
    state.full_responses += 1;
    let metadata = &state.metadata;
    Json(ClusterMetadata::Full(Box::new(ClusterImage {
        cluster_id: metadata.cluster_id().clone(),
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

async fn create_internal_topic(
    State((id, quorum)): NodeState,
    Json(request): Json<CreateInternalTopicRequest>,
) -> Response {
    let mut state = quorum.lock().unwrap();
    if let Err(response) = state.check_leader(id) {
        return response;
    }
    let CreateInternalTopicRequest { topic_name, num_partitions, replication_factor, configs, .. } = request;
    let command = Command::CreateTopic {
        topic_name,
        topic_id: common::TopicId(Uuid::new_v4()),
        num_partitions,
        replication_factor,
        configs,
        assignments: None,
        placement_seed: 0,
        internal: true,
    };
    match state.apply(command).result {
        Ok(CommandOutcome::Topic { topic }) => {
            (StatusCode::CREATED, Json(TopicInfo::from(topic.as_ref().clone()))).into_response()
        }
        Ok(other) => panic!("{other:?}"),
        Err(metadata_core::Rejection::TopicAlreadyExists { .. }) => problem(ErrorCode::TopicAlreadyExists),
        Err(rejection) => rejected(&rejection),
    }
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

async fn allocate_producer_ids(
    State(node): NodeState,
    Json(request): Json<AllocateProducerIdsRequest>,
) -> Response {
    let AllocateProducerIdsRequest { broker_id, broker_epoch } = request;
    let command = Command::AllocateProducerIds { broker_id, broker_epoch, first_of_cluster: None };
    apply_and_respond(&node, command, |_, outcome| match outcome {
        CommandOutcome::ProducerIds { first, count } => {
            Json(AllocateProducerIdsResponse { first_producer_id: first, count }).into_response()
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

async fn create_topic(State(node): NodeState, Json(request): Json<CreateTopicRequest>) -> Response {
    let command = Command::CreateTopic {
        topic_name: common::TopicName::new(&request.topic_name).unwrap(),
        topic_id: common::TopicId(Uuid::new_v4()),
        num_partitions: request.num_partitions.map_or(-1, |number| i32::try_from(number).unwrap()),
        replication_factor: request.replication_factor.map_or(-1, |number| i16::try_from(number).unwrap()),
        configs: request.configs,
        assignments: request.assignments,
        placement_seed: 0,
        internal: false,
    };
    apply_and_respond(&node, command, |_, outcome| match outcome {
        CommandOutcome::Topic { topic } => {
            (StatusCode::CREATED, Json(TopicInfo::from(topic.as_ref().clone()))).into_response()
        }
        other => panic!("{other:?}"),
    })
}

async fn delete_topic(State(node): NodeState, Path(name): Path<String>) -> Response {
    let command = Command::DeleteTopic { topic_name: common::TopicName::new(&name).unwrap(), time_ms: None };
    apply_and_respond(&node, command, |_, outcome| match outcome {
        CommandOutcome::TopicDeleted => StatusCode::NO_CONTENT.into_response(),
        other => panic!("{other:?}"),
    })
}

async fn alter_topic(
    State(node): NodeState,
    Path(name): Path<String>,
    Json(request): Json<AlterTopicRequest>,
) -> Response {
    let command = Command::AlterTopic {
        topic_name: common::TopicName::new(&name).unwrap(),
        num_partitions: request.num_partitions.map(|number| i32::try_from(number).unwrap()),
        configs: request.configs,
        assignments: request.assignments,
        placement_seed: 0,
    };
    apply_and_respond(&node, command, |_, outcome| match outcome {
        CommandOutcome::Topic { topic } => Json(TopicInfo::from(topic.as_ref().clone())).into_response(),
        other => panic!("{other:?}"),
    })
}

async fn elect(State(node): NodeState, Json(request): Json<ElectLeadersRequest>) -> Response {
    assert!(!request.unclean);
    let partitions = request.partitions.into_iter().map(|it| (it.topic_name, it.partition)).collect();
    apply_and_respond(&node, Command::ElectPreferredLeaders { partitions }, |state, outcome| match outcome {
        CommandOutcome::Elections { elected, results } => {
            let results = results.into_iter().map(Into::into).collect();
            let metadata_version = state.metadata.version();
            Json(ElectLeadersResponse { elected, metadata_version, results }).into_response()
        }
        other => panic!("{other:?}"),
    })
}

async fn remove_broker(State(node): NodeState, Path(broker_id): Path<BrokerId>) -> Response {
    apply_and_respond(&node, Command::RemoveBroker { broker_id }, |_, _| {
        StatusCode::NO_CONTENT.into_response()
    })
}

async fn alter_all_brokers(
    State(node): NodeState,
    Json(request): Json<AlterBrokerConfigsRequest>,
) -> Response {
    alter_configs(&node, None, request)
}

async fn alter_broker(
    State(node): NodeState,
    Path(id): Path<BrokerId>,
    Json(request): Json<AlterBrokerConfigsRequest>,
) -> Response {
    alter_configs(&node, Some(id), request)
}

fn alter_configs(
    node: &(u64, SharedState),
    broker_id: Option<BrokerId>,
    request: AlterBrokerConfigsRequest,
) -> Response {
    let command = Command::AlterBrokerConfigs { broker_id, configs: request.configs };
    apply_and_respond(node, command, |state, _| {
        let configs_by_broker = state.metadata.broker_configs();
        let of_broker = |id| configs_by_broker.broker(id).cloned().unwrap_or_default();
        let configs = broker_id.map_or_else(|| configs_by_broker.cluster_wide().clone(), of_broker);
        let metadata_version = state.metadata.version();
        Json(BrokerConfigsInfo { broker_id, configs, metadata_version }).into_response()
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

async fn feature_level(State((_, quorum)): NodeState) -> Json<FeatureLevel> {
    let state = quorum.lock().unwrap();
    Json(FeatureLevel {
        level: state.metadata.feature_level(),
        max_level: metadata_core::command::FEATURE_LEVEL_MAX,
        metadata_version: state.metadata.version(),
    })
}

async fn set_feature_level(State(node): NodeState, Json(request): Json<SetFeatureLevelRequest>) -> Response {
    let level = request.level;
    let level_max = metadata_core::command::FEATURE_LEVEL_MAX;
    apply_and_respond(&node, Command::SetFeatureLevel { level, level_max }, |state, _| {
        let metadata_version = state.metadata.version();
        Json(FeatureLevel { level, max_level: level_max, metadata_version }).into_response()
    })
}
