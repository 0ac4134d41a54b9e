//! [`RestClient`]: sends a request to randomly chosen brokers, one at a time, until its result is
//! known.

use std::{fmt, time::Duration};

use drill::DELIVERY_TIMEOUT;
use http_api::{ErrorCode, Problem, Retry};
use metadata_client::{Call, CallError, HttpClient};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

/// Pause after a failed attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// A client for all brokers. Requests are also sent to brokers that are down.
pub(crate) struct RestClient {
    http: HttpClient,
    /// The base URLs.
    brokers: Vec<String>,
    attempt_timeout: Duration,
}

/// Why a request has no response.
#[derive(Debug, Clone)]
pub(crate) enum RestFailure {
    /// The cluster refused the request. A retry cannot help.
    Refused(Box<Problem>),
    /// No broker has returned a result in time. The request may have taken effect.
    Unknown(String),
}

impl RestFailure {
    /// Whether the cluster refused the request with this code.
    pub(crate) fn is(&self, code: ErrorCode) -> bool {
        matches!(self, Self::Refused(problem) if problem.code == code)
    }
}

impl fmt::Display for RestFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(problem) => write!(f, "{problem}"),
            Self::Unknown(error) => write!(f, "no result within {} s: {error}", DELIVERY_TIMEOUT.as_secs()),
        }
    }
}

impl RestClient {
    /// Creates a client of the brokers with these base URLs.
    pub(crate) fn new(brokers: Vec<String>, attempt_timeout: Duration) -> Self {
        Self { http: HttpClient::default(), brokers, attempt_timeout }
    }

    /// Sends a request, which must be safe to retry.
    pub(crate) async fn call<T: DeserializeOwned>(&self, call: Call<T>) -> Result<T, RestFailure> {
        let call = call.timeout(self.attempt_timeout);
        let end = Instant::now() + DELIVERY_TIMEOUT;
        loop {
            let broker = fastrand::choice(&self.brokers).map_or("", String::as_str);
            let error = match call.send(&self.http, broker).await {
                Ok(response) => return Ok(response),
                Err(CallError::Problem(problem)) if problem.code.retry() == Retry::Never => {
                    return Err(RestFailure::Refused(problem));
                }
                Err(error) => error,
            };
            if Instant::now() >= end {
                return Err(RestFailure::Unknown(error.to_string()));
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
