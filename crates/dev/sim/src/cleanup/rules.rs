//! [`Rules`]: the settings of a topic that can remove records. They are modeled without the crate
//! `settings`, so that a mistake there cannot hide itself.

use std::collections::BTreeMap;

/// Longer than any run, but shorter than most jumps of a clock.
pub(super) const LONG_MS: i64 = 600_000;

/// The time for which tiered records stay on the disks.
pub(super) const LOCAL_RETENTION_MS: i64 = 500;

/// How a topic uses tiered storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tiering {
    Off,
    Copying,
    /// Nothing more is copied, but the copies stay.
    Frozen,
    /// The copies are deleted.
    Deleting,
    /// Like `Off`, but the deletion of the copies may be incomplete.
    Abandoned,
}

/// The settings of a topic at one time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Rules {
    pub(super) deletes: bool,
    pub(super) compacts: bool,
    pub(super) retention_ms: i64,
    pub(super) retention_bytes: Option<usize>,
    pub(super) compaction_lag_ms: i64,
    pub(super) tombstone_ms: i64,
    pub(super) tiering: Tiering,
    pub(super) is_protected: bool,
}

impl Rules {
    /// Rules that remove nothing during a run.
    pub(super) const KEEP: Self = Self {
        deletes: true,
        compacts: false,
        retention_ms: LONG_MS,
        retention_bytes: None,
        compaction_lag_ms: 0,
        tombstone_ms: 500,
        tiering: Tiering::Off,
        is_protected: false,
    };

    pub(super) const COMPACT: Self = Self { deletes: false, compacts: true, ..Self::KEEP };

    /// Returns valid rules that differ from these, mostly in one setting.
    pub(super) fn vary(self, has_store: bool) -> Self {
        loop {
            let mut next = self;
            let toggle = |value, one, other| if value == one { other } else { one };
            match fastrand::u8(0..12) {
                0 => next.deletes = !self.deletes,
                1 => next.compacts = !self.compacts,
                2 => next.retention_ms = toggle(self.retention_ms, LONG_MS, fastrand::i64(1_000..6_000)),
                3 => next.retention_bytes = self.retention_bytes.xor(Some(fastrand::usize(1_000..6_000))),
                4 => next.compaction_lag_ms = toggle(self.compaction_lag_ms, 0, 3_000),
                5 => next.tombstone_ms = toggle(self.tombstone_ms, 500, LONG_MS),
                6 => next.is_protected = !self.is_protected,
                // Single changes alone would rarely lead back to compaction or tiering.
                7 => {
                    let tiering = if self.is_tiered() { Tiering::Deleting } else { self.tiering };
                    next = Self { tiering, is_protected: self.is_protected, ..Self::COMPACT };
                }
                8 | 9 if has_store => {
                    next = Self { tiering: Tiering::Copying, is_protected: self.is_protected, ..Self::KEEP };
                }
                _ if has_store => {
                    next.tiering = match (self.tiering, fastrand::bool()) {
                        (Tiering::Copying, true) => Tiering::Frozen,
                        (Tiering::Copying | Tiering::Frozen, false) => Tiering::Deleting,
                        (Tiering::Deleting, false) => Tiering::Abandoned,
                        _ => Tiering::Copying,
                    };
                }
                _ => {}
            }
            if next != self && !(next.compacts && next.is_tiered()) {
                return next;
            }
        }
    }

    fn is_tiered(self) -> bool {
        matches!(self.tiering, Tiering::Copying | Tiering::Frozen)
    }

    /// Whether a change to `next` is refused if copies remain, because they cannot be compacted.
    pub(super) fn needs_empty_tier(self, next: Self) -> bool {
        next.tiering == Tiering::Abandoned && next.compacts && !self.compacts
    }

    /// Whether the protection must refuse a change to `next`.
    pub(super) fn forbids(self, next: Self) -> bool {
        let bytes = |rules: Self| rules.retention_bytes.unwrap_or(usize::MAX);
        let deletes_more =
            !self.deletes || next.retention_ms < self.retention_ms || bytes(next) < bytes(self);
        let compacts_more = !self.compacts
            || next.compaction_lag_ms < self.compaction_lag_ms
            || next.tombstone_ms < self.tombstone_ms;
        let deletes_tier = next.tiering == Tiering::Deleting && self.tiering != Tiering::Deleting;
        self.is_protected && (next.deletes && deletes_more || next.compacts && compacts_more || deletes_tier)
    }

    /// Returns the settings of a topic with these rules.
    pub(super) fn configs(self) -> BTreeMap<String, String> {
        let policy = [self.deletes.then_some("delete"), self.compacts.then_some("compact")];
        let local_ms = if self.tiering == Tiering::Frozen { -2 } else { LOCAL_RETENTION_MS };
        let configs = [
            ("cleanup.policy", policy.into_iter().flatten().collect::<Vec<_>>().join(",")),
            ("retention.ms", self.retention_ms.to_string()),
            ("retention.bytes", self.retention_bytes.map_or_else(|| "-1".to_owned(), |it| it.to_string())),
            ("min.compaction.lag.ms", self.compaction_lag_ms.to_string()),
            ("delete.retention.ms", self.tombstone_ms.to_string()),
            ("remote.storage.enable", self.is_tiered().to_string()),
            ("remote.log.copy.disable", (self.tiering == Tiering::Frozen).to_string()),
            ("remote.log.delete.on.disable", (self.tiering == Tiering::Deleting).to_string()),
            ("local.retention.ms", local_ms.to_string()),
            ("deletion.protection", self.is_protected.to_string()),
            ("segment.ms", "500".to_owned()),
            ("min.cleanable.dirty.ratio", "0.01".to_owned()),
        ];
        configs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }
}
