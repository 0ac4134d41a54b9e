//! Handles producer and consumer requests.

use common::{BrokerId, Offset};

use super::state::Leader;
use crate::{Isolation, ReplicaLog};

/// The `acks` setting of a producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acks {
    /// `0`: no acknowledgement.
    None,
    /// `1`: the leader has stored the record. The record is lost if the leader fails before a
    /// follower has fetched it.
    Leader,
    /// `-1` or `all`: the record is committed.
    All,
}

/// Whether a record can be acknowledged to a producer with `acks=all`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AckStatus {
    Committed,
    /// The record is not committed yet. Return REQUEST_TIMED_OUT if the producer's timeout expires.
    Waiting,
    /// The ISR is too small to commit the record. This can change, so the request keeps waiting.
    /// Return NOT_ENOUGH_REPLICAS_AFTER_APPEND if the producer's timeout expires.
    TooFewReplicas,
}

/// The ISR is smaller than `min.insync.replicas` (NOT_ENOUGH_REPLICAS). Nothing was appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the ISR size is {in_sync}, but `min.insync.replicas` requires {required}")]
pub struct NotEnoughReplicas {
    /// The size of the ISR.
    pub in_sync: usize,
    /// `min.insync.replicas`, or the number of replicas if that is lower.
    pub required: usize,
}

/// Why a leader rejects records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProduceError {
    /// The ISR is too small.
    #[error(transparent)]
    NotEnoughReplicas(#[from] NotEnoughReplicas),
    /// NOT_LEADER_OR_FOLLOWER. See [`Leader::is_cut_off`].
    #[error(
        "this leader has lost contact with the controller and part of the ISR, so another broker may now \
         be the leader; refresh the metadata and retry"
    )]
    CutOff,
}

/// The latest offset is not known yet (OFFSET_NOT_AVAILABLE).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "high watermark {high_watermark} has not reached offset {epoch_start}, where this leader epoch begins"
)]
pub struct OffsetNotAvailable {
    pub high_watermark: Offset,
    /// The offset that the high watermark must reach.
    pub epoch_start: Offset,
}

impl Leader {
    /// Checks whether the leader accepts records from a producer with this `acks` setting.
    pub fn check_produce(&self, acks: Acks, now_ms: i64) -> Result<(), ProduceError> {
        if self.is_cut_off(now_ms) {
            return Err(ProduceError::CutOff);
        }
        if acks == Acks::All && self.is_under_min_isr() {
            let in_sync = self.isr.len();
            let required = self.min_insync_replicas();
            return Err(NotEnoughReplicas { in_sync, required }.into());
        }
        Ok(())
    }

    /// Whether the record at `offset` can be acknowledged to a producer with `acks=all`. Pass the
    /// last record of the batch. This applies to duplicates, too: the first copy may not be
    /// committed yet.
    pub fn ack_status(&self, offset: Offset) -> AckStatus {
        if offset < self.high_watermark {
            AckStatus::Committed
        } else if self.is_under_min_isr() {
            AckStatus::TooFewReplicas
        } else {
            AckStatus::Waiting
        }
    }

    /// The latest offset for a consumer: the result of ListOffsets with timestamp -1, and the upper
    /// bound of a search by timestamp.
    pub fn latest_offset(
        &self,
        isolation: Isolation,
        log: &impl ReplicaLog,
    ) -> Result<Offset, OffsetNotAvailable> {
        let high_watermark = self.high_watermark;
        let epoch_start = self.epoch_start;
        if !self.is_ready() {
            return Err(OffsetNotAvailable { high_watermark, epoch_start });
        }
        Ok(self.positions(log).readable(isolation))
    }

    /// Whether another broker may lead the partition without this leader's knowledge: this broker
    /// has no session, and at least one ISR member has not fetched recently.
    ///
    /// While all ISR members fetch in this leader epoch, none of them knows of an election, and no
    /// other replica can be elected. The partition therefore stays available while the controller
    /// is down.
    ///
    /// A leader that is cut off loses no records, even before it notices, because a commit requires
    /// the whole ISR. The check lets clients find the new leader earlier.
    pub fn is_cut_off(&self, now_ms: i64) -> bool {
        let is_recent = |time_ms: i64| now_ms.saturating_sub(time_ms) <= self.settings.session_timeout_ms;
        let followers = self.isr.iter().filter_map(|id| self.followers.get(id));
        let silent = followers.filter(|follower| !follower.fetched_ms.is_some_and(is_recent)).count();
        !self.in_session && silent > 0
    }

    /// Returns the follower from which a consumer in `rack` should read (KIP-392). The follower
    /// must be in the ISR and in the same rack, not be demoted, and have `fetch_offset` within its
    /// log. If several qualify, the most caught-up one is returned.
    ///
    /// `None` if the consumer should read from this leader. That is also the case if the leader has
    /// no session: it cannot know whether the follower has one, and a follower without a session
    /// would redirect the consumer back.
    pub fn preferred_replica<'a>(
        &self,
        rack: &str,
        fetch_offset: Offset,
        rack_of: impl Fn(BrokerId) -> Option<&'a str>,
    ) -> Option<BrokerId> {
        let is_in_rack = |id: BrokerId| rack_of(id) == Some(rack);
        if is_in_rack(self.me) || !self.in_session {
            return None;
        }
        let works = |id: &BrokerId| self.online.contains_key(id) && self.demoted.iter().all(|it| it.0 != *id);
        let in_rack =
            self.followers.iter().filter(|(id, _)| self.isr.contains(id) && works(id) && is_in_rack(**id));
        let candidates = in_rack.filter_map(|(id, follower)| {
            let end =
                follower.log_end.filter(|end| follower.log_start <= fetch_offset && fetch_offset <= *end)?;
            Some((end, std::cmp::Reverse(*id)))
        });
        candidates.max().map(|(_, std::cmp::Reverse(id))| id)
    }
}
