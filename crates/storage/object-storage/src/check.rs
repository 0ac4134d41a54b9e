//! Checks that an object store behaves as backups and tiered storage expect. This crate's tests run
//! the check against every backend, and `dmq backup check-store` runs it for operators.

use bytes::Bytes;

use crate::{ObjectStorage, PART_BYTES, StorageError};

impl ObjectStorage {
    /// Writes, reads, lists and deletes objects under `directory`, which must be empty. Needs 70 MB
    /// of memory.
    ///
    /// # Errors
    /// Returns the first error or the first deviation from the expected behavior.
    pub async fn check(&self, directory: &str) -> Result<(), String> {
        let listed = format!("{directory}/a");
        let names = [format!("{listed}/small"), format!("{listed}/large"), format!("{directory}/ab/other")];
        let mut result = self.check_objects(&listed, &names).await;
        // Clean up even if the check failed.
        for name in &names {
            let deleted = self.delete(name).await;
            result = result.and_then(|()| deleted.map_err(|error| error.to_string()));
        }
        result?;
        let left = self.list(directory).await.map_err(|error| error.to_string())?;
        expect(left.is_empty(), "deleted objects are not listed")
    }

    /// Checks everything but deletions. `listed` is the directory of the first two objects.
    async fn check_objects(&self, listed: &str, names: &[String; 3]) -> Result<(), String> {
        let [small, large, other] = names;
        let text = |error: StorageError| error.to_string();
        let missing = self.get(small).await;
        expect(
            matches!(missing, Err(StorageError::NotFound { .. })),
            &format!("missing objects have status 404, but the result is {missing:?}"),
        )?;
        expect(self.list(listed).await.map_err(text)?.is_empty(), "empty directories can be listed")?;
        self.put(small, Bytes::from_static(b"first")).await.map_err(text)?;
        self.put(other, Bytes::from_static(b"second")).await.map_err(text)?;
        expect(self.get(small).await.map_err(text)? == "first", "an object can be read after its creation")?;
        expect(self.get_range(small, 1..3).await.map_err(text)? == "ir", "parts of objects can be read")?;
        let found = self.list(listed).await.map_err(text)?;
        let found: Vec<_> = found.iter().map(|object| (object.name.as_str(), object.bytes)).collect();
        expect(found == [(small.as_str(), 5)], "a listing has exactly the objects in the directory")?;

        let content: Vec<u8> = (0..=250).cycle().take(PART_BYTES * 2 + 5).collect();
        let mut writer = self.writer(large);
        for piece in content.chunks(3_000_001) {
            let (copied, shared) = piece.split_at(piece.len() / 2);
            writer.write(copied).await.map_err(text)?;
            writer.write_shared(Bytes::copy_from_slice(shared)).await.map_err(text)?;
        }
        expect(self.get(large).await.is_err(), "an unfinished object does not exist")?;
        writer.finish().await.map_err(text)?;
        expect(self.get(large).await.map_err(text)? == content, "large objects have the written content")
    }
}

fn expect(is_met: bool, behavior: &str) -> Result<(), String> {
    if is_met { Ok(()) } else { Err(format!("the storage cannot be used; it failed this check: {behavior}")) }
}
