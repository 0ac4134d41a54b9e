//! Writes certificates and keys.

use std::{
    io,
    path::{Path, PathBuf},
};

use local_files::atomic_file::{self, WriteError};
use thiserror::Error;

/// The reason why a certificate cannot be created.
#[derive(Debug, Error)]
pub enum CertificateError {
    #[error("cannot read {path}: {source}")]
    File {
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A certificate or a revocation list is invalid.
    #[error("{path}: {problem}")]
    Content { path: PathBuf, problem: String },
    /// A CA key does not match its certificate, or the CA was not created by `dmq`.
    #[error("{key} does not match a CA in {certificate} that was created by `dmq`")]
    ForeignKey { key: PathBuf, certificate: &'static str },
    /// A certificate was not signed by any CA in the directory.
    #[error("{certificate} was not signed by a CA whose key is in {directory}")]
    ForeignCertificate {
        certificate: PathBuf,
        /// The directory of the CAs.
        directory: PathBuf,
    },
    /// A file cannot be written.
    #[error(transparent)]
    Write(WriteError),
    /// A key, a name or a date is invalid.
    #[error("cannot create a certificate: {0}")]
    Invalid(#[from] rcgen::Error),
}

/// Atomically replaces a file and sets its permissions. Creates its directory if it is missing.
///
/// # Errors
/// Returns an error if the file cannot be written.
pub fn write(path: &Path, content: &str, mode: u32) -> Result<(), CertificateError> {
    atomic_file::replace(path, content.as_bytes(), mode).map_err(CertificateError::Write)
}
