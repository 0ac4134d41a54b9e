//! The state of the registry together with the real formats.

use std::sync::Arc;

use common::schemas::{CompatibilityReport, SchemaFormat, SchemaReference};
use registry::{CheckedSchema, ImportRequest, Registration, Registry, SchemaDraft, SchemaRequest, Subject};
use schema_formats::Schema;
use serde_json::{Value, json};

use super::{compatibility::compare, parsing::parse_draft};

fn subject(name: &str) -> Subject {
    name.parse().unwrap()
}

fn request(schema_type: SchemaFormat, text: &str) -> SchemaRequest {
    SchemaRequest { schema: text.to_owned(), schema_type, ..SchemaRequest::default() }
}

/// Returns an Avro record whose only field is `a`.
fn record(field: &Value) -> SchemaRequest {
    let mut field = field.clone();
    field["name"] = "a".into();
    request(SchemaFormat::Avro, &json!({"type": "record", "name": "R", "fields": [field]}).to_string())
}

fn parse(registry: &Registry, request: &SchemaRequest) -> (SchemaDraft, Schema) {
    let context = Default::default();
    let references = registry.resolve(&context, &request.references).unwrap();
    let mut draft = SchemaDraft::new(&context, request, references).unwrap();
    let schema = parse_draft(&mut draft, false, usize::MAX).unwrap();
    (draft, schema)
}

/// Returns whether a version was added.
fn register(registry: &mut Registry, name: &str, request: &SchemaRequest) -> bool {
    let (draft, schema) = parse(registry, request);
    let basis = registry.basis(&subject(name), &draft).unwrap();
    assert!(compare(&schema, &basis).is_compatible());
    let schema = Ok(Arc::new(draft.to_stored(basis.attachments.clone())));
    let checked = Some(CheckedSchema { basis, schema });
    let (registration, records) = registry.register(&subject(name), &draft, checked, 0, None).unwrap();
    records.into_iter().for_each(|record| registry.apply(record));
    matches!(registration, Registration::Added(_))
}

fn look_up(registry: &Registry, name: &str, request: &SchemaRequest) -> Option<i32> {
    registry.look_up(&subject(name), &parse(registry, request).0, false).ok().map(|version| version.number)
}

fn test(registry: &Registry, request: &SchemaRequest, warns: bool) -> CompatibilityReport {
    let (draft, schema) = parse(registry, request);
    compare(&schema, &registry.basis_of_test(&subject("a"), &draft, None, warns).unwrap())
}

/// sr#3279, sr#3477, sr#2956, ka#89
#[test]
fn another_spelling_finds_the_version() {
    let spellings = [
        (
            SchemaFormat::Avro,
            r#"{"type":"record","name":"x.R","fields":[{"name":"a","type":"int"}]}"#,
            r#"{"fields": [{"type": {"type": "int"}, "name": "a"}], "namespace": "x", "name": "R", "type": "record"}"#,
        ),
        (
            SchemaFormat::Protobuf,
            r#"syntax = "proto3"; message R { int32 a = 1; string b = 2; }"#,
            "syntax=\"proto3\";\n// A comment.\nmessage R {\n  string b = 2;\n  int32 a = 1;\n}",
        ),
        (SchemaFormat::Json, r#"{"type":"string","title":"R"}"#, r#"{ "title": "R", "type": "string" }"#),
    ];
    for (format, first, second) in spellings {
        let mut registry = Registry::default();
        assert!(register(&mut registry, "a", &request(format, first)));
        assert!(!register(&mut registry, "a", &request(format, second)), "{format}");
        assert_eq!(look_up(&registry, "a", &request(format, second)), Some(1), "{format}");
    }
}

/// sr#868, sr#1352, ap#1592
#[test]
fn a_lookup_ignores_java_strings_and_inlined_references() {
    let mut registry = Registry::default();
    register(&mut registry, "a", &record(&json!({"type": "string"})));
    let generated = record(&json!({"type": {"type": "string", "avro.java.string": "String"}}));
    assert_eq!(look_up(&registry, "a", &generated), Some(1));
    assert_eq!(look_up(&registry, "a", &record(&json!({"type": "bytes"}))), None);

    let hash = json!({"type": "fixed", "name": "Hash", "size": 4});
    register(&mut registry, "hash", &request(SchemaFormat::Avro, &hash.to_string()));
    let references =
        vec![SchemaReference { name: "Hash".to_owned(), subject: "hash".to_owned(), version: 1 }];
    register(&mut registry, "b", &SchemaRequest { references, ..record(&json!({"type": "Hash"})) });
    assert_eq!(look_up(&registry, "b", &record(&json!({"type": hash}))), Some(1));
}

/// sr#209, sr#438
#[test]
fn a_verbose_test_warns_about_versions_before_the_latest() {
    let mut registry = Registry::default();
    register(&mut registry, "a", &request(SchemaFormat::Avro, r#"{"type":"record","name":"R","fields":[]}"#));
    register(&mut registry, "a", &record(&json!({"type": "int", "default": 0})));
    let without_default = record(&json!({"type": "int"}));
    assert_eq!(test(&registry, &without_default, false).versions, []);
    let report = test(&registry, &without_default, true);
    assert!(report.is_compatible());
    assert_eq!(report.versions.iter().map(|it| it.version).collect::<Vec<_>>(), [1]);
}

#[test]
fn an_imported_version_that_cannot_be_parsed_fails_the_comparison() {
    let mut registry = Registry::default();
    let version = json!({"subject": "a", "version": 1, "id": 1, "schema": "{"});
    let import: ImportRequest = serde_json::from_value(json!({"versions": [version]})).unwrap();
    let mut prepared = registry.prepare_import(&import.versions);
    prepared.add(&import.versions[0], 0, |draft| {
        parse_draft(draft, false, usize::MAX).map(drop).map_err(|error| error.message)
    });
    registry.import(&import, prepared).unwrap().1.into_iter().for_each(|record| registry.apply(record));
    let report = test(&registry, &record(&json!({"type": "int"})), false);
    assert!(!report.is_compatible());
    assert_eq!(report.versions[0].findings[0].code, "EARLIER_VERSION_INVALID");
}
