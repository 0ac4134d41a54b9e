//! Finds the process of a broker that runs on this machine.

use common::{Endpoint, endpoint::is_loopback};
use http_api::BrokerInfo;
use local_cluster::{Role, process_search::find_server};

/// Returns the process id of a broker on this machine.
pub(crate) fn find_local_process(broker: &BrokerInfo) -> Option<u32> {
    let address = Endpoint::parse_url(&broker.url()).filter(|address| is_loopback(address.host()))?;
    find_server(address.port(), Role::Broker)
}
