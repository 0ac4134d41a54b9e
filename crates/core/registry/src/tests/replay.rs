//! The state after failovers and compactions.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

const SUBJECTS: [&str; 4] = ["a", "b/1", "c", ":.eu:a"];

/// ka#375, sr#1056, ka#873
#[test]
fn compaction_keeps_the_highest_id_and_soft_deleted_schemas() {
    let mut owner = Owner::default();
    owner.register("a", "one");
    owner.register("b", "two");
    owner.delete("a", false).unwrap();
    owner.purge("b");
    let mut owner = Owner::replay(owner.compacted());
    assert_eq!(owner.look_up("a", &schema("one"), true), Ok(1));
    assert_eq!(owner.register("b", "two"), (3, 1));
}

#[test]
fn the_largest_schema_survives_its_escapes() {
    let mut owner = Owner::default();
    let text = "\u{1}\"\\\n\u{e9}}x".repeat((1 << 20) / 8);
    owner.register("a", &text);
    assert!(Owner::replay(owner.log).text(1, "").unwrap() == text);
}

#[test]
fn unknown_keys_differ_from_malformed_records() {
    assert!(matches!(decode(b"tag/a", Some(b"{}")), Err(DecodeError::UnknownKey(_))));
    for key in ["next-id/.", "schema/./1", "schema/x", "version/a/1", "config/a", "mode/a", "mirror"] {
        for value in ["", "\n", "[[]]", "{,\n\"schema\":}"] {
            let decoded = decode(key.as_bytes(), Some(value.as_bytes()));
            assert!(matches!(decoded, Err(DecodeError::Malformed(_))), "{key} {value}");
        }
    }
}

/// Makes one change, or none if it is refused. Returns the id and the text of a registration.
fn step(owner: &mut Owner, (kind, name, number): (u8, usize, i32)) -> Option<(i32, String)> {
    let other = SUBJECTS[(name + 1) % 3];
    let name = SUBJECTS[name];
    let text = format!("text {number}");
    let request = match kind {
        0..=2 => schema(&text),
        3 => with_major(&text, "1"),
        4 | 5 => referencing(&text, &[(other, -1)]),
        _ => {
            let _ = match kind {
                6 | 7 => owner.delete(name, kind == 7).map(drop),
                8 | 9 => owner.delete_version(name, Number(number), kind == 9).map(drop),
                10 => owner.configure(name, json!({"compatibility": "FULL"})),
                _ => owner.write(|it| it.set_mode(&scope(name), RegistryMode::ReadWrite, false)),
            };
            return None;
        }
    };
    owner.try_register(name, &request).ok().map(|(id, _)| (id, text))
}

fn steps() -> impl Strategy<Value = Vec<(u8, usize, i32)>> {
    prop::collection::vec((0..12_u8, 0..SUBJECTS.len(), 1..4), 0..60)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// sr#2961, sr#4420, rp#17091
    #[test]
    fn any_compaction_in_any_order_of_keys_gives_the_same_state(
        steps in steps(),
        choices in prop::collection::vec(any::<(u8, bool)>(), 200),
    ) {
        let mut owner = Owner::default();
        for it in steps {
            step(&mut owner, it);
        }
        let mut by_key: BTreeMap<Vec<u8>, Vec<EncodedRecord>> = BTreeMap::new();
        owner.log.iter().for_each(|record| by_key.entry(record.0.clone()).or_default().push(record.clone()));
        let mut keys: Vec<_> = choices.iter().cycle().zip(by_key.into_values()).collect();
        keys.sort_by_key(|((position, _), _)| *position);
        let log = keys.into_iter().flat_map(|((_, is_compacted), mut records)| {
            if *is_compacted {
                records = records.pop().filter(|(_, value)| value.is_some()).into_iter().collect();
            }
            records
        });
        prop_assert_eq!(&Owner::replay(log).registry, &owner.registry);
    }

    /// sr#858, ka#876: a failover commits only a prefix of the last decision.
    #[test]
    fn an_acknowledged_id_keeps_its_meaning_through_failovers(
        steps in steps(),
        lost in prop::collection::vec(0..8_usize, 60),
    ) {
        let mut owner = Owner::default();
        let mut acknowledged = BTreeMap::new();
        for (it, lost) in steps.into_iter().zip(lost) {
            let before = owner.log.len();
            let registered = step(&mut owner, it);
            if (1..=3).contains(&lost) {
                owner.log.truncate(owner.log.len().saturating_sub(lost).max(before));
                owner = Owner::replay(owner.compacted());
            } else if let Some((id, text)) = registered {
                let key = (subject(SUBJECTS[it.1]).context().clone(), id);
                prop_assert_eq!(&*acknowledged.entry(key).or_insert_with(|| text.clone()), &text);
            }
            let registry = &owner.registry;
            prop_assert_eq!(registry.export().versions.len(), registry.usage().versions);
            for (key, schema) in &registry.schemas {
                prop_assert!(registry.uses.get(key).next().is_some());
                prop_assert!(registry.resolve(&key.context, &schema.references).is_ok());
            }
        }
    }

    #[test]
    fn an_export_recreates_the_registry(steps in steps()) {
        let mut owner = Owner::default();
        let mut copy = Owner::default();
        for it in steps {
            step(&mut owner, it);
        }
        let report = copy.import(&owner.registry.export());
        prop_assert_eq!((report.conflicts, report.unparsable), (vec![], vec![]));
        prop_assert_eq!(copy.registry, owner.registry);
    }
}
