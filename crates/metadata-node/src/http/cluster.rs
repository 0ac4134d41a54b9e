//! `GET /api/v1/metadata/cluster`: the full metadata image, or the changes since a version.

use std::sync::Arc;

use axum::{
    Json,
    body::{Body, Bytes},
    extract::State,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use common::MetadataVersion;
use http_api::{Delta, DeltaSet, query::ClusterQuery};

use metadata_core::Event;

use super::{
    api::Api,
    image,
    params::QueryParams,
    past::{self, Moment},
    problem_response::ApiResult,
    sender_proof::SenderProof,
};

/// A client receives the full image if it has missed this many changes, and two for each topic.
/// The image is then smaller than the changes.
const DELTAS_MAX: usize = 10_000;

/// More [items](item_count) than this are serialized on a blocking thread, so that Raft is not
/// delayed. After the loss of a rack, all brokers request a change of each partition at once.
const ITEMS_INLINE_MAX: usize = 500;

/// Handles `GET_CLUSTER`.
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ClusterQuery>,
    sender: SenderProof,
    headers: HeaderMap,
) -> ApiResult<Response> {
    api.wait_for_consistency(query.consistency).await?;
    if let Some(moment) = Moment::of(&query)? {
        let turn = api.images.past.lock().await;
        let state = past::state_at(&api, &turn, moment).await?;
        return Ok(full_image(state.version(), image::past(state).await));
    }
    let is_broker = sender.identify_broker(&api).is_some();
    if let Some(since) = query.since
        && let Some(changes) = api.consensus.deltas_since(since)
        && changes.len() <= DELTAS_MAX + 2 * api.consensus.read(metadata_core::State::topic_count)
    {
        let delta = |(version, event): (MetadataVersion, Arc<Event>)| Delta {
            version,
            event: if is_broker { event } else { event.without_secrets() },
        };
        let deltas: Vec<_> = changes.into_iter().map(delta).collect();
        // A client can be ahead of a node that lags. This is not an error, but the response names
        // only versions that this node has. Brokers ignore such a response.
        let from_version = if deltas.is_empty() {
            since.min(api.consensus.read(metadata_core::State::version))
        } else {
            since
        };
        // Use the last delta's version, because the state may have advanced in the meantime.
        let version = deltas.last().map_or(from_version, |delta| delta.version);
        let position = api.consensus.read_changes(|lineage, recent| lineage.position_of(version, recent));
        let is_large = deltas.iter().map(|it| item_count(&it.event)).sum::<usize>() > ITEMS_INLINE_MAX;
        let answer = Json(DeltaSet {
            from_version,
            version,
            changed_at: position.time_ms,
            timeline: position.timeline,
            deltas,
        });
        let respond = move || ([(header::ETAG, etag(version))], answer).into_response();
        return Ok(if is_large { runtime::blocking::run(respond).await } else { respond() });
    }
    let (json, version) = match if_none_match(&headers, api.consensus.read(metadata_core::State::version)) {
        Some(version) if query.since.is_none() => {
            return Ok((StatusCode::NOT_MODIFIED, [(header::ETAG, etag(version))]).into_response());
        }
        _ => image::current(&api, is_broker).await?,
    };
    Ok(full_image(version, json))
}

/// Returns the number of partitions in an event, or 1 for other events.
fn item_count(event: &Event) -> usize {
    match event {
        Event::TopicCreated { topic } => topic.partitions.len(),
        Event::PartitionsAdded { partitions, .. } | Event::PartitionsChanged { partitions, .. } => {
            partitions.len()
        }
        _ => 1,
    }
}

fn full_image(version: MetadataVersion, json: Bytes) -> Response {
    let json_type = HeaderValue::from_static("application/json");
    ([(header::CONTENT_TYPE, json_type), (header::ETAG, etag(version))], Body::from(json)).into_response()
}

fn etag(version: MetadataVersion) -> HeaderValue {
    HeaderValue::try_from(format!("\"{version}\"")).expect("digits in quotes are a valid header")
}

/// Returns `version` if the client already has the image of this version.
fn if_none_match(headers: &HeaderMap, version: MetadataVersion) -> Option<MetadataVersion> {
    let current = format!("\"{version}\"");
    let mut tags = headers
        .get_all(header::IF_NONE_MATCH)
        .into_iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .map(str::trim);
    tags.any(|tag| tag == "*" || tag.trim_start_matches("W/") == current).then_some(version)
}
