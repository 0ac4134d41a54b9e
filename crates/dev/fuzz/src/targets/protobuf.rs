//! Protobuf schemas, as text and as descriptors, and their payloads.

use base64::{Engine, engine::general_purpose::STANDARD};
use common::{
    SchemaId,
    schemas::{CompatibilityLevel, CompatibilityPolicy, SchemaFormat},
};
use schema_formats::{EarlierVersion, Framed, Schema, Steps, TextForm, check_compatibility};

use super::fingerprint::Fingerprint;
use crate::{Limits, Target, nothing_to_repair};

pub(super) const PROTOBUF: Target = Target {
    name: "protobuf",
    about: "parses, prints and compares Protobuf schemas, and converts their payloads to JSON and back",
    seeds,
    repair: nothing_to_repair,
    run,
    // Two bytes of a descriptor can declare a message, and each schema can import
    // `descriptor.proto`.
    limits: Limits { heap_per_input_byte: 2048, heap_bytes: 4 << 20 },
};

/// Each schema with a record in JSON.
const EXAMPLES: [(&str, &str); 3] = [
    (
        r#"syntax = "proto3"; package p; import "google/protobuf/any.proto"; import "google/protobuf/struct.proto";
        import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
        message M { map<sint32, M> m = 1; message N { bytes b = 1; } repeated double d = 2; optional N n = 3;
          oneof o { google.protobuf.Any a = 4; google.protobuf.Value v = 5; }
          google.protobuf.Timestamp t = 6; google.protobuf.Duration u = 7; }"#,
        r#"{"m":{"-1":{"v":{"k":[1,null,"x"]}}},"d":[1.5,"NaN"],"a":{"@type":"/p.M.N","b":"AA=="},
        "t":"2030-01-01T00:00:00.5+01:00","u":"-1.5s"}"#,
    ),
    (
        r#"message M { required E e = 1 [default = B]; repeated group G = 2 { optional fixed64 f = 1; }
          optional bytes b = 3 [default = "\001\xff"]; reserved 5 to 7; extensions 9 to max; }
        enum E { A = 1; B = -1; } extend M { repeated int32 x = 9 [packed = true]; }
        service S { rpc R(M) returns (stream M); }"#,
        r#"{"e":"A","g":[{"f":"7"}],"[x]":[1,-1]}"#,
    ),
    (
        r#"import "google/protobuf/descriptor.proto";
        message M { optional string s = 1 [(o) = { s: "a" m { key: 1 value { f: 1.5 } } }, json_name = "t"];
          map<int32, M> m = 2; optional float f = 3 [(o).s = "b"]; }
        extend google.protobuf.FieldOptions { optional M o = 1000; }"#,
        r#"{"t":"x","m":{"1":{"f":0.1}}}"#,
    ),
];

/// The first byte of an input selects its example, and what the rest replaces: the text, the
/// descriptor, the record or the JSON.
fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (index, (text, json)) in (0..).zip(EXAMPLES) {
        let schema = parse(text).expect("the example is valid");
        let descriptor = STANDARD.decode(schema.text(TextForm::Serialized).as_bytes()).expect("it is base64");
        let record = encode(&schema, json).expect("the example is valid");
        let parts = (0..).zip([text.as_bytes(), &descriptor, &record, json.as_bytes()]);
        seeds.extend(parts.map(|(part, bytes)| [&[index * 4 + part], bytes].concat()));
    }
    seeds
}

fn parse(text: &str) -> Result<Schema, String> {
    Schema::parse(SchemaFormat::Protobuf, text, &[]).map_err(|error| error.0)
}

fn encode(schema: &Schema, json: &str) -> Result<Vec<u8>, String> {
    schema.encode(SchemaId(1), None, json, &mut Steps::for_payloads(usize::MAX)).map_err(|error| error.reason)
}

fn decode(schema: &Schema, record: &[u8]) -> Result<String, String> {
    let record = Framed::of(None, record).map_err(|error| error.to_string())?;
    schema.decode(&record, &mut Steps::for_payloads(usize::MAX)).map_err(|error| error.reason)
}

fn run(input: &[u8]) -> u64 {
    let Some((&selector, rest)) = input.split_first() else { return 0 };
    let (text, json) =
        EXAMPLES.into_iter().cycle().nth(usize::from(selector / 4)).expect("a cycle has no end");
    let example = parse(text).expect("the example is valid");
    let result = match selector % 4 {
        0 => check_schema(&String::from_utf8_lossy(rest), &example, json),
        1 => check_schema(&STANDARD.encode(rest), &example, json),
        2 => check_record(&example, rest),
        _ => encode(&example, &String::from_utf8_lossy(rest)).and_then(|it| check_record(&example, &it)),
    };
    let mut fingerprint = Fingerprint::default();
    fingerprint.add(selector % 4);
    match result {
        Ok(size) => fingerprint.add(size / 8),
        // The rest of a message can quote the input.
        Err(reason) => fingerprint.add_message(reason.split(['`', '\'', ',']).next().unwrap_or_default()),
    }
    fingerprint.finish()
}

fn check_schema(text: &str, example: &Schema, json: &str) -> Result<usize, String> {
    let schema = parse(text)?;
    // The registry refuses a schema if it cannot load the printed text.
    let stored = parse(&schema.text(TextForm::Stored))?;
    assert_eq!(stored.text(TextForm::Stored), schema.text(TextForm::Stored));
    // A descriptor loses groups, and the options that only Confluent accepts. Those follow an empty
    // line in the normal form.
    if let Ok(serialized) = parse(&schema.text(TextForm::Serialized)) {
        let [old, new] =
            [&schema, &serialized].map(|it| String::from_utf8(it.normal_form()).expect("it is text"));
        assert!(old.starts_with(&new) || old.contains("group .") || new.contains("\n\n"), "{old}\n{new}");
    }
    if let Ok(normalized) = Schema::parse_normalized(SchemaFormat::Protobuf, text, &[], usize::MAX) {
        drop(parse(&normalized.text(TextForm::Normalized)));
    }
    let compare = |old| {
        let earlier = [EarlierVersion { version: 1, schema: old }];
        let policy = CompatibilityPolicy::Strict;
        check_compatibility(
            &schema,
            &earlier,
            CompatibilityLevel::Full,
            policy,
            &mut Steps::for_comparisons(),
        )
    };
    // The text of a descriptor declares its groups as messages.
    assert!(compare(&stored).is_compatible() || !text.contains(['{', ';']));
    let record = encode(example, json)?;
    let framed = Framed::of(None, &record).expect("it has a prefix");
    let reads = schema.check_reads(example, &framed, &mut Steps::for_payloads(record.len())).is_ok();
    let size = check_record(&schema, &record).unwrap_or(0);
    Ok(size + 8 * (compare(example).versions.len() + usize::from(reads)))
}

fn check_record(schema: &Schema, record: &[u8]) -> Result<usize, String> {
    let json = decode(schema, record)?;
    let framed = Framed::of(None, record).expect("it was decoded");
    let mut steps = Steps::for_payloads(usize::MAX);
    schema.check_reads(schema, &framed, &mut steps).expect("a schema reads its own records");
    let message = schema.record_name(&framed);
    let encoded = schema.encode(SchemaId(1), message.as_deref(), &json, &mut steps).expect(&json);
    assert_eq!(decode(schema, &encoded).as_ref(), Ok(&json));
    Ok(json.len())
}
