//! Parsing, printing and the forms for lookups.

use super::{AvroSchema, order, parse, parse_error, with_field};
use crate::{ReferencedSchema, TextForm, avro::imports};

const MONEY: &str =
    r#"{"type":"record","name":"Money","namespace":"bank","fields":[{"name":"cents","type":"long"}]}"#;

fn with_money(text: &str) -> AvroSchema {
    AvroSchema::parse(text, &[ReferencedSchema { name: "bank.Money", text: MONEY }]).unwrap()
}

/// rp#4970, ka#411, ka#422
#[test]
fn primitive_types_and_names_are_printed_as_java_prints_them() {
    assert_eq!(parse(r#"{ "type": "string" }"#).text(TextForm::Stored), r#""string""#);
    let text = r#"{"z": 1e7, "aliases": ["shop.Old", "x.Y"], "fields": [ // A comment.
        {"type": ["null", "shop.Order"], "order": "IGNORE", "default": null, "name": "next", "b": 1, "a": "\u001f"}
    ], "name": "shop.Order", "doc": "/* d */", "type": "record", "size": 3}"#;
    let expected = concat!(
        r#"{"type":"record","name":"Order","namespace":"shop","doc":"/* d */","fields":[{"name":"next","#,
        r#""type":["null","Order"],"default":null,"order":"ignore","b":1,"a":"\u001F"}],"z":1.0E7,"#,
        r#""aliases":["Old","x.Y"]}"#
    );
    assert_eq!(parse(text).text(TextForm::Stored), expected);
    assert_eq!(parse(text).record_name().as_deref(), Some("shop.Order"));
    assert_eq!(parse(&parse(text).text(TextForm::Indented)).text(TextForm::Stored), expected);
    assert_eq!(parse(r#"["int"]"#).text(TextForm::Indented), "[\n  \"int\"\n]");
}

/// sr#3279, sr#3477, sr#2956, ka#89
#[test]
fn spellings_of_one_schema_have_one_normal_form() {
    let first = order(r#"{"name":"a","type":"double","default":1.0,"x":{"p":1,"q":2},"aliases":["c","b"]}"#);
    let second = r#"{"fields": [{"x": {"q": 2, "p": 1}, "default": 1, "type": {"type": "double"}, "name": "a",
        "aliases": ["b", "c"], "order": "ascending"}], "name": "shop.Order", "type": "record"}"#;
    // Registries store the hash of these bytes.
    let expected = concat!(
        r#"{"fields":[{"aliases":["b","c"],"default":1,"name":"a","type":"double","x":{"p":1,"q":2}}],"#,
        r#""name":"shop.Order","type":"record"}"#
    );
    assert_eq!(String::from_utf8(parse(&first).normal_form()).unwrap(), expected);
    assert_eq!(String::from_utf8(parse(second).normal_form()).unwrap(), expected);
}

#[test]
fn each_significant_part_changes_the_normal_form() {
    let texts = [
        with_field(r#""int""#),
        with_field(r#""int""#).replace("shop", "other"),
        with_field(r#""int","doc":"d""#),
        with_field(r#""int","default":1"#),
        with_field(r#""int","aliases":["b"]"#),
        with_field(r#""int","x":1"#),
        with_field(r#"{"type":"int","logicalType":"date"}"#),
        with_field(r#"["int","null"]"#),
        with_field(r#"["null","int"]"#),
        with_field(r#"{"type":"enum","name":"E","symbols":["A","B"]}"#),
        with_field(r#"{"type":"enum","name":"E","symbols":["B","A"]}"#),
        order(r#"{"name":"a","type":"int"},{"name":"b","type":"int"}"#),
        order(r#"{"name":"b","type":"int"},{"name":"a","type":"int"}"#),
    ];
    let forms: std::collections::BTreeSet<_> = texts.iter().map(|text| parse(text).normal_form()).collect();
    assert_eq!(forms.len(), texts.len());
}

/// sr#868, sr#1352, ap#1592
#[test]
fn lookups_ignore_the_string_class_of_java() {
    let java = r#"{"type":"map","values":{"type":"string","avro.java.string":"String"},"avro.java.string":"String"}"#;
    let java = parse(java);
    let plain = parse(r#"{"type":"map","values":"string"}"#);
    assert_ne!(java.normal_form(), plain.normal_form());
    assert_eq!(java.lookup_forms(), plain.lookup_forms());
}

#[test]
fn referenced_types_are_printed_by_name_unless_they_are_resolved() {
    let by_name = with_field(r#""bank.Money""#);
    let inlined = with_field(MONEY);
    assert_eq!(imports(&by_name).unwrap(), ["bank.Money"]);
    assert_eq!(imports(&inlined).unwrap(), [""; 0]);
    let schema = with_money(&by_name);
    assert_eq!(schema.text(TextForm::Stored), by_name);
    assert_eq!(schema.text(TextForm::Resolved), inlined);
    assert_eq!(with_money(&inlined).normal_form(), schema.normal_form());
    let forms = schema.lookup_forms();
    let inlined_forms = parse(&inlined).lookup_forms();
    assert_ne!(forms[0], inlined_forms[0]);
    assert_eq!(forms[1], inlined_forms[1]);
}

#[test]
fn inner_types_of_references_are_repeated_unless_that_exceeds_a_limit() {
    let text = with_field(r#""Inner""#);
    let stored = |inner: &str| {
        let reference = with_field(inner).replace("Order", "Outer");
        let references = [ReferencedSchema { name: "shop.Outer", text: &reference }];
        let schema = AvroSchema::parse(&text, &references).unwrap();
        let stored = schema.text(TextForm::Stored).into_owned();
        assert_eq!(AvroSchema::parse(&stored, &references).unwrap().normal_form(), schema.normal_form());
        stored
    };
    let inner = |doc: &str| format!(r#"{{"type":"fixed","name":"Inner","doc":"{doc}","size":1}}"#);
    assert_eq!(stored(&inner("d")), with_field(&inner("d")));
    assert_eq!(stored(&inner(&"d".repeat(common::schemas::SCHEMA_BYTES_MAX))), text);
}

/// The corpus of the system tests has the texts that Confluent prints.
#[test]
fn normalization_drops_a_default_for_a_later_branch_but_keeps_an_invalid_one() {
    let normalized = |field| AvroSchema::parse_normalized(&with_field(field), &[]).unwrap();
    let dropped = normalized(r#"["null","int"],"default":1"#);
    assert_eq!(dropped.normal_form(), parse(&with_field(r#"["null","int"]"#)).normal_form());
    assert!(normalized(r#"["null","int"],"default":"x""#).check_new().is_err());
}

#[test]
fn a_type_can_be_used_before_its_definition() {
    let fixed = r#"{"type":"fixed","name":"F","size":1}"#;
    let fields = |a: &str, b: &str| order(&format!(r#"{{"name":"a","type":{a}}},{{"name":"b","type":{b}}}"#));
    assert_eq!(parse(&fields(r#""F""#, fixed)).text(TextForm::Stored), fields(fixed, r#""F""#));
}

#[test]
fn an_alias_without_a_namespace_survives_printing() {
    let text = r#"{"type":"fixed","name":"F","namespace":"a","size":1,"aliases":[".G"]}"#;
    assert_eq!(parse(text).text(TextForm::Stored), text);
}

#[test]
fn errors_name_the_place_and_the_reason() {
    let cases = [
        ("{".to_owned(), "not valid JSON: EOF while parsing an object at line 1"),
        (with_field(r#""Money""#), r#"the type "shop.Money" is not defined"#),
        (with_field(r#"["int","int"]"#), r#"Order.a: a union has two branches of the type "int""#),
        (with_field(r#"[["int"]]"#), "Order.a: a union contains another union"),
        (with_field(r#"{"type":"Money"}"#), r#"the type "shop.Money" is not defined"#),
        (with_field(r#"{"type":"fixed","name":"Order","size":1}"#), "two different definitions"),
        (with_field(r#"{"type":"fixed","name":"F","size":-1}"#), r#"fixed "shop.F" needs "size""#),
        (with_field(r#"{"type":"enum","name":"E","symbols":["A"],"default":"B"}"#), "not one of its symbols"),
        (order(r#"{"name":"a","type":"int"},{"name":"a","type":"int"}"#), r#"two fields named "a""#),
    ];
    for (text, expected) in cases {
        assert!(parse_error(&text).contains(expected), "{text}: {}", parse_error(&text));
    }
}

/// confluent-kafka-python#936, ClickHouse#12661
#[test]
fn a_namespace_can_have_hyphens_and_leading_digits() {
    assert_eq!(parse(&order("").replace("shop", "my-server.2024_sales")).check_new(), Ok(()));
}

#[test]
fn only_new_schemas_need_valid_names_and_defaults() {
    let cases = [
        (order(r#"{"name":"a-b","type":"int"}"#), r#""a-b" is not valid in a field of "shop.Order""#),
        (order("").replace("shop", "my shop"), r#""my shop" is not valid in the name"#),
        (order("").replace("Order", "An-Order"), r#""An-Order" is not valid in the name"#),
        (with_field(r#"{"type":"enum","name":"E","symbols":["1"]}"#), r#""1" is not valid in a symbol"#),
        (with_field(r#""int","default":"x""#), r#"invalid default for Order.a: expected int, found "x""#),
        (with_field(r#""string","default":null"#), "expected string, found null"),
    ];
    for (text, expected) in cases {
        let error = parse(&text).check_new().unwrap_err().0;
        assert!(error.contains(expected), "{text}: {error}");
        let user = AvroSchema::parse(r#""int""#, &[ReferencedSchema { name: "old", text: &text }]);
        assert_eq!(user.unwrap().check_new(), Ok(()));
    }
    for valid in [r#"["null","int"],"default":1"#, r#""float","default":"NaN""#] {
        assert_eq!(parse(&with_field(valid)).check_new(), Ok(()));
    }
}
