//! Stores the high watermarks on disk. A restarted broker then knows what was committed without
//! contacting another broker. A leader without followers can serve consumers, and a follower knows
//! which records it must not truncate.
//!
//! One small file covers all partitions. It is replaced periodically and at shutdown, like
//! `replication-offset-checkpoint` in Kafka. The file may be outdated or missing: a high watermark
//! that is too low advances again when the followers fetch. A stored value never exceeds the
//! committed offset.
//!
//! The file is in the first data directory. If that directory has failed, another one is used.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use common::{Offset, PartitionId, TopicId};
use runtime::atomic_file;

use crate::{
    directories::LogDirs,
    partition::{Partition, Partitions},
};

/// The name of the file in the data directory.
const FILE_NAME: &str = "high-watermarks";

const FORMAT_VERSION: u32 = 1;

pub(crate) type HighWatermarkMap = BTreeMap<(TopicId, PartitionId), Offset>;

/// The file and its content.
#[derive(Debug, Clone)]
pub(in crate::partition) struct HighWatermarks {
    log_dirs: LogDirs,
    /// The first data directory.
    first: PathBuf,
    /// The directory that holds the most recent file.
    dir: Option<PathBuf>,
    written: HighWatermarkMap,
}

impl HighWatermarks {
    /// Reads the file written by the previous process. An unreadable file is treated as empty.
    /// `first` is the first data directory.
    pub(in crate::partition) fn read(first: &Path, log_dirs: &LogDirs) -> Self {
        // If the first directory failed, it is listed after the directories that were in use until
        // the last shutdown.
        let dir = log_dirs.available().into_iter().next();
        let written = dir.as_deref().map_or_else(HighWatermarkMap::new, read_high_watermarks);
        Self { log_dirs: log_dirs.clone(), first: first.to_owned(), dir, written }
    }

    /// Returns the stored high watermark of a partition, or 0.
    pub(in crate::partition) fn get(&self, topic: TopicId, partition: PartitionId) -> Offset {
        self.written.get(&(topic, partition)).copied().unwrap_or_default()
    }

    /// Returns the current high watermarks. For logs that are not open yet, these are the stored
    /// ones.
    pub(in crate::partition) fn current(&self, partitions: &Partitions) -> HighWatermarkMap {
        let partitions = partitions.all();
        // A broker that waits for its quorum has logs, but no partitions yet.
        if partitions.is_empty() {
            return self.written.clone();
        }
        let high_watermark = |partition: Arc<Partition>| {
            let name = partition.name();
            let key = (name.topic_id, name.partition);
            let high_watermark = partition.high_watermark().or_else(|| self.written.get(&key).copied())?;
            Some((key, high_watermark))
        };
        partitions.into_iter().filter_map(high_watermark).collect()
    }

    /// Writes the high watermarks if they changed. Blocks.
    pub(in crate::partition) fn write(&mut self, high_watermarks: HighWatermarkMap) {
        let available = self.log_dirs.available();
        let Some(dir) = available.iter().min_by_key(|dir| **dir != self.first) else { return };
        if high_watermarks == self.written && self.dir.as_ref() == Some(dir) {
            return;
        }
        match atomic_file::write(&dir.join(FILE_NAME), FORMAT_VERSION, render(&high_watermarks).as_bytes()) {
            Ok(()) => {
                self.written = high_watermarks;
                self.dir = Some(dir.clone());
            }
            Err(error) => tracing::warn!(
                event = "partition.no_high_watermarks",
                "cannot store the high watermarks: {error}"
            ),
        }
    }
}

/// Reads the file in a data directory. An unreadable file counts as empty.
pub(crate) fn read_high_watermarks(dir: &Path) -> HighWatermarkMap {
    match atomic_file::read(&dir.join(FILE_NAME), FORMAT_VERSION) {
        Ok(payload) => {
            payload.map_or_else(HighWatermarkMap::new, |payload| parse(&String::from_utf8_lossy(&payload)))
        }
        Err(error) => {
            tracing::warn!(
                event = "partition.no_high_watermarks",
                "cannot read the stored high watermarks: {error}"
            );
            HighWatermarkMap::new()
        }
    }
}

/// One line for each partition: topic id, partition and offset.
fn render(high_watermarks: &HighWatermarkMap) -> String {
    high_watermarks
        .iter()
        .map(|((topic, partition), offset)| format!("{topic} {partition} {offset}\n"))
        .collect()
}

fn parse(text: &str) -> HighWatermarkMap {
    let line = |line: &str| {
        let mut fields = line.split(' ');
        let topic = fields.next()?.parse().ok()?;
        let partition = fields.next()?.parse().ok()?;
        let offset = fields.next()?.parse().ok().filter(|offset| *offset >= 0)?;
        Some(((topic, partition), Offset(offset)))
    };
    text.lines().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::directories::LogDir;

    /// Sets the data directories. Those with `false` have failed.
    fn set(log_dirs: &LogDirs, dirs: &[(&Path, bool)]) {
        let dir = |(path, works): &(&Path, bool)| LogDir {
            path: path.to_path_buf(),
            error: (!works).then(|| "broken".to_owned()),
        };
        log_dirs.set(dirs.iter().map(dir).collect());
    }

    #[test]
    fn another_directory_has_the_file_while_the_first_one_has_failed() {
        let root = tempfile::tempdir().unwrap();
        let [a, b] = ["a", "b"].map(|name| root.path().join(name));
        [&a, &b].into_iter().for_each(|dir| std::fs::create_dir(dir).unwrap());
        let partition = (TopicId(Uuid::from_u128(5)), PartitionId(1));
        let log_dirs = LogDirs::default();
        set(&log_dirs, &[(&a, true), (&b, true)]);
        let mut stored = HighWatermarks::read(&a, &log_dirs);
        stored.write([(partition, Offset(7))].into());
        assert!(!b.join(FILE_NAME).exists());
        set(&log_dirs, &[(&a, false), (&b, true)]);
        stored.write([(partition, Offset(7))].into());
        assert!(b.join(FILE_NAME).exists());
        stored.write([(partition, Offset(8))].into());

        // The next start orders the directories by their state.
        set(&log_dirs, &[(&b, true), (&a, true)]);
        let mut found = HighWatermarks::read(&a, &log_dirs);
        assert_eq!(found.get(partition.0, partition.1), Offset(8));
        found.write([(partition, Offset(8))].into());
        set(&log_dirs, &[(&a, true), (&b, true)]);
        assert_eq!(HighWatermarks::read(&a, &log_dirs).get(partition.0, partition.1), Offset(8));
    }

    #[test]
    fn stored_high_watermarks_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let topic = TopicId(Uuid::from_u128(5));
        let log_dirs = LogDirs::default();
        set(&log_dirs, &[(dir.path(), true)]);
        let read = || HighWatermarks::read(dir.path(), &log_dirs);
        let mut stored = read();
        assert_eq!(stored.get(topic, PartitionId(1)), Offset(0));
        stored.write([((topic, PartitionId(1)), Offset(7)), ((topic, PartitionId(2)), Offset(9))].into());
        let found = read();
        assert_eq!(
            (found.get(topic, PartitionId(1)), found.get(topic, PartitionId(2))),
            (Offset(7), Offset(9))
        );
        std::fs::write(dir.path().join(FILE_NAME), "rot").unwrap();
        assert_eq!(read().get(topic, PartitionId(1)), Offset(0));
    }
}
