//! Small files that a crash cannot damage, such as checkpoints and the identity of a broker.
//!
//! [`replace`] writes arbitrary content. [`write()`] adds a header that lets [`read`] detect
//! damage.
//!
//! # Format
//!
//! A header line is followed by the payload:
//!
//! ```text
//! dmq <format version> <payload length in bytes> <CRC-32C of the payload, 8 hex digits>\n
//! ```
//!
//! # Crash safety
//!
//! Both functions write `<name>.tmp`, sync it, rename it to `<name>` and sync the directory, in
//! this order. A process crash, system crash or power failure has one of these outcomes:
//!
//! | crash | result of [`read`] |
//! |---|---|
//! | before the rename is durable | the old file; the next write replaces the `.tmp` file |
//! | after the rename is durable | the new file, whose content was synced before the rename |
//!
//! Both functions return only after syncing the directory, because the rename is not durable until
//! then. Each file has a single owner: two threads must not write it at the same time. A failed
//! fsync is returned and never retried, because the kernel may have dropped the dirty pages and a
//! second fsync would succeed.
//!
//! The checksum detects bit rot and changes by other programs.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use thiserror::Error;

use crate::private_directory;

pub const PAYLOAD_BYTES_MAX: usize = 16 * 1024 * 1024;

const MAGIC: &str = "dmq";
const HEADER_BYTES_MAX: usize = 64;

/// The reason why a file could not be written. The old file is still in place.
#[derive(Debug, Error)]
pub enum WriteError {
    /// The system returned an error.
    #[error("{path}: cannot {action}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operation that failed.
        action: &'static str,
        /// The underlying I/O error.
        source: io::Error,
    },
    #[error("{path}: the payload is {length} bytes long; the maximum is {PAYLOAD_BYTES_MAX}")]
    TooLarge {
        path: PathBuf,
        /// The size of the payload.
        length: usize,
    },
}

/// The reason why a file could not be read.
#[derive(Debug, Error)]
pub enum ReadError {
    /// The system returned an error.
    #[error("{path}: cannot read: {source}")]
    Io {
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The content differs from what was written.
    #[error("{path} is damaged: {detail}")]
    Damaged {
        path: PathBuf,
        /// A description of the damage.
        detail: String,
    },
    /// Another version of this program wrote the file.
    #[error("{path} has format version {found}; this program reads version {supported}")]
    Version {
        path: PathBuf,
        /// The version in the file.
        found: u32,
        /// The version that the caller supports.
        supported: u32,
    },
}

/// Creates or replaces a file with this content and these permissions. Creates its directory if it
/// is missing. When this returns, the new content is durable.
///
/// # Errors
/// Returns [`WriteError`]. The old file is then unchanged.
pub fn replace(path: &Path, content: &[u8], mode: u32) -> Result<(), WriteError> {
    let directory = parent(path);
    private_directory::create(directory).map_err(fail(directory, "create"))?;
    replace_in_directory(path, content, mode)
}

/// Creates or replaces the file at `path`. When this returns, the new content is durable.
///
/// Blocks on the disk. In async code, call it through `blocking::run`, or while the process
/// starts.
///
/// # Errors
/// Returns [`WriteError`]. The old file is then unchanged.
pub fn write(path: &Path, format_version: u32, payload: &[u8]) -> Result<(), WriteError> {
    write_with_mode(path, format_version, payload, 0o666)
}

/// Like [`write()`], but for secrets: only the user that runs this process can read the file.
pub fn write_private(path: &Path, format_version: u32, payload: &[u8]) -> Result<(), WriteError> {
    write_with_mode(path, format_version, payload, 0o600)
}

fn write_with_mode(path: &Path, format_version: u32, payload: &[u8], mode: u32) -> Result<(), WriteError> {
    if payload.len() > PAYLOAD_BYTES_MAX {
        return Err(WriteError::TooLarge { path: path.to_owned(), length: payload.len() });
    }
    replace_in_directory(path, &encode(format_version, payload), mode)
}

fn replace_in_directory(path: &Path, content: &[u8], mode: u32) -> Result<(), WriteError> {
    let temporary = temporary_path(path);
    // A file left by an interrupted write would keep its old mode, so remove it. If that fails, the
    // `open` below fails too.
    let _ = fs::remove_file(&temporary);
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(&temporary)
        .map_err(fail(&temporary, "create"))?;
    file.write_all(content).map_err(fail(&temporary, "write"))?;
    file.sync_all().map_err(fail(&temporary, "sync"))?;
    drop(file);
    fs::rename(&temporary, path).map_err(fail(path, "replace"))?;
    let directory = parent(path);
    File::open(directory).and_then(|handle| handle.sync_all()).map_err(fail(directory, "sync"))
}

/// Returns a closure that wraps an I/O error with the path and the failed operation.
fn fail(path: &Path, action: &'static str) -> impl FnOnce(io::Error) -> WriteError {
    let path = path.to_owned();
    move |source| WriteError::Io { path, action, source }
}

/// Returns the payload of the file at `path`, or `None` if the file does not exist.
///
/// # Errors
/// Returns [`ReadError`] if the file cannot be read, is damaged or has a different format version.
pub fn read(path: &Path, format_version: u32) -> Result<Option<Vec<u8>>, ReadError> {
    let bytes = match fs::metadata(path).and_then(|metadata| {
        let limit = PAYLOAD_BYTES_MAX + HEADER_BYTES_MAX;
        if usize::try_from(metadata.len()).is_ok_and(|length| length <= limit) {
            fs::read(path)
        } else {
            Err(io::Error::other(format!(
                "the file is {} bytes long; the maximum is {limit}",
                metadata.len()
            )))
        }
    }) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(ReadError::Io { path: path.to_owned(), source }),
    };
    match decode(&bytes) {
        Ok((found, payload)) if found == format_version => Ok(Some(payload.to_vec())),
        Ok((found, _)) => Err(ReadError::Version { path: path.to_owned(), found, supported: format_version }),
        Err(detail) => Err(ReadError::Damaged { path: path.to_owned(), detail }),
    }
}

fn encode(format_version: u32, payload: &[u8]) -> Vec<u8> {
    let header = format!("{MAGIC} {format_version} {} {:08x}\n", payload.len(), crc32c::crc32c(payload));
    let mut bytes = header.into_bytes();
    bytes.extend_from_slice(payload);
    bytes
}

/// Returns the format version and the payload.
fn decode(bytes: &[u8]) -> Result<(u32, &[u8]), String> {
    let head = bytes.get(..HEADER_BYTES_MAX.min(bytes.len())).unwrap_or_default();
    let Some(end) = head.iter().position(|byte| *byte == b'\n') else {
        return Err(format!("the first {HEADER_BYTES_MAX} bytes contain no header line"));
    };
    let (header, payload) = bytes.split_at(end);
    let payload = payload.get(1..).unwrap_or_default();
    let header = std::str::from_utf8(header).map_err(|_| "the header is not valid UTF-8".to_owned())?;
    let fields: Vec<&str> = header.split(' ').collect();
    let [magic, version, length, checksum] = fields.as_slice() else {
        return Err(format!("the header {header:?} does not have 4 fields"));
    };
    if *magic != MAGIC {
        return Err(format!("the header starts with {magic:?}, not with {MAGIC:?}"));
    }
    let version = version.parse().map_err(|_| format!("{version:?} is not a valid format version"))?;
    let length: usize = length.parse().map_err(|_| format!("{length:?} is not a valid length"))?;
    if length != payload.len() {
        return Err(format!("the payload is {} bytes long; the header says {length}", payload.len()));
    }
    let actual = format!("{:08x}", crc32c::crc32c(payload));
    if actual != *checksum {
        return Err(format!("the checksum is {actual}; the header says {checksum:?}"));
    }
    Ok((version, payload))
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".tmp");
    path.with_file_name(name)
}

/// Returns the directory of `path`. For a bare file name, this is the current directory.
fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn file() -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("identity");
        (directory, path)
    }

    #[test]
    fn read_returns_the_last_written_payload() {
        let (_directory, path) = file();
        assert!(read(&path, 1).unwrap().is_none());
        write(&path, 1, b"first").unwrap();
        write(&path, 1, b"second, with\nlines\0").unwrap();
        assert_eq!(read(&path, 1).unwrap().unwrap(), b"second, with\nlines\0");
        write(&path, 1, b"").unwrap();
        assert_eq!(read(&path, 1).unwrap().unwrap(), b"");
    }

    #[test]
    fn every_truncation_and_every_flipped_bit_is_detected() {
        let (_directory, path) = file();
        let bytes = encode(3, b"epoch=7");
        for length in 0..bytes.len() {
            fs::write(&path, &bytes[..length]).unwrap();
            assert!(matches!(read(&path, 3), Err(ReadError::Damaged { .. })), "truncated to {length} bytes");
        }
        for position in 0..bytes.len() {
            for bit in 0..8 {
                let mut damaged = bytes.clone();
                damaged[position] ^= 1 << bit;
                fs::write(&path, &damaged).unwrap();
                assert!(read(&path, 3).is_err(), "bit {bit} of byte {position} flipped");
            }
        }
    }

    #[test]
    fn an_incomplete_temporary_file_is_ignored() {
        let (_directory, path) = file();
        write(&path, 1, b"old").unwrap();
        fs::write(temporary_path(&path), &encode(1, b"incomplete")[..10]).unwrap();
        assert_eq!(read(&path, 1).unwrap().unwrap(), b"old");
        write(&path, 1, b"new").unwrap();
        assert_eq!(read(&path, 1).unwrap().unwrap(), b"new");
        assert!(!temporary_path(&path).exists());
    }

    #[test]
    fn a_replaced_file_has_the_new_content_and_mode() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("security/ca.key");
        replace(&path, b"old", 0o644).unwrap();
        // A write that was interrupted.
        fs::write(temporary_path(&path), b"incomplete").unwrap();
        replace(&path, b"new", 0o600).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(directory.path().join("security")).unwrap().count(), 1);
    }

    #[test]
    fn other_format_versions_are_rejected() {
        let (_directory, path) = file();
        write(&path, 2, b"x").unwrap();
        let error = read(&path, 1).unwrap_err().to_string();
        assert!(error.ends_with("has format version 2; this program reads version 1"), "{error}");
    }

    #[test]
    fn a_failed_write_reports_the_path_and_keeps_the_old_file() {
        let (directory, path) = file();
        write(&path, 1, b"old").unwrap();
        fs::create_dir(temporary_path(&path)).unwrap();
        let error = write(&path, 1, b"new").unwrap_err().to_string();
        assert!(error.contains("identity.tmp: cannot create"), "{error}");
        assert_eq!(read(&path, 1).unwrap().unwrap(), b"old");
        let missing = directory.path().join("missing/identity");
        assert!(write(&missing, 1, b"new").unwrap_err().to_string().contains("missing/identity.tmp"));
    }
}
