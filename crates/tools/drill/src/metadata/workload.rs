//! The metadata workload: writers that create topics, change settings and delete topics during a
//! drill, and record the result of each write.
//!
//! Each writer is its own client with a short timeout, after which it tries the
//! next node. By default, it pauses 5 ms between attempts, so outages are measured to within a few
//! milliseconds. Half of the writers send an idempotency key and retry a write until its result is
//! known. The others do not retry after an uncertain result, which stays unknown.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use common::TopicId;
use futures_util::FutureExt as _;
use http_api::{AlterTopicRequest, CreateTopicRequest, Retry};
use metadata_client::{Call, CallError, HttpClient, api};
use serde::de::DeserializeOwned;
use tokio::{sync::watch, task::JoinSet};

use super::history::{CompletedWrite, MetadataHistory, REGISTER, Write, WriteOutcome};
use crate::timeouts;

const WRITERS: usize = 4;

/// Default pause between two writes of a writer. A drill measures outages, not throughput.
const WRITE_PAUSE: Duration = Duration::from_millis(5);

/// Number of setting changes for each created topic.
const SETS_PER_TOPIC: u64 = 8;

/// One topic in this many is not deleted, so that the checker finds existing and deleted topics.
const KEPT_TOPIC_INTERVAL: u64 = 4;

/// A running workload. Dropping it stops the writers.
pub struct MetadataWorkload {
    state: Arc<WorkloadState>,
    /// Number of acknowledged writes.
    progress: watch::Receiver<usize>,
    writers: JoinSet<()>,
}

/// State that all writers share.
struct WorkloadState {
    http: HttpClient,
    /// Base URLs of the metadata nodes.
    nodes: Vec<String>,
    /// Position of the node that is probably the controller.
    leader: AtomicUsize,
    stop: AtomicBool,
    history: Mutex<MetadataHistory>,
    acknowledged: watch::Sender<usize>,
    /// Makes topic names unique to this workload.
    tag: String,
    /// Pause between two writes of a writer.
    pause: Duration,
    attempt_timeout: Duration,
}

impl MetadataWorkload {
    /// Starts writing to these nodes. `pause` replaces the default pause between two writes of a
    /// writer.
    pub fn start(nodes: Vec<String>, pause: Option<Duration>, attempt_timeout: Duration) -> Self {
        let (acknowledged, progress) = watch::channel(0);
        let state = Arc::new(WorkloadState {
            http: HttpClient::default(),
            nodes,
            leader: AtomicUsize::new(0),
            stop: AtomicBool::new(false),
            history: Mutex::default(),
            acknowledged,
            tag: uuid::Uuid::new_v4().simple().to_string().chars().take(8).collect(),
            pause: pause.unwrap_or(WRITE_PAUSE),
            attempt_timeout,
        });
        let mut writers = JoinSet::new();
        for id in 0..WRITERS {
            writers.spawn(Writer { state: state.clone(), id, has_keys: id % 2 == 0 }.run().boxed());
        }
        Self { state, progress, writers }
    }

    /// Waits for the result of [`MetadataHistory::first_acknowledged`]. Returns `None` after
    /// `deadline`.
    pub(crate) async fn next_acknowledged(
        &self,
        since: Instant,
        former: Option<&str>,
        deadline: Duration,
    ) -> Option<Instant> {
        let mut progress = self.progress.clone();
        let found = async {
            loop {
                progress.borrow_and_update();
                if let Some(at) = self.history().first_acknowledged(since, former) {
                    return at;
                }
                // An error means that all writers have ended: no further write will be
                // acknowledged.
                if progress.changed().await.is_err() {
                    return std::future::pending().await;
                }
            }
        };
        tokio::time::timeout(deadline, found).await.ok()
    }

    /// Waits until `more` further writes are acknowledged. Returns false after `deadline`.
    pub(crate) async fn wait_for_writes(&self, more: usize, deadline: Duration) -> bool {
        let mut progress = self.progress.clone();
        let goal = *progress.borrow() + more;
        tokio::time::timeout(deadline, progress.wait_for(|count| *count >= goal))
            .await
            .is_ok_and(|reached| reached.is_ok())
    }

    pub fn history(&self) -> MutexGuard<'_, MetadataHistory> {
        self.state.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stops each writer after its current write. Returns the complete history.
    pub async fn stop(mut self) -> MetadataHistory {
        self.state.stop.store(true, Ordering::Relaxed);
        while self.writers.join_next().await.is_some() {}
        std::mem::take(&mut *self.history())
    }
}

struct Writer {
    state: Arc<WorkloadState>,
    id: usize,
    /// Whether its writes have idempotency keys.
    has_keys: bool,
}

impl Writer {
    async fn run(self) {
        for number in 0_u64.. {
            let topic = format!("drill-{}-{}-{number}", self.state.tag, self.id);
            let create = api::create_topic(&CreateTopicRequest {
                topic_name: topic.clone(),
                num_partitions: Some(1),
                replication_factor: Some(1),
                ..CreateTopicRequest::default()
            });
            let created = self.write(&topic, Write::Create, create, |topic| topic.topic_id).await;
            let Some(id) = created else {
                if self.is_stopped() {
                    return;
                }
                continue;
            };
            for value in 1..=SETS_PER_TOPIC {
                let mut request = AlterTopicRequest::default();
                request.configs.insert(REGISTER.to_owned(), Some(value.to_string()));
                let set = api::alter_topic(&topic, &request);
                self.write(&topic, Write::Set(value), set, |topic| topic.topic_id).await;
                if self.is_stopped() {
                    return;
                }
            }
            if number % KEPT_TOPIC_INTERVAL != 0 {
                self.write(&topic, Write::Delete, api::delete_and_purge_topic(&topic), |()| id).await;
            }
        }
    }

    fn is_stopped(&self) -> bool {
        self.state.stop.load(Ordering::Relaxed)
    }

    /// Executes a write and records its result. Returns the topic's id if the write was
    /// acknowledged.
    async fn write<T>(
        &self,
        topic: &str,
        write: Write,
        call: Call<T>,
        id: impl Fn(T) -> TopicId,
    ) -> Option<TopicId>
    where
        T: DeserializeOwned,
    {
        tokio::time::sleep(self.state.pause).await;
        let mut call = call.timeout(self.state.attempt_timeout);
        if !self.has_keys {
            call.idempotency_key = None;
        }
        // Once an attempt may have been executed, only a definite response for the same idempotency
        // key settles the result.
        let mut may_be_applied = false;
        let (node, begun, outcome) = loop {
            let begun = Instant::now();
            let position = self.state.leader.load(Ordering::Relaxed) % self.state.nodes.len().max(1);
            let node = self.state.nodes.get(position)?;
            match AttemptResult::of(call.send(&self.state.http, node).await.map(&id)) {
                AttemptResult::Acknowledged(id) => break (node, begun, WriteOutcome::Acknowledged(id)),
                AttemptResult::Refused(reason) => break (node, begun, WriteOutcome::Refused(reason)),
                AttemptResult::NotApplied { leader } => self.switch_node(position, leader),
                AttemptResult::Unknown => {
                    may_be_applied = true;
                    self.switch_node(position, None);
                    if !self.has_keys {
                        break (node, begun, WriteOutcome::Unknown);
                    }
                }
            }
            if self.is_stopped() {
                let outcome = if may_be_applied {
                    WriteOutcome::Unknown
                } else {
                    WriteOutcome::Refused("the workload was stopped".to_owned())
                };
                break (node, begun, outcome);
            }
            tokio::time::sleep(timeouts::retry_pause(self.state.pause)).await;
        };
        let acknowledged = match outcome {
            WriteOutcome::Acknowledged(id) => Some(id),
            WriteOutcome::Refused(_) | WriteOutcome::Unknown => None,
        };
        let topic = topic.to_owned();
        let node = node.clone();
        let completed = CompletedWrite { topic, write, node, begun, ended: Instant::now(), outcome };
        self.state.history.lock().unwrap_or_else(PoisonError::into_inner).0.push(completed);
        if acknowledged.is_some() {
            self.state.acknowledged.send_modify(|count| *count += 1);
        }
        acknowledged
    }

    /// Selects the node for the next attempts of all writers: `leader`, or else the one after
    /// `tried`. Does nothing if another writer has already switched.
    fn switch_node(&self, tried: usize, leader: Option<String>) {
        let leader = leader.and_then(|url| self.state.nodes.iter().position(|node| *node == url));
        let next = leader.unwrap_or_else(|| (tried + 1) % self.state.nodes.len().max(1));
        let _ = self.state.leader.compare_exchange(tried, next, Ordering::Relaxed, Ordering::Relaxed);
    }
}

/// The result of one attempt at a write.
enum AttemptResult {
    Acknowledged(TopicId),
    /// The write was refused, and a retry would be refused too.
    Refused(String),
    /// The attempt had no effect. Another node may accept the write.
    NotApplied {
        leader: Option<String>,
    },
    /// The attempt may have taken effect.
    Unknown,
}

impl AttemptResult {
    fn of(result: Result<TopicId, CallError>) -> Self {
        match result {
            Ok(id) => Self::Acknowledged(id),
            Err(CallError::NotController { leader, .. }) => {
                Self::NotApplied { leader: leader.map(|hint| hint.url) }
            }
            Err(CallError::Problem(problem)) => match problem.code.retry() {
                Retry::Never => Self::Refused(format!("{} {problem}", problem.status)),
                Retry::Later | Retry::OtherNode => Self::NotApplied { leader: None },
                Retry::OnlyWithIdempotencyKey => Self::Unknown,
            },
            Err(CallError::NoResponse(error)) if error.was_not_received() => {
                Self::NotApplied { leader: None }
            }
            Err(CallError::NoLeader(_)) => Self::NotApplied { leader: None },
            Err(
                CallError::NoResponse(_)
                | CallError::OutcomeUnknown { .. }
                | CallError::InvalidResponse { .. },
            ) => Self::Unknown,
        }
    }
}
