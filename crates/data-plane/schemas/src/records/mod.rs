//! Validates and decodes records with the schemas that they name.
//!
//! Records are read in passes that cannot wait. A pass collects the schemas that the cache lacks,
//! the caller loads them, and the pass is repeated.

mod decoder;
mod encoder;
mod readers;
mod schema_set;
#[cfg(test)]
mod tests;
mod validator;

use record_batch::Record;
use registry::{ContextName, Subject};
use schema_formats::{Framed, InvalidFraming, KEY_SCHEMA_HEADER, VALUE_SCHEMA_HEADER};

pub use self::{
    decoder::SchemaDecoder,
    encoder::RecordEncoder,
    readers::{page_decoder, schema_decoder},
    validator::SchemaValidator,
};

/// The most characters of the reason for one record. It can quote the record and the schema.
const REASON_CHARS_MAX: usize = 500;

/// The key or the value of a record.
#[derive(Debug, Clone, Copy)]
enum RecordSide {
    Key,
    Value,
}

impl RecordSide {
    fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    /// Returns the subject of `TopicNameStrategy`, unless `topic` is not a valid name.
    fn subject_of(self, topic: &str) -> Option<Subject> {
        Subject::new(ContextName::DEFAULT, &format!("{topic}-{}", self.name())).ok()
    }

    /// Returns `None` for null, which has no framing.
    #[inline]
    fn framed<'a>(self, record: &Record<'a>) -> Option<Result<Framed<'a>, InvalidFraming>> {
        let (data, header) = match self {
            Self::Key => (record.key?, KEY_SCHEMA_HEADER),
            Self::Value => (record.value?, VALUE_SCHEMA_HEADER),
        };
        Some(Framed::of(last_header(record, header), data))
    }
}

#[inline]
fn last_header<'a>(record: &Record<'a>, name: &str) -> Option<&'a [u8]> {
    record.headers.iter().filter(|header| header.key == name.as_bytes()).last()?.value
}

/// Shortens a reason that is too long for a response or a log.
fn shorten(mut reason: String) -> String {
    if let Some((end, _)) = reason.char_indices().nth(REASON_CHARS_MAX) {
        reason.truncate(end);
        reason.push_str("...");
    }
    reason
}
