//! Decides when each broker lists its groups, and passes the lists to the [`Observer`].

use std::{
    future::pending,
    mem,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep};

use super::{
    Observer,
    groups::{BrokerGroups, GroupLists, read},
};
use crate::{login::Login, upstream::Upstream};

/// The minimum interval between group listings.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The interval as a multiple of the request duration. A listing is expensive because brokers query
/// the leaders of all partitions.
const PAUSE_FACTOR: u32 = 20;

/// The maximum interval between group listings.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The interval while no page is open. These listings keep the lag history continuous.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);

/// Lists the groups periodically until the observer ends.
pub(super) async fn watch(observer: &Observer, upstream: &Upstream, login: &Login) {
    let lists = Mutex::new(GroupLists::default());
    let lock = || lists.lock().unwrap_or_else(PoisonError::into_inner);
    let mut changes = observer.coordinators();
    loop {
        let coordinators = changes.borrow_and_update().clone();
        lock().set_coordinators(coordinators.clone());
        observer.set_groups(lock().merge());
        let brokers = coordinators.online.iter().map(|(id, url)| {
            watch_broker(observer, upstream, login, url, move |listed| {
                lock().set(*id, listed);
                observer.set_groups(lock().merge());
            })
        });
        tokio::select! {
            _ = join(join_all(brokers), pending::<()>()) => {}
            Ok(()) = changes.changed() => {}
        }
    }
}

/// Passes each listing of one broker to `publish`. Never returns.
async fn watch_broker(
    observer: &Observer,
    upstream: &Upstream,
    login: &Login,
    url: &str,
    publish: impl Fn(Result<BrokerGroups, String>),
) {
    let mut last_duration = Duration::ZERO;
    loop {
        let started = Instant::now();
        let listed = read(upstream, login, url).await;
        // Before a refusal, the broker has only waited for its coordinators.
        let is_refused = listed.as_ref().is_err_and(|error| error.code().is_some());
        let duration = if is_refused { Duration::ZERO } else { started.elapsed() };
        publish(listed.map_err(|error| error.to_string()));
        // A single slow listing does not show that listings are expensive: the broker may have
        // waited for a leader that hangs.
        let cost = mem::replace(&mut last_duration, duration).min(duration);
        sleep(cost.saturating_mul(PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        observer.wait_for_use(IDLE_INTERVAL).await;
    }
}
