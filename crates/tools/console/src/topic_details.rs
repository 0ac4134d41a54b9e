//! The parts of a topic that only some pages need: its consumer groups, its retention and the logs
//! of its partitions. They are computed for each request, and only for the topics of its response.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use axum::{
    Json,
    extract::State,
    response::{IntoResponse as _, Response},
};
use http_api::TopicInfo;
use http_server::{ProblemResponse, QueryParams};
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use crate::{
    Console,
    login::Caller,
    observer::{GroupRow, TopicRow, logs_of},
};

/// The maximum number of groups that are named for a topic.
const GROUPS_MAX: usize = 10;

/// The settings that determine how long a topic keeps its records.
const RETENTION_SETTINGS: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

/// A consumer group with its lag in one topic.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Reader<'a> {
    group_id: &'a str,
    lag: Option<i64>,
    lag_ms: Option<i64>,
    measured_at: u64,
    is_outdated: bool,
}

/// The groups of each topic, highest lag first.
#[derive(Debug)]
pub(crate) struct Readers<'a>(BTreeMap<&'a str, Vec<Reader<'a>>>);

impl<'a> Readers<'a> {
    pub(crate) fn of(groups: &'a [GroupRow]) -> Self {
        let mut by_topic: BTreeMap<&str, Vec<Reader<'_>>> = BTreeMap::new();
        for group in groups {
            for topic in &group.topics {
                by_topic.entry(&topic.topic).or_default().push(Reader {
                    group_id: &group.summary.group_id,
                    lag: topic.lag,
                    lag_ms: topic.lag_ms,
                    measured_at: group.measured_at,
                    is_outdated: group.is_outdated,
                });
            }
        }
        for readers in by_topic.values_mut() {
            readers.sort_by_key(|reader| Reverse((reader.lag_ms, reader.lag)));
        }
        Self(by_topic)
    }

    fn of_topic(&self, row: &TopicRow) -> &[Reader<'a>] {
        self.0.get(row.topic_name.as_str()).map(Vec::as_slice).unwrap_or_default()
    }

    /// The lag in milliseconds and in records. `None` if no group reads the topic.
    pub(crate) fn highest_lag(&self, row: &TopicRow) -> Option<(Option<i64>, Option<i64>)> {
        self.of_topic(row).first().map(|reader| (reader.lag_ms, reader.lag))
    }
}

/// A row of `GET /api/v1/lists/topics`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TopicDetails<'a> {
    #[serde(flatten)]
    row: &'a TopicRow,
    /// The topic's own values of [`RETENTION_SETTINGS`].
    configs: BTreeMap<&'static str, &'a str>,
    group_count: usize,
    groups: &'a [Reader<'a>],
}

impl<'a> TopicDetails<'a> {
    pub(crate) fn new(row: &'a TopicRow, topic: &'a TopicInfo, readers: &'a Readers<'a>) -> Self {
        let own = |name: &'static str| Some((name, topic.configs.get(name)?.as_str()));
        let groups = readers.of_topic(row);
        Self {
            row,
            configs: RETENTION_SETTINGS.into_iter().filter_map(own).collect(),
            group_count: groups.len(),
            groups: groups.get(..GROUPS_MAX).unwrap_or(groups),
        }
    }
}

/// Query parameters of `GET /api/v1/lists/partitions`.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct PartitionsQuery {
    topic: String,
}

/// `GET /api/v1/lists/partitions`: the offsets and sizes that the leaders report, by partition.
pub(crate) async fn partitions(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<PartitionsQuery>,
    Caller { login, .. }: Caller,
) -> Result<Response, ProblemResponse> {
    let observed = console.observers.of(&login)?.recent_with_metadata().await?;
    Ok(Json(logs_of(&query.topic, &observed.counters)).into_response())
}
