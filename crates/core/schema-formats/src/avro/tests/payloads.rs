//! Validation, plain JSON, and reading with another schema.

use super::{check_reads, decimal, decode, encode, logical, order, parse, validate, with_field};

/// Asserts that the JSON and the payload of the field `a` convert to each other.
#[track_caller]
fn converts(field_type: &str, json: &str, payload: &[u8]) {
    let schema = parse(&with_field(field_type));
    let json = format!(r#"{{"a":{json}}}"#);
    assert_eq!(validate(&schema, payload), Ok(()));
    assert_eq!(decode(&schema, payload).unwrap(), json);
    assert_eq!(encode(&schema, &json).unwrap(), payload);
}

/// Returns the JSON after encoding and decoding, or the error.
fn reprinted(field_type: &str, json: &str) -> String {
    let schema = parse(&with_field(field_type));
    match encode(&schema, &format!(r#"{{"a":{json}}}"#)) {
        Ok(payload) => decode(&schema, &payload).map(|json| json[5..json.len() - 1].to_owned()).unwrap(),
        Err(error) => error.to_string(),
    }
}

#[test]
fn values_have_their_plain_form() {
    converts(r#""long""#, "-9223372036854775808", &[255, 255, 255, 255, 255, 255, 255, 255, 255, 1]);
    converts(r#""float""#, "0.1", &0.1f32.to_le_bytes());
    converts(r#""double""#, "2.2250738585072014e-308", &f64::MIN_POSITIVE.to_le_bytes());
    converts(r#""double""#, r#""-Infinity""#, &f64::NEG_INFINITY.to_le_bytes());
    converts(r#""string""#, r#""ä\n""#, b"\x06\xc3\xa4\n");
    converts(r#""bytes""#, r#""/wA=""#, &[4, 255, 0]);
    converts(
        r#"{"type":"map","values":"boolean"}"#,
        r#"{"z":true,"a":false}"#,
        b"\x04\x02z\x01\x02a\x00\x00",
    );
    converts(&decimal(9, 2), r#""19.90""#, &[4, 0x07, 0xc6]);
    let fixed = r#"{"type":"fixed","name":"F","size":3,"logicalType":"decimal","precision":4,"scale":3}"#;
    converts(fixed, r#""-0.001""#, &[255; 3]);
    let uuid = r#"{"type":"fixed","name":"F","size":16,"logicalType":"uuid"}"#;
    converts(uuid, r#""11111111-1111-1111-1111-111111111111""#, &[0x11; 16]);
    converts(&logical("int", "date"), r#""1969-12-31""#, &[1]);
    converts(&logical("int", "time-millis"), r#""00:00:00.001""#, &[2]);
    converts(&logical("int", "time-millis"), "-1", &[1]);
    converts(&logical("long", "timestamp-micros"), r#""1969-12-31T23:59:59.999999Z""#, &[1]);
    converts(&logical("long", "local-timestamp-nanos"), r#""1970-01-01T00:00:00.000000001""#, &[2]);
}

#[test]
fn a_union_has_a_wrapper_only_if_it_is_ambiguous() {
    converts(r#"["null","string"]"#, "null", &[0]);
    converts(r#"["null","string","int"]"#, r#""x""#, b"\x02\x02x");
    converts(r#"["int","long"]"#, r#"{"long":1}"#, &[2, 2]);
    converts(r#"["string","float"]"#, r#"{"float":"Infinity"}"#, &[2, 0, 0, 0x80, 0x7f]);
    converts(r#"["null","float"]"#, r#""Infinity""#, &[2, 0, 0, 0x80, 0x7f]);
    let map_or_int = r#"[{"type":"map","values":"int"},"int"]"#;
    converts(map_or_int, r#"{"x":1}"#, b"\x00\x02\x02x\x02\x00");
    converts(map_or_int, r#"{"map":{"int":1}}"#, b"\x00\x02\x06int\x02\x00");
}

#[test]
fn input_can_have_other_forms() {
    let millis = logical("long", "timestamp-millis");
    let cases: [(&str, _, _); 8] = [
        (r#"["null","string"]"#, r#"{"string":"x"}"#, r#""x""#),
        (r#"["int","long"]"#, "3000000000", r#"{"long":3000000000}"#),
        (r#""double""#, "1", "1.0"),
        (&decimal(30, 2), "1234567890123456789012345.5", r#""1234567890123456789012345.50""#),
        (&decimal(4, 2), r#""1.500e1""#, r#""15.00""#),
        (&millis, "1000", r#""1970-01-01T00:00:01Z""#),
        (&millis, r#""2024-01-31T13:30:00+01:00""#, r#""2024-01-31T12:30:00Z""#),
        (&millis, r#""9999-12-31T23:59:59.999Z""#, r#""9999-12-31T23:59:59.999Z""#),
    ];
    for (field_type, json, expected) in cases {
        assert_eq!(reprinted(field_type, json), expected);
    }
}

#[test]
fn a_missing_field_gets_its_default() {
    let schema = parse(&with_field(&format!(r#"{},"default":"\u00ff""#, decimal(4, 2))));
    assert_eq!(decode(&schema, &encode(&schema, "{}").unwrap()).unwrap(), r#"{"a":"-0.01"}"#);
}

#[test]
fn invalid_json_is_refused_with_its_path() {
    let lines = r#"["null",{"type":"array","items":{"type":"record","name":"Line","fields":[{"name":"n","type":"int"}]}}]"#;
    let cases: [(&str, _, _); 8] = [
        (lines, r#"[{"n":1},{"n":3000000000}]"#, "Order.a[1].n: expected int, found 3000000000"),
        (lines, "[{}]", "Order.a[0].n: the field is missing and has no default"),
        (lines, r#"[{"m":1}]"#, "Order.a[0].m: the field is unknown; the record has n"),
        (lines, "1", "Order.a: expected [null, array], found 1"),
        (r#""float""#, "1e39", "Order.a: expected float, found 1e39"),
        (
            &decimal(4, 2),
            "1.001",
            "Order.a: expected decimal(4,2) with at most 2 digits before the point and 2",
        ),
        (&decimal(4, 2), "100", "Order.a: expected decimal(4,2)"),
        (
            &logical("int", "time-millis"),
            r#""12:00:00.0001""#,
            r#"Order.a: expected time-millis such as "12:30:00""#,
        ),
    ];
    for (field_type, json, expected) in cases {
        assert!(reprinted(field_type, json).starts_with(expected), "{}", reprinted(field_type, json));
    }
}

#[test]
fn invalid_payloads_are_refused_with_their_path() {
    let ints = r#"{"type":"array","items":"int"}"#;
    let strings = r#"{"type":"map","values":"string"}"#;
    let cases: [(_, &[u8], _); 10] = [
        (r#""int""#, &[2, 0, 0], "Order: the payload has 2 trailing bytes"),
        (r#""int""#, &[], "Order.a: the payload ends before this value is complete"),
        (
            r#""int""#,
            &[128, 128, 128, 128, 16],
            "Order.a: the int 2147483648 is encoded with more than 32 bits",
        ),
        (r#""long""#, &[255; 11], "Order.a: a number has more than 64 bits"),
        (r#""boolean""#, &[2], "Order.a: a boolean is 2, but must be 0 or 1"),
        (r#""bytes""#, &[1], "Order.a: the length -1 is negative"),
        (r#"["null","int"]"#, &[4], "Order.a: the index is 2, but the type has 2 branches"),
        (ints, &[4, 2], "Order.a[1]: the payload ends before this value is complete"),
        (ints, &[1, 4, 2, 0], "Order.a: the size of a block differs from the size of its items"),
        (strings, b"\x02\x02k\x02\xff\x00", r#"Order.a["k"]: the string is not valid UTF-8"#),
    ];
    for (field_type, payload, expected) in cases {
        let schema = parse(&with_field(field_type));
        assert_eq!(validate(&schema, payload).unwrap_err().to_string(), expected);
        assert_eq!(decode(&schema, payload).unwrap_err().to_string(), expected);
        assert_eq!(check_reads(&schema, &schema, payload).unwrap_err().to_string(), expected);
    }
    assert_eq!(decode(&parse(ints), &[1, 2, 2, 2, 4, 0]).unwrap(), "[1,2]");
}

#[test]
fn the_schema_bytes_has_no_length() {
    let schema = parse(r#""bytes""#);
    assert_eq!(validate(&schema, b"abc"), Ok(()));
    assert_eq!(decode(&schema, b"abc").unwrap(), r#""YWJj""#);
    assert_eq!(encode(&schema, r#""YWJj""#).unwrap(), b"abc");
    assert_eq!(check_reads(&schema, &schema, b"abc"), Ok(()));
    assert!(check_reads(&parse(r#""string""#), &schema, b"abc").is_err());
}

#[test]
fn a_reader_fails_only_on_records_that_use_the_changed_part() {
    let status = |symbols: &str| format!(r#"{{"type":"enum","name":"Status","symbols":[{symbols}]}}"#);
    let writer = parse(&order(&format!(
        r#"{{"name":"removed","type":"string"}},{{"name":"a","type":["null","int","bytes",{}]}}"#,
        status(r#""NEW","LOST""#)
    )));
    let reader = parse(&order(&format!(
        r#"{{"name":"b","aliases":["a"],"type":["long","string",{}]}},{{"name":"c","type":"int","default":1}}"#,
        status(r#""NEW""#)
    )));
    let read = |reader, value: &str| {
        let payload = encode(&writer, &format!(r#"{{"removed":"x","a":{value}}}"#)).unwrap();
        check_reads(reader, &writer, &payload).err().map(|error| error.to_string()).unwrap_or_default()
    };
    for readable in ["1", r#"{"shop.Status":"NEW"}"#, r#"{"bytes":"YWJj"}"#] {
        assert_eq!(read(&reader, readable), "");
    }
    assert!(
        read(&reader, "null").starts_with("Order.a: the record has null, which cannot be read as [long,")
    );
    assert!(read(&reader, r#"{"shop.Status":"LOST"}"#).contains("neither the symbol LOST nor a default"));
    assert_eq!(read(&reader, r#"{"bytes":"/w=="}"#), "Order.a: the string is not valid UTF-8");
    let strict = parse(&order(r#"{"name":"c","type":"int"}"#));
    assert_eq!(read(&strict, "1"), "Order.c: the record does not have this field, and it has no default");
}
