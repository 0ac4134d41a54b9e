//! [`LimitWatch`]: finds the pools that keep refusing requests, as evidence for the diagnosis.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use http_api::evidence::ReachedLimit;
use record_service::ClientActivity;
use runtime::{TaskKind, Tasks, budget::PoolCollector, clock::as_ms, lock::abort_if_poisoned};

const INTERVAL: Duration = Duration::from_secs(4);

/// A pool is reported after this many intervals with refusals, without one in between.
const INTERVALS_MIN: u32 = 2;

/// A client with fewer connections has not filled the pool.
const CONNECTIONS_MIN: usize = 10;

/// The pools that evict entries which their clients create again without an error.
const CACHES: [&str; 1] = ["fetch_sessions"];

const KAFKA_CONNECTIONS: &str = "kafka_connections";

#[derive(Debug, Clone, Default)]
pub(crate) struct LimitWatch(Arc<Mutex<Vec<Run>>>);

#[derive(Debug)]
struct Run {
    pool: &'static str,
    /// The counter of the pool before the run, and now.
    before: u64,
    total: u64,
    intervals: u32,
}

impl LimitWatch {
    pub(crate) fn start(tasks: &Tasks, pools: Arc<PoolCollector>) -> Self {
        let new = |(pool, total)| Run { pool, before: total, total, intervals: 0 };
        let watch = Self(Arc::new(Mutex::new(pools.refusals().into_iter().map(new).collect())));
        let runs = Arc::clone(&watch.0);
        tasks.spawn(TaskKind::Background, "limit-watch", move |stop| async move {
            while stop.or(tokio::time::sleep(INTERVAL)).await.is_some() {
                let refusals = pools.refusals();
                for (run, (pool, total)) in abort_if_poisoned(runs.lock()).iter_mut().zip(refusals) {
                    *run = if total > run.total {
                        Run { total, intervals: run.intervals + 1, ..*run }
                    } else {
                        new((pool, total))
                    };
                }
            }
        });
        watch
    }

    pub(crate) fn reached(&self, activity: &ClientActivity) -> Vec<ReachedLimit> {
        let largest_client = || {
            let clients = activity.open_connections.clients().into_iter();
            clients
                .map(|(client, connections)| (client.client_id, connections.count))
                .max_by_key(|(_, count)| *count)
                .filter(|(_, count)| *count >= CONNECTIONS_MIN)
        };
        let runs = abort_if_poisoned(self.0.lock());
        let lasting = runs.iter().filter(|run| run.intervals >= INTERVALS_MIN && !CACHES.contains(&run.pool));
        lasting
            .map(|run| ReachedLimit {
                pool: run.pool.to_owned(),
                refusals: run.total - run.before,
                for_ms: as_ms(INTERVAL * run.intervals),
                largest_client: (run.pool == KAFKA_CONNECTIONS).then(largest_client).flatten(),
            })
            .collect()
    }
}
