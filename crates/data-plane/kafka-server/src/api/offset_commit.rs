//! OffsetCommit (8), versions 2 to 10: stores the offsets up to which a group has consumed.
//!
//! A commit enters the coordinator's queue as soon as it is read. Commits on the same connection
//! are therefore pipelined, like produce requests. The response is sent in request order, once the
//! offsets are as durable as records with acks=all. A commit that takes longer than
//! `offsets.commit.timeout.ms` returns COORDINATOR_NOT_AVAILABLE, but it may still succeed.

use std::sync::Arc;

use access::operations::Read;
use common::{Offset, Topic};
use coordinator::{
    GroupError,
    api::{
        CommittedPartition, CommittedTopic, OffsetCommit, OffsetCommitPartition, OffsetCommitReply,
        OffsetCommitTopic,
    },
};
use coordinator_runtime::{CoordinatorError, PendingReply};
use futures_util::FutureExt;
use kafka_wire::messages::{
    OffsetCommitRequest, OffsetCommitResponse,
    offset_commit::{
        OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponsePartition,
        OffsetCommitResponseTopic,
    },
};
use replica_manager::TopicRef;
use tokio::time::timeout_at;

use super::prelude::*;
use crate::{
    errors,
    writer::{PendingOutcome, RequestOutcome},
};

/// First version that contains the member epoch (KIP-848).
const MEMBER_EPOCHS_SINCE: i16 = 9;

/// First version that identifies topics by id.
const TOPIC_IDS_SINCE: i16 = 10;

/// Last version in which a client sets the retention time of its offsets.
const RETENTION_UNTIL: i16 = 4;

impl Api for OffsetCommitRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Read), Need::Topic(Operation::Read)]),
        "Read on the group and the topics",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Handler;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_pipelined(refusal, start)
    }
}

async fn start(context: RequestContext, request: OffsetCommitRequest) -> PendingOutcome {
    let group_id = request.group_id.clone();
    let is_member = request.generation_id_or_member_epoch >= 0;
    let (commit, topics) = prepare(&context, request);
    if !is_member && commit.is_some() {
        // Tools reset offsets in this way. So do consumers that choose their own partitions.
        let change = format!("OffsetCommit requested from outside of group {group_id}");
        context.server.authorizer().record_frequent_change(&context.client.session, change);
    }
    let submitted = match commit {
        Some(commit) => Some(context.server.groups.submit(context.requester(), &group_id, commit).await),
        None => None,
    };
    let context = Arc::new(context);
    async move { finish(&context, submitted, topics).await }.boxed()
}

fn refuse(request: &OffsetCommitRequest, code: ErrorCode) -> OffsetCommitResponse {
    let topics = request.topics.iter().map(|topic| OffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|it| partition_response(it.partition_index, code)).collect(),
    });
    OffsetCommitResponse { topics: topics.collect(), ..OffsetCommitResponse::default() }
}

/// Converts a request to a commit for the coordinator. Also returns the response with errors for
/// unknown partitions. The coordinator's results are filled in later.
fn prepare(
    context: &RequestContext,
    request: OffsetCommitRequest,
) -> (Option<OffsetCommit>, Vec<OffsetCommitResponseTopic>) {
    let version = context.version();
    let mut responses = Vec::with_capacity(request.topics.len());
    let mut topics = Vec::with_capacity(request.topics.len());
    let found = find_topics(context, &request.topics);
    for (topic, found) in request.topics.into_iter().zip(found) {
        let code = |partition: &OffsetCommitRequestPartition| match &found {
            Ok(found) if has_partition(found, partition.partition_index) => ErrorCode::NONE,
            Ok(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            Err(code) => *code,
        };
        let partitions =
            topic.partitions.iter().map(|it| partition_response(it.partition_index, code(it))).collect();
        responses.push(OffsetCommitResponseTopic { name: topic.name, topic_id: topic.topic_id, partitions });
        let Ok(found) = &found else { continue };
        let known = topic.partitions.into_iter().filter(|it| has_partition(found, it.partition_index));
        let partitions = known.map(|partition| OffsetCommitPartition {
            partition: partition.partition_index,
            offset: Offset(partition.committed_offset),
            leader_epoch: partition.committed_leader_epoch,
            metadata: partition.committed_metadata.unwrap_or_default(),
        });
        let name = found.topic_name.clone();
        let topic_id = Some(found.topic_id);
        topics.push(OffsetCommitTopic { name, topic_id, partitions: partitions.collect() });
    }
    let retention =
        (version <= RETENTION_UNTIL && request.retention_time_ms >= 0).then_some(request.retention_time_ms);
    // A commit without partitions is still sent, because it checks whether the member may commit. A
    // commit with only unknown partitions is not sent.
    let is_needed = pending_partitions(&mut responses).next().is_some()
        || responses.iter().all(|topic| topic.partitions.is_empty());
    let commit = is_needed.then(|| OffsetCommit {
        group_id: request.group_id.into(),
        member_id: request.member_id.into(),
        group_instance_id: request.group_instance_id.map(Into::into),
        generation_id_or_member_epoch: request.generation_id_or_member_epoch,
        supports_member_epochs: version >= MEMBER_EPOCHS_SINCE,
        retention_time_ms: retention,
        topics,
    });
    (commit, responses)
}

/// Returns the topics that exist and that the client may read, and the errors for the others.
fn find_topics(
    context: &RequestContext,
    topics: &[OffsetCommitRequestTopic],
) -> Vec<Result<Arc<Topic>, ErrorCode>> {
    let by_id = context.version() >= TOPIC_IDS_SINCE;
    let names = topics.iter().map(|topic| TopicRef::new(by_id, &topic.name, topic.topic_id));
    let checked = context.check_topics::<Read>(names);
    context.server.image.read(|state| {
        let found = checked.into_iter().map(|checked| {
            let topic = checked?.resource().topic;
            topic.find(state).ok_or_else(|| topic.unknown_error())
        });
        found.collect()
    })
}

fn has_partition(topic: &Topic, index: i32) -> bool {
    usize::try_from(index).is_ok_and(|index| index < topic.partitions.len())
}

/// Returns the partitions that the coordinator has to process, in the order of the commit.
fn pending_partitions(
    topics: &mut [OffsetCommitResponseTopic],
) -> impl Iterator<Item = &mut OffsetCommitResponsePartition> {
    let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
    partitions.filter(|partition| partition.error_code.is_none())
}

async fn finish(
    context: &RequestContext,
    submitted: Option<Result<PendingReply<OffsetCommit>, CoordinatorError>>,
    mut topics: Vec<OffsetCommitResponseTopic>,
) -> RequestOutcome {
    if let Some(submitted) = submitted {
        let deadline = context.arrived + context.server.groups.commit_timeout();
        let reply = async { submitted?.reply().await };
        let reply = timeout_at(deadline, context.client.stop.or(reply)).await;
        let error_code = match reply {
            Ok(Some(Ok(reply))) => fill_in(context.version(), &mut topics, reply),
            Ok(Some(Err(error))) => Some(errors::from_coordinator_error(error)),
            Ok(None) => Some(ErrorCode::NOT_COORDINATOR),
            Err(_) => Some(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        };
        if let Some(code) = error_code {
            pending_partitions(&mut topics).for_each(|partition| partition.error_code = code);
        }
    }
    let response = OffsetCommitResponse { topics, ..OffsetCommitResponse::default() };
    context.respond(response)
}

/// Fills in the coordinator's results. Returns the error if one applies to all partitions.
fn fill_in(
    version: i16,
    topics: &mut [OffsetCommitResponseTopic],
    reply: OffsetCommitReply,
) -> Option<ErrorCode> {
    let committed = match reply {
        Ok(committed) => committed,
        // Versions before 9 have no specific error code.
        Err(GroupError::GroupIdNotFound) if version < MEMBER_EPOCHS_SINCE => {
            return Some(ErrorCode::ILLEGAL_GENERATION);
        }
        Err(error) => return Some(errors::from_group_error(&error)),
    };
    let results = committed.into_iter().flat_map(|topic: CommittedTopic| topic.partitions);
    for (partition, CommittedPartition { result, .. }) in pending_partitions(topics).zip(results) {
        partition.error_code = result.as_ref().map_or_else(errors::from_group_error, |()| ErrorCode::NONE);
    }
    None
}

fn partition_response(partition_index: i32, error_code: ErrorCode) -> OffsetCommitResponsePartition {
    OffsetCommitResponsePartition { partition_index, error_code }
}

/// The handler checks the topics with [`RequestContext::check_topics`].
fn refusal(request: &OffsetCommitRequest, guard: &Guard<'_>) -> Option<OffsetCommitResponse> {
    let is_allowed = guard.group(Operation::Read, &request.group_id);
    (!is_allowed).then(|| refuse(request, ErrorCode::GROUP_AUTHORIZATION_FAILED))
}
