//! Time limits and delays of the writer, in simulated time.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::{TestDatabase, created, rows};
use crate::store::memory::MemoryFault;

const OUTAGES: [MemoryFault; 4] =
    [MemoryFault::Disconnected, MemoryFault::Hung, MemoryFault::ReadOnly, MemoryFault::StandbyAway];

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
async fn writer_continues_soon_after_a_long_outage() {
    for fault in OUTAGES.into_iter().chain([MemoryFault::Full]) {
        let database = TestDatabase::memory();
        let memory = database.memory.as_ref().unwrap();
        let running = database.open().await;
        memory.set_fault(Some(fault));
        let end = Instant::now() + Duration::from_secs(3600);
        let repaired = async {
            tokio::time::sleep_until(end).await;
            assert!(!running.store.is_working(), "{fault:?}");
            memory.set_fault(None);
        };
        let appended = async { running.store.append(rows(1, 1..=1)).await.map(|()| Instant::now()) };
        let (appended, ()) = tokio::join!(appended, repaired);
        assert!((end..=end + Duration::from_secs(1)).contains(&appended.unwrap()), "{fault:?}");
        assert!(running.store.is_working());
        running.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_store_notices_an_outage_and_its_end() {
    let database = TestDatabase::memory();
    let memory = database.memory.as_ref().unwrap();
    let running = database.open().await;
    for fault in OUTAGES {
        memory.set_fault(Some(fault));
        sleep(Duration::from_millis(3100)).await;
        assert!(!running.store.is_working(), "{fault:?}");
        memory.set_fault(None);
        sleep(Duration::from_secs(2)).await;
        assert!(running.store.is_working(), "{fault:?}");
    }
    running.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_steadily_slow_database_keeps_working() {
    let database = TestDatabase::memory();
    let running = database.open().await;
    database.memory.as_ref().unwrap().set_commit_time(Duration::from_secs(3));
    running.store.append(rows(1, 1..=1)).await.unwrap();
    assert!(tokio::time::timeout(Duration::from_secs(60), running.store.stopped_working()).await.is_err());
    running.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_visible_commit_that_a_failover_loses_is_repeated() {
    let database = TestDatabase::memory();
    let memory = database.memory.as_ref().unwrap();
    let running = database.open().await;
    memory.set_fault(Some(MemoryFault::StandbyAway));
    let failover = async {
        sleep(Duration::from_secs(30)).await;
        assert_eq!(running.store.log(1, 9).await.unwrap().len(), 3, "the entries are visible");
        memory.fail_over();
    };
    let (appended, ()) = tokio::join!(running.store.append(rows(1, 1..=3)), failover);
    appended.unwrap();
    assert_eq!(running.store.log(1, 9).await.unwrap().len(), 3);
    running.close().await;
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
    assert_eq!(running.reconnects(), 1);
    running.store.append(rows(1, 4..=4)).await.unwrap();
    running.close().await;
}
