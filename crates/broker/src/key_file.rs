//! The file that stores this broker's private key; see [`common::broker_key`].

use std::path::Path;

use common::BrokerKey;
use runtime::atomic_file;
use uuid::Uuid;

/// The name of the file in the data directory. Only the user that runs the broker can read it.
pub const KEY_FILE: &str = "broker.key";

const FORMAT_VERSION: u32 = 1;

/// Reads the key of the broker that owns this data directory, or creates it.
///
/// A full or damaged disk does not stop the broker. In that case, the broker uses a temporary key
/// for the lifetime of the process. The controllers accept this key if the broker responds at its
/// known address.
pub fn load(data_dir: &Path) -> BrokerKey {
    let path = data_dir.join(KEY_FILE);
    match atomic_file::read(&path, FORMAT_VERSION) {
        Ok(None) => {}
        Ok(Some(text)) => match String::from_utf8_lossy(&text).trim().parse() {
            Ok(key) => return key,
            Err(error) => tracing::error!(
                event = "broker_key.invalid", path = %path.display(), %error,
                "the file has no valid key; using a new one",
            ),
        },
        Err(error) => {
            tracing::error!(
                event = "broker_key.unreadable", %error,
                "cannot read the broker's key; using a new one",
            );
        }
    }
    let key = BrokerKey::new(random());
    if let Err(error) = atomic_file::write_private(&path, FORMAT_VERSION, key.to_hex().as_bytes()) {
        tracing::error!(
            event = "broker_key.not_stored", %error,
            "cannot store the broker's key; the next start will use another one"
        );
    }
    key
}

fn random() -> [u8; 32] {
    let mut bytes = [0; 32];
    for half in bytes.as_chunks_mut().0 {
        *half = Uuid::new_v4().into_bytes();
    }
    bytes
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _};

    use super::*;

    #[test]
    fn key_survives_a_restart_and_is_private() {
        let dir = tempfile::tempdir().unwrap();
        let first = load(dir.path());
        assert_eq!(load(dir.path()).public_key(), first.public_key());
        let file = dir.path().join(KEY_FILE);
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        assert_ne!(load(tempfile::tempdir().unwrap().path()).public_key(), first.public_key());
    }

    #[test]
    fn a_damaged_file_or_disk_does_not_stop_the_broker() {
        let dir = tempfile::tempdir().unwrap();
        let first = load(dir.path());
        fs::write(dir.path().join(KEY_FILE), "damaged").unwrap();
        let second = load(dir.path());
        assert_ne!(second.public_key(), first.public_key());
        assert_eq!(load(dir.path()).public_key(), second.public_key());
        load(&dir.path().join("missing"));
    }
}
