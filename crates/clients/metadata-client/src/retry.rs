//! [`RetryPolicy`]: decides between a retry and an unknown result, for all REST clients.
//!
//! A write without a response may have taken effect. It is sent again only if the server detects
//! the repetition. Until an attempt succeeds or is rejected for good, its result stays unknown:
//! another server's "not available" proves nothing about the first attempt.

use std::time::Duration;

use common::BackOff;
use http::Method;
use http_api::{ErrorCode, Problem, Retry};
use tokio::time::{Instant, sleep};

use crate::{Call, CallError, HttpClient, HttpError};

/// The pauses between rounds in which every server has failed.
pub(crate) const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(20), Duration::from_millis(500));

/// Tracks the failed attempts of one request.
#[derive(Debug, Clone, Copy)]
pub struct RetryPolicy {
    is_write: bool,
    is_idempotent: bool,
    is_outcome_unknown: bool,
}

impl RetryPolicy {
    /// `is_idempotent` means that a repeated write has no further effect, usually because of an
    /// idempotency key.
    pub fn new(method: &Method, is_idempotent: bool) -> Self {
        Self { is_write: !method.is_safe(), is_idempotent, is_outcome_unknown: false }
    }

    /// Records an attempt without a response.
    pub fn record_no_response(&mut self, error: &HttpError) {
        self.is_outcome_unknown |= self.is_write && !error.was_not_received();
    }

    /// Records a failed attempt of a [`Call`].
    pub fn record(&mut self, error: &CallError) {
        match error {
            CallError::NoResponse(error) => self.record_no_response(error),
            CallError::OutcomeUnknown { .. } | CallError::InvalidResponse { .. } => {
                self.is_outcome_unknown |= self.is_write
            }
            CallError::NotController { .. } | CallError::NoLeader(_) | CallError::Problem(_) => {}
        }
    }

    /// Whether another attempt cannot make the request take effect twice.
    pub fn allows_retry(self) -> bool {
        self.is_idempotent || !self.is_outcome_unknown
    }

    /// Whether a failed attempt may have taken effect.
    pub fn is_outcome_unknown(self) -> bool {
        self.is_outcome_unknown
    }

    /// Returns the error of a request whose last attempt has failed with `error`. A rejection also
    /// settles the earlier attempts, because the server would have recognized their key.
    pub fn final_error(self, error: CallError) -> CallError {
        if !self.is_outcome_unknown
            || error.is_rejection()
            || matches!(error, CallError::OutcomeUnknown { .. })
        {
            return error;
        }
        CallError::OutcomeUnknown { detail: error.to_string() }
    }

    /// Returns the problem for a forwarded request that no server has processed: `unavailable` if
    /// nothing was changed, otherwise COMMIT_UNKNOWN.
    pub fn final_problem(self, unavailable: ErrorCode, reason: &str) -> Problem {
        if !self.is_outcome_unknown {
            return Problem::new(unavailable, reason);
        }
        Problem::new(
            ErrorCode::CommitUnknown,
            format!("the change may or may not have taken effect: {reason}"),
        )
    }
}

impl CallError {
    /// Whether a server has refused the call, and would do so again.
    pub fn is_rejection(&self) -> bool {
        matches!(self, Self::Problem(problem) if problem.code.retry() == Retry::Never)
    }

    fn is_temporary(&self) -> bool {
        match self {
            Self::Problem(problem) => problem.is_temporary(),
            Self::NoResponse(error) => {
                !matches!(error, HttpError::InvalidUrl { .. } | HttpError::BodyTooLarge { .. })
            }
            _ => false,
        }
    }
}

impl<T> Call<T> {
    /// Sends the call to each broker in turn until one processes it. Starts another round after
    /// temporary errors, until `retry_time` has passed. `brokers` are base URLs.
    ///
    /// # Errors
    /// Returns [`CallError::OutcomeUnknown`] if a write may have taken effect, or the last error.
    pub async fn send_to_any(
        &self,
        http: &HttpClient,
        brokers: &[String],
        retry_time: Duration,
    ) -> Result<T, CallError> {
        let deadline = Instant::now() + retry_time;
        let mut policy = RetryPolicy::new(&self.method, self.is_repeatable());
        let mut last = CallError::Problem(Box::new(Problem::new(ErrorCode::NotReady, "no broker is ONLINE")));
        for round in 1.. {
            for url in brokers {
                last = match self.send(http, url).await {
                    Ok(response) => return Ok(response),
                    Err(error) => error,
                };
                policy.record(&last);
                // A read can still succeed at another broker after an error of this one.
                let is_final = match &last {
                    CallError::Problem(problem) => {
                        !problem.is_temporary() && (policy.is_write || problem.status < 500)
                    }
                    other => policy.is_write && matches!(other, CallError::OutcomeUnknown { .. }),
                };
                if is_final || !policy.allows_retry() {
                    return Err(policy.final_error(last));
                }
            }
            if !last.is_temporary() || Instant::now() >= deadline {
                break;
            }
            sleep(BACK_OFF.jittered_pause(round, fastrand::f64())).await;
        }
        Err(policy.final_error(last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(code: ErrorCode) -> CallError {
        CallError::Problem(Box::new(Problem::new(code, "")))
    }

    #[test]
    fn a_write_without_a_response_stays_unknown_until_it_is_rejected() {
        let lost = CallError::from(HttpError::timeout(String::new(), Duration::ZERO));
        let refused =
            CallError::from(HttpError::Connect { url: String::new(), refused: true, detail: String::new() });
        for (method, has_key, first, allows_retry, expected) in [
            (Method::GET, false, &lost, true, ErrorCode::NotReady),
            (Method::POST, false, &refused, true, ErrorCode::NotReady),
            (Method::POST, false, &lost, false, ErrorCode::CommitUnknown),
            (Method::POST, true, &lost, true, ErrorCode::CommitUnknown),
        ] {
            let mut policy = RetryPolicy::new(&method, has_key);
            policy.record(first);
            policy.record(&problem(ErrorCode::NotReady));
            assert_eq!(policy.allows_retry(), allows_retry, "{policy:?}");
            assert_eq!(policy.final_error(problem(ErrorCode::NotReady)).code(), Some(expected));
            assert_eq!(policy.final_problem(ErrorCode::NotReady, "").code, expected);
            assert!(policy.final_error(problem(ErrorCode::UnknownTopic)).is_rejection());
        }
    }
}
