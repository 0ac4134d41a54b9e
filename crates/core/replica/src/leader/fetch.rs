//! Handles follower fetches. Each fetch confirms that the follower has durably stored all records
//! below its fetch offset.

use common::{BrokerEpoch, BrokerId, LeaderEpoch, Offset};

use super::state::{Effects, FollowerState, Leader};
use crate::{EpochEnd, ReplicaLog, epochs};

/// A follower outside the ISR keeps up if it lags by less than this, or by one fetch. Producers
/// then wait until it has closed the gap.
const JOINING_LAG_MS: i64 = 250;

/// A follower's position in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerFetch {
    pub broker_id: BrokerId,
    /// The follower's broker epoch (KIP-903).
    pub broker_epoch: BrokerEpoch,
    /// The leader epoch that the follower is following. The follower has already truncated its log
    /// for this epoch.
    pub leader_epoch: LeaderEpoch,
    /// The follower has durably stored all records below this offset.
    pub fetch_offset: Offset,
    /// The leader epoch of the last of these records. `None` if it is unknown.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    pub log_start: Offset,
    /// The high watermark that the follower knows.
    pub high_watermark: Offset,
}

/// How the leader responds to a valid follower fetch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FetchDecision {
    /// Return the records from the fetch offset to the log end, and the high watermark.
    Read {
        /// The high watermark for the response.
        high_watermark: Offset,
        effects: Effects,
    },
    /// The logs diverge. Instead of records, return this epoch end as `diverging_epoch`. The
    /// follower truncates its log to that offset or below.
    Diverged(EpochEnd),
}

/// The leader epoch in a request differs from this replica's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WrongEpoch {
    /// FENCED_LEADER_EPOCH: the client has not learned of the latest election yet.
    #[error("leader epoch {requested} is outdated; the current one is {current}")]
    Fenced { requested: LeaderEpoch, current: LeaderEpoch },
    /// UNKNOWN_LEADER_EPOCH: this broker has not learned of the latest election yet.
    #[error("leader epoch {requested} is unknown; the latest known one is {current}")]
    Unknown { requested: LeaderEpoch, current: LeaderEpoch },
}

/// Why the leader rejects a follower's fetch. A rejected fetch confirms no records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FetchError {
    /// The follower has a different leader epoch.
    #[error(transparent)]
    Epoch(#[from] WrongEpoch),
    /// The broker has no replica of this partition in the newest metadata (NOT_LEADER_OR_FOLLOWER).
    /// It should refresh its metadata.
    #[error("broker {0} is not a replica of this partition")]
    NotAReplica(BrokerId),
    /// The broker has registered again since the fetch was sent (STALE_BROKER_EPOCH).
    #[error("broker epoch {requested} of broker {broker_id} is outdated; the current one is {current}")]
    StaleBrokerEpoch {
        /// The follower.
        broker_id: BrokerId,
        requested: BrokerEpoch,
        /// The newest known broker epoch.
        current: BrokerEpoch,
    },
    /// OFFSET_OUT_OF_RANGE. The response contains the log start (`log_start_offset`), from which
    /// the follower can restart.
    #[error("fetch offset {requested} is outside the log, which contains offsets {log_start} to {log_end}")]
    OutOfRange { requested: Offset, log_start: Offset, log_end: Offset },
}

impl Leader {
    /// Handles a follower's fetch. The fetch confirms records only if it has the current leader
    /// epoch and the follower's newest registration, and if the follower's log is a prefix of this
    /// log.
    pub fn on_fetch(
        &mut self,
        fetch: &FollowerFetch,
        log: &impl ReplicaLog,
        now_ms: i64,
    ) -> Result<FetchDecision, FetchError> {
        self.check_epoch(Some(fetch.leader_epoch))?;
        let id = fetch.broker_id;
        let follower = **self.followers.get(&id).ok_or(FetchError::NotAReplica(id))?;
        let newest_epoch = follower.broker_epoch.max(self.online.get(&id).copied());
        if let Some(current) = newest_epoch.filter(|newest| fetch.broker_epoch < *newest) {
            return Err(FetchError::StaleBrokerEpoch {
                broker_id: id,
                requested: fetch.broker_epoch,
                current,
            });
        }
        let log_start = log.log_start();
        let log_end = log.log_end();
        let requested = fetch.fetch_offset;
        let out_of_range = FetchError::OutOfRange { requested, log_start, log_end };
        if requested < log_start {
            return Err(out_of_range);
        }
        if let Some(epoch) = fetch.last_fetched_epoch.filter(|_| fetch.log_start < requested) {
            let end = self.end_of_epoch(epoch, log).ok_or(out_of_range)?;
            if end.epoch < epoch || end.end < requested {
                return Ok(FetchDecision::Diverged(end));
            }
            // The epoch may have ended anywhere below the log start. The follower can then have
            // producers and transactions of replaced records, so it must take those of this log.
            let is_deleted = epoch < log.epochs().first().map_or(self.leader_epoch, |(first, _)| *first);
            let is_committed = fetch.high_watermark >= requested && !self.settings.committed_may_be_lost;
            if requested == log_start && log_start > Offset(0) && is_deleted && !is_committed {
                return Err(out_of_range);
            }
        }
        if requested > log_end {
            return Err(out_of_range);
        }
        self.record_fetch(fetch, follower, log_end, now_ms);
        let effects = self.reevaluate(log, now_ms);
        Ok(FetchDecision::Read { high_watermark: self.high_watermark, effects })
    }

    /// Whether the follower that sent `fetch` has committed records that this leader lacks, because
    /// the leader's log is an older copy. The leader should then step down. The exception is a
    /// leader that has committed records in its own epoch: either choice loses records, so an
    /// operator has to decide.
    ///
    /// All records that were committed before this leader epoch are below `epoch_start`, and all
    /// later ones are below the leader's high watermark.
    pub fn lacks_committed(&self, fetch: &FollowerFetch) -> bool {
        let FollowerFetch { broker_id, broker_epoch, leader_epoch, fetch_offset, high_watermark, .. } =
            *fetch;
        !self.settings.committed_may_be_lost
            && leader_epoch == self.leader_epoch
            && self.followers.contains_key(&broker_id)
            && self.online.get(&broker_id) == Some(&broker_epoch)
            && high_watermark <= fetch_offset
            && high_watermark > self.epoch_start
            && self.high_watermark <= self.epoch_start
    }

    /// Returns the end of a leader epoch in this leader's log, for OffsetForLeaderEpoch and to
    /// validate each fetch. An epoch without records ends where the next one begins. `None` if the
    /// epoch is newer than the leader's.
    pub fn end_of_epoch(&self, requested: LeaderEpoch, log: &impl ReplicaLog) -> Option<EpochEnd> {
        let log_end = log.log_end();
        match requested.cmp(&self.leader_epoch) {
            std::cmp::Ordering::Greater => None,
            std::cmp::Ordering::Equal => Some(EpochEnd { epoch: requested, end: log_end }),
            std::cmp::Ordering::Less => {
                // If the log has no epochs, the leader's own epoch is the first one. It begins at
                // the log end at the election.
                let end_before_own_epoch = EpochEnd { epoch: requested, end: self.epoch_start };
                let end = epochs::find_epoch_end(log.epochs(), requested, log_end);
                Some(end.unwrap_or(end_before_own_epoch))
            }
        }
    }

    /// Checks the leader epoch in a request. `None` is always valid; consumers can omit the epoch.
    pub fn check_epoch(&self, requested: Option<LeaderEpoch>) -> Result<(), WrongEpoch> {
        WrongEpoch::check(requested, self.leader_epoch)
    }

    /// Records the progress of a follower.
    ///
    /// A broker process never loses records that it has confirmed, except after a reset, which it
    /// reports only in another leader epoch (see
    /// [`may_reset`](crate::PartitionMetadata::may_reset)). A lower offset from the same
    /// registration must therefore come from a delayed fetch and is ignored.
    fn record_fetch(&mut self, fetch: &FollowerFetch, known: FollowerState, log_end: Offset, now_ms: i64) {
        let is_same = known.broker_epoch == Some(fetch.broker_epoch);
        let caught_up_now = (fetch.fetch_offset >= log_end).then_some(now_ms);
        let target = known.target.filter(|_| is_same);
        let caught_up_then = target.filter(|(end, _)| fetch.fetch_offset >= *end).map(|(_, at_ms)| at_ms);
        // Several transfers are in flight, so a follower needs several fetches to reach it.
        let pending_target = target.filter(|(end, at_ms)| {
            fetch.fetch_offset < *end
                && (self.may_be_in_isr(fetch.broker_id) || now_ms.saturating_sub(*at_ms) < JOINING_LAG_MS)
        });
        let caught_up_before = known.caught_up_ms.filter(|_| is_same || known.broker_epoch.is_none());
        let state = FollowerState {
            broker_epoch: Some(fetch.broker_epoch),
            log_end: Some(fetch.fetch_offset).max(known.log_end.filter(|_| is_same)),
            reported_end: Some(fetch.fetch_offset).max(known.reported_end.filter(|_| is_same)),
            log_start: fetch.log_start,
            caught_up_ms: caught_up_now.or(caught_up_then).max(caught_up_before),
            fetched_ms: Some(now_ms),
            target: pending_target.or(Some((log_end, now_ms))),
        };
        self.followers.entry(fetch.broker_id).and_modify(|known| **known = state);
    }
}

impl WrongEpoch {
    pub(crate) fn check(requested: Option<LeaderEpoch>, current: LeaderEpoch) -> Result<(), Self> {
        match requested {
            Some(requested) if requested < current => Err(Self::Fenced { requested, current }),
            Some(requested) if requested > current => Err(Self::Unknown { requested, current }),
            _ => Ok(()),
        }
    }
}
