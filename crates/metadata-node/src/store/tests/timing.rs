//! Time limits and delays of the writer, in simulated time.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::{TestDatabase, created, rows};
use crate::store::{StoreError, memory::MemoryFault};

/// Returns the error of an append, and the time until then.
async fn failed_append(fault: MemoryFault) -> (StoreError, Duration) {
    let database = TestDatabase::memory();
    let running = database.open().await;
    database.memory.as_ref().unwrap().set_fault(Some(fault));
    let start = Instant::now();
    let error = running.store.append(rows(1, 1..=1)).await.unwrap_err();
    let elapsed = start.elapsed();
    running.ended().await;
    (error, elapsed)
}

#[tokio::test(start_paused = true)]
async fn projection_is_written_after_its_delay() {
    let database = TestDatabase::memory();
    let running = database.open().await;
    running.store.project(vec![created(1, 1)]).await.unwrap();
    let delay = database.config().projection_delay;
    sleep(delay - Duration::from_millis(1)).await;
    assert_eq!(running.store.gauges().projected_index(), 0);
    sleep(Duration::from_millis(2)).await;
    assert_eq!(running.store.gauges().projected_index(), 1);
    running.close().await;
}

#[tokio::test(start_paused = true)]
async fn operations_during_a_commit_share_the_next_one() {
    let commit_time = Duration::from_millis(10);
    let database = TestDatabase::memory();
    let running = database.open().await;
    database.memory.as_ref().unwrap().set_commit_time(commit_time);
    let start = Instant::now();
    let first = running.store.append(rows(1, 1..=1));
    let others = async {
        sleep(commit_time / 2).await;
        join_all((2..=100).map(|index| running.store.append(rows(1, index..=index)))).await
    };
    let (first, others) = tokio::join!(first, others);
    first.unwrap();
    others.into_iter().collect::<Result<Vec<_>, _>>().unwrap();
    assert!(start.elapsed() < 3 * commit_time, "{:?}", start.elapsed());
    running.close().await;
}

#[tokio::test(start_paused = true)]
async fn writer_continues_soon_after_a_full_disk_has_space() {
    let database = TestDatabase::memory();
    let memory = database.memory.as_ref().unwrap();
    let running = database.open().await;
    memory.set_fault(Some(MemoryFault::Full));
    let start = Instant::now();
    let hour = Duration::from_secs(3600);
    let cleaned_up = async {
        sleep(hour).await;
        assert!(running.store.is_full());
        memory.set_fault(None);
    };
    let (appended, ()) = tokio::join!(running.store.append(rows(1, 1..=1)), cleaned_up);
    appended.unwrap();
    assert!(start.elapsed() <= hour + Duration::from_secs(1), "{:?}", start.elapsed());
    assert!(!running.store.is_full());
    running.close().await;
}

#[tokio::test(start_paused = true)]
async fn writer_reconnects_until_its_time_limit() {
    let database = TestDatabase::memory();
    let memory = database.memory.as_ref().unwrap();
    let running = database.open().await;
    memory.set_fault(Some(MemoryFault::Disconnected));
    let limit = database.config().reconnect_timeout;
    let restored = async {
        sleep(limit / 2).await;
        memory.set_fault(None);
    };
    let (appended, ()) = tokio::join!(running.store.append(rows(1, 1..=1)), restored);
    appended.unwrap();
    assert_eq!(running.store.gauges().reconnects(), 1);
    running.close().await;

    let (error, elapsed) = failed_append(MemoryFault::Disconnected).await;
    assert!(matches!(error, StoreError::Lost { .. }), "{error}");
    assert!(elapsed > limit / 2 && elapsed <= limit, "{elapsed:?}");
}

#[tokio::test(start_paused = true)]
async fn an_append_succeeds_if_the_response_to_its_commit_is_lost() {
    let database = TestDatabase::memory();
    let memory = database.memory.as_ref().unwrap();
    let running = database.open().await;
    memory.set_commit_time(Duration::from_millis(100));
    let interrupted = async {
        sleep(Duration::from_millis(75)).await;
        memory.set_fault(Some(MemoryFault::Disconnected));
        sleep(Duration::from_millis(100)).await;
        memory.set_fault(None);
    };
    let (appended, ()) = tokio::join!(running.store.append(rows(1, 1..=3)), interrupted);
    appended.unwrap();
    assert_eq!(running.store.gauges().reconnects(), 1);
    running.store.append(rows(1, 4..=4)).await.unwrap();
    running.close().await;
}

#[tokio::test(start_paused = true)]
async fn store_fails_if_commits_never_return() {
    let config = TestDatabase::memory().config();
    let (error, elapsed) = failed_append(MemoryFault::Hung).await;
    assert!(matches!(error, StoreError::Lost { .. }), "{error}");
    let limit = config.commit_timeout + config.reconnect_timeout;
    assert!(elapsed > limit && elapsed < limit + 2 * config.commit_timeout, "{elapsed:?}");
}
