//! A worker of a share group: polls records, accepts, returns and rejects them, and crashes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::{Offset, PartitionId};
use http_api::{
    ErrorCode,
    group_reading::{AckRefusal, AckRequest, AckResponse, RefusedRecord, TopicPartitionOffset},
    routes,
};
use metadata_client::Call;
use serde::Deserialize;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::{
    history::{Position, ShareAction, ShareEvent},
    workload::WorkloadState,
};
use crate::rest_client::RestFailure;

/// Maximum number of records in a poll.
const RECORDS_MAX: usize = 500;

/// How long a poll waits for records.
const WAIT_MS: u64 = 200;

/// Duration of a lease. The records of a crashed worker are delivered again after this time.
const LEASE_MS: u64 = 3_000;

/// Maximum number of records that a worker rejects at a time. Each one becomes a dead letter.
const REJECTED_MAX: usize = 3;

/// Maximum time between an acknowledgement and the crash of its worker.
const CRASH_MS_MAX: u64 = 10;

/// Pause after a refused poll.
const REFUSAL_PAUSE: Duration = Duration::from_millis(500);

/// How a worker handles the records from a poll.
enum Behavior {
    /// The worker accepts all records.
    Accept,
    /// The worker rejects some records and accepts the others.
    RejectSome,
    /// The worker accepts some records and releases the others.
    ReleaseSome,
    /// The worker crashes, and its records stay leased.
    Crash,
    CrashAfterAcknowledgement,
}

impl Behavior {
    fn choose(random: &mut fastrand::Rng) -> Self {
        match random.u8(0..40) {
            0 => Self::Crash,
            1 => Self::CrashAfterAcknowledgement,
            2..6 => Self::ReleaseSome,
            6..12 => Self::RejectSome,
            _ => Self::Accept,
        }
    }
}

/// A worker. After a crash, its replacement has a different name.
pub(super) struct Worker {
    state: Arc<WorkloadState>,
    number: usize,
    crashes: u32,
    rejections: u64,
    name: Arc<str>,
    random: fastrand::Rng,
}

/// The parts of a poll's response that a worker needs.
#[derive(Deserialize)]
struct PolledRecords {
    lease: Option<String>,
    records: Vec<PolledRecord>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PolledRecord {
    partition: PartitionId,
    offset: Offset,
    delivery_count: i16,
}

/// The reply of a worker for some of its records.
enum Reply {
    Accept,
    /// Accepts the records and releases the rest of the lease.
    AcceptAndRelease,
    Reject(Arc<str>),
}

impl Worker {
    pub(super) fn new(state: Arc<WorkloadState>, number: usize) -> Self {
        let name = format!("worker {number}.0").into();
        Self { state, number, crashes: 0, rejections: 0, name, random: fastrand::Rng::new() }
    }

    /// Works until the workload ends.
    pub(super) async fn run(mut self) {
        while !self.state.has_ended() {
            let Some((lease, mut records)) = self.poll().await else { continue };
            let behavior =
                if self.state.is_draining() { Behavior::Accept } else { Behavior::choose(&mut self.random) };
            match behavior {
                Behavior::Accept => self.reply(&lease, &records, Reply::Accept).await,
                Behavior::RejectSome => {
                    let count = self.random.usize(1..=REJECTED_MAX).min(records.len());
                    self.random.shuffle(&mut records);
                    let accepted = records.split_off(count);
                    self.rejections += 1;
                    let reason = format!("{} rejects for the {}. time", self.name, self.rejections);
                    self.reply(&lease, &records, Reply::Reject(reason.into())).await;
                    self.reply(&lease, &accepted, Reply::Accept).await;
                }
                Behavior::ReleaseSome => {
                    let released = records.split_off(self.random.usize(0..=records.len()));
                    self.reply(&lease, &records, Reply::AcceptAndRelease).await;
                    self.add(&released, Instant::now(), ShareAction::Release);
                }
                Behavior::Crash => self.crash(&records),
                Behavior::CrashAfterAcknowledgement => {
                    let begun = Instant::now();
                    let ack = self.acknowledgement(&lease, &records, &Reply::Accept);
                    let life = Duration::from_millis(self.random.u64(0..=CRASH_MS_MAX));
                    let _ = timeout(life, self.state.rest.call(ack)).await;
                    self.add(&records, begun, ShareAction::ReplyWithoutResult);
                    self.crash(&records);
                }
            }
        }
    }

    fn add(&self, records: &[Position], begun: Instant, action: ShareAction) {
        let event = ShareEvent { worker: Arc::clone(&self.name), action, begun, ended: Instant::now() };
        self.state.history().add(records.iter().copied(), &event);
    }

    fn crash(&mut self, records: &[Position]) {
        self.add(records, Instant::now(), ShareAction::Crash);
        self.crashes += 1;
        self.name = format!("worker {}.{}", self.number, self.crashes).into();
    }

    /// Returns the lease and its records, or `None` if the poll returned no records.
    async fn poll(&mut self) -> Option<(String, Vec<Position>)> {
        let records_max = self.random.usize(1..=RECORDS_MAX);
        let topics = [&self.state.target.topic];
        let request = json!({
            "topics": topics, "maxRecords": records_max, "maxWaitMs": WAIT_MS, "leaseMs": LEASE_MS
        });
        let poll: Call<PolledRecords> =
            Call::without_key(&routes::POLL_GROUP, &[&self.state.target.group]).json(&request);
        // If the response is lost, its records stay leased.
        let begun = Instant::now();
        let polled = match self.state.rest.call(poll).await {
            Ok(polled) => polled,
            Err(error) => {
                self.state.report(&self.name, &error);
                sleep(REFUSAL_PAUSE).await;
                return None;
            }
        };
        for PolledRecord { partition, offset, delivery_count } in &polled.records {
            self.add(&[(*partition, *offset)], begun, ShareAction::Receive(*delivery_count));
        }
        let records = polled.records.iter().map(|record| (record.partition, record.offset));
        Some((polled.lease?, records.collect()))
    }

    fn acknowledgement(&self, lease: &str, records: &[Position], reply: &Reply) -> Call<AckResponse> {
        let topic = &self.state.target.topic;
        let position = |(partition, offset): &Position| TopicPartitionOffset {
            topic: topic.clone(),
            partition: *partition,
            offset: *offset,
        };
        let reason = match reply {
            Reply::Reject(reason) => Some(reason.to_string()),
            Reply::Accept | Reply::AcceptAndRelease => None,
        };
        let request = AckRequest {
            lease: lease.to_owned(),
            records: Some(records.iter().map(position).collect()),
            reject: reason.is_some(),
            error: reason,
            release: matches!(reply, Reply::AcceptAndRelease),
            lease_ms: None,
        };
        Call::without_key(&routes::ACK_GROUP, &[&self.state.target.group]).json(&request)
    }

    async fn reply(&self, lease: &str, records: &[Position], reply: Reply) {
        if records.is_empty() && !matches!(reply, Reply::AcceptAndRelease) {
            return;
        }
        let begun = Instant::now();
        let ack = self.acknowledgement(lease, records, &reply);
        let result = self.state.rest.call(ack).await;
        let refused = match &result {
            Ok(response) => response.refused.clone(),
            Err(RestFailure::Refused(problem)) if problem.code == ErrorCode::LeaseExpired => {
                RefusedRecord::in_problem(problem)
            }
            Err(error) => {
                self.state.report(&self.name, error);
                Vec::new()
            }
        };
        let refusals: BTreeMap<Position, AckRefusal> =
            refused.into_iter().map(|record| ((record.partition, record.offset), record.reason)).collect();
        for position in records {
            let action = match (refusals.get(position), &reply) {
                (Some(AckRefusal::Finished), _) => ShareAction::AlreadyFinished,
                (Some(refusal), _) => ShareAction::Refused(*refusal),
                (None, _) if result.is_err() => ShareAction::ReplyWithoutResult,
                (None, Reply::Accept | Reply::AcceptAndRelease) => ShareAction::Accept,
                (None, Reply::Reject(reason)) => ShareAction::Reject(Arc::clone(reason)),
            };
            self.add(&[*position], begun, action);
        }
    }
}
