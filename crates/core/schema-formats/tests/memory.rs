//! Compares the memory that schemas really allocate with their limits and estimates.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

use common::schemas::SchemaFormat::{Avro, Json, Protobuf};
use peak_alloc::PeakAlloc;
use schema_formats::{Framed, Schema, Steps, limit_json_trees, limit_pattern_caches};
use serde_json::{Map, Value, json};

#[global_allocator]
static METER: PeakAlloc = PeakAlloc;

const MIB: usize = 1 << 20;
const LIMIT_BYTES: usize = 8 * MIB;

/// Returns the result of `work` and the most memory that it has added.
fn measure<T>(work: impl FnOnce() -> T) -> (T, usize) {
    METER.reset_peak_usage();
    let before = METER.current_usage();
    let result = work();
    (result, METER.peak_usage().saturating_sub(before))
}

/// Also checks the estimate that the cache of a broker relies on.
fn parse(schema: &Value) -> Schema {
    let text = schema.to_string();
    let before = METER.current_usage();
    let schema = Schema::parse_within(Json, &text, &[], 20 * MIB).unwrap();
    let kept = METER.current_usage().saturating_sub(before);
    assert!(kept <= schema.memory_bytes(), "{kept} > {}: {text:.80}", schema.memory_bytes());
    schema
}

fn validate(schema: &Schema, payload: &str) -> Result<(), String> {
    let bytes = [&[0, 0, 0, 0, 1], payload.as_bytes()].concat();
    let verdict = schema.validate(&Framed::of(None, &bytes).unwrap(), &mut Steps::for_payloads(MIB));
    verdict.map_err(|error| error.reason)
}

fn hostile_patterns_share_one_bound() {
    // Many separate ranges make each cached state large, and the text reaches thousands of states.
    let class = (1..128).step_by(2).filter(|code| *code != 97).map(|code| format!(r"\x{code:02X}"));
    let class = class.collect::<Vec<_>>().concat();
    let patterns = || (0..200).map(|number| format!("a[ab]{{12}}[{class}]{number}"));
    let bits = (0..160_u32).map(|it| format!("{:016b}", it * 40_503 % 65_536)).collect::<Vec<_>>();
    let text = bits.concat().replace('0', "a").replace('1', "b");
    let union = parse(&json!({"anyOf": patterns().map(|it| json!({"pattern": it})).collect::<Value>()}));
    let names: Map<_, _> = patterns().map(|it| (it, Value::Bool(false))).collect();
    let names = parse(&json!({"patternProperties": names}));
    let ((), peak) = measure(|| {
        assert!(validate(&union, &format!(r#""{text}""#)).unwrap_err().contains("no branch"));
        assert_eq!(validate(&union, &format!(r#""{text}abbbbbbbbbbbbc7""#)), Ok(()));
        assert_eq!(validate(&names, &format!(r#"{{"{text}":1}}"#)), Ok(()));
    });
    assert!(peak < LIMIT_BYTES + MIB, "{peak}");
}

fn a_backtracking_search_has_a_bounded_stack() {
    let text = format!(r#""{}""#, "a".repeat(70_000));
    for pattern in ["^(?=a)(?:(?:(?:b??){9999}){9999}){9999}", r"^(?:(a)|b)*\1c", "^(?=a)(?:(?:a|bc)?d??)*e"]
    {
        let schema = parse(&json!({"pattern": pattern}));
        let (verdict, peak) = measure(|| validate(&schema, &text));
        assert!(
            verdict.unwrap_err().contains("cannot be checked") && peak < LIMIT_BYTES,
            "{pattern}: {peak}"
        );
    }
    for part in ["a", "[a-z]{5}", r"((\p{L}{5}){5}){5}", "(((a|bc){5}){5}){5}", "(?<!a)", "a+"] {
        let schema =
            parse(&json!({"pattern": format!("(?=a){}", part.repeat(if part.len() > 8 { 2 } else { 900 }))}));
        assert_eq!(schema.check_new(), Ok(()));
    }
}

fn ordinary_patterns_keep_their_caches() {
    for pattern in ["^[a-z]+$", "^.{1,2000}$", r"^\p{L}{1,20}$"] {
        let schema = parse(&json!({"pattern": pattern}));
        let check = || validate(&schema, r#""order""#).unwrap();
        check();
        let ((), peak) = measure(check);
        assert!(peak < 512, "{pattern}: {peak}");
    }
}

fn parsers_stay_within_their_limit() {
    let repeat = |count: usize, item: fn(usize) -> String| (1..count).map(item).collect::<String>();
    for count in [500, 1_000, 2_000, 3_000, 10_000, 18_000] {
        let messages = repeat(count, |it| format!("message M{it} {{}}"));
        let fields = repeat(count, |it| format!("optional int32 f{it} = {it};"));
        for (format, text) in [
            (Protobuf, format!("package {}; {messages}", "p".repeat(480))),
            (Protobuf, format!("message M {{ {fields} }}")),
            (Json, format!(r#"{{"default":[{}0]}}"#, r#"{"":0},"#.repeat(count))),
            (Avro, format!(r#"{{"type":"int","x":[{}0]}}"#, "[0],".repeat(count))),
        ] {
            let parse = || Schema::parse_within(format, &text, &[], LIMIT_BYTES).map(drop);
            let (parsed, peak) = measure(parse);
            // The meter counts both blocks of a vector while it grows.
            assert!(peak < LIMIT_BYTES * 3 / 2, "{format} with {count} parts: {peak}");
            match parsed {
                Ok(()) => assert!(count < 18_000, "{format}"),
                Err(error) => assert!(count > 500 && error.0.contains("bytes of memory"), "{error}"),
            }
        }
    }
}

fn a_payload_is_refused_before_its_values_exceed_the_limit() {
    let schema = parse(&json!({}));
    let payload = format!("[{}0]", r#"{"":0},"#.repeat(20_000));
    let (verdict, peak) = measure(|| validate(&schema, &payload));
    assert!(verdict.unwrap_err().contains("bytes of memory") && peak < MIB, "{peak}");
}

// A single test, because the allocator measures the whole process.
#[test]
fn schemas_allocate_no_more_than_their_limits() {
    limit_pattern_caches(LIMIT_BYTES);
    limit_json_trees(LIMIT_BYTES);
    hostile_patterns_share_one_bound();
    a_backtracking_search_has_a_bounded_stack();
    ordinary_patterns_keep_their_caches();
    parsers_stay_within_their_limit();
    a_payload_is_refused_before_its_values_exceed_the_limit();
}
