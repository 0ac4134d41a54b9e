//! Measures the task of a connection, and lets it wait for the turns of its user.

use std::{
    cell::RefCell,
    future::{Future, poll_fn, ready},
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use common::pool::{Class, Owner};
use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::time::Instant;

use super::{scheduler::CpuScheduler, share::CpuShare};

/// The waits that one turn ends. A Kafka connection can wait in its reader and in its writer.
const PASSES_PER_TURN: usize = 2;

/// The time that a byte of records exempts from pacing. It equals 20 MB/s for each thread, which
/// any client that batches its records exceeds.
const CREDIT_PER_BYTE: Duration = Duration::from_nanos(50);

/// Keeps a connection from saving its credit for other requests.
const CREDIT_MAX: Duration = Duration::from_millis(10);

/// The time for the requests of a login, without the hash of a password.
const LOGIN_CREDIT: Duration = Duration::from_millis(2);

tokio::task_local! {
    static METER: RefCell<Meter>;
}

struct Meter {
    scheduler: Arc<CpuScheduler>,
    /// `None` for nodes.
    share: Option<Arc<CpuShare>>,
    is_identified: bool,
    has_new_share: bool,
    charged_until: Instant,
    /// The remaining time that is exempt from pacing.
    credit: Duration,
    /// The futures of this task that wait for a turn.
    waiting: Vec<Waker>,
    /// The number of waits that end in this poll.
    passes: usize,
}

impl Meter {
    fn charge(&mut self) {
        let Some(share) = &self.share else { return };
        let now = Instant::now();
        let spent = now - std::mem::replace(&mut self.charged_until, now);
        let exempt = spent.min(self.credit);
        self.credit -= exempt;
        share.charge(spent, exempt, now);
        self.scheduler.adjust_if_due(now);
    }

    fn begin_poll(&mut self, has_turn: bool, task: &Waker) {
        self.charged_until = Instant::now();
        self.passes = if has_turn { PASSES_PER_TURN } else { 0 };
        if has_turn {
            self.waiting.drain(..).filter(|it| !it.will_wake(task)).for_each(Waker::wake);
        }
    }

    /// Joins the queue of the user. The task is woken when the returned future is ready.
    fn queue(&self, context: &mut Context<'_>) -> BoxFuture<'static, ()> {
        if let Some(share) = &self.share {
            let mut turn = Arc::clone(share).wait_for_turn(self.credit.is_zero()).boxed();
            if turn.poll_unpin(context).is_pending() {
                return turn;
            }
        }
        context.waker().wake_by_ref();
        ready(()).boxed()
    }
}

/// Returns `None` outside of a connection's task.
fn with_meter<T>(change: impl FnOnce(&mut Meter) -> T) -> Option<T> {
    METER.try_with(|meter| change(&mut meter.borrow_mut())).ok()
}

/// Runs the future that serves a connection, and charges its time to the user of [`charge_to`].
/// Until the first request, `network` is charged.
///
/// The task itself waits in the queue of the user. A future inside it might not be polled when its
/// turn comes, and would then stop the user's other connections.
pub(crate) async fn metered(
    scheduler: Option<Arc<CpuScheduler>>,
    network: Owner,
    mut serving: impl Future<Output = ()> + Unpin,
) {
    let Some(scheduler) = scheduler else { return serving.await };
    let meter = Meter {
        // A handshake cannot be paced, but the limit of paced users depends on all such work.
        share: scheduler.share_of(&network, Class::Administrator),
        scheduler,
        is_identified: false,
        has_new_share: false,
        charged_until: Instant::now(),
        credit: Duration::ZERO,
        waiting: Vec::new(),
        passes: 0,
    };
    let mut turn: Option<BoxFuture<'static, ()>> = None;
    let run = poll_fn(move |context| {
        let has_turn = turn.take_if(|turn| turn.poll_unpin(context).is_ready()).is_some();
        with_meter(|meter| meter.begin_poll(has_turn, context.waker()));
        let polled = serving.poll_unpin(context);
        with_meter(|meter| {
            meter.charge();
            // The wait may have been for the previous user of a connection from another broker.
            if (std::mem::take(&mut meter.has_new_share) || turn.is_none()) && !meter.waiting.is_empty() {
                turn = Some(meter.queue(context));
            }
        });
        polled
    });
    METER.scope(RefCell::new(meter), run).await;
}

/// Charges the work of this task's connection to a client, beginning with the current poll.
pub fn charge_to(owner: &Owner, class: Class) {
    with_meter(|meter| {
        meter.is_identified = true;
        if !meter.share.as_ref().is_some_and(|share| share.is_of(owner, class)) {
            meter.share = meter.scheduler.share_of(owner, class);
            meter.has_new_share = true;
        }
    });
}

/// Whether [`charge_to`] was called since the previous call of this function.
pub fn take_identified() -> bool {
    with_meter(|meter| std::mem::take(&mut meter.is_identified)).unwrap_or(true)
}

/// Exempts the time for `bytes` of records from pacing. Byte rate quotas limit such traffic.
pub fn credit_records(bytes: usize) {
    let credit = CREDIT_PER_BYTE * u32::try_from(bytes).unwrap_or(u32::MAX);
    with_meter(|meter| meter.credit = (meter.credit + credit).min(CREDIT_MAX));
}

/// Exempts a login from pacing, so that it does not wait behind the guests at its address.
pub fn credit_login() {
    with_meter(|meter| meter.credit = LOGIN_CREDIT);
}

/// Ends the exemption from pacing, which would otherwise admit a request of any cost.
pub fn forfeit_credit() {
    with_meter(|meter| meter.credit = Duration::ZERO);
}

/// Waits until the client of this task's connection may compute. Call it before each step of work
/// that a client can repeat, while holding nothing that other users wait for. Cancel safe.
pub async fn take_turn() {
    poll_fn(poll_turn).await;
}

/// Like [`take_turn`], for hand-written futures.
pub fn poll_turn(context: &mut Context<'_>) -> Poll<()> {
    let must_wait = with_meter(|meter| {
        if meter.passes > 0 {
            meter.passes -= 1;
            return false;
        }
        meter.charge();
        let now = meter.charged_until;
        let is_paced = meter.credit.is_zero();
        let must_wait = meter.share.as_ref().is_some_and(|share| share.must_wait(is_paced, now));
        if must_wait && !meter.waiting.iter().any(|it| it.will_wake(context.waker())) {
            meter.waiting.push(context.waker().clone());
        }
        must_wait
    });
    if must_wait == Some(true) { Poll::Pending } else { Poll::Ready(()) }
}

/// Wraps work for another thread, so that its time is charged to the client of this task.
pub(crate) fn charged<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let payer = with_meter(|meter| Some((meter.share.clone()?, meter.credit))).flatten();
    move || {
        let Some((share, credit)) = payer else { return work() };
        let started = Instant::now();
        let output = work();
        let now = Instant::now();
        share.charge(now - started, credit, now);
        output
    }
}
