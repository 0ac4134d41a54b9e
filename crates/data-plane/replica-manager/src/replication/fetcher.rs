//! The connection to one leader, for all replicas on this broker that follow it.
//!
//! Nothing polls, so a lost wake-up stops replication. Each source of work therefore records its
//! work before it notifies, and each wait first checks for recorded work. The loop may then cancel
//! any wait in `select!`, because a cancelled wait consumes nothing.

use std::{io, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use common::{BrokerEpoch, BrokerId, BrokerStatus};
use kafka_client::{Address, ConnectionOptions};
use kafka_wire::{
    decode_response, encode_request,
    messages::{FetchRequest, fetch::ReplicaState},
};
use metadata_cache::{
    controller_handle::{ControllerHandle, SuspicionReporter},
    image::SharedImage,
};
use tokio::{
    io::AsyncWriteExt as _,
    time::{Instant, sleep, timeout},
};
use transport::Stream;

use super::{
    ReplicationMetrics, ReplicationOptions,
    assignment::Assignment,
    frames::{Inbox, SMALL_FRAME_BYTES, invalid_message},
    messages::{FollowerMessage, LeaderMessage},
    receiver::Receiver,
    retry::BACK_OFF,
};
use crate::{
    cleanup::cleaner::Cleaner,
    partition::{Services, links::Link, throttle::Quota},
};

/// The version of the Fetch request that opens a stream.
const HANDSHAKE_VERSION: i16 = 17;

/// The context that all fetchers of a broker share.
#[derive(Debug, Clone)]
pub(super) struct FetcherContext {
    pub(super) options: ReplicationOptions,
    pub(super) image: SharedImage,
    pub(super) services: Arc<Services>,
    pub(super) link: ControllerHandle,
    pub(super) suspicions: SuspicionReporter,
    pub(super) cleaner: Arc<Cleaner>,
    pub(super) quota: Arc<Quota>,
    pub(super) metrics: ReplicationMetrics,
}

/// The task that fetches from one leader.
#[derive(Debug)]
pub(super) struct Fetcher {
    pub(super) leader: BrokerId,
    /// The proof of identity for this leader.
    pub(super) proof: Bytes,
    pub(super) context: FetcherContext,
    pub(super) assignment: Arc<Assignment>,
    pub(super) link: Arc<Link>,
}

impl Fetcher {
    /// Whether the leader has partitions for this broker, or one of the two is demoted. In that
    /// case, only this connection can show that the link works again.
    fn is_needed(&self) -> bool {
        self.assignment.len() > 0
            || self.context.image.read(|state| {
                let is_demoted = |id| state.broker(id).is_some_and(|it| it.demotion.is_some());
                state.broker(self.leader).is_some_and(|it| it.status == BrokerStatus::Online)
                    && (is_demoted(self.leader) || is_demoted(self.context.options.broker_id))
            })
    }

    /// Keeps a connection while it is needed. Runs until it is dropped.
    pub(super) async fn run(self) {
        let mut failures = 0_u32;
        loop {
            if !self.is_needed() {
                self.link.set_last_message(None);
                self.assignment.wait_for_addition().await;
                failures = 0;
            }
            self.link.expect_messages();
            let ended = tokio::select! {
                biased;
                ended = self.connect_and_follow(&mut failures) => ended,
                // A lost host leaves the connection open until the socket timeout.
                () = self.context.image.wait_for_failure(self.leader) => Ok(()),
            };
            let Err(error) = ended else { continue };
            self.context.metrics.failed_fetches.inc();
            self.link.set_error(error.to_string());
            if error.kind() == io::ErrorKind::TimedOut && !self.context.services.has_session() {
                self.link.timed_out.notify_waiters();
            }
            // A leader that shuts down closes its connections.
            let status = self.context.image.read(|state| state.broker(self.leader).map(|it| it.status));
            if failures == 0 && status != Some(BrokerStatus::Draining) {
                tracing::warn!(
                    event = "replication.fetch_failed", leader = %self.leader, %error,
                    "cannot fetch from the leader",
                );
            }
            failures = failures.saturating_add(1);
            let pause = BACK_OFF.jittered_pause(failures, fastrand::f64());
            if timeout(pause, self.assignment.wait_for_addition()).await.is_ok() {
                failures = 1;
            }
        }
    }

    async fn connect_and_follow(&self, failures: &mut u32) -> io::Result<()> {
        let FetcherContext { options, image, link, suspicions, .. } = &self.context;
        let known = image.kafka_address_of(self.leader).map(Address::from).zip(link.status().broker_epoch);
        let (address, epoch) = known.ok_or_else(|| {
            io::Error::other("the leader has no address in the metadata, or this broker is not registered")
        })?;
        let mut stream =
            transport::connect_within(&address.host, options.session_timeout, self.connect(&address, epoch))
                .await
                .map_err(|error| {
                    io::Error::new(error.kind(), format!("cannot connect to {address}: {error}"))
                })?;
        tracing::debug!(event = "replication.connected", leader = %self.leader, %address, "connected to a leader");
        let started = Instant::now();
        let ended = self.follow(&mut stream, epoch).await;
        // A leader that accepts and closes at once must not reset the back-off.
        if started.elapsed() >= options.heartbeat_interval {
            *failures = 0;
        }
        // The controller then checks the leader, and detects a crash before its session ends.
        ended.inspect_err(|error| suspicions.report(self.leader, format!("replication: {error}")))
    }

    /// Opens a stream with a Fetch request that has this broker's identity and no partitions.
    async fn connect(&self, address: &Address, epoch: BrokerEpoch) -> io::Result<Stream> {
        let ReplicationOptions { broker_id, response_bytes_max, .. } = self.context.options;
        let replica_state =
            ReplicaState { replica_id: broker_id.0, replica_epoch: epoch.0, proof: self.proof.clone() };
        let request =
            FetchRequest { replica_state, max_bytes: response_bytes_max, ..FetchRequest::default() };
        let client_id = format!("dmq-broker-{broker_id}-fetcher");
        let frame =
            encode_request(0, Some(&client_id), HANDSHAKE_VERSION, &request).map_err(io::Error::other)?;
        let mut stream = transport::connect(&address.host, address.port).await?;
        stream.write_all(&frame.into_bytes().unwrap_or_default()).await?;
        stream.flush().await?;
        let mut inbox = Inbox::new(SMALL_FRAME_BYTES);
        let frame = loop {
            match inbox.next_frame()? {
                Some(frame) => break frame,
                None => inbox.read(&mut stream).await?,
            }
        };
        let (_, response) =
            decode_response::<FetchRequest>(&frame, HANDSHAKE_VERSION).map_err(io::Error::other)?;
        match response.error_code {
            code if code.is_none() => Ok(stream),
            code => Err(io::Error::other(format!("the leader refused the fetch: {code:?}"))),
        }
    }

    /// Replicates until the connection fails, is no longer needed, or has an outdated broker epoch.
    async fn follow(&self, stream: &mut Stream, epoch: BrokerEpoch) -> io::Result<()> {
        let FetcherContext { options, link, quota, metrics, services, .. } = &self.context;
        let queued_bytes_max = usize::try_from(options.response_bytes_max).unwrap_or(usize::MAX);
        let (mut input, output) = stream.split();
        let mut inbox = Inbox::new(ConnectionOptions::default().response_bytes_max);
        let mut receiver = Receiver::new(
            self.leader,
            Arc::clone(&self.assignment),
            Arc::clone(&self.context.cleaner),
            metrics.clone(),
        );
        let mut heartbeat = pin!(sleep(options.heartbeat_interval));
        let mut is_heartbeat_due = true;
        let mut received_at = Instant::now();
        let mut sampler = self.link.sampler();
        loop {
            while let Some(mut frame) = inbox.next_frame()? {
                let message = LeaderMessage::decode(&mut frame).ok_or_else(invalid_message)?;
                receiver.handle(message, frame);
            }
            receiver.run_round();
            if std::mem::take(&mut is_heartbeat_due) || receiver.throttled_bytes > 0 {
                if !self.is_needed() || link.status().broker_epoch != Some(epoch) {
                    return Ok(());
                }
                self.link.set_last_message(Some(received_at));
                sampler.sample(&output);
                heartbeat.as_mut().reset(send_heartbeat(&mut receiver, quota, options.heartbeat_interval));
            }
            let is_blocked = !receiver.outbox.send(&output)?;
            // While appends are behind, unread frames stay in the socket and slow the leader down.
            let has_room = receiver.queued_bytes < queued_bytes_max && receiver.congested.is_none();
            tokio::select! {
                read = inbox.read(&mut input), if has_room => {
                    read?;
                    received_at = Instant::now();
                    metrics.fetches.inc();
                }
                ready = output.writable(), if is_blocked => ready?,
                () = receiver.wait_for_work() => {}
                () = &mut heartbeat => {
                    is_heartbeat_due = true;
                    inbox.release_spare();
                    // Silence proves nothing while this side does not read.
                    let silence = received_at.elapsed();
                    // After a longer outage, TCP would retransmit only every few seconds.
                    let is_cut_off = silence > options.session_timeout && !services.has_session();
                    if !has_room {
                        received_at = Instant::now();
                    } else if is_cut_off || silence > options.socket_timeout {
                        return Err(io::Error::new(io::ErrorKind::TimedOut, "the leader does not respond"));
                    }
                }
            }
            // If a branch is always ready, the loop would never yield otherwise.
            tokio::task::consume_budget().await;
        }
    }
}

/// Sends a heartbeat with the remaining bytes of the throttle. Returns when the next one is due.
pub(super) fn send_heartbeat(receiver: &mut Receiver, quota: &Quota, interval: Duration) -> Instant {
    let now = Instant::now();
    quota.spend(std::mem::take(&mut receiver.throttled_bytes), now);
    let (allowance, next) = match quota.allowance(now) {
        Ok(bytes) => (bytes.and_then(|bytes| u32::try_from(bytes).ok()).unwrap_or(u32::MAX), now + interval),
        Err(refilled) => (0, refilled.min(now + interval)),
    };
    if receiver.can_send() {
        receiver.send(FollowerMessage::Heartbeat(allowance));
    }
    next
}
