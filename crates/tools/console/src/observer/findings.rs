//! [`Findings`]: the problems of the cluster and the processes that can be stopped. The rules visit
//! all partitions, so they run only after a change, or when the findings are too old.

use std::{sync::Arc, time::Duration};

use common::{NodeId, Term};
use explain::{Answer, ClusterObservation, Problem, StopCheck, Summary};
use http_api::{ClusterImage, RaftState};
use metadata_client::survey::NodeView;
use serde::Serialize;
use tokio::time::Instant;

use super::GroupRow;

/// How long findings stay valid when only continuously changing values, such as log end offsets,
/// differ.
const AGE_MAX: Duration = Duration::from_secs(2);

/// The part of the overview that is derived by the rules in the `explain` crate.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Findings {
    /// `None` if the user may not see the state of the cluster.
    pub(crate) answer: Option<Answer>,
    /// Like `answer`, for the metadata nodes.
    quorum_summary: Option<Summary>,
    brokers_summary: Summary,
    pub(crate) problems: Vec<Problem>,
    pub(crate) stops: Vec<StopCheck>,
}

impl Findings {
    /// Applies the rules. Most are skipped unless `is_visible` says that the user may see the
    /// quorum state, because they would otherwise report it as missing.
    pub(super) fn new(cluster: &ClusterObservation<'_>, is_visible: bool) -> Self {
        let problems = if is_visible { explain::problems(cluster) } else { Vec::new() };
        let stops = if is_visible { explain::stop_checks(cluster) } else { Vec::new() };
        Self {
            answer: is_visible.then(|| explain::answer(cluster, &problems, &stops)),
            quorum_summary: is_visible.then(|| explain::quorum_summary(cluster, &stops)),
            brokers_summary: explain::brokers_summary(cluster.image, &stops),
            problems,
            stops,
        }
    }
}

/// The parts of a metadata node's state that invalidate the findings immediately when they change.
/// `None` if the node does not respond.
type NodeState = Option<(RaftState, Term, Option<NodeId>, Option<String>)>;

/// The state that the last findings describe.
#[derive(Debug)]
pub(super) struct FindingsBasis {
    found_at: Instant,
    image: Arc<ClusterImage>,
    groups: Arc<Vec<GroupRow>>,
    nodes: Vec<NodeState>,
}

impl FindingsBasis {
    pub(super) fn new(image: &Arc<ClusterImage>, groups: &Arc<Vec<GroupRow>>, nodes: &[NodeView]) -> Self {
        let state = |node: &NodeView| {
            let status = node.response.as_ref().ok()?;
            Some((status.state, status.current_term, status.leader_id, status.problem.clone()))
        };
        Self {
            found_at: Instant::now(),
            image: Arc::clone(image),
            groups: Arc::clone(groups),
            nodes: nodes.iter().map(state).collect(),
        }
    }

    /// Whether the findings still describe the newer state `now`.
    pub(super) fn covers(&self, now: &Self) -> bool {
        now.found_at.duration_since(self.found_at) < AGE_MAX
            && Arc::ptr_eq(&self.image, &now.image)
            && Arc::ptr_eq(&self.groups, &now.groups)
            && self.nodes == now.nodes
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::observer::collector::empty_image;

    #[tokio::test(start_paused = true)]
    async fn the_rules_run_after_a_change_or_after_some_time() {
        let image = Arc::new(empty_image());
        let groups = Arc::default();
        let node = |response: &str| NodeView {
            id: None,
            url: String::new(),
            response: Err(response.to_owned()),
            code: None,
        };
        let first = FindingsBasis::new(&image, &groups, &[node("refused")]);
        advance(AGE_MAX / 2).await;
        assert!(first.covers(&FindingsBasis::new(&image, &groups, &[node("refused")])));
        assert!(!first.covers(&FindingsBasis::new(&Arc::new(empty_image()), &groups, &[node("refused")])));
        assert!(!first.covers(&FindingsBasis::new(&image, &Arc::default(), &[node("refused")])));
        assert!(!first.covers(&FindingsBasis::new(&image, &groups, &[])));
        advance(AGE_MAX / 2).await;
        assert!(!first.covers(&FindingsBasis::new(&image, &groups, &[node("refused")])));
    }
}
