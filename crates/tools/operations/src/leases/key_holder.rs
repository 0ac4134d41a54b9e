//! `dmq kv lock` and `dmq kv elect`: run a command while this process holds a key.
//!
//! The key exists only as long as this process's session. If the session cannot be renewed, the
//! command is stopped before another process can acquire the key. If another client deletes or
//! replaces the key, it is stopped just afterwards. **This does not protect a resource on its
//! own**, because a machine can be paused at any time. The command receives the fencing token in
//! `DMQ_FENCING_TOKEN`, so that the resource can refuse older tokens.

use std::{ffi::OsString, process::ExitStatus, time::Duration};

use cli_support::{connector::Connector, exit::Failure};
use common::Revision;
use http_api::{
    ErrorCode,
    kv::{KeyInfo, KeyQuery, PutKeyRequest},
    query::Consistency,
};
use metadata_client::{CallError, KeptSession, MetadataClient, api};
use runtime::{Tasks, clock};
use serde_json::value::RawValue;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::holder::{CommandEnd, REVOCATION_GRACE, SupervisedCommand, require_support};
use crate::Notify;

/// The environment variable that holds the fencing token.
const FENCING_TOKEN: &str = "DMQ_FENCING_TOKEN";

/// Extra time allowed for the response to a long poll.
const RESPONSE_TIME: Duration = Duration::from_secs(2);

/// The pause before a request is retried during an outage.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// How an attempt to hold the key ended.
enum TurnEnd {
    Exited(ExitStatus),
    /// The command was stopped because the session could not be renewed, or another client has
    /// changed the key.
    KeyLost,
    /// The command was not started because the session could not be renewed while this process was
    /// waiting for the key.
    WaitInterrupted,
}

/// The key to hold, and the command that runs meanwhile.
#[derive(Debug)]
pub struct HolderOptions {
    pub key: String,
    /// Identifies this holder to readers of the key.
    pub value: Box<RawValue>,
    /// The session timeout.
    pub ttl: Duration,
    pub command: Vec<OsString>,
}

/// Waits up to `wait` for the key, and runs the command once.
pub async fn run_with_lock(
    options: HolderOptions,
    wait: Option<Duration>,
    connection: &dyn Connector,
    notify: Notify,
) -> Result<ExitStatus, Failure> {
    let holder = KeyHolder::new(options, connection, notify)?;
    let mut session = KeptSession::start(&holder.client, holder.options.ttl).await?;
    let deadline = wait.and_then(|wait| Instant::now().checked_add(wait));
    loop {
        match holder.run(session, deadline).await? {
            Some(TurnEnd::Exited(status)) => return Ok(status),
            Some(TurnEnd::KeyLost) => {
                return Err(Failure::failed("the lock was lost, and the command was stopped"));
            }
            Some(TurnEnd::WaitInterrupted) => notify("the session was lost; starting another one"),
            None => return Err(holder.explain_timeout().await),
        }
        session = holder.next_session(deadline).await?;
    }
}

/// Runs the command whenever this process is the leader, until the command exits on its own.
pub async fn run_as_leader(
    options: HolderOptions,
    connection: &dyn Connector,
    notify: Notify,
) -> Result<ExitStatus, Failure> {
    let holder = KeyHolder::new(options, connection, notify)?;
    let mut session = KeptSession::start(&holder.client, holder.options.ttl).await?;
    loop {
        match holder.run(session, None).await? {
            Some(TurnEnd::Exited(status)) => return Ok(status),
            Some(TurnEnd::KeyLost) => notify("this process no longer leads; trying again"),
            Some(TurnEnd::WaitInterrupted) | None => {}
        }
        session = holder.next_session(None).await?;
    }
}

/// Whether the same request can succeed after an election or an outage.
fn is_temporary(error: &CallError) -> bool {
    match error {
        CallError::Problem(problem) => matches!(problem.status, 502..=504),
        CallError::InvalidResponse { .. } => false,
        _ => true,
    }
}

fn is_denied(error: &CallError) -> bool {
    matches!(error, CallError::Problem(problem) if matches!(problem.status, 401 | 403))
}

/// Explains that no holder will release a key, because it has no session.
fn describe_ordinary_key(info: &KeyInfo) -> Option<String> {
    let key = &info.key;
    let reason = || format!("`{key}` is an ordinary key, not a lock; use another name, or delete the key");
    info.session.is_none().then(reason)
}

/// Runs a command while this process holds a key.
struct KeyHolder {
    client: MetadataClient,
    /// The maximum time that a single request waits for the key.
    wait_max: Duration,
    options: HolderOptions,
    notify: Notify,
    tasks: Tasks,
}

impl KeyHolder {
    fn new(options: HolderOptions, connection: &dyn Connector, notify: Notify) -> Result<Self, Failure> {
        require_support()?;
        let tasks = Tasks::new();
        runtime::shutdown::watch_signals(&tasks)?;
        // The client gives up after its retry time, so requests must not wait longer.
        let wait_max = connection.retry_time() / 2;
        Ok(Self { client: connection.client()?, wait_max, options, notify, tasks })
    }

    /// Explains why the key did not become free in time.
    async fn explain_timeout(&self) -> Failure {
        let key = &self.options.key;
        let found = self.client.call(&api::kv::get(key, &KeyQuery::default())).await;
        let held = format!("another process holds the lock `{key}`; try again, or wait longer with --wait");
        Failure::failed(found.ok().as_ref().and_then(describe_ordinary_key).unwrap_or(held))
    }

    /// Starts a new session after the previous one was lost. Waits for an outage to end, but not
    /// beyond the deadline.
    async fn next_session(&self, deadline: Option<Instant>) -> Result<KeptSession<'_>, Failure> {
        let start = async {
            loop {
                match KeptSession::start(&self.client, self.options.ttl).await {
                    Err(error) if is_temporary(&error) => sleep(RETRY_PAUSE).await,
                    started => return started,
                }
            }
        };
        tokio::select! {
            started = start => Ok(started?),
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                Err(Failure::failed("the time to wait for the lock has ended; check the cluster with `dmq cluster status`"))
            }
            _ = self.tasks.shutdown().requested() => Err(Failure::failed("interrupted")),
        }
    }

    /// Waits for the key, then runs the command. Returns `None` if the key did not become free in
    /// time.
    async fn run(
        &self,
        mut session: KeptSession<'_>,
        deadline: Option<Instant>,
    ) -> Result<Option<TurnEnd>, Failure> {
        let id = session.id;
        let acquired = tokio::select! {
            acquired = self.acquire(id, deadline) => acquired,
            _ = session.keep() => {
                // The session expires by itself, so an outage need not delay the deadline.
                let _ = timeout(RESPONSE_TIME, session.end()).await;
                return Ok(Some(TurnEnd::WaitInterrupted));
            }
            _ = self.tasks.shutdown().requested() => Err(Failure::failed("interrupted")),
        };
        let end = match acquired {
            // This process was paused, so another process may hold the key by now.
            Ok(Some(_)) if !session.is_valid() => Ok(Some(TurnEnd::WaitInterrupted)),
            Ok(Some(token)) => self.run_command(token, &mut session).await.map(Some),
            Ok(None) => Ok(None),
            Err(failure) => Err(failure),
        };
        session.end().await;
        end
    }

    /// Creates the key for the session. Returns its revision, or `None` if it was not free in time.
    async fn acquire(
        &self,
        session: common::SessionId,
        deadline: Option<Instant>,
    ) -> Result<Option<Revision>, Failure> {
        // A holder that may not read its key would not notice its loss.
        match self.client.call(&api::kv::get(&self.options.key, &KeyQuery::default())).await {
            Err(error) if is_denied(&error) => return Err(error.into()),
            Ok(key) if deadline.is_none() => {
                if let Some(reason) = describe_ordinary_key(&key) {
                    (self.notify)(&format!("waiting: {reason}"));
                }
            }
            _ => {}
        }
        loop {
            let remaining = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            let wait = remaining.map_or(self.wait_max, |remaining| remaining.min(self.wait_max));
            let request = PutKeyRequest {
                value: self.options.value.clone(),
                if_revision: Some(Revision::default()),
                session: Some(session),
                ttl_ms: None,
                max_wait_ms: Some(clock::as_ms(wait)),
            };
            let put = api::kv::put(&self.options.key, &request).timeout(wait + RESPONSE_TIME);
            match self.client.call(&put).await {
                Ok(written) => return Ok(Some(written.revision)),
                Err(CallError::Problem(problem)) if problem.code == ErrorCode::RevisionMismatch => {
                    // An earlier request whose response was lost can take effect later.
                    if let Some(token) = self.token_of(session).await {
                        return Ok(Some(token));
                    }
                    if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                        return Ok(None);
                    }
                }
                // If this attempt did create the key, the next attempt finds it. If the session has
                // ended, the next renewal reports that.
                Err(error)
                    if (is_temporary(&error) || error.code() == Some(ErrorCode::UnknownSession))
                        && deadline.is_none_or(|deadline| Instant::now() < deadline) =>
                {
                    sleep(RETRY_PAUSE).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Returns the revision of the key if it belongs to the session.
    async fn token_of(&self, session: common::SessionId) -> Option<Revision> {
        let query = KeyQuery { consistency: Consistency::Linearizable, ..KeyQuery::default() };
        let info = self.client.call(&api::kv::get(&self.options.key, &query)).await.ok()?;
        (info.session == Some(session)).then_some(info.revision)
    }

    /// Runs the command and keeps renewing the session. After Ctrl-C, the command is allowed to
    /// shut down gracefully.
    async fn run_command(&self, token: Revision, session: &mut KeptSession<'_>) -> Result<TurnEnd, Failure> {
        let command = SupervisedCommand::start(&self.options.command, session.valid_until(), |command| {
            command.env(FENCING_TOKEN, token.to_string())
        })?;
        let id = session.id;
        let keep_key = async {
            tokio::select! {
                valid_until = session.keep() => valid_until,
                reason = self.wait_for_loss(id, token) => {
                    (self.notify)(&format!("key `{}` {reason}; stopping the command", self.options.key));
                    Instant::now() + REVOCATION_GRACE
                }
            }
        };
        Ok(match command.wait(Box::pin(keep_key), self.tasks.shutdown()).await? {
            CommandEnd::Exited(status) => TurnEnd::Exited(status),
            CommandEnd::LeaseLost => TurnEnd::KeyLost,
        })
    }

    /// Returns the reason when the key no longer belongs to the session. During an outage, the
    /// renewal of the session decides how long the command may run.
    async fn wait_for_loss(&self, session: common::SessionId, mut revision: Revision) -> &'static str {
        // A node that is cut off misses changes. It refuses the next linearizable read, so the
        // length of one wait bounds the delay.
        let long_wait = self.wait_max.min(self.options.ttl / 3);
        let mut wait = long_wait;
        loop {
            let query = KeyQuery {
                consistency: Consistency::Linearizable,
                after_revision: Some(revision),
                max_wait_ms: Some(clock::as_ms(wait)),
                ..KeyQuery::default()
            };
            match self
                .client
                .call(&api::kv::get(&self.options.key, &query).timeout(wait + RESPONSE_TIME))
                .await
            {
                Ok(info) if info.session == Some(session) => {
                    revision = info.revision;
                    wait = long_wait;
                }
                Ok(_) => return "was replaced",
                Err(error) if error.code() == Some(ErrorCode::UnknownKey) => return "was deleted",
                Err(error) if is_denied(&error) => return "can no longer be read",
                Err(_) => {
                    // A node with too many waiting requests still responds to one without a wait.
                    wait = Duration::ZERO;
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }
}
