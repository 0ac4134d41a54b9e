//! [`Observers`]: one observer for each login.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use common::pool::{Owner, PoolUsage, Shares};
use http_api::{ErrorCode, Problem};
use runtime::{TaskKind, Tasks, connections::current_client, memory::MemoryShare};

use super::{Observer, broker_reading::BrokerReadings, collector::Collector, group_watch};
use crate::{login::Login, upstream::Upstream};

/// The memory of an observer, without the metadata, groups and trends that it charges separately.
const OBSERVER_BYTES: usize = 1 << 20;

/// The observers of all logins.
#[derive(Debug)]
pub(crate) struct Observers {
    upstream: Upstream,
    tasks: Tasks,
    shared_readings: BrokerReadings,
    running: Arc<Mutex<RunningObservers>>,
    refusals: AtomicU64,
}

/// The observer of each login, with the client that has started it.
type RunningObservers = BTreeMap<Login, (Owner, Arc<Observer>)>;

/// Returns the least recently used login without an open page. If there is none, returns one of the
/// client with the most logins, unless `owner` would then have more.
fn find_evictable(running: &RunningObservers, owner: &Owner) -> Option<Login> {
    let mut counts = Shares::default();
    for (holder, _) in running.values() {
        counts.charge(holder, 1);
    }
    let largest = counts.largest().filter(|(_, count)| *count > counts.held(owner) + 1).map(|(it, _)| it);
    let evictable = running.iter().filter(|(login, (holder, observer))| {
        !login.is_anonymous() && (!observer.is_watched() || largest == Some(holder))
    });
    evictable.min_by_key(|(_, (_, it))| (it.is_watched(), it.used_at())).map(|(login, _)| login.clone())
}

impl Observers {
    pub(crate) fn new(upstream: Upstream, tasks: Tasks) -> Self {
        let shared_readings = BrokerReadings::new(tasks.clone());
        Self { upstream, tasks, shared_readings, running: Arc::default(), refusals: AtomicU64::new(0) }
    }

    /// Returns the observer of a login. Starts it if necessary. At the limit, evicts another one.
    ///
    /// # Errors
    /// Returns `OVERLOADED` if too many users have an open page.
    pub(crate) fn of(&self, login: &Login) -> Result<Arc<Observer>, Problem> {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, observer)) = running.get(login) {
            observer.use_now();
            return Ok(Arc::clone(observer));
        }
        let (owner, _) = current_client();
        let observers_max = MemoryShare::ConsoleLogins.count(OBSERVER_BYTES);
        if running.len() >= observers_max {
            let (_, ended) = find_evictable(&running, &owner)
                .and_then(|login| running.remove(&login))
                .ok_or_else(|| {
                    self.refusals.fetch_add(1, Ordering::Relaxed);
                    let detail = format!("the console already has the maximum of {observers_max} users");
                    Problem::new(ErrorCode::Overloaded, detail)
                })?;
            self.refusals.fetch_add(ended.is_watched().into(), Ordering::Relaxed);
            ended.end();
        }
        let upstream = self.upstream.charged_to(owner.clone());
        let observer = Arc::new(Observer::new(upstream.memory().clone()));
        running.insert(login.clone(), (owner, Arc::clone(&observer)));
        drop(running);
        self.start(upstream, login.clone(), Arc::clone(&observer));
        Ok(observer)
    }

    /// Returns the usage of the pool. The eviction of an open page counts as a refusal.
    pub(crate) fn usage(&self) -> PoolUsage {
        let mut shares = Shares::default();
        for (owner, _) in self.running.lock().unwrap_or_else(PoisonError::into_inner).values() {
            shares.charge(owner, OBSERVER_BYTES);
        }
        PoolUsage {
            refusals: self.refusals.load(Ordering::Relaxed),
            ..shares.usage(MemoryShare::ConsoleLogins.bytes())
        }
    }

    /// Stops the observer of a user who has logged out.
    pub(crate) fn end(&self, login: &Login) {
        let ended = self.running.lock().unwrap_or_else(PoisonError::into_inner).remove(login);
        if let Some((_, observer)) = ended {
            observer.end();
        }
    }

    fn start(&self, upstream: Upstream, login: Login, observer: Arc<Observer>) {
        let running = Arc::clone(&self.running);
        let collector =
            Collector::new(upstream.clone(), login.clone(), self.shared_readings.clone(), self.tasks.clone());
        self.tasks.spawn(TaskKind::Background, "console.observe", move |_| async move {
            tokio::select! {
                () = observer.run(collector, &login) => {}
                () = group_watch::watch(&observer, &upstream, &login) => {}
            }
            let mut running = running.lock().unwrap_or_else(PoisonError::into_inner);
            // After a logout and a new login, the user has a different observer.
            if running.get(&login).is_some_and(|(_, other)| Arc::ptr_eq(other, &observer)) {
                running.remove(&login);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_new_user_replaces_one_without_an_open_page() {
        let observers = Observers::new(Upstream::new(Vec::new(), None), Tasks::new());
        let observers_max = MemoryShare::ConsoleLogins.count(OBSERVER_BYTES);
        let login = |number: usize| Login::basic(&number.to_string(), "pencil").unwrap();
        let first = observers.of(&login(0)).unwrap();
        let pages: Vec<_> =
            (0..observers_max).map(|number| observers.of(&login(number)).unwrap().subscribe()).collect();
        let refused = observers.of(&login(observers_max)).unwrap_err();
        assert_eq!(refused.code, ErrorCode::Overloaded);
        let other = "User:other".parse().unwrap();
        assert!(
            find_evictable(&observers.running.lock().unwrap(), &other).is_some(),
            "another client gets room"
        );
        drop(pages);
        for number in observers_max..3 * observers_max {
            assert!(observers.of(&login(number)).is_ok(), "{number}");
        }
        assert!(!Arc::ptr_eq(&first, &observers.of(&login(0)).unwrap()), "it has ended");
        assert_eq!(observers.running.lock().unwrap().len(), observers_max);
    }
}
