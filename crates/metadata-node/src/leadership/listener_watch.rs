//! Checks that the advertised addresses of a broker accept connections.

use std::{iter, time::Duration};

use common::{BackOff, Broker, Endpoint};
use futures_util::future::join_all;
use metadata_core::health::ListenerProbe;

use super::context::LeaderContext;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The pauses after the first attempts, in which a new process may not listen yet.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(100), Duration::from_secs(5));

/// Probes all addresses of a registration, until the future is dropped.
pub(super) async fn run<T>(context: &LeaderContext, broker: &Broker) -> T {
    let mut attempts = 0_u32;
    loop {
        let listeners = broker.listeners.iter().map(|it| (it.name.to_string(), it.endpoint()));
        let all = iter::once(("REST".to_owned(), Endpoint::new(&broker.host, broker.port))).chain(listeners);
        let probes = join_all(all.map(|(name, address)| probe(name, address))).await;
        let all_work = probes.iter().all(|probe| probe.error.is_none());
        context.health().record_listeners((broker.broker_id, broker.broker_epoch), probes);
        attempts = if all_work { u32::MAX } else { attempts.saturating_add(1) };
        tokio::time::sleep(BACK_OFF.pause(attempts)).await;
    }
}

async fn probe(name: String, address: Endpoint) -> ListenerProbe {
    let connecting = transport::connect_plain(address.host(), address.port());
    let error = transport::connect_within(address.host(), CONNECT_TIMEOUT, connecting).await.err();
    ListenerProbe { name, address: address.to_string(), error: error.map(|error| error.to_string()) }
}
