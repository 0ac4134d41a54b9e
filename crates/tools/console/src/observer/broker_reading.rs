//! The metrics of the brokers, and whether they respond.
//!
//! Each broker has its own requests and its own interval, so a slow one does not delay the others.
//! All users who may see the responses share them, so additional users do not cause more requests.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use axum::http::StatusCode;
use common::{BrokerId, BrokerStatus};
use futures_util::future::{join, join_all};
use http_api::{ClusterImage, routes};
use runtime::{TaskKind, Tasks};
use tokio::{
    sync::{Semaphore, watch},
    time::{Instant, timeout},
};

use super::{counters::BrokerCounters, series::STEP_MS};
use crate::{login::Login, upstream::Upstream};

/// Number of brokers that are queried concurrently.
const CONCURRENT_BROKERS: usize = 32;

/// The interval between requests, as a multiple of the response time. This limits the cost to a
/// loaded broker to about one percent of a CPU.
const PAUSE_FACTOR: u32 = 100;

/// The minimum interval between requests to a broker.
pub(super) const INTERVAL_MIN: Duration = Duration::from_millis(STEP_MS);

/// The maximum interval between requests to a broker. Throughput is averaged over this interval.
const INTERVAL_MAX: Duration = Duration::from_secs(10);

/// A broker with its base URL.
pub(super) type BrokerUrl = (BrokerId, String);

/// Returns the ONLINE brokers with their base URLs.
pub(super) fn online_brokers(image: &ClusterImage) -> Vec<BrokerUrl> {
    let online = image.brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
    online.map(|broker| (broker.broker_id, broker.url())).collect()
}

/// The state of a broker.
#[derive(Debug)]
pub(super) struct BrokerResponse {
    /// When the requests were sent.
    pub(super) read_at: Instant,
    pub(super) responds: bool,
    pub(super) counters: Result<Arc<BrokerCounters>, NoCounters>,
    duration: Duration,
}

/// Why a response has no metrics.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NoCounters {
    NotRequested,
    /// The broker refused this user. Others may have the permission.
    Refused(Login, StatusCode),
    Failed,
}

impl BrokerResponse {
    /// The time until the next request.
    pub(super) fn interval(&self) -> Duration {
        self.duration.saturating_mul(PAUSE_FACTOR).clamp(INTERVAL_MIN, INTERVAL_MAX)
    }

    fn applies_to(&self, login: &Login) -> bool {
        !matches!(&self.counters, Err(NoCounters::Refused(refused, _)) if refused != login)
    }
}

/// The requests to one broker.
#[derive(Debug, Default)]
struct BrokerSlot {
    last: Option<Arc<BrokerResponse>>,
    is_reading: bool,
}

/// The user on whose behalf brokers are read.
#[derive(Debug, Clone)]
pub(super) struct Reader {
    pub(super) upstream: Upstream,
    pub(super) login: Login,
    /// Whether the user may see the metrics.
    pub(super) has_metrics: bool,
}

/// The most recent response of each broker. Clones share them.
#[derive(Debug, Clone)]
pub(super) struct BrokerReadings {
    slots: Arc<Mutex<BTreeMap<BrokerUrl, watch::Sender<BrokerSlot>>>>,
    permits: Arc<Semaphore>,
    tasks: Tasks,
}

impl BrokerReadings {
    pub(super) fn new(tasks: Tasks) -> Self {
        Self { slots: Arc::default(), permits: Arc::new(Semaphore::new(CONCURRENT_BROKERS)), tasks }
    }

    /// Starts the requests that are due, and waits up to `patience` for those. Returns the latest
    /// response of each broker that has one. Brokers for which `is_hurried` holds are read at the
    /// minimum interval while they respond.
    pub(super) async fn get(
        &self,
        reader: &Reader,
        brokers: &[BrokerUrl],
        is_hurried: impl Fn(BrokerId) -> bool,
        patience: Duration,
    ) -> BTreeMap<BrokerId, Arc<BrokerResponse>> {
        let slots = self.slots_of(brokers);
        let mut started = Vec::new();
        for ((id, url), slot) in brokers.iter().zip(&slots) {
            let is_current = |last: &Arc<BrokerResponse>| {
                let is_hurried = is_hurried(*id) && last.counters.is_ok();
                let interval = if is_hurried { INTERVAL_MIN } else { last.interval() };
                last.applies_to(&reader.login) && last.read_at.elapsed() < interval
            };
            let is_due = slot.send_if_modified(|slot| {
                let is_due = !slot.is_reading && !slot.last.as_ref().is_some_and(is_current);
                slot.is_reading |= is_due;
                is_due
            });
            if is_due {
                started.push(slot.subscribe());
                self.start(reader.clone(), url.clone(), slot.clone());
            }
        }
        if !patience.is_zero() {
            let ends =
                started.iter_mut().map(|slot| async { slot.wait_for(|it| !it.is_reading).await.is_ok() });
            // A later call returns the responses that take longer.
            let _ = timeout(patience, join_all(ends)).await;
        }
        let last = |slot: &watch::Sender<BrokerSlot>| slot.borrow().last.clone();
        let responses = brokers.iter().zip(&slots).filter_map(|((id, _), slot)| Some((*id, last(slot)?)));
        responses.filter(|(_, response)| response.applies_to(&reader.login)).collect()
    }

    /// Returns the slots of these brokers, and forgets all others.
    fn slots_of(&self, brokers: &[BrokerUrl]) -> Vec<watch::Sender<BrokerSlot>> {
        let mut all = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let slots: Vec<_> = brokers.iter().map(|broker| all.remove(broker).unwrap_or_default()).collect();
        *all = brokers.iter().cloned().zip(slots.iter().cloned()).collect();
        slots
    }

    fn start(&self, reader: Reader, url: String, slot: watch::Sender<BrokerSlot>) {
        let permits = Arc::clone(&self.permits);
        self.tasks.spawn(TaskKind::Background, "console.read_broker", move |_| async move {
            let _permit = permits.acquire().await;
            let last = Some(Arc::new(reader.read(&url).await));
            slot.send_replace(BrokerSlot { last, is_reading: false });
        });
    }
}

impl Reader {
    async fn read(&self, url: &str) -> BrokerResponse {
        let read_at = Instant::now();
        let counters = async { (self.read_counters(url).await, read_at.elapsed()) };
        let readiness = self.upstream.fetch(&self.login, url, routes::READYZ.path);
        let (readiness, (counters, duration)) = join(readiness, counters).await;
        if readiness.is_err() {
            self.upstream.avoid_broker(url);
        }
        BrokerResponse { read_at, responds: readiness.is_ok(), counters, duration }
    }

    async fn read_counters(&self, url: &str) -> Result<Arc<BrokerCounters>, NoCounters> {
        if !self.has_metrics {
            return Err(NoCounters::NotRequested);
        }
        // Otherwise the broker measures the lag of groups, and waits for each leader that hangs.
        let path = format!("{}?local=true", routes::METRICS.path);
        let response = self.upstream.fetch(&self.login, url, &path).await;
        let response = response.map_err(|_| NoCounters::Failed)?;
        match response.status {
            StatusCode::OK => Ok(Arc::new(BrokerCounters::parse(&String::from_utf8_lossy(&response.body)))),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                Err(NoCounters::Refused(self.login.clone(), response.status))
            }
            _ => Err(NoCounters::Failed),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::READ_TIMEOUT;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use axum::{Router, extract::Request};
    use http_server::{HttpLimits, KnownHosts};

    use super::*;

    fn login(user: &str) -> Login {
        Login::basic(user, "pencil").unwrap()
    }

    fn response(duration: Duration, counters: NoCounters) -> BrokerResponse {
        BrokerResponse { read_at: Instant::now(), responds: false, counters: Err(counters), duration }
    }

    #[test]
    fn a_broker_without_a_response_is_slow() {
        assert_eq!(response(READ_TIMEOUT, NoCounters::Failed).interval(), INTERVAL_MAX);
        assert_eq!(response(Duration::from_millis(5), NoCounters::Failed).interval(), INTERVAL_MIN);
    }

    #[test]
    fn a_refusal_applies_only_to_its_user() {
        let refusal = response(Duration::ZERO, NoCounters::Refused(login("bob"), StatusCode::FORBIDDEN));
        assert!(refusal.applies_to(&login("bob")) && !refusal.applies_to(&login("alice")));
    }

    #[tokio::test]
    async fn a_user_without_the_permission_sends_only_public_requests() {
        let tasks = Tasks::new();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&requests);
        let respond = move |request: Request| {
            received.lock().unwrap().push(request.uri().to_string());
            async { r#"{"ready":true}"# }
        };
        let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().fallback(respond);
        http_server::serve(&tasks, listener, router, HttpLimits::default(), KnownHosts::default());

        let upstream = Upstream::new(Vec::new(), None);
        let response = Reader { upstream, login: login("eve"), has_metrics: false }.read(&url).await;
        assert!(response.responds);
        assert_eq!(*requests.lock().unwrap(), [routes::READYZ.path]);
    }

    #[tokio::test]
    async fn users_share_the_responses_until_they_are_too_old() {
        let tasks = Tasks::new();
        let requests = Arc::new(AtomicUsize::new(0));
        let received = Arc::clone(&requests);
        let respond = move |request: Request| {
            let received = Arc::clone(&received);
            async move {
                if request.uri().path() == routes::METRICS.path {
                    received.fetch_add(1, Ordering::Relaxed);
                }
                ""
            }
        };
        let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let brokers = [(BrokerId(101), format!("http://{}", listener.local_addr().unwrap()))];
        let router = Router::new().fallback(respond);
        http_server::serve(&tasks, listener, router, HttpLimits::default(), KnownHosts::default());

        let upstream = Upstream::new(Vec::new(), None);
        let shared = BrokerReadings::new(tasks.clone());
        let read = async |user: &str, patience: Duration| {
            let reader = Reader { upstream: upstream.clone(), login: login(user), has_metrics: true };
            shared.get(&reader, &brokers, |_| false, patience).await.remove(&BrokerId(101))
        };
        let first = read("alice", Duration::MAX).await.unwrap();
        assert!(first.counters.is_ok(), "{first:?}");
        tokio::time::pause();
        if first.read_at.elapsed() < first.interval() {
            assert!(Arc::ptr_eq(&first, &read("bob", Duration::MAX).await.unwrap()));
        }
        tokio::time::advance(INTERVAL_MAX).await;
        tokio::time::resume();
        let (_, of_bob) = tokio::join!(biased; read("alice", Duration::MAX), read("bob", Duration::MAX));
        assert!(Arc::ptr_eq(&first, &of_bob.unwrap()), "bob does not wait for the request of alice");
        assert_eq!(requests.load(Ordering::Relaxed), 2);
    }
}
