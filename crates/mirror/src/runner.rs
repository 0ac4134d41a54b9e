//! Selects the process that copies a mirror. Any broker can do it, so the mirror survives the loss
//! of a broker.

use std::time::Duration;

use backup::cut::Controllers;
use futures_util::future::LocalBoxFuture;
use metadata_client::KeptSession;

use crate::{Mirror, MirrorError, store::MirrorStore};

/// The session timeout. Another process takes over after this time if this process or its network
/// fails.
const SESSION_TIME: Duration = Duration::from_secs(6);

/// Returns the mirrors that have no copying process, excluding stopped mirrors and those run by
/// `dmq mirror run`.
///
/// # Errors
/// Returns an error if no metadata node responds, or if a newer version wrote the state.
pub async fn waiting_mirrors(store: &MirrorStore) -> Result<Vec<String>, MirrorError> {
    let mut waiting = store.definitions().await?;
    waiting.retain(|_, mirror| !mirror.value.stopped && !mirror.value.external);
    if !waiting.is_empty() {
        let runners = store.runners().await?;
        waiting.retain(|name, _| !runners.contains_key(name));
    }
    Ok(waiting.into_keys().collect())
}

/// Copies a mirror until it is stopped, deleted or changed, or until the controllers do not
/// respond. `owner` describes this process. Returns `false` if another process copies the mirror.
///
/// Returns a boxed future, so that the code is compiled once here rather than in every calling
/// crate.
///
/// # Errors
/// Returns an error if the mirror does not exist, or if no metadata node responds.
pub fn run<'a>(
    name: &'a str,
    owner: &'a str,
    controllers: &'a Controllers,
) -> LocalBoxFuture<'a, Result<bool, MirrorError>> {
    Box::pin(async move {
        let mut session = KeptSession::start(&controllers.metadata, SESSION_TIME).await?;
        let result = run_with(&mut session, name, owner, controllers).await;
        session.end().await;
        result
    })
}

async fn run_with(
    session: &mut KeptSession<'_>,
    name: &str,
    owner: &str,
    controllers: &Controllers,
) -> Result<bool, MirrorError> {
    let mirror = Mirror::open(name, controllers.clone()).await?;
    if mirror.definition.stopped || !mirror.store.take(name, owner, session.id).await? {
        return Ok(false);
    }
    tokio::select! {
        () = Box::pin(mirror.copy()) => {}
        _ = session.keep() => {}
    }
    Ok(true)
}
