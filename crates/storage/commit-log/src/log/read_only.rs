//! Opens a log for reads while its disk does not accept changes, for example because it is full.
//!
//! After a crash, recovery has to write indexes and a checkpoint. Here, these changes are kept in
//! memory, so that consumers can read the log. The log is fenced from the start. Open it with
//! [`Log::open`] when the disk accepts changes again.

use std::{io, path::Path, sync::Arc};

use common::Offset;

use super::{
    Log,
    open::LogRecovery,
    positions::Positions,
    state::{FENCED_NAME, mark_fenced},
};
use crate::{
    RecoveryReport,
    checkpoint::CheckpointFile,
    disk::Overlay,
    error::{DiskError, Fence, LogError},
    journal::JournalLink,
    open_files::OpenFiles,
    options::LogOptions,
};

impl Log {
    /// Opens the log in `dir` for reads. `reason` is the error that [`Log::open`] returned. It is
    /// recorded as the reason why the log is fenced.
    ///
    /// # Errors
    /// Returns an error if the log cannot be read, or recovery needs more than the available
    /// scratch memory.
    pub fn open_read_only(
        dir: &Path,
        files: &OpenFiles,
        options: LogOptions,
        journal: Option<JournalLink>,
        reason: DiskError,
    ) -> Result<(Self, RecoveryReport), LogError> {
        let recovery_point = CheckpointFile::read(files, dir)?.unwrap_or_default().recovery_point;
        let entries = files.disk().list(dir).map_err(DiskError::during("list", dir))?;
        let was_fenced = entries.iter().any(|entry| entry.name == FENCED_NAME);
        let overlay = Overlay::within(files.shared_disk(), files.scratch());
        let mut recovery = LogRecovery::new(dir, Arc::new(OpenFiles::closing(Arc::new(overlay))), journal)?;
        recovery.is_temporary = true;
        let (mut log, report) = recovery.recover_all(options)?;
        let start = log.log_start();
        let end = log.log_end();
        // The recovery synced only the copy in memory.
        let is_durable = !was_fenced
            && report.damage.is_empty()
            && log
                .sync_below(files, recovery_point)
                .inspect_err(|error| mark_fenced(files, dir, error))
                .is_ok();
        let durable = if is_durable { end } else { recovery_point.clamp(start, end) };
        log.positions = Positions::recovered(start, durable, end);
        log.context.fence.get_or_init(|| Fence(reason));
        Ok((log, report))
    }

    /// Syncs the segments after `recovery_point` on the real disk.
    fn sync_below(&self, files: &OpenFiles, recovery_point: Offset) -> Result<(), DiskError> {
        for segment in self.segments.iter().filter(|it| it.end > recovery_point) {
            let path = segment.log_path();
            match files.disk().open_to_read(&path).and_then(|file| file.sync()) {
                // Only the journal has this segment.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                synced => synced.map_err(DiskError::during("sync", &path))?,
            }
        }
        files.disk().sync_dir(&self.dir).map_err(DiskError::during("sync", &self.dir))
    }
}
