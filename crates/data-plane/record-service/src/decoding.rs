//! Converts records for `format=decoded`. A [`RecordDecoder`] knows their schemas.

use std::borrow::Cow;

use common::PartitionId;
use futures_util::future::BoxFuture;
use http_api::records::{DataFormat, JsonBytes, ReadRecord, RecordSchema, RequestedFormat};
use record_batch::Record;

use crate::convert::{RecordFilter, to_json};

/// The size of a [`RecordSchema`] in JSON without its texts, in bytes.
const SCHEMA_FIELDS_BYTES: usize = 128;

/// Decodes the keys and values of a page.
pub trait RecordDecoder: Send + Sync {
    /// Renews the budget of work for a pass over about `bytes` of records. Returns the memory
    /// that the pass needs in addition to the page, in bytes.
    fn begin_page(&mut self, bytes: usize) -> usize;

    /// Returns the key and the value, each if it names a schema. Returns `None` if the page must
    /// end before this record, which is never its first. Can block.
    fn decode(&mut self, record: &Record<'_>) -> Option<[Option<DecodedData>; 2]>;

    /// Loads the schemas that the last pass has missed, after which the pass must be repeated.
    /// So must a pass that has lacked memory. Returns `None` if the result of the pass is final.
    fn load(&mut self) -> Option<BoxFuture<'_, ()>>;

    /// Returns why schemas could not be loaded, if a later request may succeed.
    fn failure(&self) -> Option<&str>;
}

/// The decoder of a request. Only requests with `format=decoded` have one.
pub type PageDecoder = Option<Box<dyn RecordDecoder>>;

/// A key or value that names a schema.
#[derive(Debug)]
pub struct DecodedData {
    /// `None` if `schema` has an error.
    pub json: Option<JsonBytes>,
    pub schema: RecordSchema,
}

/// A stored record with the decoded forms of its key and value.
pub struct RecordView<'a> {
    record: Record<'a>,
    decoded: [Option<DecodedData>; 2],
}

impl<'a> RecordView<'a> {
    /// Returns `None` if the page must end before this record.
    pub fn new(record: Record<'a>, decoder: &mut PageDecoder) -> Option<Self> {
        let decoded = match decoder {
            Some(decoder) => decoder.decode(&record)?,
            None => [None, None],
        };
        Some(Self { record, decoded })
    }

    /// Whether the record meets a filter. A decoded string is compared without its quotes.
    pub(crate) fn is_selected_by(&self, filter: &RecordFilter) -> bool {
        if !filter.is_set() {
            return true;
        }
        let [key, value] = self.decoded.each_ref().map(|data| {
            let json = data.as_ref()?.json.as_ref()?.as_json();
            Some(serde_json::from_str(json).map_or(Cow::Borrowed(json), Cow::Owned))
        });
        filter.selects(&Record {
            key: key.as_deref().map(str::as_bytes).or(self.record.key),
            value: value.as_deref().map(str::as_bytes).or(self.record.value),
            ..self.record
        })
    }

    /// Returns an upper bound for the bytes that decoding adds to the record's JSON.
    pub(crate) fn decoded_bytes(&self) -> usize {
        let bytes = |DecodedData { json, schema }: &DecodedData| {
            let texts = [&schema.subject, &schema.message, &schema.error].into_iter().flatten();
            SCHEMA_FIELDS_BYTES
                + json.as_ref().map_or(0, JsonBytes::json_bytes)
                + texts.map(|it| 2 * it.len()).sum::<usize>()
        };
        self.decoded.iter().flatten().map(bytes).sum()
    }

    /// Converts the record. `format` applies to the parts that are not decoded.
    pub fn into_json(self, partition: PartitionId, format: RequestedFormat) -> ReadRecord {
        let [(key, key_schema), (value, value_schema)] =
            self.decoded.map(|data| data.map_or((None, None), |it| (it.json, Some(Box::new(it.schema)))));
        let undecoded = Record {
            key: self.record.key.filter(|_| key.is_none()),
            value: self.record.value.filter(|_| value.is_none()),
            ..self.record
        };
        let mut record = ReadRecord { key_schema, value_schema, ..to_json(&undecoded, partition, format) };
        if key.is_some() {
            (record.key, record.key_format) = (key, Some(DataFormat::Decoded));
        }
        if value.is_some() {
            (record.value, record.value_format) = (value, Some(DataFormat::Decoded));
        }
        record
    }
}
