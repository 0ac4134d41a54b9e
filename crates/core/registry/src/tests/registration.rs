//! Ids, versions, lookups, references and limits.

use super::*;
use crate::register::VERSIONS_MAX;

const REGISTRY_BYTES_MAX: usize = 256 << 20;

/// sr#3279, sr#3477, sr#2956, ka#89
#[test]
fn spellings_share_an_id_in_their_subject_and_texts_in_their_context() {
    let mut owner = Owner::default();
    assert_eq!([owner.register("a", "one"), owner.register("a", "two")], [(1, 1), (2, 2)]);
    let records = owner.log.len();
    assert_eq!(owner.register("a", "ONE"), (1, 1));
    assert_eq!(owner.log.len(), records);
    assert_eq!([owner.register("b", "two"), owner.register("c", "Two")], [(2, 1), (3, 1)]);
    assert_eq!(owner.text(3, "c").unwrap(), "Two");
    assert_eq!(owner.register(":.eu:a", "two"), (1, 1));
}

#[test]
fn a_registration_writes_the_next_id_the_schema_and_the_version() {
    let mut owner = Owner::default();
    owner.register(":.eu:a/b", "\"string\"");
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let keys: Vec<_> = owner.log.iter().map(|(key, _)| text(key)).collect();
    assert_eq!(keys, ["next-id/.eu", "schema/.eu/1", "version/:.eu:a/b/1"]);
    let value = |index: usize| -> serde_json::Value {
        serde_json::from_slice(owner.log[index].1.as_ref().unwrap()).unwrap()
    };
    assert_eq!(value(0), json!(2));
    assert_eq!(value(1)["schema"], "\"string\"");
    // The MD5 of the text. Stored fingerprints must never change either.
    assert_eq!(value(1)["guid"], "095d71cf-1255-6b9d-5e33-0ad575b3df5d");
    assert_eq!(
        value(1)["fingerprints"][0],
        "3ef729931241729c245645ea5d819d57d504e400149c587586e2323aef097221"
    );
    assert_eq!(value(2), json!({"id": 1, "deleted": false, "time": 7, "user": "User:ann"}));
}

#[test]
fn a_lookup_prefers_the_same_text_then_the_same_form_then_a_looser_one() {
    let mut owner = Owner::default();
    owner.set_mode("a", RegistryMode::Import);
    for (id, text) in [(1, "one"), (2, "ONE"), (3, "one!")] {
        owner.try_register("a", &with_id(text, id, None)).unwrap();
    }
    let found = ["one", "One", "one!!"].map(|text| owner.look_up("a", &schema(text), false).unwrap());
    assert_eq!(found, [1, 2, 3]);
    assert_eq!(code(owner.look_up("a", &schema("two"), false)), 40403);
    assert_eq!(code(owner.look_up("b", &schema("one"), false)), 40401);
    owner.set_mode("a", RegistryMode::ReadWrite);
    assert_eq!(owner.register("a", "one!!"), (4, 4), "a registration does not use looser forms");
}

#[test]
fn metadata_and_rules_belong_to_the_identity_and_are_inherited() {
    let mut owner = Owner::default();
    owner.register("a", "one");
    let rules = json!({"domainRules": [{"name": "r"}]});
    let request = SchemaRequest { rule_set: Some(rules.clone().into()), ..with_major("one", "1") };
    assert_eq!(owner.try_register("a", &request).unwrap(), (2, 2));
    assert_eq!(owner.register("a", "two"), (3, 3));
    let inherited = owner.details(3, "").unwrap().schema;
    assert_eq!((inherited.metadata, inherited.rule_set), (request.metadata, Some(rules.into())));
    assert_eq!(owner.register("a", "two"), (3, 3));
    let padded = json!({"tags": null, "sensitive": [], "properties": {"major": "1"}});
    assert_eq!(
        owner.look_up("a", &SchemaRequest { metadata: Some(padded.into()), ..schema("two") }, false),
        Ok(3)
    );
    assert_eq!(owner.try_register("a", &with_major("three", "2")).unwrap(), (4, 4));
    assert_eq!(owner.look_up("a", &schema("one"), false), Ok(1));

    let with = |major: &str| {
        let properties = [("major".to_owned(), major.to_owned())].into();
        owner.registry.version_with_metadata(&subject("a"), &properties, false).map(|it| it.number)
    };
    assert_eq!((with("1"), code(with("3"))), (Ok(3), 40403));
}

#[test]
fn a_requested_version_must_be_the_next_one() {
    let mut owner = Owner::default();
    let numbered = |version| SchemaRequest { version: Some(version), ..schema("one") };
    assert_eq!(code(owner.try_register("a", &numbered(2))), 42201);
    assert_eq!(owner.try_register("a", &numbered(1)), Ok((1, 1)));
    assert_eq!(code(owner.try_register("a", &with_id("two", 9, None))), 42205);
}

#[test]
fn a_requested_version_is_added_even_if_an_older_one_has_the_schema() {
    let mut owner = Owner::default();
    owner.register("a", "one");
    owner.register("a", "two");
    let request = |text, version| SchemaRequest { version: Some(version), ..schema(text) };
    assert_eq!(owner.try_register("a", &request("two", -1)), Ok((2, 2)));
    for _ in 0..2 {
        assert_eq!(owner.try_register("a", &request("one", -1)), Ok((3, 3)));
    }
    for _ in 0..2 {
        assert_eq!(owner.try_register("a", &request("two", 4)), Ok((4, 4)));
    }
    assert_eq!(code(owner.try_register("a", &request("two", 9))), 42201);
    assert_eq!([owner.register("a", "one"), owner.register("a", "two")], [(1, 1), (2, 2)]);
    let metadata = json!({"properties": {"confluent:version": "4"}});
    assert_eq!(owner.details(4, "").unwrap().schema.metadata, Some(metadata.into()));
}

#[test]
fn the_number_in_the_metadata_is_that_of_the_version() {
    let metadata =
        |number: &str| Some(json!({"properties": {"confluent:version": number, "major": "1"}}).into());
    let numbered = |text, number| SchemaRequest { metadata: metadata(number), ..schema(text) };
    let mut owner = Owner::default();
    owner.try_register("a", &with_major("one", "1")).unwrap();
    assert_eq!(owner.look_up("a", &numbered("one", "1"), false), Ok(1));
    assert_eq!(code(owner.look_up("a", &numbered("one", "2"), false)), 40403);
    assert_eq!(owner.try_register("a", &numbered("one", "2")), Ok((2, 2)));
    assert_eq!(owner.register("a", "two"), (3, 3));
    assert_eq!(owner.try_register("a", &numbered("three", "99")), Ok((4, 4)));
    for id in 2..=4 {
        assert_eq!(owner.details(id, "").unwrap().schema.metadata, metadata(&id.to_string()));
    }
    assert_eq!(owner.register("a", "two"), (3, 3));
    assert_eq!(owner.look_up("a", &with_major("two", "1"), false), Ok(3));
    assert_eq!(code(owner.look_up("a", &with_major("two", "2"), false)), 40403);
}

#[test]
fn a_check_is_repeated_if_its_versions_settings_or_references_have_changed() {
    let changes: [fn(&mut Owner); 3] = [
        |owner| assert_eq!(owner.register("a", "other").1, 2),
        |owner| owner.configure("", json!({"compatibility": "FULL"})).unwrap(),
        |owner| {
            owner.purge("base");
            owner.register("base", "replaced");
        },
    ];
    for change in changes {
        let mut owner = Owner::default();
        owner.register("base", "base");
        owner.register("a", "one");
        let draft = owner.draft("a", &referencing("two", &[("base", 1)])).unwrap();
        let checked = check(owner.registry.basis(&subject("a"), &draft).unwrap(), &draft);
        owner.register("unrelated", "one");
        let decide =
            |owner: &Owner| owner.registry.register(&subject("a"), &draft, Some(checked.clone()), 0, None);
        assert!(matches!(decide(&owner), Ok((Registration::Added(_), _))));
        change(&mut owner);
        assert_eq!(decide(&owner), Ok((Registration::Outdated, Vec::new())));
    }
}

#[test]
fn references_are_resolved_once_and_in_order() {
    let mut owner = Owner::default();
    owner.register(":.eu:base", "old");
    owner.register(":.eu:base", "base");
    for name in [":.eu:left", ":.eu:right"] {
        owner.try_register(name, &referencing(name, &[("base", -1)])).unwrap();
    }
    let top = referencing("top", &[(":.eu:left", 1), (":.eu:right", 1)]);
    assert_eq!(owner.try_register("top", &top), Ok((1, 1)));
    let texts: Vec<_> = owner.details(1, "").unwrap().referenced.into_iter().map(|it| it.schema).collect();
    assert_eq!(texts, ["base", ":.eu:left", ":.eu:right"]);
    assert_eq!(owner.details(3, ":.eu:").unwrap().schema.references[0].version, 2);
    assert_eq!(
        owner.details(2, ":.eu:").unwrap().referenced_by,
        ["top", ":.eu:left", ":.eu:right"].map(subject)
    );
    assert_eq!(
        owner.registry.referenced_by(&subject(":.eu:base"), Latest, false),
        Ok(vec![SchemaId(3), SchemaId(4)])
    );
    assert_eq!(owner.registry.referring_subjects(&subject(":.eu:base"), Some(Number(1))), []);

    assert_eq!(
        owner.try_register("top", &referencing("top", &[(":.eu:right", 1), (":.eu:left", 1)])),
        Ok((1, 1))
    );
    assert_eq!(code(owner.try_register("x", &referencing("x", &[("base", 1)]))), 42201);
    assert_eq!(code(owner.try_register(":.eu:x", &referencing("x", &[("base", 1), ("base", 2)]))), 42201);
}

#[test]
fn a_guid_has_one_meaning_in_all_contexts() {
    let mut owner = Owner::default();
    for (context, base) in [("", "one"), (":.eu:", "two")] {
        owner.register(&format!("{context}base"), base);
        owner.try_register(&format!("{context}a"), &referencing("a", &[("base", 1)])).unwrap();
        owner.register(&format!("{context}b"), "b");
    }
    let guid = |id, hint| owner.details(id, hint).unwrap().schema.guid.unwrap();
    assert_ne!(guid(2, ""), guid(2, ":.eu:"));
    let shared = owner.registry.schema(SchemaKey::Guid(guid(3, "")), &scope(":.eu:")).unwrap().into_details();
    assert_eq!((shared.context.to_string().as_str(), shared.versions.len()), (".eu", 2));
    let other_format = SchemaRequest { schema_type: "JSON".parse().unwrap(), ..schema("b") };
    let (id, _) = owner.try_register("c", &other_format).unwrap();
    assert_ne!(owner.details(id, "").unwrap().schema.guid, shared.schema.guid);
}

#[test]
fn the_subject_of_a_read_by_id_is_a_hint() {
    let mut owner = Owner::default();
    for name in ["a", ":.eu:b", ":.us:c"] {
        owner.register(name, name);
    }
    let texts = ["a", "b", "copy", ":.us:copy", ":.us:", ""].map(|hint| owner.text(1, hint).unwrap());
    assert_eq!(texts, ["a", ":.eu:b", "a", ":.us:c", ":.us:c", "a"]);
    assert_eq!(owner.text(2, "a").unwrap_err().message, "Schema 2 not found");
    assert_eq!(
        owner.registry.contexts().iter().map(ToString::to_string).collect::<Vec<_>>(),
        [".", ".eu", ".us"]
    );
}

/// rp#24782
#[test]
fn ids_and_versions_end_at_the_largest_i32() {
    let mut owner = Owner::default();
    owner.set_mode("a", RegistryMode::Import);
    owner.try_register("a", &with_id("last", i32::MAX, Some(i32::MAX))).unwrap();
    assert_eq!(code(owner.try_register("a", &with_id("one", 1, None))), 42205);
    assert_eq!(owner.details(i32::MAX, "").unwrap().max_id, SchemaId(i32::MAX));
    assert_eq!(owner.register("b", "last"), (i32::MAX, 1));
    owner.purge("a");
    owner.purge("b");
    let mut owner = Owner::replay(owner.compacted());
    assert!(owner.try_register("b", &schema("one")).unwrap_err().message.contains("has used all ids"));
    assert_eq!(owner.register(":.eu:b", "one"), (1, 1));
}

#[test]
fn large_requests_are_refused() {
    let mut owner = Owner::default();
    assert_eq!(code(owner.try_register("a", &schema(&"x".repeat((1 << 20) + 1)))), 42209);
    assert_eq!(code(owner.try_register("a", &with_major("one", &"x".repeat(256 << 10)))), 42209);
    let deep = (0..40).fold(json!(1), |inner, _| json!({"a": inner}));
    assert_eq!(
        code(owner.try_register("a", &SchemaRequest { rule_set: Some(deep.into()), ..schema("one") })),
        42201
    );
    owner.register("0", "0");
    let mut chain = |length: i32| {
        let request = referencing("link", &[(&(length - 1).to_string(), 1)]);
        owner.try_register(&length.to_string(), &request)
    };
    assert!((1..=256).all(|length| chain(length).is_ok()));
    assert_eq!(code(chain(257)), 42209);
}

#[test]
fn a_full_subject_or_registry_still_returns_its_schemas_and_deletes() {
    let mut owner = Owner::default();
    owner.register("a", "one");
    let first = owner.registry.version(&subject("a"), Latest, false).unwrap().state;
    for version in (2..).take(VERSIONS_MAX - 1) {
        let key = SubjectVersion { subject: subject("a"), version };
        owner.registry.apply(Record::Version(key, Some(first.clone())));
    }
    assert_eq!(code(owner.try_register("a", &schema("two"))), 42209);
    owner.registry.bytes_max = Some(REGISTRY_BYTES_MAX);
    owner.registry.bytes = REGISTRY_BYTES_MAX;
    assert_eq!(code(owner.try_register("b", &schema("two"))), 42209);
    assert_eq!(code(owner.configure("b", json!({"normalize": true}))), 42209);
    assert_eq!(owner.register("a", "one"), (1, 10_000));
    owner.purge("a");
    assert_eq!(owner.register("b", "two"), (2, 1));
}

#[test]
fn one_user_cannot_fill_the_registry() {
    let mut owner = Owner::default();
    owner.register("a", &"a".repeat(100_000));
    owner.configure("a", json!({"normalize": true})).unwrap();
    owner.registry.bytes_max = Some(REGISTRY_BYTES_MAX);
    owner.registry.bytes = REGISTRY_BYTES_MAX - 30_000;
    assert_eq!(code(owner.try_register("b", &schema("two"))), 42209);
    assert_eq!(code(owner.configure("b", json!({"normalize": true}))), 42209);
    assert_eq!(code(owner.configure("a", json!({"compatibilityGroup": "major"}))), 42209);
    owner.configure("a", json!({"compatibility": "NONE"})).unwrap();
    let of_another_user = |name: &str| {
        let draft = owner.draft(name, &schema("two")).unwrap();
        let name = subject(name);
        let checked = owner.registry.basis(&name, &draft).ok().map(|basis| check(basis, &draft));
        owner.registry.register(&name, &draft, checked, 7, Some("User:bob".into()))
    };
    assert!(of_another_user("b").is_ok());
    assert_eq!(code(of_another_user(":.new:b")), 42209);
    owner.purge("a");
    assert_eq!(owner.register("b", "two"), (2, 1));
}

#[test]
fn a_schema_can_reference_the_same_version_from_two_contexts() {
    let mut owner = Owner::default();
    owner.register(":.eu:money", "money");
    let mut order = referencing("order", &[("money", 1)]);
    owner.try_register(":.eu:orders", &order).unwrap();
    order.references[0].subject = ":.eu:money".to_owned();
    assert_eq!(owner.try_register("orders", &order).unwrap(), (1, 1));
    assert_eq!(owner.registry.referenced_subjects(&subject("orders"), &[1]), [subject(":.eu:money")].into());
}

#[test]
fn a_live_subject_of_the_default_context_shadows_those_of_others() {
    let mut owner = Owner::default();
    let is_shadowed = |owner: &Owner, name| owner.details(1, name).unwrap().versions[0].is_shadowed;
    owner.register(":.eu:a", "one");
    assert!(!is_shadowed(&owner, ":.eu:a"));
    owner.register("a", "two");
    assert!(is_shadowed(&owner, ":.eu:a") && !is_shadowed(&owner, "a"));
    owner.delete("a", false).unwrap();
    assert!(!is_shadowed(&owner, ":.eu:a"));
}

/// The limit of a list is based on this size.
#[test]
fn the_size_of_a_schema_includes_its_escapes() {
    let mut owner = Owner::default();
    owner.register("a", &"\u{1}".repeat(1_000));
    let stored = owner.registry.version(&subject("a"), Latest, false).unwrap().schema;
    assert_eq!(stored.content_bytes(), json!(stored.text.unescape()).to_string().len());
    assert!(stored.content_bytes() > 6_000);
}
