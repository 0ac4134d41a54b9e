//! The accept loop shared by all servers.

use std::{io, net::SocketAddr, time::Duration};

use tokio::time::{Instant, sleep};
use transport::{Listener, Socket};

use crate::tasks::StopSignal;

/// The pause after an `accept` that failed for lack of file descriptors or memory. Retrying
/// immediately would only waste CPU time. The situation improves when connections close.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The minimum time between two warnings about connections that were not accepted.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Accepts connections until `stop` is requested. `start` either begins serving a connection or
/// returns the reason for refusing it. Refusals are logged under the event name `event`.
pub async fn accept_connections(
    listener: Listener,
    stop: &StopSignal,
    event: &'static str,
    start: impl Fn(Socket, SocketAddr) -> Result<(), String>,
) {
    let mut last_warning: Option<Instant> = None;
    while let Some(accepted) = stop.or(listener.accept()).await {
        let reason = match accepted {
            Ok((socket, peer)) => match start(socket, peer) {
                Ok(()) => continue,
                Err(reason) => reason,
            },
            Err(error) if is_client_abort(&error) => continue,
            Err(error) => {
                let _ = stop.or(sleep(ACCEPT_PAUSE)).await;
                format!("cannot accept connections: {error}")
            }
        };
        if last_warning.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            last_warning = Some(Instant::now());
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
