//! `dmq metadata recover`: creates a new quorum after most metadata nodes have lost their
//! databases.
//!
//! No copy can be proven current: even a running broker may have missed the last changes. Every
//! recovery therefore pauses the cleanup, and known gaps require `--allow-missing`.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    str::FromStr,
    time::Duration,
};

use clap::Args;
use common::{BrokerId, Endpoint, MetadataVersion, NodeId, QuorumId};
use futures_util::future::join_all;
use http_api::storage::StoredLogList;
use itertools::Itertools as _;
use metadata_client::{HttpClient, api};
use metadata_core::{
    BrokerLogs, MetadataPosition, PositionClaim, Record, RecoveredMetadata, State, kv::KeyValueStore,
};
use settings::broker_config::LOG_CLEANUP_PAUSED;

use crate::{
    commands::{
        backup::StorageArgs,
        raft::{DatabaseLocation, QuorumView, database_failure, stopped_node},
        shared::execution::DryRunArgs,
    },
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{count, say},
    services::DEFAULT_FILE,
};

/// Timeout for a request to a broker. It is long because after a crash, the broker has to read the
/// end of each log.
const BROKER_TIMEOUT: Duration = Duration::from_secs(600);

/// The new quorum, and where to find the metadata.
#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    /// ID of the new quorum's first node: the lowest one in services.json. It must be higher than
    /// any id used before
    #[arg(long, value_name = "ID")]
    id: NodeId,
    #[command(flatten)]
    location: DatabaseLocation,
    /// Database of a stopped node from the previous quorum, such as 2=sqlite:/data/raft-2.db; can
    /// be repeated
    #[arg(long = "database", value_name = "ID=DATABASE")]
    databases: Vec<StoppedNode>,
    /// Location of the backups, as for `dmq backup`; the newest one is used
    #[arg(long, value_name = "URL")]
    backup: Option<String>,
    /// File containing the backup's encryption key
    #[arg(long, value_name = "FILE", requires = "backup")]
    key_file: Option<PathBuf>,
    /// Continue although brokers do not respond, disks or logs are missing, or the keys are
    /// outdated. The missing records and changes are lost
    #[arg(long)]
    allow_missing: bool,
    #[command(flatten)]
    execution: DryRunArgs,
}

/// A node of the previous quorum and its database.
#[derive(Debug, Clone, PartialEq, Eq)]
struct StoppedNode {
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

/// A database with a key-value store.
#[derive(Debug, Clone, Copy)]
struct KeysOrigin {
    node: NodeId,
    version: MetadataVersion,
    /// Whether it lacks a change that a broker has applied. Its version can still be higher, if
    /// the database was restored from a backup and then used.
    is_outdated: bool,
}

/// Everything that is known about the previous quorum.
#[derive(Default)]
struct Survivors {
    /// Copies of the metadata, with a description of their origin.
    copies: Vec<(String, State)>,
    /// The newest key-value store. Only metadata nodes have it.
    keys: KeyValueStore,
    /// The database that provides `keys`.
    keys_origin: Option<KeysOrigin>,
    /// The brokers in `services.json`.
    configured: BTreeSet<BrokerId>,
    /// The URLs that were queried.
    asked: BTreeSet<String>,
    /// The brokers that responded.
    brokers: BTreeMap<BrokerId, BrokerLogs>,
    /// The positions and URLs of the brokers that have a copy, newest first.
    broker_copies: Vec<(MetadataPosition, String)>,
    /// The last change of each broker that has a copy.
    positions: BTreeMap<BrokerId, MetadataPosition>,
    /// The brokers that a quorum has refused, because it lacked their last change.
    refused: BTreeSet<BrokerId>,
    /// The URLs of the controllers that the brokers follow.
    controllers: BTreeSet<String>,
    /// Copies that lack a change which a broker has applied. They are used only as a last resort.
    outdated_copies: Vec<(String, State)>,
    /// The highest known version.
    version: MetadataVersion,
    /// The highest known term.
    term: u64,
    /// The highest known id of a metadata node.
    last_node: Option<NodeId>,
    /// Logs and data directories that are missing or cannot be read.
    unreadable: Vec<String>,
    /// The quorums to which the logs belong, each with one of its brokers.
    quorums: BTreeMap<QuorumId, BrokerId>,
}

impl RecoverArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let http = connection.http();
        check_stopped(&http, &connection.nodes()?).await?;
        let mut survivors = self.find_survivors(connection).await?;
        if let Some(state) = survivors.newest_state() {
            // This state can list brokers that are not in `services.json` and that hold a newer
            // copy.
            survivors.ask_others(&http, &state).await;
            survivors.copy_from_broker(&http).await;
        }
        survivors.copies.sort_by_key(|(_, state)| state.version());
        survivors.outdated_copies.sort_by_key(|(_, state)| state.version());
        let Some((origin, state)) = survivors.copies.pop().or_else(|| survivors.outdated_copies.pop()) else {
            let advice = "start the brokers again, or specify a --database or a --backup";
            return Err(Failure::failed(format!("there is no copy of the metadata: {advice}")));
        };
        let topics = count(state.topic_count(), "topic");
        say!("using the metadata of {origin}: version {}, {topics}", state.version());
        match survivors.keys_origin {
            Some(KeysOrigin { node, version, .. }) => say!(
                "using the keys of metadata node {node}: version {version}, revision {}; later changes of \
                 keys are undone",
                survivors.keys.revision().0
            ),
            None => say!("the keys of `dmq kv` are not recovered: only a --database has them"),
        }
        survivors.ask_others(&http, &state).await;
        survivors.check_quorum(&origin, &state)?;
        // `services.json` may already have the addresses of the new nodes.
        check_stopped(&http, &survivors.controllers.iter().cloned().collect_vec()).await?;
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
            say!(
                "mirror `{name}` is stopped, because its state may be outdated; continue with `dmq mirror start {name}`"
            );
        }
        for name in &recovered.kept_tiers {
            say!(
                "topic `{name}` keeps any records in object storage, because tiered storage may have been \
                 enabled again; delete them with `dmq topic config {name} -c remote.log.delete.on.disable=true`"
            );
        }
        warn_of_outdated_copy(&recovered.state);
        if self.execution.is_dry_run() {
            return Ok(());
        }
        let options = stopped_node(connection, self.id, &self.location);
        let created = metadata_node::create_quorum(&options, recovered.state, survivors.keys, survivors.term);
        created.await.map_err(|error| database_failure(self.id, &error))?;
        say!("created the database of node {}; start this node now, and add the others to it", self.id);
        Ok(())
    }

    /// Collects the copies of the metadata and the logs of the configured brokers.
    async fn find_survivors(&self, connection: &ConnectionArgs) -> Result<Survivors, Failure> {
        let services = connection.services.clone().unwrap_or_else(|| DEFAULT_FILE.into());
        let config = runtime::services_json::load(&services).map_err(Failure::usage)?;
        let configured = config.brokers.iter().map(|broker| broker.id).collect();
        let nodes: Vec<NodeId> = config.metadata_nodes.iter().map(|node| node.id).collect();
        check_first_node(self.id, &nodes)?;
        // Restarted brokers know no node id. Assume a previous quorum of this size, counted from 1.
        let last_node = Some(NodeId(nodes.len() as u64));
        let mut survivors = Survivors { configured, last_node, ..Survivors::default() };
        let http = connection.http();
        survivors.ask(&http, config.brokers.into_iter().map(|broker| broker.url).collect()).await;
        for StoppedNode { id, database } in &self.databases {
            let stored = metadata_node::read_database(services.clone(), *id, database.clone()).await;
            let stored = stored.map_err(|error| database_failure(*id, &error))?;
            survivors.term = survivors.term.max(stored.term);
            survivors.last_node = survivors.last_node.max(stored.last_node).max(Some(*id));
            survivors.ask_others(&http, &stored.state).await;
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
        if let Some(url) = &self.backup {
            let (origin, records) = StorageArgs::last_metadata(url.clone(), self.key_file.clone()).await?;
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
        survivors.copy_from_broker(&http).await;
        Ok(survivors)
    }

    /// Prints everything that differs from the previous cluster. Fails if there are `gaps`.
    fn report(&self, recovered: &RecoveredMetadata, gaps: &[String]) -> Result<(), Failure> {
        for (topic, id) in &recovered.unknown_topics {
            say!(
                "topic `{topic}` ({id}) is not in the metadata; its logs stay on the disks, but only until \
                 you resume the cleanup if it was deleted"
            );
        }
        for (topic, id) in &recovered.restored_topics {
            say!("topic `{topic}` was restored after the copy; bring it back with `dmq topic restore {id}`");
        }
        gaps.iter().for_each(|gap| say!("{gap}"));
        if gaps.is_empty() || self.allow_missing || self.execution.is_dry_run() {
            return Ok(());
        }
        let message = "the recovery would be incomplete; start all brokers with all their disks and specify \
                       the newest --database, or use --allow-missing if everything listed above is lost";
        Err(Failure::failed(message))
    }
}

impl Survivors {
    /// Describes each sign that the recovery loses records or keys.
    fn gaps(&self, recovered: &RecoveredMetadata) -> Vec<String> {
        let missing = recovered.missing_logs.iter();
        let mut gaps: Vec<String> =
            missing.map(|(topic, partition)| format!("{topic}-{partition}: no log was found")).collect();
        let outdated = recovered.outdated_logs.iter();
        gaps.extend(
            outdated
                .map(|(topic, id)| format!("{topic}-{id}: only replicas that were out of sync have a log")),
        );
        gaps.extend(self.unreadable.iter().cloned());
        // A broker without replicas in the copy may have received some later.
        let mut expected = self.configured.clone();
        expected.extend(recovered.state.brokers().map(|broker| broker.broker_id));
        expected.extend(recovered.silent_brokers.keys().copied());
        for broker in expected.iter().filter(|broker| !self.brokers.contains_key(*broker)) {
            let replicas = count(recovered.silent_brokers.get(broker).unwrap_or(&0), "replica");
            gaps.push(format!(
                "broker {broker} does not respond; it has {replicas} in this copy, and may have more"
            ));
        }
        if let Some(origin) = self.keys_origin.filter(|it| it.is_outdated || it.version < self.version) {
            gaps.push(format!(
                "the keys of metadata node {} are outdated: its database lacks the change with version {}",
                origin.node, self.version
            ));
        }
        gaps
    }

    /// Finds brokers that may run without their first disk. A broker reports its other missing
    /// disks, but only the first one has the list.
    fn find_missing_disks(&mut self, copy: &State) {
        for (id, found) in &self.brokers {
            let expected = copy.broker(*id).and_then(|broker| broker.directory_id);
            let problem = match expected.zip(found.directory_id) {
                Some((expected, found)) if expected != found => {
                    format!("its first data directory has the id {found} instead of {expected}")
                }
                // The broker may have joined after the copy.
                None if found.logs.is_empty() && !self.positions.contains_key(id) => {
                    "its data directory is empty".to_owned()
                }
                _ => continue,
            };
            self.unreadable.push(format!("broker {id}: {problem}; its disk may not be mounted"));
        }
    }

    /// Uses the keys of a database, unless another one is newer.
    fn add_keys(&mut self, origin: KeysOrigin, keys: KeyValueStore) {
        let best = self.keys_origin.map(|best| (!best.is_outdated, self.keys.revision(), best.version));
        if best < Some((!origin.is_outdated, keys.revision(), origin.version)) {
            self.keys = keys;
            self.keys_origin = Some(origin);
        }
    }

    /// Refuses copies of another quorum than that of the brokers, or of the chosen copy. The other
    /// copies matter too, because they provide the keys.
    fn check_quorum(&self, origin: &str, chosen: &State) -> Result<(), Failure> {
        let brokers = self.quorums.iter().map(|(id, broker)| (format!("broker {broker}"), *id));
        let copies = self
            .copies
            .iter()
            .chain(&self.outdated_copies)
            .filter_map(|(name, state)| Some((name.clone(), state.quorum_id()?)));
        let Some((other, id)) = brokers.chain(copies).find(|(_, id)| chosen.quorum_id() != Some(*id)) else {
            return Ok(());
        };
        let message = format!(
            "{other} belongs to quorum {id}, but the metadata of {origin} does not; use only the \
             brokers, databases and backups of one cluster"
        );
        Err(Failure::new(Exit::Refused, message))
    }

    /// Refuses brokers with two different histories. Their versions and leader epochs cannot be
    /// compared, so neither the newest copy nor the most recent logs are known.
    fn check_history(&self) -> Result<(), Failure> {
        let refused = self.refused.iter().filter_map(|broker| self.positions.get(broker));
        let Some(last) = refused.max_by_key(|position| position.version) else { return Ok(()) };
        let has_continued = |it: &MetadataPosition| {
            it.version > last.version || (last.time_ms.is_some() && it.time_ms > last.time_ms)
        };
        let others = self.positions.iter().filter(|(id, _)| !self.refused.contains(id));
        let later = others.filter(|(_, it)| has_continued(it)).map(|(id, _)| id).join(", ");
        if later.is_empty() {
            return Ok(());
        }
        let refused = self.refused.iter().join(", ");
        let message = format!(
            "the brokers may have two histories: a quorum without their last changes has refused some \
             ({refused}), and others have later changes ({later}). Stop the brokers that followed a restored \
             database, move their data directories aside, start them, and repeat the command. If none did, \
             delete the file `metadata-refused` on the refused brokers"
        );
        Err(Failure::new(Exit::Refused, message))
    }

    /// Requests the logs of the brokers at these URLs.
    async fn ask(&mut self, http: &HttpClient, urls: Vec<String>) {
        let new: Vec<String> = urls.into_iter().filter(|url| self.asked.insert(url.clone())).collect();
        let requests = new.into_iter().map(|url| async move {
            let found = api::stored_logs().timeout(BROKER_TIMEOUT).send(http, &url).await;
            (url, found)
        });
        for (url, found) in join_all(requests).await {
            match found {
                Ok(found) => self.add(url, found),
                Err(error) => say!("no response from the broker at {url}: {error}"),
            }
        }
    }

    /// Requests the logs of brokers that are not in `services.json`.
    async fn ask_others(&mut self, http: &HttpClient, state: &State) {
        let others = state.brokers().filter(|broker| !self.brokers.contains_key(&broker.broker_id));
        let urls = others.map(common::Broker::url).collect();
        self.ask(http, urls).await;
    }

    fn add(&mut self, url: String, found: StoredLogList) {
        let StoredLogList {
            broker_id, directory_id, metadata_version, known_version, logs, unreadable, ..
        } = found;
        self.version = self.version.max(known_version).max(metadata_version);
        self.quorums.extend(found.quorum_id.map(|id| (id, broker_id)));
        self.term = self.term.max(found.controller_term.0);
        self.last_node = self.last_node.max(found.controller_id);
        self.controllers.extend(found.controller_url);
        self.unreadable.extend(unreadable.into_iter().map(|log| format!("broker {broker_id}: {log}")));
        if let Some(address) = Endpoint::parse_url(&url) {
            let host = address.host().to_owned();
            let port = address.port();
            self.brokers.insert(broker_id, BrokerLogs { broker_id, host, port, directory_id, logs });
        }
        if metadata_version > MetadataVersion(0) {
            let position = MetadataPosition {
                version: metadata_version,
                time_ms: found.metadata_changed_at,
                timeline: found.metadata_timeline,
            };
            self.positions.insert(broker_id, position);
            self.refused.extend(found.refused.then_some(broker_id));
            self.broker_copies.push((position, url));
            self.broker_copies.sort_by_key(|(position, _)| Reverse(position.version));
        }
    }

    /// Returns the newest copy of the metadata.
    fn newest_state(&self) -> Option<State> {
        let newest = self.copies.iter().max_by_key(|(_, state)| state.version());
        newest.map(|(_, state)| state.clone())
    }

    /// Fetches the metadata from the most up-to-date broker, unless another copy is at least as
    /// new.
    async fn copy_from_broker(&mut self, http: &HttpClient) {
        for (position, url) in &self.broker_copies {
            if self.copies.iter().any(|(_, state)| state.version() >= position.version) {
                return;
            }
            match read_broker_copy(http, url).await {
                Ok(state) => self.copies.push((format!("the broker at {url}"), state)),
                Err(error) => say!("cannot read the metadata of the broker at {url}: {error}"),
            }
        }
    }
}

async fn read_broker_copy(http: &HttpClient, url: &str) -> Result<State, String> {
    let records = api::stored_snapshot().timeout(BROKER_TIMEOUT).send(http, url).await;
    let records = records.map_err(|error| error.to_string())?;
    let records: Result<Vec<Record>, _> =
        records.iter().map(|record| Record::from_json(record.get().as_bytes())).collect();
    State::from_copy(records.map_err(|error| error.to_string())?)
}

fn warn_of_outdated_copy(state: &State) {
    say!("warning: this copy may be outdated; all changes after it are undone");
    let access = state.access();
    if !access.users().is_empty() {
        let users = access.users().iter().map(|(name, _)| name.as_str()).join(", ");
        say!(
            "     these users may have been deleted, or may have had other passwords, tokens or roles: {users}"
        );
    }
    if !access.acls().is_empty() {
        say!("     later Deny ACLs are missing, and these ACLs may have been revoked:");
        access
            .acls()
            .iter()
            .for_each(|acl| say!("       {}", crate::commands::acl::describe(&acl.to_binding())));
    }
    say!("     retention and compaction are paused; check the settings of all topics, then resume them:");
    say!("       dmq cluster config --reset {}", LOG_CLEANUP_PAUSED.name());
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
    let nodes = QuorumView::fetch(http, urls).await;
    let Some(running) = nodes.0.iter().find(|node| node.status.is_some() || node.is_waiting) else {
        return Ok(());
    };
    let advice = if nodes.leader().is_some() {
        "the quorum is still available; replace lost nodes with `dmq raft members`"
    } else {
        "stop all metadata nodes first"
    };
    Err(Failure::new(Exit::Refused, format!("a metadata node is running at {}: {advice}", running.url)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a recovery without topics, to which these brokers have responded.
    fn recovery_with(brokers: &[i32]) -> (Survivors, RecoveredMetadata) {
        let logs = |id: &i32| BrokerLogs {
            broker_id: BrokerId(*id),
            host: "localhost".to_owned(),
            port: 8081,
            directory_id: None,
            logs: Vec::new(),
        };
        let logs: Vec<BrokerLogs> = brokers.iter().map(logs).collect();
        let state = State::new(common::ClusterId("test".to_owned()));
        let recovered = state.recover(MetadataVersion(0), 0, &logs).unwrap();
        let brokers = logs.into_iter().map(|logs| (logs.broker_id, logs)).collect();
        (Survivors { brokers, ..Survivors::default() }, recovered)
    }

    #[test]
    fn silent_brokers_are_gaps_even_without_replicas() {
        let (mut survivors, recovered) = recovery_with(&[101, 102]);
        assert_eq!(survivors.gaps(&recovered), [""; 0]);
        survivors.brokers.remove(&BrokerId(102));
        survivors.configured = [BrokerId(101), BrokerId(103)].into();
        let gaps = survivors.gaps(&recovered);
        let silent: Vec<_> = gaps.iter().filter_map(|gap| Some(gap.split_once(" does not")?.0)).collect();
        assert_eq!(silent, ["broker 102", "broker 103"]);
    }

    #[test]
    fn a_partition_without_a_log_is_a_gap() {
        let (survivors, mut recovered) = recovery_with(&[101]);
        recovered.missing_logs.push((common::TopicName::new("orders").unwrap(), common::PartitionId(0)));
        assert_eq!(survivors.gaps(&recovered), ["orders-0: no log was found"]);
    }

    #[test]
    fn keys_from_an_outdated_database_are_a_gap() {
        let (mut survivors, recovered) = recovery_with(&[101]);
        survivors.version = MetadataVersion(9);
        let mut add = |node, version, is_outdated| {
            let origin = KeysOrigin { node: NodeId(node), version: MetadataVersion(version), is_outdated };
            survivors.add_keys(origin, KeyValueStore::default());
            survivors.gaps(&recovered)
        };
        let gap = "the keys of metadata node 3 are outdated: its database lacks the change with version 9";
        assert_eq!(add(3, 12, true), [gap]);
        assert_eq!(add(3, 5, false), [gap]);
        assert_eq!(add(2, 9, false), [""; 0]);
        assert_eq!(add(1, 7, false), [""; 0]);
    }

    #[test]
    fn stopped_nodes_have_an_id_and_a_database() {
        let node: StoppedNode = "2=postgres://u@h/d?sslmode=require".parse().unwrap();
        assert_eq!((node.id, node.database.as_str()), (NodeId(2), "postgres://u@h/d?sslmode=require"));
        for wrong in ["sqlite:a.db", "x=sqlite:a.db", "2=", ""] {
            assert!(wrong.parse::<StoppedNode>().is_err(), "{wrong}");
        }
    }
}
