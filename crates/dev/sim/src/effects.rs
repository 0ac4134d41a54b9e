//! Counts how often each feature took effect. Without an effect, its checks prove nothing.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use serde::{Deserialize, Serialize};

/// Something that a client, a disk or the object store has observed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Effect {
    SettingsChanged,
    RefusedByProtection,
    RecordsDeletedOnRequest,
    RecordsRemovedByAge,
    RecordsRemovedBySize,
    RecordsRemovedWithTier,
    RecordsCompacted,
    TombstonesRemoved,
    TierObjectsWritten,
    TierObjectsDeleted,
    DeletionsUndone,
    ReplicasRead,
    BackupsCreated,
    BackupsExpired,
    BackupsRestored,
    RestoresResumed,
    DelayedRecords,
    InvalidDelays,
    DeadLetters,
    ScheduledJobs,
    SchemasRegistered,
    SchemasDeleted,
    RecordsValidated,
    TasksRevoked,
    SegmentsDamaged,
    JournalsDamaged,
    CleanupLogsDamaged,
    CleanupLogsRepaired,
    InternalLogsDamaged,
    InternalLogsRepaired,
    SegmentsLost,
    FilesDeleted,
    FilesDamaged,
    FilesRolledBack,
    FilesRevived,
    StartsRefused,
    PartitionsCompared,
}

const ALL: [Effect; 37] = [
    Effect::SettingsChanged,
    Effect::RefusedByProtection,
    Effect::RecordsDeletedOnRequest,
    Effect::RecordsRemovedByAge,
    Effect::RecordsRemovedBySize,
    Effect::RecordsRemovedWithTier,
    Effect::RecordsCompacted,
    Effect::TombstonesRemoved,
    Effect::TierObjectsWritten,
    Effect::TierObjectsDeleted,
    Effect::DeletionsUndone,
    Effect::ReplicasRead,
    Effect::BackupsCreated,
    Effect::BackupsExpired,
    Effect::BackupsRestored,
    Effect::RestoresResumed,
    Effect::DelayedRecords,
    Effect::InvalidDelays,
    Effect::DeadLetters,
    Effect::ScheduledJobs,
    Effect::SchemasRegistered,
    Effect::SchemasDeleted,
    Effect::RecordsValidated,
    Effect::TasksRevoked,
    Effect::SegmentsDamaged,
    Effect::JournalsDamaged,
    Effect::CleanupLogsDamaged,
    Effect::CleanupLogsRepaired,
    Effect::InternalLogsDamaged,
    Effect::InternalLogsRepaired,
    Effect::SegmentsLost,
    Effect::FilesDeleted,
    Effect::FilesDamaged,
    Effect::FilesRolledBack,
    Effect::FilesRevived,
    Effect::StartsRefused,
    Effect::PartitionsCompared,
];

/// The number of times that each effect occurred.
pub(crate) type EffectCounts = BTreeMap<Effect, usize>;

static COUNTS: Mutex<EffectCounts> = Mutex::new(BTreeMap::new());

impl Effect {
    /// Records that the effect has occurred this many more times.
    pub(crate) fn count(self, times: usize) {
        *COUNTS.lock().unwrap_or_else(PoisonError::into_inner).entry(self).or_default() += times;
    }
}

/// Returns the effects in this process.
pub(crate) fn counts() -> EffectCounts {
    COUNTS.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Returns the names of the effects that never occurred.
pub(crate) fn missing(counts: &EffectCounts) -> impl Iterator<Item = String> {
    let is_missing = |effect: &Effect| counts.get(effect).is_none_or(|count| *count == 0);
    ALL.into_iter().filter(is_missing).map(|effect| format!("{effect:?}"))
}
