//! Selects records by their decoded contents, with the search of the REST API.

use kafka_client::Record;
use record_service::convert::RecordFilter;

use crate::{decoded::DecodedRecord, schemas::RecordPart};

/// Selects the records that pass all filters.
pub struct Filter(pub Vec<RecordFilter>);

impl Filter {
    /// Whether any record can be left out.
    pub fn is_set(&self) -> bool {
        !self.0.is_empty()
    }

    pub(crate) fn selects(&self, record: &DecodedRecord<'_>) -> bool {
        if !self.is_set() {
            return true;
        }
        // `--key ann` must find the decoded key `"ann"`.
        let [key, value] = RecordPart::BOTH.map(|part| {
            let string = record.json(part).filter(|json| json.starts_with('"'));
            string.and_then(|json| serde_json::from_str::<String>(json).ok())
        });
        let key = key.as_deref().map(str::as_bytes).or_else(|| record.bytes(RecordPart::Key));
        let value = value.as_deref().map(str::as_bytes).or_else(|| record.bytes(RecordPart::Value));
        self.0.iter().all(|filter| filter.selects(&Record { key, value, ..record.stored }))
    }
}
