//! Decides whether a broker may delete records. Retention, compaction, followers and tiers collect
//! [`DeletionFacts`], call [`deletion_limit`], and remove nothing at or above the result.
//!
//! A feature that still needs records registers a [`Hold`]. It adds no rule here.
//!
//! A client that deletes records or a topic overrides these rules; `deletion.protection` refuses
//! such requests. Below the limit, `commit-log` selects the segments or the obsolete keys.
//! [`Completeness`](crate::Completeness) decides when a whole log is replaced.

use std::{fmt, sync::Arc, time::Duration};

use common::Offset;

use crate::TierRange;

/// How long temporary holds can delay the removal of a record. Each reader can cause such a hold,
/// and must not be able to disable the retention of a topic.
pub const HOLD_DELAY_MAX: Duration = Duration::from_secs(24 * 3_600);

/// A way to remove records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deletion {
    /// The leader deletes expired segments from its disk.
    Retention(Expiry),
    /// The leader of a tiered partition moves the start that the controllers store.
    TierRetention(Expiry),
    /// The leader deletes the records below that start from its disk.
    BelowTierStart,
    /// The leader deletes all objects of a topic whose tiered storage was disabled.
    DisabledTier,
    /// A follower deletes the records that its leader has deleted.
    Follow { leader_start: Offset },
    /// A follower whose log ends before the leader's begins starts a new log there.
    Skip { leader_start: Offset },
    /// Any replica removes records whose key has a newer record.
    Compaction { is_backup_running: bool },
    /// A compaction also removes tombstones, once all other replicas have compacted their logs
    /// beyond them. It is not enough that they have received them: a new replica could copy the old
    /// value from one leader, and continue with another that has removed the tombstone.
    Tombstones { compacted_on_others: Option<Offset> },
}

/// The records that exceed the retention limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expiry {
    pub end: Offset,
    /// While the wall clock may be wrong, no record has an age, and only sizes count for `end`.
    pub is_clock_confirmed: bool,
}

/// The settings of a topic that allow deletions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupSettings {
    pub deletes: bool,
    pub compacts: bool,
    pub is_paused: bool,
    pub is_read_only: bool,
}

/// Keeps the records of a partition from an offset on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hold {
    pub offset: Offset,
    /// Whether the hold yields after [`HOLD_DELAY_MAX`], and to a disk that is almost full.
    pub is_temporary: bool,
    /// Completes the sentence "The records are kept because ...".
    pub description: Arc<str>,
}

/// All holds of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Holds {
    pub all: Vec<Hold>,
    /// Temporary holds below this offset have used up their time. Later ones still count, so an
    /// abandoned reader does not affect the others.
    pub overdue_end: Offset,
    pub is_disk_almost_full: bool,
}

/// Everything that decides a deletion. `None` means unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletionFacts {
    pub deletion: Deletion,
    /// Unknown while the broker may have missed a change, such as a longer retention.
    pub settings: Option<CleanupSettings>,
    /// The start of the local log.
    pub log_start: Offset,
    pub high_watermark: Offset,
    pub is_log_fenced: bool,
    /// Whether the log may have wrong records, see [`Completeness`](crate::Completeness).
    pub is_log_inconsistent: bool,
    pub tier: TierRange,
    /// See [`TierRange::is_continued_by`].
    pub continues_tier: bool,
    /// Whether the metadata was recovered, and object storage may have records that it omits.
    pub awaits_tier_search: bool,
    /// The end of the records whose objects this broker has just found in its own store.
    pub confirmed_copies: Option<Offset>,
    pub holds: Option<Holds>,
}

/// Why the records from the [`deletion_limit`] on stay. `Display` explains each reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeptBecause {
    NotExpired,
    NotCommitted,
    LeaderKeepsThem,
    Policy,
    Paused,
    ReadOnly,
    Backup,
    OtherReplicas,
    Held(Arc<str>),
    NotCopied,
    /// A confirmation of the objects would raise the limit to `end`.
    CopiesUnconfirmed {
        end: Offset,
    },
    TierDiverged,
    TierHasOlderValues,
    LogFenced,
    LogInconsistent,
    SettingsUnknown,
    ClockUnknown,
    StartUnknown,
    HoldsUnknown,
}

type Limit = (Offset, KeptBecause);

/// Returns the offset below which records may be deleted, and the reason why it is not higher.
/// An unknown fact permits no deletion that depends on it.
pub fn deletion_limit(facts: &DeletionFacts) -> (Offset, KeptBecause) {
    facts.limit().unwrap_or_else(|reason| (Offset(0), reason))
}

impl DeletionFacts {
    /// An error keeps all records.
    fn limit(&self) -> Result<Limit, KeptBecause> {
        keep_if(self.is_log_inconsistent, KeptBecause::LogInconsistent)?;
        let committed = (self.high_watermark, KeptBecause::NotCommitted);
        match self.deletion {
            Deletion::Retention(expiry) => {
                self.check_local_log()?;
                let limit = lower(self.expired(expiry)?, committed);
                if self.tier.is_used() {
                    // Holds do not apply, because readers find the records in object storage.
                    Ok(self.confirmed(lower(limit, self.copied()?)))
                } else {
                    self.not_held(limit)
                }
            }
            Deletion::TierRetention(expiry) => self.not_held(self.expired(expiry)?),
            Deletion::BelowTierStart => {
                // Clients cannot read these records, so neither holds nor the policy keep them.
                self.check_local_log()?;
                self.current_settings()?;
                let deleted = (self.tier.log_start(self.log_start), KeptBecause::NotExpired);
                Ok(lower(lower(deleted, committed), self.copied()?))
            }
            Deletion::DisabledTier => {
                self.current_settings()?;
                keep_if(!self.tier.is_disabled, KeptBecause::Policy)?;
                Ok((Offset(i64::MAX), KeptBecause::NotCopied))
            }
            Deletion::Follow { leader_start } => {
                self.check_local_log()?;
                Ok(self.confirmed(lower((leader_start, KeptBecause::LeaderKeepsThem), committed)))
            }
            // A replica that can read the older records nowhere must not count as a copy of them.
            Deletion::Skip { leader_start } => {
                Ok(self.confirmed((leader_start, KeptBecause::LeaderKeepsThem)))
            }
            Deletion::Compaction { is_backup_running } => {
                let settings = self.current_settings()?;
                keep_if(!settings.compacts, KeptBecause::Policy)?;
                keep_if(settings.is_paused, KeptBecause::Paused)?;
                // Without its tombstone, a key's older value in object storage would be the latest.
                keep_if(self.tier.copied().is_some(), KeptBecause::TierHasOlderValues)?;
                // A backup ends at a fixed offset, and could miss both records of a key.
                keep_if(is_backup_running, KeptBecause::Backup)?;
                self.not_held(committed)
            }
            Deletion::Tombstones { compacted_on_others } => {
                Ok((compacted_on_others.unwrap_or(Offset(0)), KeptBecause::OtherReplicas))
            }
        }
    }

    fn check_local_log(&self) -> Result<(), KeptBecause> {
        keep_if(self.is_log_fenced, KeptBecause::LogFenced)?;
        keep_if(self.awaits_tier_search, KeptBecause::StartUnknown)
    }

    fn current_settings(&self) -> Result<CleanupSettings, KeptBecause> {
        self.settings.ok_or(KeptBecause::SettingsUnknown)
    }

    fn expired(&self, expiry: Expiry) -> Result<Limit, KeptBecause> {
        let settings = self.current_settings()?;
        keep_if(!settings.deletes, KeptBecause::Policy)?;
        keep_if(settings.is_paused, KeptBecause::Paused)?;
        keep_if(settings.is_read_only, KeptBecause::ReadOnly)?;
        let reason =
            if expiry.is_clock_confirmed { KeptBecause::NotExpired } else { KeptBecause::ClockUnknown };
        Ok((expiry.end, reason))
    }

    /// The records that were copied, or that clients can no longer read.
    fn copied(&self) -> Result<Limit, KeptBecause> {
        keep_if(!self.continues_tier, KeptBecause::TierDiverged)?;
        Ok((self.tier.copied_end(self.log_start), KeptBecause::NotCopied))
    }

    /// A pointer proves only that the leader could once read the objects. The same address can lead
    /// to another store on this machine, or at a later time.
    fn confirmed(&self, limit: Limit) -> Limit {
        if !self.tier.is_used() {
            return limit;
        }
        let is_local = !matches!(self.deletion, Deletion::Skip { .. });
        if is_local && limit.0 <= self.log_start {
            return limit;
        }
        // Records that clients can no longer read need no copy.
        let deleted = self.tier.pointer.map(|pointer| pointer.start);
        let confirmed = self.confirmed_copies.max(deleted).unwrap_or(Offset(0));
        let reason = KeptBecause::CopiesUnconfirmed { end: limit.0 };
        lower(limit, (confirmed, reason))
    }

    fn not_held(&self, limit: Limit) -> Result<Limit, KeptBecause> {
        let holds = self.holds.as_ref().ok_or(KeptBecause::HoldsUnknown)?;
        let yields =
            |hold: &Hold| hold.is_temporary && (holds.is_disk_almost_full || hold.offset < holds.overdue_end);
        let held = |hold: &Hold| (hold.offset, KeptBecause::Held(Arc::clone(&hold.description)));
        Ok(holds.all.iter().filter(|hold| !yields(hold)).map(held).fold(limit, lower))
    }
}

fn keep_if(condition: bool, reason: KeptBecause) -> Result<(), KeptBecause> {
    if condition { Err(reason) } else { Ok(()) }
}

fn lower(limit: Limit, other: Limit) -> Limit {
    if other.0 < limit.0 { other } else { limit }
}

/// Completes the sentence "The records are kept because ...".
impl fmt::Display for KeptBecause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotExpired => "their segment is within `retention.ms` and `retention.bytes`",
            Self::NotCommitted => "their segment has records that are not committed",
            Self::LeaderKeepsThem => "the leader has not deleted them",
            Self::Policy => "`cleanup.policy` does not delete records by age or size",
            Self::Paused => "`log.cleanup.paused` is set",
            Self::ReadOnly => "the topic is read-only",
            Self::Backup => "a backup is running",
            Self::OtherReplicas => "the topic is compacted, and its tombstones wait for another replica",
            Self::Held(description) => description,
            Self::NotCopied => "they are not in object storage yet",
            Self::CopiesUnconfirmed { .. } => "the broker has not found their copies in object storage yet",
            Self::TierDiverged => "the local log does not continue the records in object storage",
            Self::TierHasOlderValues => "a partition with records in object storage is not compacted",
            Self::LogFenced => "the disk has failed",
            Self::LogInconsistent => "the files of the log contradict each other",
            Self::SettingsUnknown => "the broker cannot confirm the topic's settings with the controller",
            Self::ClockUnknown => "the broker's clock may be wrong",
            Self::StartUnknown => "object storage has not been searched since the metadata was recovered",
            Self::HoldsUnknown => "the broker does not know yet which readers need them",
        })
    }
}

#[cfg(test)]
mod tests;
