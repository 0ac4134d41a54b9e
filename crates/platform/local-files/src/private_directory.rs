//! Directories that other users of the machine cannot read.

use std::{fs::DirBuilder, io, os::unix::fs::DirBuilderExt as _, path::Path};

/// Creates a directory and its missing parents with the mode 0700. Existing directories keep their
/// mode.
///
/// # Errors
/// Returns the underlying I/O error.
pub fn create(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _};

    use super::*;

    #[test]
    fn only_new_directories_become_private() {
        let directory = tempfile::tempdir().unwrap();
        let existing = directory.path().join("existing");
        fs::create_dir(&existing).unwrap();
        fs::set_permissions(&existing, fs::Permissions::from_mode(0o755)).unwrap();
        for _ in 0..2 {
            create(&existing.join("data/broker-101")).unwrap();
        }
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let modes = ["", "data", "data/broker-101"].map(|name| mode(&existing.join(name)));
        assert_eq!(modes, [0o755, 0o700, 0o700]);
    }
}
