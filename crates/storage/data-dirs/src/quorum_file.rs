//! The file that binds a data directory to one metadata quorum.
//!
//! The cluster id is only a name. Metadata nodes that start with empty databases have the same
//! name, but know nothing about the logs on this disk.

use std::path::{Path, PathBuf};

use common::QuorumId;

use crate::{
    DataDirError,
    files::{self, QUORUM, Stored, is_written},
    verdict::quorum_conflict,
};

/// Returns the quorum to which these directories belong, or `None` if they are new.
pub fn load(data_dirs: &[PathBuf]) -> Result<Option<QuorumId>, DataDirError> {
    let stored: Vec<_> = data_dirs.iter().map(|dir| read(dir)).collect::<Result<_, _>>()?;
    let all = || data_dirs.iter().map(PathBuf::as_path).zip(&stored);
    match all().find_map(|(dir, own)| Some(DataDirError::refused(dir, quorum_conflict(own, all())?))) {
        Some(refusal) => Err(refusal),
        None => Ok(stored.iter().find_map(Stored::intact).copied()),
    }
}

/// Writes the id to the directories that lack it. Returns whether at least one has it.
pub fn store(data_dirs: &[PathBuf], id: QuorumId) -> bool {
    let has_id = |dir: &Path| read(dir).is_ok_and(|stored| stored.intact() == Some(&id));
    let write = |dir: &Path| is_written(files::write(dir, QUORUM, &id.to_string()));
    data_dirs.iter().filter(|dir| has_id(dir) || write(dir)).count() > 0
}

pub(crate) fn read(data_dir: &Path) -> Result<Stored<QuorumId>, DataDirError> {
    files::read(data_dir, QUORUM, |text| text.parse().ok())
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
        assert_eq!(load(&dirs).unwrap(), None);
        assert!(store(&dirs, own));
        std::fs::write(dirs[0].join(QUORUM), "damaged").unwrap();
        assert_eq!(load(&dirs).unwrap(), Some(own));
        assert!(load(&dirs[..1]).unwrap_err().to_string().contains("then delete this file"));
        assert!(store(&dirs[..1], other));
        assert!(load(&dirs).unwrap_err().to_string().contains("different quorums"));
    }
}
