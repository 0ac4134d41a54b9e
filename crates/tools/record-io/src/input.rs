//! Converts lines of input to records.

use std::{collections::BTreeMap, fmt};

use common::PartitionId;
use http_api::records::{InvalidBytes, JsonBytes, RecordSchema};
use serde::{
    Deserialize, Deserializer,
    de::{Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor},
};
use serde_json::value::RawValue;

/// The format of the input.
#[derive(Debug, Clone, Default)]
pub struct InputOptions {
    /// Whether lines are JSON objects.
    pub is_json: bool,
    /// Separates key and value.
    pub key_separator: Option<String>,
    /// If set, each line is a JSON object that becomes the value, and this field of the object
    /// becomes the key.
    pub key_field: Option<String>,
    /// Whether an option selects a schema for all keys.
    pub encodes_keys: bool,
    /// Whether an option selects a schema for all values.
    pub encodes_values: bool,
}

/// The meaning of the bytes of a parsed key or value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum DataForm {
    /// They are encoded only if an option selects a schema.
    #[default]
    Text,
    /// JSON to encode, with the schema that the line names.
    Json(Option<Box<RecordSchema>>),
    /// They are final: already encoded, or `dmq consume` could not decode them.
    Stored,
}

/// Names and values in their original order.
pub(crate) type Headers = Vec<(String, Option<Vec<u8>>)>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ParsedRecord {
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) key_form: DataForm,
    pub(crate) value_form: DataForm,
    pub(crate) headers: Headers,
    pub(crate) partition: Option<PartitionId>,
    pub(crate) timestamp_ms: Option<i64>,
    /// Whether the line is from `dmq consume`. Its partition is then that of another topic.
    pub(crate) is_exported: bool,
}

impl InputOptions {
    /// Parses a line without its line feed.
    ///
    /// # Errors
    /// Returns an error if the line is not a valid record.
    pub(crate) fn parse(&self, line: &[u8]) -> Result<ParsedRecord, String> {
        if self.is_json {
            return from_json(line, self);
        }
        if let Some(field) = &self.key_field {
            let key = bytes_of_field(line, field)?;
            return Ok(ParsedRecord { key, value: Some(line.to_vec()), ..ParsedRecord::default() });
        }
        let (key, value) = match &self.key_separator {
            None => (None, line),
            Some(separator) => {
                let at = line.windows(separator.len()).position(|window| window == separator.as_bytes());
                let (key, rest) = at
                    .and_then(|at| line.split_at_checked(at))
                    .ok_or_else(|| format!("the line has no separator `{separator}`"))?;
                (Some(key.to_vec()), rest.get(separator.len()..).unwrap_or_default())
            }
        };
        Ok(ParsedRecord { key, value: Some(value.to_vec()), ..ParsedRecord::default() })
    }
}

/// A line of JSON input. Only `value` is required.
///
/// Keys, values and header values are stored exactly as they appear in the line. Text stands for
/// its UTF-8 bytes, `{"base64": ".."}` for any bytes, and null for none.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct JsonRecord {
    key: Option<JsonBytes>,
    #[serde(default, deserialize_with = "null_or_data")]
    value: Option<JsonBytes>,
    key_schema: Option<JsonSchemaName>,
    value_schema: Option<JsonSchemaName>,
    headers: Option<JsonHeaders>,
    partition: Option<PartitionId>,
    timestamp: Option<i64>,
    // `dmq consume -o json` emits these fields. They are accepted so that its output can be used as
    // input.
    #[serde(rename = "topic")]
    _topic: Option<IgnoredAny>,
    offset: Option<IgnoredAny>,
}

/// The schema of a key or value in a line.
#[derive(Deserialize)]
#[serde(untagged, expecting = "a schema is the name of a subject, or an object with `subject` and `version`")]
enum JsonSchemaName {
    Subject(String),
    Version(RecordSchema),
}

/// Without this function, a missing value would be indistinguishable from null.
fn null_or_data<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<JsonBytes>, D::Error> {
    JsonBytes::deserialize(deserializer).map(Some)
}

/// `{"name": value, ..}` or `[{"key": "name", "value": value}, ..]`, in order. Names may repeat.
struct JsonHeaders(Headers);

#[derive(Deserialize)]
struct JsonHeader {
    key: String,
    value: Option<JsonBytes>,
}

impl<'de> Deserialize<'de> for JsonHeaders {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(HeadersVisitor)
    }
}

struct HeadersVisitor;

impl<'de> Visitor<'de> for HeadersVisitor {
    type Value = JsonHeaders;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("headers as an object or a list")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<JsonHeaders, A::Error> {
        let mut headers = Headers::new();
        while let Some((key, value)) = map.next_entry::<String, JsonBytes>()? {
            headers.push((key, value.decode().map_err(A::Error::custom)?));
        }
        Ok(JsonHeaders(headers))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<JsonHeaders, A::Error> {
        let mut headers = Headers::new();
        while let Some(JsonHeader { key, value }) = list.next_element()? {
            headers.push((key, bytes(value.as_ref()).map_err(A::Error::custom)?));
        }
        Ok(JsonHeaders(headers))
    }
}

/// Returns the bytes of a field of a JSON object. `a.b` is the field `b` of the object `a`, unless
/// there is a field called `a.b`. If a name repeats, the last value wins.
fn bytes_of_field(json: &[u8], path: &str) -> Result<Option<Vec<u8>>, String> {
    let is_object = json.trim_ascii_start().starts_with(b"{");
    let fields: BTreeMap<String, &RawValue> = match serde_json::from_slice(json) {
        Ok(fields) if is_object => fields,
        Err(error) if is_object => return Err(error.to_string()),
        _ => return Err(format!("not a JSON object, so the key field `{path}` cannot be read")),
    };
    if let Some(value) = fields.get(path) {
        let value: JsonBytes = serde_json::from_str(value.get()).map_err(|error| error.to_string())?;
        return value.decode().map_err(|error| format!("invalid key field `{path}`: {error}"));
    }
    match path.split_once('.').and_then(|(outer, inner)| Some((fields.get(outer)?, inner))) {
        Some((object, inner)) => bytes_of_field(object.get().as_bytes(), inner),
        None => Err(format!("the key field `{path}` is missing")),
    }
}

fn bytes(data: Option<&JsonBytes>) -> Result<Option<Vec<u8>>, InvalidBytes> {
    data.map_or(Ok(None), JsonBytes::decode)
}

/// Returns the bytes of a key or value, which are its JSON if it is to be encoded.
fn to_data(
    data: Option<&JsonBytes>,
    schema: Option<JsonSchemaName>,
    has_option: bool,
    is_exported: bool,
) -> Result<(Option<Vec<u8>>, DataForm), InvalidBytes> {
    let json = data.map_or("null", JsonBytes::as_json);
    let schema = schema.map(|schema| match schema {
        JsonSchemaName::Subject(subject) => {
            RecordSchema { subject: Some(subject), ..RecordSchema::default() }
        }
        JsonSchemaName::Version(schema) => schema,
    });
    let is_encoded = match &schema {
        Some(RecordSchema { error: Some(_), .. }) => return Ok((bytes(data)?, DataForm::Stored)),
        // `dmq consume` prints a tombstone without a schema, so its null is a decoded value.
        Some(_) => is_exported || json != "null",
        // It prints a stored JSON text as a string, whose contents are what must be encoded.
        None => has_option && !is_exported && json != "null",
    };
    if is_encoded {
        return Ok((Some(json.into()), DataForm::Json(schema.map(Box::new))));
    }
    Ok((bytes(data)?, DataForm::Text))
}

fn from_json(line: &[u8], options: &InputOptions) -> Result<ParsedRecord, String> {
    // Without this check, serde would accept an array as the fields in declaration order.
    if !line.trim_ascii_start().starts_with(b"{") {
        return Err("not a JSON object".to_owned());
    }
    let record: JsonRecord = serde_json::from_slice(line).map_err(|error| error.to_string())?;
    let value =
        record.value.ok_or("`value` is missing; for a record without a value, write \"value\": null")?;
    let is_exported = record.offset.is_some();
    let (key, key_form) = to_data(record.key.as_ref(), record.key_schema, options.encodes_keys, is_exported)
        .map_err(|error| format!("invalid `key`: {error}"))?;
    let (value, value_form) = to_data(Some(&value), record.value_schema, options.encodes_values, is_exported)
        .map_err(|error| format!("invalid `value`: {error}"))?;
    Ok(ParsedRecord {
        key,
        value,
        key_form,
        value_form,
        headers: record.headers.map(|JsonHeaders(headers)| headers).unwrap_or_default(),
        partition: record.partition,
        timestamp_ms: record.timestamp,
        is_exported,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(text: &str) -> Result<ParsedRecord, String> {
        InputOptions { is_json: true, ..InputOptions::default() }.parse(text.as_bytes())
    }

    #[test]
    fn a_line_contains_a_value_and_optionally_a_key() {
        let plain = InputOptions::default().parse(b"a:b").unwrap();
        assert_eq!((plain.key, plain.value), (None, Some(b"a:b".to_vec())));
        let keyed = InputOptions { key_separator: Some("::".to_owned()), ..InputOptions::default() };
        let parsed = keyed.parse(b"a::b::c").unwrap();
        assert_eq!((parsed.key, parsed.value), (Some(b"a".to_vec()), Some(b"b::c".to_vec())));
        assert!(keyed.parse(b"a:b").is_err());
        assert_eq!(keyed.parse(b"::").unwrap().value, Some(Vec::new()));
    }

    #[test]
    fn json_lines_can_set_all_fields_of_a_record() {
        let record = json(
            r#"{"key": "k", "value": {"a": 1}, "headers": {"h": "x", "n": null}, "partition": 2, "timestamp": 5}"#,
        )
        .unwrap();
        assert_eq!(record.key.as_deref(), Some(&b"k"[..]));
        assert_eq!(record.value.as_deref(), Some(&br#"{"a": 1}"#[..]));
        assert_eq!(record.headers, [("h".to_owned(), Some(b"x".to_vec())), ("n".to_owned(), None)]);
        assert_eq!((record.partition, record.timestamp_ms), (Some(PartitionId(2)), Some(5)));
        assert_eq!(json(r#"{"value": {"base64": "AP8="}}"#).unwrap().value, Some(vec![0, 255]));
        assert_eq!(json(r#"{"value": null}"#).unwrap().value, None);
        let twice =
            json(r#"{"value": 1, "headers": [{"key": "h", "value": "1"}, {"key": "h", "value": "2"}]}"#);
        assert_eq!(twice.unwrap().headers.len(), 2);
    }

    #[test]
    fn only_json_with_a_usable_schema_is_encoded() {
        let value = |encodes_values, line: &str| {
            let options = InputOptions { is_json: true, encodes_values, ..InputOptions::default() };
            let record = options.parse(line.as_bytes()).unwrap();
            (record.value.map(|value| String::from_utf8(value).unwrap()), record.value_form)
        };
        let named = RecordSchema { subject: Some("s".to_owned()), ..RecordSchema::default() };
        let named = || DataForm::Json(Some(Box::new(named.clone())));
        for (has_option, line, bytes, form) in [
            (true, r#"{"value": "a"}"#, Some(r#""a""#), DataForm::Json(None)),
            (true, r#"{"value": "{}", "offset": 1}"#, Some("{}"), DataForm::Text),
            (true, r#"{"value": null}"#, None, DataForm::Text),
            (false, r#"{"value": null, "valueSchema": "s"}"#, None, DataForm::Text),
            (
                false,
                r#"{"value": null, "valueSchema": {"subject": "s"}, "offset": 1}"#,
                Some("null"),
                named(),
            ),
            (false, r#"{"value": {"base64": "!"}, "valueSchema": "s"}"#, Some(r#"{"base64": "!"}"#), named()),
            (true, r#"{"value": "a", "valueSchema": {"id": 9, "error": "e"}}"#, Some("a"), DataForm::Stored),
        ] {
            assert_eq!(value(has_option, line), (bytes.map(str::to_owned), form), "{line}");
        }
    }

    #[test]
    fn json_is_stored_exactly_as_written() {
        let deep = format!("{}1{}", "[".repeat(100_000), "]".repeat(100_000));
        for text in [
            r#"{"sku":"A1","price":19.90}"#,
            r#"{"id":12345678901234567890123, "x":0.1000000000000000055511151231257827, "a":1, "a":2}"#,
            r#"{"z" :1e400,"a": [ -0, -0.0, 1E+2, 1.0 ]}"#,
            r#"["\u00e9\/\ud800", "é"]"#,
            "18446744073709551616",
            "1.10",
            "true",
            &deep,
        ] {
            let line = format!(r#"{{"key": {text}, "value": {text} , "headers": {{"h": {text}}}}}"#);
            let record = json(&line).unwrap();
            let as_sent = Some(text.as_bytes().to_vec());
            assert_eq!((&record.key, &record.value), (&as_sent, &as_sent));
            assert_eq!(record.headers, [("h".to_owned(), as_sent)]);
        }
    }

    #[test]
    fn a_field_is_the_key_of_an_unchanged_line() {
        let key = |field: &str, line: &str| {
            let options = InputOptions { key_field: Some(field.to_owned()), ..InputOptions::default() };
            let record = options.parse(line.as_bytes())?;
            assert_eq!(record.value.as_deref(), Some(line.as_bytes()));
            Ok::<_, String>(record.key.map(|key| String::from_utf8(key).unwrap()))
        };
        let line = concat!(
            r#" {"id":12345678901234567890123, "price":19.90,"#,
            r#""user": {"name":"\u00e9", "id" : 7},"a.b":1,"no":null} "#
        );
        assert_eq!(key("id", line).unwrap().as_deref(), Some("12345678901234567890123"));
        assert_eq!(key("price", line).unwrap().as_deref(), Some("19.90"));
        assert_eq!(key("user.name", line).unwrap().as_deref(), Some("é"));
        assert_eq!(key("user", line).unwrap().as_deref(), Some(r#"{"name":"\u00e9", "id" : 7}"#));
        assert_eq!(key("a.b", line).unwrap().as_deref(), Some("1"));
        assert_eq!(key("no", line), Ok(None));
        assert_eq!(key("x", r#"{"x": 1, "x": 2}"#).unwrap().as_deref(), Some("2"));
        for (field, line, error) in [
            ("sku", line, "the key field `sku` is missing"),
            ("user.sku", line, "the key field `sku` is missing"),
            ("id.x", line, "not a JSON object, so the key field `x` cannot be read"),
            ("id", "7,8", "not a JSON object, so the key field `id` cannot be read"),
            ("id", r#"["id"]"#, "not a JSON object, so the key field `id` cannot be read"),
        ] {
            assert_eq!(key(field, line), Err(error.to_owned()));
        }
        assert!(key("id", r#"{"id": 1"#).is_err() && key("id", r#"{"id": 1} {}"#).is_err());
    }

    #[test]
    fn headers_keep_their_order_and_may_repeat() {
        let names = |line: &str| -> Vec<String> {
            json(line).unwrap().headers.into_iter().map(|(name, _)| name).collect()
        };
        assert_eq!(names(r#"{"value": 1, "headers": {"z": 1, "a": 2, "z": null}}"#), ["z", "a", "z"]);
        assert_eq!(names(r#"{"value": 1, "headers": [{"key": "z"}, {"value": 1, "key": "a"}]}"#), ["z", "a"]);
        assert!(names(r#"{"value": 1, "headers": null, "key": null, "partition": null}"#).is_empty());
    }

    #[test]
    fn invalid_records_are_refused() {
        for wrong in [
            "",
            "[]",
            r#"["key", "value"]"#,
            "{}",
            r#"{"value": 1, "valeu": 2}"#,
            r#"{"value": 1, "value": 2}"#,
            r#"{"value": 1} {"value": 2}"#,
            r#"{"value": {"base64": "!"}}"#,
            r#"{"value": "\ud800"}"#,
            r#"{"value": 01}"#,
            r#"{"value": 1, "partition": 4294967296}"#,
            r#"{"value": 1, "headers": "h"}"#,
        ] {
            assert!(json(wrong).is_err(), "{wrong}");
        }
        assert!(json(r#"{"key": 1}"#).unwrap_err().contains("`value` is missing"));
    }
}
