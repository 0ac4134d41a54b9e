//! [`SearchBudget`]: limits filtered reads (searches).
//!
//! A search reads a lot of data and returns little, so neither the network nor the speed of its
//! client limits it. It competes with producers and consumers for disk and CPU.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use access::quota::{Rate, TokenBucket};
use http_api::{ErrorCode, Problem};
use runtime::budget::{Owner, Turn, Turns};
use tokio::time::{Instant, sleep, timeout};

/// The combined rate, in bytes per second, at which a broker's searches may read logs.
const RATE: Rate = Rate { per_second: 50e6, burst: Duration::from_millis(100) };

/// Maximum number of searches of one user that read at the same time. One more turn remains for
/// other users.
const READS_MAX: usize = 2;

/// How long a search waits for its turn. It is shorter than the timeout of a forwarded request,
/// because hitting that timeout would count as a failure of this broker.
const TURN_TIMEOUT: Duration = Duration::from_secs(2);

/// The limits that all searches of a broker share.
#[derive(Debug)]
pub(crate) struct SearchBudget {
    turns: Turns,
    bytes: Mutex<TokenBucket>,
    created_at: Instant,
}

impl SearchBudget {
    pub(crate) fn new() -> Self {
        Self {
            turns: Turns::new(READS_MAX + 1, READS_MAX),
            bytes: Mutex::new(TokenBucket::new(RATE, Duration::ZERO)),
            created_at: Instant::now(),
        }
    }

    /// Waits until a search may read. It keeps the turn until it has examined the records.
    ///
    /// # Errors
    /// Returns `OVERLOADED` if other searches use the budget for too long.
    pub(crate) async fn wait_for_turn(&self, owner: &Owner) -> Result<Turn, Problem> {
        let waiting = async {
            let turn = self.turns.take(owner).await;
            let pause = self.charge(0);
            if !pause.is_zero() {
                sleep(pause).await;
            }
            turn
        };
        timeout(TURN_TIMEOUT, waiting).await.map_err(|_| {
            let rate = RATE.per_second / 1e6;
            let detail =
                format!("other searches have exhausted this broker's limit of {rate} MB/s; retry later");
            Problem::new(ErrorCode::Overloaded, detail)
        })
    }

    /// Counts bytes that a search has read. Returns the pause before the next read.
    pub(crate) fn charge(&self, bytes: usize) -> Duration {
        let mut bucket = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        bucket.charge(RATE, bytes as f64, self.created_at.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn all_searches_together_read_50_megabytes_per_second() {
        let budget = SearchBudget::new();
        let started = Instant::now();
        let budget = &budget;
        let searches = (0..10).map(|_| async move {
            for _ in 0..10 {
                let _turn = budget.wait_for_turn(&Owner::Cluster).await.unwrap();
                budget.charge(1_000_000);
            }
        });
        join_all(searches).await;
        // The burst and the last reads need no pause.
        let elapsed_ms = started.elapsed().as_millis();
        assert!((1_800..=2_000).contains(&elapsed_ms), "{elapsed_ms} ms for 100 MB");
    }

    #[tokio::test(start_paused = true)]
    async fn a_third_search_of_a_user_waits_for_a_limited_time_and_delays_no_other_user() {
        let budget = SearchBudget::new();
        let first = budget.wait_for_turn(&Owner::Cluster).await.unwrap();
        let _second = budget.wait_for_turn(&Owner::Cluster).await.unwrap();
        assert_eq!(budget.wait_for_turn(&Owner::Cluster).await.unwrap_err().code, ErrorCode::Overloaded);
        assert!(budget.wait_for_turn(&"User:other".parse().unwrap()).await.is_ok());
        drop(first);
        assert!(budget.wait_for_turn(&Owner::Cluster).await.is_ok());
    }
}
