//! Each row changes the facts of a log with the offsets from 7 on, committed up to 90.

use common::TierPointer;
use uuid::Uuid;

use super::{KeptBecause::*, *};

const EXPIRED: Expiry = Expiry { end: Offset(60), is_clock_confirmed: true };

type Row = (fn(&mut DeletionFacts), i64, KeptBecause);

fn local(deletion: Deletion) -> DeletionFacts {
    DeletionFacts {
        deletion,
        settings: Some(CleanupSettings {
            deletes: true,
            compacts: true,
            is_paused: false,
            is_read_only: false,
        }),
        log_start: Offset(7),
        high_watermark: Offset(90),
        is_log_fenced: false,
        is_log_inconsistent: false,
        tier: TierRange { pointer: None, copies: false, is_disabled: false },
        continues_tier: true,
        awaits_tier_search: false,
        confirmed_copies: None,
        holds: Some(Holds::default()),
    }
}

fn tiered(deletion: Deletion) -> DeletionFacts {
    let tier = TierRange { pointer: Some(objects(3, 50)), copies: true, is_disabled: false };
    DeletionFacts { tier, confirmed_copies: Some(Offset(99)), ..local(deletion) }
}

fn objects(start: i64, end: i64) -> TierPointer {
    TierPointer { manifest: Uuid::from_u128(1), end: Offset(end), ..TierPointer::empty(Offset(start)) }
}

fn settings(facts: &mut DeletionFacts) -> &mut CleanupSettings {
    facts.settings.as_mut().unwrap()
}

fn hold(facts: &mut DeletionFacts, offset: i64, is_temporary: bool) -> &mut Holds {
    let holds = facts.holds.as_mut().unwrap();
    holds.all.push(Hold { offset: Offset(offset), is_temporary, description: "needed".into() });
    holds
}

#[track_caller]
fn check(facts: &DeletionFacts, rows: &[Row]) {
    for (index, (change, limit, reason)) in rows.iter().enumerate() {
        let mut facts = facts.clone();
        change(&mut facts);
        assert_eq!(deletion_limit(&facts), (Offset(*limit), reason.clone()), "row {index}: {facts:?}");
    }
}

#[test]
fn retention_needs_current_settings_and_respects_holds() {
    let held = || Held("needed".into());
    let rows: &[Row] = &[
        (|_| (), 60, NotExpired),
        (|it| it.settings = None, 0, SettingsUnknown),
        (|it| settings(it).deletes = false, 0, Policy),
        (|it| settings(it).is_paused = true, 0, Paused),
        (|it| settings(it).is_read_only = true, 0, ReadOnly),
        (|it| it.holds = None, 0, HoldsUnknown),
        (|it| _ = hold(it, 60, true), 60, NotExpired),
        (|it| hold(it, 20, true).overdue_end = Offset(20), 20, held()),
        (|it| hold(it, 20, true).overdue_end = Offset(21), 60, NotExpired),
        (|it| hold(it, 20, true).is_disk_almost_full = true, 60, NotExpired),
        (|it| hold(it, 20, false).overdue_end = Offset(21), 20, held()),
        (|it| hold(it, 20, false).is_disk_almost_full = true, 20, held()),
    ];
    check(&local(Deletion::Retention(EXPIRED)), rows);
    check(&tiered(Deletion::TierRetention(EXPIRED)), rows);
}

#[test]
fn local_retention_needs_a_working_log_with_a_known_start() {
    let rows: &[Row] = &[
        (|_| (), 60, ClockUnknown),
        (|it| it.tier.pointer = Some(TierPointer::empty(Offset(3))), 60, ClockUnknown),
        (|it| it.high_watermark = Offset(40), 40, NotCommitted),
        (|it| it.is_log_fenced = true, 0, LogFenced),
        (|it| it.is_log_inconsistent = true, 0, KeptBecause::LogInconsistent),
        (|it| it.awaits_tier_search = true, 0, StartUnknown),
    ];
    check(&local(Deletion::Retention(Expiry { is_clock_confirmed: false, ..EXPIRED })), rows);
}

#[test]
fn a_tiered_leader_deletes_only_confirmed_copies() {
    let rows: &[Row] = &[
        (|_| (), 50, NotCopied),
        (|it| it.holds = None, 50, NotCopied),
        (|it| it.tier.copies = false, 50, NotCopied),
        (|it| it.tier.pointer = None, 7, NotCopied),
        (|it| it.tier.pointer = Some(TierPointer::empty(Offset(3))), 7, NotCopied),
        (|it| it.tier.pointer = Some(TierPointer::empty(Offset(30))), 30, NotCopied),
        (|it| it.high_watermark = Offset(40), 40, NotCommitted),
        (|it| it.continues_tier = false, 0, TierDiverged),
        (|it| it.confirmed_copies = None, 3, CopiesUnconfirmed { end: Offset(50) }),
    ];
    check(&tiered(Deletion::Retention(EXPIRED)), rows);
}

#[test]
fn records_that_clients_cannot_read_leave_the_disk() {
    let mut facts = DeletionFacts { holds: None, confirmed_copies: None, ..tiered(Deletion::BelowTierStart) };
    facts.tier.pointer = Some(objects(30, 50));
    let rows: &[Row] = &[
        (|it| settings(it).is_read_only = true, 30, NotExpired),
        (|it| it.high_watermark = Offset(20), 20, NotCommitted),
        (|it| it.settings = None, 0, SettingsUnknown),
        (|it| it.continues_tier = false, 0, TierDiverged),
        (|it| it.awaits_tier_search = true, 0, StartUnknown),
    ];
    check(&facts, rows);
}

#[test]
fn a_disabled_tier_is_deleted_only_with_current_settings() {
    let rows: &[Row] = &[
        (|_| (), 0, Policy),
        (|it| it.tier.is_disabled = true, i64::MAX, NotCopied),
        (|it| it.settings = None, 0, SettingsUnknown),
    ];
    check(&tiered(Deletion::DisabledTier), rows);
}

#[test]
fn a_follower_needs_only_its_leader_and_its_own_store() {
    let leader_start = Offset(40);
    for deletion in [Deletion::Follow { leader_start }, Deletion::Skip { leader_start }] {
        check(&local(deletion), &[(|it| it.settings = None, 40, LeaderKeepsThem)]);
        let rows: &[Row] = &[
            (|it| it.holds = None, 40, LeaderKeepsThem),
            (|it| it.confirmed_copies = None, 3, CopiesUnconfirmed { end: leader_start }),
        ];
        check(&tiered(deletion), rows);
    }
    check(&local(Deletion::Follow { leader_start: Offset(95) }), &[(|_| (), 90, NotCommitted)]);
    check(&local(Deletion::Skip { leader_start: Offset(95) }), &[(|_| (), 95, LeaderKeepsThem)]);
}

#[test]
fn compaction_waits_for_backups_tiers_and_holds() {
    let rows: &[Row] = &[
        (|it| settings(it).is_read_only = true, 90, NotCommitted),
        (|it| it.settings = None, 0, SettingsUnknown),
        (|it| settings(it).compacts = false, 0, Policy),
        (|it| settings(it).is_paused = true, 0, Paused),
        (|it| it.tier.pointer = Some(objects(3, 50)), 0, TierHasOlderValues),
        (|it| it.deletion = Deletion::Compaction { is_backup_running: true }, 0, Backup),
        (|it| it.holds = None, 0, HoldsUnknown),
        (|it| _ = hold(it, 20, true), 20, Held("needed".into())),
    ];
    check(&local(Deletion::Compaction { is_backup_running: false }), rows);
}

#[test]
fn tombstones_wait_for_all_other_replicas() {
    let limit = |compacted_on_others| deletion_limit(&local(Deletion::Tombstones { compacted_on_others })).0;
    assert_eq!([limit(None), limit(Some(Offset(20)))], [Offset(0), Offset(20)]);
}
