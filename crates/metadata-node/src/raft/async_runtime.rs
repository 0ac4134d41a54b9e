//! The runtime of openraft: tokio, with boxed tasks and the clock of the node.
//!
//! openraft reads the time through functions without arguments, and a test or a simulation runs
//! several nodes in one process. So each task of openraft carries the timers of its node, and
//! passes them to the tasks that it starts.

use std::{future::Future, sync::Arc, time::Duration};

use futures_util::{FutureExt as _, future::BoxFuture};
use openraft::{AsyncRuntime, Instant, OptionalSend, impls::TokioRuntime};

use super::timers::{AdaptiveTimers, RaftInstant};

tokio::task_local! {
    static TIMERS: Arc<AdaptiveTimers>;
}

/// Runs `future`, and all tasks that openraft starts in it, with `timers`.
pub(super) fn with_timers<F: Future>(
    timers: Arc<AdaptiveTimers>,
    future: F,
) -> impl Future<Output = F::Output> {
    TIMERS.scope(timers, future)
}

fn inherit_timers<T: 'static>(future: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    match TIMERS.try_with(Arc::clone) {
        Ok(timers) => with_timers(timers, future).boxed(),
        Err(_) => future,
    }
}

impl Instant for RaftInstant {
    /// Methods of `Raft` run in the caller's task, and use the real time for their own timeouts.
    fn now() -> Self {
        TIMERS.try_with(|timers| timers.now()).unwrap_or_else(|_| Self::unslowed())
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.try_shift(|instant| instant.checked_add(duration))
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.try_shift(|instant| instant.checked_sub(duration))
    }
}

/// [`TokioRuntime`] with the clock of the node. Tasks are boxed, so that tokio's code for tasks is
/// compiled once per result type rather than once for each of openraft's tasks.
#[derive(Debug)]
pub(crate) struct RaftRuntime(TokioRuntime);

impl AsyncRuntime for RaftRuntime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = RaftInstant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        TokioRuntime::spawn(inherit_timers(future.boxed()))
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    /// Ends early or late if the factor changes meanwhile. openraft uses this only for pauses.
    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep(RaftInstant::now().real_time_until(deadline))
    }

    fn timeout<R, F>(duration: Duration, future: F) -> Self::Timeout<R, F>
    where
        F: Future<Output = R> + OptionalSend,
    {
        TokioRuntime::timeout(duration, future)
    }

    /// Ends at the earliest time at which the clock can reach `deadline`, because the factor may
    /// fall meanwhile. openraft's timers then read the clock, and wait again if necessary.
    fn timeout_at<R, F>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F>
    where
        F: Future<Output = R> + OptionalSend,
    {
        // Different readings can be zero apart. A timer must not spin on them in a simulation.
        TokioRuntime::timeout((deadline - RaftInstant::now()).max(Duration::from_nanos(1)), future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}
