//! Avro, compared with Java's library on generated pairs of schemas. `DMQ_AVRO_PAIRS` sets their
//! number.

mod generate;

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Write},
    process::{Command, Stdio},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use common::{
    SchemaId,
    schemas::{CompatibilityLevel, CompatibilityPolicy, SchemaFormat},
};
use schema_formats::{
    EarlierVersion, Framed, InvalidPayload, InvalidSchema, ReferencedSchema, Schema, Steps, TextForm,
    check_compatibility,
};
use serde_json::{Value, json};

use self::generate::Generator;

/// Spellings that the generator does not produce. Each is compared with itself.
const SPECIAL_TEXTS: &[&str] = &[
    r#"/* c */ {"z": 1, "type": "int", "a": 1.10, "z": 123456789012345678901234567890, "name": 1}"#,
    r#"{"type": "int", "x": [-0, -0.0, 1E2, 0.001, 0.0001, 9999999.5, 1e7, 1.7976931348623157e308]}"#,
    r#"{"type": "error", "name": "größe", "doc": 1, "namespace": null, "fields": [], "default": 1}"#,
    r#"{"type": "enum", "name": "a.E", "symbols": [], "default": 1, "aliases": ["F", "a.F", "b.int"]}"#,
    r#"[{"type": "fixed", "name": "a.int", "size": 0}, {"type": "array", "items": "a.int"}]"#,
    r#"[{"type": "array", "items": "F"}, {"type": "fixed", "name": "F", "size": 1}]"#,
    r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int","aliases":["a"]}]}"#,
    r#"{"type":"record","name":"a.R","fields":[{"name":"a","type":{"type":"fixed","name":".F","size":1}},
        {"name":"b","type":"F"},{"name":"c","type":{"type":"fixed","name":".F","size":1,"doc":"again"}}]}"#,
    r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":1.0}]}"#,
    r#"{"type":"record","name":"R","fields":[{"name":"a","type":["null",{"type":"R","x":1}]}]}"#,
    r#"{"type": {"type": "int"}}"#,
    r#"{"type": "fixed", "name": "int", "size": 1}"#,
    r#"{"type": "fixed", "name": "F", "size": "1"}"#,
    r#""int" 1"#,
    "int",
];

/// sr#601, sr#880, ap#2572
#[test]
fn verdicts_texts_and_values_equal_those_of_java() {
    let pairs = std::env::var("DMQ_AVRO_PAIRS").map_or(2_000, |count| count.parse().unwrap());
    let mut judge = Command::new(crate::scripts::directory().join("compat/schemas/avro.sh"));
    let mut judge = judge.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut requests = judge.stdin.take().unwrap();
    let mut answers = BufReader::new(judge.stdout.take().unwrap()).lines();
    let special = SPECIAL_TEXTS.iter().map(|&text| [vec![text.to_owned()], vec![text.to_owned()]]);
    let generated = (0..pairs)
        .map(|seed| Generator::new(seed).pair().map(|it| it.iter().map(Value::to_string).collect()));
    let mut counts = Counts::new();
    for (seed, pair) in special.chain(generated).enumerate() {
        let sources = pair.each_ref().map(|it| json!({"text": it.last(), "references": it[..it.len() - 1]}));
        requests.write_all(format!("{}\n", json!({"seed": seed, "schemas": sources})).as_bytes()).unwrap();
        let answer: [Value; 2] = serde_json::from_str(&answers.next().unwrap().unwrap()).unwrap();
        if let Err(difference) = check_pair(&pair, &answer, &mut counts) {
            panic!(
                "{difference}\nold: {}\nnew: {}\nJava: {}",
                pair[0].join(" "),
                pair[1].join(" "),
                json!(answer)
            );
        }
    }
    drop(requests);
    assert!(judge.wait().unwrap().success());
    println!("{counts:#?}");
    // Each pair has two verdicts and two payloads.
    let common = ["compatible", "incompatible", "payload read"].map(|event| (event, pairs / 2));
    let codes =
        ["TYPE_MISMATCH", "NAME_MISMATCH", "MISSING_UNION_BRANCH", "READER_FIELD_MISSING_DEFAULT_VALUE"];
    let others = ["payload not read", "not parsed", "not valid"];
    let rare = ["MISSING_ENUM_SYMBOLS", "FIXED_SIZE_MISMATCH"].map(|code| (code, pairs / 200));
    for (event, least) in codes.into_iter().chain(others).map(|it| (it, pairs / 50)).chain(common).chain(rare)
    {
        assert!(counts.get(event).is_some_and(|&count| count >= least), "too few of {event}: {counts:?}");
    }
}

type Counts = BTreeMap<String, u64>;

fn count(counts: &mut Counts, event: &str) {
    *counts.entry(event.to_owned()).or_default() += 1;
}

fn same<T: PartialEq + std::fmt::Debug>(subject: &str, ours: T, java: T) -> Result<(), String> {
    if ours == java { Ok(()) } else { Err(format!("{subject}: {ours:?} here, but {java:?} in Java")) }
}

fn parse(texts: &[String]) -> Result<Schema, InvalidSchema> {
    let (text, references) = texts.split_last().unwrap();
    let references: Vec<_> =
        references.iter().map(|text| ReferencedSchema { name: "reference", text }).collect();
    Schema::parse(SchemaFormat::Avro, text, &references)
}

fn check_pair(pair: &[Vec<String>; 2], answer: &[Value; 2], counts: &mut Counts) -> Result<(), String> {
    let schemas = pair.each_ref().map(|texts| parse(texts));
    for (schema, java) in schemas.iter().zip(answer) {
        // Java cannot check a default that may belong to the record around it.
        if java["error"].as_str().is_some_and(|error| error.contains("fields not set yet")) {
            return Ok(());
        }
        // Java checks this kind of default even for stored schemas.
        if java["error"].as_str().is_some_and(|error| error.contains("NumberFormatException")) {
            return same("valid", schema.as_ref().is_ok_and(|it| it.check_new().is_ok()), false);
        }
        same(&format!("parsed ({:?})", schema.as_ref().err()), schema.is_ok(), java["text"].is_string())?;
        let Ok(schema) = schema else {
            count(counts, "not parsed");
            continue;
        };
        same("text", &json!(schema.text(TextForm::Stored)), &java["text"])?;
        same("resolved text", &json!(schema.text(TextForm::Resolved)), &java["resolved"])?;
        let checked = schema.check_new().inspect_err(|_| count(counts, "not valid"));
        same(&format!("valid ({checked:?})"), &json!(checked.is_ok()), &java["isValid"])?;
    }
    let [Ok(old), Ok(new)] = &schemas else { return Ok(()) };
    let directions = [
        (CompatibilityLevel::Backward, old, new, &answer[0]),
        (CompatibilityLevel::Forward, new, old, &answer[1]),
    ];
    for (level, writer, reader, java) in directions {
        let earlier = [EarlierVersion { version: 1, schema: old }];
        let policy = CompatibilityPolicy::Strict;
        let report = check_compatibility(new, &earlier, level, policy, &mut Steps::for_comparisons());
        same(&report.to_string(), &json!(report.is_compatible()), &java["isReadable"])?;
        count(counts, if report.is_compatible() { "compatible" } else { "incompatible" });
        let codes: Vec<_> =
            report.versions.iter().flat_map(|it| &it.findings).map(|it| it.code.as_str()).collect();
        codes.iter().for_each(|code| count(counts, code));
        // The records of the schema "bytes" have no length, which Avro itself does not know.
        let is_raw = |it: &Value| {
            let schema: Value = serde_json::from_str(it["resolved"].as_str().unwrap()).unwrap();
            schema == "bytes" || schema["type"] == "bytes"
        };
        if java["payload"].is_string() && !answer.iter().any(is_raw) {
            let bytes =
                [vec![0, 0, 0, 0, 1], STANDARD.decode(java["payload"].as_str().unwrap()).unwrap()].concat();
            check_value(writer, &bytes, java["json"].as_str().unwrap())?;
            let read =
                reader.check_reads(writer, &Framed::of(None, &bytes).unwrap(), &mut Steps::for_payloads(0));
            count(counts, if read.is_ok() { "payload read" } else { "payload not read" });
            let are_valid = answer.iter().all(|it| it["isValid"] == true);
            if are_valid && java["isPayloadRead"].is_boolean() && !may_read_differently(&codes, &read) {
                same(
                    &format!("{level} read ({read:?}, {codes:?})"),
                    &json!(read.is_ok()),
                    &java["isPayloadRead"],
                )?;
            }
        }
    }
    Ok(())
}

/// Java's reader differs from its own compatibility check, which `check_reads` follows.
fn may_read_differently(codes: &[&str], read: &Result<(), InvalidPayload>) -> bool {
    // It needs full names for branches and for aliases of fields, and pads or cuts some defaults.
    codes.iter().any(|code| ["NAMESPACE_CHANGED", "UNUSABLE_DEFAULT"].contains(code))
        // It ignores the names of records, which all begin with T here, and replaces invalid UTF-8.
        || read.as_ref().is_err_and(|it| it.reason.starts_with("the record has T") || it.reason.ends_with("UTF-8"))
}

fn check_value(schema: &Schema, bytes: &[u8], java: &str) -> Result<(), String> {
    let record = Framed::of(None, bytes).unwrap();
    let steps = &mut Steps::for_payloads(bytes.len());
    same("validation", schema.validate(&record, steps), Ok(()))?;
    let decoded = schema.decode(&record, steps).map_err(|error| error.to_string())?;
    if !is_same_value(&serde_json::from_str(&decoded).unwrap(), &serde_json::from_str(java).unwrap()) {
        return same("value", decoded.as_str(), java);
    }
    for json in [decoded.as_str(), java] {
        same(
            &format!("encoding of {json}"),
            schema.encode(SchemaId(1), None, json, steps),
            Ok(bytes.to_vec()),
        )?;
    }
    Ok(())
}

/// Java wraps all unions, and can print other digits for a float. The encoding checks all bits.
fn is_same_value(ours: &Value, java: &Value) -> bool {
    let is_equal = match (ours, java) {
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same_value(a, b))
        }
        (Value::Object(a), Value::Object(b)) => {
            a.keys().eq(b.keys()) && a.values().zip(b.values()).all(|(a, b)| is_same_value(a, b))
        }
        (Value::Number(a), Value::Number(b)) if a.is_f64() => {
            a.as_f64().zip(b.as_f64()).is_some_and(|(a, b)| (a - b).abs() <= a.abs() * 1e-6)
        }
        _ => ours == java,
    };
    is_equal
        || java.as_object().is_some_and(|it| it.len() == 1 && it.values().all(|it| is_same_value(ours, it)))
}
