//! The configuration of a broker that joins the running cluster.

use std::collections::BTreeMap;

use common::BrokerId;
use settings::services_json::{BrokerEntry, join_paths};

use crate::{LocalCluster, port_check::listen_error, process::broker_name};

/// Returns the configuration of the broker with this name, such as `broker-104`. Its data directory
/// is the one that `dmq up --brokers 4` uses.
pub(crate) fn new_broker(
    name: &str,
    port: u16,
    kafka_port: u16,
    cluster: &LocalCluster,
) -> Result<BrokerEntry, String> {
    let id = name.strip_prefix("broker-").and_then(|id| id.parse().ok());
    let id = id.filter(|id| broker_name(BrokerId(*id)) == name);
    let id = id.ok_or_else(|| format!("`{name}` is not the name of a broker"))?;
    if cluster.config().broker(BrokerId(id)).is_some() {
        return Err(format!("{name} already exists"));
    }
    for port in [port, kafka_port] {
        if let Some(error) = listen_error("localhost", port) {
            return Err(format!(
                "{name} cannot listen on port {port}: {error}; choose other ports with --port and \
                 --kafka-port"
            ));
        }
    }
    let data_dir = cluster.directory().join(name).display().to_string();
    Ok(BrokerEntry {
        data_dir: join_paths([data_dir]),
        rack: smallest_rack(&cluster.config().brokers),
        ..BrokerEntry::local(id, port, Some(kafka_port))
    })
}

/// Returns the rack with the fewest brokers, or `None` if any broker has no rack.
fn smallest_rack(brokers: &[BrokerEntry]) -> Option<String> {
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    for broker in brokers {
        *sizes.entry(broker.rack.as_deref()?).or_default() += 1;
    }
    sizes.into_iter().min_by_key(|(_, size)| *size).map(|(rack, _)| rack.to_owned())
}

#[cfg(test)]
mod tests {
    use settings::services_json::ClusterConfig;

    use super::*;

    #[test]
    fn a_new_broker_has_the_same_rack_as_after_a_restart_with_more_brokers() {
        for count in 3..8 {
            let [before, after] = [count, count + 1].map(|count| ClusterConfig::local(1, count).brokers);
            assert_eq!(smallest_rack(&before), after.last().unwrap().rack);
        }
        assert_eq!(smallest_rack(&[BrokerEntry::local(101, 1, None)]), None);
    }
}
