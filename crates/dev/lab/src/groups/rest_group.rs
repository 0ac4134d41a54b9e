//! A group that is read over REST: its readers poll and acknowledge records at any broker.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use common::{Offset, PartitionId};
use drill::connect;
use futures_util::FutureExt as _;
use http_api::{
    ErrorCode, Retry,
    group_reading::{AckResponse, TopicPartitionOffset},
    routes,
};
use kafka_client::{Address, Cluster};
use metadata_client::{Call, CallError, HttpClient};
use serde::Deserialize;
use serde_json::json;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{group::OFFSET_READ_INTERVAL, history::ObservedOffset, member::SharedHistory};

/// Number of readers, which share the records.
const READERS: usize = 2;

/// Timeout of a request. It is much longer than the time that a poll waits for records.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause after a failed request.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// A group and its readers. Dropping it stops them.
pub(crate) struct RestGroup {
    pub(crate) topic: String,
    pub(crate) partitions: Vec<PartitionId>,
    pub(crate) history: Arc<SharedHistory>,
    bootstrap: Vec<Address>,
    /// Non-retriable errors.
    errors: Arc<Mutex<Vec<String>>>,
    _tasks: JoinSet<()>,
}

impl RestGroup {
    /// Starts to read a topic. `brokers` contains the base URLs of the brokers.
    pub(crate) fn start(
        bootstrap: Vec<Address>,
        brokers: &[String],
        topic: &str,
        partitions: Vec<PartitionId>,
    ) -> Self {
        let id = format!("{topic}-rest");
        let history = Arc::new(SharedHistory::default());
        let errors = Arc::new(Mutex::default());
        let mut tasks = JoinSet::new();
        tasks.spawn(read_offsets(id.clone(), brokers.to_vec(), Arc::clone(&history)).boxed());
        for number in 0..READERS {
            let reader = RestReader {
                name: format!("REST reader {}", number + 1),
                http: HttpClient::default(),
                brokers: brokers.to_vec(),
                topic: topic.to_owned(),
                group: id.clone(),
                history: Arc::clone(&history),
                errors: Arc::clone(&errors),
            };
            tasks.spawn(reader.run(number).boxed());
        }
        Self { topic: topic.to_owned(), partitions, history, bootstrap, errors, _tasks: tasks }
    }

    /// Creates a client with its own connections.
    pub(crate) fn connect(&self) -> Cluster {
        connect(&self.bootstrap)
    }

    /// The non-retriable errors that have occurred so far.
    pub(crate) fn errors(&self) -> Vec<String> {
        self.errors.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The part of a group's description that contains its progress.
#[derive(Deserialize)]
struct GroupProgress {
    offsets: Vec<PartitionProgress>,
}

#[derive(Deserialize)]
struct PartitionProgress {
    partition: PartitionId,
    /// Absent while the progress is not available.
    offset: Option<Offset>,
}

/// Reads the group's offsets until the task is dropped, each time from the next broker.
async fn read_offsets(group: String, brokers: Vec<String>, history: Arc<SharedHistory>) {
    let http = HttpClient::default();
    for broker in brokers.iter().cycle() {
        let begun = Instant::now();
        let progress: Call<GroupProgress> = Call::to(&routes::GET_GROUP, &[&group]);
        if let Ok(progress) = progress.timeout(REQUEST_TIMEOUT).send(&http, broker).await {
            let ended = Instant::now();
            let observed =
                progress.offsets.into_iter().filter_map(|PartitionProgress { partition, offset }| {
                    let client = "the offset reader".to_owned();
                    Some(ObservedOffset {
                        partition,
                        offset: offset?,
                        client,
                        is_commit: false,
                        begun,
                        ended,
                    })
                });
            history.lock().offsets.extend(observed);
        }
        sleep(OFFSET_READ_INTERVAL).await;
    }
}

struct RestReader {
    name: String,
    http: HttpClient,
    brokers: Vec<String>,
    topic: String,
    group: String,
    history: Arc<SharedHistory>,
    errors: Arc<Mutex<Vec<String>>>,
}

/// The parts of a poll's response that the reader needs.
#[derive(Deserialize)]
struct PolledRecords {
    lease: Option<String>,
    records: Vec<PolledRecord>,
}

#[derive(Deserialize)]
struct PolledRecord {
    partition: PartitionId,
    offset: Offset,
}

impl RestReader {
    /// Sends each pair of requests to the next broker.
    async fn run(self, first: usize) {
        for broker in self.brokers.iter().cycle().skip(first) {
            if let Err(error) = self.read(broker).await {
                if !is_retriable(&error) {
                    let error = format!("{}: {error}", self.name);
                    self.errors.lock().unwrap_or_else(PoisonError::into_inner).push(error);
                }
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Polls once and acknowledges the records.
    async fn read(&self, broker: &str) -> Result<(), CallError> {
        let poll = json!({"topics": [self.topic], "maxRecords": 1000, "maxWaitMs": 200, "leaseMs": 5000});
        let poll: Call<PolledRecords> = Call::without_key(&routes::POLL_GROUP, &[&self.group]).json(&poll);
        let polled = poll.timeout(REQUEST_TIMEOUT).send(&self.http, broker).await?;
        let Some(lease) = polled.lease else { return Ok(()) };
        {
            let mut history = self.history.lock();
            for PolledRecord { partition, offset } in polled.records {
                history.add_consumed(partition, offset, offset + 1, 1);
            }
        }
        let ack: Call<AckResponse> =
            Call::without_key(&routes::ACK_GROUP, &[&self.group]).json(&json!({"lease": lease}));
        let begun = Instant::now();
        let acknowledged = ack.timeout(REQUEST_TIMEOUT).send(&self.http, broker).await?;
        let ended = Instant::now();
        let committed = acknowledged.committed.into_iter();
        let observed = committed.map(|TopicPartitionOffset { partition, offset, .. }| ObservedOffset {
            partition,
            offset,
            client: self.name.clone(),
            is_commit: true,
            begun,
            ended,
        });
        self.history.lock().offsets.extend(observed);
        Ok(())
    }
}

/// Whether the reader can continue with another poll. If its lease has expired, another reader
/// receives the records.
fn is_retriable(error: &CallError) -> bool {
    match error {
        CallError::InvalidResponse { .. } => false,
        CallError::Problem(problem) => {
            problem.code == ErrorCode::LeaseExpired || problem.code.retry() != Retry::Never
        }
        CallError::NoResponse(_)
        | CallError::NoLeader(_)
        | CallError::NotController { .. }
        | CallError::OutcomeUnknown { .. } => true,
    }
}

#[cfg(test)]
mod tests {
    use http_api::Problem;

    use super::*;

    #[test]
    fn a_reader_continues_after_its_lease_has_expired() {
        let problem = |code| CallError::Problem(Box::new(Problem::new(code, "x")));
        assert!(is_retriable(&problem(ErrorCode::LeaseExpired)));
        assert!(is_retriable(&problem(ErrorCode::CoordinatorNotAvailable)));
        assert!(!is_retriable(&problem(ErrorCode::InvalidRequest)));
    }
}
