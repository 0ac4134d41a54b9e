//! Each rule explains the removals within its bounds, and no others.

use super::*;

/// One record per second: a=0, b=1, b=2, a tombstone for a, and c=4.
fn ledger(rules: Rules) -> Ledger {
    let mut ledger = Ledger::new(rules, 0);
    for (offset, key) in (0..).zip(["a", "b", "b", "a", "c"]) {
        let value = (offset != 3).then(|| offset.to_string());
        let record =
            TextRecord { timestamp_ms: offset * 1_000, key: key.into(), value, ..Default::default() };
        ledger.send(record.clone());
        ledger.locate(Offset(offset), &record).unwrap();
    }
    ledger
}

fn scan(start: i64, gaps: &[i64], end: i64) -> Scan {
    let mut records = ledger(Rules::KEEP).records;
    records.retain(|offset, _| (start..end).contains(&offset.0) && !gaps.contains(&offset.0));
    Scan { start: Offset(start), end: Offset(end), records }
}

fn allows(ledger: &mut Ledger, start: i64, gaps: &[i64]) -> bool {
    ledger.check(&scan(start, gaps, 5), Origin::Topic, 5_000).is_ok()
}

fn highest_start(ledger: &mut Ledger) -> i64 {
    (0..=5).rfind(|start| allows(ledger, *start, &[])).unwrap()
}

#[test]
fn retention_removes_only_old_or_excess_records_at_the_start() {
    let by_age = Rules { retention_ms: 4_000, ..Rules::KEEP };
    let by_size = Rules { retention_bytes: Some(2 * BATCH_BYTES), ..Rules::KEEP };
    for (rules, start) in [(Rules::KEEP, 0), (by_age, 2), (by_size, 3)] {
        assert_eq!(highest_start(&mut ledger(rules)), start);
        assert_eq!(highest_start(&mut ledger(Rules { deletes: false, ..rules })), 0);
        assert!(!allows(&mut ledger(rules), 0, &[1]));
    }
}

#[test]
fn rules_apply_until_all_brokers_have_later_ones() {
    let ledger = &mut ledger(Rules { retention_ms: 2_000, ..Rules::KEEP });
    let number = ledger.begin_rules(Rules::KEEP);
    assert_eq!(highest_start(ledger), 4);
    ledger.end_rules_before(number, 2_500);
    assert_eq!(highest_start(ledger), 1);
}

#[test]
fn records_do_not_return_after_an_acknowledged_deletion() {
    let ledger = &mut ledger(Rules::KEEP);
    ledger.acknowledge_deletion(Offset(2));
    ledger.request_deletion(Offset(3), 3_000);
    assert!(ledger.check_deletions(&scan(1, &[], 5)).is_err());
    assert!(ledger.check_deletions(&scan(2, &[], 5)).is_ok());
}

#[test]
fn requests_delete_no_protected_records() {
    let ledger = &mut ledger(Rules::KEEP);
    ledger.request_deletion(Offset(1), 3_000);
    let number = ledger.begin_rules(Rules { is_protected: true, ..Rules::KEEP });
    ledger.end_rules_before(number, 4_000);
    ledger.request_deletion(Offset(3), 4_500);
    assert_eq!(highest_start(ledger), 1);
}

#[test]
fn tiered_records_disappear_only_with_their_tier() {
    let ledger = &mut ledger(Rules { tiering: Tiering::Copying, ..Rules::KEEP });
    let number = ledger.begin_rules(Rules { tiering: Tiering::Frozen, ..Rules::KEEP });
    ledger.end_rules_before(number, 2_000);
    assert_eq!(highest_start(ledger), 0);
    ledger.begin_rules(Rules { tiering: Tiering::Deleting, ..Rules::KEEP });
    assert_eq!(highest_start(ledger), 2);
}

#[test]
fn compaction_removes_only_replaced_records_and_old_tombstones() {
    assert!(allows(&mut ledger(Rules::COMPACT), 0, &[0, 1, 3]));
    assert!(!allows(&mut ledger(Rules::COMPACT), 0, &[1, 2]));
    assert!(!allows(&mut ledger(Rules { tombstone_ms: 2_001, ..Rules::COMPACT }), 0, &[0, 3]));
    assert!(!allows(&mut ledger(Rules { compaction_lag_ms: 4_001, ..Rules::COMPACT }), 0, &[1]));
}

#[test]
fn a_deleted_key_must_not_return() {
    let ledger = &mut ledger(Rules::COMPACT);
    let mut check = |origin| ledger.check(&scan(0, &[3], 5), origin, 5_000);
    assert!(check(Origin::Backup).unwrap_err().contains("key a has returned"));
    assert_eq!(check(Origin::Topic), Ok(()));
    assert!(check(Origin::Topic).unwrap_err().contains("key a has returned"));
}

#[test]
fn a_backup_keeps_records_that_are_replaced_after_its_end() {
    let check = |origin| ledger(Rules::COMPACT).check(&scan(0, &[1], 2), origin, 5_000);
    assert!(check(Origin::Topic).is_ok() && check(Origin::Backup).is_err());
}

#[test]
fn records_neither_change_nor_appear_from_nowhere() {
    let locate = |offset| ledger(Rules::KEEP).locate(Offset(offset), &TextRecord::default()).unwrap_err();
    assert!(locate(4).contains("now has") && locate(5).contains("never sent"));
}
