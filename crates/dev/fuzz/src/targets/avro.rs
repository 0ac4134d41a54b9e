//! Avro: two schemas, a JSON value and a payload, each in one line.

use common::{
    SchemaId,
    schemas::{CompatibilityLevel, CompatibilityPolicy, SchemaFormat},
};
use schema_formats::{EarlierVersion, Framed, Schema, Steps, TextForm, check_compatibility};

use super::fingerprint::Fingerprint;
use crate::{Limits, Target, nothing_to_repair};

pub(super) const AVRO: Target = Target {
    name: "avro",
    about: "parses and compares Avro schemas, and converts their payloads from and to JSON",
    seeds,
    repair: nothing_to_repair,
    run,
    // A payload of a few bytes can become as much JSON as its steps allow, and the encoder builds
    // a tree of that.
    limits: Limits { heap_per_input_byte: 4096, heap_bytes: 32 << 20 },
};

const PREFIX: [u8; 5] = [0, 0, 0, 0, 1];

fn seeds() -> Vec<Vec<u8>> {
    let order = concat!(
        r#"{"type":"record","name":"a.Order","aliases":["Old"],"fields":[{"name":"id","type":"long"},"#,
        r#"{"name":"state","type":{"type":"enum","name":"State","symbols":["A","B"],"default":"A"}},"#,
        r#"{"name":"next","type":["null","Order"],"default":null,"aliases":["n"]}]}"#
    );
    let decimal = r#"{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":4,"scale":1}"#;
    let time = r#"["float","string",{"type":"long","logicalType":"timestamp-micros"}]"#;
    let map = r#"{"type":"map","values":["int","double","bytes",{"type":"map","values":"int"}]}"#;
    let array = r#"{"type":"array","items":["boolean",{"type":"int","logicalType":"date"}]}"#;
    let cases = [
        (order, r#"{"id":1,"state":"B","next":{"id":-300,"state":"A"}}"#),
        (decimal, r#""-12.5""#),
        (time, r#"{"long":"2024-01-31T12:30:00.5+01:00"}"#),
        (map, r#"{"a":1,"b":1e-3,"c":"YQ==","d":{"map":{"int":1}}}"#),
        (array, r#"[true,"2024-01-31",7]"#),
        (r#""bytes""#, r#""YWJj""#),
    ];
    let seed = |(text, json): (&str, &str)| {
        let payload = encode(&parse(text).expect("the seed is valid"), json).expect("the seed is valid");
        [format!("{text}\n{text}\n{json}\n").into_bytes(), payload.into_iter().skip(PREFIX.len()).collect()]
            .concat()
    };
    cases.map(seed).into()
}

fn run(input: &[u8]) -> u64 {
    let mut fingerprint = Fingerprint::default();
    let mut lines = input.splitn(4, |byte| *byte == b'\n');
    let [writer, reader, json] = [(); 3].map(|()| String::from_utf8_lossy(lines.next().unwrap_or_default()));
    let payload = [&PREFIX, lines.next().unwrap_or_default()].concat();
    let [writer, reader] = [writer, reader].map(|text| parse(&text));
    fingerprint.add((writer.is_some(), reader.is_some()));
    let Some(writer) = writer else { return fingerprint.finish() };
    check_texts(&writer);
    fingerprint.add(writer.check_new().is_ok());
    if let Some(reader) = &reader {
        let earlier = [EarlierVersion { version: 1, schema: &writer }];
        let level = CompatibilityLevel::Full;
        let policy = CompatibilityPolicy::Strict;
        let report = check_compatibility(reader, &earlier, level, policy, &mut Steps::for_comparisons());
        report.versions.iter().flat_map(|it| &it.findings).for_each(|finding| fingerprint.add(&finding.code));
    }
    for bytes in [Some(payload), encode(&writer, &json)].iter().flatten() {
        let record = Framed::of(None, bytes).expect("the bytes have a prefix");
        let steps = || Steps::for_payloads(bytes.len());
        let is_valid = writer.validate(&record, &mut steps()).is_ok();
        let is_read =
            reader.as_ref().map(|reader| reader.check_reads(&writer, &record, &mut steps()).is_ok());
        fingerprint.add((is_valid, is_read));
        if let Ok(json) = writer.decode(&record, &mut steps()) {
            assert!(is_valid, "an invalid payload was decoded as {json}");
            fingerprint.add_count(json.len());
            check_round_trip(&writer, &json);
        }
    }
    fingerprint.finish()
}

fn parse(text: &str) -> Option<Schema> {
    Schema::parse(SchemaFormat::Avro, text, &[]).ok()
}

fn encode(schema: &Schema, json: &str) -> Option<Vec<u8>> {
    schema.encode(SchemaId(1), None, json, &mut Steps::for_payloads(json.len())).ok()
}

fn check_texts(schema: &Schema) {
    for form in [TextForm::Stored, TextForm::Resolved, TextForm::Indented] {
        let again = parse(&schema.text(form)).expect("the printed text is valid");
        assert_eq!(again.normal_form(), schema.normal_form());
        assert_eq!(again.lookup_forms(), schema.lookup_forms());
        assert_eq!(again.text(TextForm::Stored), schema.text(TextForm::Stored));
    }
}

/// The texts can differ if a map has a key twice, so this compares the values.
fn check_round_trip(schema: &Schema, json: &str) {
    let bytes = encode(schema, json).expect("the decoded value can be encoded");
    let record = Framed::of(None, &bytes).expect("the bytes have a prefix");
    let again = schema.decode(&record, &mut Steps::for_payloads(json.len())).expect("the payload is valid");
    let value = |json| serde_json::from_str::<serde_json::Value>(json).expect("the output is JSON");
    assert_eq!(value(&again), value(json));
}
