//! Records as text and as JSON.

use std::io::{self, Write};

use record_batch::{Batch, BatchError, ControlRecord, Record, TransactionResult};
use serde::{Serialize, Serializer, ser::SerializeSeq as _};
use serde_json::{Value, json};

use crate::commands::utc_or_number;

/// Maximum size of a batch after decompression. It bounds the decoding time rather than memory use.
const DECOMPRESSED_BYTES_MAX: usize = 1 << 30;

/// Maximum size of a record after decompression.
const RECORD_BYTES_MAX: usize = 256 << 20;

/// Maximum length of a key or value in a table, in characters.
const CELL_CHARS_MAX: usize = 100;

/// Serializes all records in a raw batch as JSON.
pub(super) struct RecordList<'a>(pub(super) &'a [u8]);

impl Serialize for RecordList<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(None)?;
        let result = Batch::split_first(self.0)
            .and_then(|(batch, _)| each(&batch, |record| list.serialize_element(&to_json(record, &batch))));
        match result {
            Ok(written) => written?,
            Err(error) => list.serialize_element(&json!({ "problem": error.to_string() }))?,
        }
        list.end()
    }
}

/// Prints one line for each record of a batch.
pub(super) fn render(batch: &Batch<'_>, out: &mut dyn Write) -> io::Result<()> {
    match each(batch, |record| render_one(record, batch, out)) {
        Ok(written) => written,
        Err(error) => writeln!(out, "    {error}"),
    }
}

/// Passes each record to `show` until `show` fails. The outer error reports a damaged batch.
fn each<E>(
    batch: &Batch<'_>,
    mut show: impl FnMut(&Record<'_>) -> Result<(), E>,
) -> Result<Result<(), E>, BatchError> {
    let mut records = batch.stream(DECOMPRESSED_BYTES_MAX)?.with_record_bytes_max(RECORD_BYTES_MAX);
    while let Some(record) = records.next() {
        if let Err(error) = show(&record?) {
            return Ok(Err(error));
        }
    }
    Ok(Ok(()))
}

fn to_json(record: &Record<'_>, batch: &Batch<'_>) -> Value {
    let headers: Vec<Value> = record
        .headers
        .iter()
        .map(|header| json!({ "key": encode(Some(header.key)), "value": encode(header.value) }))
        .collect();
    let mut object = json!({
        "offset": record.offset,
        "timestampMs": record.timestamp_ms,
        "key": encode(record.key),
        "value": encode(record.value),
        "headers": headers,
    });
    if let (Some(end), Some(object)) = (control_marker(record, batch), object.as_object_mut()) {
        object.insert("control".to_owned(), end.into());
    }
    object
}

/// Encodes text as a string, and other data as `{"base64": ...}`.
fn encode(bytes: Option<&[u8]>) -> Value {
    match bytes.map(|bytes| (std::str::from_utf8(bytes), bytes)) {
        None => Value::Null,
        Some((Ok(text), _)) => text.into(),
        Some((Err(_), bytes)) => json!({ "base64": base64(bytes) }),
    }
}

fn base64(bytes: &[u8]) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(bytes)
}

fn control_marker(record: &Record<'_>, batch: &Batch<'_>) -> Option<&'static str> {
    let control = ControlRecord::parse(record).filter(|_| batch.header().attributes.is_control())?;
    Some(match control.result {
        TransactionResult::Abort => "ABORT",
        TransactionResult::Commit => "COMMIT",
    })
}

fn render_one(record: &Record<'_>, batch: &Batch<'_>, out: &mut dyn Write) -> io::Result<()> {
    write!(out, "    {}  {}", record.offset, utc_or_number(record.timestamp_ms))?;
    if let Some(end) = control_marker(record, batch) {
        return writeln!(out, "  {end} marker");
    }
    write!(out, "  key {}  value {}", quote(record.key), quote(record.value))?;
    for header in record.headers.iter() {
        write!(out, "  {}={}", quote(Some(header.key)), quote(header.value))?;
    }
    writeln!(out)
}

/// Formats a key or value: text in quotes, other data in base64. Long data is truncated.
fn quote(bytes: Option<&[u8]>) -> String {
    let Some(bytes) = bytes else { return "null".to_owned() };
    let text = match std::str::from_utf8(bytes) {
        Ok(text) => format!("{text:?}"),
        Err(_) => format!("base64:{}", base64(bytes)),
    };
    match text.char_indices().nth(CELL_CHARS_MAX) {
        Some((end, _)) => format!("{}... ({} bytes)", text.get(..end).unwrap_or_default(), bytes.len()),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_quoted_and_other_data_is_base64() {
        assert_eq!(encode(None), Value::Null);
        assert_eq!(encode(Some(b"")), json!(""));
        assert_eq!(encode(Some("\u{e9}\n".as_bytes())), json!("\u{e9}\n"));
        assert_eq!(encode(Some(&[0xff, 0])), json!({"base64": "/wA="}));
        assert_eq!(quote(Some(b"a\tb")), r#""a\tb""#);
        assert_eq!(quote(Some(&[0xff, 0])), "base64:/wA=");
        assert_eq!(quote(None), "null");
        assert!(quote(Some(&[b'x'; 500])).ends_with("xxx... (500 bytes)"));
    }
}
