//! Runs blocking work, such as file access and compression, off the async worker threads.
//!
//! All blocking work starts here or in [`Tasks::spawn_blocking`](crate::Tasks::spawn_blocking), so
//! that a simulation can run it without threads. Work that lasts as long as the process must use
//! the latter, so that it is supervised and stopped at shutdown.

use std::{
    any::Any,
    cell::Cell,
    future::Future,
    marker::PhantomData,
    panic::resume_unwind,
    pin::Pin,
    sync::OnceLock,
    task::{Context, Poll},
};

use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::JoinHandle,
};
use transport::simulation;

use crate::cpu;

thread_local! {
    /// The sum of the weights of this thread's [scopes](BlockingScope).
    static SCOPES: Cell<i64> = const { Cell::new(0) };
}

/// Declares until it is dropped whether this thread may wait for a disk. Simulated disks check
/// that. A scope cannot be held across an `await`.
#[derive(Debug)]
#[must_use = "the scope ends when this is dropped"]
pub struct BlockingScope {
    weight: i64,
    thread: PhantomData<*const ()>,
}

impl BlockingScope {
    #[inline]
    fn enter(weight: i64) -> Self {
        SCOPES.set(SCOPES.get() + weight);
        Self { weight, thread: PhantomData }
    }
}

impl Drop for BlockingScope {
    #[inline]
    fn drop(&mut self) {
        SCOPES.set(SCOPES.get() - self.weight);
    }
}

/// Declares that this code does not run on an async worker. [`run`] does so for its work.
pub fn allow() -> BlockingScope {
    BlockingScope::enter(1)
}

/// Declares that this thread holds a lock that async workers need. This overrides [`allow`].
#[inline]
pub fn forbid() -> BlockingScope {
    BlockingScope::enter(i32::MIN.into())
}

/// Whether this thread may wait for a disk.
pub fn is_allowed() -> bool {
    SCOPES.get() > 0
}

/// Runs `work` on the blocking thread pool.
///
/// The work starts immediately and continues even if the returned future is dropped. While it runs,
/// tokio's paused time does not advance. In a simulation, which is single-threaded, it runs as an
/// ordinary task.
///
/// # Panics
/// Panics outside of a tokio runtime. If `work` panics, the panic is propagated to the returned
/// future.
pub fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> BlockingWork<T> {
    let task = start(Box::new(move || -> AnyResult { Box::new(work()) }));
    BlockingWork { task: Some(task), result: PhantomData }
}

/// Runs `work` on this thread, after handing the thread's other tasks to another one. Unlike with
/// [`run`], the work can borrow data and counts as the time of the calling task.
pub fn in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Runs `work` with a low priority for the CPU, and for disks whose scheduler follows it. Blocks.
///
/// The work must not hold a lock that requests need, and must not start tasks or threads, which
/// would inherit the priority. It gets a new thread, because only root can raise a priority again.
/// That takes some 50 microseconds, so use it for work of a millisecond or more.
///
/// # Panics
/// Propagates a panic of `work`.
pub fn at_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let mut work = Some(work);
    let mut output = None;
    let mut run_once = || output = output.take().or_else(|| work.take().map(|work| work()));
    #[cfg(target_os = "linux")]
    if has_threads() {
        on_nice_thread(&mut run_once);
    }
    // The system may have refused another thread.
    run_once();
    output.expect("the work has run")
}

/// Only Linux has a nice value for each thread.
#[cfg(target_os = "linux")]
#[allow(clippy::disallowed_methods, reason = "the thread ends within this call")]
fn on_nice_thread(work: &mut (dyn FnMut() + Send)) {
    /// A tenth of the weight of other threads, so that a busy machine still makes progress.
    const NICE: i32 = 10;
    std::thread::scope(|scope| {
        let thread =
            std::thread::Builder::new().name("dmq-background".to_owned()).spawn_scoped(scope, || {
                // SAFETY: The call takes only a number. If it fails, the priority stays the same.
                #[expect(unsafe_code, reason = "`nix` has no function for this call")]
                let _ = unsafe { nix::libc::nice(NICE) };
                work();
            });
        if let Ok(Err(panic)) = thread.map(std::thread::ScopedJoinHandle::join) {
            resume_unwind(panic);
        }
    });
}

/// Applies `read` to all items on up to `threads` threads, so that a disk gets several requests at
/// a time. The results have the order of the items. Blocks.
///
/// # Panics
/// Panics if `read` panics.
#[allow(clippy::disallowed_methods, reason = "the threads end within this call")]
pub fn map_in_parallel<T: Sync, R: Send + Sync>(
    items: &[T],
    threads: usize,
    read: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let slots: Vec<_> = items.iter().map(|item| (item, OnceLock::new())).collect();
    let read = &read;
    if has_threads() && threads > 1 {
        std::thread::scope(|scope| {
            for part in slots.chunks(slots.len().div_ceil(threads).max(1)) {
                // If the system refuses the thread, its part is read below.
                let _ = std::thread::Builder::new().spawn_scoped(scope, move || {
                    for (item, result) in part {
                        result.get_or_init(|| read(item));
                    }
                });
            }
        });
    }
    slots.into_iter().map(|(item, result)| result.into_inner().unwrap_or_else(|| read(item))).collect()
}

/// Erases the result type, so that tokio's task code is compiled only once.
type AnyResult = Box<dyn Any + Send>;

#[expect(clippy::disallowed_methods, reason = "the owner of the task is the returned future")]
fn start(work: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
    let work = cpu::charged(work);
    let work = move || {
        let _scope = allow();
        work()
    };
    if has_threads() { tokio::task::spawn_blocking(work) } else { tokio::task::spawn(async move { work() }) }
}

/// Whether blocking work runs on threads. In a simulation, it runs in tasks and must not wait for
/// other work.
pub fn has_threads() -> bool {
    !simulation::is_active()
}

/// Pauses blocking work. This blocks its thread, and yields only in a simulation.
pub async fn pause(time: std::time::Duration) {
    if has_threads() { std::thread::sleep(time) } else { tokio::time::sleep(time).await }
}

/// Waits for the result of blocking work.
///
/// Process shutdown cancels work that has not started. This future then never completes, and the
/// runtime drops it together with its task.
#[derive(Debug)]
#[must_use = "errors in the result would be lost"]
pub struct BlockingWork<T> {
    task: Option<JoinHandle<AnyResult>>,
    result: PhantomData<fn() -> T>,
}

impl<T: 'static> Future for BlockingWork<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        poll_task(&mut self.task, context).map(|result| *result.downcast::<T>().expect("`run` boxed a `T`"))
    }
}

fn poll_task(task: &mut Option<JoinHandle<AnyResult>>, context: &mut Context<'_>) -> Poll<AnyResult> {
    let Some(handle) = task else { return Poll::Pending };
    let Poll::Ready(result) = Pin::new(handle).poll(context) else { return Poll::Pending };
    *task = None;
    match result {
        Ok(output) => Poll::Ready(output),
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        Err(_) => Poll::Pending,
    }
}

#[cfg(test)]
mod tests {
    use std::{thread, time::Duration};

    use futures_util::FutureExt as _;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn paused_time_waits_for_blocking_work() {
        let work = run(|| thread::sleep(Duration::from_millis(10)));
        timeout(Duration::from_millis(1), work).await.expect("the simulated time has not advanced");
    }

    #[tokio::test]
    async fn a_panic_continues_in_the_caller() {
        let work = run(|| -> u8 { panic!("disk on fire") });
        let panic = std::panic::AssertUnwindSafe(work).catch_unwind().await.unwrap_err();
        assert_eq!(crate::tasks::panic_message(panic.as_ref()), "disk on fire");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_low_priority_applies_only_to_the_work() {
        let nice = || -> i32 {
            let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
            stat.rsplit(") ").next().unwrap().split(' ').nth(16).unwrap().parse().unwrap()
        };
        let before = nice();
        assert_eq!((at_low_priority(nice), nice()), ((before + 10).min(19), before));
    }

    #[test]
    fn cancelled_work_never_completes() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let handle = runtime.handle().clone();
        runtime.shutdown_background();
        let _context = handle.enter();
        let mut work = run(|| ());
        assert_eq!((&mut work).now_or_never(), None);
        assert_eq!((&mut work).now_or_never(), None, "polling it again does not panic");
    }

    #[test]
    fn parallel_reads_overlap_and_keep_their_order() {
        let all_threads = std::sync::Barrier::new(3);
        let double = |number: &u8| {
            all_threads.wait();
            number * 2
        };
        assert_eq!(map_in_parallel(&[1, 2, 3, 4, 5, 6], 3, double), [2, 4, 6, 8, 10, 12]);
        assert!(map_in_parallel(&[], 3, double).is_empty());
    }
}
