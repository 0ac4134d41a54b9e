//! Redrives dead jobs: `POST /api/v1/queues/{queue}/redrive`.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse as _, Response},
};
use common::{CollectTree, TopicName};
use http_api::queues::{RedriveRequest, RedriveResponse};
use http_server::{AuditNote, NoQueryParams, OptionalJsonBody, PathParams, ProblemResponse};
use queues::{api::commands, requests};

use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// Handles `REDRIVE_JOBS`.
pub(crate) async fn redrive(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    received: Parts,
    audit: AuditNote,
    OptionalJsonBody(request): OptionalJsonBody<RedriveRequest>,
) -> Result<Response, ProblemResponse> {
    let request = request.unwrap_or_default();
    audit.omit_if(request.dry_run);
    let redrive = commands::redrive(&queue, &request)?;
    let queue_request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&request);
    let local = || async {
        let result =
            requests::call_for(&context.jobs, work_owner(&context, &received), &queue, redrive.clone())
                .await?;
        let jobs: Vec<String> = result.jobs.iter().map(ToString::to_string).collect();
        let skipped = skipped_ids(request.jobs.as_deref().unwrap_or_default(), &jobs);
        Ok(Json(RedriveResponse { jobs, more: result.has_more, skipped }).into_response())
    };
    Ok(queue_request.run(local).await?)
}

/// Returns the requested ids that are not redriven. The limit of a redrive is never the reason,
/// because a request has at most as many ids.
fn skipped_ids(requested: &[String], redriven: &[String]) -> Vec<String> {
    let mut skipped: BTreeSet<&String> = requested.iter().collect_tree();
    for id in redriven {
        skipped.remove(id);
    }
    skipped.into_iter().cloned().collect()
}
