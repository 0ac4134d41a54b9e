//! Decodes the records in REST requests to bytes.

use common::{PartitionId, Topic};
use http_api::{
    ErrorCode, Problem,
    records::{JsonBytes, NewRecord},
};
use kafka_client::{RecordHeader, producer::partition_of_key};
use metadata_cache::wall_clock::WallClock;

use crate::RecordService;

/// A record whose key, value and headers are decoded to bytes.
pub struct DecodedRecord<'a> {
    /// The partition specified by the record, or the one derived from its key.
    pub partition: Option<PartitionId>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(&'a str, Option<Vec<u8>>)>,
    timestamp_ms: i64,
}

impl<'a> DecodedRecord<'a> {
    /// Decodes a record for `topic`. `clock` provides the timestamp if the record has none.
    pub fn new(record: &'a NewRecord, topic: &Topic, clock: &WallClock) -> Result<Self, Problem> {
        let mut headers = Vec::with_capacity(record.headers.len());
        for header in &record.headers {
            headers.push((header.key.as_str(), decode("headers", header.value.as_ref())?));
        }
        let key = decode("key", record.key.as_ref())?;
        let key_partition = || partition_of_key(key.as_deref()?, topic.partitions.len());
        Ok(Self {
            partition: record.partition.or_else(key_partition),
            value: decode("value", record.value.as_ref())?,
            key,
            headers,
            timestamp_ms: record.timestamp.unwrap_or_else(|| clock.now().ms),
        })
    }

    /// Returns the argument for [`Self::with_headers`].
    pub fn headers(&self) -> Vec<RecordHeader<'_>> {
        let headers = self.headers.iter().map(|(key, value)| (key.as_bytes(), value.as_deref()));
        headers.map(|(key, value)| RecordHeader { key, value }).collect()
    }

    /// Returns the record for a producer or a batch.
    pub fn with_headers<'r>(&'r self, headers: &'r [RecordHeader<'r>]) -> kafka_client::NewRecord<'r> {
        kafka_client::NewRecord {
            timestamp_ms: self.timestamp_ms,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers,
        }
    }

    /// Returns the timestamp that consumers will see. `None` if the partition leader sets it.
    pub fn visible_timestamp(&self, topic: &Topic, service: &RecordService) -> Option<i64> {
        (!service.partitions.services().config().has_log_append_time(topic)).then_some(self.timestamp_ms)
    }
}

fn decode(field: &'static str, data: Option<&JsonBytes>) -> Result<Option<Vec<u8>>, Problem> {
    let Some(data) = data else { return Ok(None) };
    data.decode().map_err(|error| {
        Problem::new(ErrorCode::InvalidRecord, format!("`{field}`: {error}")).with("field", field)
    })
}
