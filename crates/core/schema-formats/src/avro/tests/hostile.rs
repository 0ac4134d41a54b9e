//! Schemas and payloads that try to exhaust the stack, the memory or the CPU.

use common::schemas::{CompatibilityPolicy, Direction, SchemaFormat};

use super::{
    AvroSchema, check_reads, decimal, decode, encode, findings, order, parse, parse_error, validate,
    with_field,
};
use crate::{ReferencedSchema, Schema, Steps, TextForm, arguments::Comparison, steps::OutOfSteps};

const TOO_MUCH_WORK: &str = "the value needs more work than its size allows";

fn record(name: &str, fields: &[String]) -> String {
    let fields = fields.iter().enumerate().map(|(index, it)| format!(r#"{{"name":"f{index}","type":{it}}}"#));
    format!(r#"{{"type":"record","name":"{name}","fields":[{}]}}"#, fields.collect::<Vec<_>>().join(","))
}

/// Returns nested records whose innermost one optionally contains the outermost one.
fn cycle(length: usize) -> String {
    (0..length)
        .rev()
        .fold(r#"["null","n0.R"]"#.to_owned(), |inner, index| record(&format!("n{index}.R"), &[inner]))
}

fn compare(old: &AvroSchema, new: &AvroSchema) -> Result<usize, OutOfSteps> {
    let comparison = Comparison { direction: Direction::Backward, policy: CompatibilityPolicy::Strict };
    old.compare(new, comparison, &mut Steps::for_comparisons()).map(|found| found.len())
}

/// sr#3779, ap#1551
#[test]
fn recursive_schemas_do_not_overflow_the_stack() {
    assert_eq!(findings(&cycle(30), &cycle(30), Direction::Backward), []);
    let required = |length| parse(&cycle(length).replace(r#"["null","n0.R"]"#, r#""n0.R""#));
    assert_eq!(compare(&required(2), &required(3)), Ok(0));
    assert_eq!(compare(&required(37), &required(41)), Err(OutOfSteps));
    let endless = parse(&with_field(r#""Order","default":{}"#));
    let errors = [
        validate(&endless, &[]).unwrap_err().reason,
        decode(&endless, &[]).unwrap_err().reason,
        encode(&endless, "{}").unwrap_err().reason,
        check_reads(&endless, &endless, &[]).unwrap_err().reason,
        endless.check_new().unwrap_err().0,
    ];
    for error in errors {
        assert!(error.ends_with("the value has more than 64 levels of nesting"), "{error}");
    }
}

#[test]
fn the_nesting_of_a_schema_is_limited() {
    let arrays =
        |levels| format!(r#"{}"int"{}"#, r#"{"type":"array","items":"#.repeat(levels), "}".repeat(levels));
    parse(&arrays(64));
    assert_eq!(parse_error(&arrays(65)), "the schema has more than 64 levels of nesting");
    assert!(parse_error(&arrays(10_000)).contains("more than 127 levels"));
    // Each type uses the next one, so the text is flat but the printed form is not.
    let chain = |length: usize| {
        let links = (0..length).map(|index| record(&format!("R{index}"), &[format!(r#""R{}""#, index + 1)]));
        format!("[{},{}]", links.collect::<Vec<_>>().join(","), record(&format!("R{length}"), &[]))
    };
    assert!(parse_error(&chain(50)).contains("more than 127 levels"));
    assert!(parse_error(&chain(5_000)).contains("more than 64 levels"));
}

#[test]
fn the_longest_chain_of_references_fits_the_stack() {
    let link = |index: usize| {
        record(
            &format!("R{index}"),
            &[if index == 0 { r#""int""#.into() } else { format!(r#""R{}""#, index - 1) }],
        )
    };
    let texts: Vec<_> = (0..=320).map(link).collect();
    let references: Vec<_> = texts.iter().map(|text| ReferencedSchema { name: "link", text }).collect();
    let schema = AvroSchema::parse(&texts[319], &references[..319]).unwrap();
    assert!(schema.text(TextForm::Resolved).contains(r#""name":"R0""#));
    assert_eq!(schema.lookup_forms().len(), 2);
    assert_eq!(compare(&schema, &schema), Ok(0));
    let error = AvroSchema::parse(&texts[320], &references[..320]).unwrap_err();
    assert_eq!(error.0, "the schema with its references has more than 320 levels of nesting");
}

#[test]
fn names_cannot_multiply_the_size_of_a_schema() {
    assert!(parse_error(&order("").replace("shop", &"n".repeat(2000))).ends_with("the maximum is 1024"));
    let aliases = vec![r#""a""#; 20_000].join(",");
    let text =
        format!(r#"{{"type":"fixed","name":"{}.F","size":1,"aliases":[{aliases}]}}"#, "n".repeat(1000));
    assert!(parse_error(&text).ends_with("use shorter namespaces"));
    let grows = format!(r#"{{"type":"int","x":[{}]}}"#, vec!["1e6"; 110_000].join(","));
    assert!(parse_error(&grows).contains("bytes in its stored form"));
}

#[test]
fn values_without_bytes_cannot_multiply_the_work() {
    let nulls = parse(r#"{"type":"array","items":"null"}"#);
    let doubling = (0..35).fold(record("R", &[]), |inner, index| {
        let name = if index == 0 { r#""R""#.to_owned() } else { format!(r#""R{}""#, index - 1) };
        record(
            &format!("R{index}"),
            &[format!(r#"{inner},"default":{{}}"#), format!(r#"{name},"default":{{}}"#)],
        )
    });
    let doubling = parse(&doubling);
    for (schema, payload) in
        [(&nulls, &[128, 128, 128, 128, 128, 128, 128, 128, 32, 0][..]), (&doubling, &[])]
    {
        assert_eq!(validate(schema, payload).unwrap_err().reason, TOO_MUCH_WORK);
        assert_eq!(decode(schema, payload).unwrap_err().reason, TOO_MUCH_WORK);
        assert_eq!(check_reads(schema, schema, payload).unwrap_err().reason, TOO_MUCH_WORK);
    }
    assert_eq!(encode(&doubling, "{}").unwrap_err().reason, TOO_MUCH_WORK);
}

#[test]
fn unions_cannot_make_the_encoder_backtrack_without_end() {
    let second = record("B", &[r#"["A","B"]"#.to_owned()]);
    let schema = parse(&record("A", &[format!(r#"["A",{second}]"#)]));
    let json = format!("{}1{}", r#"{"f0":"#.repeat(50), "}".repeat(50));
    assert_eq!(encode(&schema, &json).unwrap_err().reason, TOO_MUCH_WORK);
}

#[test]
fn huge_decimals_are_refused_before_they_are_converted() {
    let schema = parse(&decimal(1000, 0));
    assert!(decode(&schema, &vec![1; 100_000]).unwrap_err().reason.contains("too many digits"));
    assert!(encode(&schema, r#""1e2000000000""#).is_err());
    let wide =
        parse(r#"{"type":"fixed","name":"F","size":2000000000,"logicalType":"decimal","precision":1}"#);
    assert_eq!(encode(&wide, "1").unwrap_err().reason, TOO_MUCH_WORK);
}

#[test]
fn dense_payloads_stay_within_their_steps() {
    let item = order(r#"{"name":"an_optional_field_of_usual_length","type":["null","int"]}"#);
    let schema = parse(&format!(r#"{{"type":"array","items":{item}}}"#));
    let payload = [&[128, 128, 2][..], &[0; 16_384], &[0]].concat();
    assert_eq!(validate(&schema, &payload), Ok(()));
    assert_eq!(check_reads(&schema, &schema, &payload), Ok(()));
    assert_eq!(encode(&schema, &decode(&schema, &payload).unwrap()).unwrap(), payload);
}

#[test]
fn the_values_of_references_are_limited_and_count_as_parsing_time() {
    // The parser drops `symbols` here, so the memory of the schema does not show the work.
    let text = format!(r#"{{"type":"int","symbols":[{}0]}}"#, "0,".repeat(100_000));
    let references = [ReferencedSchema { name: "wide", text: &text }; 3];
    let parse = |references| Schema::parse(SchemaFormat::Avro, r#""int""#, references);
    assert!(parse(&references[..1]).unwrap().parsing_micros() > 100_000);
    assert!(parse(&references).unwrap_err().0.ends_with("JSON values; the maximum is 250000"));
}
