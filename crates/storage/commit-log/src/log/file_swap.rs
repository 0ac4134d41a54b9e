//! Replaces segments atomically.
//!
//! The new files are first written and synced under temporary names. Then a checkpoint lists
//! them, and the replacement takes effect. The remaining steps remove and rename files. They are
//! idempotent, so the next open finishes them after a crash. Another checkpoint ends the swap,
//! before the temporary names are used again.

use std::{io, path::Path};

use common::Offset;
use record_batch::binary::Reader;

use crate::{error::DiskError, open_files::OpenFiles, segment::file_name};

/// A replacement of segment files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FileSwap {
    /// Base offsets of the old segments.
    pub(crate) old: Vec<Offset>,
    /// Base offsets of the new segments. They can overlap with the old ones.
    pub(crate) new: Vec<Offset>,
    /// Whether replaced `.log` files are kept as `.damaged` for analysis.
    pub(crate) keep_damaged: bool,
}

impl FileSwap {
    /// Removes and renames the files durably.
    pub(crate) fn finish(&self, files: &OpenFiles, dir: &Path) -> Result<(), DiskError> {
        let path = |base: &Offset, suffix| dir.join(file_name(*base, suffix));
        let remove = |path: &Path| files.remove(path).map_err(DiskError::during("remove", path));
        let rename = |from: &Path, to: &Path| match files.rename(from, to) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            result => result.map(|()| true).map_err(DiskError::during("rename", from)),
        };
        for base in self.old.iter().filter(|base| !self.new.contains(base)) {
            remove(&path(base, "frames"))?;
            remove(&path(base, "log"))?;
        }
        for base in &self.new {
            rename(&path(base, "frames.new"), &path(base, "frames"))?;
            let new = path(base, "log.new");
            let log = path(base, "log");
            if self.keep_damaged && files.disk().open(&new).is_ok() {
                rename(&log, &path(base, "damaged"))?;
            }
            rename(&new, &log)?;
        }
        files.disk().sync_dir(dir).map_err(DiskError::during("sync", dir))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut body = vec![u8::from(self.keep_damaged)];
        for bases in [&self.old, &self.new] {
            body.extend_from_slice(&u32::try_from(bases.len()).unwrap_or(u32::MAX).to_be_bytes());
            bases.iter().for_each(|base| body.extend_from_slice(&base.0.to_be_bytes()));
        }
        body
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let keep_damaged = match reader.take()? {
            [0] => false,
            [1] => true,
            _ => return None,
        };
        let mut bases = || {
            let count = reader.u32()?;
            (0..count).map(|_| reader.i64().map(Offset)).collect::<Option<Vec<_>>>()
        };
        let old = bases()?;
        let new = bases()?;
        reader.is_empty().then_some(Self { old, new, keep_damaged })
    }
}
