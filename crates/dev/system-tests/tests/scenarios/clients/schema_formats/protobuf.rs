//! Answers the requests of `scripts/compat/schemas/protobuf_judge.py`, which checks the answers.
//!
//! `DMQ_PROTOBUF_FILES=20000` runs the long form.

use std::{
    error::Error,
    io::{BufRead, BufReader, Write},
    process::{Command, Stdio},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use common::{
    SchemaId,
    schemas::{CompatibilityLevel, CompatibilityPolicy, SchemaFormat},
};
use schema_formats::{EarlierVersion, Framed, Schema, Steps, TextForm, check_compatibility};
use serde_json::{Value, json};

use crate::scripts::directory;

/// Schema id 1, and the first message.
const PREFIX: [u8; 6] = [0, 0, 0, 0, 1, 0];

fn answer(request: &Value) -> Result<Value, Box<dyn Error>> {
    let text = |key: &str| request[key].as_str().unwrap();
    let parse = |key| Schema::parse(SchemaFormat::Protobuf, text(key), &[]);
    if request.get("parse").is_some() {
        let schema = parse("parse")?;
        return Ok(json!({
            "stored": schema.text(TextForm::Stored),
            "serialized": schema.text(TextForm::Serialized),
            "normal": String::from_utf8(schema.normal_form())?,
        }));
    }
    if request.get("old").is_some() {
        let earlier = [EarlierVersion { version: 1, schema: &parse("old")? }];
        let level = CompatibilityLevel::Backward;
        let policy = CompatibilityPolicy::Strict;
        let report =
            check_compatibility(&parse("new")?, &earlier, level, policy, &mut Steps::for_comparisons());
        let codes: Vec<_> = report.versions.iter().flat_map(|it| &it.findings).map(|it| &it.code).collect();
        return Ok(json!({ "codes": codes }));
    }
    let schema = parse("schema")?;
    let record = [&PREFIX[..], &STANDARD.decode(text("payload"))?].concat();
    let (record, mut steps) = (Framed::of(None, &record)?, Steps::for_payloads(record.len()));
    if let Err(invalid) = schema.validate(&record, &mut steps) {
        return Ok(json!({ "invalid": invalid.to_string() }));
    }
    let encoded = schema.encode(SchemaId(1), None, text("json"), &mut steps)?;
    Ok(
        json!({ "json": schema.decode(&record, &mut steps)?, "payload": STANDARD.encode(&encoded[PREFIX.len()..]) }),
    )
}

#[test]
fn descriptors_json_and_findings_agree_with_protoc_python_and_buf() {
    let count = std::env::var("DMQ_PROTOBUF_FILES").unwrap_or_else(|_| "200".to_owned());
    let mut judge = Command::new(directory().join("compat/schemas/protobuf.sh"))
        .arg(count)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut answers = judge.stdin.take().unwrap();
    for line in BufReader::new(judge.stdout.take().unwrap()).lines() {
        let answer = answer(&serde_json::from_str(&line.unwrap()).unwrap());
        let answer = answer.unwrap_or_else(|error| json!({ "error": error.to_string() }));
        answers.write_all(format!("{answer}\n").as_bytes()).unwrap();
    }
    assert!(judge.wait().unwrap().success());
}
