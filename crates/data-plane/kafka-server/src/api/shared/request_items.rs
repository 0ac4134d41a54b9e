//! Helpers for requests that contain several items, such as topics: bounded concurrency, and a
//! check for duplicates.

use std::{collections::BTreeSet, future::Future};

use common::CollectTree;
use futures_util::{StreamExt, stream};
use kafka_wire::ErrorCode;

use super::Refusal;

/// Maximum number of items per request that are processed concurrently. The controller stores
/// concurrent changes in one step, so a hundred topics do not need a hundred round trips. The limit
/// leaves capacity for other requests.
const CONCURRENCY_MAX: usize = 16;

/// Processes the items of a request concurrently. The results have the same order as the items.
pub(crate) async fn run_concurrently<F: Future>(items: Vec<F>) -> Vec<F::Output> {
    stream::iter(items).buffered(CONCURRENCY_MAX).collect().await
}

/// The concurrency of [`run_in_batches`]. It determines how many changes share a commit.
const BATCH_ITEMS_MAX: usize = 64;

/// Like [`run_concurrently`], for items that only wait for the controller.
pub(crate) async fn run_in_batches<F: Future>(items: Vec<F>) -> Vec<F::Output> {
    stream::iter(items).buffered(BATCH_ITEMS_MAX).collect().await
}

/// Like [`run_in_batches`], for items that return a second step: the wait for their change in
/// this broker's metadata. All changes are sent first, so that they share a few metadata pulls.
pub(crate) async fn run_in_two_steps<F: Future<Output = S>, S: Future>(items: Vec<F>) -> Vec<S::Output> {
    let waits: Vec<S> = run_in_batches(items).await;
    let mut results = Vec::with_capacity(waits.len());
    for wait in waits {
        results.push(wait.await);
    }
    results
}

/// Returns the keys that occur more than once.
pub(crate) fn find_duplicates<K: Ord + Clone>(keys: impl IntoIterator<Item = K>) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    keys.into_iter().filter(|key| !seen.insert(key.clone())).collect_tree()
}

/// Returns Kafka's error for an item that a request contains more than once.
pub(crate) fn duplicate_item() -> Refusal {
    Refusal::new(ErrorCode::INVALID_REQUEST, "the request contains this item more than once")
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::sync::Barrier;

    use super::*;

    #[tokio::test]
    async fn items_run_concurrently_up_to_the_limit() {
        let running = AtomicUsize::new(0);
        let all_running = Barrier::new(CONCURRENCY_MAX);
        let items = (0..CONCURRENCY_MAX * 3).map(|item| {
            let running = &running;
            let all_running = &all_running;
            async move {
                assert!(running.fetch_add(1, Ordering::Relaxed) < CONCURRENCY_MAX);
                // The barrier opens only if this many items run at the same time.
                all_running.wait().await;
                running.fetch_sub(1, Ordering::Relaxed);
                item
            }
        });
        let results = run_concurrently(items.collect()).await;
        assert_eq!(results, (0..CONCURRENCY_MAX * 3).collect::<Vec<_>>());
    }

    #[test]
    fn each_duplicate_is_returned_once() {
        assert_eq!(find_duplicates(["a", "b", "a", "c", "a", "c"]), BTreeSet::from(["a", "c"]));
        assert_eq!(find_duplicates(["a", "b"]), BTreeSet::new());
    }
}
