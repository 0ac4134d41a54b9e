//! `GET /api/v1/raft/events`: recent elections, as seen by all metadata nodes.

use std::sync::Arc;

use axum::{Json, extract::State};
use futures_util::future::join_all;
use http_api::{raft::RaftEvent, routes};
use http_server::{NoQueryParams, ProblemResponse};
use itertools::Itertools as _;

use crate::{
    Console,
    login::{Caller, Login},
    upstream::{READ_TIMEOUT, Upstream, UpstreamError},
};

/// The maximum number of events in a response.
const EVENTS_MAX: usize = 2_000;

/// `GET /api/v1/raft/events`. Nodes that do not respond are omitted, unless all fail. The events of
/// different nodes are ordered by each node's own clock.
pub(crate) async fn get(
    State(console): State<Arc<Console>>,
    _: NoQueryParams,
    Caller { login, .. }: Caller,
) -> Result<Json<Vec<RaftEvent>>, ProblemResponse> {
    let observed = console.observers.of(&login)?.recent().await?;
    let requests = observed.nodes.iter().map(|(_, url)| read(&console.upstream, &login, url));
    let (events, mut errors): (Vec<_>, Vec<_>) = join_all(requests).await.into_iter().partition_result();
    // A refusal explains more than a missing response.
    errors.sort_by_key(|error| error.code().is_some());
    match errors.pop() {
        Some(error) if events.is_empty() => Err(error.into()),
        _ => Ok(Json(merge(events))),
    }
}

async fn read(upstream: &Upstream, login: &Login, url: &str) -> Result<Vec<RaftEvent>, UpstreamError> {
    upstream.get(login, url, routes::GET_RAFT_EVENTS.path, READ_TIMEOUT).await
}

/// Merges the events of all nodes by time, and returns the most recent ones. The events of a node
/// keep their order, even if its clock was set back.
fn merge(nodes: Vec<Vec<RaftEvent>>) -> Vec<RaftEvent> {
    let merged =
        nodes.into_iter().kmerge_by(|one, other| (one.time_us, one.node_id) < (other.time_us, other.node_id));
    let mut events: Vec<RaftEvent> = merged.collect();
    let skipped = events.len().saturating_sub(EVENTS_MAX);
    events.split_off(skipped)
}

#[cfg(test)]
mod tests {
    use common::{NodeId, Term};
    use http_api::raft::RaftEventKind;

    use super::*;

    fn event(node: u64, id: u64, time_us: u64) -> RaftEvent {
        let node_id = NodeId(node);
        let kind = RaftEventKind::VoteRequested;
        RaftEvent { id, time_us, node_id, term: Term(1), kind, peer: None, reason: None }
    }

    #[test]
    fn the_events_of_a_node_keep_their_order_if_its_clock_goes_backwards() {
        let merged = merge(vec![vec![event(1, 1, 30), event(1, 2, 10)], vec![event(2, 1, 20)]]);
        assert_eq!(merged.iter().map(|event| event.time_us).collect::<Vec<_>>(), [20, 30, 10]);
    }

    #[test]
    fn events_are_sorted_by_time_and_limited() {
        let merged = merge(vec![vec![event(1, 1, 10), event(1, 2, 30)], vec![event(2, 1, 20)], Vec::new()]);
        assert_eq!(merged.iter().map(|event| event.time_us).collect::<Vec<_>>(), [10, 20, 30]);
        let many = (0..=EVENTS_MAX as u64).map(|time| event(1, time, time)).collect();
        let merged = merge(vec![many]);
        assert_eq!((merged.len(), merged[0].time_us), (EVENTS_MAX, 1));
    }
}
