//! Checks whether named brokers belong to the configured metadata nodes.

use std::time::Duration;

use cli_support::{connection::is_same_address, connector::Connector, exit::Failure};
use http_api::BrokerInfo;
use kafka_client::Cluster;
use metadata_client::api;

/// How long to try metadata nodes that may belong to another cluster, or may not exist.
const GUESS_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the brokers of the metadata nodes, or `None` if they are not those of `cluster`.
pub(crate) async fn registered_brokers_of(
    connection: &dyn Connector,
    cluster: &Cluster,
) -> Result<Option<Vec<BrokerInfo>>, Failure> {
    let is_guess = !connection.has_named_nodes();
    let retry_time = connection.retry_time();
    let timeout = if is_guess { retry_time.min(GUESS_TIMEOUT) } else { retry_time };
    let listed = async { Ok::<_, Failure>(connection.client_within(timeout)?.call(&api::brokers()).await?) };
    let brokers = match listed.await {
        Err(_) if is_guess => return Ok(None),
        brokers => brokers?,
    };
    let connected = cluster.metadata().brokers;
    let is_same_cluster = brokers.iter().any(|broker| {
        let Some(address) = connected.get(&broker.broker_id).map(ToString::to_string) else {
            return false;
        };
        broker.kafka_addresses().iter().any(|known| is_same_address(&known.to_string(), &address))
    });
    Ok(is_same_cluster.then_some(brokers))
}
