//! CreateTopics (19), versions 2 to 7: creates topics. The response is sent once the topics appear
//! in this broker's metadata.
//!
//! With `validate_only`, this broker predicts the controllers' decision from its metadata image.
//! Counts of -1 select the broker's defaults.
//!
//! A client can create `__consumer_offsets` and `__transaction_state` to choose their partition
//! count and replication factor, but not their settings. As in Kafka, counts of -1 then have the
//! same defaults as for other topics. `offsets.topic.*` and `transaction.state.log.*` apply only if
//! the first FindCoordinator request creates the topic.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::{
    BrokerId, TopicId, TopicName,
    topic_name::{
        CLUSTER_METADATA_TOPIC, CONSUMER_OFFSETS_TOPIC, INTERNAL_TOPICS, SHARE_GROUP_STATE_TOPIC,
        TRANSACTION_STATE_TOPIC,
    },
};
use coordinator_runtime::{CoordinatorTopic, CoordinatorTopicError};
use http_api::{CreateTopicRequest, TopicInfo};
use kafka_wire::messages::{
    CreateTopicsRequest, CreateTopicsResponse,
    create_topics::{CreatableTopic, CreatableTopicConfigs, CreatableTopicResult},
};
use metadata_client::api;
use metadata_core::{Command, CommandOutcome, Rejection, State};
use settings::{broker_config, topic_config};
use tokio::time::timeout_at;

use super::{
    prelude::*,
    shared::{
        Refusal,
        request_items::{duplicate_item, find_duplicates, run_in_two_steps},
    },
};
use crate::{Server, cost::SETTINGS_BYTES, errors};

#[derive(Debug, Clone, Default)]
pub(super) struct NewTopic {
    pub(super) name: String,
    /// Number of partitions. `None` stands for the broker's default.
    pub(super) partitions: Option<i32>,
    /// Replicas per partition. `None` stands for the broker's default.
    pub(super) replication_factor: Option<i16>,
    /// Replicas of each partition, instead of the two counts above.
    pub(super) assignments: Option<Vec<Vec<BrokerId>>>,
    pub(super) configs: BTreeMap<String, String>,
}

impl Api for CreateTopicsRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AnyOf(&[Need::Topic(Operation::Create), Need::Cluster(Operation::Create)]),
        "Create on the topics or the cluster",
    );
    const COST: Cost<Self> = Cost { extra_bytes, ..Cost::SMALL_ITEMS };
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

#[expect(clippy::async_yields_async, reason = "`run_in_two_steps` awaits both futures")]
async fn handle(context: Arc<RequestContext>, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let deadline = context.arrived + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    if request.validate_only {
        context.catch_up().await;
    }
    let duplicates = find_duplicates(request.topics.iter().map(|topic| topic.name.as_str()));
    let context = &*context;
    let duplicates = &duplicates;
    let results = request.topics.iter().map(|topic| async move {
        let created = match parse_topic(topic) {
            _ if duplicates.contains(topic.name.as_str()) => Err(duplicate_item()),
            Err(refusal) => Err(refusal),
            Ok(new_topic) if request.validate_only => validate_only(&context.server, new_topic),
            // Boxed, so that only the items in progress take the memory of a call.
            Ok(new_topic) => timeout_at(deadline, Box::pin(commit_item(context, new_topic)))
                .await
                .unwrap_or_else(|_| Err(timed_out())),
        };
        async move {
            let topic_id = created.as_ref().ok().and_then(|created| created.topic_id);
            if let Some(id) = topic_id
                && timeout_at(deadline, wait_for_topic(&context.server, id)).await.is_err()
            {
                return failed_topic(&topic.name, timed_out());
            }
            match created {
                Ok(created) => created.into_result(&context.server),
                Err(refusal) => failed_topic(&topic.name, refusal),
            }
        }
    });
    CreateTopicsResponse {
        topics: run_in_two_steps(results.collect()).await,
        ..CreateTopicsResponse::default()
    }
}

fn timed_out() -> Refusal {
    let message = "timed out waiting for the new topic to appear in this broker's metadata";
    Refusal::new(ErrorCode::REQUEST_TIMED_OUT, message)
}

/// Waits until this broker knows a new topic. Another client may have deleted it since.
async fn wait_for_topic(server: &Server, id: TopicId) {
    let is_known =
        |state: &State| state.topic_by_id(id).is_some() || state.deleted_topics().get(id).is_some();
    server.image.wait_for(|state| is_known(state).then_some(())).await;
}

async fn commit_item(context: &RequestContext, new_topic: NewTopic) -> Result<CreatedTopic, Refusal> {
    let info = commit(context, &new_topic).await?;
    let partitions = i32::try_from(info.num_partitions).unwrap_or(i32::MAX);
    Ok(CreatedTopic {
        partitions,
        replicas: info.replication_factor,
        topic_id: Some(info.topic_id),
        new_topic,
    })
}

fn validate_only(server: &Server, new_topic: NewTopic) -> Result<CreatedTopic, Refusal> {
    let (partitions, replicas) = validate(server, &new_topic)?;
    Ok(CreatedTopic { topic_id: None, partitions, replicas, new_topic })
}

/// A topic that was created, or could be created with `validate_only`.
struct CreatedTopic {
    topic_id: Option<TopicId>,
    partitions: i32,
    replicas: i16,
    new_topic: NewTopic,
}

impl CreatedTopic {
    fn into_result(self, server: &Server) -> CreatableTopicResult {
        let own = coordinator_topic(server, &self.new_topic.name)
            .map_or(self.new_topic.configs, |topic| topic.configs(self.replicas));
        let configs = topic_config::SETTINGS.iter().filter_map(|setting| {
            let effective = server.topic_values(&own, self.replicas, setting).into_iter().next()?;
            Some(CreatableTopicConfigs {
                name: setting.name.to_owned(),
                is_sensitive: !topic_config::is_portable(setting.name, &effective.value),
                value: Some(effective.value),
                read_only: false,
                config_source: effective.source.code(),
            })
        });
        CreatableTopicResult {
            topic_id: self.topic_id.map(|id| id.0).unwrap_or_default(),
            num_partitions: self.partitions,
            replication_factor: self.replicas,
            configs: Some(configs.collect()),
            name: self.new_topic.name,
            ..CreatableTopicResult::default()
        }
    }
}

fn failed_topic(name: &str, refusal: Refusal) -> CreatableTopicResult {
    CreatableTopicResult {
        name: name.to_owned(),
        error_code: refusal.code,
        error_message: Some(refusal.message),
        num_partitions: -1,
        replication_factor: -1,
        configs: None,
        ..CreatableTopicResult::default()
    }
}

/// Parses a topic in the request and checks that its fields are consistent.
fn parse_topic(topic: &CreatableTopic) -> Result<NewTopic, Refusal> {
    let number = |value: i32| (value != -1).then_some(value);
    let mut configs = BTreeMap::new();
    for config in &topic.configs {
        let Some(value) = &config.value else {
            let message = format!("`{}` has no value", config.name);
            return Err(Refusal::new(ErrorCode::INVALID_CONFIG, message));
        };
        configs.insert(config.name.clone(), value.clone());
    }
    let mut new_topic = NewTopic {
        name: topic.name.clone(),
        partitions: number(topic.num_partitions),
        replication_factor: (topic.replication_factor != -1).then_some(topic.replication_factor),
        assignments: None,
        configs,
    };
    if !topic.assignments.is_empty() {
        if new_topic.partitions.is_some() || new_topic.replication_factor.is_some() {
            let message = "with assignments, the number of partitions and the replication factor must be -1";
            return Err(Refusal::new(ErrorCode::INVALID_REQUEST, message));
        }
        let mut by_index: BTreeMap<i32, Vec<BrokerId>> = BTreeMap::new();
        for assigned in &topic.assignments {
            by_index.insert(
                assigned.partition_index,
                assigned.broker_ids.iter().map(|id| BrokerId(*id)).collect(),
            );
        }
        let is_complete = by_index.keys().copied().eq(0..count(by_index.len()));
        if by_index.len() != topic.assignments.len() || !is_complete {
            let message = "assignments must contain each partition once, starting with partition 0";
            return Err(Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
        }
        new_topic.assignments = Some(by_index.into_values().collect());
    }
    Ok(new_topic)
}

/// Checks whether clients may create this internal topic.
fn check_internal_topic(new_topic: &NewTopic) -> Result<(), Refusal> {
    let refused = |message| Err(Refusal::new(ErrorCode::INVALID_REQUEST, message));
    let has_details = new_topic.assignments.is_some() || !new_topic.configs.is_empty();
    match new_topic.name.as_str() {
        name if has_details && INTERNAL_TOPICS.contains(&name) => refused(format!(
            "`{name}` cannot have settings or assignments; set only the number of partitions and replicas"
        )),
        CLUSTER_METADATA_TOPIC => {
            refused(format!("`{CLUSTER_METADATA_TOPIC}` belongs to the controllers and cannot be created"))
        }
        _ => Ok(()),
    }
}

/// Predicts the controllers' decision from this broker's metadata image. Returns the partition
/// count and the replication factor.
fn validate(server: &Server, new_topic: &NewTopic) -> Result<(i32, i16), Refusal> {
    let topic_name = TopicName::new(&new_topic.name)
        .map_err(|error| Refusal::new(ErrorCode::INVALID_TOPIC_EXCEPTION, error.to_string()))?;
    check_internal_topic(new_topic)?;
    let has_counts = new_topic.assignments.is_none();
    let (num_partitions, replication_factor) =
        if has_counts { partition_and_replica_count(server, new_topic) } else { (-1, -1) };
    let internal = topic_name.is_internal();
    let command = Command::CreateTopic {
        topic_name,
        topic_id: TopicId(uuid::Uuid::nil()),
        num_partitions,
        replication_factor,
        configs: new_topic.configs.clone(),
        assignments: new_topic.assignments.clone(),
        placement_seed: 0,
        internal,
    };
    match decide(server, &command)? {
        CommandOutcome::Topic { topic } => Ok((count(topic.partitions.len()), topic.replication_factor)),
        other => {
            let message = format!("unexpected outcome {other:?}");
            Err(Refusal::new(ErrorCode::UNKNOWN_SERVER_ERROR, message))
        }
    }
}

/// Evaluates a command without proposing it, for validate-only requests.
pub(super) fn decide(server: &Server, command: &Command) -> Result<CommandOutcome, Refusal> {
    let decided = server.image.read(|state| state.decide(state.version(), command));
    let refuse = |rejection: Rejection| {
        let message = rejection.to_string();
        Refusal::new(errors::from_rejection(rejection), message)
    };
    decided.map(|(outcome, _)| outcome).map_err(refuse)
}

fn count(length: usize) -> i32 {
    i32::try_from(length).unwrap_or(i32::MAX)
}

/// Returns the partition count and the replication factor, applying the broker's defaults. The
/// default replication factor is limited to the number of brokers.
fn partition_and_replica_count(server: &Server, new_topic: &NewTopic) -> (i32, i16) {
    let default_replicas = || {
        let replicas_max = server.image.replicas_max(server.settings.configured_brokers);
        let replicas = server.config.get(broker_config::DEFAULT_REPLICATION_FACTOR);
        i16::try_from(replicas).unwrap_or(i16::MAX).min(replicas_max)
    };
    let replicas = new_topic.replication_factor.unwrap_or_else(default_replicas);
    (
        new_topic.partitions.unwrap_or_else(|| server.config.get(broker_config::NUM_PARTITIONS)),
        // The metadata node does the same, but does not see requests that only validate.
        if server.settings.is_dev_cluster { replicas.min(1) } else { replicas },
    )
}

/// Creates a topic and waits until it appears in this broker's metadata.
pub(super) async fn create(context: &RequestContext, new_topic: &NewTopic) -> Result<TopicInfo, Refusal> {
    let info = commit(context, new_topic).await?;
    wait_for_topic(&context.server, info.topic_id).await;
    Ok(info)
}

/// Creates a topic at the controllers.
async fn commit(context: &RequestContext, new_topic: &NewTopic) -> Result<TopicInfo, Refusal> {
    let server = &context.server;
    check_internal_topic(new_topic)?;
    let (partitions, replicas) = partition_and_replica_count(server, new_topic);
    let added = match &new_topic.assignments {
        Some(assignments) => assignments.len(),
        None => usize::try_from(partitions).unwrap_or(0),
    };
    context.charge_partitions(added)?;
    let created = match coordinator_topic(server, &new_topic.name) {
        Some(topic) => create_internal_topic(topic, partitions, replicas).await,
        None => create_normal_topic(context, new_topic, partitions, replicas).await,
    };
    created.inspect_err(|_| context.refund_partitions(added))
}

/// Returns the internal topic with this name, if clients can create it.
fn coordinator_topic<'a>(server: &'a Server, name: &str) -> Option<&'a CoordinatorTopic> {
    match name {
        CONSUMER_OFFSETS_TOPIC => Some(server.groups.topic()),
        TRANSACTION_STATE_TOPIC => Some(server.transactions.topic()),
        SHARE_GROUP_STATE_TOPIC => Some(server.shares.share_states.topic()),
        _ => None,
    }
}

async fn create_normal_topic(
    context: &RequestContext,
    new_topic: &NewTopic,
    partitions: i32,
    replicas: i16,
) -> Result<TopicInfo, Refusal> {
    // The controllers would convert `7d`, but Kafka accepts only plain numbers.
    let has_unit = |(name, value): &(&String, &String)| {
        topic_config::setting(name).is_some_and(|setting| setting.without_unit(value).is_some())
    };
    if let Some((name, value)) = new_topic.configs.iter().find(has_unit) {
        topic_config::validate(&[(name.clone(), value.clone())].into())
            .map_err(|error| Refusal::new(ErrorCode::INVALID_CONFIG, error.to_string()))?;
    }
    let has_counts = new_topic.assignments.is_none();
    let request = CreateTopicRequest {
        topic_name: new_topic.name.clone(),
        num_partitions: has_counts.then_some(partitions.into()),
        replication_factor: has_counts.then_some(replicas.into()),
        configs: new_topic.configs.clone(),
        assignments: new_topic.assignments.clone(),
    };
    let created = context.call_controller(api::create_topic(&request)).await;
    created.map_err(|error| Refusal::new(errors::from_call_error(&error), error.to_string()))
}

async fn create_internal_topic(
    topic: &CoordinatorTopic,
    partitions: i32,
    replicas: i16,
) -> Result<TopicInfo, Refusal> {
    topic.create(partitions, replicas).await.map_err(|error| {
        let code = match &error {
            CoordinatorTopicError::Refused(error) => errors::from_call_error(error),
            CoordinatorTopicError::NotRegistered | CoordinatorTopicError::NotReady => {
                ErrorCode::COORDINATOR_NOT_AVAILABLE
            }
        };
        Refusal::new(code, error.to_string())
    })
}

fn authorize(mut request: CreateTopicsRequest, guard: &Guard<'_>) -> Verdict<CreateTopicsRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.topics.into_iter().partition(|topic| guard.permissions().may_create_topic(&topic.name));
    request.topics = allowed;
    let refused = denied.into_iter().map(|topic| CreatableTopicResult {
        name: topic.name,
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        error_message: Some("missing Create permission on the topic or the cluster".to_owned()),
        num_partitions: -1,
        replication_factor: -1,
        configs: None,
        ..CreatableTopicResult::default()
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(
        request,
        Box::new(|response, guard| {
            for topic in response.topics.iter_mut().filter(|topic| topic.error_code.is_none()) {
                // As in Kafka, the client can create the topic, but cannot see its settings.
                if !guard.permissions().sees_configs(&topic.name) {
                    topic.topic_config_error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
                    (topic.num_partitions, topic.replication_factor, topic.configs) = (-1, -1, None);
                }
            }
            response.topics.extend(refused);
        }),
    )
}

fn extra_bytes(request: &CreateTopicsRequest) -> usize {
    request.topics.len() * SETTINGS_BYTES
}

#[cfg(test)]
mod tests {
    use kafka_wire::messages::create_topics::CreatableReplicaAssignment;

    use super::*;

    fn parse_assignments(partitions: &[(i32, &[i32])]) -> Result<Option<Vec<Vec<BrokerId>>>, ErrorCode> {
        let assignment = |(partition_index, broker_ids): &(i32, &[i32])| CreatableReplicaAssignment {
            partition_index: *partition_index,
            broker_ids: broker_ids.to_vec(),
        };
        let topic = CreatableTopic {
            name: "orders".into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: partitions.iter().map(assignment).collect(),
            ..CreatableTopic::default()
        };
        parse_topic(&topic).map(|new_topic| new_topic.assignments).map_err(|refusal| refusal.code)
    }

    #[test]
    fn assignments_are_sorted_by_partition() {
        let first = vec![BrokerId(101), BrokerId(102)];
        let second = vec![BrokerId(103)];
        assert_eq!(parse_assignments(&[(1, &[103]), (0, &[101, 102])]), Ok(Some(vec![first, second])));
        assert_eq!(parse_assignments(&[]), Ok(None));
    }

    #[test]
    fn incomplete_or_duplicate_assignments_are_rejected() {
        for partitions in [&[(0, &[101][..]), (2, &[101])][..], &[(0, &[101]), (0, &[102])], &[(-1, &[101])]]
        {
            assert_eq!(
                parse_assignments(partitions),
                Err(ErrorCode::INVALID_REPLICA_ASSIGNMENT),
                "{partitions:?}"
            );
        }
    }
}
