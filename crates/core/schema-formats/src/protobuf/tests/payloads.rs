//! Validation, JSON, and reading with another schema.

use common::SchemaId;

use super::{parse, proto3, record};
use crate::{Framed, Schema, Steps, TextForm};

fn steps() -> Steps {
    Steps::for_payloads(1000)
}

fn encode(schema: &Schema, json: &str) -> Result<Vec<u8>, String> {
    schema.encode(SchemaId(1), None, json, &mut steps()).map_err(|error| error.to_string())
}

fn decode(schema: &Schema, record: &[u8]) -> Result<String, String> {
    schema.decode(&Framed::of(None, record).unwrap(), &mut steps()).map_err(|error| error.to_string())
}

fn validate(schema: &Schema, payload: &[u8]) -> Result<(), String> {
    schema
        .validate(&Framed::of(None, &record(payload)).unwrap(), &mut steps())
        .map_err(|error| error.to_string())
}

fn order() -> Schema {
    proto3(
        r#"package shop; import "google/protobuf/any.proto"; import "google/protobuf/struct.proto";
        import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
        import "google/protobuf/wrappers.proto"; import "google/protobuf/field_mask.proto";
        message Order {
          int64 order_id = 1; repeated Line lines = 2; repeated sint32 deltas = 3; map<int32, State> states = 4;
          oneof payment { string card = 5; bytes token = 6; }
          optional float rate = 7; double total = 8;
          google.protobuf.Timestamp at = 9; google.protobuf.Duration ttl = 10; google.protobuf.Value extra = 11;
          repeated google.protobuf.Any any = 12; google.protobuf.UInt64Value count = 13;
          google.protobuf.FieldMask mask = 14;
          message Line { string sku = 1; }
          enum State { NEW = 0; PAID = 1; }
        }"#,
    )
}

#[test]
fn fields_of_proto3_can_differ_only_in_case_and_underscores() {
    let schema = proto3("message M { int32 id = 1; int32 _id = 2; repeated int32 ID = 3; }");
    let encoded = encode(&schema, r#"{"id":0,"_id":7,"ID":[1,2]}"#).unwrap();
    assert_eq!(encoded, record(&[0x10, 7, 0x1a, 2, 1, 2]), "zero is omitted, and the list is packed");
    assert_eq!(decode(&schema, &encoded).unwrap(), r#"{"Id":7,"ID":[1,2]}"#);
    let from_descriptor = parse(&schema.text(TextForm::Serialized));
    assert!(from_descriptor.text(TextForm::Stored).starts_with(r#"syntax = "proto3";"#));
    assert_eq!(from_descriptor.normal_form(), schema.normal_form());

    let same_json_name = proto3("message M { int32 a_b = 1; int32 aB = 2; }");
    assert_eq!(decode(&same_json_name, &record(&[0x08, 1, 0x10, 2])).unwrap(), r#"{"a_b":1,"aB":2}"#);
}

#[test]
fn json_is_encoded_and_decoded_to_the_same_text() {
    let schema = order();
    for json in [
        "{}",
        r#"{"orderId":"-9223372036854775808","lines":[{"sku":"ä\n"},{}],"deltas":[-1,2147483647]}"#,
        r#"{"states":{"-1":"NEW","2":"PAID","10":7},"token":"/+8=","rate":0,"total":2.2250738585072014e-308}"#,
        r#"{"card":"","rate":0.1,"total":"-Infinity","at":"9999-12-31T23:59:59.500Z","ttl":"-0.000001s"}"#,
        r#"{"extra":{"a":[null,1.5,"x",true,{}]},"count":"0","mask":"orderId,lines.sku"}"#,
        r#"{"extra":null,"any":[{"@type":"x/shop.Order.Line","sku":"a"},{"@type":"x/Other","value":"CAE="}]}"#,
        r#"{"any":[{"@type":"x/google.protobuf.Duration","value":"1s"},{}]}"#,
    ] {
        assert_eq!(decode(&schema, &encode(&schema, json).unwrap()).unwrap(), json);
    }
}

#[test]
fn other_spellings_of_json_are_accepted() {
    let schema = order();
    let json =
        r#" {"order_id":1e3,"lines":null,"token":"_-8","total":"1","at":"2030-01-01T01:00:00+01:00"} "#;
    assert_eq!(
        decode(&schema, &encode(&schema, json).unwrap()).unwrap(),
        r#"{"orderId":"1000","token":"/+8=","total":1,"at":"2030-01-01T00:00:00Z"}"#
    );
}

#[test]
fn errors_in_json_have_a_path() {
    let schema = order();
    for (json, expected) in [
        (r#"{"lines":[{},{"sku":5}]}"#, "Order.lines[1].sku: expected a string, but found 5"),
        (r#"{"line":[]}"#, "Order.line: Order has no such field"),
        (r#"{"states":{"1":"OLD"}}"#, "Order.states[1]: expected one of NEW, PAID, but found \"OLD\""),
        (r#"{"deltas":[2147483648]}"#, "Order.deltas[0]: expected an integer from -2147483648 to 2147483647"),
        (r#"{"card":"a","token":""}"#, "Order.token: another field of oneof payment is already set"),
        (r#"{"rate":1e39}"#, "Order.rate: expected a float"),
        (r#"{"at":"2030-01-01"}"#, "Order.at: `2030-01-01` is not a Timestamp"),
        ("{} x", "Order: the text is not JSON"),
    ] {
        let error = encode(&schema, json).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
    let error = schema.encode(SchemaId(1), Some("Item"), "{}", &mut steps()).unwrap_err();
    assert_eq!(error.reason, "the schema has no message `Item`; use one of shop.Order, shop.Order.Line");
}

#[test]
fn repeated_occurrences_are_merged_as_other_readers_do() {
    let schema = proto3(
        "message M { int32 n = 1; M m = 2; repeated int32 list = 3; oneof o { int32 a = 4; int32 b = 5; } }",
    );
    let payload = [8, 1, 18, 2, 8, 7, 24, 1, 40, 1, 8, 2, 26, 2, 2, 3, 18, 2, 24, 9, 32, 0, 80, 1];
    assert_eq!(
        decode(&schema, &record(&payload)).unwrap(),
        r#"{"n":2,"m":{"n":7,"list":[9]},"list":[1,2,3],"a":0}"#
    );
}

#[test]
fn invalid_payloads_are_refused_with_a_path() {
    let schema = order();
    validate(&schema, &[0xa0, 6, 1, 0xab, 6, 8, 1, 0xac, 6]).expect("unknown fields are valid");
    for (payload, expected) in [
        (&[18, 0, 18, 3, 10, 1, 0xff][..], "Order.lines[1].sku: the string is not UTF-8 at byte 0"),
        (&[18, 9, 0], "Order.lines[0]: the value needs 9 bytes, but only 1 remain"),
        (&[10, 0], "Order.order_id: the record has a length-delimited value, but int64 needs a varint"),
        (&[26, 1, 0x80], "Order.deltas: a varint is incomplete or longer than 64 bits"),
        (&[8, 1, 0], "Order: field number 0 is not between 1 and 536870911"),
        (&[0xab, 6, 8, 1], "Order.101: the group with number 101 has no end"),
    ] {
        assert_eq!(validate(&schema, payload).unwrap_err(), expected);
    }
    let error = schema.validate_framing(&Framed::of(None, &[0, 0, 0, 0, 1, 2, 2]).unwrap()).unwrap_err();
    assert_eq!(error.reason, "the schema has no message with the indexes [1]");
}

#[test]
fn proto2_has_required_fields_groups_and_extensions() {
    let schema = parse(
        "message M { required int32 n = 1; repeated group G = 2 { required bool b = 1; } extensions 9; }
         extend M { repeated int32 more = 9; }",
    );
    let json = r#"{"n":0,"g":[{"b":true}],"[more]":[1,2]}"#;
    assert_eq!(encode(&schema, json).unwrap(), record(&[8, 0, 19, 8, 1, 20, 72, 1, 72, 2]));
    assert_eq!(decode(&schema, &encode(&schema, json).unwrap()).unwrap(), json);
    assert_eq!(validate(&schema, &[8, 0, 19, 20]).unwrap_err(), "M.g[0].b: the required field is missing");
    assert_eq!(encode(&schema, "{}").unwrap_err(), "M.n: the required field is missing");

    let fields: String = (1..=70).map(|n| format!("required bool f{n} = {n};")).collect();
    let json: Vec<_> = (1..70).map(|n| format!("\"f{n}\":true")).collect();
    let error = encode(&parse(&format!("message M {{ {fields} }}")), &format!("{{{}}}", json.join(",")));
    assert_eq!(error.unwrap_err(), "M.f70: the required field is missing");
}

#[test]
fn a_reader_fails_only_on_the_records_that_use_the_change() {
    for (old, new, harmless, harmful, expected) in [
        (
            "int64 a = 1;",
            "int32 a = 1;",
            r#"{"a":-5}"#,
            r#"{"a":4294967297}"#,
            "4294967297 would be read as 1",
        ),
        ("int32 a = 1;", "string a = 1;", "{}", r#"{"a":1}"#, "int32, which cannot be read as string"),
        ("bytes a = 1;", "string a = 1;", r#"{"a":"YQ=="}"#, r#"{"a":"/w=="}"#, "not UTF-8"),
        ("repeated string a = 1;", "string a = 1;", r#"{"a":[""]}"#, r#"{"a":["",""]}"#, "several values"),
        ("repeated int32 a = 1;", "int32 a = 1;", "{}", r#"{"a":[1]}"#, "cannot read a packed list"),
        (
            "E a = 1; enum E { X = 0; Y = 1; Z = 2; }",
            "E a = 1; enum E { X = 0; Y = 1; }",
            r#"{"a":"Y"}"#,
            r#"{"a":"Z"}"#,
            "M.E has no value 2 (Z)",
        ),
        (
            "bool b = 1; bool a = 2;",
            "oneof o { bool b = 1; bool a = 2; }",
            r#"{"a":true}"#,
            r#"{"a":true,"b":true}"#,
            "b is also set",
        ),
        (
            "oneof o { bool a = 1; bool b = 2; } bool c = 3;",
            "oneof o { bool b = 2; }",
            r#"{"b":true,"c":true}"#,
            r#"{"a":true}"#,
            "oneof o lacks this field",
        ),
    ] {
        let [old, new] = [old, new].map(|fields| proto3(&format!("message M {{ {fields} }}")));
        let check = |json| {
            new.check_reads(&old, &Framed::of(None, &encode(&old, json).unwrap()).unwrap(), &mut steps())
        };
        check(harmless).unwrap();
        let error = check(harmful).unwrap_err();
        assert!(error.path == "M.a" && error.reason.contains(expected), "{error}");
    }
}

#[test]
fn a_reader_finds_the_message_by_name() {
    let writer = proto3("message A {} message B {}");
    let empty = record(&[]);
    let check = |text| parse(text).check_reads(&writer, &Framed::of(None, &empty).unwrap(), &mut steps());
    check("message B { required bool b = 1; } message A {}").unwrap();
    assert_eq!(check("message B {}").unwrap_err().reason, "the schema has no message A");
    assert_eq!(check("message A { required bool b = 1; }").unwrap_err().path, "A.b");
}

#[test]
fn a_dense_payload_of_one_mebibyte_has_enough_steps() {
    let schema = proto3("message M { repeated M items = 1; int32 n = 2; }");
    let bytes = record(&[10, 2, 16, 1].repeat(1 << 18));
    let json =
        schema.decode(&Framed::of(None, &bytes).unwrap(), &mut Steps::for_payloads(bytes.len())).unwrap();
    assert_eq!(schema.encode(SchemaId(1), None, &json, &mut Steps::for_payloads(json.len())).unwrap(), bytes);
}
