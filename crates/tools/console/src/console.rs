//! [`Console`]: the state that all requests share.

use std::{path::PathBuf, sync::Arc};

use http_api::{ErrorCode, Problem, routes};
use runtime::{Shutdown, budget::Budget};
use serde::de::IgnoredAny;

use crate::{
    assets::Assets, drills::Drills, login::Login, login_attempts::LoginAttempts, move_runs::MoveRuns,
    observer::Observers, sessions::Sessions, upstream::Upstream, user_clients::KafkaClients,
};

/// The state that all requests share.
#[derive(Debug)]
pub(crate) struct Console {
    pub(crate) upstream: Upstream,
    pub(crate) observers: Observers,
    pub(crate) sessions: Sessions,
    pub(crate) login_attempts: LoginAttempts,
    pub(crate) kafka_clients: KafkaClients,
    pub(crate) moves: MoveRuns,
    pub(crate) drills: Arc<Drills>,
    pub(crate) logs: Option<PathBuf>,
    pub(crate) assets: Arc<Assets>,
    /// Whether the cluster is known to use TLS or to check permissions.
    pub(crate) is_secured: bool,
    pub(crate) is_read_only: bool,
    pub(crate) accepts_remote_logins: bool,
    /// The memory of large request bodies.
    pub(crate) large_bodies: Budget,
    /// The memory of the listings that are being built.
    pub(crate) work: Budget,
    pub(crate) shutdown: Shutdown,
}

impl Console {
    /// Asks the cluster whether it accepts a login, and remembers the answer.
    ///
    /// # Errors
    /// Returns `NOT_AUTHENTICATED` for a refusal. After any other error, the answer is unknown.
    pub(crate) async fn verify(&self, login: &Login) -> Result<(), Problem> {
        self.login_attempts.begin(login).await;
        // Each user may send this request, and it needs no controller.
        let read = self.upstream.get_metadata::<IgnoredAny>(login, routes::LIST_BROKERS.path).await;
        if read.as_ref().err().is_none_or(|error| error.code() == Some(ErrorCode::NotAuthenticated)) {
            self.login_attempts.end(login, read.is_ok());
        }
        read?;
        Ok(())
    }

    /// Refuses changes in read-only mode.
    pub(crate) fn check_change(&self) -> Result<(), Problem> {
        if self.is_read_only {
            let detail = "this console is read-only; use `dmq` or another console to change the cluster";
            return Err(Problem::new(ErrorCode::ReadOnly, detail));
        }
        Ok(())
    }
}
