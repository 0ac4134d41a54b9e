//! Parsing, printing, normal forms and message indexes.

use base64::{Engine, engine::general_purpose::STANDARD};
use common::{SchemaId, schemas::SchemaFormat};
use prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;

use super::{assert_refused, descriptor, name_at, parse, parse_with, proto3, proto3_text};
use crate::{Steps, TextForm, imports, with_map_entries};

/// ka#742, ka#1060
#[test]
fn a_descriptor_is_stored_as_text_and_a_text_is_served_as_a_descriptor() {
    let text = "// An order.\nsyntax = \"proto3\"; package shop; import \"google/type/money.proto\";
        message Order { optional string id = 1; map<string, google.type.Money> taxes = 2 [deprecated = true]; }";
    let of_text = parse(text);
    let file = descriptor(&of_text);
    assert_eq!(
        (file.name(), file.dependency.as_slice()),
        ("default", &["google/type/money.proto".into()][..])
    );
    assert_eq!(file.message_type[0].field[1].type_name(), ".shop.Order.TaxesEntry");

    let renamed = FileDescriptorProto { name: Some("shop/order.proto".to_owned()), ..file };
    let of_descriptor = parse(&STANDARD.encode(renamed.encode_to_vec()));
    let stored = of_descriptor.text(TextForm::Stored);
    assert!(stored.contains("  map<string, .google.type.Money> taxes = 2 ["), "Go cannot parse an entry");
    let hashed = with_map_entries(&stored).unwrap();
    assert!(hashed.contains("  repeated .shop.Order.TaxesEntry taxes = 2 ["), "{hashed}");
    assert_eq!(parse(&hashed).normal_form(), of_text.normal_form());
    assert_eq!(descriptor(&parse(&stored)), descriptor(&of_descriptor));
    assert_eq!(of_descriptor.normal_form(), of_text.normal_form());
}

/// Registries store the hash of this form.
#[test]
fn the_normal_form_never_changes() {
    let schema = parse(
        r#"package p; import "confluent/meta.proto"; option java_package = "x";
        message M {
          optional E e = 2 [default = B, (confluent.field_meta) = { params: [{key: "b"}, {key: "a", value: "1"}] }];
          oneof o { bytes b = 1 [json_name = "c"]; group G = 3 {} }
          map<int32, M> m = 4; reserved 8, 7, 20 to 30; reserved "z"; extensions 100 to max;
        }
        enum E { B = 1; A = 0; } extend M { optional float f = 100 [default = 1e3]; }
        service S { rpc Get(M) returns (stream M); }"#,
    );
    let expected = r#"syntax = "proto2";|package p;|import "confluent/meta.proto";|option java_package = "x";|
        extend .p.M {|optional float f = 100 [default = 1000.0];|}|message M = 0 {|
        oneof o {|bytes b = 1 [json_name = "c"];|group .p.M.G g = 3;|}|
        optional .p.E e = 2 [default = B, (confluent.field_meta) =
        { params: [{ key: "a", value: "1" }, { key: "b", value: "" }] }];|repeated .p.M.MEntry m = 4;|
        message G = 0 {|}|message MEntry {|option map_entry = true;|optional int32 key = 1;|
        optional .p.M value = 2;|}|extensions 100 to max;|reserved 7 to 8;|reserved 20 to 30;|reserved "z";|}|
        enum E {|B = 1;|A = 0;|}|service S {|rpc Get(.p.M) returns (stream .p.M);|}|"#;
    let expected = expected.replace("|\n        ", "|").replace("\n        ", " ").replace('|', "\n");
    assert_eq!(String::from_utf8(schema.normal_form()).unwrap(), expected);
}

/// sr#3279, sr#3477, sr#2956, ka#89
#[test]
fn spellings_of_one_schema_have_one_normal_form() {
    let first = proto3(
        r#"package p; import "google/type/date.proto"; import "google/protobuf/any.proto";
        option java_package = "x"; option go_package = "y";
        message M { N first_n = 1; map<string, N> a = 2; map<int32, N> b = 3; reserved 5, 6; }
        message N { oneof o { int32 x = 1; int32 y = 2 [deprecated = true, ctype = CORD]; } }"#,
    );
    let second = proto3(
        r#"/* Other. */ package p; import "google/protobuf/any.proto"; import "google/type/date.proto";
        option go_package = "y"; option java_package = 'x';
        message M { map<int32, p.N> b = 3; map<string, N> a = 2; .p.N first_n = 1 [json_name = "firstN"];
          reserved 5 to 6; }
        message N { oneof o { int32 y = 0x2 [ctype = CORD, deprecated = true]; int32 x = 1; } }"#,
    );
    assert_eq!(first.normal_form(), second.normal_form());
}

#[test]
fn indexes_options_and_labels_are_significant() {
    let forms = [
        "message A { int32 x = 1; } message B {}",
        "message B {} message A { int32 x = 1; }",
        "message A { optional int32 x = 1; } message B {}",
        "message A { int32 x = 1 [deprecated = true]; } message B {}",
        "message A { int32 x = 1 [json_name = \"y\"]; } message B {}",
        "message A { oneof o { int32 x = 1; } } message B {}",
    ];
    let distinct: std::collections::BTreeSet<_> = forms.iter().map(|it| proto3(it).normal_form()).collect();
    assert_eq!(distinct.len(), forms.len());
}

/// ka#1319, sr#2359
#[test]
fn map_entries_keep_the_indexes_that_each_client_writes() {
    let short = proto3("message Outer { map<string, string> m = 1; message Inner {} }");
    let inner = Some("Outer.Inner".to_owned());
    assert_eq!(name_at(&short, &[0, 0]), inner, "Java");
    assert_eq!(name_at(&short, &[0, 1]), inner, "Go");
    assert_eq!(name_at(&short, &[0, 2]), None);

    // Python sends the order of `protoc`.
    let mut file = descriptor(&short);
    assert_eq!(file.message_type[0].nested_type[0].name(), "Inner");
    file.message_type[0].nested_type.reverse();
    let explicit = parse(&STANDARD.encode(file.encode_to_vec()));
    assert!(explicit.text(TextForm::Stored).contains("message MEntry {\n    option map_entry = true;"));
    assert_eq!(descriptor(&parse(&explicit.text(TextForm::Stored))), file);
    assert_ne!(explicit.normal_form(), short.normal_form());
    assert_eq!(name_at(&explicit, &[0, 1]), inner, "Python");
    assert_eq!(name_at(&explicit, &[0, 0]), inner, "JavaScript");
    let encoded = explicit.encode(SchemaId(1), Some("Inner"), "{}", &mut Steps::for_payloads(0));
    assert_eq!(encoded.unwrap(), [0, 0, 0, 0, 1, 4, 0, 2]);
}

#[test]
fn references_can_be_text_or_descriptors_and_export_public_imports() {
    let base = proto3("package base; message Id { int32 n = 1; }").text(TextForm::Serialized).into_owned();
    let references = [
        ("base.proto", base.as_str()),
        ("a.proto", "import public \"base.proto\";"),
        ("b.proto", "import public \"a.proto\";"),
        ("private.proto", "import \"base.proto\";"),
    ];
    let text = |import| proto3_text(&format!("import \"{import}\"; message M {{ base.Id id = 1; }}"));
    assert_eq!(descriptor(&parse_with(&text("b.proto"), &references).unwrap()).dependency, ["b.proto"]);
    let indirect = parse_with(&text("private.proto"), &references).unwrap();
    assert!(descriptor(&indirect).dependency.contains(&"base.proto".to_owned()), "Confluent accepts it");
    assert_eq!(imports(SchemaFormat::Protobuf, &text("b.proto")).unwrap(), ["b.proto"]);
}

#[test]
fn a_reference_replaces_a_built_in_file() {
    let text = proto3_text("import \"google/type/date.proto\"; message M { google.type.Own x = 1; }");
    assert_refused(&text, "which is not defined");
    parse_with(&text, &[("google/type/date.proto", "package google.type; message Own {}")]).unwrap();
}

/// rp#8699
#[test]
fn the_options_of_confluent_need_no_import() {
    let schema = proto3(
        r#"package io.confluent.demo;
        message M { int32 x = 1 [(confluent.field_meta) = { params: [{ key: "connect.type", value: "int8" }] }]; }"#,
    );
    assert_eq!(descriptor(&schema).dependency, ["confluent/meta.proto"]);
    assert_eq!(parse(&schema.text(TextForm::Serialized)).normal_form(), schema.normal_form());
}

#[test]
fn errors_name_the_place_and_the_reason() {
    assert_refused("edition = \"2023\"; message M {}", "editions are not supported");
    let file = FileDescriptorProto { syntax: Some("editions".to_owned()), ..FileDescriptorProto::default() };
    assert_refused(&STANDARD.encode(file.encode_to_vec()), "editions are not supported");
    assert_refused("syntax = \"proto3\";\nmessage M { int32 x = ; }", "line 2:23: expected");
    assert_refused(
        "import 'Cargo.toml'; message M { optional N n = 1; }",
        "the import `Cargo.toml` is unknown",
    );
    assert_refused("garbage", "neither Protobuf text nor a descriptor");
    assert_refused(" ", "empty");
}
