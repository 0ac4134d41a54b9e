//! Imports and exports.

use super::*;

impl Owner {
    pub(super) fn import(&mut self, request: &ImportRequest) -> ImportReport {
        let mut prepared = self.registry.prepare_import(&request.versions);
        request.versions.iter().for_each(|version| prepared.add(version, 9, parse));
        self.write(|it| it.import(request, prepared)).unwrap()
    }
}

fn versions(versions: &[(&str, i32, i32, &str)]) -> ImportRequest {
    let version = |(subject, version, id, text): &(&str, i32, i32, &str)| json!({"subject": subject, "version": version, "id": id, "schema": text});
    serde_json::from_value(json!({"versions": versions.iter().map(version).collect::<Vec<_>>()})).unwrap()
}

#[test]
fn all_conflicts_are_reported_and_nothing_is_written() {
    let mut owner = Owner::default();
    owner.register("a", "one");
    let records = owner.log.len();
    let mut request = versions(&[
        ("new", 1, 5, "five"),
        ("b", 1, 1, "other"),
        ("a", 1, 6, "six"),
        ("c", 1, 5, "not five"),
        ("d", 1, 0, "zero"),
        ("e", 1, 7, "seven"),
    ]);
    request.versions[5].schema.guid = owner.details(1, "").unwrap().schema.guid;
    let mut conflicts: Vec<_> =
        owner.import(&request).conflicts.iter().map(|it| it.subject.to_string()).collect();
    conflicts.sort();
    assert_eq!(conflicts, ["a", "b", "c", "d", "e"]);
    assert_eq!(owner.import(&ImportRequest { dry_run: true, ..versions(&[("new", 1, 5, "five")]) }).added, 1);
    assert_eq!(owner.log.len(), records);
}

#[test]
fn an_import_keeps_duplicates_follows_soft_deletions_and_raises_the_next_id() {
    let mut owner = Owner::default();
    let mut request = versions(&[("a", 2, 10, "one"), ("b", 1, 20, "one"), ("c", 1, 20, "ONE")]);
    assert_eq!(owner.import(&request).added, 3);
    request.versions[1].deleted = true;
    assert_eq!(owner.import(&request).unchanged, 3);
    let records = owner.log.len();
    request.versions[1].deleted = false;
    request.next_ids.insert(Default::default(), SchemaId(5));
    owner.import(&request);
    assert_eq!(owner.log.len(), records);
    assert_eq!([owner.register("b", "one"), owner.register("d", "one")], [(20, 2), (10, 1)]);
    assert_eq!(owner.register("d", "two"), (21, 2));
    request.next_ids.insert(Default::default(), SchemaId(100_021));
    owner.import(&request);
    assert_eq!(owner.register("d", "three"), (100_021, 3));
}

/// ka#91, ka#894
#[test]
fn an_unparsable_schema_is_reported_and_served_after_a_replay() {
    let mut owner = Owner::default();
    let mut request = versions(&[("a", 1, 1, "invalid"), ("b", 1, 2, "b"), ("c", 1, 3, "c")]);
    request.versions[1].schema.references = referencing("", &[("c", 1)]).references;
    request.versions[2].schema.references = referencing("", &[("b", 1)]).references;
    let report = owner.import(&request);
    assert_eq!((report.added, report.unparsable.len()), (3, 3));
    let mut owner = Owner::replay(owner.log);
    assert_eq!(owner.register("a", "invalid"), (1, 1));
    assert_eq!(owner.details(2, "").unwrap().referenced.len(), 2, "a cycle of references ends");
    assert_eq!(owner.registry.export().versions.len(), 3);
}
