//! Replaces segments atomically.
//!
//! The new files are first written and synced under temporary names. Then the file `swap` is
//! written, which lists the old and the new segments. The replacement takes effect as soon as this
//! file is durable. The remaining steps remove and rename files. They are idempotent, so the next
//! open finishes them after a crash.

use std::{io, path::Path};

use common::Offset;
use record_batch::binary::Reader;

use crate::{
    checkpoint::{read_small, seal, unseal},
    error::{DiskError, LogError},
    open_files::OpenFiles,
    segment::file_name,
};

pub(crate) const SWAP_NAME: &str = "swap";

const MAGIC: &[u8; 8] = b"dmqswp\0\x01";

/// The content of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SwapFile {
    /// Base offsets of the old segments.
    pub(crate) old: Vec<Offset>,
    /// Base offsets of the new segments. They can overlap with the old ones.
    pub(crate) new: Vec<Offset>,
    /// Whether replaced `.log` files are kept as `.damaged` for analysis.
    pub(crate) keep_damaged: bool,
}

impl SwapFile {
    /// Replaces the segments. After an error, the next open finishes the replacement.
    pub(crate) fn run(&self, files: &OpenFiles, dir: &Path) -> Result<(), DiskError> {
        let path = dir.join(SWAP_NAME);
        files.replace(&path, &self.encode()).map_err(DiskError::during("replace", &path))?;
        self.finish(files, dir)
    }

    /// Finishes a replacement that a crash interrupted. The file must exist.
    pub(crate) fn recover(files: &OpenFiles, dir: &Path) -> Result<(), LogError> {
        let path = dir.join(SWAP_NAME);
        let bytes = read_small(files, &path, *MAGIC)?;
        let swap = bytes.and_then(|bytes| Self::decode(&bytes)).ok_or_else(|| LogError::Format {
            path,
            reason: "the file is damaged, so it is unknown which segments are valid".to_owned(),
        })?;
        Ok(swap.finish(files, dir)?)
    }

    fn finish(&self, files: &OpenFiles, dir: &Path) -> Result<(), DiskError> {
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
            let (new, log) = (path(base, "log.new"), path(base, "log"));
            if self.keep_damaged && files.disk().open(&new).is_ok() {
                rename(&log, &path(base, "damaged"))?;
            }
            rename(&new, &log)?;
        }
        let sync = || files.disk().sync_dir(dir).map_err(DiskError::during("sync", dir));
        sync()?;
        remove(&dir.join(SWAP_NAME))?;
        // Sync again before a segment with the same name can be created. Otherwise, the old `swap`
        // file could reappear after a crash.
        sync()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut body = vec![u8::from(self.keep_damaged)];
        for bases in [&self.old, &self.new] {
            body.extend_from_slice(&u32::try_from(bases.len()).unwrap_or(u32::MAX).to_be_bytes());
            bases.iter().for_each(|base| body.extend_from_slice(&base.0.to_be_bytes()));
        }
        seal(*MAGIC, &body)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(unseal(*MAGIC, bytes)?);
        let keep_damaged = match reader.take()? {
            [0] => false,
            [1] => true,
            _ => return None,
        };
        let mut bases = || {
            let count = reader.u32()?;
            (0..count).map(|_| reader.i64().map(Offset)).collect::<Option<Vec<_>>>()
        };
        let (old, new) = (bases()?, bases()?);
        reader.is_empty().then_some(Self { old, new, keep_damaged })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_bit_is_detected() {
        let swap = SwapFile { old: vec![Offset(0), Offset(7)], new: vec![Offset(0)], keep_damaged: false };
        let bytes = swap.encode();
        assert_eq!(SwapFile::decode(&bytes), Some(swap));
        for bit in 0..bytes.len() * 8 {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(SwapFile::decode(&bytes), None, "bit {bit}");
        }
    }
}
