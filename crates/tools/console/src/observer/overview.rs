//! The overview that all pages receive.

use common::{BrokerId, BrokerStatus, NodeId};
use explain::{Answer, Diagnosis, Problem, StopCheck, Summary};
use http_api::{BrokerInfo, ClusterImage, RaftState, StorageKind, raft::RaftTerm};
use metadata_client::survey::{NodeView, newest};
use serde::Serialize;

use super::{
    delays::BrokerDelays,
    features::UsedFeatures,
    groups::{GroupRow, ListedGroups},
    samples::{BrokerRates, BrokerSamples},
    series::Throughput,
    topics::{ROWS_MAX, TopicsSummary},
};

/// The state of the cluster at one moment.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Overview {
    /// Unix milliseconds.
    pub(super) time: u64,
    pub(super) cluster_id: String,
    /// The metadata version.
    pub(super) version: u64,
    /// The highest Raft term. `None` if no metadata node responds.
    pub(super) term: Option<u64>,
    /// The election of the current controller, as reported by that controller.
    pub(super) last_election: Option<RaftTerm>,
    #[serde(flatten)]
    pub(super) findings: Findings,
    /// `None` if the user may not read all metadata.
    pub(super) features: Option<UsedFeatures>,
    pub(super) nodes: Vec<NodeRow>,
    pub(super) brokers: Vec<BrokerRow>,
    pub(super) topics: TopicsSummary,
    pub(super) groups: GroupsSummary,
    pub(super) throughput: Throughput,
    /// The parts of the overview that are missing or outdated, with the reason.
    pub(super) missing: Vec<String>,
}

/// The diagnosis. Most of it is absent if the user may not see the state of the cluster.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Findings {
    answer: Option<Answer>,
    quorum_summary: Option<Summary>,
    brokers_summary: Summary,
    problems: Vec<Problem>,
    stops: Vec<StopCheck>,
}

impl Findings {
    pub(super) fn new(diagnosis: Option<&Diagnosis>, image: &ClusterImage) -> Self {
        let stops = diagnosis.map(|it| it.stops.clone()).unwrap_or_default();
        Self {
            answer: diagnosis.map(|it| it.answer.clone()),
            quorum_summary: diagnosis.map(|it| it.quorum_summary.clone()),
            brokers_summary: explain::brokers_summary(image, &stops),
            problems: diagnosis.map(|it| it.problems.clone()).unwrap_or_default(),
            stops,
        }
    }
}

/// A metadata node.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeRow {
    node_id: Option<NodeId>,
    url: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(flatten)]
    status: Option<NodeStatus>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct NodeStatus {
    state: RaftState,
    term: u64,
    last_log_index: u64,
    commit_index: u64,
    last_applied: u64,
    snapshot_index: u64,
    storage: StorageKind,
    has_vote: bool,
}

/// A broker.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BrokerRow {
    broker_id: BrokerId,
    url: String,
    kafka: Option<String>,
    status: BrokerStatus,
    rack: Option<String>,
    leader_partitions: usize,
    replica_partitions: usize,
    last_heartbeat: Option<u64>,
    /// Whether the broker is ONLINE, but the last request for its metrics failed.
    is_silent: bool,
    is_demoted: bool,
    size_bytes: Option<f64>,
    disk_free_bytes: Option<f64>,
    disk_bytes: Option<f64>,
    produce_median_ms: Option<f64>,
    delays: Option<BrokerDelays>,
    #[serde(flatten)]
    throughput: Throughput,
}

/// The consumer groups.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct GroupsSummary {
    /// `None` until the brokers have listed their groups, like `behind`.
    total: Option<usize>,
    behind: Option<usize>,
    /// The number of groups whose coordinator does not respond.
    outdated: usize,
    /// The groups that are furthest behind.
    top: Vec<GroupRow>,
}

impl NodeRow {
    /// Creates the rows of all nodes.
    pub(super) fn all(views: &[NodeView]) -> Vec<Self> {
        let members = newest(views).map(|(status, _)| status.members.as_slice()).unwrap_or_default();
        let row = |view: &NodeView| {
            let status = view.response.as_ref().ok();
            Self {
                node_id: view.id,
                url: view.url.clone(),
                error: view.response.as_ref().err().cloned().or_else(|| status?.problem.clone()),
                status: status.map(|status| NodeStatus {
                    state: status.state,
                    term: status.current_term.0,
                    last_log_index: status.last_log_index,
                    commit_index: status.commit_index,
                    last_applied: status.last_applied,
                    snapshot_index: status.snapshot_index,
                    storage: status.storage,
                    has_vote: members.iter().any(|it| it.node_id == status.node_id && it.voter),
                }),
            }
        };
        views.iter().map(row).collect()
    }
}

impl BrokerRow {
    pub(super) fn new(broker: &BrokerInfo, samples: Option<&BrokerSamples>, is_silent: bool) -> Self {
        let counters = samples.and_then(BrokerSamples::newest);
        let disk = counters.filter(|counters| counters.disk_bytes > 0.0);
        Self {
            broker_id: broker.broker_id,
            url: broker.url(),
            kafka: broker.kafka_addresses().first().map(ToString::to_string),
            status: broker.status,
            rack: broker.rack.clone(),
            leader_partitions: broker.leader_partitions,
            replica_partitions: broker.replica_partitions,
            last_heartbeat: broker.last_heartbeat,
            is_silent,
            is_demoted: broker.demotion.as_ref().is_some_and(|it| !it.report_only),
            size_bytes: counters.map(|counters| counters.size_bytes),
            disk_free_bytes: disk.map(|counters| counters.disk_free_bytes),
            disk_bytes: disk.map(|counters| counters.disk_bytes),
            produce_median_ms: samples.and_then(|it| it.rates()?.produce_median_ms),
            delays: counters.map(|counters| counters.delays.clone()),
            throughput: samples.and_then(BrokerSamples::rates).map(of_broker).unwrap_or_default(),
        }
    }
}

fn of_broker(rates: &BrokerRates) -> Throughput {
    Throughput {
        records_in: Some(rates.records_in),
        bytes_in: Some(rates.bytes_in),
        bytes_out: Some(rates.bytes_out),
        produce_p99_ms: rates.produce_p99_ms,
        is_partial: false,
    }
}

/// The combined throughput of `online` brokers. Values that lack data are `None`.
pub(super) fn total_throughput<'a>(
    samples: impl Iterator<Item = &'a BrokerSamples>,
    online: usize,
) -> Throughput {
    let rates: Vec<&BrokerRates> = samples.filter_map(BrokerSamples::rates).collect();
    if rates.is_empty() {
        return Throughput::default();
    }
    let sum = |value: fn(&BrokerRates) -> f64| rates.iter().map(|rates| value(rates)).sum::<f64>();
    Throughput {
        records_in: Some(sum(|rates| rates.records_in)),
        bytes_in: Some(sum(|rates| rates.bytes_in)),
        bytes_out: Some(sum(|rates| rates.bytes_out)),
        produce_p99_ms: rates.iter().filter_map(|rates| rates.produce_p99_ms).reduce(f64::max),
        is_partial: rates.len() < online,
    }
}

impl GroupsSummary {
    pub(super) fn new(ListedGroups { all: groups, is_listed, .. }: &ListedGroups) -> Self {
        Self {
            total: is_listed.then(|| groups.len()),
            behind: is_listed.then(|| groups.iter().filter(|group| group.is_behind()).count()),
            outdated: groups.iter().filter(|group| group.is_outdated).count(),
            top: groups.iter().take(ROWS_MAX).cloned().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::Instant;

    use super::*;
    use crate::observer::counters::BrokerCounters;

    #[test]
    fn the_total_includes_a_broker_with_a_shorter_history() {
        let start = Instant::now();
        let mut old = BrokerSamples::default();
        let mut new = BrokerSamples::default();
        old.add(start, BrokerCounters::default());
        new.add(start + Duration::from_secs(2), BrokerCounters::default());
        for samples in [&mut old, &mut new] {
            let counters = BrokerCounters { bytes_out: 400.0, ..BrokerCounters::default() };
            samples.add(start + Duration::from_secs(4), counters);
        }
        assert_eq!(total_throughput([&old, &new].into_iter(), 2).bytes_out, Some(300.0));
    }
}
