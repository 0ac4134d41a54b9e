//! [`OnDemand`]: an expensive value that one task computes for all who wait for it.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

/// A value that is computed only on request, and never twice at the same time. A request that gives
/// up does not end the computation.
#[derive(Debug)]
pub struct OnDemand<T> {
    wanted: Notify,
    latest: watch::Sender<Option<Arc<Computed<T>>>>,
}

/// One result of an [`OnDemand`].
#[derive(Debug)]
pub struct Computed<T> {
    pub value: T,
    pub started: Instant,
    pub took: Duration,
}

impl<T> Default for OnDemand<T> {
    fn default() -> Self {
        Self { wanted: Notify::new(), latest: watch::Sender::new(None) }
    }
}

impl<T> OnDemand<T> {
    /// Calls `compute` whenever a value is requested. Never returns.
    pub async fn serve<F: Future<Output = T>>(&self, mut compute: impl FnMut() -> F) {
        loop {
            self.wanted.notified().await;
            let started = Instant::now();
            let value = compute().await;
            self.latest.send_replace(Some(Arc::new(Computed { value, started, took: started.elapsed() })));
        }
    }

    /// Returns the last result, however old.
    pub fn latest(&self) -> Option<Arc<Computed<T>>> {
        self.latest.borrow().clone()
    }

    /// Returns a result whose computation starts after this call, or `None` after `limit`.
    pub async fn fresh(&self, limit: Duration) -> Option<Arc<Computed<T>>> {
        let asked = Instant::now();
        let mut results = self.latest.subscribe();
        self.wanted.notify_one();
        let fresh = results.wait_for(|it| it.as_ref().is_some_and(|it| it.started >= asked));
        tokio::time::timeout(limit, fresh).await.ok()?.ok()?.clone()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_share_the_next_computation() {
        let value = OnDemand::default();
        let mut runs = 0;
        let serve = value.serve(|| {
            runs += 1;
            let run = runs;
            async move {
                sleep(Duration::from_secs(2)).await;
                run
            }
        });
        let request = async |seconds| value.fresh(Duration::from_secs(seconds)).await.map(|it| it.value);
        let requests = async {
            assert_eq!(request(1).await, None);
            assert_eq!(tokio::join!(request(9), request(9)), (Some(2), Some(2)));
        };
        tokio::select! {
            () = serve => unreachable!(),
            () = requests => {}
        }
    }
}
