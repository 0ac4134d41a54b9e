//! [`Churn`]: starts short-lived clients at fixed rates, and counts what they have created.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use drill::{DELIVERY_TIMEOUT, DrillError};
use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{
    clients::{Clients, JOBS_PER_CLIENT, TRANSACTIONS_PER_ID},
    scale::Scale,
    trend::quantile,
};

/// After an outage, an activity catches up at this multiple of its rate.
const CATCH_UP: f64 = 1.5;

/// A late timer may start the clients of this time at once.
const BURST: Duration = Duration::from_millis(200);

const FAILURE_PAUSE: Duration = Duration::from_millis(200);

/// The time after which a client counts as hung.
const CLIENT_TIMEOUT: Duration = DELIVERY_TIMEOUT.saturating_mul(4);

/// A kind of short-lived client.
pub(super) struct Activity {
    pub(super) name: &'static str,
    pub(super) per_year: u32,
    /// The maximum number of clients at the same time. On a slow machine, the run then falls short
    /// of its counts, but requests do not queue up until they time out.
    clients_max: usize,
    /// The least that each successful client has created.
    pub(super) creates: &'static [(&'static str, u32)],
    run: for<'a> fn(&'a Clients, u64) -> BoxFuture<'a, Result<(), DrillError>>,
}

/// The only activity that changes the metadata.
const TOPICS: &str = "topics";

pub(super) static ACTIVITIES: [Activity; 7] = [
    Activity {
        name: "producers",
        per_year: 750_000,
        clients_max: 64,
        creates: &[("connections", 1), ("producer ids", 1)],
        run: |clients, number| clients.produce(number).boxed(),
    },
    Activity {
        name: "transactional producers",
        per_year: 250_000,
        clients_max: 96,
        creates: &[
            ("connections", 1),
            ("producer ids", 1),
            ("transactional ids", 1),
            ("transactions", TRANSACTIONS_PER_ID),
        ],
        run: |clients, number| clients.transact(number).boxed(),
    },
    Activity {
        name: "jobs",
        per_year: 100_000,
        clients_max: 16,
        creates: &[("jobs", JOBS_PER_CLIENT)],
        run: |clients, number| clients.work(number).boxed(),
    },
    Activity {
        name: TOPICS,
        per_year: 50_000,
        clients_max: 6,
        creates: &[("topics", 1)],
        run: |clients, number| clients.use_topic(number).boxed(),
    },
    Activity {
        name: "groups",
        per_year: 50_000,
        clients_max: 24,
        creates: &[("groups", 1)],
        run: |clients, number| clients.use_group(number).boxed(),
    },
    Activity {
        name: "keys",
        // At this rate, the history of the keys is full before the trends are measured.
        per_year: 60_000,
        clients_max: 4,
        creates: &[("sessions of keys", 1), ("keys", 2)],
        run: |clients, number| clients.use_keys(number).boxed(),
    },
    Activity {
        name: "schemas",
        per_year: 5_000,
        clients_max: 2,
        creates: &[("subjects of schemas", 1)],
        run: |clients, number| clients.use_schema(number).boxed(),
    },
];

/// The results of an activity.
#[derive(Debug, Clone, Default)]
pub(super) struct Tally {
    pub(super) succeeded: u32,
    pub(super) failed: u32,
    pub(super) last_error: Option<String>,
    /// Since the last sample.
    latencies_ms: Vec<f64>,
}

/// All activities.
pub(super) struct Churn {
    pub(super) clients: Clients,
    /// Holds back new topics, so that the metadata of all nodes can be compared.
    pub(super) holds_topics: AtomicBool,
    pub(super) is_stopped: AtomicBool,
    tallies: Mutex<BTreeMap<&'static str, Tally>>,
}

impl Churn {
    pub(super) fn new(clients: Clients) -> Self {
        Self { clients, holds_topics: false.into(), is_stopped: false.into(), tallies: Mutex::default() }
    }

    pub(super) fn tallies(&self) -> MutexGuard<'_, BTreeMap<&'static str, Tally>> {
        self.tallies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the median time of each activity's clients since the last call, in ms.
    pub(super) fn take_latencies(&self) -> Vec<(&'static str, f64)> {
        let mut tallies = self.tallies();
        let medians = tallies.iter_mut().filter_map(|(name, tally)| {
            Some((*name, quantile(&mut std::mem::take(&mut tally.latencies_ms), 0.5)?))
        });
        medians.collect()
    }

    /// Starts clients until the churn is stopped, and waits for the last ones. A client that fails
    /// is replaced.
    pub(super) async fn run(self: Arc<Self>, activity: &'static Activity, scale: Scale) {
        let gap = Duration::from_secs_f64(1.0 / scale.rate(activity.per_year));
        let mut due = Instant::now();
        let mut earliest = due;
        let mut number = 0;
        let mut running = JoinSet::new();
        while !self.is_stopped.load(Ordering::Relaxed) {
            let is_held = activity.name == TOPICS && self.holds_topics.load(Ordering::Relaxed);
            tokio::select! {
                () = sleep_until(due.max(earliest)), if !is_held && running.len() < activity.clients_max => {
                    running.spawn(Arc::clone(&self).run_client(activity, number));
                    number += 1;
                    due += gap;
                    earliest = earliest.max(Instant::now() - BURST) + gap.div_f64(CATCH_UP);
                }
                Some(has_succeeded) = running.join_next() => {
                    if !has_succeeded.unwrap_or(false) {
                        due -= gap;
                    }
                }
                () = sleep(BURST) => {}
            }
        }
        while running.join_next().await.is_some() {}
    }

    async fn run_client(self: Arc<Self>, activity: &'static Activity, number: u64) -> bool {
        let begun = Instant::now();
        let result = timeout(CLIENT_TIMEOUT, (activity.run)(&self.clients, number)).await;
        let result = result.unwrap_or_else(|_| Err(DrillError::failed("the client hangs")));
        {
            let mut tallies = self.tallies();
            let tally = tallies.entry(activity.name).or_default();
            let Err(error) = result else {
                tally.succeeded += 1;
                tally.latencies_ms.push(begun.elapsed().as_secs_f64() * 1e3);
                return true;
            };
            tally.failed += 1;
            tally.last_error = Some(format!("client {number}: {error}"));
        }
        sleep(FAILURE_PAUSE).await;
        false
    }
}
