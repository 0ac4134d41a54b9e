//! A writer that uses the REST API. It sends one record at a time and retries each request on any
//! broker, with the same idempotency key, until the result is known.

use std::{sync::Arc, time::Duration};

use common::{Offset, PartitionId};
use http_api::{Problem, Retry, records::RecordOutcome, routes};
use metadata_client::{Call, CallError, HttpClient};
use serde_json::json;
use tokio::time::Instant;

use super::{
    history::{RecordId, SendOutcome, SentRecord},
    reader,
    state::WorkloadState,
};
use crate::client::DELIVERY_TIMEOUT;

/// Timeout of an attempt. A broker gives up after 10 s.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

pub(super) struct RestWriter {
    pub(super) state: Arc<WorkloadState>,
    /// Base URLs of the brokers.
    pub(super) brokers: Vec<String>,
    pub(super) id: u32,
}

/// The result of an attempt.
#[derive(Debug, PartialEq, Eq)]
enum Attempt {
    Written(Option<Offset>),
    /// The record was not written, and a retry would fail, too.
    Refused(String),
    /// The record was not written. A retry can succeed.
    NotWritten(String),
    /// The record may have been written.
    Unknown(String),
}

impl RestWriter {
    /// Writes to all partitions until the workload stops.
    pub(super) async fn run(self) {
        let http = HttpClient::default();
        let mut numbers = 0_u64..;
        while !self.state.is_stopped() {
            for (partition, number) in self.state.partitions.iter().zip(&mut numbers) {
                let sent = self.send(&http, *partition, number).await;
                self.state.history().sent.push(sent);
                self.state.notify_progress();
            }
            tokio::time::sleep(self.state.pause).await;
        }
    }

    async fn send(&self, http: &HttpClient, partition: PartitionId, number: u64) -> SentRecord {
        let id = RecordId { writer: self.id, number };
        let begun = Instant::now();
        let value = reader::encode(id, begun.duration_since(self.state.started));
        let body = json!({"records": [{"value": value, "partition": partition}]});
        let call: Call<Vec<RecordOutcome>> =
            Call::to(&routes::PRODUCE, &[&self.state.topic]).json(&body).timeout(ATTEMPT_TIMEOUT);
        let mut may_be_written = false;
        let first = usize::try_from(number).unwrap_or_default() % self.brokers.len().max(1);
        for broker in self.brokers.iter().cycle().skip(first) {
            let error = match Attempt::of(call.send(http, broker).await) {
                Attempt::Written(offset) => {
                    return sent(id, partition, begun, SendOutcome::Acknowledged(offset));
                }
                Attempt::Refused(error) if may_be_written => {
                    return sent(id, partition, begun, SendOutcome::Unknown(error));
                }
                Attempt::Refused(error) => return sent(id, partition, begun, SendOutcome::Refused(error)),
                Attempt::NotWritten(error) => error,
                Attempt::Unknown(error) => {
                    may_be_written = true;
                    error
                }
            };
            if begun.elapsed() > DELIVERY_TIMEOUT {
                let error = format!("no result after {} s: {error}", DELIVERY_TIMEOUT.as_secs());
                let outcome =
                    if may_be_written { SendOutcome::Unknown(error) } else { SendOutcome::Refused(error) };
                return sent(id, partition, begun, outcome);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        sent(id, partition, begun, SendOutcome::Refused("there are no brokers".to_owned()))
    }
}

fn sent(id: RecordId, partition: PartitionId, begun: Instant, outcome: SendOutcome) -> SentRecord {
    SentRecord { id, partition, begun, ended: Instant::now(), outcome }
}

impl Attempt {
    fn of(result: Result<Vec<RecordOutcome>, CallError>) -> Self {
        match result {
            Ok(outcomes) => match outcomes.into_iter().next() {
                Some(RecordOutcome::Written(record)) => Self::Written(record.offset),
                Some(RecordOutcome::Problem { problem }) => Self::of_problem(&problem),
                None => Self::Refused("the response contains no result".to_owned()),
            },
            Err(CallError::Problem(problem)) => Self::of_problem(&problem),
            Err(error @ CallError::InvalidResponse { .. }) => Self::Refused(error.to_string()),
            Err(CallError::NoResponse(error)) if error.was_not_received() => {
                Self::NotWritten(error.to_string())
            }
            Err(error) => Self::Unknown(error.to_string()),
        }
    }

    fn of_problem(problem: &Problem) -> Self {
        let text = problem.to_string();
        match problem.code.retry() {
            Retry::Never => Self::Refused(text),
            Retry::Later | Retry::OtherNode => Self::NotWritten(text),
            Retry::OnlyWithIdempotencyKey => Self::Unknown(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use http_api::ErrorCode;

    use super::*;

    #[test]
    fn only_permanent_problems_refuse_a_record() {
        let problem = |code| Err(CallError::Problem(Box::new(Problem::new(code, "x"))));
        assert!(matches!(Attempt::of(problem(ErrorCode::RecordTooLarge)), Attempt::Refused(_)));
        assert!(matches!(Attempt::of(problem(ErrorCode::LeaderUnreachable)), Attempt::NotWritten(_)));
        assert!(matches!(Attempt::of(problem(ErrorCode::ShuttingDown)), Attempt::NotWritten(_)));
        let unknown = CallError::OutcomeUnknown { detail: "x".to_owned() };
        assert!(matches!(Attempt::of(Err(unknown)), Attempt::Unknown(_)));
        let response = r#"[{"partition": 0, "offset": 7, "timestamp": null}]"#;
        assert_eq!(
            Attempt::of(Ok(serde_json::from_str(response).unwrap())),
            Attempt::Written(Some(Offset(7)))
        );
    }
}
