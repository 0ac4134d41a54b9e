//! The remaining copies of the metadata and of the logs, and the gaps in them.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cli_support::exit::{Exit, Failure};
use common::{BrokerId, Endpoint, MetadataVersion, NodeId, QuorumId};
use explain::text::count;
use futures_util::future::join_all;
use http_api::{ErrorCode, storage::StoredLogList};
use itertools::Itertools as _;
use metadata_client::{HttpClient, api};
use metadata_core::{BrokerLogs, MetadataPosition, Record, RecoveredMetadata, State, kv::KeyValueStore};

use crate::Notify;

/// Timeout for a request to a broker. It is long because after a crash, the broker has to read the
/// end of each log.
const BROKER_TIMEOUT: Duration = Duration::from_secs(600);

/// A database with a key-value store.
#[derive(Debug, Clone, Copy)]
pub(super) struct KeysOrigin {
    pub(super) node: NodeId,
    pub(super) version: MetadataVersion,
    /// Whether it lacks a change that a broker has applied. Its version can still be higher, if
    /// the database was restored from a backup and then used.
    pub(super) is_outdated: bool,
}

/// Everything that is known about the previous quorum.
#[derive(Default)]
pub(super) struct Survivors {
    /// Copies of the metadata, with a description of their origin.
    pub(super) copies: Vec<(String, State)>,
    /// The newest key-value store. Only metadata nodes have it.
    pub(super) keys: KeyValueStore,
    /// The database that provides `keys`.
    pub(super) keys_origin: Option<KeysOrigin>,
    /// The brokers in `services.json`.
    pub(super) configured: BTreeSet<BrokerId>,
    /// The URLs that were queried.
    pub(super) asked: BTreeSet<String>,
    /// The brokers that responded.
    pub(super) brokers: BTreeMap<BrokerId, BrokerLogs>,
    /// The positions and URLs of the brokers that have a copy, newest first.
    pub(super) broker_copies: Vec<(MetadataPosition, String)>,
    /// The last change of each broker that has a copy.
    pub(super) positions: BTreeMap<BrokerId, MetadataPosition>,
    /// The brokers that a quorum has refused, because it lacked their last change.
    pub(super) refused: BTreeSet<BrokerId>,
    /// The URLs of the controllers that the brokers follow.
    pub(super) controllers: BTreeSet<String>,
    /// Copies that lack a change which a broker has applied. They are used only as a last resort.
    pub(super) outdated_copies: Vec<(String, State)>,
    /// The highest known version.
    pub(super) version: MetadataVersion,
    /// The highest known term.
    pub(super) term: u64,
    /// The highest known id of a metadata node.
    pub(super) last_node: Option<NodeId>,
    /// Logs and data directories that are missing or cannot be read.
    pub(super) unreadable: Vec<String>,
    /// The quorums to which the logs belong, each with one of its brokers.
    pub(super) quorums: BTreeMap<QuorumId, BrokerId>,
}

impl Survivors {
    /// Describes each sign that the recovery loses records or keys.
    pub(super) fn gaps(&self, recovered: &RecoveredMetadata) -> Vec<String> {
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
    pub(super) fn find_missing_disks(&mut self, copy: &State) {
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
    pub(super) fn add_keys(&mut self, origin: KeysOrigin, keys: KeyValueStore) {
        let best = self.keys_origin.map(|best| (!best.is_outdated, self.keys.revision(), best.version));
        if best < Some((!origin.is_outdated, keys.revision(), origin.version)) {
            self.keys = keys;
            self.keys_origin = Some(origin);
        }
    }

    /// Refuses copies of another quorum than that of the brokers, or of the chosen copy. The other
    /// copies matter too, because they provide the keys.
    pub(super) fn check_quorum(&self, origin: &str, chosen: &State) -> Result<(), Failure> {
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
    pub(super) fn check_history(&self) -> Result<(), Failure> {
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
    pub(super) async fn ask(
        &mut self,
        http: &HttpClient,
        urls: Vec<String>,
        notify: Notify,
    ) -> Result<(), Failure> {
        let new: Vec<String> = urls.into_iter().filter(|url| self.asked.insert(url.clone())).collect();
        let requests = new.into_iter().map(|url| async move {
            let found = api::stored_logs().timeout(BROKER_TIMEOUT).send(http, &url).await;
            (url, found)
        });
        for (url, found) in join_all(requests).await {
            match found {
                Ok(found) => self.add(url, found),
                // This broker is not lost, so no older copy may take its place.
                Err(error)
                    if matches!(
                        error.code(),
                        Some(ErrorCode::NotAuthenticated | ErrorCode::PermissionDenied)
                    ) =>
                {
                    return Err(Failure::failed(format!(
                        "the broker at {url} refuses the request: {error}\n     log in as a super user, for \
                         example with --security-directory admin"
                    )));
                }
                Err(error) => notify(&format!("no response from the broker at {url}: {error}")),
            }
        }
        Ok(())
    }

    /// Requests the logs of brokers that are not in `services.json`.
    pub(super) async fn ask_others(
        &mut self,
        http: &HttpClient,
        state: &State,
        notify: Notify,
    ) -> Result<(), Failure> {
        let others = state.brokers().filter(|broker| !self.brokers.contains_key(&broker.broker_id));
        let urls = others.map(common::Broker::url).collect();
        self.ask(http, urls, notify).await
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
    pub(super) fn newest_state(&self) -> Option<State> {
        let newest = self.copies.iter().max_by_key(|(_, state)| state.version());
        newest.map(|(_, state)| state.clone())
    }

    /// Fetches the metadata from the most up-to-date broker, unless another copy is at least as
    /// new.
    pub(super) async fn copy_from_broker(&mut self, http: &HttpClient, notify: Notify) {
        for (position, url) in &self.broker_copies {
            if self.copies.iter().any(|(_, state)| state.version() >= position.version) {
                return;
            }
            match read_broker_copy(http, url).await {
                Ok(state) => self.copies.push((format!("the broker at {url}"), state)),
                Err(error) => notify(&format!("cannot read the metadata of the broker at {url}: {error}")),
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
}
