//! Settings, modes, and the versions that a check compares.

use common::schemas::{CompatibilityLevel, CompatibilityPolicy};

use super::*;

impl Owner {
    fn compared(
        &self,
        request: &SchemaRequest,
        against: Option<VersionSelector>,
        warns: bool,
    ) -> Result<Vec<i32>, RegistryError> {
        let basis = self.registry.basis_of_test(&subject("a"), &self.draft("a", request)?, against, warns)?;
        Ok(basis.earlier.iter().map(|it| it.version).collect())
    }
}

#[test]
fn each_setting_falls_back_to_the_context_and_the_registry() {
    let mut owner = Owner::default();
    let level =
        |owner: &Owner, name| owner.registry.config(&scope(name), true).unwrap().compatibility.unwrap();
    assert_eq!(level(&owner, ":.eu:a"), CompatibilityLevel::Backward);
    owner
        .configure(":.__GLOBAL:", json!({"compatibility": "FULL", "compatibilityPolicy": "LENIENT"}))
        .unwrap();
    owner.configure(":.eu:", json!({"compatibility": "FORWARD"})).unwrap();
    assert_eq!(
        [level(&owner, "a"), level(&owner, ":.eu:a")],
        [CompatibilityLevel::Full, CompatibilityLevel::Forward]
    );
    assert_eq!(code(owner.registry.config(&scope(":.eu:a"), false)), 40408);
    owner.configure(":.eu:a", json!({"compatibility": "NONE"})).unwrap();
    owner.configure(":.eu:a", json!({"normalize": true})).unwrap();
    let config = owner.registry.config(&scope(":.eu:a"), true).unwrap();
    assert_eq!(config.compatibility, Some(CompatibilityLevel::None));
    assert_eq!(config.compatibility_policy, Some(CompatibilityPolicy::Lenient));
    assert_eq!(owner.write(|it| it.delete_config(&scope(":.eu:a"))).unwrap().normalize, Some(true));
    assert_eq!(level(&owner, ":.eu:a"), CompatibilityLevel::Forward);
    assert_eq!(code(owner.write(|it| it.delete_mode(&scope("a"), false))), 40409);
}

#[test]
fn producers_can_register_their_schemas_in_a_read_only_or_mirrored_registry() {
    let mut owner = Owner::default();
    owner.register("a", "one");
    owner.set_mode("", RegistryMode::ReadOnly);
    assert_eq!(owner.register("a", "one"), (1, 1));
    assert_eq!(code(owner.try_register("a", &schema("two"))), 42205);
    assert_eq!(code(owner.delete("a", false)), 42205);
    assert_eq!(code(owner.configure("a", json!({"normalize": true}))), 42205);
    owner.set_mode("a", RegistryMode::ReadWrite);
    owner.write(|it| it.set_mirror(Some("old".to_owned()))).unwrap();
    assert_eq!(owner.register("a", "one"), (1, 1));
    assert!(owner.try_register("a", &schema("two")).unwrap_err().message.contains("mirror `old`"));
    assert!(owner.details(1, "").unwrap().is_mirrored);
    owner.write(|it| it.set_mirror(None)).unwrap();
    assert_eq!(owner.register("a", "two"), (2, 2));
}

#[test]
fn import_mode_keeps_ids_versions_and_texts() {
    let mut owner = Owner::default();
    owner.register("a", "one");
    let begin = |name| owner.registry.set_mode(&scope(name), RegistryMode::Import, false).is_ok();
    assert_eq!([":.__GLOBAL:", "", "a", "b", ":.eu:"].map(begin), [false, false, false, true, true]);
    owner.set_mode("b", RegistryMode::Import);
    assert_eq!(code(owner.try_register("b", &schema("two"))), 42205);
    assert_eq!(code(owner.try_register("b", &with_id("two", 1, None))), 42205);
    assert_eq!(owner.try_register("b", &with_id(" two ", 50, Some(7))), Ok((50, 7)));
    assert_eq!(owner.try_register("b", &with_id("two", 40, Some(3))), Ok((40, 3)));
    assert_eq!(code(owner.try_register("b", &with_id("three", 60, Some(7)))), 42205);
    assert_eq!(owner.text(50, "").unwrap(), " two ");
    assert_eq!(owner.register("a", "three"), (51, 2));
}

#[test]
fn a_check_compares_the_live_versions_that_its_level_and_group_select() {
    let mut owner = Owner::default();
    assert_eq!(owner.compared(&schema("new"), Some(Latest), true), Ok(vec![]));
    for (text, major) in [("one", "1"), ("two", "2"), ("three", "1"), ("four", "1")] {
        owner.try_register("a", &with_major(text, major)).unwrap();
    }
    owner.delete_version("a", Number(4), false).unwrap();
    let new = schema("new");
    assert_eq!(owner.compared(&new, None, false), Ok(vec![3]));
    assert_eq!(owner.compared(&new, Some(Latest), true), Ok(vec![3, 2, 1]));
    assert_eq!(owner.compared(&new, Some(Number(2)), true), Ok(vec![2]));
    assert_eq!(code(owner.compared(&new, Some(Number(4)), false)), 40402);
    owner.configure("a", json!({"compatibility": "FULL_TRANSITIVE"})).unwrap();
    assert_eq!(owner.compared(&new, None, false), Ok(vec![3, 2, 1]));
    assert_eq!(owner.compared(&new, Some(Latest), true), Ok(vec![3]));
    owner.configure("a", json!({"compatibilityGroup": "major"})).unwrap();
    assert_eq!(owner.compared(&new, None, false), Ok(vec![3, 1]));
    assert_eq!(owner.compared(&with_major("new", "2"), Some(Latest), false), Ok(vec![]));
    owner.configure("a", json!({"compatibility": "NONE"})).unwrap();
    assert_eq!(owner.compared(&new, None, true), Ok(vec![]));
}

#[test]
fn a_check_parses_a_bounded_amount_of_text() {
    let mut owner = Owner::default();
    owner.register("base", &"x".repeat(600_000));
    for version in 0..16 {
        owner.try_register("a", &referencing(&version.to_string(), &[("base", 1)])).unwrap();
    }
    assert_eq!(owner.compared(&schema("new"), None, true), Ok(vec![16, 15]));
    owner.configure("a", json!({"compatibility": "BACKWARD_TRANSITIVE"})).unwrap();
    let error = owner.try_register("a", &schema("new")).unwrap_err();
    assert!(error.message.contains("Delete version 2 and those before it"), "{error}");
}
