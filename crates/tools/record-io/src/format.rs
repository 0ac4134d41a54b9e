//! Formats records with a template, as JSON or as YAML.

use std::{
    collections::BTreeMap,
    io::{self, Write},
    str::FromStr,
};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use chrono::{DateTime, SecondsFormat};
use cli_support::yaml::write_yaml_item;
use common::PartitionId;
use kafka_client::{Record, TopicPartition};
use serde::Serialize;
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};

use crate::{decoded::DecodedRecord, schemas::RecordPart};

/// How to print the records.
#[derive(Debug, Clone, Copy)]
pub enum RecordFormat<'a> {
    Template(&'a Template),
    /// One line for each record.
    Json,
    /// One document for each record.
    Yaml,
}

impl RecordFormat<'_> {
    pub(crate) fn write(
        &self,
        out: &mut impl Write,
        source: &TopicPartition,
        record: &DecodedRecord<'_>,
    ) -> io::Result<()> {
        if let Self::Template(template) = self {
            return template.write(out, &source.topic, source.partition, record);
        }
        let stored = to_json(&source.topic, source.partition, &record.stored);
        if record.key.is_none() && record.value.is_none() {
            return self.write_item(&stored, out);
        }
        let fields = with_schemas(&stored, record)?;
        if matches!(self, Self::Yaml) {
            // YAML cannot embed raw JSON.
            return write_yaml_item(&common::JsonTree::of(&fields)?, out);
        }
        self.write_item(&fields, out)
    }

    fn write_item(&self, item: &impl Serialize, out: &mut impl Write) -> io::Result<()> {
        if matches!(self, Self::Yaml) {
            return write_yaml_item(item, out);
        }
        serde_json::to_writer(&mut *out, item)?;
        writeln!(out)
    }
}

/// Adds the schemas to the JSON of a record, and replaces the parts that are decoded. They remain
/// text, so that numbers keep all digits and fields their order.
fn with_schemas(
    stored: &Value,
    record: &DecodedRecord<'_>,
) -> serde_json::Result<BTreeMap<String, Box<RawValue>>> {
    let mut fields = BTreeMap::new();
    for (name, value) in stored.as_object().into_iter().flatten() {
        fields.insert(name.clone(), to_raw_value(value)?);
    }
    for part in RecordPart::BOTH {
        let Some(decoded) = record.part(part) else { continue };
        fields.insert(format!("{}Schema", part.name()), to_raw_value(&decoded.schema)?);
        if let Some(json) = &decoded.json {
            fields.insert(part.name().to_owned(), RawValue::from_string(json.clone())?);
        }
    }
    Ok(fields)
}

/// An output template with kcat's placeholders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template(Vec<Part>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Text(Vec<u8>),
    Topic,
    Partition,
    Offset,
    Timestamp,
    Date,
    Key,
    KeyBytes,
    Value,
    ValueBytes,
    Headers,
}

impl FromStr for Template {
    type Err = String;

    /// Placeholders: `%t` topic, `%p` partition, `%o` offset, `%T` timestamp, `%d` date and time,
    /// `%k` key, `%K` key size, `%s` value, `%S` value size, `%h` headers, `%%`. Escapes: `\n`,
    /// `\r`, `\t`, `\0`, `\\`.
    fn from_str(text: &str) -> Result<Self, String> {
        // `{{.Key}}` is a template of Go.
        if text.contains("{{.") || (!text.is_empty() && text.chars().all(char::is_alphabetic)) {
            return Err("expected a template such as '%k %s\\n'; for JSON, use --json".to_owned());
        }
        let mut parts: Vec<Part> = Vec::new();
        let mut chars = text.chars();
        while let Some(char) = chars.next() {
            let part = match char {
                '%' => match chars.next() {
                    Some('t') => Part::Topic,
                    Some('p') => Part::Partition,
                    Some('o') => Part::Offset,
                    Some('T') => Part::Timestamp,
                    Some('d') => Part::Date,
                    Some('k') => Part::Key,
                    Some('K') => Part::KeyBytes,
                    Some('s' | 'v') => Part::Value,
                    Some('S') => Part::ValueBytes,
                    Some('h') => Part::Headers,
                    Some('%') => Part::Text(b"%".to_vec()),
                    other => {
                        let other = other.map(String::from).unwrap_or_default();
                        return Err(format!(
                            "unknown placeholder %{other}; expected %t %p %o %T %d %k %K %s %S %h %%"
                        ));
                    }
                },
                '\\' => match chars.next() {
                    Some('n') => Part::Text(b"\n".to_vec()),
                    Some('r') => Part::Text(b"\r".to_vec()),
                    Some('t') => Part::Text(b"\t".to_vec()),
                    Some('0') => Part::Text(b"\0".to_vec()),
                    Some('\\') => Part::Text(b"\\".to_vec()),
                    other => {
                        let other = other.map(String::from).unwrap_or_default();
                        return Err(format!("unknown escape \\{other}; expected \\n \\r \\t \\0 \\\\"));
                    }
                },
                char => Part::Text(char.to_string().into_bytes()),
            };
            match (parts.last_mut(), part) {
                (Some(Part::Text(text)), Part::Text(more)) => text.extend(more),
                (_, part) => parts.push(part),
            }
        }
        Ok(Self(parts))
    }
}

impl Template {
    /// Writes a record. Null keys and values are written as empty strings. Sizes are those of the
    /// stored bytes.
    pub(crate) fn write(
        &self,
        out: &mut impl Write,
        topic: &str,
        partition: PartitionId,
        decoded: &DecodedRecord<'_>,
    ) -> io::Result<()> {
        let record = &decoded.stored;
        for part in &self.0 {
            match part {
                Part::Text(text) => out.write_all(text)?,
                Part::Topic => out.write_all(topic.as_bytes())?,
                Part::Partition => write!(out, "{partition}")?,
                Part::Offset => write!(out, "{}", record.offset)?,
                Part::Timestamp => write!(out, "{}", record.timestamp_ms)?,
                Part::Date => match DateTime::from_timestamp_millis(record.timestamp_ms) {
                    Some(time) => write!(out, "{}", time.to_rfc3339_opts(SecondsFormat::Millis, true))?,
                    None => write!(out, "{}", record.timestamp_ms)?,
                },
                Part::Key => out.write_all(decoded.bytes(RecordPart::Key).unwrap_or_default())?,
                Part::KeyBytes => write!(out, "{}", record.key.unwrap_or_default().len())?,
                Part::Value => out.write_all(decoded.bytes(RecordPart::Value).unwrap_or_default())?,
                Part::ValueBytes => write!(out, "{}", record.value.unwrap_or_default().len())?,
                Part::Headers => write_headers(out, record)?,
            }
        }
        Ok(())
    }
}

fn write_headers(out: &mut impl Write, record: &Record<'_>) -> io::Result<()> {
    for (index, header) in record.headers.iter().enumerate() {
        if index > 0 {
            out.write_all(b",")?;
        }
        out.write_all(header.key)?;
        out.write_all(b"=")?;
        out.write_all(header.value.unwrap_or_default())?;
    }
    Ok(())
}

/// Converts a record to the JSON that `dmq produce --json` reads.
pub(crate) fn to_json(topic: &str, partition: PartitionId, record: &Record<'_>) -> Value {
    let headers = record
        .headers
        .iter()
        .map(|header| json!({"key": String::from_utf8_lossy(header.key), "value": encode(header.value)}));
    json!({
        "topic": topic,
        "partition": partition,
        "offset": record.offset,
        "timestamp": record.timestamp_ms,
        "key": encode(record.key),
        "value": encode(record.value),
        "headers": headers.collect::<Vec<Value>>(),
    })
}

/// Encodes text as a string and other data in base64.
fn encode(bytes: Option<&[u8]>) -> Value {
    match bytes.map(|bytes| std::str::from_utf8(bytes).map_err(|_| bytes)) {
        None => Value::Null,
        Some(Ok(text)) => text.into(),
        Some(Err(bytes)) => json!({"base64": BASE64.encode(bytes)}),
    }
}

#[cfg(test)]
mod tests {
    use common::Offset;

    use super::*;

    fn format(template: &str, record: &Record<'_>) -> String {
        let mut out = Vec::new();
        let template: Template = template.parse().unwrap();
        let record = DecodedRecord { stored: *record, key: None, value: None };
        template.write(&mut out, "t", PartitionId(3), &record).unwrap();
        String::from_utf8(out).unwrap()
    }

    fn record() -> Record<'static> {
        Record {
            offset: Offset(7),
            timestamp_ms: 5,
            key: None,
            value: Some(b"v%k"),
            headers: Default::default(),
        }
    }

    #[test]
    fn templates_use_kcats_placeholders() {
        assert_eq!(format("%t-%p@%o %T [%k] %s\\t%S%%\\n", &record()), "t-3@7 5 [] v%k\t3%\n");
        assert_eq!(format("%d", &record()), "1970-01-01T00:00:00.005Z");
        assert!("%x".parse::<Template>().is_err());
        assert!("json".parse::<Template>().unwrap_err().contains("--json"));
        assert!("100%".parse::<Template>().is_err());
        assert!("\\x".parse::<Template>().is_err());
    }

    #[test]
    fn json_distinguishes_text_from_bytes_and_null_from_empty() {
        let value = to_json("t", PartitionId(3), &Record { value: Some(&[255]), key: Some(b""), ..record() });
        assert_eq!(value["value"], json!({"base64": "/w=="}));
        assert_eq!(value["key"], json!(""));
        assert_eq!(to_json("t", PartitionId(3), &record())["key"], Value::Null);
    }
}
