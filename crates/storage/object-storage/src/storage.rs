//! The handle to an object store. `object_store` retries on temporary errors for up to 3 minutes.

use std::ops::Range;

use bytes::Bytes;

use crate::{ObjectWriter, SimulatedStorage, StorageError, remote::RemoteStorage};

/// An object in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectInfo {
    /// The object's name, relative to the prefix in the store's address.
    pub name: String,
    pub bytes: u64,
}

/// An object store. Names are paths such as `backups/1/manifest.json`. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ObjectStorage {
    pub(crate) backend: Backend,
}

#[derive(Debug, Clone)]
pub(crate) enum Backend {
    Remote(RemoteStorage),
    Simulated(SimulatedStorage),
}

impl From<SimulatedStorage> for ObjectStorage {
    fn from(storage: SimulatedStorage) -> Self {
        Self { backend: Backend::Simulated(storage) }
    }
}

impl ObjectStorage {
    /// Opens an object store: a directory, `s3://bucket/prefix`, `gs://bucket/prefix` or
    /// `az://container/prefix`. A missing directory is created. `options` are the store's settings,
    /// named after its environment variables, such as `AWS_ACCESS_KEY_ID`. Options without the
    /// store's prefix are ignored. `SSL_CERT_FILE` is a PEM file with CAs that replace those of the
    /// system.
    ///
    /// # Errors
    /// Returns [`StorageError::InvalidUrl`].
    pub fn open(
        address: &str,
        options: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, StorageError> {
        Ok(Self { backend: Backend::Remote(RemoteStorage::open(address, options)?) })
    }

    /// Uses small parts if the store is a directory on the file system of one of these directories,
    /// see [`ObjectWriter::staged_file`].
    #[must_use]
    pub fn next_to(mut self, dirs: &[std::path::PathBuf]) -> Self {
        if let Backend::Remote(remote) = &mut self.backend {
            remote.detect_shared_disk(dirs);
        }
        self
    }

    /// Writes an object. Use an [`ObjectWriter`] for more than a few MiB.
    ///
    /// # Errors
    /// Returns [`StorageError`]. After a temporary error, the object may have been written.
    pub async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StorageError> {
        match &self.backend {
            Backend::Remote(remote) => remote.put(name, vec![bytes]).await,
            Backend::Simulated(simulated) => simulated.put(name, &bytes),
        }
    }

    /// Like [`put`](Self::put), but creates no directory, so an empty mount point stays empty.
    ///
    /// # Errors
    /// Also returns [`StorageError::NotFound`] if a file system lacks the object's directory.
    pub async fn put_in_existing_directory(&self, name: &str, bytes: Bytes) -> Result<(), StorageError> {
        match &self.backend {
            Backend::Remote(remote) => remote.put_in_existing_directory(name, bytes).await,
            Backend::Simulated(simulated) => simulated.put(name, &bytes),
        }
    }

    /// Reads a whole object.
    pub async fn get(&self, name: &str) -> Result<Bytes, StorageError> {
        self.get_part(name, None).await
    }

    /// Reads a part of an object.
    ///
    /// # Errors
    /// Returns [`StorageError`], including when the object is shorter than the range.
    pub async fn get_range(&self, name: &str, range: Range<u64>) -> Result<Bytes, StorageError> {
        self.get_part(name, Some(range)).await
    }

    async fn get_part(&self, name: &str, range: Option<Range<u64>>) -> Result<Bytes, StorageError> {
        match &self.backend {
            Backend::Remote(remote) => remote.get(name, range).await,
            Backend::Simulated(simulated) => {
                simulated.delay_read().await;
                simulated.get(name, range.as_ref())
            }
        }
    }

    /// Lists all objects below a directory, in no particular order.
    pub async fn list(&self, directory: &str) -> Result<Vec<ObjectInfo>, StorageError> {
        match &self.backend {
            Backend::Remote(remote) => remote.list(directory).await,
            Backend::Simulated(simulated) => simulated.list(directory),
        }
    }

    /// Deletes an object. Does nothing if it does not exist.
    pub async fn delete(&self, name: &str) -> Result<(), StorageError> {
        match &self.backend {
            Backend::Remote(remote) => remote.delete(name).await,
            Backend::Simulated(simulated) => simulated.delete(name),
        }
    }

    /// Removes a directory of a file system, and those below it, unless they contain files. Other
    /// stores have no directories.
    pub async fn remove_empty_directories(&self, directory: &str) {
        if let Backend::Remote(remote) = &self.backend {
            remote.remove_empty_directories(directory).await;
        }
    }

    /// Creates a writer for a large object. The object is created only by [`ObjectWriter::finish`].
    pub fn writer(&self, name: &str) -> ObjectWriter {
        ObjectWriter::new(self.clone(), name)
    }
}
