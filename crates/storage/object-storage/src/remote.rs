//! Real object stores, accessed through the `object_store` crate.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write as _},
    ops::Range,
    os::unix::fs::MetadataExt as _,
    path::{Path as FilePath, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use common::error_text::with_causes;
use futures_util::TryStreamExt as _;
use object_store::{
    Error, MultipartUpload, ObjectStore, ObjectStoreExt as _, ObjectStoreScheme, PutPayload,
    aws::AmazonS3Builder, azure::MicrosoftAzureBuilder, gcp::GoogleCloudStorageBuilder,
    local::LocalFileSystem, path::Path,
};
use runtime::blocking;

use crate::{
    ObjectInfo, StorageAddress, StorageError, checksum::UploadChecksums, connector::StorageConnector,
};

/// The option that names a file of CA certificates to trust instead of the system's.
const CA_FILE_OPTION: &str = "SSL_CERT_FILE";

const CHECKSUM_OPTION: &str = "AWS_CHECKSUM_ALGORITHM";

/// The prefixes of each store's options. The builders also accept names such as `TOKEN`, `ENDPOINT`
/// and `BASE_URL`, but environment variables with these names belong to other programs.
const S3_OPTIONS: &[&str] = &["AWS_"];
const GOOGLE_OPTIONS: &[&str] = &["GOOGLE_"];
/// Azure sets `IDENTITY_ENDPOINT` for managed identities.
const AZURE_OPTIONS: &[&str] = &["AZURE_", "IDENTITY_ENDPOINT"];

/// Builds a store. This is a macro because the builders have the same methods but no common trait.
macro_rules! build {
    ($builder:ty, $prefixes:expr, $url:expr, $options:expr, $connector:expr) => {{
        let mut builder = <$builder>::new().with_url($url.as_str()).with_http_connector($connector);
        for (name, value) in $options {
            if !$prefixes.iter().any(|prefix| name.starts_with(*prefix)) {
                continue;
            }
            if let Ok(key) = name.to_ascii_lowercase().parse() {
                builder = builder.with_config(key, value);
            }
        }
        builder.build().map(|store| Arc::new(store) as Arc<dyn ObjectStore>)
    }};
}

/// An object store and the prefix applied to all object names.
#[derive(Debug, Clone)]
pub(crate) struct RemoteStorage {
    store: Arc<dyn ObjectStore>,
    prefix: Path,
    /// Set if the store is a directory.
    directory: Option<Arc<FilePath>>,
    shares_disk: bool,
}

impl RemoteStorage {
    /// Opens a directory, or the storage at a URL.
    pub(crate) fn open(
        address: &str,
        options: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, StorageError> {
        let invalid = |reason: String| StorageError::InvalidUrl { url: address.to_owned(), reason };
        let url = match StorageAddress::parse(address)? {
            StorageAddress::Service(url) => url,
            StorageAddress::Directory(directory) => {
                fs::create_dir_all(&directory).map_err(|error| invalid(error.to_string()))?;
                let directory = directory.canonicalize().map_err(|error| invalid(error.to_string()))?;
                let store = LocalFileSystem::new_with_prefix(&directory)
                    .map_err(|error| invalid(error.to_string()))?;
                return Ok(Self {
                    store: Arc::new(store.with_fsync(true)),
                    prefix: Path::default(),
                    directory: Some(directory.into()),
                    shares_disk: false,
                });
            }
        };
        let (scheme, prefix) = ObjectStoreScheme::parse(&url).map_err(|error| invalid(error.to_string()))?;
        let options: Vec<(String, String)> = options.into_iter().collect();
        let ca_file =
            options.iter().find(|(name, _)| name == CA_FILE_OPTION).map(|(_, file)| FilePath::new(file));
        let connector = StorageConnector::new(ca_file)
            .map_err(|reason| invalid(format!("{CA_FILE_OPTION}: {reason}")))?;
        let store = match scheme {
            ObjectStoreScheme::AmazonS3 => {
                build!(AmazonS3Builder, S3_OPTIONS, url, with_checksum(options), connector)
            }
            ObjectStoreScheme::GoogleCloudStorage => {
                let connector = connector.with_checksums(UploadChecksums::default());
                build!(GoogleCloudStorageBuilder, GOOGLE_OPTIONS, url, options, connector)
            }
            ObjectStoreScheme::MicrosoftAzure => {
                let connector = connector.with_checksums(UploadChecksums::for_azure(&options));
                build!(MicrosoftAzureBuilder, AZURE_OPTIONS, url, options, connector)
            }
            _ => return Err(invalid("use a directory, s3://, gs:// or az://".to_owned())),
        };
        let store = store.map_err(|error| invalid(error.to_string()))?;
        Ok(Self { store, prefix, directory: None, shares_disk: false })
    }

    pub(crate) fn detect_shared_disk(&mut self, dirs: &[PathBuf]) {
        let device = |dir: &FilePath| dir.metadata().ok().map(|metadata| metadata.dev());
        let own = self.directory.as_deref().and_then(device);
        self.shares_disk = own.is_some() && dirs.iter().any(|dir| device(dir) == own);
    }

    /// Returns the file in which `object_store` collects the parts of an object on a shared disk.
    pub(crate) fn staged_file(&self, name: &str) -> Option<PathBuf> {
        self.directory.as_ref().filter(|_| self.shares_disk).map(|dir| dir.join(format!("{name}#1")))
    }

    fn path(&self, name: &str) -> Path {
        let mut path = self.prefix.clone();
        path.extend(name.split('/'));
        path
    }

    pub(crate) async fn put(&self, name: &str, pieces: Vec<Bytes>) -> Result<(), StorageError> {
        let put = self.store.put(&self.path(name), PutPayload::from_iter(pieces)).await;
        put.map(drop).map_err(|error| from_write_error(name, &error))
    }

    pub(crate) async fn put_in_existing_directory(
        &self,
        name: &str,
        bytes: Bytes,
    ) -> Result<(), StorageError> {
        let Some(directory) = &self.directory else { return self.put(name, vec![bytes]).await };
        let (path, name) = (directory.join(name), name.to_owned());
        blocking::run(move || write_file(&path, &bytes)).await.map_err(|error| match error.kind() {
            ErrorKind::NotFound => StorageError::NotFound { name },
            _ => StorageError::Unavailable { name, reason: error.to_string() },
        })
    }

    pub(crate) async fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Bytes, StorageError> {
        let path = self.path(name);
        let read = async {
            match range {
                Some(range) => self.store.get_range(&path, range).await,
                None => self.store.get(&path).await?.bytes().await,
            }
        };
        read.await.map_err(|error| from_error(name, &error))
    }

    pub(crate) async fn list(&self, directory: &str) -> Result<Vec<ObjectInfo>, StorageError> {
        let skipped = self.prefix.parts().count();
        let info = |found: object_store::ObjectMeta| {
            let parts: Vec<String> =
                found.location.parts().skip(skipped).map(|part| part.as_ref().to_owned()).collect();
            ObjectInfo { name: parts.join("/"), bytes: found.size }
        };
        let listed = self.store.list(Some(&self.path(directory))).map_ok(info).try_collect().await;
        listed.map_err(|error| from_error(directory, &error))
    }

    /// Deletes an object. Does nothing if it does not exist.
    pub(crate) async fn delete(&self, name: &str) -> Result<(), StorageError> {
        match self.store.delete(&self.path(name)).await {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(from_error(name, &error)),
        }
    }

    pub(crate) async fn remove_empty_directories(&self, directory: &str) {
        fn remove(path: &FilePath) {
            let entries = fs::read_dir(path).into_iter().flatten().flatten();
            entries.filter(|it| it.file_type().is_ok_and(|it| it.is_dir())).for_each(|it| remove(&it.path()));
            // A directory that remains does no harm.
            let _ = fs::remove_dir(path);
        }
        if let Some(path) = self.directory.as_ref().map(|root| root.join(directory)) {
            blocking::run(move || remove(&path)).await;
        }
    }

    pub(crate) async fn start_upload(&self, name: &str) -> Result<Upload, StorageError> {
        let upload = self.store.put_multipart(&self.path(name)).await;
        let upload = upload.map_err(|error| from_write_error(name, &error))?;
        Ok(Upload { name: name.to_owned(), upload })
    }
}

/// A multipart upload.
#[derive(Debug)]
pub(crate) struct Upload {
    name: String,
    upload: Box<dyn MultipartUpload>,
}

impl Upload {
    /// Uploads the next part. `object_store` retries on temporary errors.
    pub(crate) async fn put_part(&mut self, pieces: Vec<Bytes>) -> Result<(), StorageError> {
        let put = self.upload.put_part(PutPayload::from_iter(pieces)).await;
        put.map_err(|error| from_upload_error(&self.name, &error))
    }

    /// Creates the object, or aborts the upload. If only the response was lost, the abort has no
    /// effect on the object.
    pub(crate) async fn complete(mut self) -> Result<(), StorageError> {
        let completed = self.upload.complete().await;
        let completed = completed.map(drop).map_err(|error| from_upload_error(&self.name, &error));
        if completed.is_err() {
            self.abort().await;
        }
        completed
    }

    /// Aborts the upload and deletes its parts. If this fails, the store's lifecycle rules delete
    /// them.
    pub(crate) async fn abort(mut self) {
        let _ = self.upload.abort().await;
    }
}

/// Writes a file atomically and durably. `object_store` would create missing directories.
fn write_file(path: &FilePath, bytes: &[u8]) -> io::Result<()> {
    let mut number = 1_u64;
    let (mut file, staged) = loop {
        // Listings omit names of this form. Another process may be writing the same object.
        let mut staged = path.as_os_str().to_owned();
        staged.push(format!("#{number}"));
        match File::create_new(&staged) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            file => break (file?, staged),
        }
    };
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    // Some FUSE file systems upload a file only when it is closed.
    drop(file);
    if let Err(error) = written.and_then(|()| fs::rename(&staged, path)) {
        let _ = fs::remove_file(&staged);
        return Err(error);
    }
    File::open(path.parent().unwrap_or(path))?.sync_all()
}

/// Amazon S3 refuses uploads without a checksum if the bucket has object lock. SHA-256 costs
/// nothing, because the signature of a request needs it too. `none` is for servers that refuse it.
fn with_checksum(mut options: Vec<(String, String)>) -> Vec<(String, String)> {
    if !options.iter().any(|(name, _)| name == CHECKSUM_OPTION) {
        options.push((CHECKSUM_OPTION.to_owned(), "sha256".to_owned()));
    }
    options.retain(|(name, value)| name != CHECKSUM_OPTION || !value.eq_ignore_ascii_case("none"));
    options
}

/// Converts the error of a request that creates an object. Status 404 then refers to the bucket.
fn from_write_error(name: &str, error: &Error) -> StorageError {
    match from_error(name, error) {
        StorageError::NotFound { name } => {
            StorageError::Refused { name, reason: format!("the bucket or container does not exist: {error}") }
        }
        other => other,
    }
}

/// Converts the error of a started upload. Status 404 (`NoSuchUpload`) means that the store has
/// lost or aborted the upload, not that an object is missing. A new upload can succeed.
fn from_upload_error(name: &str, error: &Error) -> StorageError {
    match from_error(name, error) {
        StorageError::NotFound { name } => {
            StorageError::Unavailable { name, reason: format!("the upload no longer exists: {error}") }
        }
        other => other,
    }
}

/// Converts an `object_store` error. That crate has already retried on temporary errors.
fn from_error(name: &str, error: &Error) -> StorageError {
    let name = name.to_owned();
    let mut reason = with_causes(error);
    // reqwest has no type for this error.
    if reason.ends_with("URL scheme is not allowed") {
        reason.push_str(
            "; use https://, or set `AWS_ALLOW_HTTP=true` for S3 or `AZURE_ALLOW_HTTP=true` for Azure",
        );
    }
    match error {
        Error::NotFound { .. } => StorageError::NotFound { name },
        Error::Generic { .. } => StorageError::Unavailable { name, reason },
        _ => StorageError::Refused { name, reason },
    }
}
