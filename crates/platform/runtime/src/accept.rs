//! The accept loop shared by all servers.

use std::{io, net::SocketAddr, time::Duration};

use tokio::time::{sleep, timeout};
use transport::{Listener, Socket};

use crate::{
    WarningLimit,
    connections::{ConnectionLimits, ConnectionPool, ConnectionSlot},
    tasks::StopSignal,
};

/// The pause after an `accept` that failed for lack of file descriptors or memory. Retrying
/// immediately would only waste CPU time. The situation improves when connections close.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Accepts connections into `pool` until `stop` is requested. `start` begins serving a connection.
/// Evictions and errors are logged under the event name `event`.
pub async fn accept_connections(
    listener: Listener,
    stop: &StopSignal,
    event: &'static str,
    pool: &ConnectionPool,
    limits: impl Fn() -> ConnectionLimits,
    start: impl Fn(Socket, SocketAddr, ConnectionSlot),
) {
    let warnings = WarningLimit::default();
    while let Some(accepted) = stop.or(listener.accept()).await {
        let reason = match accepted {
            Ok((socket, peer)) => {
                let (slot, eviction) = pool.admit(peer.ip(), limits());
                // Disable Nagle's algorithm, so that small responses are not delayed. The call
                // fails only if the socket is already closed; the next read then ends the task.
                let _ = socket.set_nodelay();
                start(socket, peer, slot);
                let Some(eviction) = eviction else { continue };
                // The wait is limited, because a task that computes cannot close its connection.
                let _ = timeout(ACCEPT_PAUSE, pool.wait_for_evicted()).await;
                eviction
            }
            Err(error) if is_client_abort(&error) => continue,
            Err(error) => {
                let _ = stop.or(sleep(ACCEPT_PAUSE)).await;
                format!("cannot accept connections: {error}")
            }
        };
        if warnings.try_acquire() {
            tracing::warn!(event, "{reason}");
        }
    }
}

/// Whether `accept` failed only because the client has already disconnected.
fn is_client_abort(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionRefused
    )
}
