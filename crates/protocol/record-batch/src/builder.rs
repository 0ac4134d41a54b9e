//! Creates batches: for clients, internal topics, transaction markers and tests.

use common::{LeaderEpoch, Offset};

use crate::{
    Attributes, BatchHeader, Compression, ControlRecord, HEADER_BYTES, NewRecord, ProducerStamp,
    control::encode_import_end, header::LENGTH_PREFIX_BYTES, record,
};

/// A batch could not be created.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The length field cannot hold the size of the batch.
    #[error("the batch is {0} bytes long, which exceeds the format's limit")]
    TooLarge(usize),
    /// The records could not be compressed.
    #[error("the records cannot be compressed with {codec}: {source}")]
    Compress { codec: Compression, source: std::io::Error },
}

/// Builds a batch from records.
#[derive(Debug, Clone)]
pub struct BatchBuilder {
    /// [`BatchBuilder::build`] sets the length, the CRC and the number of records.
    header: BatchHeader,
    payload: Vec<u8>,
    count: i32,
}

impl Default for BatchBuilder {
    fn default() -> Self {
        Self::new(Compression::None)
    }
}

impl BatchBuilder {
    /// Creates an empty batch without a producer id.
    pub fn new(compression: Compression) -> Self {
        let header = BatchHeader {
            base_offset: Offset(0),
            length: 0,
            leader_epoch: LeaderEpoch(-1),
            crc: 0,
            attributes: Attributes::default().with_compression(compression),
            last_offset_delta: -1,
            base_timestamp_ms: -1,
            max_timestamp_ms: -1,
            producer_id: -1,
            producer_epoch: -1,
            base_sequence: -1,
            record_count: 0,
        };
        Self { header, payload: Vec::new(), count: 0 }
    }

    /// Creates a transaction marker. The leader of each partition in the transaction appends one.
    pub fn end_transaction(producer: ProducerStamp, control: ControlRecord, timestamp_ms: i64) -> Self {
        let mut builder =
            Self::default().producer(ProducerStamp { base_sequence: -1, ..producer }).transactional();
        builder.header.attributes = builder.header.attributes.with_control();
        let (key, value) = control.encode();
        builder.push(&NewRecord { timestamp_ms, key: Some(&key), value: Some(&value), headers: &[] });
        builder
    }

    /// Creates the batch that ends an import of records from another log. It is the only control
    /// batch without a producer.
    pub fn end_import(timestamp_ms: i64) -> Self {
        let mut builder = Self::default();
        builder.header.attributes = builder.header.attributes.with_control();
        let (key, value) = encode_import_end();
        builder.push(&NewRecord { timestamp_ms, key: Some(&key), value: Some(&value), headers: &[] });
        builder
    }

    /// Sets the producer id, epoch and sequence number.
    #[must_use]
    pub fn producer(mut self, stamp: ProducerStamp) -> Self {
        self.header.producer_id = stamp.id.0;
        self.header.producer_epoch = stamp.epoch;
        self.header.base_sequence = stamp.base_sequence;
        self
    }

    /// Marks the batch as part of a transaction.
    #[must_use]
    pub fn transactional(mut self) -> Self {
        self.header.attributes = self.header.attributes.with_transactional();
        self
    }

    /// Sets the leader epoch. Leaders set it themselves when they append a batch.
    #[must_use]
    pub fn leader_epoch(mut self, epoch: LeaderEpoch) -> Self {
        self.header.leader_epoch = epoch;
        self
    }

    pub fn push(&mut self, new: &NewRecord<'_>) -> &mut Self {
        if self.count == 0 {
            self.header.base_timestamp_ms = new.timestamp_ms;
        }
        self.header.last_offset_delta += 1;
        let delta = self.header.last_offset_delta;
        let timestamp_delta = new.timestamp_ms.saturating_sub(self.header.base_timestamp_ms);
        record::encode(
            &mut self.payload,
            delta,
            timestamp_delta,
            new.key,
            new.value,
            new.headers.iter().copied(),
        );
        self.header.max_timestamp_ms = self.header.max_timestamp_ms.max(new.timestamp_ms);
        self.count = self.count.saturating_add(1);
        self
    }

    /// Appends a record without headers.
    pub fn record(&mut self, timestamp_ms: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> &mut Self {
        self.push(&NewRecord { timestamp_ms, key, value, headers: &[] })
    }

    pub fn record_count(&self) -> i32 {
        self.count
    }

    /// Encodes the batch. The first record gets the offset `base_offset`.
    pub fn build(&self, base_offset: Offset) -> Result<Vec<u8>, BuildError> {
        let codec = self.header.attributes.compression().unwrap_or_default();
        let compressed;
        let payload = if codec == Compression::None || self.count == 0 {
            &self.payload
        } else {
            compressed =
                codec.compress(&self.payload).map_err(|source| BuildError::Compress { codec, source })?;
            &compressed
        };
        let mut header = self.header;
        header.base_offset = base_offset;
        header.record_count = self.count;
        if self.count == 0 {
            // An empty compressed frame would only waste space.
            header.attributes = header.attributes.with_compression(Compression::None);
        }
        encode_batch(header, payload)
    }
}

/// Encodes a batch, filling in the header's length and CRC.
pub(crate) fn encode_batch(mut header: BatchHeader, payload: &[u8]) -> Result<Vec<u8>, BuildError> {
    let size = HEADER_BYTES + payload.len();
    header.length = i32::try_from(size - LENGTH_PREFIX_BYTES).map_err(|_| BuildError::TooLarge(size))?;
    header.crc = header.compute_crc(payload);
    let mut out = Vec::with_capacity(size);
    out.extend_from_slice(&header.encode());
    out.extend_from_slice(payload);
    Ok(out)
}
