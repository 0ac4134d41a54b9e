//! Inputs that would crash the libraries or take too long.

use base64::{Engine, engine::general_purpose::STANDARD};
use common::{SchemaId, schemas::CompatibilityLevel};
use prost::Message;
use prost_reflect::prost_types::{FieldDescriptorProto, FileDescriptorProto};

use super::{assert_refused, compatibility::report, parse, parse_with, proto3, record};
use crate::{Framed, Steps, TextForm, protobuf::wire::Value};

const OPTIONS: &str = "import 'google/protobuf/descriptor.proto'; message R { optional R r = 1; }
    extend google.protobuf.FileOptions { optional R r = 1000; }";

fn numbered(count: usize, part: impl Fn(usize) -> String) -> String {
    (1..=count).map(part).collect()
}

/// sr#3779, ap#1551
#[test]
fn a_long_cycle_of_messages_needs_no_recursion() {
    let cycle = numbered(3000, |n| format!("message M{n} {{ M{} a = 1; M{n} b = 2; }}", n % 3000 + 1));
    let schema = proto3(&cycle);
    assert_eq!(report(&[&schema], &schema, CompatibilityLevel::Full).versions, []);
}

#[test]
fn deep_schemas_are_refused() {
    assert_refused(&("message M {".repeat(10_000) + &"}".repeat(10_000)), "nested messages");
    assert_refused(&format!("{OPTIONS} option (r) = {{ {} }};", "r < ".repeat(10_000)), "levels deep");
    assert_refused(&format!("{OPTIONS} option (r){} = {{}};", ".r".repeat(10_000)), "levels deep");
    let deepest = format!("{OPTIONS} option (r) = {{ {}{} }};", "r {".repeat(30), "}".repeat(30));
    let deepest = parse(&(deepest + &"message M {".repeat(31) + "map<bool, R> m = 1;" + &"}".repeat(31)));
    assert_eq!(parse(&deepest.text(TextForm::Serialized)).normal_form(), deepest.normal_form());
}

#[test]
fn a_type_name_in_a_descriptor_cannot_contain_other_text() {
    let serialized = proto3("message M { M m = 1; }").text(TextForm::Serialized).into_owned();
    let mut file = FileDescriptorProto::decode(STANDARD.decode(serialized).unwrap().as_slice()).unwrap();
    for type_name in ["\nM", "bool added = 2; M"] {
        file.message_type[0].field[0].type_name = Some(type_name.to_owned());
        assert_refused(&STANDARD.encode(file.encode_to_vec()), "not a valid name");
    }
}

#[test]
fn schemas_that_need_too_much_work_are_refused() {
    let fields = numbered(5000, |n| format!("optional bool f{n} = {n};"));
    assert_refused(
        &format!("package {}; message M {{ {fields} }}", "p".repeat(100_000)),
        "the maximum is 512",
    );
    assert_refused(&format!("message M {{ {fields} {} }}", "extensions 1 to max;".repeat(5000)), "overlaps");
    parse(&format!("message M {{ {fields} {} }}", "reserved 1 to max;".repeat(5000)));
    let ranges = numbered(5000, |n| format!("{n},"));
    let options = "a = 1,".repeat(5000);
    assert_refused(&format!("message M {{ extensions {ranges} 9999 [{options} b = 1]; }}"), "too complex");
    assert_refused(&STANDARD.encode([34, 0].repeat(300_000)), "too complex");
}

#[test]
fn options_that_are_not_linked_count_as_work() {
    let copied =
        format!("message M {{ extensions {} 9999 [{} b = 1]; }}", "1,".repeat(5000), "a = 1,".repeat(5000));
    assert_refused(&format!("option x = '\n/*'; {copied}"), "line 1");
    assert_refused(&format!("option (1{}) = 1;", ".1".repeat(100_000)), "line 1");
    assert!(parse_with(&format!("package 1; {}", "option (a) = 1;".repeat(30_000)), &[]).is_err());
}

#[test]
fn long_tokens_need_no_stack() {
    let long = "x".repeat(200_000);
    parse(&format!("// {long}\n/* {long} */ {} option java_package = '{long}';", " ".repeat(200_000)));
    assert_refused(&format!("message {long} {{}}"), "the maximum is 512");
}

#[test]
fn cycles_and_diamonds_of_imports_end() {
    let cycle = [("a", "import public 'b';"), ("b", "import public 'a';")];
    assert!(parse_with("import 'a';", &cycle).unwrap_err().0.contains("`a` imports itself"));
    let files: Vec<_> = (1..=60)
        .map(|n| (n.to_string(), numbered(n - 1, |m| format!("import public '{m}';")) + ";"))
        .collect();
    let files: Vec<_> = files.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    parse_with("import '60';", &files).unwrap();
}

#[test]
fn declarations_that_make_the_library_panic_are_refused() {
    assert_refused("message M { option map_entry = true; }", "a map entry needs");
    let twice = "extend google.protobuf.FileOptions { optional int32 n = 1000; } option (n) = 1;";
    assert_refused(&format!("{OPTIONS} {twice}"), "already has extension number 1000");

    let own_options = "package google.protobuf; message FileOptions { optional int32 java_package = 1; }";
    parse(&format!("{own_options} option java_package = 1;"));
    let error = parse_with("import 'a'; option java_package = 1;", &[("a", own_options)]).unwrap_err();
    assert!(error.0.contains("declares Protobuf's options"), "{error}");

    let valid = parse("message M { optional bytes b = 1; }").text(TextForm::Serialized).into_owned();
    let valid = FileDescriptorProto::decode(STANDARD.decode(valid).unwrap().as_slice()).unwrap();
    let changed = |change: &dyn Fn(&mut FieldDescriptorProto)| {
        let mut file = valid.clone();
        change(&mut file.message_type[0].field[0]);
        STANDARD.encode(file.encode_to_vec())
    };
    for default in ["\\777", "\\xaä"] {
        assert_refused(&changed(&|field| field.default_value = Some(default.to_owned())), "is invalid");
    }
    assert_refused(&changed(&|field| field.name = Some("b = 1; }".to_owned())), "not a valid name");
}

#[test]
fn deep_payloads_are_refused() {
    let schema =
        proto3("import 'google/protobuf/any.proto'; message M { M m = 1; google.protobuf.Any any = 2; }");
    let wrap = |number, prefix: &[u8], inner: Vec<u8>| {
        let mut out = prefix.to_vec();
        Value::delimited(&inner).write_field(number, &mut out);
        out
    };
    let messages = |levels| (1..levels).fold(Vec::new(), |inner, _| wrap(1, &[], inner));
    let anys = (0..1000).fold(Vec::new(), |inner, _| wrap(2, &[], wrap(2, b"\x0a\x01M", inner)));
    let decode = |payload: &[u8]| {
        schema.decode(&Framed::of(None, &record(payload)).unwrap(), &mut Steps::for_payloads(payload.len()))
    };
    let encode = |json: &str| schema.encode(SchemaId(1), None, json, &mut Steps::for_payloads(json.len()));
    assert_eq!(encode(&decode(&messages(64)).unwrap()).unwrap(), record(&messages(64)));
    for payload in [messages(65), anys, vec![27; 100_000]] {
        assert_eq!(decode(&payload).unwrap_err().reason, "messages are nested more than 64 levels deep");
    }
    let json = "{\"m\":".repeat(10_000) + "{}" + &"}".repeat(10_000);
    assert_eq!(encode(&json).unwrap_err().reason, "messages are nested more than 64 levels deep");
}

#[test]
fn steps_limit_the_output() {
    let schema = proto3(&format!("message M {{ repeated E e = 1; }} enum E {{ {} = 0; }}", "X".repeat(500)));
    let mut payload = Vec::new();
    Value::delimited(&[0; 20_000]).write_field(1, &mut payload);
    let mut steps = Steps::for_payloads(payload.len());
    assert!(schema.decode(&Framed::of(None, &record(&payload)).unwrap(), &mut steps).is_err());
    assert!(steps.is_exhausted());
}
