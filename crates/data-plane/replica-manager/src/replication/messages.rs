//! The messages between a follower and its leader (ADR 0009).
//!
//! Each message is a frame with a one-byte tag and big-endian fields of fixed size. Records or a
//! producer snapshot fill the rest of the frame.

use bytes::{Buf, BufMut};
use common::{LeaderEpoch, Offset, PartitionId, TopicId};
use replica::{EpochEnd, FetchPosition, LeaderResponse};
use uuid::Uuid;

pub(super) type PartitionKey = (TopicId, PartitionId);

/// Identifies one attempt to follow a partition. A connection never reuses an id, so both sides can
/// ignore the messages that were in flight when a subscription ended.
pub(super) type SubscriptionId = u64;

/// An upper bound for a message without records, in bytes.
pub(super) const HEAD_BYTES_MAX: usize = 128;

/// The durable position of a follower in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerReport {
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) durable_end: Offset,
    pub(super) last_epoch: Option<LeaderEpoch>,
    pub(super) log_start: Offset,
    pub(super) high_watermark: Offset,
    /// Whether the follower's allowance applies while the replica catches up.
    pub(super) is_throttled: bool,
    /// Whether only the reserve is left on the follower's disk.
    pub(super) is_full: bool,
}

/// A message from a follower to its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowerMessage {
    /// All subscriptions are still valid. Throttled ones may receive this many bytes from now on.
    Heartbeat(u32),
    /// Requests all records after this position, and confirms those before it.
    Subscribe(SubscriptionId, PartitionKey, FollowerReport),
    /// Reports the end of a log that accepts no records, for an unsure leader. Confirms nothing.
    Compare(SubscriptionId, PartitionKey, FollowerReport),
    /// Confirms records.
    Confirm(SubscriptionId, FollowerReport),
    Unsubscribe(SubscriptionId),
}

/// A message from a leader to a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderMessage {
    /// The response to a heartbeat.
    Heartbeat,
    /// A change for a log that ends at this offset. Unless it is [`LeaderResponse::Records`], it
    /// ends the subscription.
    Update(SubscriptionId, Offset, LeaderResponse),
    /// Ends a subscription. The follower subscribes again after a pause.
    Refused {
        id: SubscriptionId,
        /// Whether the next attempt is likely to succeed, for example after a metadata update.
        is_temporary: bool,
    },
}

impl FollowerReport {
    pub(super) fn new(position: &FetchPosition, is_throttled: bool, is_full: bool) -> Self {
        let FetchPosition { leader_epoch, log_start, high_watermark, .. } = *position;
        let durable_end = position.fetch_offset;
        let last_epoch = position.last_fetched_epoch;
        Self { leader_epoch, durable_end, last_epoch, log_start, high_watermark, is_throttled, is_full }
    }

    fn encode(&self, out: &mut impl BufMut) {
        out.put_i32(self.leader_epoch.0);
        out.put_i64(self.durable_end.0);
        out.put_i32(self.last_epoch.map_or(-1, |epoch| epoch.0));
        out.put_i64(self.log_start.0);
        out.put_i64(self.high_watermark.0);
        out.put_u8(self.is_throttled.into());
        out.put_u8(self.is_full.into());
    }

    fn decode(frame: &mut impl Buf) -> Option<Self> {
        Some(Self {
            leader_epoch: epoch(frame)?,
            durable_end: offset(frame)?,
            last_epoch: Some(epoch(frame)?).filter(|epoch| epoch.0 >= 0),
            log_start: offset(frame)?,
            high_watermark: offset(frame)?,
            is_throttled: frame.try_get_u8().ok()? != 0,
            is_full: frame.try_get_u8().ok()? != 0,
        })
    }
}

impl FollowerMessage {
    /// Writes the message without the length of its frame.
    pub fn encode(&self, out: &mut impl BufMut) {
        match *self {
            Self::Heartbeat(allowance) => {
                out.put_u8(b'H');
                out.put_u32(allowance);
            }
            Self::Subscribe(id, (topic, partition), report)
            | Self::Compare(id, (topic, partition), report) => {
                put_head(out, if matches!(self, Self::Compare(..)) { b'L' } else { b'S' }, id);
                out.put_u128(topic.0.as_u128());
                out.put_i32(partition.0);
                report.encode(out);
            }
            Self::Confirm(id, report) => {
                put_head(out, b'C', id);
                report.encode(out);
            }
            Self::Unsubscribe(id) => put_head(out, b'U', id),
        }
    }

    /// Reads a message. `None` if it is invalid.
    pub fn decode(frame: &mut impl Buf) -> Option<Self> {
        let tag = frame.try_get_u8().ok()?;
        if tag == b'H' {
            return frame.try_get_u32().ok().map(Self::Heartbeat);
        }
        let id = frame.try_get_u64().ok()?;
        match tag {
            b'S' | b'L' => {
                let topic = TopicId(Uuid::from_u128(frame.try_get_u128().ok()?));
                let partition = PartitionId(frame.try_get_i32().ok()?);
                let new = if tag == b'L' { Self::Compare } else { Self::Subscribe };
                Some(new(id, (topic, partition), FollowerReport::decode(frame)?))
            }
            b'C' => Some(Self::Confirm(id, FollowerReport::decode(frame)?)),
            b'U' => Some(Self::Unsubscribe(id)),
            _ => None,
        }
    }
}

impl LeaderMessage {
    /// Writes the message without the length of its frame, and without records.
    pub fn encode(&self, out: &mut impl BufMut) {
        match *self {
            Self::Heartbeat => out.put_u8(b'H'),
            Self::Refused { id, is_temporary } => {
                put_head(out, b'X', id);
                out.put_u8(is_temporary.into());
            }
            Self::Update(id, from, response) => {
                match response {
                    LeaderResponse::Records { high_watermark, log_start } => {
                        put_head(out, b'R', id);
                        out.put_i64(high_watermark.0);
                        out.put_i64(log_start.0);
                    }
                    LeaderResponse::Diverged(EpochEnd { epoch, end }) => {
                        put_head(out, b'D', id);
                        out.put_i32(epoch.0);
                        out.put_i64(end.0);
                    }
                    LeaderResponse::OutOfRange { log_start } => {
                        put_head(out, b'O', id);
                        out.put_i64(log_start.0);
                    }
                }
                out.put_i64(from.0);
            }
        }
    }

    /// Reads a message, and leaves its records in `frame`. `None` if it is invalid.
    pub fn decode(frame: &mut impl Buf) -> Option<Self> {
        let tag = frame.try_get_u8().ok()?;
        if tag == b'H' {
            return Some(Self::Heartbeat);
        }
        let id = frame.try_get_u64().ok()?;
        let response = match tag {
            b'X' => return Some(Self::Refused { id, is_temporary: frame.try_get_u8().ok()? != 0 }),
            b'R' => LeaderResponse::Records { high_watermark: offset(frame)?, log_start: offset(frame)? },
            b'D' => LeaderResponse::Diverged(EpochEnd { epoch: epoch(frame)?, end: offset(frame)? }),
            b'O' => LeaderResponse::OutOfRange { log_start: offset(frame)? },
            _ => return None,
        };
        Some(Self::Update(id, offset(frame)?, response))
    }
}

fn put_head(out: &mut impl BufMut, tag: u8, id: SubscriptionId) {
    out.put_u8(tag);
    out.put_u64(id);
}

fn offset(frame: &mut impl Buf) -> Option<Offset> {
    frame.try_get_i64().ok().filter(|offset| *offset >= 0).map(Offset)
}

fn epoch(frame: &mut impl Buf) -> Option<LeaderEpoch> {
    frame.try_get_i32().ok().map(LeaderEpoch)
}
