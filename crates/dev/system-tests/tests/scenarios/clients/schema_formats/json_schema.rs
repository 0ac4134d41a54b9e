//! JSON Schema, compared with the official test suite and with Python's `jsonschema`.
//!
//! `DMQ_JSON_SCHEMA_PAIRS` sets the number of generated pairs.

use common::schemas::{CompatibilityLevel, CompatibilityPolicy, SchemaFormat};
use schema_formats::{EarlierVersion, Framed, ReferencedSchema, Schema, Steps, check_compatibility};
use serde_json::Value;

use crate::scripts::run_with_dmq;

fn cases(args: &[&str]) -> Vec<Value> {
    let lines = run_with_dmq("compat/schemas/json-schema.sh", args);
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Parses one schema of a case, and checks its verdict on each document.
fn judged_schema(case: &Value, index: usize) -> Schema {
    let texts: Vec<_> =
        case["references"].as_object().unwrap().iter().map(|it| (it.0, it.1.to_string())).collect();
    let references: Vec<_> = texts.iter().map(|(name, text)| ReferencedSchema { name, text }).collect();
    let text = case["schemas"][index].to_string();
    let schema =
        Schema::parse(SchemaFormat::Json, &text, &references).unwrap_or_else(|it| panic!("{text}: {it}"));
    for document in case["documents"].as_array().unwrap() {
        let bytes = [&[0, 0, 0, 0, 1], document["value"].to_string().as_bytes()].concat();
        let result =
            schema.validate(&Framed::of(None, &bytes).unwrap(), &mut Steps::for_payloads(bytes.len()));
        assert_eq!(result.is_ok(), document["valid"][index] == true, "{text}\n{document}\n{result:?}");
    }
    schema
}

#[test]
fn validation_passes_the_official_suite() {
    let cases = cases(&["suite"]);
    assert!(cases.len() > 250, "{} cases", cases.len());
    for case in &cases {
        judged_schema(case, 0);
    }
}

/// Confluent's rules accept a more permissive branch in `oneOf`, although a value can then match
/// two branches. They also ignore what a removed keyword has evaluated for `unevaluated*`.
fn is_listed_exception(reader: &Value) -> bool {
    let text = reader.to_string();
    text.contains("oneOf") || text.contains("unevaluated")
}

#[test]
fn a_reader_without_findings_accepts_the_documents_of_the_writer() {
    let count = std::env::var("DMQ_JSON_SCHEMA_PAIRS").unwrap_or_else(|_| "400".to_owned());
    let cases = cases(&["pairs", &count]);
    let mut confirmed = 0;
    for case in &cases {
        let schemas = [0, 1].map(|index| judged_schema(case, index));
        for (level, writer, reader) in
            [(CompatibilityLevel::Backward, 0, 1), (CompatibilityLevel::Forward, 1, 0)]
        {
            let old = [EarlierVersion { version: 1, schema: &schemas[0] }];
            let policy = CompatibilityPolicy::Strict;
            let report = check_compatibility(&schemas[1], &old, level, policy, &mut Steps::for_comparisons());
            if !report.versions.is_empty() || is_listed_exception(&case["schemas"][reader]) {
                continue;
            }
            for document in
                case["documents"].as_array().unwrap().iter().filter(|it| it["valid"][writer] == true)
            {
                assert_eq!(document["valid"][reader], true, "{level}: {}\n{document}", case["schemas"]);
                confirmed += 1;
            }
        }
    }
    assert!(confirmed > cases.len(), "only {confirmed} documents confirm a verdict");
}
