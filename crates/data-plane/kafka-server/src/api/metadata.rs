//! Metadata (3), versions 0 to 13: brokers, topics and partition leaders.
//!
//! - If `auto.create.topics.enable` is set, a request for a missing topic creates it. The response
//!   contains the new topic, or UNKNOWN_TOPIC_OR_PARTITION if the creation took too long. Clients
//!   then retry.
//! - Every broker names itself as the controller, because it forwards changes. A broker that is not
//!   in the returned broker list names a listed broker instead.
//! - A leader that has lost contact with the controllers may have been replaced. It reports that
//!   its partitions have no leader, so that clients ask another broker.
//! - Brokers are listed with their address on the listener that the client is connected to. Brokers
//!   that are offline or lack this listener are not listed. The partitions that they lead are
//!   reported as leaderless.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use access::binding::CLUSTER_NAME;
use common::{BrokerStatus, CollectTree, ListenerName, Partition, Topic, TopicName};
use kafka_wire::messages::{
    MetadataRequest, MetadataResponse,
    metadata::{
        MetadataRequestTopic, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    },
};
use metadata_core::State;
use replica_manager::TopicRef;
use settings::broker_config;
use shares::reserved_topic_configs;
use uuid::Uuid;

use super::{
    create_topics::{self, NewTopic},
    prelude::*,
    shared::{
        operations::{self, if_requested},
        request_items::run_concurrently,
        topics::{Node, choose_controller, is_listed, wait_for_brokers},
    },
};
use crate::cost::{LISTED_BYTES, repeats::merge};

/// How long a client waits for a topic that is created automatically.
const AUTO_CREATE_WAIT: Duration = Duration::from_secs(5);

/// The maximum number of topics that one request creates. Clients ask again for the others.
const AUTO_CREATE_MAX: usize = 100;

/// First version that lists replicas on unavailable brokers.
const OFFLINE_REPLICAS_SINCE: i16 = 1;

/// First version that distinguishes leaders that lack the client's listener from missing leaders.
const LISTENER_ERROR_SINCE: i16 = 6;

/// First version in which a client can disable automatic creation.
const ALLOW_AUTO_CREATE_SINCE: i16 = 4;

impl Api for MetadataRequest {
    const PERMISSION: Permission = Permission::new(
        Need::Topic(Operation::Describe),
        "Describe on the topics; to create missing topics, also Create",
    );
    const COST: Cost<Self> = Cost { merge_repeats, state_bytes, ..Cost::READS };
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: MetadataRequest) -> MetadataResponse {
    let requested = match request.topics {
        None => None,
        // Before version 1, an empty list stands for all topics.
        Some(topics) if topics.is_empty() && context.version() == 0 => None,
        Some(topics) => Some(topics),
    };
    let may_create = context.version() < ALLOW_AUTO_CREATE_SINCE || request.allow_auto_topic_creation;
    if let Some(requested) = &requested
        && may_create
        && context.server.config.get(broker_config::AUTO_CREATE_TOPICS_ENABLE)
    {
        let names = requested.iter().filter(|topic| topic.topic_id.is_nil());
        create_missing(&context, names.filter_map(|topic| topic.name.as_deref()).collect_tree()).await;
    }
    let server = &context.server;
    wait_for_brokers(&context).await;
    let listener = context.listener();
    let on_topic = if_requested(request.include_topic_authorized_operations, operations::ON_TOPIC);
    let mut response = server.image.read(|state| {
        let topics = match &requested {
            None => state.topics().map(|topic| describe_topic(state, topic, listener, on_topic)).collect(),
            Some(requested) => requested
                .iter()
                .map(|topic| {
                    let name = topic.name.as_deref().unwrap_or_default();
                    let topic_ref = TopicRef::new(!topic.topic_id.is_nil(), name, topic.topic_id);
                    match topic_ref.find(state) {
                        Some(found) => describe_topic(state, &found, listener, on_topic),
                        None => unknown_topic(topic_ref, name, topic.topic_id),
                    }
                })
                .collect(),
        };
        let listed = state.brokers().filter_map(|broker| Node::find(state, broker.broker_id, listener));
        let brokers: Vec<_> = listed.map(broker).collect();
        MetadataResponse {
            controller_id: choose_controller(server.settings.broker_id, brokers.iter().map(|it| it.node_id)),
            brokers,
            cluster_id: Some(server.settings.cluster_id.0.clone()),
            topics,
            cluster_authorized_operations: if_requested(
                request.include_cluster_authorized_operations,
                operations::ON_CLUSTER,
            ),
            ..MetadataResponse::default()
        }
    });
    if let Some(topic) =
        response.topics.iter().find(|it| it.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    {
        context.note_error(
            topic.error_code,
            topic.name.as_deref().unwrap_or_default(),
            "the topic does not exist",
        );
    }
    if context.version() < OFFLINE_REPLICAS_SINCE {
        remove_offline_replicas(&mut response);
    }
    if context.version() < LISTENER_ERROR_SINCE {
        replace_listener_errors(&mut response);
    }
    if !server.partitions.services().has_session() {
        remove_isolated_leader(&context, &mut response);
    }
    response
}

/// Replaces LISTENER_NOT_FOUND, which older clients do not recognize.
fn replace_listener_errors(response: &mut MetadataResponse) {
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if partition.error_code == ErrorCode::LISTENER_NOT_FOUND {
            partition.error_code = ErrorCode::LEADER_NOT_AVAILABLE;
        }
    }
}

/// Removes replicas on unavailable brokers and sets REPLICA_NOT_AVAILABLE for their partitions.
fn remove_offline_replicas(response: &mut MetadataResponse) {
    let available: BTreeSet<i32> = response.brokers.iter().map(|broker| broker.node_id).collect_tree();
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        let total = partition.replica_nodes.len() + partition.isr_nodes.len();
        partition.replica_nodes.retain(|id| available.contains(id));
        partition.isr_nodes.retain(|id| available.contains(id));
        let is_missing_replicas = partition.replica_nodes.len() + partition.isr_nodes.len() < total;
        if is_missing_replicas && partition.error_code.is_none() {
            partition.error_code = ErrorCode::REPLICA_NOT_AVAILABLE;
        }
    }
}

/// If this broker has lost contact with the controllers, removes it as the leader of partitions
/// that it does not serve. Otherwise, clients would keep coming back to it.
fn remove_isolated_leader(context: &RequestContext, response: &mut MetadataResponse) {
    let server = &context.server;
    let (mut has_removed, mut serves_any) = (false, false);
    for topic in &mut response.topics {
        let led = topic.partitions.iter_mut().filter(|it| it.leader_id == server.settings.broker_id.0);
        for partition in led {
            let found = server.partitions.requested(TopicRef::Id(topic.topic_id), partition.partition_index);
            if found.is_ok_and(|found| found.is_cut_off()) {
                (partition.leader_id, partition.error_code) = (-1, ErrorCode::LEADER_NOT_AVAILABLE);
                has_removed = true;
            } else {
                serves_any = true;
            }
        }
    }
    if has_removed && !serves_any {
        context.send_client_elsewhere();
    }
}

/// Creates the topics that do not exist, and waits until they appear in this broker's metadata.
async fn create_missing(context: &RequestContext, names: BTreeSet<&str>) {
    let server = &context.server;
    let is_missing = |name: &TopicName| server.image.read(|state| state.topic(name.as_str()).is_none());
    let missing = names.into_iter().filter_map(|name| TopicName::new(name).ok()).filter(is_missing);
    // A topic can have been deleted since the permission check.
    let may_create =
        |name: &TopicName| !name.is_internal() && context.permissions().may_create_topic(name.as_str());
    let creations = missing.filter(may_create).map(|name| async move {
        // A consumer may subscribe before the brokers have created a topic with a reserved name.
        let configs = reserved_topic_configs(name.as_str(), &server.config).unwrap_or_default();
        let new_topic = NewTopic { name: name.as_str().to_owned(), configs, ..NewTopic::default() };
        match create_topics::create(context, &new_topic).await {
            Ok(_) => {}
            // This broker's metadata is behind. Some clients, such as aiokafka, do not ask again.
            Err(error) if error.code == ErrorCode::TOPIC_ALREADY_EXISTS => {
                server.image.wait_for(|state| state.topic(name.as_str()).map(|_| ())).await;
            }
            Err(error) => {
                tracing::debug!(
                    event = "kafka.auto_create", topic = %name, code = %error.code,
                    "cannot create the topic: {}", error.message,
                );
            }
        }
    });
    // Topics that are not ready after the timeout are reported as unknown.
    let _ =
        tokio::time::timeout(AUTO_CREATE_WAIT, run_concurrently(creations.take(AUTO_CREATE_MAX).collect()))
            .await;
}

fn broker(node: Node) -> MetadataResponseBroker {
    MetadataResponseBroker { node_id: node.id, host: node.host, port: node.port, rack: node.rack }
}

fn describe_topic(
    state: &State,
    topic: &Topic,
    listener: &ListenerName,
    operations: i32,
) -> MetadataResponseTopic {
    let describe = |partition| describe_partition(state, partition, listener);
    MetadataResponseTopic {
        error_code: ErrorCode::NONE,
        name: Some(topic.topic_name.as_str().to_owned()),
        topic_id: topic.topic_id.0,
        is_internal: topic.topic_name.is_internal(),
        partitions: topic.partitions.iter().map(describe).collect(),
        topic_authorized_operations: operations,
    }
}

pub(super) fn describe_partition(
    state: &State,
    partition: &Partition,
    listener: &ListenerName,
) -> MetadataResponsePartition {
    let leader = partition.leader.filter(|leader| is_listed(state, *leader, listener));
    let is_offline = |id: &&common::BrokerId| {
        state.broker(**id).is_none_or(|broker| broker.status == BrokerStatus::Offline)
    };
    MetadataResponsePartition {
        error_code: match (leader, partition.leader) {
            (Some(_), _) => ErrorCode::NONE,
            (None, Some(id)) if !is_offline(&&id) => ErrorCode::LISTENER_NOT_FOUND,
            (None, _) => ErrorCode::LEADER_NOT_AVAILABLE,
        },
        partition_index: partition.id.0,
        leader_id: leader.map_or(-1, |leader| leader.0),
        leader_epoch: partition.leader_epoch.0,
        replica_nodes: partition.replicas.iter().map(|id| id.0).collect(),
        isr_nodes: partition.isr.iter().map(|id| id.0).collect(),
        offline_replicas: partition.replicas.iter().filter(is_offline).map(|id| id.0).collect(),
    }
}

fn unknown_topic(topic_ref: TopicRef<'_>, name: &str, topic_id: Uuid) -> MetadataResponseTopic {
    let is_invalid = matches!(topic_ref, TopicRef::Name(name) if TopicName::new(name).is_err());
    MetadataResponseTopic {
        error_code: if is_invalid { ErrorCode::INVALID_TOPIC_EXCEPTION } else { topic_ref.unknown_error() },
        name: Some(name.to_owned()),
        topic_id,
        topic_authorized_operations: operations::NOT_REQUESTED,
        ..MetadataResponseTopic::default()
    }
}

fn authorize(mut request: MetadataRequest, guard: &Guard<'_>) -> Verdict<MetadataRequest> {
    let mut refused = Vec::new();
    let may_create = (guard.version() < ALLOW_AUTO_CREATE_SINCE || request.allow_auto_topic_creation)
        && guard.context.server.config.get(broker_config::AUTO_CREATE_TOPICS_ENABLE);
    if let Some(topics) = &mut request.topics {
        topics.retain(|topic| {
            let error = refuse(guard, topic, may_create);
            let is_allowed = error.is_none();
            refused.extend(error);
            is_allowed
        });
    }
    // In version 0, an empty list means all topics.
    let has_only_refused = !refused.is_empty() && request.topics.as_ref().is_some_and(Vec::is_empty);
    Verdict::Allowed(
        request,
        Box::new(move |response, guard| {
            if has_only_refused {
                response.topics.clear();
            }
            response.topics.retain(|topic| {
                let name = topic.name.as_deref().unwrap_or_default();
                !topic.error_code.is_none() || guard.sees_topic(name)
            });
            for topic in &mut response.topics {
                let name = topic.name.as_deref().unwrap_or_default();
                guard.limit(&mut topic.topic_authorized_operations, ResourceType::Topic, name);
            }
            guard.limit(&mut response.cluster_authorized_operations, ResourceType::Cluster, CLUSTER_NAME);
            response.topics.extend(refused);
        }),
    )
}

/// Returns the error for a topic that the client may not see, or may not create.
fn refuse(
    guard: &Guard<'_>,
    topic: &MetadataRequestTopic,
    may_create: bool,
) -> Option<MetadataResponseTopic> {
    let by_id = guard.topic_name(topic.topic_id);
    let is_by_id = !topic.topic_id.is_nil();
    // An unknown id gets its own error from the handler.
    let name = if is_by_id { by_id.as_deref()? } else { topic.name.as_deref()? };
    let is_allowed = guard.topic(Operation::Describe, name)
        && (is_by_id
            || !may_create
            || guard.state().topic(name).is_some()
            || guard.permissions().may_create_topic(name));
    (!is_allowed).then(|| MetadataResponseTopic {
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        // The response to a lookup by id must not reveal the name, and vice versa.
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        topic_authorized_operations: operations::NOT_REQUESTED,
        ..MetadataResponseTopic::default()
    })
}

fn merge_repeats(request: &mut MetadataRequest) {
    // The name is ignored if the topic has an id.
    let key = |it: &MetadataRequestTopic| (it.topic_id, it.name.clone().filter(|_| it.topic_id.is_nil()));
    if let Some(topics) = &mut request.topics {
        merge(topics, key, |_, _| {});
    }
}

fn state_bytes(request: &MetadataRequest, context: &RequestContext) -> usize {
    let partitions: usize = context.server.image.read(|state| {
        let find = |it: &MetadataRequestTopic| {
            TopicRef::new(!it.topic_id.is_nil(), it.name.as_deref().unwrap_or_default(), it.topic_id)
                .find(state)
        };
        // In version 0, an empty list requests all topics.
        match request.topics.as_ref().filter(|topics| !topics.is_empty() || context.version() > 0) {
            Some(topics) => topics.iter().filter_map(find).map(|topic| topic.partitions.len()).sum(),
            None => state.topics().map(|topic| topic.partitions.len()).sum(),
        }
    });
    LISTED_BYTES * partitions
}
