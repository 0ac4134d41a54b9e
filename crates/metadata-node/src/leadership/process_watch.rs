//! The process watch: it detects that the process of a broker has ended.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::Broker;
use metadata_client::PeerLost;
use tokio::time::sleep;

use super::{context::LeaderContext, probe::ProbeResult};

/// The pause between probes of a broker that is shutting down.
const LEAVING_PAUSE: Duration = Duration::from_millis(20);

/// The pause between probes of a broker that does not respond. Its session timeout keeps running in
/// the meantime.
const UNKNOWN_PAUSE: Duration = Duration::from_millis(500);

/// If an address has never responded, a refused connection counts as proof only after the session
/// timeout divided by this number has passed without a heartbeat.
const SILENT_FRACTION: u32 = 3;

/// Whether the process of a registration has responded at its address during this term.
///
/// Only then does a refused connection prove that the process has ended. An address that never
/// responded may be unreachable from this node, for example if the broker is on a different
/// network, starts listening late, or was registered manually. Its heartbeats still count.
#[derive(Debug, Clone, Default)]
pub(super) struct SeenAlive(Arc<AtomicBool>);

impl SeenAlive {
    fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Waits until the process that registered as `broker` has ended. Returns the proof.
pub(super) async fn wait_until_gone(
    context: &LeaderContext,
    broker: &Broker,
    seen_alive: &SeenAlive,
) -> String {
    loop {
        let pause = match context.probe(broker).await {
            ProbeResult::Alive => {
                seen_alive.set();
                match context.peers.lost(&broker.url(), Some(broker.incarnation_id)).await {
                    lost if lost.has_process_ended() => return lost.to_string(),
                    PeerLost::Left { .. } => LEAVING_PAUSE,
                    _ => UNKNOWN_PAUSE,
                }
            }
            ProbeResult::Gone(proof) if is_conclusive(context, broker, seen_alive) => return proof,
            // The evidence becomes conclusive once more time passes without a heartbeat.
            ProbeResult::Gone(_) => LEAVING_PAUSE * 5,
            ProbeResult::Unknown(_) => UNKNOWN_PAUSE,
        };
        sleep(pause).await;
    }
}

/// Probes the broker once. Returns the proof if its process has ended.
pub(super) async fn check_once(
    context: &LeaderContext,
    broker: &Broker,
    seen_alive: &SeenAlive,
) -> Option<String> {
    match context.probe(broker).await {
        ProbeResult::Gone(proof) if is_conclusive(context, broker, seen_alive) => Some(proof),
        ProbeResult::Gone(_) | ProbeResult::Alive | ProbeResult::Unknown(_) => None,
    }
}

/// Whether a refused connection, or a response from another process, proves that the process has
/// ended.
fn is_conclusive(context: &LeaderContext, broker: &Broker, seen_alive: &SeenAlive) -> bool {
    let silence_min = context.config.timings.session_timeout / SILENT_FRACTION;
    seen_alive.get()
        || context.sessions.silence_of(broker.broker_id).is_none_or(|silence| silence >= silence_min)
}
