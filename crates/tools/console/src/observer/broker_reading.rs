//! The readiness and the metrics of the brokers. All users who may see them share the responses, so
//! additional users do not cause more requests.

use std::{sync::Arc, time::Duration};

use axum::http::StatusCode;
use common::BrokerId;
use futures_util::future::{join, join_all};
use http_api::{Readiness, paths};
use metadata_client::survey;
use tokio::{sync::Mutex, time::Instant};

use super::counters::BrokerCounters;
use crate::{
    login::Login,
    upstream::{READ_TIMEOUT, Upstream},
};

/// Number of brokers that are queried concurrently.
const CONCURRENT_BROKERS: usize = 32;

/// The interval between requests, as a multiple of the response time. This limits the cost to a
/// loaded broker to about one percent of a CPU.
pub(super) const PAUSE_FACTOR: u32 = 100;

/// The brokers to read, with their base URLs.
type BrokerUrls = Vec<(BrokerId, String)>;

/// The state of a broker.
#[derive(Debug)]
pub(super) struct BrokerResponse {
    pub(super) id: BrokerId,
    pub(super) readiness: Result<Readiness, String>,
    /// The metrics, or on failure the HTTP status if the broker responded.
    pub(super) counters: Result<BrokerCounters, Option<StatusCode>>,
    duration: Duration,
}

/// The responses from all brokers at one moment.
#[derive(Debug)]
pub(super) struct BrokerReading {
    /// When the requests were sent.
    pub(super) read_at: Instant,
    ended_at: Instant,
    pub(super) responses: Vec<BrokerResponse>,
    brokers: BrokerUrls,
}

impl BrokerReading {
    /// Reads the state of all brokers. `has_metrics` indicates whether the user may see the
    /// metrics.
    pub(super) async fn read(
        upstream: &Upstream,
        login: &Login,
        brokers: BrokerUrls,
        has_metrics: bool,
    ) -> Self {
        let read_at = Instant::now();
        let mut responses = Vec::with_capacity(brokers.len());
        for some in brokers.chunks(CONCURRENT_BROKERS) {
            let requests = some.iter().map(|(id, url)| read_broker(upstream, login, *id, url, has_metrics));
            responses.extend(join_all(requests).await);
        }
        Self { read_at, ended_at: Instant::now(), responses, brokers }
    }

    /// The longest time that a broker took to return its metrics. Includes requests that timed out.
    pub(super) fn duration(&self) -> Duration {
        self.responses.iter().map(|response| response.duration).max().unwrap_or_default()
    }

    /// Whether a broker refused the user. Other users may have the permission.
    fn is_refused(&self) -> bool {
        self.responses.iter().any(|response| {
            matches!(response.counters, Err(Some(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)))
        })
    }
}

/// The most recent responses. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct SharedReading(Arc<Mutex<Option<Arc<BrokerReading>>>>);

impl SharedReading {
    /// Returns the cached responses if they are younger than `age_max`, and queries the brokers
    /// otherwise. Call this only for users with Describe permission on the cluster.
    pub(super) async fn get(
        &self,
        upstream: &Upstream,
        login: &Login,
        brokers: BrokerUrls,
        age_max: Duration,
    ) -> Arc<BrokerReading> {
        let requested_at = Instant::now();
        // Other users wait here and then get the same responses, even if a broker has timed out.
        let mut last = self.0.lock().await;
        if let Some(reading) = &*last
            && reading.brokers == brokers
            && (reading.read_at.elapsed() < age_max || reading.ended_at > requested_at)
        {
            return Arc::clone(reading);
        }
        let reading = Arc::new(BrokerReading::read(upstream, login, brokers, true).await);
        if !reading.is_refused() {
            *last = Some(Arc::clone(&reading));
        }
        reading
    }
}

async fn read_broker(
    upstream: &Upstream,
    login: &Login,
    id: BrokerId,
    url: &str,
    has_metrics: bool,
) -> BrokerResponse {
    let counters = async {
        let started = Instant::now();
        let counters = if has_metrics { read_counters(upstream, login, url).await } else { Err(None) };
        (counters, started.elapsed())
    };
    let (readiness, (counters, duration)) =
        join(survey::readiness(&upstream.as_user(login), url, READ_TIMEOUT), counters).await;
    BrokerResponse { id, readiness, counters, duration }
}

async fn read_counters(
    upstream: &Upstream,
    login: &Login,
    url: &str,
) -> Result<BrokerCounters, Option<StatusCode>> {
    let Ok(response) = upstream.fetch(login, url, paths::METRICS, None, READ_TIMEOUT).await else {
        return Err(None);
    };
    if response.status != StatusCode::OK {
        return Err(Some(response.status));
    }
    Ok(BrokerCounters::parse(&String::from_utf8_lossy(&response.body)))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use axum::{Router, extract::Request};
    use http_server::{HttpLimits, KnownHosts};
    use runtime::Tasks;

    use super::*;

    #[test]
    fn a_broker_without_a_response_is_slow() {
        let response = |duration, counters| BrokerResponse {
            id: BrokerId(101),
            readiness: Err("no response".to_owned()),
            counters,
            duration,
        };
        let fast = response(Duration::from_millis(5), Ok(BrokerCounters::parse("")));
        let responses = vec![fast, response(READ_TIMEOUT, Err(None))];
        let now = Instant::now();
        let reading = BrokerReading { read_at: now, ended_at: now, responses, brokers: Vec::new() };
        assert_eq!(reading.duration(), READ_TIMEOUT);
        assert!(!reading.is_refused());
    }

    #[tokio::test]
    async fn users_share_the_responses_until_they_are_too_old() {
        let tasks = Tasks::new();
        let requests = Arc::new(AtomicUsize::new(0));
        let received = Arc::clone(&requests);
        let respond = move |request: Request| {
            let received = Arc::clone(&received);
            async move {
                if request.uri().path() == paths::METRICS {
                    received.fetch_add(1, Ordering::Relaxed);
                }
                ""
            }
        };
        let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().fallback(respond);
        http_server::serve(&tasks, listener, router, HttpLimits::default(), KnownHosts::default());

        let (upstream, shared) = (Upstream::new(Vec::new(), None), SharedReading::default());
        let read = async |user: &str, age_max: Duration| {
            let (login, brokers) =
                (Login::basic(user, "pencil").unwrap(), vec![(BrokerId(101), url.clone())]);
            let reading = shared.get(&upstream, &login, brokers, age_max).await;
            assert!(reading.responses[0].counters.is_ok(), "{reading:?}");
        };
        read("alice", Duration::MAX).await;
        read("bob", Duration::MAX).await;
        assert_eq!(requests.load(Ordering::Relaxed), 1);
        read("bob", Duration::ZERO).await;
        assert_eq!(requests.load(Ordering::Relaxed), 2);
        tokio::join!(read("alice", Duration::ZERO), read("bob", Duration::ZERO));
        assert_eq!(requests.load(Ordering::Relaxed), 3, "bob waits for the responses to alice");
    }
}
