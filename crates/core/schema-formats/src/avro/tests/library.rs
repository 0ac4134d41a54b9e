//! The examples for which `apache-avro` cannot be used. If one of these tests fails after an
//! upgrade, check whether the library can replace that step.

use std::collections::BTreeSet;

use apache_avro::{
    Schema, reader::datum::GenericDatumReader, types::Value, writer::datum::GenericDatumWriter,
};

use super::{decode, encode, order, parse, with_field};
use crate::TextForm;

#[test]
fn its_parser_refuses_schemas_that_other_registries_store() {
    let texts = [
        order("").replace("shop", "my-shop"),
        with_field(r#""string","default":null"#),
        order(r#"{"name":"größe","type":"int"}"#),
        order("").replace("record", "error"),
    ];
    for text in texts {
        assert!(Schema::parse_str(&text).is_err(), "{text}");
        assert_eq!(parse(&text).text(TextForm::Stored), text);
    }
}

#[test]
fn its_parser_drops_the_properties_of_primitive_types() {
    let text = r#"{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}"#;
    assert_eq!(Schema::parse_str(text).unwrap(), Schema::Long);
    assert_eq!(parse(text).text(TextForm::Stored), text);
}

#[test]
fn its_decoder_refuses_valid_payloads() {
    let list = with_field(r#"["null","Order"]"#);
    let uuid = r#"{"type":"string","logicalType":"uuid"}"#;
    for (text, payload) in [(list.as_str(), [&[2; 40][..], &[0]].concat()), (uuid, vec![0])] {
        let schema = Schema::parse_str(text).unwrap();
        let reader = GenericDatumReader::builder(&schema).build().unwrap();
        assert!(reader.read_value(&mut payload.as_slice()).is_err(), "{text}");
        assert!(decode(&parse(text), &payload).is_ok());
    }
}

/// Equal keys with different bytes go to different partitions.
#[test]
fn its_encoder_writes_maps_in_random_order() {
    let text = r#"{"type":"map","values":"null"}"#;
    let schema = Schema::parse_str(text).unwrap();
    let writer = GenericDatumWriter::builder(&schema).build().unwrap();
    let map = || Value::Map(('a'..='z').map(|key| (key.to_string(), Value::Null)).collect());
    let payloads: BTreeSet<_> = (0..20).map(|_| writer.write_value_to_vec(map()).unwrap()).collect();
    assert!(payloads.len() > 1);
    assert_eq!(encode(&parse(text), r#"{"b":null,"a":null}"#).unwrap(), b"\x04\x02b\x02a\x00");
}
