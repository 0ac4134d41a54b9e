//! Verdicts, warnings and fixes.

use common::schemas::{CompatibilityLevel, CompatibilityPolicy, CompatibilityReport, FindingSeverity};

use super::{parse, parse_with, proto3, proto3_text};
use crate::{EarlierVersion, Schema, Steps, check_compatibility};

pub(super) fn report(earlier: &[&Schema], new: &Schema, level: CompatibilityLevel) -> CompatibilityReport {
    let versions = (1..).zip(earlier).map(|(version, schema)| EarlierVersion { version, schema });
    let mut versions: Vec<_> = versions.collect();
    versions.reverse();
    check_compatibility(new, &versions, level, CompatibilityPolicy::Strict, &mut Steps::for_comparisons())
}

/// Errors are in upper case, and warnings in lower case.
fn codes(report: &CompatibilityReport) -> String {
    let codes = report.versions.iter().flat_map(|it| &it.findings).map(|it| match it.severity {
        FindingSeverity::Error => it.code.clone(),
        FindingSeverity::Warning => it.code.to_lowercase(),
    });
    codes.collect::<Vec<_>>().join(" ")
}

/// Each line has the old fields, the new fields, and the codes for BACKWARD and for FORWARD.
fn assert_table(syntax: &str, table: &str) {
    for line in table.lines() {
        let [old, new, backward, forward] = line.split('|').map(str::trim).collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let others = "message A {} message B {} enum E { X = 0; }";
        let [old, new] =
            [old, new].map(|it| parse(&format!("syntax = '{syntax}'; message M {{ {it} }} {others}")));
        assert_eq!(codes(&report(&[&old], &new, CompatibilityLevel::Backward)), backward, "{line}");
        assert_eq!(codes(&report(&[&old], &new, CompatibilityLevel::Forward)), forward, "{line}");
    }
}

#[test]
fn types_stay_in_their_group() {
    assert_table(
        "proto3",
        "int32 a = 1; | int32 a = 1; A b = 2; | |
        int32 a = 1; | int64 a = 1; | | field_type_narrowed
        sint64 a = 1; | sint32 a = 1; | field_type_narrowed |
        fixed32 a = 1; | sfixed32 a = 1; | field_type_narrowed | field_type_narrowed
        E a = 1; | int32 a = 1; | | field_type_narrowed
        string a = 1; | bytes a = 1; | | field_type_narrowed
        int32 a = 1; | sint32 a = 1; | FIELD_SCALAR_KIND_CHANGED | FIELD_SCALAR_KIND_CHANGED
        float a = 1; | double b = 1; | FIELD_SCALAR_KIND_CHANGED | FIELD_SCALAR_KIND_CHANGED
        bytes a = 1; | A a = 1; | FIELD_KIND_CHANGED | FIELD_KIND_CHANGED
        A a = 1; | B a = 1; | FIELD_NAMED_TYPE_CHANGED | FIELD_NAMED_TYPE_CHANGED
        repeated A a = 1; | map<bool, A> a = 1; | FIELD_KIND_CHANGED | FIELD_KIND_CHANGED
        map<bool, A> a = 1; | map<bool, B> a = 1; | FIELD_NAMED_TYPE_CHANGED | FIELD_NAMED_TYPE_CHANGED
        map<bool, A> a = 1; | map<bool, A> b = 1; | field_name_changed | field_name_changed
        map<bool, A> a = 1; | reserved 1; | |
        message N {} | | MESSAGE_REMOVED |
        | message N {} | | MESSAGE_REMOVED",
    );
}

#[test]
fn labels_and_removals() {
    assert_table(
        "proto3",
        "int32 a = 1; | optional int32 a = 1; | |
        int32 a = 1; | repeated int32 a = 1; | field_label_changed | field_label_changed
        optional bool a = 1; | repeated bool a = 1; | FIELD_NUMERIC_LABEL_CHANGED | FIELD_NUMERIC_LABEL_CHANGED
        optional string a = 1; | repeated string a = 1; | field_label_changed | field_label_changed
        int32 a = 1; | | field_removed_without_reserved | field_removed_without_reserved
        reserved 1 to 3; | reserved 1, 2, 3; | |
        reserved 1; | int32 a = 1; | reserved_number_removed | reserved_number_removed
        enum F { Y = 0; Z = 1; } | enum F { Y = 0; } | enum_const_removed | enum_const_removed
        enum F { Y = 0; } | enum F { Z = 0; W = 1; } | enum_const_changed | enum_const_changed",
    );
    assert_table(
        "proto2",
        "| required A a = 1; | REQUIRED_FIELD_ADDED | REQUIRED_FIELD_REMOVED
        required A a = 1; | reserved 1; | REQUIRED_FIELD_REMOVED | REQUIRED_FIELD_ADDED
        optional A a = 1; | required A a = 1; | field_label_changed | field_label_changed
        optional E a = 1; | required E a = 1; | FIELD_NUMERIC_LABEL_CHANGED | FIELD_NUMERIC_LABEL_CHANGED
        optional bool a = 1; | optional bool a = 1 [default = true]; | field_default_changed | field_default_changed",
    );
}

#[test]
fn oneofs() {
    assert_table(
        "proto3",
        "A a = 1; | oneof o { A a = 1; A b = 2; } | |
        oneof o { A a = 1; } | oneof o { A a = 1; A b = 2; } | | ONEOF_FIELD_REMOVED
        oneof o { A a = 1; A b = 2; } | oneof o { A a = 1; } reserved 2; | ONEOF_FIELD_REMOVED |
        A a = 1; A b = 2; | oneof o { A a = 1; A b = 2; } | MULTIPLE_FIELDS_MOVED_TO_ONEOF |
        A a = 1; oneof o { A b = 2; } | oneof o { A a = 1; A b = 2; } | FIELD_MOVED_TO_EXISTING_ONEOF | ONEOF_FIELD_REMOVED
        oneof o { A a = 1; A b = 2; } | oneof p { A a = 1; A b = 2; } | |
        oneof o { A a = 1; } | oneof p { B a = 1; } | FIELD_NAMED_TYPE_CHANGED | FIELD_NAMED_TYPE_CHANGED",
    );
}

#[test]
fn the_fixes_make_a_change_compatible() {
    let old = proto3(
        "package shop; message Order { int32 total = 1; string a = 2; string b = 3; } message Line {}",
    );
    let new =
        proto3("package sale; message Order { double total = 1; oneof o { string a = 2; string b = 3; } }");
    assert_eq!(
        report(&[&old], &new, CompatibilityLevel::Backward).to_string().lines().skip(1).collect::<Vec<_>>(),
        [
            "  ~ package: shop -> sale",
            "      the package is part of each message's name",
            "      fix: keep `package shop;`",
            "  - Line: message",
            "      old records can have this message",
            "      fix: keep `message Line`, and mark it with `option deprecated = true;`",
            "  ~ Order.total: int32 total = 1 -> double total = 1",
            "      the encodings differ, so values are lost or misread",
            "      fix: keep `int32 total = 1;`, and add a field with a new name and number if you need one",
            "  ~ Order.b: string b = 3 -> string b = 3 in oneof o",
            "      a record can have both a and b, but oneof o keeps only one",
            "      fix: keep b outside of oneof o",
        ]
    );
    let fixed = "package shop; message Line { option deprecated = true; }
        message Order { int32 total = 1; double exact = 4; oneof o { string a = 2; } string b = 3; }";
    assert_eq!(codes(&report(&[&old], &proto3(fixed), CompatibilityLevel::Full)), "");
}

#[test]
fn an_added_message_is_forward_compatible_if_it_is_imported() {
    let new = proto3_text("import \"n.proto\"; message M { N n = 1; }");
    let new = parse_with(&new, &[("n.proto", "message N {}")]).unwrap();
    assert_eq!(codes(&report(&[&proto3("message M {}")], &new, CompatibilityLevel::Full)), "");
}

#[test]
fn imported_messages_are_compared() {
    let text = proto3_text("import \"id.proto\"; message M { base.Id id = 1; }");
    let [old, new] = ["int32", "string"].map(|kind| {
        let imported = proto3_text(&format!("package base; message Id {{ {kind} n = 1; Id next = 2; }}"));
        parse_with(&text, &[("id.proto", &imported)]).unwrap()
    });
    let report = report(&[&old], &new, CompatibilityLevel::Backward);
    assert_eq!(codes(&report), "FIELD_SCALAR_KIND_CHANGED");
    assert_eq!(report.versions[0].findings[0].path, "base.Id.n");
}

/// sr#209, sr#438
#[test]
fn a_number_that_an_older_version_used_differently_is_a_warning() {
    let [first, second, third] =
        ["int32 a = 1;", "", "string b = 1;"].map(|fields| proto3(&format!("message M {{ {fields} }}")));
    assert_eq!(
        codes(&report(&[&first, &second], &third, CompatibilityLevel::Backward)),
        "field_scalar_kind_changed"
    );
    assert!(!report(&[&first, &second], &third, CompatibilityLevel::BackwardTransitive).is_compatible());
}
