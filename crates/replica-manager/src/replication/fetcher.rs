//! Fetches records from one leader, for all replicas on this broker that follow it. They share one
//! connection.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_link::{
    controller_link::{ControllerLink, SuspicionReporter},
    image::SharedImage,
};
use common::{BrokerId, PartitionId, TopicId};
use kafka_client::{Address, Connection, ConnectionOptions, FetchSession, RequestError, fetch_session};
use kafka_wire::{ErrorCode, messages::FetchRequest};
use replica::{FetchPosition, LeaderResponse};
use runtime::{StopSignal, blocking};
use tokio::time::Instant;

use super::{
    ReplicationMetrics, ReplicationOptions,
    fetched_partitions::{BACK_OFF, FetchRound, FetchedPartitions},
    messages::{self, PartitionResponse},
};
use crate::partition::{FetchOutcome, Partition, PartitionError, Services};

/// Responses with more record bytes than this are applied on a blocking thread.
const INLINE_BYTES_MAX: usize = 64 * 1024;

/// The time after a response in which the fetcher may begin deletions. All partitions of the leader
/// wait for them.
const DELETION_TIME_MAX: Duration = Duration::from_millis(20);

/// The context that all fetchers of a broker share.
#[derive(Debug, Clone)]
pub(super) struct FetcherContext {
    pub(super) options: ReplicationOptions,
    pub(super) image: SharedImage,
    pub(super) link: ControllerLink,
    pub(super) suspicions: SuspicionReporter,
    pub(super) services: Arc<Services>,
    pub(super) metrics: ReplicationMetrics,
}

/// The task that fetches from one leader.
#[derive(Debug)]
pub(super) struct Fetcher {
    pub(super) leader: BrokerId,
    /// The proof of identity for this leader.
    pub(super) proof: Bytes,
    pub(super) context: FetcherContext,
    pub(super) partitions: Arc<FetchedPartitions>,
}

/// The reason why a fetch failed.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    /// The metadata has no address for the leader, or this broker is not registered.
    #[error("broker {0} has no address in the metadata yet, or this broker is not registered")]
    Unknown(BrokerId),
    /// The request failed.
    #[error(transparent)]
    Call(#[from] RequestError),
    /// The leader has closed the fetch session, or its session state does not match.
    #[error("the fetch session has ended: {0:?}")]
    SessionOver(ErrorCode),
    /// An error for the whole request.
    #[error("the leader refused the fetch: {0:?}")]
    Refused(ErrorCode),
}

/// The connection to the leader. A fetch session does not outlive its connection.
#[derive(Debug, Default)]
struct LeaderConnection {
    connection: Option<Connection>,
    session: FetchSession,
}

/// The response for one requested partition.
struct FetchedPartition {
    key: (TopicId, PartitionId),
    partition: Arc<Partition>,
    position: FetchPosition,
    throttled: bool,
    response: PartitionResponse,
}

impl Fetcher {
    /// Fetches until the broker stops. Each round fetches all partitions that are ready, then waits
    /// until all received records are durable, because the next fetch confirms them.
    pub(super) async fn run(self, stop: StopSignal) {
        let mut leader = LeaderConnection::default();
        let (mut failures, mut turn) = (0, 0_usize);
        // The round whose partitions are in the leader's session.
        let mut previous: Option<FetchRound> = None;
        while !stop.is_requested() {
            turn = turn.wrapping_add(1);
            let now = Instant::now();
            let quota = &self.context.services.throttles().follower;
            let options = &self.context.options;
            let updated = previous.take().and_then(|sent| self.partitions.update(self.leader, options, sent));
            let round =
                updated.unwrap_or_else(|| self.partitions.round(self.leader, options, quota, turn, now));
            if round.awaits_flush || (round.requested.is_empty() && !round.is_update) {
                let due = async {
                    match round.due_at {
                        Some(at) => tokio::time::sleep_until(at).await,
                        None => std::future::pending().await,
                    }
                };
                tokio::select! {
                    () = stop.requested() => return,
                    () = self.partitions.wait_for_change() => {}
                    () = due => {}
                }
                previous = round.is_update.then_some(round);
                continue;
            }
            let Some(fetched) = stop.or(self.fetch(&mut leader, &round)).await else { return };
            match fetched {
                Ok(()) => {
                    failures = 0;
                    previous = leader.session.is_incremental().then_some(round);
                }
                // On the first failure, retry immediately with a full fetch. A second identical
                // response means that the leader refuses the fetch.
                Err(FetchError::SessionOver(code)) if failures == 0 => {
                    leader.session.on_error(code);
                    failures = 1;
                }
                Err(error) => {
                    leader.session.restart();
                    self.report(&error, leader.connection.take().is_some(), failures);
                    failures = failures.saturating_add(1);
                    let pause = tokio::time::sleep(BACK_OFF.jittered_pause(failures, fastrand::f64()));
                    tokio::select! {
                        () = stop.requested() => return,
                        () = self.partitions.new_partition(self.leader, &round.partitions) => failures = 0,
                        () = pause => {}
                    }
                }
            }
        }
    }

    /// Sends one request and applies the response.
    async fn fetch(&self, leader: &mut LeaderConnection, round: &FetchRound) -> Result<(), FetchError> {
        let LeaderConnection { connection, session } = leader;
        let unknown = || FetchError::Unknown(self.leader);
        let broker_epoch = self.context.link.status().broker_epoch.ok_or_else(unknown)?;
        let open = match connection.take().filter(|connection| !connection.is_closed()) {
            Some(open) => open,
            None => self.connect(self.address().ok_or_else(unknown)?).await?,
        };
        let open = connection.insert(open);
        let due_in = round.due_at.map(|at| at.saturating_duration_since(Instant::now()));
        let wait = due_in.map_or(round.wait, |due| due.min(round.wait).max(Duration::from_millis(1)));
        let identity = (broker_epoch, self.proof.clone());
        let mut request = messages::request(&self.context.options, identity, &round.requested, wait);
        if round.is_update {
            session.apply_to_changes(&mut request);
        } else {
            session.apply_to(&mut request);
        }
        let pending = open.start::<FetchRequest>(&request, i16::MAX, wait).await?;
        let response = tokio::select! {
            biased;
            response = pending.response() => Some(response?),
            // The leader may delay this response while the new partition waits.
            () = self.partitions.new_partition(self.leader, &round.partitions), if !round.expects_more => None,
            () = self.context.image.wait_for_failure(self.leader) => None,
        };
        let Some(response) = response else {
            *connection = None;
            session.restart();
            return Ok(());
        };
        self.context.metrics.fetched();
        if FetchSession::is_session_error(response.error_code) {
            return Err(FetchError::SessionOver(response.error_code));
        }
        if !response.error_code.is_none() {
            return Err(FetchError::Refused(response.error_code));
        }
        session.on_response(response.session_id);
        let results = messages::partition_responses(response.responses).filter_map(|(key, response)| {
            let (partition, position, throttled) = round.partitions.get(&key)?;
            let (partition, position, throttled) = (Arc::clone(partition), *position, *throttled);
            Some(FetchedPartition { key, partition, position, throttled, response })
        });
        let results: Vec<_> = results.collect();
        self.apply(results).await;
        Ok(())
    }

    async fn connect(&self, address: Address) -> Result<Connection, FetchError> {
        let options = ConnectionOptions {
            client_id: format!("dmq-broker-{}-fetcher", self.context.options.broker_id),
            connection_setup_timeout: self.context.options.session_timeout,
            request_timeout: self.context.options.socket_timeout,
            max_in_flight: 1,
            ..ConnectionOptions::default()
        };
        let connection = Connection::open(&address, &options).await?;
        if connection.versions().highest_common::<FetchRequest>(i16::MAX) < Some(fetch_session::VERSION_MIN) {
            let api = kafka_wire::ApiKey::Fetch;
            return Err(RequestError::Version { address, api }.into());
        }
        tracing::debug!(
            event = "replication.connected", leader = %self.leader, %address,
            "connected to a leader",
        );
        Ok(connection)
    }

    fn address(&self) -> Option<Address> {
        self.context.image.kafka_address_of(self.leader).map(Address::from)
    }

    /// Applies the results to the partitions.
    async fn apply(&self, results: Vec<FetchedPartition>) {
        let records = |result: &FetchedPartition| match &result.response {
            PartitionResponse::Fetched(_, records) => records.len(),
            PartitionResponse::Refused(_) => 0,
        };
        let bytes: usize = results.iter().map(records).sum();
        let throttled = results.iter().filter(|result| result.throttled).map(records).sum();
        if throttled > 0 {
            self.context.services.throttles().follower.spend(throttled, Instant::now());
        }
        self.context.metrics.received(bytes);
        // Truncations and deletions sync the log.
        let blocks = |result: &FetchedPartition| match &result.response {
            PartitionResponse::Fetched(LeaderResponse::Records { log_start, high_watermark }, records) => {
                let removes_clean_mark = result.partition.has_clean_mark() && !records.is_empty();
                // A replica that is behind may have to empty its log.
                let is_behind = *high_watermark > result.position.fetch_offset;
                removes_clean_mark || is_behind || *log_start > result.position.log_start
            }
            PartitionResponse::Fetched(..) => true,
            PartitionResponse::Refused(_) => false,
        };
        let (partitions, metrics) = (Arc::clone(&self.partitions), self.context.metrics.clone());
        let deletions_end = Instant::now() + DELETION_TIME_MAX;
        let apply_result = move |result| apply_one(&partitions, &metrics, result, deletions_end);
        if bytes <= INLINE_BYTES_MAX && !results.iter().any(blocks) {
            results.into_iter().for_each(apply_result);
            return;
        }
        let apply = move || results.into_iter().for_each(apply_result);
        blocking::run(apply).await;
    }

    /// Logs an error when it first occurs. Reports lost connections to the controller, so that it
    /// detects a crashed leader sooner.
    fn report(&self, error: &FetchError, was_connected: bool, failures: u32) {
        self.context.metrics.failed();
        if failures == 0 {
            tracing::warn!(
                event = "replication.fetch_failed", leader = %self.leader, %error,
                "cannot fetch from the leader",
            );
        }
        if was_connected
            && matches!(
                error,
                FetchError::Call(RequestError::NoResponse { .. } | RequestError::NotSent { .. })
            )
        {
            self.context.suspicions.report(self.leader, format!("replication: {error}"));
        }
    }
}

fn apply_one(
    partitions: &FetchedPartitions,
    metrics: &ReplicationMetrics,
    result: FetchedPartition,
    deletions_end: Instant,
) {
    let FetchedPartition { key, partition, position, response, .. } = result;
    let (name, leader) = (partition.name(), position.leader);
    let failed = || partitions.record_failure(&key, None, Instant::now());
    let outcome = match response {
        PartitionResponse::Fetched(result, records) => {
            if !records.is_empty() && partition.has_clean_mark() {
                partition.remove_clean_mark();
            }
            partition.apply_fetch_until(&position, &result, &records, Some(deletions_end))
        }
        PartitionResponse::Refused(error) => {
            if partitions.record_failure(&key, Some(error), Instant::now()) {
                tracing::debug!(
                    event = "replication.refused", partition = %name, %leader, ?error,
                    "the leader refused the fetch for a partition; retrying later",
                );
            }
            return;
        }
    };
    match outcome {
        Ok(FetchOutcome::Progress) => partitions.record_progress(&key),
        Ok(FetchOutcome::NoProgress) => {
            failed();
        }
        Ok(FetchOutcome::CommittedLost { to }) => {
            metrics.committed_lost();
            if failed() {
                tracing::error!(
                    event = "replication.committed_lost", partition = %name, %leader,
                    leader_end = %to, log_end = %position.fetch_offset,
                    "the leader is missing committed records that this replica has, so the replica stops \
                     fetching",
                );
            }
        }
        Err(PartitionError::Storage(error)) => {
            if failed() {
                tracing::warn!(event = "replication.not_appended", partition = %name, %leader, "{error}");
            }
        }
        // The partition's role has changed in the meantime. The router has been notified.
        Err(_) => {}
    }
}
