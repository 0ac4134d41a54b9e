//! The connection of one follower, on its leader.

use std::{convert::Infallible, io, pin::pin, sync::Arc, time::Duration};

use common::{BrokerEpoch, BrokerId, PartitionId, TopicId};
use runtime::budget::Account;
use tokio::time::{Instant, sleep};
use transport::Stream;

use super::{
    frames::{Inbox, invalid_message},
    messages::{FollowerMessage, HEAD_BYTES_MAX},
    sender::Sender,
};
use crate::partition::{Partition, Services, throttle::Quota};

/// How long new high watermarks wait for records with which they can share a system call. No
/// producer waits for them.
const OFFSETS_DELAY: Duration = Duration::from_millis(5);

/// A connection is closed after a period of this length in which the follower has read nothing. A
/// healthy one reads at least the responses to its heartbeats.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A follower that has proven its identity.
#[derive(Debug, Clone, Copy)]
pub struct FollowerHandshake {
    pub broker_id: BrokerId,
    /// The epoch of its registration (KIP-903).
    pub broker_epoch: BrokerEpoch,
    /// Its memory for records that are not appended yet, in bytes.
    pub buffer_bytes: usize,
}

/// The broker that serves a follower.
pub trait LeaderHost: Send + Sync {
    fn services(&self) -> &Services;

    /// Returns the bandwidth limit that all followers share.
    fn quota(&self) -> &Quota;

    fn replica(&self, topic: TopicId, partition: PartitionId) -> Option<Arc<Partition>>;

    fn count_sent(&self, bytes: usize);

    fn count_refused(&self);
}

/// Sends records to a follower and applies its confirmations. `memory` pays for the records.
///
/// # Errors
/// Returns the reason why the connection has ended.
pub async fn serve_follower(
    stream: &mut Stream,
    host: Arc<dyn LeaderHost>,
    follower: FollowerHandshake,
    memory: Account,
) -> io::Result<Infallible> {
    let (mut input, output) = stream.split();
    let mut inbox = Inbox::new(HEAD_BYTES_MAX);
    let mut sampler = host.services().links.to(follower.broker_id).sampler();
    let mut sender = Sender::new(host, follower, memory);
    let mut delay = pin!(sleep(OFFSETS_DELAY));
    let mut stall_check = pin!(sleep(STALL_TIMEOUT));
    let mut is_blocked = false;
    let mut is_delaying = false;
    let mut has_sent = false;
    loop {
        if sender.has_expired() {
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "the follower was silent for a whole session",
            ));
        }
        let mut needs_input = false;
        while !needs_input && sender.accepts_messages() {
            match inbox.next_frame()? {
                Some(mut frame) => {
                    let message = FollowerMessage::decode(&mut frame).ok_or_else(invalid_message)?;
                    if let FollowerMessage::Heartbeat(_) = message {
                        sampler.sample(&output);
                    }
                    sender.handle(message);
                }
                None => needs_input = true,
            }
        }
        sender.run_round();
        let unsent = sender.outbox.len();
        if sender.take_urgency() || is_blocked {
            is_blocked = !sender.outbox.send(&output)?;
            is_delaying = false;
            has_sent |= sender.outbox.len() < unsent;
            sender.adjust_memory();
        } else if unsent > 0 && !is_delaying {
            is_delaying = true;
            delay.as_mut().reset(Instant::now() + OFFSETS_DELAY);
        }
        let has_messages = !needs_input && sender.accepts_messages();
        tokio::select! {
            read = inbox.read(&mut input), if needs_input => read?,
            ready = output.writable(), if is_blocked => ready?,
            () = sender.wait_for_work() => {}
            () = tokio::task::yield_now(), if has_messages => {}
            () = &mut delay, if is_delaying => {
                is_delaying = false;
                sender.set_urgent();
            }
            () = &mut stall_check => {
                if !std::mem::take(&mut has_sent) {
                    return Err(io::Error::new(io::ErrorKind::TimedOut, "the follower does not respond"));
                }
                stall_check.as_mut().reset(Instant::now() + STALL_TIMEOUT);
            }
        }
        tokio::task::consume_budget().await;
    }
}
