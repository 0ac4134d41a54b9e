//! JSON Schemas with their payloads: parsing, comparison, validation and the round trips.

use common::{
    SchemaId,
    schemas::{CompatibilityLevel, CompatibilityPolicy, SchemaFormat},
};
use schema_formats::{
    EarlierVersion, Framed, ReferencedSchema, Schema, Steps, TextForm, check_compatibility,
};

use super::fingerprint::Fingerprint;
use crate::{Limits, Target, nothing_to_repair};

pub(super) const JSON_SCHEMA: Target = Target {
    name: "json_schema",
    about: "reads two JSON Schemas and their payloads, one in each line; the second can reference the first",
    seeds,
    repair: nothing_to_repair,
    run,
    // A short pattern can have a large automaton, and each subschema takes several kilobytes.
    limits: Limits { heap_per_input_byte: 8192, heap_bytes: 128 << 20 },
};

fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        r#"{"type":"object","properties":{"id":{"type":"integer","minimum":1},"tags":{"uniqueItems":true}},"required":["id"]}
{"properties":{"id":{"multipleOf":0.01},"old":{"$ref":"first#/properties/id"}},"additionalProperties":false}
{"id": 19.90, "tags": [[1], "\u00e4", {"a": null}]}
{"id":7,"old":2}"#,
        r##"{"anyOf":[{"enum":[1,"a"]},{"items":[{"$ref":"#"}],"additionalItems":{"pattern":"^[\\w-]{1,9}$"}}]}
{"oneOf":[{"const":1},{"type":["array","null"]}],"not":{"maxItems":0},"if":{"$ref":"first"},"then":true}
[[1],"a-b"]
1"##,
        r##"{"$schema":"https://json-schema.org/draft/2020-12/schema","$dynamicAnchor":"n","patternProperties":{"^a":{"$dynamicRef":"#n"}}}
{"$schema":"https://json-schema.org/draft/2020-12/schema","$id":"urn:b","allOf":[{"$ref":"first"}],"unevaluatedProperties":false,"dependentRequired":{"a":["ab"]}}
{"a":{"ab":{}},"ab":[]}"##,
        r#"{"items":{"pattern":"^(?!^[-+.]*$)(?<n>\d+)(?:\.\k<n>|(?<=0)\p{Alnum}{2,})?$"},"default":[1e-07,NaN]}
{"not":{"items":{"pattern":"(?i)^(?>a|ab)++\Q.\E\Z"}},"patternProperties":{"(":false}}
["19.19","10ab"]
{"a":1}"#,
    ];
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

fn run(input: &[u8]) -> u64 {
    let mut fingerprint = Fingerprint::default();
    let mut lines = input.split(|byte| *byte == b'\n');
    let [first, second] = [(); 2].map(|()| String::from_utf8_lossy(lines.next().unwrap_or_default()));
    let old = parse(&first, &[], &mut fingerprint);
    let references = old.as_ref().map(|_| ReferencedSchema { name: "first", text: &first });
    let new = parse(&second, references.as_slice(), &mut fingerprint);
    if let (Some(old), Some(new)) = (&old, &new) {
        let earlier = [EarlierVersion { version: 1, schema: old }];
        let level = CompatibilityLevel::Full;
        let policy = CompatibilityPolicy::Strict;
        let report = check_compatibility(new, &earlier, level, policy, &mut Steps::for_comparisons());
        report.versions.iter().flat_map(|it| &it.findings).for_each(|it| fingerprint.add(&it.code));
    }
    for payload in lines.take(8) {
        for schema in old.iter().chain(&new) {
            fingerprint.add(convert(schema, payload));
        }
    }
    fingerprint.finish()
}

fn parse(text: &str, references: &[ReferencedSchema<'_>], fingerprint: &mut Fingerprint) -> Option<Schema> {
    fingerprint.add(schema_formats::imports(SchemaFormat::Json, text).map(|it| it.len()).ok());
    let schema = Schema::parse(SchemaFormat::Json, text, references).ok()?;
    fingerprint.add(schema.check_new().is_ok());
    let normalized = schema.text(TextForm::Normalized);
    for form in [TextForm::Stored, TextForm::Normalized, TextForm::Indented] {
        // Only the numbers in the normal form keep the received spelling.
        let again = Schema::parse(SchemaFormat::Json, &schema.text(form), references);
        assert_eq!(again.as_ref().map(|it| it.text(TextForm::Normalized)), Ok(normalized.clone()));
    }
    Some(schema)
}

/// Returns whether the payload is valid.
fn convert(schema: &Schema, payload: &[u8]) -> bool {
    let bytes = [&[0, 0, 0, 0, 1], payload].concat();
    let steps = || Steps::for_payloads(bytes.len());
    let record = Framed::of(None, &bytes).expect("the prefix is valid");
    let is_valid = schema.validate(&record, &mut steps()).is_ok();
    let decoded = schema.decode(&record, &mut steps());
    assert!(decoded.is_ok() || !is_valid, "{decoded:?}");
    if let (true, Ok(json)) = (is_valid, decoded) {
        let encoded = schema.encode(SchemaId(1), None, &json, &mut steps()).expect("the payload is valid");
        let record = Framed::of(None, &encoded).expect("the prefix is valid");
        assert_eq!(schema.decode(&record, &mut steps()), Ok(json));
    }
    is_valid
}
