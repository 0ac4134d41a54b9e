//! Control records, which end the transactions of a producer.
//!
//! Consumers skip control records, but each one occupies an offset.

use crate::{Record, binary::Reader};

/// The result of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionResult {
    /// The transaction was aborted. `read_committed` consumers skip its records.
    Abort,
    Commit,
}

/// The type of the control record that ends an import. Kafka's types are below 100, and clients
/// skip those that they do not know.
const IMPORT_END: i16 = 1_000;

/// Returns the key and the value of the control record that ends an import.
pub(crate) fn encode_import_end() -> ([u8; 4], [u8; 2]) {
    let [a, b] = IMPORT_END.to_be_bytes();
    ([0, 0, a, b], [0, 0])
}

/// The end of a transaction in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ControlRecord {
    pub result: TransactionResult,
    /// Epoch of the transaction coordinator that wrote the marker.
    pub coordinator_epoch: i32,
}

impl ControlRecord {
    /// Parses a record of a control batch. Returns `None` for other types of control records, which
    /// are ignored.
    pub fn parse(record: &Record<'_>) -> Option<Self> {
        let mut key = Reader::new(record.key?);
        let _version = key.i16()?;
        let record_type = key.i16()?;
        let result = match record_type {
            0 => TransactionResult::Abort,
            1 => TransactionResult::Commit,
            _ => return None,
        };
        let mut value = Reader::new(record.value?);
        let _version = value.i16()?;
        let coordinator_epoch = value.i32()?;
        Some(Self { result, coordinator_epoch })
    }

    /// Returns the key and the value in version 0.
    pub fn encode(&self) -> ([u8; 4], [u8; 6]) {
        let record_type: u8 = match self.result {
            TransactionResult::Abort => 0,
            TransactionResult::Commit => 1,
        };
        let [a, b, c, d] = self.coordinator_epoch.to_be_bytes();
        ([0, 0, 0, record_type], [0, 0, a, b, c, d])
    }
}
