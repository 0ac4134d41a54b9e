//! Clients of the key-value store. The drills use the same clients and checks.

use std::time::Duration;

use lab::KeyStoreWorkload;

use crate::{
    cluster::url,
    workload::{History, Phase},
};

/// The time limit for requests to succeed again. It expires before the simulation's own limit,
/// so that a failure is reported with its details.
const TIME_LIMIT: Duration = Duration::from_secs(25);

/// Reads and changes keys through these metadata nodes and brokers until the last phase.
pub(crate) async fn read_and_write(servers: Vec<u16>, history: History) {
    let urls: Vec<String> = servers.into_iter().map(url).collect();
    let keys = KeyStoreWorkload::start(urls);
    history.wait_for(Phase::Last).await;
    history.client_finished(keys.finish(TIME_LIMIT).await);
}
