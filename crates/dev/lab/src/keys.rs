//! The key-value store in simulations: [`KeyStoreWorkload`].

use std::time::Duration;

use drill::keys::workload::{KeyHistory, KeyLoad, KeyWorkload};

use crate::retry::retry;

/// About 20 requests per second. The time of a simulation depends on the number of requests.
const LOAD: KeyLoad = KeyLoad {
    counter_clients: 1,
    register_clients: 3,
    pause: Duration::from_millis(200),
    retry_pause: Duration::from_millis(50),
    ..KeyLoad::DRILL
};

/// A few clients of a counter and of registers. Dropping it stops them.
pub struct KeyStoreWorkload(KeyWorkload);

impl KeyStoreWorkload {
    /// Starts the clients. `servers` contains the base URLs of metadata nodes and brokers, which do
    /// not have to be ready.
    pub fn start(servers: Vec<String>) -> Self {
        Self(KeyWorkload::start(servers, LOAD))
    }

    /// Waits until further requests succeed, then stops the clients and checks their histories.
    ///
    /// # Errors
    /// Returns an error if the clients make no progress for `patience`, or if a guarantee was
    /// violated.
    pub async fn finish(self, patience: Duration) -> Result<(), String> {
        let Self(keys) = self;
        let failed = |problem: &str| format!("key-value store: {problem}");
        let before = keys.count_results();
        let has_resumed = || {
            let now = keys.count_results();
            let has_more = now.0 > before.0 && now.1 > before.1;
            std::future::ready(has_more.then_some(()).ok_or(()))
        };
        retry(patience, has_resumed).await.map_err(|()| failed("the clients make no progress"))?;
        let history = keys.finish().await.map_err(|error| failed(&error.to_string()))?;
        find_violation(&history).map_or(Ok(()), |violation| Err(failed(&violation)))
    }
}

fn find_violation(history: &KeyHistory) -> Option<String> {
    let counter = history.counter;
    let value = history.value;
    if !counter.allows(value) {
        let acknowledged = counter.acknowledged;
        let unknown = counter.unknown;
        return Some(format!(
            "the counter is {value} after {acknowledged} acknowledged and {unknown} unknown additions"
        ));
    }
    if let Some(read) = history.reads.outdated.first() {
        return Some(format!("a plain read of the counter returned {read}"));
    }
    history.registers.describe_violation()
}

#[cfg(test)]
mod tests {
    use drill::keys::history::{CounterHistory, PlainReads, RegisterHistories};

    use super::*;

    #[test]
    fn lost_and_repeated_additions_are_found() {
        let is_valid = |value: i64| {
            let history = KeyHistory {
                counter: CounterHistory { acknowledged: 5, unknown: 0 },
                value,
                reads: PlainReads::default(),
                registers: RegisterHistories::default(),
                longest_pause: Duration::ZERO,
            };
            find_violation(&history).is_none()
        };
        assert_eq!([4, 5, 6].map(is_valid), [false, true, false]);
    }
}
