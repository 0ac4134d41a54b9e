//! Ranges of segments that are durable only in the journal, and that the disk should write soon.
//!
//! A checkpoint would otherwise write many MiB of each busy log at once, and the syncs of the
//! journal would wait behind them. This is only a hint: the checkpoint's sync still writes the
//! rest, and still reports all errors.

use std::{
    collections::VecDeque,
    fs::File,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
};

use crate::disk::DiskFile;

/// The size and alignment of a range. Appends never change the pages of a complete one.
const STEP_BYTES: u32 = 256 << 10;

/// Further ranges are left to the checkpoint.
const STEPS_MAX: usize = 256;

/// A file and the position of a range.
type WriteBackStep = (Weak<dyn DiskFile>, u32);

/// A bounded queue of ranges that the disk should write.
#[derive(Debug, Default)]
pub struct WriteBackQueue(Mutex<VecDeque<WriteBackStep>>);

impl WriteBackQueue {
    /// Adds the ranges that the `appended` bytes have completed.
    pub(crate) fn add(&self, file: &Arc<dyn DiskFile>, appended: Range<u32>) {
        for step in appended.start / STEP_BYTES..appended.end / STEP_BYTES {
            let mut queue = self.lock();
            if queue.len() < STEPS_MAX && file.as_file().is_some() {
                queue.push_back((Arc::downgrade(file), step * STEP_BYTES));
            }
        }
    }

    /// Returns the number of ranges that wait.
    pub fn count(&self) -> usize {
        self.lock().len()
    }

    /// Starts to write the oldest range. Blocks while the disk's queue is full.
    pub fn write_step(&self) {
        let Some((file, position)) = self.lock().pop_front() else { return };
        if let Some(file) = file.upgrade().as_ref().and_then(|file| file.as_file()) {
            start_write(file, position);
        }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<WriteBackStep>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "`nix` has no function for this call")]
fn start_write(file: &File, position: u32) {
    use std::os::fd::AsRawFd as _;

    use nix::libc;

    // The flags that wait would consume a write error, which the next sync must report.
    let flags = libc::SYNC_FILE_RANGE_WRITE;
    // SAFETY: The descriptor is open, and the call takes only numbers.
    let _ = unsafe { libc::sync_file_range(file.as_raw_fd(), position.into(), STEP_BYTES.into(), flags) };
}

/// Other systems have no such hint.
#[cfg(not(target_os = "linux"))]
fn start_write(_file: &File, _position: u32) {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Disk as _, RealDisk};

    #[test]
    fn each_complete_range_is_queued_once_up_to_a_limit() {
        let dir = tempfile::tempdir().unwrap();
        let queue = WriteBackQueue::default();
        let file = RealDisk.create(&dir.path().join("0.log")).unwrap();
        (0..600).for_each(|batch| queue.add(&file, batch * 1_000..(batch + 1) * 1_000));
        assert_eq!(queue.lock().iter().map(|(_, position)| *position).collect::<Vec<_>>(), [0, STEP_BYTES]);
        queue.add(&file, 600_000..u32::MAX);
        queue.write_step();
        assert_eq!(queue.count(), STEPS_MAX - 1);
    }
}
