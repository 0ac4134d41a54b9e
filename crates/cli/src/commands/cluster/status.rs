//! `dmq cluster status`: the metadata nodes, the brokers, and the problems of the cluster with
//! suggested commands. A metadata node makes the diagnosis.

use std::{
    io::{self, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};

use common::{Endpoint, endpoint::is_loopback};
use explain::{Answer, Diagnosis, Problem, Severity, text::shell_word};
use http_api::{BrokerInfo, RaftStatus, diagnosis::ClusterTotals};
use metadata_client::{HttpClient, HttpOptions, api};
use serde::Serialize;
use settings::services_json::SecurityMode;
use tokio::time::timeout;
use transport::client_url;

use crate::{
    commands::{metadata::recent_changes, raft::QuorumView, up::find_connected},
    connection::ConnectionArgs,
    exit::{Exit, Failure, is_connection_refused},
    output::{Render, Table, count, highlighted, or_dash},
    watch::WatchArgs,
};

/// How long the metadata nodes get to respond. If none does, they get the whole `--timeout`.
const FIRST_TIMEOUT: Duration = Duration::from_secs(3);

/// Many incidents follow a change, so the latest ones are shown if the history responds at once.
const CHANGES_PERIOD: Duration = Duration::from_secs(900);
const CHANGES_TIMEOUT: Duration = Duration::from_millis(500);
const CHANGES_MAX: usize = 3;

/// Shows the state of the cluster. Fails unless the cluster is known to be healthy.
pub(crate) async fn show(watch: WatchArgs, connection: &ConnectionArgs) -> Result<(), Failure> {
    let mut health = Ok(());
    let fetch = async || {
        let (nodes, diagnosis) = diagnose(connection).await?;
        let url = nodes.newest().map(|(_, url)| url).unwrap_or_default();
        let features = api::feature_level().send(&connection.http(), url).await;
        let mut status = ClusterView::new(nodes, diagnosis, features.ok().map(|features| features.max_level));
        if status.controller.is_some() && !connection.output.is_structured() {
            let client = connection.client()?;
            let changes =
                timeout(CHANGES_TIMEOUT, recent_changes(&client, CHANGES_PERIOD, CHANGES_MAX)).await;
            status.changes = changes.ok().and_then(Result::ok).unwrap_or_default();
        }
        health = status.check();
        Ok::<_, Failure>(status)
    };
    watch.emit(connection.output, fetch).await?;
    health
}

/// Returns the metadata nodes as this machine sees them, and the diagnosis of the one that is best
/// informed. If `dmq up` runs the cluster, the suggested commands are adapted to it.
pub(crate) async fn diagnose(connection: &ConnectionArgs) -> Result<(QuorumView, Diagnosis), Failure> {
    let urls = connection.nodes()?;
    // A busy node can need more than the usual time to accept a connection.
    let client = |timeout| {
        let options =
            HttpOptions { connect_timeout: timeout, request_timeout: timeout, ..HttpOptions::default() };
        HttpClient::new(options).with_routes(Arc::clone(&connection.routes))
    };
    let mut http = client(connection.timeout.min(FIRST_TIMEOUT));
    let mut nodes = QuorumView::fetch(&http, &urls).await;
    let is_slow = |nodes: &QuorumView| {
        nodes
            .0
            .iter()
            .flat_map(|it| &it.error)
            .any(|it| it.contains("timed out") || it.contains("no response"))
    };
    nodes.check_access()?;
    if nodes.newest().is_none() && is_slow(&nodes) {
        http = client(connection.timeout);
        nodes = QuorumView::fetch(&http, &urls).await;
        nodes.check_access()?;
    }
    let Some((_, url)) = nodes.newest() else {
        connection.output.emit(&nodes)?;
        let error = nodes.0.iter().find_map(|node| node.error.as_deref()).unwrap_or("no response");
        let advice = if is_slow(&nodes) {
            "the nodes may be overloaded or behind a firewall; a higher --timeout waits longer"
        } else if !nodes.0.iter().flat_map(|it| &it.error).all(|it| is_connection_refused(it)) {
            "check the addresses and the security options, or specify another cluster with --metadata"
        } else if urls.iter().filter_map(|url| Endpoint::parse_url(url)).all(|it| is_loopback(it.host())) {
            "start a cluster with `dmq up`, or specify another one with --metadata"
        } else {
            "start the metadata nodes on their machines, or specify another cluster with --metadata"
        };
        let message = if nodes.0.iter().any(|node| node.is_waiting) {
            "no metadata node has opened its database; they continue when it is available".to_owned()
        } else {
            format!("no metadata node returned its state: {error}\n     {advice}")
        };
        return Err(Failure::new(Exit::Unavailable, message));
    };
    let mut diagnosis = api::problems().send(&http, url).await?;
    explain::add_outsiders(&mut diagnosis, &nodes.observed());
    let problems = &mut diagnosis.problems;
    if !problems.is_empty()
        && let Some(cluster) = find_connected(connection)
    {
        problems.iter_mut().for_each(|problem| cluster.complete_start_commands(&mut problem.next));
    }
    if let Some(tls) = transport::installed().filter(|tls| tls.mode() == SecurityMode::Required) {
        let ca_file = tls.ca_file();
        problems.iter_mut().for_each(|problem| encrypt_requests(&mut problem.next, &ca_file));
    }
    Ok((nodes, diagnosis))
}

/// Adds the CA certificate and the login to commands that call `curl`.
fn encrypt_requests(commands: &mut [String], ca_file: &Path) {
    let file = |path: &Path| shell_word(&path.display().to_string());
    let [certificate, key] = ["client.crt", "client.key"].map(|name| ca_file.with_file_name(name));
    let login = if certificate.exists() {
        format!("--cert {} --key {}", file(&certificate), file(&key))
    } else {
        "-u USER".to_owned()
    };
    let curl = format!("curl --cacert {} {login} ", file(ca_file));
    for command in commands.iter_mut().filter(|command| command.starts_with("curl ")) {
        *command = command.replacen("curl ", &curl, 1).replacen("http://", "https://", 1);
    }
}

/// A summary of the cluster.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterView {
    #[serde(flatten)]
    totals: Option<ClusterTotals>,
    /// Higher than the feature level until an upgrade is finalized.
    max_feature_level: Option<u16>,
    controller: Option<u64>,
    nodes: QuorumView,
    answer: Answer,
    /// The messages of all problems that are errors.
    problems: Vec<String>,
    /// All problems and warnings with their details.
    explanations: Vec<Problem>,
    #[serde(skip)]
    changes: Vec<String>,
}

impl ClusterView {
    /// Fails unless the cluster is healthy. The output already describes the reason.
    fn check(&self) -> Result<(), Failure> {
        if self.controller.is_none() {
            return Err(Failure::new(Exit::Unavailable, "there is no controller, so nothing can be changed"));
        }
        if self.answer.healthy { Ok(()) } else { Err(Failure::new(Exit::Failed, String::new())) }
    }

    fn new(nodes: QuorumView, diagnosis: Diagnosis, max_feature_level: Option<u16>) -> Self {
        let Diagnosis { answer, problems, cluster, controller_id, .. } = diagnosis;
        let errors = problems.iter().filter(|problem| problem.severity == Severity::Error);
        Self {
            totals: cluster,
            max_feature_level,
            controller: controller_id.map(|id| id.0),
            nodes,
            answer,
            problems: errors.map(|problem| problem.text.clone()).collect(),
            explanations: problems,
            changes: Vec::new(),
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

    fn write_totals(&self, out: &mut dyn Write, totals: &ClusterTotals) -> io::Result<()> {
        let ClusterTotals { cluster_id, metadata_version, feature_level, .. } = totals;
        writeln!(
            out,
            "cluster {cluster_id}  metadata version {metadata_version}  controller {}",
            or_dash(self.controller)
        )?;
        writeln!(
            out,
            "{}, {}, {} without leader, {} under-replicated",
            crate::commands::topic::count_topics(totals.topics, totals.internal_topics),
            count(totals.partitions, "partition"),
            totals.offline_partitions,
            totals.under_replicated_partitions
        )?;
        if let Some(max) = self.max_feature_level.filter(|max| max > feature_level) {
            writeln!(
                out,
                "upgrade not finalized: feature level {feature_level} of {max}; see `dmq cluster upgrade status`"
            )?;
        }
        writeln!(out)
    }

    /// Writes each problem with its commands, and its consequences below it.
    fn write_problems(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut section = None;
        for problem in &self.explanations {
            if problem.caused_by.is_some() {
                writeln!(out, "    as a result, {}", problem.text)?;
            } else {
                match section.replace(problem.severity) {
                    Some(severity) if severity == problem.severity => {}
                    _ if problem.severity == Severity::Error => {
                        writeln!(out, "\n{}", highlighted("problems:".to_owned()))?
                    }
                    _ => writeln!(out, "\nwarnings:")?,
                }
                writeln!(out, "  {}", problem.text)?;
            }
            let cause = problem.caused_by.and_then(|index| self.explanations.get(index));
            for command in problem.next.iter().filter(|it| cause.is_none_or(|cause| !cause.next.contains(it)))
            {
                writeln!(out, "      {command}")?;
            }
            if cause.is_none() {
                writeln!(out, "      runbook: {}", problem.runbook)?;
            }
        }
        Ok(())
    }
}

fn brokers_table(brokers: &[BrokerInfo]) -> Table<6> {
    let mut table = Table::new(["BROKER", "STATUS", "RACK", "LEADS", "REPLICAS", "URL"]);
    for broker in brokers {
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

impl Render for ClusterView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if let Some(totals) = &self.totals {
            self.write_totals(out, totals)?;
        }
        self.nodes_table().write(out)?;
        if let Some(totals) = &self.totals {
            writeln!(out)?;
            brokers_table(&totals.brokers).write(out)?;
        }
        if !self.changes.is_empty() {
            writeln!(out, "\nlatest changes (`dmq metadata history` has all):")?;
            self.changes.iter().try_for_each(|line| writeln!(out, "  {line}"))?;
        }
        self.write_problems(out)?;
        match self.totals.as_ref().filter(|_| self.answer.text.starts_with("Healthy")) {
            Some(totals) => {
                let nodes = count(self.nodes.0.len(), "metadata node");
                let warnings = match self.explanations.len() {
                    0 => String::new(),
                    warnings => format!(", with {}", count(warnings, "warning")),
                };
                writeln!(out, "\nhealthy: {nodes}, {}{warnings}", count(totals.brokers.len(), "broker"))
            }
            None => writeln!(out, "\n{} {}", self.answer.text, self.answer.detail),
        }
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
            ["curl --cacert ca.crt -u USER -s 'https://node:9091/readyz?verbose'", "dmq up"]
                .map(str::to_owned)
        );
    }
}
