//! [`KeptSession`]: a session that this process keeps alive.

use std::time::Duration;

use common::SessionId;
use http_api::ErrorCode;
use runtime::clock::as_ms;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout_at},
};

use crate::{CallError, MetadataClient, api};

/// A session of the key-value store. Its keys exist until it ends.
#[derive(Debug)]
pub struct KeptSession<'a> {
    client: &'a MetadataClient,
    pub id: SessionId,
    ttl: Duration,
    /// The session exists at least until this time.
    valid_until: watch::Sender<Instant>,
}

impl<'a> KeptSession<'a> {
    /// Starts a session, which ends `ttl` after its last renewal.
    ///
    /// # Errors
    /// Returns an error if the controller does not respond or refuses.
    pub async fn start(client: &'a MetadataClient, ttl: Duration) -> Result<Self, CallError> {
        let mut started = Instant::now();
        let session = client.call(&api::kv::start_session(as_ms(ttl))).await?;
        // The call may have waited for a quota, which renewals never do.
        let received = Instant::now();
        if received - started > ttl / 3 && client.call(&api::kv::renew_session(session.session)).await.is_ok()
        {
            started = received;
        }
        Ok(Self { client, id: session.session, ttl, valid_until: watch::Sender::new(started + ttl) })
    }

    /// Whether the session is guaranteed to still exist.
    pub fn is_valid(&self) -> bool {
        Instant::now() < *self.valid_until.borrow()
    }

    /// Returns the time until which the session is guaranteed to exist. Each renewal changes it.
    pub fn valid_until(&self) -> watch::Receiver<Instant> {
        self.valid_until.subscribe()
    }

    /// Renews the session until a renewal fails. Returns the time until which the session is
    /// guaranteed to exist. Unless the cluster has already ended the session, at least a quarter of
    /// its time to live then remains for stopping the work that depends on it.
    pub async fn keep(&mut self) -> Instant {
        loop {
            let valid_until = *self.valid_until.borrow();
            let deadline = valid_until - self.ttl / 4;
            // Measure from the last renewal, which may have been long before this call.
            sleep_until(valid_until - self.ttl * 2 / 3).await;
            let sent = Instant::now();
            let renewal = api::kv::renew_session(self.id);
            match timeout_at(deadline, self.client.call(&renewal)).await {
                Ok(Ok(_)) => {
                    self.valid_until.send_replace(sent + self.ttl);
                }
                // The cluster has ended the session.
                Ok(Err(CallError::Problem(problem))) if problem.code == ErrorCode::UnknownSession => {
                    return sent;
                }
                Ok(Err(_)) if Instant::now() < deadline => {
                    sleep_until(deadline.min(Instant::now() + self.ttl / 10)).await;
                }
                Ok(Err(_)) | Err(_) => return valid_until,
            }
        }
    }

    /// Ends the session and deletes its keys. Otherwise, they are deleted when the session expires.
    pub async fn end(self) {
        // Ignore errors: the session may already have ended, or the cluster may be unreachable.
        let _ = self.client.call(&api::kv::end_session(self.id)).await;
    }
}
