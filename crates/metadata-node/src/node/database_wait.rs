//! A node that starts while its database is unavailable. It cannot run Raft yet, but it is alive
//! and reports why it waits. A supervisor might not restart a process that exits.

use std::{pin::pin, sync::Arc, time::Duration};

use axum::Router;
use http_api::ErrorCode;
use runtime::{StartError, Tasks};
use settings::services_json::AuthorizationMode;
use tokio::{sync::watch, time::sleep};
use transport::Listener;

use super::{NodeConfig, OpenStore, OpenedStore, http_limits};
use crate::{
    http::ProblemResponse,
    store::{Backend, OpenError, SessionState, StoreObserver},
};

/// The pause between two attempts to open the database.
const OPEN_PAUSE: Duration = Duration::from_millis(500);

/// A longer attempt is reported. The wait for a lock ends earlier, with a better reason.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// Opens the port and the database. Returns `None` if a shutdown is requested first.
pub(super) async fn open(
    config: &NodeConfig,
    open_store: &OpenStore,
    observer: Arc<dyn StoreObserver>,
    tasks: &Tasks,
) -> Result<Option<(Listener, OpenedStore)>, StartError> {
    let listener = runtime::listen::bind(&config.host, config.port).await?;
    let store_config = config.store();
    let backend =
        if store_config.database.starts_with("sqlite:") { Backend::Sqlite } else { Backend::Postgres };
    let state = watch::Sender::new(SessionState::Working);
    let mut attempts = pin!(async {
        loop {
            let reason = match open_store(store_config.clone(), Arc::clone(&observer)).await {
                Err(OpenError::Unavailable { reason, .. }) => reason,
                // The holder of a lock file is alive, but that of a session may have lost its host.
                Err(OpenError::InUse { holder, .. }) if backend == Backend::Postgres => {
                    format!("it is already in use by {holder}")
                }
                opened => return opened,
            };
            SessionState::Waiting { backend, reason }.publish(&state);
            sleep(OPEN_PAUSE).await;
        }
    });
    let mut reported = state.subscribe();
    tokio::select! {
        biased;
        opened = &mut attempts => return Ok(Some((listener, opened?))),
        _ = reported.changed() => {}
        // SQLite checks its whole file, which can take longer.
        () = sleep(SILENCE_MAX), if backend == Backend::Postgres => SessionState::stalled(backend).publish(&state),
    }

    let server = Tasks::new();
    let routes = report(config, backend, reported).merge(http_server::livez(&server, config.livez()));
    http_server::serve(&server, listener, routes, http_limits(), config.known_hosts.clone());
    let opened = tokio::select! {
        opened = attempts => Some(opened),
        _ = tasks.shutdown().requested() => None,
    };
    server.drain(OPEN_PAUSE).await;
    let Some(opened) = opened.transpose()? else { return Ok(None) };
    Ok(Some((runtime::listen::bind(&config.host, config.port).await?, opened)))
}

/// Responds to all requests with the state of the session.
fn report(config: &NodeConfig, backend: Backend, state: watch::Receiver<SessionState>) -> Router {
    // The users and their permissions are in the database, and a reason can name hosts.
    let is_hidden = config.security.authorization == AuthorizationMode::Enforce;
    Router::new().fallback(move || {
        let state = if is_hidden {
            SessionState::Waiting { backend, reason: "its log has the reason".to_owned() }
        } else {
            state.borrow().clone()
        };
        std::future::ready(ProblemResponse::from_code(ErrorCode::StorageUnavailable, state.to_string()))
    })
}
