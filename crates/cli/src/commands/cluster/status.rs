//! `dmq cluster status`: the metadata nodes, the brokers, and the problems of the cluster with
//! suggested commands. The diagnostic rules are in the [`explain`] crate.

use std::{
    collections::BTreeMap,
    io::{self, Write},
    path::Path,
    time::Duration,
};

use common::{BrokerId, BrokerStatus, TopicSummary};
use explain::{ClusterObservation, ObservedGroups, Problem, Severity, text::shell_word};
use futures_util::{StreamExt as _, future::join3, stream};
use http_api::{BrokerInfo, ClusterImage, RaftStatus, Readiness};
use metadata_client::{HttpClient, api, survey};
use operations::brokers::Brokers;
use runtime::clock;
use serde::Serialize;
use settings::{Configs, services_json::SecurityMode};
use transport::client_url;

use crate::{
    commands::{raft::QuorumView, up::find_connected},
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Render, Table, count, highlighted, or_dash},
    watch::WatchArgs,
};

/// How long a broker may take to report its readiness.
const READINESS_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a broker may take to list the consumer groups.
const GROUPS_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of concurrent requests to brokers.
const CONCURRENT_REQUESTS: usize = 32;

/// Shows the state of the cluster. Fails if the cluster has no controller or has problems other
/// than warnings.
pub(crate) async fn show(watch: WatchArgs, connection: &ConnectionArgs) -> Result<(), Failure> {
    let mut health = Ok(());
    let fetch = async || {
        let cluster = CollectedCluster::collect(connection, true).await?;
        let status = ClusterView::new(cluster.problems(connection), cluster);
        health = status.check();
        Ok::<_, Failure>(status)
    };
    watch.emit(connection.output, fetch).await?;
    health
}

/// Adds the CA certificate to commands that call `curl`.
fn encrypt_requests(commands: &mut [String], ca_file: &Path) {
    let curl = format!("curl --cacert {} ", shell_word(&ca_file.display().to_string()));
    for command in commands.iter_mut().filter(|command| command.starts_with("curl ")) {
        *command = command.replacen("curl ", &curl, 1).replacen("http://", "https://", 1);
    }
}

/// Requests the readiness checks of the brokers. An OFFLINE one may be running, and know why.
async fn observe_readiness(
    http: &HttpClient,
    brokers: &[BrokerInfo],
) -> BTreeMap<BrokerId, Result<Readiness, String>> {
    http.routes().add_brokers(brokers);
    let asked = brokers.iter().filter(|it| it.status != BrokerStatus::Draining);
    let requests = asked.map(|broker| async move {
        (broker.broker_id, survey::readiness(http, &broker.url(), READINESS_TIMEOUT).await)
    });
    stream::iter(requests).buffered(CONCURRENT_REQUESTS).collect().await
}

/// Finds the consumer groups that are behind, and requests the details of those furthest behind.
async fn observe_groups(http: &HttpClient, brokers: &[BrokerInfo]) -> ObservedGroups {
    // Without an ONLINE broker, the lag of groups is unknown and not relevant.
    let Ok(brokers) = Brokers::online(http.clone(), brokers) else { return ObservedGroups::default() };
    let mut listed = match brokers.list_groups(GROUPS_TIMEOUT).await {
        Ok(listed) => listed,
        Err(failure) => {
            let error = failure.message.lines().next().map(str::to_owned);
            return ObservedGroups { error, ..ObservedGroups::default() };
        }
    };
    survey::lagging_groups(http, &brokers.urls, &mut listed).await
}

/// The state of a cluster, as reported by its processes.
pub(crate) struct CollectedCluster {
    nodes: QuorumView,
    image: ClusterImage,
    readiness: BTreeMap<BrokerId, Result<Readiness, String>>,
    startup_settings: Configs,
    groups: ObservedGroups,
    /// The highest feature level supported by the most up-to-date metadata node.
    max_feature_level: Option<u16>,
}

impl CollectedCluster {
    /// Requests the state of all processes. Consumer group lag is optional, because collecting it
    /// can take seconds.
    pub(crate) async fn collect(connection: &ConnectionArgs, has_groups: bool) -> Result<Self, Failure> {
        let http = connection.http();
        let nodes = QuorumView::fetch(&http, &connection.nodes()?).await;
        let Some((newest, url)) = nodes.newest() else {
            connection.output.emit(&nodes)?;
            if nodes.0.iter().any(|node| node.is_waiting) {
                let message = "no metadata node has opened its database; they continue when it is available";
                return Err(Failure::new(Exit::Unavailable, message));
            }
            let advice = "start a cluster with `dmq up`, or specify another one with --metadata";
            let error = nodes.0.iter().find_map(|node| node.error.as_deref()).unwrap_or("no response");
            return Err(Failure::new(
                Exit::Unavailable,
                format!("no metadata node returned its state: {error}\n     {advice}"),
            ));
        };
        let read_image = async || {
            let mut image = api::cluster().send(&http, url).await?;
            // Only the controller knows the times of the last heartbeats.
            if newest.is_leader
                && let Ok(brokers) = api::brokers().send(&http, url).await
            {
                image.brokers = brokers;
            }
            Ok::<_, Failure>(image)
        };
        let mut image = read_image().await?;
        // Without a controller, the list would wait for coordinators that are not replaced.
        let has_groups = has_groups && nodes.leader().is_some();
        let groups = async {
            if has_groups { observe_groups(&http, &image.brokers).await } else { ObservedGroups::default() }
        };
        let features = api::feature_level();
        let (readiness, groups, features) =
            join3(observe_readiness(&http, &image.brokers), groups, features.send(&http, url)).await;
        // The session of a silent broker may have expired during the wait for it.
        if readiness.values().any(Result::is_err) {
            image = read_image().await?;
        }
        let max_feature_level = features.ok().map(|features| features.max_level);
        let startup = match explain::broker_for_settings(&image) {
            Some(broker) => survey::startup_settings(&http, &broker.url(), READINESS_TIMEOUT).await,
            None => None,
        };
        let startup_settings = startup.map(|startup| startup.configs).unwrap_or_default();
        Ok(Self { nodes, image, readiness, startup_settings, groups, max_feature_level })
    }

    pub(crate) fn brokers(&self) -> &[BrokerInfo] {
        &self.image.brokers
    }

    /// Returns the cluster's problems. If `dmq up` runs the cluster, the suggested commands are
    /// adapted to it.
    pub(crate) fn problems(&self, connection: &ConnectionArgs) -> Vec<Problem> {
        let mut problems = self.explain(explain::problems);
        if !problems.is_empty()
            && let Some(cluster) = find_connected(connection)
        {
            problems.iter_mut().for_each(|problem| cluster.complete_start_commands(&mut problem.next));
        }
        if let Some(tls) = transport::installed().filter(|tls| tls.mode() == SecurityMode::Required) {
            let ca_file = tls.ca_file();
            problems.iter_mut().for_each(|problem| encrypt_requests(&mut problem.next, &ca_file));
        }
        problems
    }

    /// Applies a rule from the [`explain`] crate.
    pub(crate) fn explain<T>(&self, rule: impl FnOnce(&ClusterObservation<'_>) -> T) -> T {
        rule(&ClusterObservation {
            now_ms: clock::unix_ms(),
            nodes: &self.nodes.observed(),
            image: &self.image,
            readiness: &self.readiness,
            startup_settings: &self.startup_settings,
            groups: &self.groups,
        })
    }
}

/// A summary of the cluster.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterView {
    cluster_id: String,
    metadata_version: u64,
    feature_level: u16,
    /// Higher than the feature level until an upgrade is finalized.
    max_feature_level: Option<u16>,
    controller: Option<u64>,
    nodes: QuorumView,
    brokers: Vec<BrokerInfo>,
    /// The number of topics that are not internal.
    topics: usize,
    internal_topics: usize,
    partitions: usize,
    offline_partitions: usize,
    under_replicated_partitions: usize,
    /// The messages of all problems that are errors.
    problems: Vec<String>,
    /// All problems and warnings with their details.
    explanations: Vec<Problem>,
}

impl ClusterView {
    /// Fails if the cluster has no controller or has problems. The output already describes them.
    fn check(&self) -> Result<(), Failure> {
        if self.controller.is_none() {
            return Err(Failure::new(Exit::Unavailable, "there is no controller, so nothing can be changed"));
        }
        if self.problems.is_empty() { Ok(()) } else { Err(Failure::new(Exit::Failed, String::new())) }
    }

    fn new(explanations: Vec<Problem>, cluster: CollectedCluster) -> Self {
        let CollectedCluster { nodes, image, max_feature_level, .. } = cluster;
        let summary = TopicSummary::of(image.topics.iter().flat_map(|topic| &topic.partitions));
        let internal_topics = image.topics.iter().filter(|topic| topic.topic_name.is_internal()).count();
        let errors = explanations.iter().filter(|problem| problem.severity == Severity::Error);
        Self {
            cluster_id: image.cluster_id.to_string(),
            metadata_version: image.version.0,
            feature_level: image.feature_level,
            max_feature_level,
            controller: nodes.leader().map(|status| status.node_id.0),
            topics: image.topics.len() - internal_topics,
            internal_topics,
            partitions: image.total_partitions,
            offline_partitions: summary.offline,
            under_replicated_partitions: summary.under_replicated,
            problems: errors.map(|problem| problem.text.clone()).collect(),
            explanations,
            nodes,
            brokers: image.brokers,
        }
    }

    fn nodes_table(&self) -> Table<6> {
        let mut table = Table::new(["NODE", "STATE", "TERM", "APPLIED", "BEHIND", "URL"]);
        let head = self.nodes.leader().map_or(0, |leader: &RaftStatus| leader.commit_index);
        for node in &self.nodes.0 {
            let status = node.status.as_ref();
            table.row([
                or_dash(node.node_id),
                node.state(),
                or_dash(status.map(|status| status.current_term)),
                or_dash(status.map(|status| status.last_applied)),
                or_dash(status.map(|status| head.saturating_sub(status.last_applied))),
                client_url(&node.url).into_owned(),
            ]);
        }
        table
    }

    fn brokers_table(&self) -> Table<6> {
        let mut table = Table::new(["BROKER", "STATUS", "RACK", "LEADS", "REPLICAS", "URL"]);
        for broker in &self.brokers {
            table.row([
                broker.broker_id.to_string(),
                crate::commands::broker::cordon::describe_status(broker),
                or_dash(broker.rack.as_ref()),
                broker.leader_partitions.to_string(),
                broker.replica_partitions.to_string(),
                client_url(&broker.url()).into_owned(),
            ]);
        }
        table
    }

    /// Writes the problems of this severity, each with its commands.
    fn write_problems(&self, out: &mut dyn Write, title: &str, severity: Severity) -> io::Result<()> {
        let mut problems = self.explanations.iter().filter(|problem| problem.severity == severity).peekable();
        if problems.peek().is_some() {
            let title = format!("{title}:");
            writeln!(out, "\n{}", if severity == Severity::Error { highlighted(title) } else { title })?;
        }
        for problem in problems {
            writeln!(out, "  {}", problem.text)?;
            for command in &problem.next {
                writeln!(out, "      {command}")?;
            }
        }
        Ok(())
    }
}

impl Render for ClusterView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(
            out,
            "cluster {}  metadata version {}  controller {}",
            self.cluster_id,
            self.metadata_version,
            or_dash(self.controller)
        )?;
        writeln!(
            out,
            "{}, {}, {} without leader, {} under-replicated",
            crate::commands::topic::count_topics(self.topics, self.internal_topics),
            count(self.partitions, "partition"),
            self.offline_partitions,
            self.under_replicated_partitions
        )?;
        if let Some(max) = self.max_feature_level.filter(|max| *max > self.feature_level) {
            let level = self.feature_level;
            writeln!(
                out,
                "upgrade not finalized: feature level {level} of {max}; see `dmq cluster upgrade status`"
            )?;
        }
        writeln!(out)?;
        self.nodes_table().write(out)?;
        writeln!(out)?;
        self.brokers_table().write(out)?;
        self.write_problems(out, "problems", Severity::Error)?;
        self.write_problems(out, "warnings", Severity::Warning)?;
        if self.problems.is_empty() {
            let nodes = self.nodes.0.len();
            let brokers = self.brokers.len();
            writeln!(out, "\nhealthy: {}, {}", count(nodes, "metadata node"), count(brokers, "broker"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_requests_use_the_certificate_of_the_ca() {
        let mut commands = ["curl -s 'http://node:9091/readyz?verbose'", "dmq up"].map(str::to_owned);
        encrypt_requests(&mut commands, Path::new("ca.crt"));
        assert_eq!(
            commands,
            ["curl --cacert ca.crt -s 'https://node:9091/readyz?verbose'", "dmq up"].map(str::to_owned)
        );
    }
}
