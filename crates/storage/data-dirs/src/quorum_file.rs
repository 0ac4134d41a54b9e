//! The file that binds a data directory to one metadata quorum.
//!
//! The cluster id is only a name. Metadata nodes that start with empty databases have the same
//! name, but know nothing about the logs on this disk.

use std::path::{Path, PathBuf};

use common::QuorumId;
use runtime::atomic_file;

const FILE_NAME: &str = "quorum-id";
const FORMAT_VERSION: u32 = 1;

/// The quorum of some data directories cannot be determined.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QuorumFileError {
    /// A file cannot be read, and no other directory has one.
    #[error("{0}; check that the metadata nodes use this cluster's databases, then delete this file")]
    Unreadable(String),
    /// Two directories have different ids.
    #[error(
        "the data directories {} and {} belong to different quorums; use only the directories of one cluster",
        .0.display(), .1.display()
    )]
    Mixed(PathBuf, PathBuf),
}

/// Returns the quorum to which these directories belong, or `None` if they are new. Blocks.
pub fn load(data_dirs: &[PathBuf]) -> Result<Option<QuorumId>, QuorumFileError> {
    let mut found = None;
    let mut otherwise = Ok(None);
    for dir in data_dirs {
        match read(dir) {
            Ok(Some(id)) => {
                let (first_id, first_dir) = *found.get_or_insert((id, dir));
                if first_id != id {
                    return Err(QuorumFileError::Mixed(first_dir.clone(), dir.clone()));
                }
            }
            Ok(None) => {}
            Err(reason) => otherwise = Err(QuorumFileError::Unreadable(reason)),
        }
    }
    found.map_or(otherwise, |(id, _)| Ok(Some(id)))
}

/// Writes the id to the directories that lack it. Returns whether at least one has it. A full disk
/// does not stop the broker. Blocks.
pub fn store(data_dirs: &[PathBuf], id: QuorumId) -> bool {
    let write = |dir: &PathBuf| {
        atomic_file::write(&dir.join(FILE_NAME), FORMAT_VERSION, id.to_string().as_bytes())
            .inspect_err(|error| tracing::warn!(event = "data_dir.no_quorum_id", "{error}"))
    };
    data_dirs.iter().filter(|dir| read(dir) == Ok(Some(id)) || write(dir).is_ok()).count() > 0
}

fn read(data_dir: &Path) -> Result<Option<QuorumId>, String> {
    let path = data_dir.join(FILE_NAME);
    let text = atomic_file::read(&path, FORMAT_VERSION).map_err(|error| error.to_string())?;
    let id = text.map(|text| String::from_utf8_lossy(&text).parse()).transpose();
    id.map_err(|_| format!("{} has no valid quorum id", path.display()))
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn all_directories_belong_to_one_known_quorum() {
        let temporary = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let dirs = temporary.each_ref().map(|dir| dir.path().to_owned());
        let [own, other] = [1, 2].map(|id| QuorumId(Uuid::from_u128(id)));
        assert_eq!(load(&dirs), Ok(None));
        assert!(store(&dirs, own));
        std::fs::write(dirs[0].join(FILE_NAME), "damaged").unwrap();
        assert_eq!(load(&dirs), Ok(Some(own)));
        assert!(matches!(load(&dirs[..1]), Err(QuorumFileError::Unreadable(_))));
        assert!(store(&dirs[..1], other));
        assert!(matches!(load(&dirs), Err(QuorumFileError::Mixed(..))));
    }
}
