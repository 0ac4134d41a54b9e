//! The text that the registry stores, and files that only Confluent's rules accept. The expected
//! texts are those of Confluent Schema Registry 8.3.1.

use base64::{Engine, engine::general_purpose::STANDARD};
use common::schemas::SchemaFormat;
use prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;

use super::{assert_refused, descriptor, name_at, parse, parse_with, proto3, proto3_text, record};
use crate::{Framed, Schema, Steps, TextForm};

fn normalized(declarations: &str) -> Schema {
    Schema::parse_normalized(SchemaFormat::Protobuf, &proto3_text(declarations), &[], usize::MAX).unwrap()
}

#[track_caller]
fn assert_text(schema: &Schema, lines: &str) {
    let expected = lines.replace("|\n        ", "|").replace('|', "\n");
    assert_eq!(schema.hashed_text().unwrap_or(&schema.text(TextForm::Normalized)), expected);
}

const UNTIDY: &str = "package p; // An order.
    import 'google/protobuf/any.proto'; enum E { B = 1; A = 0; }
    message M { message N { oneof o { E e = 1; } reserved 9, 3 to 3; }
      optional float f = 2 [default = 3.14159, (confluent.field_meta).tags = 'it\\'s', deprecated = true];
      map<string, N> m = 0x1; }";

#[test]
fn a_text_keeps_its_order_and_names_in_confluents_layout() {
    assert_text(
        &parse(UNTIDY),
        r#"package p;||import "google/protobuf/any.proto";||message M {|  optional float f = 2 [|
            (confluent.field_meta).tags = "it\'s",|    deprecated = true,|    default = 3.14159|  ];|
          map<string, N> m = 1;||  message N {|    reserved 9, 3 to 3;|  |    oneof o {|      E e = 1;|    }|
          }|}|enum E {|  B = 1;|  A = 0;|}|"#,
    );
}

#[test]
fn normalization_sorts_and_qualifies() {
    assert_text(
        &Schema::parse_normalized(SchemaFormat::Protobuf, UNTIDY, &[], usize::MAX).unwrap(),
        r#"package p;||import "google/protobuf/any.proto";||message M {|  map<string, .p.M.N> m = 1;|
          optional float f = 2 [|    (confluent.field_meta) = {|      tags: "it\'s"|    },|    default = 3.142,|
            deprecated = true|  ];||  message N {|    reserved 3;|    reserved 9;|  |    oneof o {|
              .p.E e = 1;|    }|  }|}|enum E {|  A = 0;|  B = 1;|}|"#,
    );
}

/// Java's serializer sends one text with and without `normalize.schemas`, but writes other indexes.
#[test]
fn normalization_removes_the_indexes_of_map_entries() {
    let messages = "message Deposit {} message Withdrawal {}";
    let entry = "message LabelsEntry { option map_entry = true; string key = 1; string value = 2; }";
    let printed =
        format!("message Account {{ repeated .Account.LabelsEntry labels = 1; {entry} {messages} }}");
    let written = proto3(&format!("message Account {{ map<string, string> labels = 1; {messages} }}"));
    let stored = parse(&normalized(&printed).text(TextForm::Normalized));
    assert_eq!(name_at(&proto3(&printed), &[0, 1]).unwrap(), "Account.Deposit");
    for schema in [&normalized(&printed), &stored] {
        assert_eq!(name_at(schema, &[0, 1]).unwrap(), "Account.Withdrawal");
        assert_eq!(schema.normal_form(), written.normal_form());
    }
    assert_ne!(proto3(&printed).normal_form(), written.normal_form());
}

/// Go counts the entry of a map in the position of its field.
#[test]
fn a_map_stays_behind_the_nested_messages() {
    let [map, nested] = ["map<bool, bool> m = 1;", "message N {}"];
    let map_first = proto3(&format!("message M {{ {map} {nested} }}"));
    let map_last = proto3(&format!("message M {{ {nested} {map} }}"));
    assert_eq!(
        (map_first.hashed_text(), map_last.hashed_text()),
        (None, Some(&*map_first.text(TextForm::Stored)))
    );
    for schema in [&map_last, &parse(&map_last.text(TextForm::Serialized))] {
        let text = schema.text(TextForm::Stored);
        assert!(text.find("message N") < text.find("map<"), "{text}");
    }
}

#[test]
fn an_index_that_can_mean_two_messages_means_none() {
    let schema = proto3("message M { map<bool, M> a = 1; map<bool, M> b = 2; message X {} message Y {} }");
    assert_eq!(name_at(&schema, &[0, 2]), None);
    assert_eq!(name_at(&schema, &[0, 3]).unwrap(), "M.Y");
}

#[test]
fn a_group_comes_last_unless_the_text_was_stored_as_received() {
    let received = parse("message M { optional group G = 1 {} message X {} message Y {} }");
    assert_eq!(name_at(&received, &[0, 1]).unwrap(), "M.X");
    assert_eq!(name_at(&parse(&received.text(TextForm::Stored)), &[0, 1]).unwrap(), "M.Y");
}

#[test]
fn the_indexes_of_javascript_can_have_several_levels() {
    let entry = "message E { option map_entry = true; bool key = 1; bool value = 2; }";
    let schema = proto3(&format!("message M {{ {entry} message X {{}} message Y {{ message Z {{}} }} }}"));
    assert_eq!(name_at(&schema, &[0, 1, 0]).unwrap(), "M.Y.Z");
}

#[test]
fn each_client_has_its_way_to_count_entries() {
    let written = proto3("message M { map<bool, bool> m = 1; message X {} }");
    let mut file = descriptor(&written);
    file.message_type[0].nested_type.reverse();
    let needs = |file: &FileDescriptorProto| {
        let schema = parse(&STANDARD.encode(file.encode_to_vec()));
        [false, true].map(|normalizes| schema.needs_declared_indexes(normalizes))
    };
    assert_eq!(needs(&file), [true, false], "Java");
    file.name = Some("m.proto".to_owned());
    assert_eq!(needs(&file), [false, false], "JavaScript");
    file.message_type[0].field[0].json_name = None;
    assert_eq!(needs(&file), [true, true], "Python");
    assert!(!written.needs_declared_indexes(false));
}

#[test]
fn unknown_options_and_imports_are_kept_but_not_checked() {
    let text =
        |min| format!("import 'rules.proto'; message M {{ string a = 1 [(rules.text).min = {min}]; }}");
    let schema = proto3(&text(1));
    schema.check_new().unwrap();
    assert!(schema.text(TextForm::Stored).contains("[(rules.text).min = 1]"));
    assert_eq!(descriptor(&schema).dependency, [""; 0]);
    assert_eq!(schema.normal_form(), proto3(&text(1).replace(' ', "  ")).normal_form());
    assert_ne!(schema.normal_form(), proto3(&text(2)).normal_form());
    let user = proto3_text("import 'm.proto'; message U { M m = 1; }");
    parse_with(&user, &[("m.proto", &proto3_text(&text(1)))]).unwrap();
}

#[test]
fn a_type_must_exist_but_needs_no_import() {
    let schema = proto3("message M { google.protobuf.Timestamp at = 1; google.type.Money price = 2; }");
    assert_eq!(
        descriptor(&schema).dependency,
        ["google/protobuf/timestamp.proto", "google/type/money.proto"]
    );
    assert_refused(
        &proto3_text("import 'n.proto'; message M { N n = 1; }"),
        "M.n: name 'N' is not defined, and the import `n.proto` is unknown",
    );
}

#[test]
fn names_that_only_java_accepts_are_kept() {
    let schema = normalized(
        "package my-db.2024; enum A { NONE = 0; } enum B { NONE = 0; }
        message M { repeated B b = 1; reserved 1, 'b'; }",
    );
    let stored = parse(&schema.text(TextForm::Normalized));
    assert!(stored.text(TextForm::Stored).contains("repeated .my-db.2024.B b = 1;"));
    assert_eq!(name_at(&stored, &[0]).unwrap(), "my-db.2024.M");
    let decoded = stored.decode(&Framed::of(None, &record(&[8, 0])).unwrap(), &mut Steps::for_payloads(2));
    assert_eq!(decoded.unwrap(), r#"{"b":["NONE"]}"#);
}

#[test]
fn invalid_tags_for_encryption_are_refused() {
    assert_refused(&proto3_text("message M { string a = 1 [(confluent.field_meta).tag = 'PII']; }"), "tag");
}

#[test]
fn the_text_has_only_syntax_that_java_reads() {
    let schema = parse(
        r"message M { optional bytes b = 1 [(rule).text.(date) = true, default = 'a b\377'];
          optional double d = 010 [(rule) = { limit < max: 1e+5 > }]; }",
    );
    assert_text(
        &schema,
        r#"|message M {|  optional bytes b = 1 [|    (rule).text = {|      [date]: true|    },|
            default = "a b\xff"|  ];|  optional double d = 8 [(rule) = {|    limit: {|      max: 1e5|    }|  }];|}|"#,
    );
}

#[test]
fn each_stored_text_can_be_loaded() {
    for declarations in [
        "message M { optional bytes b = 1 [default = 'abc']; optional double d = 2 [default = -1e300]; }",
        "message M { optional string s = 1 [default = 'a\\0b']; }",
        "syntax = 'proto3'; enum E { A = 0; B = -1; }",
        "import weak 'google/protobuf/any.proto'; message M { optional google.protobuf.Any a = 1; }",
    ] {
        for read in [Schema::parse_within, Schema::parse_normalized] {
            parse(
                &read(SchemaFormat::Protobuf, declarations, &[], usize::MAX)
                    .unwrap()
                    .text(TextForm::Normalized),
            );
        }
    }
}
