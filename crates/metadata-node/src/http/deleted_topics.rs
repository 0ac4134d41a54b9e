//! Deleted topics: list them, restore one, or delete its data.

use std::{collections::BTreeSet, sync::Arc};

use auth::Permissions;
use axum::{Json, extract::State, http::StatusCode, response::Response};
use common::{CollectTree, MetadataVersion, Topic, TopicId, TopicName};
use http_api::{ErrorCode, Problem, query::ReadQuery, topics::RestoreTopicRequest};
use http_server::JsonBody;
use metadata_core::{Command, CommandOutcome, DeletedTopic};
use settings::{
    Configs, TopicConfig,
    broker_config::{LOG_CLEANUP_PAUSED, topic_defaults},
};

use super::{
    api::Api,
    broker_confirmation::wait_for_brokers,
    params::{PathParams, QueryParams},
    past::{self, Moment},
    problem_response::{ApiResult, ProblemResponse},
    proposer::{Proposer, unexpected_outcome},
    topics::{topic_name, topic_response},
};

/// Handles `LIST_DELETED_TOPICS`.
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<Vec<DeletedTopic>>> {
    api.wait_for_consistency(query.consistency).await?;
    Ok(Json(api.consensus.read(|state| state.deleted_topics().iter().cloned().collect())))
}

/// Handles `RESTORE_TOPIC`.
pub(super) async fn restore(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    permissions: Permissions,
    PathParams(topic_id): PathParams<TopicId>,
    JsonBody(request): JsonBody<RestoreTopicRequest>,
) -> ApiResult<Response> {
    // If the topic exists, this can be a retry whose result is stored, or this node is behind.
    let former_name = api.consensus.read(|state| {
        let deleted = state.deleted_topics().get(topic_id).map(|deleted| &deleted.topic);
        deleted.or_else(|| state.topic_by_id(topic_id)).map(|topic| topic.topic_name.clone())
    });
    let former_name = former_name.ok_or_else(|| not_deleted(topic_id))?;
    let topic_name = match &request.topic_name {
        Some(name) => topic_name(name)?,
        None => former_name,
    };
    if !request.force {
        Box::pin(check_undo(&api, topic_id, &topic_name)).await?;
    }
    let command = Command::RestoreTopic { topic_id, topic_name, always_inherits: true };
    let (outcome, version) = match proposer.propose(command).await {
        Err(problem) if problem.code() == ErrorCode::UnknownTopic => return Err(not_deleted(topic_id)),
        result => result?,
    };
    wait_for_brokers(&api, version).await?;
    topic_response(outcome, StatusCode::OK, &permissions)
}

/// Refuses an undo that cannot return the topic as it was at its deletion.
async fn check_undo(api: &Api, topic_id: TopicId, new_name: &TopicName) -> ApiResult<()> {
    let turn = api.images.past.lock().await;
    // A new controller may not have applied the deletion or the latest defaults yet.
    api.consensus.linearizable().await?;
    let now = api.consensus.read(metadata_core::State::clone);
    let Some(deleted) = now.deleted_topics().get(topic_id) else { return Ok(()) };
    let moment = Moment::Version(MetadataVersion(deleted.deleted_at.0.saturating_sub(1)));
    let before = match past::state_at(api, &turn, moment).await {
        Ok(before) => Some(before),
        Err(problem) if problem.code() == ErrorCode::HistoryGone => None,
        Err(problem) => return Err(problem),
    };
    // This check comes first, because the others advise `force`, which skips it.
    check_defaults(&deleted.topic, before.as_ref(), &now)?;
    check_disks(deleted)?;
    let former = before.as_ref().and_then(|before| before.topic_by_id(topic_id));
    check_replicas(&deleted.topic, former.map(|it| &**it), new_name)
}

/// Refuses an undo after which a topic has fewer copies. A drain does not move deleted topics, so
/// the removal of a broker takes their replicas away. `former` is the topic at its deletion, if the
/// history still has it.
fn check_replicas(topic: &Topic, former: Option<&Topic>, new_name: &TopicName) -> ApiResult<()> {
    let initial = usize::from(topic.replication_factor.unsigned_abs());
    let counts = topic.partitions.iter().enumerate().map(|(index, now)| {
        let before = former.and_then(|former| former.partitions.get(index));
        (now.replicas.len(), before.map_or(initial, |it| it.replicas.len()))
    });
    let Some((left, all)) = counts.filter(|(left, all)| left < all).min() else { return Ok(()) };
    let name = &topic.topic_name;
    let detail = format!(
        "topic `{name}` would return with {left} of {all} replicas, because brokers were removed after its \
         deletion; add --force (REST: `force`), and then run `dmq topic alter {new_name} \
         --replication-factor {all}`"
    );
    Err(ProblemResponse::from_code(ErrorCode::InvalidConfig, detail))
}

/// Refuses an undo that cannot return all records. A new disk gets no copies of deleted topics.
fn check_disks(deleted: &DeletedTopic) -> ApiResult<()> {
    let mut lost = deleted.lost_partitions();
    let Some(first) = lost.next() else { return Ok(()) };
    let detail = format!(
        "topic `{}` has lost the records of {} of its {} partitions, such as partition {first}, because \
         their disks were replaced after its deletion; restore it from a backup, or add --force (REST: \
         `force`) to get what remains",
        deleted.topic.topic_name,
        1 + lost.count(),
        deleted.topic.partitions.len(),
    );
    Err(ProblemResponse::from_code(ErrorCode::InvalidConfig, detail))
}

/// Refuses an undo after which stricter defaults could remove records. An operator who lowers a
/// default can exempt live topics, but not deleted ones.
fn check_defaults(
    topic: &Topic,
    before: Option<&metadata_core::State>,
    now: &metadata_core::State,
) -> ApiResult<()> {
    if now.broker_configs().cluster_value(LOG_CLEANUP_PAUSED) {
        return Ok(());
    }
    let reason = match before.map(|before| stricter_default(topic, before, now)) {
        Some(None) => return Ok(()),
        Some(Some(setting)) => format!("the default of `{setting}` has become stricter since its deletion"),
        None => "the controller no longer knows the defaults at the time of its deletion".to_owned(),
    };
    let name = &topic.topic_name;
    let detail = format!(
        "topic `{name}` could lose records, because {reason}; run `dmq cluster config -c \
         log.cleanup.paused=true`, restore the topic, give it its own settings, and end the pause. To \
         accept the current defaults, add --force (REST: `force`)"
    );
    Err(ProblemResponse::from_code(ErrorCode::InvalidConfig, detail))
}

/// Returns a setting with which the topic now loses records that it kept before.
fn stricter_default(
    topic: &Topic,
    before: &metadata_core::State,
    now: &metadata_core::State,
) -> Option<&'static str> {
    let none = Configs::new();
    let brokers: BTreeSet<_> =
        topic.partitions.iter().flat_map(|it| it.replicas.iter().copied()).collect_tree();
    brokers.into_iter().find_map(|id| {
        let config = |state: &metadata_core::State| {
            let stored = state.broker_configs();
            TopicConfig::of(
                topic,
                &topic_defaults(&[stored.broker(id).unwrap_or(&none), stored.cluster_wide()]),
            )
        };
        config(before).stricter_setting_in(&config(now))
    })
}

/// Handles `PURGE_TOPIC`.
pub(super) async fn purge(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    PathParams(topic_id): PathParams<TopicId>,
) -> ApiResult<StatusCode> {
    if api.consensus.read(|state| state.deleted_topics().get(topic_id).is_none()) {
        return Err(not_deleted(topic_id));
    }
    match proposer.propose(Command::PurgeTopics { topic_ids: vec![topic_id] }).await?.0 {
        CommandOutcome::Done { .. } => Ok(StatusCode::NO_CONTENT),
        other => Err(unexpected_outcome(&other)),
    }
}

fn not_deleted(topic_id: TopicId) -> ProblemResponse {
    let detail = format!("there is no deleted topic with the id {topic_id}");
    ProblemResponse::new(Problem::new(ErrorCode::UnknownTopic, detail).with("topicId", topic_id.to_string()))
}
