//! Copies replicas to other data directories (AlterReplicaLogDirs, KIP-113), one at a time. The
//! replicas stay in use. The directory reconciler then switches to the copies.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use runtime::{StopSignal, TaskKind, Tasks, blocking};
use settings::broker_config::REPLICA_ALTER_LOG_DIRS_IO_MAX_BYTES_PER_SECOND;
use tokio::time::Instant;

use super::{
    log_copy::{FileCopy, LogCopy},
    log_dirs::LogDirs,
    names::{RenameReason, renamed_dir_name},
};
use crate::{
    Partitions,
    disk_space::DiskSpace,
    partition::{name::ReplicaId, throttle::Quota},
};

/// The number of passes over the files. Each one copies what changed during the previous one, so
/// that little is left when the log is closed.
const PASSES: usize = 3;

/// The task that copies replicas.
#[derive(Debug)]
pub struct ReplicaMover {
    partitions: Partitions,
    log_dirs: LogDirs,
    quota: Quota,
}

impl ReplicaMover {
    pub fn start(tasks: &Tasks, partitions: &Partitions) {
        let log_dirs = partitions.log_dirs().clone();
        let quota =
            Quota::new(partitions.services().config(), REPLICA_ALTER_LOG_DIRS_IO_MAX_BYTES_PER_SECOND);
        let mover = Self { partitions: partitions.clone(), log_dirs, quota };
        tasks.spawn(TaskKind::Background, "replica-mover", move |stop| async move {
            // `None` means that the process is shutting down. The next startup removes the copy.
            let _ = mover.run(&stop).await;
        });
    }

    async fn run(&self, stop: &StopSignal) -> Option<()> {
        loop {
            let (replica, target) = stop.or(self.log_dirs.next_move()).await?;
            if let Err(error) = stop.or(self.move_replica(replica, &target)).await? {
                tracing::error!(
                    event = "replica.not_moved", topic_id = %replica.0, partition = %replica.1,
                    to = %target.display(), "cannot copy the replica: {error}",
                );
                self.log_dirs.cancel_move(replica);
            }
        }
    }

    /// Copies a replica, unless the move is canceled.
    async fn move_replica(&self, replica: ReplicaId, target: &Path) -> io::Result<()> {
        let partition = self.partitions.get_by_id(replica.0, replica.1);
        let log = partition.and_then(|partition| partition.log_dir().zip(partition.log_stats()));
        let (from, stats) = log.ok_or_else(|| io::Error::other("its log is not open"))?;
        check_space(DiskSpace::query(target).await?.free_bytes, stats.size_bytes)?;
        let name = from.file_name().unwrap_or_default().to_string_lossy();
        let to = target.join(renamed_dir_name(&name, RenameReason::Copying));
        let copied = self.copy(replica, target, from.clone(), to.clone()).await;
        let unused = match copied {
            Ok(Some(copy)) => self.log_dirs.finish_copy(replica, copy).map(|_| Ok(())),
            Ok(None) => Some(Ok(())),
            Err(error) => Some(Err(error)),
        };
        let Some(result) = unused else { return Ok(()) };
        let _ = blocking::run(move || fs::remove_dir_all(to)).await;
        result
    }

    /// Copies the log in `from` while it is in use. Returns `None` if the move was canceled.
    async fn copy(
        &self,
        replica: ReplicaId,
        target: &Path,
        from: PathBuf,
        to: PathBuf,
    ) -> io::Result<Option<LogCopy>> {
        let mut copy = blocking::run(move || LogCopy::begin(from, to)).await?;
        for _ in 0..PASSES {
            let (current, outdated) = blocking::run(move || {
                let outdated = copy.outdated();
                (copy, outdated)
            })
            .await;
            copy = current;
            for file in outdated? {
                match self.copy_file(replica, target, file).await? {
                    Some(file) => copy.add(file),
                    None => return Ok(None),
                }
            }
        }
        Ok(Some(copy))
    }

    /// Copies a file within the bandwidth limit. Returns `None` if the move was canceled.
    async fn copy_file(
        &self,
        replica: ReplicaId,
        target: &Path,
        mut file: FileCopy,
    ) -> io::Result<Option<FileCopy>> {
        loop {
            while let Err(again) = self.quota.allowance(Instant::now()) {
                tokio::time::sleep_until(again).await;
            }
            let (current, copied) = blocking::run(move || {
                let copied = file.copy_piece();
                (file, copied)
            })
            .await;
            file = current;
            let bytes = copied?;
            self.quota.spend(bytes, Instant::now());
            if !self.log_dirs.record_copied(replica, target, bytes) {
                return Ok(None);
            }
            if bytes == 0 {
                return Ok(Some(file));
            }
        }
    }
}

/// Refuses a copy that would fill the disk, because the other logs on it would stop accepting
/// records. A tenth of the free space is reserved for them.
fn check_space(free_bytes: u64, replica_bytes: u64) -> io::Result<()> {
    if replica_bytes <= free_bytes / 10 * 9 {
        return Ok(());
    }
    let text = format!(
        "the replica takes {replica_bytes} bytes, which is more than 90% of the {free_bytes} bytes free \
         in the target directory"
    );
    Err(io::Error::other(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_does_not_fill_the_disk() {
        assert!(check_space(100, 90).is_ok() && check_space(0, 0).is_ok());
        let error = check_space(100, 91).unwrap_err().to_string();
        assert_eq!(
            error,
            "the replica takes 91 bytes, which is more than 90% of the 100 bytes free in the target \
             directory"
        );
    }
}
