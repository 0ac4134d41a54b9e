//! Findings, and the proof that their fixes work.

use common::schemas::{
    CompatibilityLevel, CompatibilityPolicy,
    Direction::{self, Backward, Forward},
    FindingSeverity::{self, Error, Warning},
    SchemaFormat,
};

use super::{decimal, findings, logical, order, with_field};
use crate::{EarlierVersion, Schema, Steps, check_compatibility};

/// Asserts that a change has one finding, and returns its text.
#[track_caller]
fn only(old: &str, new: &str, direction: Direction, severity: FindingSeverity, code: &str) -> String {
    let found = findings(old, new, direction);
    assert_eq!(
        found.iter().map(|it| (it.severity, it.code.as_str())).collect::<Vec<_>>(),
        [(severity, code)]
    );
    found[0].to_string()
}

/// Asserts that a change is refused with this fix, and that `fixed` is accepted instead.
#[track_caller]
fn refused([old, new, fixed]: [&str; 3], direction: Direction, code: &str, fix: &str) {
    let text = only(old, new, direction, Error, code);
    assert!(text.split_once("fix: ").unwrap().1.contains(fix), "{text}");
    assert!(findings(old, fixed, direction).iter().all(|it| it.severity == Warning));
}

fn status(rest: &str) -> String {
    with_field(&format!(r#"{{"type":"enum","name":"Status","symbols":{rest}}}"#))
}

#[test]
fn an_added_field_needs_a_default() {
    let old = order("");
    let new = order(r#"{"name":"currency","type":"string"}"#);
    assert_eq!(
        only(&old, &new, Backward, Error, "READER_FIELD_MISSING_DEFAULT_VALUE").lines().collect::<Vec<_>>(),
        [
            "  + Order.currency: string",
            "      the field has no default, and old records do not have it",
            r#"      fix: add "default": "", or use the type ["null", "string"] with "default": null"#,
        ]
    );
    assert_eq!(findings(&old, &new, Forward), []);
    assert!(
        only(&new, &old, Forward, Error, "READER_FIELD_MISSING_DEFAULT_VALUE")
            .starts_with("  - Order.currency")
    );
    assert_eq!(findings(&old, &with_field(r#"["null","string"],"default":null"#), Backward), []);
}

#[test]
fn full_lists_the_fix_for_each_direction_once() {
    let fixes = |old: &str, new: &str| -> Vec<String> {
        let [old, new] = [old, new].map(|text| Schema::parse(SchemaFormat::Avro, text, &[]).unwrap());
        let earlier = [EarlierVersion { version: 1, schema: &old }];
        let level = CompatibilityLevel::Full;
        let policy = CompatibilityPolicy::Strict;
        let report = check_compatibility(&new, &earlier, level, policy, &mut Steps::for_comparisons());
        report.versions.into_iter().flat_map(|it| it.findings).map(|it| it.fix).collect()
    };
    let replaced = fixes(&status(r#"["A","B"]"#), &status(r#"["A","C"]"#));
    assert!(
        matches!(&replaced[..], [b, c] if b.starts_with("keep B") && c.starts_with("remove C")),
        "{replaced:?}"
    );
    assert_eq!(fixes(&with_field(r#""int""#), &with_field(r#""string""#)).len(), 1);
}

#[test]
fn the_proposed_default_is_valid_for_each_type() {
    let types = [
        r#""boolean""#,
        r#""double""#,
        r#""bytes""#,
        r#"["int","null"]"#,
        r#"{"type":"array","items":"int"}"#,
        r#"{"type":"map","values":"int"}"#,
        r#"{"type":"fixed","name":"F","size":2}"#,
        r#"{"type":"enum","name":"E","symbols":["A"]}"#,
        &decimal(4, 2),
    ];
    for field_type in types {
        let fix = findings(&order(""), &with_field(field_type), Backward).remove(0).fix;
        let default = fix.strip_prefix("add ").unwrap().split_once(", or").unwrap().0;
        assert_eq!(findings(&order(""), &with_field(&format!("{field_type},{default}")), Backward), []);
    }
}

#[test]
fn a_renamed_field_needs_an_alias() {
    let renamed = |rest: &str| order(&format!(r#"{{"name":"b","type":["null","int"]{rest}}}"#));
    let old = with_field(r#"["null","int"]"#);
    let fixed = renamed(r#","aliases":["a"]"#);
    refused(
        [&old, &renamed(""), &fixed],
        Backward,
        "READER_FIELD_MISSING_DEFAULT_VALUE",
        r#""aliases": ["a"]"#,
    );
    let text = only(&old, &renamed(r#","default":null"#), Backward, Warning, "FIELD_POSSIBLY_RENAMED");
    assert!(text.starts_with("  ~ Order.b: a -> b"), "{text}");
    assert_eq!(findings(&old, &order(r#"{"name":"b","type":"string","default":""}"#), Backward), []);
    let both = order(r#"{"name":"a","type":"int"},{"name":"b","type":"int"}"#);
    refused(
        [&both, &fixed, &renamed("")],
        Backward,
        "AMBIGUOUS_FIELD_ALIAS",
        r#"remove "a" from the aliases of b"#,
    );
}

#[test]
fn the_alias_of_a_field_needs_the_full_name_of_its_record() {
    let old = with_field(r#""int""#);
    let moved = order(r#"{"name":"b","type":"int","aliases":["a"]}"#).replace("shop", "store");
    let text = only(&old, &moved, Backward, Warning, "NAMESPACE_CHANGED");
    assert!(text.ends_with(r#"add "aliases": ["shop.Order"] to store.Order"#), "{text}");
    let fixed = moved.replace(r#""fields""#, r#""aliases":["shop.Order"],"fields""#);
    assert_eq!(findings(&old, &fixed, Backward), []);
}

#[test]
fn types_can_only_be_promoted() {
    let int = with_field(r#""int""#);
    let long = with_field(r#""long""#);
    assert_eq!(findings(&int, &long, Backward), []);
    refused([&int, &long, &int], Forward, "TYPE_MISMATCH", "keep the type int");
    let array = |items: &str| with_field(&format!(r#"{{"type":"array","items":"{items}"}}"#));
    let text = only(&array("long"), &array("int"), Backward, Error, "TYPE_MISMATCH");
    assert!(text.starts_with("  ~ Order.a[]: long -> int"), "{text}");
}

#[test]
fn each_branch_of_the_writer_needs_a_reader() {
    let two = with_field(r#"["null","int"]"#);
    let three = with_field(r#"["null","int","string"]"#);
    refused([&three, &two, &three], Backward, "MISSING_UNION_BRANCH", "add string to the union");
    refused([&two, &three, &two], Forward, "MISSING_UNION_BRANCH", "remove string from the union");
    refused([&two, &with_field(r#""int""#), &two], Backward, "TYPE_MISMATCH", "keep the type [null, int]");
}

#[test]
fn a_change_inside_a_branch_is_reported_at_its_field() {
    let optional =
        |fields: &str| with_field(&format!(r#"["null",{}]"#, order(fields).replace("Order", "Line")));
    let found = findings(&optional(""), &optional(r#"{"name":"sku","type":"int"}"#), Backward);
    assert_eq!(found.iter().map(|it| it.path.as_str()).collect::<Vec<_>>(), ["Line.sku"]);
}

#[test]
fn any_branch_with_the_short_name_can_be_the_reader() {
    let fixed = |name: &str, size: u8| format!(r#"{{"type":"fixed","name":"{name}","size":{size}}}"#);
    let new = format!("[{},{}]", fixed("a.F", 1), fixed("b.F", 2));
    only(&fixed("a.F", 2), &new, Backward, Warning, "NAMESPACE_CHANGED");
    only(&fixed("a.F", 3), &new, Backward, Error, "FIXED_SIZE_MISMATCH");
}

/// sr#601, sr#880, ap#2572
#[test]
fn an_enum_needs_all_symbols_or_a_default() {
    let two = status(r#"["NEW","PAID"]"#);
    let three = status(r#"["NEW","PAID","LOST"]"#);
    let with_default = status(r#"["NEW","PAID"],"default":"NEW""#);
    assert_eq!(findings(&two, &three, Backward), []);
    refused([&three, &two, &with_default], Backward, "MISSING_ENUM_SYMBOLS", r#"add "default": "NEW""#);
    refused([&two, &three, &two], Forward, "MISSING_ENUM_SYMBOLS", "remove LOST");
    only(&with_default, &three, Forward, Warning, "ENUM_SYMBOLS_READ_AS_DEFAULT");
}

#[test]
fn named_types_keep_their_short_name_and_size() {
    let fixed = |name: &str, rest: &str| format!(r#"{{"type":"fixed","name":"{name}","size":{rest}}}"#);
    let old = fixed("a.F", "1");
    let aliased = fixed("a.G", r#"1,"aliases":["a.F"]"#);
    assert_eq!(findings(&old, &fixed("b.F", "1"), Backward), []);
    refused(
        [&old, &fixed("a.G", "1"), &aliased],
        Backward,
        "NAME_MISMATCH",
        r#"add "aliases": ["a.F"] to a.G"#,
    );
    refused([&old, &aliased, &old], Forward, "NAME_MISMATCH", "keep the name a.F");
    refused([&old, &fixed("a.F", "2"), &old], Forward, "FIXED_SIZE_MISMATCH", r#"keep "size": 1"#);
}

#[test]
fn harmful_changes_that_java_accepts_get_a_warning() {
    let millis = logical("long", "timestamp-millis");
    let micros = logical("long", "timestamp-micros");
    let cases: [(&str, &str, _, _); 8] = [
        (&decimal(9, 2), &decimal(9, 4), "DECIMAL_SCALE_CHANGED", "19.90 would be read as 0.1990"),
        (&decimal(9, 2), &decimal(8, 2), "DECIMAL_PRECISION_NARROWED", "decimal(9,2) -> decimal(8,2)"),
        (
            &millis,
            &micros,
            "TIME_UNIT_CHANGED",
            "2024-01-31T12:30:00Z would be read as 1970-01-20T18:05:04.2Z",
        ),
        (&logical("int", "date"), &millis, "LOGICAL_TYPE_CHANGED", "read date as timestamp-millis"),
        (r#""long""#, r#""double""#, "LOSSY_PROMOTION", "round large numbers"),
        (r#""bytes""#, r#""string""#, "LOSSY_PROMOTION", "not valid UTF-8"),
        (r#""int""#, r#"["null","int"],"default":1"#, "UNION_DEFAULT_NOT_FIRST", r#"make "int" the first"#),
        (&format!(r#"["null",{millis}]"#), &format!(r#"["null",{micros}]"#), "TIME_UNIT_CHANGED", "Order.a"),
    ];
    for (old, new, code, expected) in cases {
        let text = only(&with_field(old), &with_field(new), Backward, Warning, code);
        assert!(text.contains(expected), "{text}");
        assert_eq!(findings(&with_field(new), &with_field(new), Backward), []);
    }
    assert_eq!(findings(&decimal(8, 2), &decimal(9, 2), Backward), []);
    only(r#""string""#, r#""bytes""#, Backward, Warning, "RAW_BYTES_CHANGED");
    let unknown_symbol = with_field(r#"{"type":"enum","name":"E","symbols":["A"]},"default":"B""#);
    only(&order(""), &unknown_symbol, Backward, Warning, "UNUSABLE_DEFAULT");
}
