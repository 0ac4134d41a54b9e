//! Writes a large object in parts, keeping only one part in memory at a time.

use std::path::{Path, PathBuf};

use bytes::{Bytes, BytesMut};

use crate::{ObjectStorage, StorageError, remote::Upload, storage::Backend};

/// The size of a part. S3 requires at least 5 MiB per part and allows at most 10,000 parts.
pub const PART_BYTES: usize = 16 << 20;

/// The size of a part on a disk that also has logs. Their syncs wait while a part is synced.
const SHARED_DISK_PART_BYTES: usize = 256 << 10;

/// Writes an object. If the writer is dropped before [`finish`](Self::finish), no object is
/// created, but uploaded parts remain. [`abort`](Self::abort) deletes them.
#[derive(Debug)]
pub struct ObjectWriter {
    storage: ObjectStorage,
    name: String,
    /// The beginning of the next part. A simulated upload keeps all parts here.
    pieces: Vec<Bytes>,
    /// The copied bytes after `pieces`.
    buffer: BytesMut,
    /// The size of the next part so far.
    part_bytes: usize,
    /// The multipart upload, started once the first part is full.
    upload: Option<Upload>,
    staged_file: Option<PathBuf>,
}

impl ObjectWriter {
    pub(crate) fn new(storage: ObjectStorage, name: &str) -> Self {
        Self {
            staged_file: match &storage.backend {
                Backend::Remote(remote) => remote.staged_file(name),
                Backend::Simulated(_) => None,
            },
            storage,
            name: name.to_owned(),
            pieces: Vec::new(),
            buffer: BytesMut::new(),
            part_bytes: 0,
            upload: None,
        }
    }

    /// Returns the file with the parts so far, if the store is [next to](ObjectStorage::next_to)
    /// logs. Sync it after each part, or the final sync blocks the disk for a long time.
    pub fn staged_file(&self) -> Option<&Path> {
        self.staged_file.as_deref()
    }

    /// Returns the size of a full part.
    pub fn part_bytes_max(&self) -> usize {
        if self.staged_file.is_some() { SHARED_DISK_PART_BYTES } else { PART_BYTES }
    }

    /// Appends bytes to the object.
    ///
    /// # Errors
    /// Returns [`StorageError`]. The object must then be rewritten under a different name.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), StorageError> {
        while !bytes.is_empty() {
            let (now, later) = bytes.split_at(bytes.len().min(self.part_bytes_max() - self.part_bytes));
            self.buffer.extend_from_slice(now);
            self.part_bytes += now.len();
            bytes = later;
            self.put_full_part().await?;
        }
        Ok(())
    }

    /// Like [`write`](Self::write), but without copying the bytes. Use it for large pieces.
    ///
    /// # Errors
    /// Returns the same errors as [`write`](Self::write).
    pub async fn write_shared(&mut self, mut bytes: Bytes) -> Result<(), StorageError> {
        while !bytes.is_empty() {
            let now = bytes.split_to(bytes.len().min(self.part_bytes_max() - self.part_bytes));
            self.end_buffer();
            self.part_bytes += now.len();
            self.pieces.push(now);
            self.put_full_part().await?;
        }
        Ok(())
    }

    fn end_buffer(&mut self) {
        if !self.buffer.is_empty() {
            self.pieces.push(self.buffer.split().freeze());
        }
    }

    /// Uploads the next part if it is full.
    async fn put_full_part(&mut self) -> Result<(), StorageError> {
        if self.part_bytes < self.part_bytes_max() {
            return Ok(());
        }
        self.end_buffer();
        self.part_bytes = 0;
        let Backend::Remote(remote) = &self.storage.backend else { return Ok(()) };
        let part = std::mem::take(&mut self.pieces);
        let mut upload = match self.upload.take() {
            Some(upload) => upload,
            None => remote.start_upload(&self.name).await?,
        };
        if let Err(error) = upload.put_part(part).await {
            upload.abort().await;
            return Err(error);
        }
        self.upload = Some(upload);
        Ok(())
    }

    /// Deletes the parts that were uploaded, if the store responds.
    pub async fn abort(self) {
        if let Some(upload) = self.upload {
            upload.abort().await;
        }
    }

    /// Writes the rest and creates the object.
    pub async fn finish(mut self) -> Result<(), StorageError> {
        self.end_buffer();
        let last = self.pieces;
        let Backend::Remote(remote) = &self.storage.backend else {
            return self.storage.put(&self.name, last.concat().into()).await;
        };
        let Some(mut upload) = self.upload else { return remote.put(&self.name, last).await };
        if !last.is_empty()
            && let Err(error) = upload.put_part(last).await
        {
            upload.abort().await;
            return Err(error);
        }
        upload.complete().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_store_next_to_logs_exposes_its_parts() {
        let dir = tempfile::tempdir().unwrap();
        let storage = ObjectStorage::open(dir.path().to_str().unwrap(), []).unwrap();
        assert_eq!(storage.clone().next_to(&["/proc".into()]).writer("a/b").staged_file(), None);
        let mut writer = storage.clone().next_to(&[dir.path().to_owned()]).writer("a/b");
        let bytes = vec![7; SHARED_DISK_PART_BYTES + 1];
        writer.write(&bytes).await.unwrap();
        assert_eq!(std::fs::read(writer.staged_file().unwrap()).unwrap().len(), SHARED_DISK_PART_BYTES);
        writer.finish().await.unwrap();
        assert_eq!(storage.get("a/b").await.unwrap(), bytes);
    }
}
