//! The cluster that `dmq up` starts without a `services.json`, and the processes of earlier runs.

use std::path::Path;

use cli_support::exit::{Exit, Failure};
use common::BrokerId;
use local_cluster::{
    port_check,
    process::{broker_name, node_name},
};
use operations::Notify;
use settings::services_json::{BrokerEntry, ClusterConfig, MetadataNodeEntry};

use super::{
    earlier_options::LastRun,
    options::{CONSOLE_PORT, UpOptions},
};

/// Default number of metadata nodes, and of brokers, in a new cluster.
const SIZE: u16 = 3;

/// Maximum number of brokers with default ports.
const BROKERS_MAX: u16 = 50;

/// With a larger offset, the ports of 50 brokers would overlap Linux's ephemeral port range.
pub const PORT_OFFSET_MAX: u16 = 13_000;

/// Returns the built-in cluster. Unless options say otherwise, it has the processes and the ports
/// of the last run in this directory.
///
/// # Errors
/// Returns an error if `--brokers` is smaller than the number of brokers that have data, or if
/// `--nodes` would change the quorum.
pub(super) fn built_in_cluster(
    options: &UpOptions,
    last: Option<&LastRun>,
) -> Result<ClusterConfig, Failure> {
    let mut config = ClusterConfig::local(options.nodes.unwrap_or(SIZE), options.brokers.unwrap_or(SIZE));
    let last = last.filter(|last| last.config.cluster_id == config.cluster_id);
    let last_offset = last.map(|last| port_offset(&last.config.brokers));
    set_port_offset(&mut config, options.port_offset.or(last_offset).unwrap_or_default());
    let Some(last) = last else { return Ok(config) };
    let nodes = last.nodes();
    let members = last.config.metadata_nodes.len();
    let is_other = |count: &u16| ![members, nodes.len()].contains(&usize::from(*count));
    // The quorum no longer exists if the data of all its nodes was deleted.
    if let Some(count) = options.nodes.filter(is_other).filter(|_| last.has_started && !nodes.is_empty()) {
        let location = format!("on {}, so --nodes cannot be {count}", explain::text::count(members, "node"));
        return Err(last.refusal(&location, "omit --nodes"));
    }
    if options.nodes.is_none() && !nodes.is_empty() {
        config.metadata_nodes = nodes;
    }
    let brokers = last.brokers();
    if !brokers.is_empty() {
        config.brokers = match options.brokers {
            Some(count) => with_new_brokers(brokers, count, &last.directory)?,
            None => brokers,
        };
    }
    if let Some(offset) = options.port_offset {
        set_port_offset(&mut config, offset);
    }
    Ok(config)
}

/// Adds the brokers from the last run that are missing from the services file. Otherwise, their
/// partitions would lose replicas.
pub(super) fn add_earlier_brokers(
    config: &mut ClusterConfig,
    file: &Path,
    last: Option<&LastRun>,
    notify: Notify,
) {
    let Some(last) = last.filter(|last| last.config.cluster_id == config.cluster_id) else { return };
    for broker in last.brokers() {
        if config.broker(broker.id).is_some() {
            continue;
        }
        let id = broker.id;
        notify(&format!("Also starting broker {id}, which has data here, but is not in {}", file.display()));
        notify(&format!("     to remove it, use `dmq broker drain {id}` and `dmq broker remove {id}`"));
        config.brokers.push(broker);
    }
}

/// Returns the broker with this id in the built-in cluster, which has 50 brokers at most. `offset`
/// is added to its ports.
pub fn built_in_broker(id: BrokerId, offset: u16) -> Option<BrokerEntry> {
    let default = ClusterConfig::local(0, BROKERS_MAX).brokers.into_iter().find(|broker| broker.id == id)?;
    let kafka_port = default.kafka_port.map(|port| port.saturating_add(offset));
    let moved = BrokerEntry::local(id.0, default.port.saturating_add(offset), kafka_port);
    Some(BrokerEntry { rack: default.rack, ..moved })
}

/// Returns the number that `--port-offset` has added to the ports of these brokers.
pub fn port_offset(brokers: &[BrokerEntry]) -> u16 {
    let offset = |broker: &BrokerEntry| broker.port.checked_sub(built_in_broker(broker.id, 0)?.port);
    brokers.iter().find_map(offset).unwrap_or_default()
}

/// Returns the default port of the console of a built-in cluster.
pub(super) fn console_port(options: &UpOptions, config: &ClusterConfig) -> u16 {
    CONSOLE_PORT.saturating_add(options.port_offset.unwrap_or_else(|| port_offset(&config.brokers)))
}

/// Returns the smallest multiple of 100 for `--port-offset` with which all ports are free.
pub(super) fn find_port_offset(config: &ClusterConfig) -> Option<u16> {
    (100..=PORT_OFFSET_MAX).step_by(100).find(|offset| {
        let mut moved = config.clone();
        set_port_offset(&mut moved, *offset);
        port_check::are_free(&moved)
    })
}

/// Sets all ports of a built-in cluster to the default ones plus `offset`.
fn set_port_offset(config: &mut ClusterConfig, offset: u16) {
    for node in &mut config.metadata_nodes {
        let default = u16::try_from(node.id.0).ok();
        let default = default.and_then(|id| ClusterConfig::local(id, 0).metadata_nodes.pop());
        let port = default.map_or(node.port, |default| default.port.saturating_add(offset));
        *node = MetadataNodeEntry::local(node.id.0, port);
    }
    for broker in &mut config.brokers {
        if let Some(moved) = built_in_broker(broker.id, offset) {
            *broker = BrokerEntry { rack: broker.rack.take(), ..moved };
        }
    }
}

/// Adds new brokers until there are `count`.
fn with_new_brokers(
    mut brokers: Vec<BrokerEntry>,
    count: u16,
    directory: &Path,
) -> Result<Vec<BrokerEntry>, Failure> {
    let count = usize::from(count);
    if let Some(BrokerEntry { id, .. }) = brokers.get(count) {
        let data = directory.join(broker_name(*id));
        return Err(Failure::new(
            Exit::Refused,
            format!(
                "--brokers {count} is less than the {} brokers of this cluster; \
                 broker {id} has data in {}\n     \
                 start the cluster with `dmq up`, and remove the broker in another terminal:\n       \
                 dmq broker drain {id}\n       \
                 dmq broker remove {id}    # first prints the command that stops its process",
                brokers.len(),
                data.display()
            ),
        ));
    }
    let offset = port_offset(&brokers);
    for default in ClusterConfig::local(0, BROKERS_MAX).brokers {
        if brokers.len() < count && brokers.iter().all(|broker| broker.id != default.id) {
            let broker = free_ports(&brokers, default.id, offset);
            brokers.extend(broker);
        }
    }
    Ok(brokers)
}

/// Returns a built-in broker whose ports differ from those of `others`, which a user may have
/// chosen. Uses `offset` if possible.
fn free_ports(others: &[BrokerEntry], id: BrokerId, offset: u16) -> Option<BrokerEntry> {
    let is_used = |port: u16| others.iter().any(|other| other.port == port || other.kafka_port == Some(port));
    let mut brokers =
        (offset..=PORT_OFFSET_MAX).step_by(100).filter_map(|offset| built_in_broker(id, offset));
    brokers.find(|broker| !is_used(broker.port) && !broker.kafka_port.is_some_and(is_used))
}

impl LastRun {
    /// The metadata nodes that have data on disk or in Postgres, including their ports.
    fn nodes(&self) -> Vec<MetadataNodeEntry> {
        let nodes = self.config.metadata_nodes.iter();
        let with_data = nodes.filter(|node| {
            node.database.sqlite_path().is_none() || self.directory.join(node_name(node.id)).exists()
        });
        with_data.map(|node| MetadataNodeEntry::local(node.id.0, node.port)).collect()
    }

    /// The brokers that have data on disk, including their ports and racks.
    fn brokers(&self) -> Vec<BrokerEntry> {
        let brokers = self.config.brokers.iter();
        let with_data = brokers.filter(|broker| self.directory.join(broker_name(broker.id)).exists());
        let entry = |broker: &BrokerEntry| {
            let default_port = || built_in_broker(broker.id, 0)?.kafka_port;
            BrokerEntry {
                rack: broker.rack.clone(),
                ..BrokerEntry::local(broker.id.0, broker.port, broker.kafka_port.or_else(default_port))
            }
        };
        with_data.map(entry).collect()
    }
}

#[cfg(test)]
mod tests {
    use cli_support::services::{CLUSTER_DIRECTORY, SERVICES_FILE};

    use super::*;
    use crate::up::earlier_options::record_start;

    fn built_in(options: &UpOptions, base: &Path) -> Result<ClusterConfig, Failure> {
        built_in_cluster(options, last_run(base).as_ref())
    }

    fn last_run(base: &Path) -> Option<LastRun> {
        LastRun::load(&base.join(CLUSTER_DIRECTORY)).unwrap()
    }

    fn broker_ids(config: &ClusterConfig) -> Vec<i32> {
        config.brokers.iter().map(|broker| broker.id.0).collect()
    }

    /// Creates the files of a run.
    fn run(config: &ClusterConfig, base: &Path) {
        let directory = base.join(CLUSTER_DIRECTORY);
        let names = config.metadata_nodes.iter().map(|node| node_name(node.id));
        for name in names.chain(config.brokers.iter().map(|broker| broker_name(broker.id))) {
            std::fs::create_dir_all(directory.join(name)).unwrap();
        }
        std::fs::write(directory.join(SERVICES_FILE), config.to_json()).unwrap();
    }

    #[test]
    fn a_directory_keeps_its_processes_and_ports() {
        let directory = tempfile::tempdir().unwrap();
        let base = directory.path();
        let mut config = built_in(&UpOptions::default(), base).unwrap();
        assert_eq!(config, ClusterConfig::local(3, 3));
        config.brokers[2].kafka_port = Some(39_092);
        run(&config, base);
        assert_eq!(built_in(&UpOptions::default(), base).unwrap(), config);

        let larger = built_in(&UpOptions { brokers: Some(4), ..UpOptions::default() }, base).unwrap();
        assert_eq!(broker_ids(&larger), [101, 102, 103, 104]);
        assert_eq!(larger.brokers[..3], config.brokers);
        run(&larger, base);
        assert_eq!(built_in(&UpOptions::default(), base).unwrap(), larger);
        let refused = built_in(&UpOptions { brokers: Some(3), ..UpOptions::default() }, base).unwrap_err();
        assert_eq!(refused.exit, Exit::Refused);
        assert!(refused.message.contains("dmq broker drain 104\n"), "{}", refused.message);

        let mut services = ClusterConfig::local(3, 3);
        add_earlier_brokers(&mut services, Path::new("services.json"), last_run(base).as_ref(), |_| ());
        assert_eq!(broker_ids(&services), [101, 102, 103, 104]);
    }

    #[test]
    fn an_offset_changes_all_ports() {
        let directory = tempfile::tempdir().unwrap();
        let config = built_in(
            &UpOptions { nodes: Some(1), brokers: Some(1), port_offset: Some(100), ..UpOptions::default() },
            directory.path(),
        )
        .unwrap();
        assert_eq!(config.metadata_nodes, [MetadataNodeEntry::local(1, 9191)]);
        let broker = &config.brokers[0];
        assert_eq!((broker.port, broker.kafka_port), (8181, Some(19_192)));
        assert_eq!(broker.url, "http://localhost:8181");
        run(&config, directory.path());
        assert_eq!(built_in(&UpOptions::default(), directory.path()).unwrap(), config);
        assert_eq!(console_port(&UpOptions::default(), &config), 8180);
        let options = UpOptions { port_offset: Some(200), ..UpOptions::default() };
        assert_eq!(console_port(&options, &ClusterConfig::local(1, 0)), 8280);
        let largest = UpOptions {
            nodes: Some(9),
            brokers: Some(50),
            port_offset: Some(PORT_OFFSET_MAX),
            ..UpOptions::default()
        };
        let largest = built_in(&largest, Path::new("/nowhere")).unwrap();
        assert_eq!(largest.check(), Ok(()));
        assert!(largest.brokers.iter().filter_map(|broker| broker.kafka_port).max() < Some(32_768));
    }

    #[test]
    fn a_started_cluster_keeps_its_number_of_nodes() {
        let directory = tempfile::tempdir().unwrap();
        let base = directory.path();
        run(&built_in(&UpOptions::default(), base).unwrap(), base);
        assert!(
            built_in(&UpOptions { nodes: Some(1), ..UpOptions::default() }, base).is_ok(),
            "the first start has failed"
        );
        record_start(&base.join(CLUSTER_DIRECTORY), |_| ());
        for nodes in [1, 5] {
            let refused =
                built_in(&UpOptions { nodes: Some(nodes), ..UpOptions::default() }, base).unwrap_err();
            assert_eq!(refused.exit, Exit::Refused);
            assert!(refused.message.contains("on 3 nodes"), "{refused}");
        }
        assert!(built_in(&UpOptions { nodes: Some(3), ..UpOptions::default() }, base).is_ok());
    }
}
