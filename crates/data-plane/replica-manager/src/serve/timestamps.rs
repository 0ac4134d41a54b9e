//! Corrects the maximum timestamp in a batch header for topics that do not validate records.

use bytes::Bytes;
use commit_log::RejectedBatch;
use record_batch::{Batch, BatchHeader, Compression, InvalidBatch, correct_max_timestamp};

use crate::partition::{Partition, PartitionError};

impl Partition {
    /// Whether the records of this batch must be decompressed to find their largest timestamp.
    pub(crate) fn needs_timestamp_scan(&self, batch: &Bytes) -> bool {
        BatchHeader::parse(batch).is_ok_and(|header| {
            header.attributes.compression() != Ok(Compression::None) && self.needs_timestamp_check(&header)
        })
    }

    fn needs_timestamp_check(&self, header: &BatchHeader) -> bool {
        header.needs_timestamp_check(self.services.now().wall)
    }

    /// Returns the batch with its header's maximum timestamp set to the largest record timestamp,
    /// as Kafka stores it.
    pub(crate) fn correct_max_timestamp(&self, batch: Bytes) -> Result<Bytes, PartitionError> {
        let Ok((sent, rest)) = Batch::split_first(&batch) else { return Ok(batch) };
        // Other defects are detected when the batch is appended.
        if !rest.is_empty() || !self.needs_timestamp_check(sent.header()) {
            return Ok(batch);
        }
        let max_bytes = self.batch_rules()?.max_decompressed_bytes;
        let invalid = |error: InvalidBatch| PartitionError::Refused(RejectedBatch::Invalid(error));
        let corrected = correct_max_timestamp(&sent, max_bytes).map_err(invalid)?;
        Ok(corrected.map_or(batch, Bytes::from))
    }
}
