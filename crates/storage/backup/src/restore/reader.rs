//! Reads a partition's objects in parts, so that imports start immediately and need little memory.

use std::{collections::VecDeque, slice};

use bytes::Bytes;
use commit_log::tier::{FooterError, LogObjectFooter};
use common::Offset;
use object_storage::ObjectStorage;

use crate::{BackupError, copy::read_footer, import::ImportBatches, manifest::ObjectRef};

/// The number of index entries in a part. Each one describes about 1 MiB.
const PART_ENTRIES: usize = 4;

/// Objects smaller than this are read with a single request.
const WHOLE_BYTES: u64 = 4 << 20;

/// Reads and verifies the batches in a sequence of objects, in order.
pub struct BatchReader<'a> {
    storage: &'a ObjectStorage,
    objects: slice::Iter<'a, ObjectRef>,
    /// Records before this offset are skipped.
    from: Offset,
    /// The object that is being read, and its next index entry.
    current: Option<(&'a ObjectRef, LogObjectFooter, usize)>,
    ready: VecDeque<ImportBatches>,
}

impl<'a> BatchReader<'a> {
    pub fn new(storage: &'a ObjectStorage, objects: &'a [ObjectRef], from: Offset) -> Self {
        Self { storage, objects: objects.iter(), from, current: None, ready: VecDeque::new() }
    }

    /// Returns the batches for the next request. The first ones can end before `from`.
    pub async fn next(&mut self) -> Result<Option<ImportBatches>, BackupError> {
        while self.ready.is_empty() {
            if let Some((object, footer, entry)) = self.current.take() {
                let part = self.read_part(object, &footer, entry).await?;
                self.ready.extend(ImportBatches::divide(&part));
                let next = entry + PART_ENTRIES;
                self.current = (next < footer.index.len()).then_some((object, footer, next));
                continue;
            }
            let from = self.from;
            let Some(object) = self.objects.find(|object| object.end_offset > from) else { break };
            if object.bytes <= WHOLE_BYTES {
                self.ready.extend(ImportBatches::divide(&object.read_batches(self.storage).await?));
            } else {
                let footer = read_footer(self.storage, object).await?;
                let entry =
                    footer.index.partition_point(|entry| entry.first_offset <= from).saturating_sub(1);
                self.current = Some((object, footer, entry));
            }
        }
        Ok(self.ready.pop_front())
    }

    /// Reads the part that begins at index entry `first`. The index has a checksum of all bytes,
    /// and the brokers check each batch.
    async fn read_part(
        &self,
        object: &ObjectRef,
        footer: &LogObjectFooter,
        first: usize,
    ) -> Result<Bytes, BackupError> {
        let position = |entry: usize| footer.index.get(entry).map_or(footer.data_bytes, |it| it.position);
        let start = position(first);
        let part = self.storage.get_range(&object.name, start..position(first + PART_ENTRIES)).await?;
        let relative = |entry: usize| usize::try_from(position(entry).checked_sub(start)?).ok();
        for (number, entry) in footer.index.iter().enumerate().skip(first).take(PART_ENTRIES) {
            let bytes = relative(number).zip(relative(number + 1)).and_then(|(from, to)| part.get(from..to));
            if bytes.map(crc32c::crc32c) != Some(entry.crc32c) {
                let reason = format!("the bytes from position {} are damaged", entry.position);
                return Err(BackupError::Damaged {
                    object: object.name.clone(),
                    source: FooterError::Mismatch(reason),
                });
            }
        }
        Ok(part)
    }
}

#[cfg(test)]
mod tests {
    use commit_log::tier::LogObjectBuilder;
    use common::LeaderEpoch;
    use object_storage::SimulatedStorage;
    use record_batch::{Batch, BatchBuilder};

    use super::*;

    async fn read(storage: &ObjectStorage, object: &ObjectRef, from: i64) -> Result<Vec<u8>, BackupError> {
        let mut reader = BatchReader::new(storage, slice::from_ref(object), Offset(from));
        let mut all = Vec::new();
        while let Some(batches) = reader.next().await? {
            all.extend_from_slice(&batches.records);
        }
        Ok(all)
    }

    #[tokio::test]
    async fn large_objects_are_read_and_checked_in_parts() {
        let value = vec![7; 1 << 20];
        let batch =
            |offset| BatchBuilder::default().record(0, None, Some(&value)).build(Offset(offset)).unwrap();
        let batches: Vec<Vec<u8>> = (0..6).map(batch).collect();
        let mut builder = LogObjectBuilder::new(Offset(0), &[]);
        let data = batches.concat();
        Batch::all(&data).for_each(|batch| builder.push(&batch.unwrap()).unwrap());
        let bytes = [data.as_slice(), &builder.finish().encode()].concat();
        let object = ObjectRef {
            name: "object".to_owned(),
            bytes: bytes.len() as u64,
            first_offset: Offset(0),
            end_offset: Offset(6),
            leader_epoch: LeaderEpoch(0),
            footer_crc32c: None,
        };
        let simulated = SimulatedStorage::new();
        let storage = ObjectStorage::from(simulated.clone());
        storage.put(&object.name, bytes.into()).await.unwrap();
        for from in [0, 2, 5, 6] {
            let expected = batches[usize::try_from(from).unwrap()..].concat();
            assert!(read(&storage, &object, from).await.unwrap() == expected, "from {from}");
        }
        // The CRC of a batch does not include its offset.
        simulated.damage(&object.name, |bytes| bytes[5 * batches[0].len() + 7] ^= 1);
        assert!(read(&storage, &object, 0).await.is_err_and(|error| error.is_damage()));
    }
}
