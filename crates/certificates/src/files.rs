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
    /// A file cannot be read.
    #[error("{path}: {source}")]
    File {
        /// The file.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// A certificate or a list of revoked certificates is invalid.
    #[error("{path}: {problem}")]
    Content {
        /// The file.
        path: PathBuf,
        /// The reason.
        problem: String,
    },
    /// The key of a CA does not belong to its certificate, or `dmq` has not created the CA.
    #[error("{key} does not match a CA in {certificate} that was created by `dmq`")]
    ForeignKey {
        /// The file with the key.
        key: PathBuf,
        /// The name of the file with the certificate.
        certificate: &'static str,
    },
    /// No CA in a directory has signed a certificate.
    #[error("{certificate} was not signed by a CA whose key is in {directory}")]
    ForeignCertificate {
        /// The file with the certificate.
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

/// Replaces a file by one with these permissions. Creates its directory if it is missing.
///
/// # Errors
/// Returns an error if the file cannot be written.
pub fn write(path: &Path, content: &str, mode: u32) -> Result<(), CertificateError> {
    atomic_file::replace(path, content.as_bytes(), mode).map_err(CertificateError::Write)
}
