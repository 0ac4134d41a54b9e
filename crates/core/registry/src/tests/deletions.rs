//! Soft and permanent deletions.

use super::*;

/// rp#18561
#[test]
fn a_soft_deleted_schema_keeps_its_id_and_can_be_added_again() {
    let mut owner = Owner::default();
    owner.register("a", "one");
    assert_eq!(owner.delete("a", false), Ok(vec![1]));
    assert_eq!(owner.text(1, "").unwrap(), "one");
    let count = |deleted| owner.registry.subjects(&SubjectPrefix::default(), deleted).len();
    assert_eq!([Deleted::Excluded, Deleted::Included, Deleted::Only].map(count), [0, 1, 1]);
    assert_eq!(code(owner.look_up("a", &schema("one"), false)), 40401);
    assert_eq!(owner.look_up("a", &schema("one"), true), Ok(1));
    assert_eq!(owner.register("a", "one"), (1, 2));
    let versions = |deleted| owner.registry.versions(&subject("a"), deleted).unwrap();
    assert_eq!(
        [Deleted::Excluded, Deleted::Included, Deleted::Only].map(versions),
        [vec![2], vec![1, 2], vec![1]]
    );
}

/// rp#10543
#[test]
fn the_latest_version_is_the_highest_live_one() {
    let mut owner = Owner::default();
    owner.register("a", "one");
    owner.register("a", "two");
    assert_eq!(owner.delete_version("a", Latest, false), Ok(2));
    let number =
        |selector, deleted| owner.registry.version(&subject("a"), selector, deleted).map(|it| it.number);
    assert_eq!([number(Latest, false), number(Latest, true), number(Number(2), true)], [Ok(1), Ok(1), Ok(2)]);
    assert_eq!(code(number(Number(2), false)), 40402);
    assert_eq!(owner.delete_version("a", Latest, true), Ok(2));
}

#[test]
fn a_permanent_deletion_follows_a_soft_one() {
    let mut owner = Owner::default();
    assert_eq!(code(owner.delete("a", false)), 40401);
    owner.register("a", "one");
    assert_eq!(code(owner.delete("a", true)), 40405);
    assert_eq!(code(owner.delete_version("a", Number(1), true)), 40407);
    assert_eq!(code(owner.delete_version("a", Number(2), false)), 40402);
    owner.delete("a", false).unwrap();
    assert_eq!(code(owner.delete("a", false)), 40404);
    assert_eq!(code(owner.delete_version("a", Number(1), false)), 40406);
    assert_eq!(owner.delete("a", true), Ok(vec![1]));
}

/// sr#1429, ka#283
#[test]
fn a_permanent_deletion_leaves_only_the_next_id_and_the_guids() {
    let mut owner = Owner::default();
    owner.register("a", "one");
    owner.register("b", "one");
    owner.try_register("b", &referencing("two", &[("a", 1)])).unwrap();
    owner.configure("b", json!({"compatibility": "NONE"})).unwrap();
    owner.set_mode("b", RegistryMode::ReadWrite);
    owner.purge("b");
    assert_eq!((owner.text(1, "").unwrap().as_str(), code(owner.text(2, ""))), ("one", 40403));
    owner.purge("a");
    let (guids, others): (Vec<_>, Vec<_>) =
        owner.compacted().into_iter().partition(|(key, _)| key.starts_with(b"retired-guid/"));
    assert_eq!((guids.len(), others), (2, vec![(b"next-id/.".to_vec(), Some(b"3".to_vec()))]));
    assert_eq!(owner.registry, Owner::replay(owner.compacted()).registry);
}

/// sr#4277
#[test]
fn a_referenced_version_cannot_be_deleted() {
    let mut owner = Owner::default();
    owner.register("base", "base");
    owner.try_register("base", &referencing("next", &[("base", 1)])).unwrap();
    let request = referencing("one", &[("base", 1)]);
    owner.try_register("a", &request).unwrap();
    assert_eq!(code(owner.delete("base", false)), 42206);
    owner.delete("a", false).unwrap();
    assert_eq!(code(owner.delete_version("base", Number(1), false)), 42206);
    owner.delete("base", false).unwrap();
    assert_eq!(code(owner.try_register("a", &request)), 42201);
    assert_eq!(owner.look_up("a", &request, true), Ok(1));
    assert_eq!(code(owner.delete("base", true)), 42206);
    owner.delete("a", true).unwrap();
    assert_eq!(owner.delete("base", true), Ok(vec![1, 2]));
}
