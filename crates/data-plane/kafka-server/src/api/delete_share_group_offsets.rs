//! DeleteShareGroupOffsets (92), version 0: deletes the offsets of an empty share group (KIP-932).
//! The group then starts again at `share.auto.offset.reset`.

use std::{slice, sync::Arc};

use coordinator::share_records::SharedTopic;
use kafka_wire::messages::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
    delete_share_group_offsets::DeleteShareGroupOffsetsResponseTopic,
};
use shares::OWNER_TIMEOUT;

use super::{prelude::*, shared::request_items::run_concurrently};

impl Api for DeleteShareGroupOffsetsRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Delete), Need::Topic(Operation::Read)]),
        "Delete on the group, Read on the topics",
    );
    const COST: Cost<Self> = Cost::CALLS;
    const AUDIT: Audit = Audit::Handler;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let DeleteShareGroupOffsetsRequest { group_id, topics } = request;
    let group = match context.empty_share_group(&group_id).await {
        Ok(group) => group,
        Err((error_code, error_message)) => {
            return DeleteShareGroupOffsetsResponse {
                error_code,
                error_message,
                ..DeleteShareGroupOffsetsResponse::default()
            };
        }
    };
    let deadline = context.arrived + OWNER_TIMEOUT;
    let find = |name: &str| {
        group
            .topics
            .iter()
            .find(|it| it.name.as_str() == name && !context.server.image.is_name_reused(name, it.topic_id))
    };
    let known: Vec<Option<&SharedTopic>> = topics.iter().map(|topic| find(&topic.topic_name)).collect();
    let requested =
        group.topics.iter().filter(|topic| known.iter().flatten().any(|it| it.topic_id == topic.topic_id));
    let requested: Vec<SharedTopic> = requested.cloned().collect();
    let checked = context.server.shares.check_no_pending_letters(&group_id, &requested, deadline).await;
    if let Err((error_code, message)) = checked {
        let error_message = Some(message);
        return DeleteShareGroupOffsetsResponse { error_code, error_message, ..Default::default() };
    }
    let deletions = known.iter().copied().map(|known| {
        let context = &context;
        let group_id = &group_id;
        async move {
            let Some(known) = known else { return ErrorCode::UNKNOWN_TOPIC_OR_PARTITION };
            let audited = context.audit(format_args!("topic {}, group {group_id}", known.name));
            let deleted =
                context.server.shares.delete_share_states(group_id, slice::from_ref(known), deadline).await;
            let code = deleted.err().unwrap_or_default();
            audited.finish(code);
            code
        }
    });
    let error_codes = run_concurrently(deletions.collect()).await;
    let mut responses = Vec::with_capacity(topics.len());
    let mut deleted = Vec::new();
    for ((topic, known), error_code) in topics.into_iter().zip(known).zip(error_codes) {
        deleted.extend(known.filter(|_| error_code.is_none()).map(|known| known.topic_id));
        responses.push(DeleteShareGroupOffsetsResponseTopic {
            topic_name: topic.topic_name,
            topic_id: known.map(|known| known.topic_id.0).unwrap_or_default(),
            error_code,
            error_message: None,
        });
    }
    // If this fails, the group still lists states that no longer exist. Deleting them again is
    // harmless.
    let changed = context.change_share_states(&group_id, Vec::new(), deleted).await;
    let (error_code, error_message) = changed.err().unwrap_or_default();
    DeleteShareGroupOffsetsResponse {
        error_code,
        error_message,
        responses,
        ..DeleteShareGroupOffsetsResponse::default()
    }
}

fn authorize(
    mut request: DeleteShareGroupOffsetsRequest,
    guard: &Guard<'_>,
) -> Verdict<DeleteShareGroupOffsetsRequest> {
    if !guard.group(Operation::Delete, &request.group_id) {
        return Verdict::Refused(DeleteShareGroupOffsetsResponse {
            error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
            ..Default::default()
        });
    }
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.topics.into_iter().partition(|topic| guard.topic(Operation::Read, &topic.topic_name));
    request.topics = allowed;
    let refused = denied.into_iter().map(|topic| DeleteShareGroupOffsetsResponseTopic {
        topic_name: topic.topic_name,
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ..Default::default()
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(request, Box::new(|response, _| response.responses.extend(refused)))
}
