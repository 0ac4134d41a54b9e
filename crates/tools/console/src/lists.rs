//! Lists of topics and groups for the pages: filtered and sorted, one page of rows at a time. A
//! browser therefore never receives all 100,000 topics.

use std::{borrow::Cow, cmp::Ordering, sync::Arc};

use axum::{
    Json,
    extract::State,
    response::{IntoResponse as _, Response},
};
use common::BrokerId;
use http_api::TopicInfo;
use http_server::{ProblemResponse, QueryParams};
use itertools::Itertools as _;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{
    Console,
    login::Caller,
    observer::{GroupRow, Observed, TopicRow},
    topic_details::{Readers, TopicDetails},
};

/// The default number of rows per page.
const LIMIT_DEFAULT: usize = 100;

const LIMIT_MAX: usize = 1_000;

/// The maximum number of search results.
const RESULTS_MAX: usize = 20;

/// The maximum number of topic names in the replica diagram.
const NAMES_MAX: usize = 25;

/// Query parameters of the lists.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListQuery {
    /// Return only names that contain this text. Ignores case.
    #[serde(default, with = "crate::search_text")]
    filter: String,
    /// The column to sort by.
    #[serde(default)]
    #[param(inline)]
    sort: Column,
    /// Whether the highest value comes first.
    #[serde(default)]
    descending: bool,
    /// The number of rows to skip.
    #[serde(default)]
    offset: usize,
    limit: Option<usize>,
    /// Whether to include internal topics.
    #[serde(default)]
    internal: bool,
}

/// Query parameters of the replica diagram.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ReplicasQuery {
    /// Whether to include internal topics.
    #[serde(default)]
    internal: bool,
}

/// A column of a list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
enum Column {
    #[default]
    Name,
    Partitions,
    RecordsIn,
    SizeBytes,
    /// Topics: by the number of leaderless partitions, then under-replicated ones.
    Missing,
    /// The age of the first unread record. For a topic, that of the group that is furthest behind.
    Lag,
    Members,
}

/// One page of a list.
#[derive(Debug, PartialEq, Serialize)]
struct Page<T> {
    rows: Vec<T>,
    /// The total number of rows that match the filter.
    total: usize,
}

/// A result of a search.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Found {
    kind: &'static str,
    name: String,
}

/// The replicas of all partitions, for the replica diagram.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct ReplicaMap {
    version: u64,
    /// Topic names with their partition counts. Adjacent topics that are too small to label are
    /// merged.
    topics: Vec<(String, usize)>,
    /// A digit for each partition: 0 no replica, 1 not in sync, 2 in sync, 3 leader.
    brokers: Vec<(BrokerId, String)>,
}

/// `GET /api/v1/lists/topics`
pub(crate) async fn topics(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<ListQuery>,
    Caller { login, .. }: Caller,
) -> Result<Response, ProblemResponse> {
    let observed = console.observers.of(&login)?.recent_with_metadata().await?;
    let readers = Readers::of(&observed.groups);
    let compare =
        |column: Column, (a, _): &(&TopicRow, &TopicInfo), (b, _): &(&TopicRow, &TopicInfo)| match column {
            Column::Lag => readers.highest_lag(a).cmp(&readers.highest_lag(b)),
            _ => compare_topics(column, a, b),
        };
    let all = observed.topics.iter().zip(&observed.image.topics);
    let shown: Vec<_> = all.filter(|(row, _)| query.internal || !row.is_internal).collect();
    let Page { rows, total } = query.apply(&shown, |(row, _)| row.topic_name.as_str(), compare);
    let rows = rows.into_iter().map(|(row, topic)| TopicDetails::new(row, topic, &readers)).collect();
    Ok(Json(Page { rows, total }).into_response())
}

/// `GET /api/v1/lists/groups`
pub(crate) async fn groups(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<ListQuery>,
    Caller { login, .. }: Caller,
) -> Result<Response, ProblemResponse> {
    let observed = console.observers.of(&login)?.recent_with_metadata().await?;
    Ok(Json(query.apply(&observed.groups, |row| row.summary.group_id.as_str(), compare_groups))
        .into_response())
}

/// `GET /api/v1/lists/replicas`
pub(crate) async fn replicas(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<ReplicasQuery>,
    Caller { login, .. }: Caller,
) -> Result<Response, ProblemResponse> {
    let observed = console.observers.of(&login)?.recent_with_metadata().await?;
    Ok(Json(replica_map(&observed, query.internal)).into_response())
}

/// `GET /api/v1/find`: finds topics, groups and brokers whose name contains the search text.
pub(crate) async fn find(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<ListQuery>,
    Caller { login, .. }: Caller,
) -> Result<Response, ProblemResponse> {
    let observed = console.observers.of(&login)?.recent_with_metadata().await?;
    let topics = observed.topics.iter().map(|row| ("topic", Cow::Borrowed(row.topic_name.as_str())));
    let groups = observed.groups.iter().map(|row| ("group", Cow::Borrowed(row.summary.group_id.as_str())));
    let brokers = observed.image.brokers.iter();
    let brokers = brokers.map(|broker| ("broker", Cow::<str>::from(broker.broker_id.to_string())));
    let all = groups.chain(topics).chain(brokers);
    // The shortest names come first, so that many longer ones do not hide an exact match.
    let matching = all.filter(|(_, name)| query.matches(name)).enumerate();
    let found = matching.k_smallest_by_key(RESULTS_MAX, |(index, (_, name))| (name.len(), *index));
    let found: Vec<Found> = found.map(|(_, (kind, name))| Found { kind, name: name.into_owned() }).collect();
    Ok(Json(found).into_response())
}

impl ListQuery {
    fn matches(&self, name: &str) -> bool {
        let filter = self.filter.as_bytes();
        if filter.is_empty() {
            return true;
        }
        // Topic names are ASCII, so even 100,000 of them can be compared without allocating.
        if name.is_ascii() {
            return name.as_bytes().windows(filter.len()).any(|part| part.eq_ignore_ascii_case(filter));
        }
        name.to_lowercase().contains(&self.filter.to_lowercase())
    }

    /// Selects the rows of a page. Ties are broken by name.
    fn apply<T: Clone>(
        &self,
        all: &[T],
        name: impl Fn(&T) -> &str,
        compare: impl Fn(Column, &T, &T) -> Ordering,
    ) -> Page<T> {
        let mut rows: Vec<&T> = all.iter().filter(|row| self.matches(name(row))).collect();
        let order = |a: &&T, b: &&T| {
            let order = compare(self.sort, a, b);
            let order = if self.descending { order.reverse() } else { order };
            order.then_with(|| name(a).cmp(name(b)))
        };
        let total = rows.len();
        let end = self.offset.saturating_add(self.limit.unwrap_or(LIMIT_DEFAULT).min(LIMIT_MAX));
        // Rows beyond the page do not have to be sorted.
        if end < total {
            rows.select_nth_unstable_by(end, order);
            rows.truncate(end);
        }
        rows.sort_unstable_by(order);
        Page { total, rows: rows.into_iter().skip(self.offset).cloned().collect() }
    }
}

fn compare_topics(column: Column, a: &TopicRow, b: &TopicRow) -> Ordering {
    let number = |value: Option<f64>| value.unwrap_or(-1.0);
    match column {
        Column::Partitions => a.partitions.cmp(&b.partitions),
        Column::RecordsIn => number(a.metrics.records_in).total_cmp(&number(b.metrics.records_in)),
        Column::SizeBytes => number(a.metrics.size_bytes).total_cmp(&number(b.metrics.size_bytes)),
        Column::Missing => (a.offline, a.under_replicated).cmp(&(b.offline, b.under_replicated)),
        Column::Name | Column::Lag | Column::Members => a.topic_name.cmp(&b.topic_name),
    }
}

fn compare_groups(column: Column, a: &GroupRow, b: &GroupRow) -> Ordering {
    match column {
        Column::Lag => (a.lag_ms, a.lag).cmp(&(b.lag_ms, b.lag)),
        Column::Members => a.members.cmp(&b.members),
        _ => a.summary.group_id.cmp(&b.summary.group_id),
    }
}

fn widths(topics: &[&TopicInfo]) -> Vec<(String, usize)> {
    let total: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
    let mut widths: Vec<(String, usize)> = Vec::new();
    for topic in topics {
        let partitions = topic.partitions.len();
        let has_room = topics.len() <= NAMES_MAX || partitions * NAMES_MAX > total;
        let name = if has_room { topic.topic_name.to_string() } else { String::new() };
        match widths.last_mut() {
            Some((last, width)) if last.is_empty() && name.is_empty() => *width += partitions,
            _ => widths.push((name, partitions)),
        }
    }
    widths
}

fn replica_map(observed: &Observed, has_internal: bool) -> ReplicaMap {
    let image = &observed.image;
    let mut topics: Vec<&TopicInfo> = image.topics.iter().collect();
    topics.retain(|topic| has_internal || !topic.topic_name.is_internal());
    topics.sort_by_key(|topic| topic.topic_name.is_internal());
    let state = |broker: BrokerId| {
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        let digits = partitions.map(|partition| match partition {
            it if it.leader == Some(broker) => '3',
            it if it.isr.contains(&broker) => '2',
            it if it.replicas.contains(&broker) => '1',
            _ => '0',
        });
        (broker, digits.collect::<String>())
    };
    ReplicaMap {
        version: image.version.0,
        topics: widths(&topics),
        brokers: image.brokers.iter().map(|broker| state(broker.broker_id)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use common::TopicName;

    use super::*;

    fn row(name: &str, records_in: Option<f64>) -> TopicRow {
        let mut row = TopicRow {
            topic_name: TopicName::new(name).unwrap(),
            is_internal: false,
            partitions: 1,
            replication_factor: 3,
            under_replicated: 0,
            offline: 0,
            is_partial: false,
            metrics: Default::default(),
        };
        row.metrics.records_in = records_in;
        row
    }

    fn names(query: &str) -> (Vec<String>, usize) {
        let query = ListQuery {
            filter: query.split(' ').next().unwrap_or_default().to_owned(),
            descending: query.contains("descending"),
            sort: if query.contains("rate") { Column::RecordsIn } else { Column::Name },
            offset: usize::from(query.contains("second")),
            limit: query.contains("two").then_some(2),
            ..ListQuery::default()
        };
        let rows = [row("orders", Some(5.0)), row("b", None), row("Orders-eu", Some(7.0)), row("a", None)];
        let page = query.apply(&rows, |row| row.topic_name.as_str(), compare_topics);
        (page.rows.into_iter().map(|row| row.topic_name.to_string()).collect(), page.total)
    }

    #[test]
    fn rows_are_filtered_sorted_and_divided_into_pages() {
        let expect = |query: &str, expected: &[&str], total: usize| {
            assert_eq!(
                names(query),
                (expected.iter().map(|&name| name.to_owned()).collect(), total),
                "{query}"
            );
        };
        expect("", &["Orders-eu", "a", "b", "orders"], 4);
        expect("ORDER", &["Orders-eu", "orders"], 2);
        expect(" rate descending", &["Orders-eu", "orders", "a", "b"], 4);
        expect(" rate descending second two", &["orders", "a"], 4);
        expect("none", &[], 0);
    }
}
