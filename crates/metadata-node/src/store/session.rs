//! The session with the database: one state machine for everything that can go wrong with it.
//!
//! ```text
//!            away, hung, locked, full, read-only or unsafe
//!   Working ---------------------------------------------> Waiting
//!      |    <---------------------------------------------    |
//!      |                 a probe has committed                |
//!      +-----------------------> Refused <--------------------+
//!                      the database has lost commits
//! ```
//!
//! A *probe* is a transaction that checks the settings of the server, and compares the stored state
//! with the expected one. One runs each second, and each attempt after an error is one.
//!
//! A transaction whose outcome was unknown can be visible without being durable, for example if it
//! has not reached a synchronous standby. It is therefore acknowledged only after a later probe has
//! committed: the database makes its commits durable in their order.

use std::{fmt, sync::Arc, time::Duration};

use common::BackOff;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{
    Backend, StoreError, StoreGauges, StoreObserver,
    database::{Database, DatabaseError, DurableState, Reader, Step, WriterActivity},
};

/// A database that does not respond for this long is unavailable.
pub(crate) const STALL: Duration = Duration::from_secs(2);
/// A slow database gets twice the time of its previous transaction, up to this limit. Otherwise, a
/// quorum on one slow server would stop.
const SLOW_STALL_MAX: Duration = Duration::from_secs(10);
/// The limit for transactions whose size grows with the metadata.
const BULK_STALL: Duration = Duration::from_secs(60);
/// Stalls are counted in steps of this length, so that a pause of this process does not count.
const TICK: Duration = Duration::from_millis(500);

/// The pauses between attempts to use an unavailable database.
pub(super) const RETRY_BACK_OFF: BackOff =
    BackOff::new(Duration::from_millis(10), Duration::from_millis(500));

/// Whether a node can use its database. It takes part in the quorum only while it is `Working`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SessionState {
    Working,
    /// Nothing is acknowledged, and the current transaction is repeated until it commits.
    Waiting {
        backend: Backend,
        reason: String,
    },
    /// The database lacks commits that it has confirmed. This is final, and recorded in the
    /// database.
    Refused {
        evidence: String,
    },
}

impl SessionState {
    pub(crate) fn is_working(&self) -> bool {
        *self == Self::Working
    }

    pub(crate) fn is_refused(&self) -> bool {
        matches!(self, Self::Refused { .. })
    }

    /// Makes this the state in `channel`, and logs it if it is new.
    pub(crate) fn publish(self, channel: &watch::Sender<Self>) {
        if *channel.borrow() == self {
            return;
        }
        match &self {
            Self::Working => tracing::info!(event = "store_working", "{self}"),
            Self::Waiting { .. } => tracing::error!(event = "store_waiting", "{self}"),
            Self::Refused { .. } => tracing::error!(event = "store_refused", "{self}"),
        }
        channel.send_replace(self);
    }

    /// The state of a node whose database neither responds nor returns an error.
    pub(crate) fn stalled(backend: Backend) -> Self {
        Self::Waiting { backend, reason: "it does not respond".to_owned() }
    }
}

impl fmt::Display for SessionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Working => write!(f, "the database accepts writes"),
            Self::Waiting { backend, reason } => {
                write!(f, "this node waits for its {backend} database: {reason}")
            }
            Self::Refused { evidence } => {
                write!(f, "the database of this node has lost commits: {evidence}. {LOST_COMMITS_REMEDY}")
            }
        }
    }
}

/// The advice for a database that has lost commits.
pub(crate) const LOST_COMMITS_REMEDY: &str = "Start the node with its newest database. If that is lost, \
    start it with an empty one, and run `dmq raft members replace` with its id. If most nodes have lost \
    commits, run `dmq metadata recover`";

/// Commits the transactions of the writer.
pub(super) struct Session<D> {
    pub(super) database: D,
    pub(super) watchdog: Watchdog,
    pub(super) observer: Arc<dyn StoreObserver>,
    pub(super) gauges: Arc<StoreGauges>,
    /// The state after the last proven commit.
    pub(super) durable: watch::Sender<DurableState>,
    pub(super) probe_interval: Duration,
    /// The first transaction after this time is a probe.
    pub(super) next_probe: Instant,
}

impl<D: Database> Session<D> {
    /// Commits `steps`, which change the durable state to `after`. Waits for as long as the
    /// database is unavailable, and forever if it has lost commits: openraft ends the node after
    /// any error.
    ///
    /// # Errors
    /// Fails if another process has taken over the database, or if it is damaged.
    pub(super) async fn commit(&mut self, steps: &[Step], after: DurableState) -> Result<(), StoreError> {
        let transaction = Transaction { before: *self.durable.borrow(), steps, after };
        let is_bulk = steps.iter().any(Step::is_bulk);
        let mut failures: u32 = 0;
        let mut must_reconnect = false;
        loop {
            let began = Instant::now();
            let is_probe = failures > 0 || began >= self.next_probe;
            if steps.is_empty() && !is_probe {
                return Ok(());
            }
            let database = &mut self.database;
            let attempt = async {
                if must_reconnect {
                    database.reconnect().await?;
                }
                transaction.attempt(database, is_probe).await
            };
            let error = match self.watchdog.guard(attempt, is_bulk, failures).await {
                Ok(rows) => {
                    self.watchdog.previous_duration = began.elapsed();
                    self.gauges.record_commit(began);
                    if is_probe {
                        self.next_probe = Instant::now() + self.probe_interval;
                    }
                    if must_reconnect {
                        tracing::info!(event = "store_reconnected", failures, "reconnected to the database");
                        self.observer.reconnected();
                    }
                    if !steps.is_empty() {
                        self.observer.committed(began.elapsed(), rows);
                    }
                    self.durable.send_replace(after);
                    SessionState::Working.publish(&self.watchdog.state);
                    return Ok(());
                }
                Err(DatabaseError::Diverged(evidence)) if is_probe => return self.refuse(evidence).await,
                Err(error) => error,
            };
            failures = failures.saturating_add(1);
            must_reconnect = self.wait_after(error, failures).await?;
        }
    }

    /// Waits until the next attempt, and returns whether that needs a new connection.
    async fn wait_after(&mut self, error: DatabaseError, failures: u32) -> Result<bool, StoreError> {
        match error {
            // The next attempt is a probe, which finds the cause.
            DatabaseError::Diverged(_) => Ok(false),
            DatabaseError::Full(_) => {
                self.watchdog.report(error.to_string());
                sleep(TICK).await;
                while !self.database.has_space().await {
                    sleep(TICK).await;
                }
                Ok(false)
            }
            error if !error.can_pass() => Err(error.into_store_error(self.watchdog.backend)),
            // One broken connection does not justify an election.
            error if failures == 1 => {
                tracing::warn!(event = "store_connection_lost", %error, "reconnecting to the database");
                Ok(true)
            }
            error => {
                self.watchdog.report(error.to_string());
                sleep(RETRY_BACK_OFF.pause(failures)).await;
                Ok(true)
            }
        }
    }

    /// Enters the final state. The caller has recorded `evidence` in the database.
    pub(super) async fn refuse<T>(&mut self, evidence: String) -> T {
        SessionState::Refused { evidence }.publish(&self.watchdog.state);
        std::future::pending().await
    }

    /// Runs [`Database::maintain`] between two transactions.
    pub(super) async fn maintain(&mut self, idle: bool) -> Result<(), StoreError> {
        match self.watchdog.guard(self.database.maintain(idle), false, 0).await {
            Ok(()) => SessionState::Working.publish(&self.watchdog.state),
            // No transaction was in progress. The next one handles the error.
            Err(error) if error.can_pass() => {}
            Err(error) => return Err(error.into_store_error(self.watchdog.backend)),
        }
        Ok(())
    }
}

/// Detects calls that the database does not respond to.
pub(super) struct Watchdog {
    pub(super) backend: Backend,
    pub(super) reader: Arc<dyn Reader>,
    pub(super) state: watch::Sender<SessionState>,
    /// How long the last successful transaction took.
    pub(super) previous_duration: Duration,
}

impl Watchdog {
    fn report(&self, reason: String) {
        SessionState::Waiting { backend: self.backend, reason }.publish(&self.state);
    }

    /// Runs `call` until it returns or its connection is found to be broken. A timeout could not
    /// distinguish that from a slow server, and would repeat a large transaction forever.
    async fn guard<T>(
        &self,
        call: impl Future<Output = Result<T, DatabaseError>>,
        is_bulk: bool,
        failures: u32,
    ) -> Result<T, DatabaseError> {
        let usual_limit = (self.previous_duration * 2).clamp(STALL, SLOW_STALL_MAX);
        let limit = if is_bulk { BULK_STALL } else { usual_limit };
        // The server also looks idle while it receives a large statement over a slow link.
        let idle_max = (STALL / 2).saturating_mul(failures.saturating_add(1));
        let broken = async {
            let mut waited = Duration::ZERO;
            loop {
                sleep(TICK).await;
                waited += TICK;
                if waited >= limit && self.state.borrow().is_working() {
                    SessionState::stalled(self.backend).publish(&self.state);
                }
                if waited >= usual_limit {
                    match self.reader.inspect_writer(idle_max).await {
                        WriterActivity::Busy => {}
                        WriterActivity::Blocked(reason) => self.report(reason),
                        WriterActivity::Disconnected => return DatabaseError::disconnected(),
                    }
                }
            }
        };
        tokio::select! {
            biased;
            result = call => result,
            error = broken => Err(error),
        }
    }
}

struct Transaction<'a> {
    before: DurableState,
    steps: &'a [Step],
    after: DurableState,
}

impl Transaction<'_> {
    /// Tries to commit once, and returns the number of written rows.
    async fn attempt(&self, database: &mut impl Database, is_probe: bool) -> Result<usize, DatabaseError> {
        let result = self.run(database, is_probe).await;
        if result.is_err() {
            database.rollback().await;
        }
        // After a reconnect, the record could reach another server, which has all commits.
        if is_probe && let Err(DatabaseError::Diverged(evidence)) = &result {
            database.run(&Step::RecordLoss(evidence.clone())).await?;
        }
        result
    }

    async fn run(&self, database: &mut impl Database, is_probe: bool) -> Result<usize, DatabaseError> {
        let mut steps = self.steps;
        if !is_probe && let [step] = steps {
            return check_rows(step, database.run_alone(step).await?);
        }
        database.begin().await?;
        if is_probe {
            steps = self.remaining_steps(database.probe().await?)?;
        }
        let mut rows = 0;
        for step in steps {
            rows += check_rows(step, database.run(step).await?)?;
        }
        database.commit().await?;
        Ok(rows)
    }

    /// Steps that do not change the durable state, such as chunks of a snapshot, can be repeated.
    fn remaining_steps(&self, found: DurableState) -> Result<&[Step], DatabaseError> {
        if found == self.before {
            Ok(self.steps)
        } else if found == self.after {
            Ok(&[])
        } else {
            Err(DatabaseError::Diverged(found.describe_difference(&self.before)))
        }
    }
}

/// Checks that a step has changed exactly the expected rows.
fn check_rows(step: &Step, rows: u64) -> Result<usize, DatabaseError> {
    let (expected, table) = match step {
        Step::AppendLog(entries) => (entries.len() as u64, "raft_log"),
        Step::Vote(_) => (1, "raft_state"),
        Step::AdvanceProjection { .. } => (1, "metadata_applied"),
        Step::CompleteSnapshot(_) => (1, "raft_snapshot"),
        _ => (rows, ""),
    };
    if rows != expected {
        return Err(DatabaseError::Diverged(format!("{rows} rows of {table} changed instead of {expected}")));
    }
    Ok(usize::try_from(rows).unwrap_or(usize::MAX))
}
