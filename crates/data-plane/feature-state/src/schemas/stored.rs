//! Reads the registry from the records of its topic in a backup.

use backup::{BackupError, manifest::TopicBackup, restore::reader::BatchReader};
use common::Offset;
use object_storage::ObjectStorage;
use record_batch::Batch;
use registry::{Registry, decode};

use super::RegistryContent;

/// The maximum size of a record after decompression.
const RECORD_BYTES_MAX: usize = 100 << 20;

/// Returns the registry at the time of a backup.
pub(super) async fn read_backup(
    storage: &ObjectStorage,
    topic: &TopicBackup,
) -> Result<RegistryContent, BackupError> {
    let mut registry = Registry::default();
    for partition in &topic.partitions {
        let mut reader = BatchReader::new(storage, &partition.objects, Offset(0));
        while let Some(batches) = reader.next().await? {
            replay(&mut registry, &batches.records).map_err(|reason| {
                BackupError::Request(format!("cannot read the schemas of the backup: {reason}"))
            })?;
        }
    }
    Ok(registry.export().into())
}

fn replay(registry: &mut Registry, batches: &[u8]) -> Result<(), String> {
    for batch in Batch::all(batches) {
        let batch = batch.map_err(|error| error.to_string())?;
        if batch.header().attributes.is_control() {
            continue;
        }
        let mut records = batch.stream(RECORD_BYTES_MAX).map_err(|error| error.to_string())?;
        while let Some(record) = records.next() {
            let record = record.map_err(|error| error.to_string())?;
            registry.apply(
                decode(record.key.unwrap_or_default(), record.value).map_err(|error| error.to_string())?,
            );
        }
    }
    Ok(())
}
