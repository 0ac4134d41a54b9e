//! [`Peers`]: sends HTTP requests to the other brokers.

use std::{sync::Arc, time::Duration};

use common::BrokerId;
use futures_util::future::{BoxFuture, join_all};
use http::{HeaderMap, HeaderName, Method};
use http_api::{ErrorCode, Problem, headers};
use metadata_cache::image::SharedImage;
use metadata_client::{HttpClient, HttpError, HttpRequest, HttpResponse, OpenResponse};
use replica_manager::Partitions;
use runtime::{clock, connections::current_client};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::breaker::CircuitBreakers;

/// How long to wait for the other brokers when aggregating their responses.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The other brokers. Each request passes the circuit breaker of its client, and ends when the
/// controller reports that its broker, or the link to it, has failed. The receiver does not forward
/// it again.
#[derive(Debug)]
pub struct Peers {
    broker_id: BrokerId,
    image: SharedImage,
    partitions: Partitions,
    http: HttpClient,
    pub breakers: CircuitBreakers<BrokerId>,
}

impl Peers {
    pub fn new(broker_id: BrokerId, image: &SharedImage, partitions: &Partitions, http: &HttpClient) -> Self {
        Self {
            broker_id,
            image: Arc::clone(image),
            partitions: partitions.clone(),
            http: http.clone(),
            breakers: CircuitBreakers::default(),
        }
    }

    /// Creates a request on behalf of the user in the `received` headers. The other broker checks
    /// this user's permissions, and charges its memory to this user.
    pub fn request(method: Method, path: &str, received: &HeaderMap) -> HttpRequest {
        let mut request = HttpRequest::new(method, path);
        let user = received.get(headers::ON_BEHALF_OF).cloned();
        request.headers.extend(user.map(|user| (HeaderName::from_static(headers::ON_BEHALF_OF), user)));
        request
    }

    /// Sends a [request](Self::request) once, and reads the whole response.
    ///
    /// # Errors
    /// An open circuit breaker and an unknown broker count as a failed connection.
    pub async fn send(&self, broker: BrokerId, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.exchange(broker, request, HttpClient::send).await
    }

    /// Like [`Self::send`], but returns when the response begins.
    pub async fn open(&self, broker: BrokerId, request: HttpRequest) -> Result<OpenResponse, HttpError> {
        self.exchange(broker, request, HttpClient::open).await
    }

    async fn exchange<T>(
        &self,
        broker: BrokerId,
        mut request: HttpRequest,
        start: fn(&HttpClient, HttpRequest) -> BoxFuture<'_, Result<T, HttpError>>,
    ) -> Result<T, HttpError> {
        let not_sent =
            |detail| HttpError::Connect { url: format!("broker {broker}"), refused: false, detail };
        let url = self.image.url_of(broker).ok_or_else(|| not_sent("it is not registered".to_owned()))?;
        self.check_link(broker).map_err(|problem| not_sent(problem.detail))?;
        self.admit(broker).map_err(|_| not_sent("it recently failed to respond".to_owned()))?;
        request.url.insert_str(0, &url);
        request.headers.push((HeaderName::from_static(headers::FORWARDED_BY), self.broker_id.0.into()));
        let result = tokio::select! {
            biased;
            response = start(&self.http, request) => response,
            () = self.image.wait_for_failure(broker) => {
                Err(HttpError::Broken { url, detail: format!("broker {broker} has failed") })
            }
            problem = self.wait_for_broken_link(broker) => {
                Err(HttpError::Broken { url, detail: problem.detail })
            }
        };
        match &result {
            Ok(_) | Err(HttpError::BodyTooLarge { .. }) => self.record_response(broker),
            Err(HttpError::InvalidUrl { .. }) => {}
            Err(_) => self.record_failure(broker),
        }
        result
    }

    /// Sends a GET request to other brokers, which must not forward it again. Returns the responses
    /// and the brokers that did not respond. This broker is skipped.
    pub async fn ask_all<T: DeserializeOwned>(
        &self,
        brokers: impl IntoIterator<Item = BrokerId>,
        path: &str,
    ) -> (Vec<(BrokerId, T)>, Vec<BrokerId>) {
        let others = brokers.into_iter().filter(|broker| *broker != self.broker_id);
        let requests = others.map(|broker| async move { (broker, self.ask(broker, path).await) });
        let mut responses = Vec::new();
        let mut missing = Vec::new();
        for (broker, response) in join_all(requests).await {
            match response {
                Some(response) => responses.push((broker, response)),
                None => missing.push(broker),
            }
        }
        (responses, missing)
    }

    async fn ask<T: DeserializeOwned>(&self, broker: BrokerId, path: &str) -> Option<T> {
        let reply = self.send(broker, HttpRequest::get(path).timeout(ANSWER_TIMEOUT)).await.ok()?;
        reply.json().ok().filter(|_| reply.status.is_success())
    }

    /// Whether a request of the current client may be sent to this leader now.
    pub fn admit(&self, leader: BrokerId) -> Result<(), Problem> {
        self.check_link(leader)?;
        self.breakers.admit(leader, &current_client().0, Instant::now()).map_err(|wait| {
            let wait_ms = clock::as_ms(wait);
            let detail =
                format!("the leader (broker {leader}) recently failed to respond; retry in {wait_ms} ms");
            Problem::new(ErrorCode::LeaderUnreachable, detail).with("brokerId", leader.0)
        })
    }

    /// Fails if clients need another broker to reach `peer`.
    pub(crate) fn check_link(&self, peer: BrokerId) -> Result<(), Problem> {
        if self.partitions.services().is_cut_off_from(peer) { Err(self.broken_link(peer)) } else { Ok(()) }
    }

    /// Waits until [`Self::check_link`] fails.
    pub(crate) async fn wait_for_broken_link(&self, peer: BrokerId) -> Problem {
        self.partitions.services().wait_until_cut_off_from(peer).await;
        self.broken_link(peer)
    }

    fn broken_link(&self, peer: BrokerId) -> Problem {
        let detail = format!("broker {} cannot reach broker {peer}; use another broker", self.broker_id);
        Problem::new(ErrorCode::LeaderUnreachable, detail).with("brokerId", peer.0)
    }

    pub fn record_response(&self, leader: BrokerId) {
        self.breakers.record_response(leader);
    }

    pub fn record_failure(&self, leader: BrokerId) {
        self.breakers.record_failure(leader, &current_client().0, Instant::now());
    }
}
