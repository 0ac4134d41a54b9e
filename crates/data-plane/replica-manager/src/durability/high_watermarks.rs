//! Stores the high watermarks on disk. A restarted broker then knows what was committed without
//! contacting another broker. A leader without followers can serve consumers, and a follower knows
//! which records it must not truncate.
//!
//! One file covers all partitions. It is replaced periodically and at shutdown, like
//! `replication-offset-checkpoint` in Kafka. The file may be outdated or missing: a high watermark
//! that is too low advances again when the followers fetch. A stored value never exceeds the
//! committed offset.
//!
//! If that file is large, a second one has the values that changed since. The cost of a write then
//! follows the number of partitions in use. It is valid only with the generation of the first one.
//!
//! The files are in the first data directory. If that directory has failed, another one is used.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use common::{CollectTree, LeaderEpoch, Offset, PartitionId, TopicId};
use replica::StoredWatermark;
use runtime::atomic_file;
use uuid::Uuid;

use crate::{directories::LogDirs, partition::name::ReplicaId};

/// The name of the file in the data directory.
const FILE_NAME: &str = "high-watermarks";

/// The name of the file with later changes. A removed replica has the value 0 there.
const CHANGES_FILE_NAME: &str = "high-watermarks-changes";

/// A file with up to this many values is cheap to write.
const FEW_VALUES: usize = 1_000;

/// Begins the line with the generation, which a small file omits.
const GENERATION_PREFIX: &str = "generation ";

const FORMAT_VERSION: u32 = 1;

pub(crate) type HighWatermarkMap = BTreeMap<(TopicId, PartitionId), StoredWatermark>;

/// The file and its content.
#[derive(Debug, Clone)]
pub(crate) struct HighWatermarks {
    log_dirs: LogDirs,
    /// The first data directory.
    first: PathBuf,
    /// The directory in which this process has written all values, and their generation.
    base: Option<(PathBuf, Uuid)>,
    values: HighWatermarkMap,
    /// The replicas whose value has changed since all values were written.
    changed: BTreeSet<ReplicaId>,
    /// Whether `values` has changed since the last write.
    is_dirty: bool,
    /// The directory that holds the most recent file.
    dir: Option<PathBuf>,
}

impl HighWatermarks {
    /// Reads the file written by the previous process. An unreadable file is treated as empty.
    /// `first` is the first data directory.
    pub(crate) fn read(first: &Path, log_dirs: &LogDirs) -> Self {
        // If the first directory failed, it is listed after the directories that were in use until
        // the last shutdown.
        let dir = log_dirs.available().into_iter().next();
        let values = dir.as_deref().map_or_else(HighWatermarkMap::new, read_high_watermarks);
        Self {
            log_dirs: log_dirs.clone(),
            first: first.to_owned(),
            base: None,
            values,
            changed: BTreeSet::new(),
            is_dirty: false,
            dir,
        }
    }

    /// Returns the stored high watermark of a partition, or 0.
    pub(crate) fn get(&self, topic: TopicId, partition: PartitionId) -> StoredWatermark {
        self.values.get(&(topic, partition)).copied().unwrap_or_default()
    }

    /// Returns the replicas that have a value.
    pub(crate) fn ids(&self) -> impl Iterator<Item = ReplicaId> {
        self.values.keys().copied()
    }

    /// Sets a value for the next write. 0 removes it.
    pub(crate) fn set(&mut self, id: ReplicaId, value: StoredWatermark) {
        let before =
            if value.offset == Offset(0) { self.values.remove(&id) } else { self.values.insert(id, value) };
        if before.unwrap_or_default() != value {
            self.changed.insert(id);
            self.is_dirty = true;
        }
    }

    /// Whether the next write is small.
    pub(crate) fn has_few_changes(&self) -> bool {
        self.changed.len() <= FEW_VALUES
    }

    /// Writes the values of the open logs at the shutdown, after another instance has written the
    /// files. Blocks.
    pub(crate) fn write_last(self, open: Vec<(ReplicaId, StoredWatermark)>) {
        let mut last = Self { is_dirty: !open.is_empty(), ..self };
        if let Some(dir) = last.target().filter(|dir| dir.join(FILE_NAME).exists()) {
            last.values = read_high_watermarks(&dir);
        }
        for (id, offset) in open {
            last.set(id, offset);
        }
        last.write();
    }

    fn target(&self) -> Option<PathBuf> {
        self.log_dirs.available().into_iter().min_by_key(|dir| *dir != self.first)
    }

    /// Writes the high watermarks if they changed. Blocks.
    pub(crate) fn write(&mut self) {
        let Some(dir) = self.target().filter(|dir| self.is_dirty || self.dir.as_ref() != Some(dir)) else {
            return;
        };
        let write = |name, text: String| atomic_file::write(&dir.join(name), FORMAT_VERSION, text.as_bytes());
        let generation =
            self.base.as_ref().filter(|(base, _)| *base == dir).map(|(_, generation)| *generation);
        let written = if generation.is_some() && self.changed.len() <= self.values.len() / 8 {
            write(
                CHANGES_FILE_NAME,
                render(generation, self.changed.iter().map(|id| (*id, self.get(id.0, id.1)))),
            )
        } else {
            // After an error, it is unknown which generation is on disk.
            self.base = None;
            self.changed.clear();
            let generation = (self.values.len() > FEW_VALUES).then(Uuid::new_v4);
            write(FILE_NAME, render(generation, self.values.iter().map(|(id, offset)| (*id, *offset))))
                .map(|()| self.base = generation.map(|generation| (dir.clone(), generation)))
        };
        match written {
            Ok(()) => (self.is_dirty, self.dir) = (false, Some(dir)),
            Err(error) => tracing::warn!(
                event = "partition.no_high_watermarks",
                "cannot store the high watermarks: {error}"
            ),
        }
    }
}

/// Reads the files in a data directory. If one is unreadable, the result is empty.
pub(crate) fn read_high_watermarks(dir: &Path) -> HighWatermarkMap {
    let read = |name| {
        let payload = atomic_file::read(&dir.join(name), FORMAT_VERSION);
        payload.map(|payload| String::from_utf8_lossy(&payload.unwrap_or_default()).into_owned())
    };
    let values = read(FILE_NAME).and_then(|all| {
        let mut values = parse(&all);
        if all.starts_with(GENERATION_PREFIX) {
            let changes = read(CHANGES_FILE_NAME)?;
            if changes.lines().next() == all.lines().next() {
                values.extend(parse(&changes));
            }
        }
        Ok(values)
    });
    values.unwrap_or_else(|error| {
        tracing::warn!(
            event = "partition.no_high_watermarks",
            "cannot read the stored high watermarks: {error}"
        );
        HighWatermarkMap::new()
    })
}

/// One line for each partition: topic id, partition, offset, and leader epoch if it is known.
fn render(generation: Option<Uuid>, values: impl Iterator<Item = (ReplicaId, StoredWatermark)>) -> String {
    let lines = values.map(|((topic, partition), StoredWatermark { offset, epoch })| {
        let epoch = epoch.map(|epoch| format!(" {epoch}")).unwrap_or_default();
        format!("{topic} {partition} {offset}{epoch}\n")
    });
    generation.map(|it| format!("{GENERATION_PREFIX}{it}\n")).into_iter().chain(lines).collect()
}

fn parse(text: &str) -> HighWatermarkMap {
    let line = |line: &str| {
        let mut fields = line.split(' ');
        let topic = fields.next()?.parse().ok()?;
        let partition = fields.next()?.parse().ok()?;
        let offset = fields.next()?.parse().ok().filter(|offset| *offset >= 0)?;
        let epoch = fields.next().and_then(|epoch| epoch.parse().ok()).map(LeaderEpoch);
        Some(((topic, partition), StoredWatermark { offset: Offset(offset), epoch }))
    };
    text.lines().filter_map(line).collect_tree()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directories::LogDir;

    fn at(offset: i64) -> StoredWatermark {
        StoredWatermark { offset: Offset(offset), epoch: (offset > 7).then_some(LeaderEpoch(3)) }
    }

    fn write(stored: &mut HighWatermarks, values: HighWatermarkMap) {
        for (id, offset) in values {
            stored.set(id, offset);
        }
        stored.write();
    }

    #[test]
    fn a_write_among_many_idle_partitions_contains_only_the_changes() {
        let dir = tempfile::tempdir().unwrap();
        let log_dirs = LogDirs::default();
        set(&log_dirs, &[(dir.path(), true)]);
        let id = |partition| (TopicId(Uuid::from_u128(5)), PartitionId(partition));
        let all = || (0..2_000).map(|partition| (id(partition), at(7))).collect();
        let file = |name| std::fs::read(dir.path().join(name)).unwrap();
        let mut stored = HighWatermarks::read(dir.path(), &log_dirs);
        write(&mut stored, all());
        let before = file(FILE_NAME);
        write(&mut stored, [(id(1), at(9))].into());
        write(&mut stored, [(id(2), at(0))].into());
        assert!(file(FILE_NAME) == before && file(CHANGES_FILE_NAME).len() < 300);
        let found = read_high_watermarks(dir.path());
        assert_eq!([0, 1, 2].map(|partition| found[&id(partition)].offset.0), [7, 9, 0]);
        write(&mut HighWatermarks::read(dir.path(), &log_dirs), all());
        assert_eq!(read_high_watermarks(dir.path()), all(), "earlier changes do not apply");
    }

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
        write(&mut stored, [(partition, at(7))].into());
        assert!(!b.join(FILE_NAME).exists());
        set(&log_dirs, &[(&a, false), (&b, true)]);
        write(&mut stored, [(partition, at(7))].into());
        assert!(b.join(FILE_NAME).exists());
        write(&mut stored, [(partition, at(8))].into());

        // The next start orders the directories by their state.
        set(&log_dirs, &[(&b, true), (&a, true)]);
        let mut found = HighWatermarks::read(&a, &log_dirs);
        assert_eq!(found.get(partition.0, partition.1), at(8));
        write(&mut found, [(partition, at(8))].into());
        set(&log_dirs, &[(&a, true), (&b, true)]);
        assert_eq!(HighWatermarks::read(&a, &log_dirs).get(partition.0, partition.1), at(8));
    }

    #[test]
    fn stored_high_watermarks_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let topic = TopicId(Uuid::from_u128(5));
        let log_dirs = LogDirs::default();
        set(&log_dirs, &[(dir.path(), true)]);
        let read = || HighWatermarks::read(dir.path(), &log_dirs);
        let mut stored = read();
        assert_eq!(stored.get(topic, PartitionId(1)), at(0));
        write(&mut stored, [((topic, PartitionId(1)), at(7)), ((topic, PartitionId(2)), at(9))].into());
        let found = read();
        assert_eq!((found.get(topic, PartitionId(1)), found.get(topic, PartitionId(2))), (at(7), at(9)));
        std::fs::write(dir.path().join(FILE_NAME), "rot").unwrap();
        assert_eq!(read().get(topic, PartitionId(1)), at(0));
    }
}
