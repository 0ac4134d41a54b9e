//! The steps of a recovery.

use std::{path::PathBuf, str::FromStr};

use cli_support::exit::{Exit, Failure};
use common::NodeId;
use explain::text::count;
use futures_util::future::LocalBoxFuture;
use itertools::Itertools as _;
use metadata_client::{HttpClient, survey};
use metadata_core::{BrokerLogs, PositionClaim, Record, RecoveredMetadata, State, kv::KeyValueStore};
use runtime::StartError;

use super::survivors::{KeysOrigin, Survivors};
use crate::Notify;

/// The new quorum, and where to find the metadata.
pub struct RecoveryOptions {
    /// The first node of the new quorum.
    pub id: NodeId,
    /// The `services.json` with the new nodes and the brokers.
    pub services: PathBuf,
    /// The URLs at which no metadata node may be running.
    pub nodes: Vec<String>,
    pub databases: Vec<StoppedNode>,
    /// Whether to accept the loss of records or keys.
    pub allow_missing: bool,
    pub notify: Notify,
}

/// Reads the description and the metadata of a backup.
pub type BackupReader = LocalBoxFuture<'static, Result<(String, Vec<Record>), Failure>>;

/// A node of the previous quorum and its database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoppedNode {
    id: NodeId,
    database: String,
}

impl FromStr for StoppedNode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('=').and_then(|(id, database)| Some((id.parse().ok()?, database)));
        match parts {
            Some((id, database)) if !database.is_empty() => Ok(Self { id, database: database.to_owned() }),
            _ => Err("expected a node id and its database, as in 2=sqlite:/data/raft-2.db".to_owned()),
        }
    }
}

/// The initial state of the new quorum.
pub struct RecoveryPlan {
    pub state: State,
    keys: KeyValueStore,
    /// The highest known term of the previous quorum.
    term: u64,
}

impl RecoveryPlan {
    /// Creates the database of the first node. Returns its address, without a password.
    pub async fn create_quorum(self, node: &metadata_node::Options) -> Result<String, Failure> {
        let created = metadata_node::create_quorum(node, self.state, self.keys, self.term).await;
        created.map_err(|error| database_failure(node.id, &error))
    }
}

impl RecoveryOptions {
    /// Chooses the newest copy of the metadata, and adapts it to the logs. Changes nothing.
    pub async fn plan(
        &self,
        http: &HttpClient,
        backup: Option<BackupReader>,
    ) -> Result<RecoveryPlan, Failure> {
        check_stopped(http, &self.nodes).await?;
        let mut survivors = self.find_survivors(http, backup).await?;
        if let Some(state) = survivors.newest_state() {
            // This state can list brokers that are not in `services.json` and that hold a newer
            // copy.
            survivors.ask_others(http, &state, self.notify).await?;
            survivors.copy_from_broker(http, self.notify).await;
        }
        survivors.copies.sort_by_key(|(_, state)| state.version());
        survivors.outdated_copies.sort_by_key(|(_, state)| state.version());
        let Some((origin, state)) = survivors.copies.pop().or_else(|| survivors.outdated_copies.pop()) else {
            let advice = "start the brokers again, or specify a --database or a --backup";
            return Err(Failure::failed(format!("there is no copy of the metadata: {advice}")));
        };
        let topics = count(state.topic_count(), "topic");
        (self.notify)(&format!("using the metadata of {origin}: version {}, {topics}", state.version()));
        match survivors.keys_origin {
            Some(KeysOrigin { node, version, .. }) => (self.notify)(&format!(
                "using the keys of metadata node {node}: version {version}, revision {}; later changes of \
                 keys are undone",
                survivors.keys.revision().0
            )),
            None => (self.notify)("the keys of `dmq kv` are not recovered: only a --database has them"),
        }
        survivors.ask_others(http, &state, self.notify).await?;
        survivors.check_quorum(&origin, &state)?;
        // `services.json` may already have the addresses of the new nodes.
        check_stopped(http, &survivors.controllers.iter().cloned().collect_vec()).await?;
        survivors.check_history()?;
        if let Some(last) = survivors.last_node.filter(|last| *last >= self.id) {
            let id = self.id;
            let next = NodeId(last.0 + 1);
            let advice = format!("give the nodes new ids in services.json, beginning with {next}");
            return Err(Failure::usage(format!("node id {id} may have been used before; {advice}")));
        }
        survivors.find_missing_disks(&state);
        let brokers: Vec<BrokerLogs> = survivors.brokers.values().cloned().collect();
        // JavaScript can represent ids below 2^53 exactly.
        let first_producer_id = fastrand::i64(0..1 << 53);
        survivors.version = survivors.version.max(state.version());
        let recovered = state.recover(survivors.version, first_producer_id, &brokers);
        let mut recovered = recovered.map_err(Failure::failed)?;
        self.report(&recovered, &survivors.gaps(&recovered))?;
        recovered.pause_cleanup();
        for name in mirror::recovery::suspend_mirrors(&mut survivors.keys, &recovered.state) {
            (self.notify)(&format!(
                "mirror `{name}` is stopped, because its state may be outdated; continue with `dmq mirror start {name}`"
            ));
        }
        for name in &recovered.kept_tiers {
            (self.notify)(&format!(
                "topic `{name}` keeps any records in object storage, because tiered storage may have been \
                 enabled again; delete them with `dmq topic config {name} -c remote.log.delete.on.disable=true`"
            ));
        }
        Ok(RecoveryPlan { state: recovered.state, keys: survivors.keys, term: survivors.term })
    }

    /// Collects the copies of the metadata and the logs of the configured brokers.
    async fn find_survivors(
        &self,
        http: &HttpClient,
        backup: Option<BackupReader>,
    ) -> Result<Survivors, Failure> {
        let config = runtime::services_json::load(&self.services).map_err(Failure::usage)?;
        let configured = config.brokers.iter().map(|broker| broker.id).collect();
        let nodes: Vec<NodeId> = config.metadata_nodes.iter().map(|node| node.id).collect();
        check_first_node(self.id, &nodes)?;
        // Restarted brokers know no node id. Assume a previous quorum of this size, counted from 1.
        let last_node = Some(NodeId(nodes.len() as u64));
        let mut survivors = Survivors { configured, last_node, ..Survivors::default() };
        survivors
            .ask(http, config.brokers.into_iter().map(|broker| broker.url).collect(), self.notify)
            .await?;
        for StoppedNode { id, database } in &self.databases {
            let stored = metadata_node::read_database(self.services.clone(), *id, database.clone()).await;
            let stored = stored.map_err(|error| database_failure(*id, &error))?;
            survivors.term = survivors.term.max(stored.term);
            survivors.last_node = survivors.last_node.max(stored.last_node).max(Some(*id));
            survivors.ask_others(http, &stored.state, self.notify).await?;
            let is_outdated = survivors.positions.iter().any(|(broker, position)| {
                let claim =
                    PositionClaim { position: *position, was_refused: survivors.refused.contains(broker) };
                stored.lineage.lacks(claim, &stored.changes)
            });
            survivors.add_keys(
                KeysOrigin { node: *id, version: stored.state.version(), is_outdated },
                stored.keys,
            );
            let copies = if is_outdated { &mut survivors.outdated_copies } else { &mut survivors.copies };
            copies.push((format!("metadata node {id}"), stored.state));
        }
        if let Some(backup) = backup {
            let (origin, records) = backup.await?;
            let state = State::from_copy(records)
                .map_err(|error| Failure::failed(format!("the metadata of {origin} is invalid: {error}")))?;
            // The backup may come from the quorum that has lost changes.
            let copies = if survivors.refused.is_empty() {
                &mut survivors.copies
            } else {
                &mut survivors.outdated_copies
            };
            copies.push((origin, state));
        }
        survivors.copy_from_broker(http, self.notify).await;
        Ok(survivors)
    }

    /// Prints everything that differs from the previous cluster. Fails if there are `gaps`.
    fn report(&self, recovered: &RecoveredMetadata, gaps: &[String]) -> Result<(), Failure> {
        for (topic, id) in &recovered.unknown_topics {
            (self.notify)(&format!(
                "topic `{topic}` ({id}) is not in the metadata; its logs stay on the disks, but only until \
                 you resume the cleanup if it was deleted"
            ));
        }
        for (topic, id) in &recovered.restored_topics {
            (self.notify)(&format!(
                "topic `{topic}` was restored after the copy; bring it back with `dmq topic restore {id}`"
            ));
        }
        gaps.iter().for_each(|gap| (self.notify)(gap));
        if gaps.is_empty() || self.allow_missing {
            return Ok(());
        }
        let message = "the recovery would be incomplete; start all brokers with all their disks and specify \
                       the newest --database, or use --allow-missing if everything listed above is lost";
        Err(Failure::failed(message))
    }
}

/// Accepts only the lowest configured id. Each recovery creates a separate quorum, and the command
/// cannot see the databases on other machines.
fn check_first_node(id: NodeId, configured: &[NodeId]) -> Result<(), Failure> {
    if !configured.contains(&id) {
        let advice = "give all metadata nodes new ids there first";
        return Err(Failure::usage(format!("node {id} is not in services.json; {advice}")));
    }
    let Some(first) = configured.iter().min().filter(|first| **first != id) else { return Ok(()) };
    let message = format!(
        "node {id} would form a second quorum: the lowest id in services.json is {first}. Give all nodes \
         new ids and recover only the lowest one. Start the others with empty databases, and add them \
         with `dmq raft members add`"
    );
    Err(Failure::new(Exit::Refused, message))
}

/// Fails if any metadata node is running, because it could still be part of the previous quorum.
async fn check_stopped(http: &HttpClient, urls: &[String]) -> Result<(), Failure> {
    let nodes = survey::quorum(http, urls.iter().map(|url| (None, url.clone())).collect()).await;
    let Some(running) = nodes.iter().find(|node| node.response.is_ok() || node.observed().is_waiting) else {
        return Ok(());
    };
    let mut statuses = nodes.iter().flat_map(|node| &node.response);
    let advice = if statuses.any(|status| status.is_leader && status.problem.is_none()) {
        "the quorum is still available; replace lost nodes with `dmq raft members`"
    } else {
        "stop all metadata nodes first"
    };
    Err(Failure::new(Exit::Refused, format!("a metadata node is running at {}: {advice}", running.url)))
}

/// Converts a database error of a stopped node to a `Failure`.
pub fn database_failure(id: NodeId, error: &StartError) -> Failure {
    let exit = match error.exit_code() {
        2 => Exit::Usage,
        3 => Exit::Refused,
        _ => Exit::Failed,
    };
    Failure::new(exit, format!("the database operation failed on node {id}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_nodes_have_an_id_and_a_database() {
        let node: StoppedNode = "2=postgres://u@h/d?sslmode=require".parse().unwrap();
        assert_eq!((node.id, node.database.as_str()), (NodeId(2), "postgres://u@h/d?sslmode=require"));
        for wrong in ["sqlite:a.db", "x=sqlite:a.db", "2=", ""] {
            assert!(wrong.parse::<StoppedNode>().is_err(), "{wrong}");
        }
    }
}
