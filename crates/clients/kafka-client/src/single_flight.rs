//! Deduplicates concurrent work: callers that need the same result share one execution.

use std::sync::{Mutex, PoisonError};

use futures_util::{
    FutureExt as _,
    future::{BoxFuture, Shared, WeakShared},
};

/// Work that concurrent callers share. All of them poll it, so a caller that stops polling or is
/// dropped does not block the others. When all callers are dropped, the work is canceled.
#[derive(Debug)]
pub(crate) struct SingleFlight<T>(Mutex<Option<WeakShared<BoxFuture<'static, T>>>>);

impl<T> Default for SingleFlight<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T: Clone> SingleFlight<T> {
    /// Joins the running work, or starts `work` if there is none. The flag is true if it started
    /// `work`.
    pub(crate) fn join(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> (Shared<BoxFuture<'static, T>>, bool) {
        let mut current = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Do not reuse finished work, since its result may predate this call.
        let running = current.as_ref().and_then(WeakShared::upgrade).filter(|work| work.peek().is_none());
        if let Some(work) = running {
            return (work, false);
        }
        let work = work.boxed().shared();
        *current = work.downgrade();
        (work, true)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use futures_util::poll;
    use tokio::sync::oneshot;

    use super::*;

    type WorkResult = Result<u8, oneshot::error::RecvError>;

    /// Work that ends when the sender sends its result.
    fn work() -> (oneshot::Sender<u8>, oneshot::Receiver<u8>) {
        oneshot::channel()
    }

    #[tokio::test]
    async fn concurrent_callers_share_one_execution() {
        let single_flight = SingleFlight::<WorkResult>::default();
        let (done, first_work) = work();
        let (_, second_work) = work();
        let (first, first_started) = single_flight.join(first_work);
        let (second, second_started) = single_flight.join(second_work);
        assert_eq!((first_started, second_started), (true, false));
        done.send(7).unwrap();
        assert_eq!((second.await, first.await), (Ok(7), Ok(7)));
    }

    #[tokio::test]
    async fn a_caller_that_stops_polling_does_not_block_the_others() {
        let single_flight = SingleFlight::<WorkResult>::default();
        let (done, first_work) = work();
        let (mut idle, _) = single_flight.join(first_work);
        assert_eq!(poll!(&mut idle), Poll::Pending);
        let (dropped, _) = single_flight.join(work().1);
        let (waiting, started) = single_flight.join(work().1);
        drop(dropped);
        assert!(!started);
        done.send(7).unwrap();
        assert_eq!(waiting.await, Ok(7), "although the first caller does not poll");
        let (_, started) = single_flight.join(work().1);
        assert!(started, "finished work is not joined, even if a caller has not read its result yet");
        assert_eq!(idle.await, Ok(7));
    }

    #[tokio::test]
    async fn work_is_cancelled_when_all_callers_are_dropped() {
        let single_flight = SingleFlight::<WorkResult>::default();
        let (mut done, abandoned) = work();
        drop(single_flight.join(abandoned));
        done.closed().await;
        let (_, started) = single_flight.join(work().1);
        assert!(started);
    }
}
