//! `GET /api/v1/metadata/diff`: the differences between the metadata at two points in time.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State};
use common::MetadataVersion;
use http_api::{
    ErrorCode, Problem,
    history::{ChangedValue, MetadataDiff},
    query::{Consistency, DiffQuery},
};
use metadata_core::diff::Differences;
use runtime::clock;

use super::{
    api::Api,
    params::QueryParams,
    past::{self, Moment},
    problem_response::{ApiResult, ProblemResponse},
};
use crate::store::HistoryQuery;

/// The default interval between the two points in time, in ms.
const HOUR_MS: u64 = 60 * 60 * 1_000;

/// The number of events read per page.
const PAGE_EVENTS: usize = 1_000;

/// Handles `GET_DIFF`.
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<DiffQuery>,
) -> ApiResult<Json<MetadataDiff>> {
    api.wait_for_consistency(Consistency::Local).await?;
    let hour_ago = || Moment::Time(clock::unix_ms().saturating_sub(HOUR_MS));
    let earlier = moment(query.from, query.from_time, "fromTime")?.unwrap_or_else(hour_ago);
    let later = moment(query.to, query.to_time, "toTime")?;
    let turn = api.images.past.lock().await;
    let later = match later {
        Some(moment) => past::state_at(&api, &turn, moment).await?,
        None => api.consensus.read(Clone::clone),
    };
    let earlier = past::state_at(&api, &turn, earlier).await?;
    let from = earlier.version();
    let to = later.version();
    if from > to {
        let detail = format!("query: the start version {from} is later than the end version {to}");
        return Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "from").into());
    }
    let differences = runtime::blocking::run(move || earlier.differences(&later)).await;
    let Differences { found, omitted, .. } = differences.map_err(|error| {
        ProblemResponse::from_code(ErrorCode::Internal, format!("cannot serialize to JSON: {error}"))
    })?;
    let authors = if found.is_empty() { BTreeMap::new() } else { authors(&api, from, to).await? };
    let changes = found.into_iter().map(|difference| {
        let change = authors.get(&difference.subject);
        ChangedValue {
            author: change.map(|(author, _)| author.clone()),
            time: change.map(|(_, time)| *time),
            subject: difference.subject,
            path: difference.path,
            before: difference.before,
            after: difference.after,
        }
    });
    Ok(Json(MetadataDiff { from, to, changes: changes.collect(), omitted }))
}

/// Builds a moment from a version or a time, if either is given.
fn moment(
    version: Option<MetadataVersion>,
    time: Option<u64>,
    parameter: &'static str,
) -> ApiResult<Option<Moment>> {
    match (version, time) {
        (Some(_), Some(_)) => {
            let detail = format!("query: use either a version or `{parameter}`");
            Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", parameter).into())
        }
        (Some(version), None) => Ok(Some(Moment::Version(version))),
        (None, time) => Ok(time.map(Moment::Time)),
    }
}

/// Returns who last changed each object, and when, for versions after `from` up to `to`.
async fn authors(
    api: &Api,
    from: MetadataVersion,
    to: MetadataVersion,
) -> ApiResult<BTreeMap<String, (String, u64)>> {
    let before = Some(MetadataVersion(to.0.saturating_add(1)));
    let mut since = from;
    let mut limit = PAGE_EVENTS;
    let mut authors = BTreeMap::new();
    loop {
        let query = HistoryQuery { since: Some(since), before, limit, ..HistoryQuery::default() };
        let mut events = api.consensus.history(query).await?;
        let is_last = events.len() < limit;
        if !is_last {
            // The newest command may have more events than fit on this page.
            let newest = events.last().map(|event| event.version);
            events.retain(|event| Some(event.version) != newest);
            if events.is_empty() {
                limit = limit.saturating_mul(2);
                continue;
            }
        }
        since = events.last().map_or(since, |event| event.version);
        authors.extend(events.into_iter().map(|event| (event.subject, (event.author, event.time_ms))));
        if is_last {
            return Ok(authors);
        }
    }
}
