//! Damages closed segments of topics with compaction or retention.
//!
//! The replicas of these topics have different batches, so their files cannot be compared. Instead,
//! the stored high watermarks show which offsets other brokers can provide.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use commit_log::disk::{Disk, sim::SimDisk};
use common::{Offset, topic_name};
use fastrand::Rng;

use super::{
    broker::stored_high_watermark,
    observed_disk::{LINK, next_batch},
};
use crate::{cleanup, effects::Effect};

/// The compacted internal topics.
const INTERNAL_TOPICS: [&str; 5] = [
    topic_name::CONSUMER_OFFSETS_TOPIC,
    topic_name::TRANSACTION_STATE_TOPIC,
    topic_name::SHARE_GROUP_STATE_TOPIC,
    topic_name::JOBS_TOPIC,
    topic_name::SCHEMA_REGISTRY_TOPIC,
];

/// The number of other brokers that must have the records. A move can remove one of these replicas.
const OTHER_COPIES: usize = 2;

/// The kinds of logs whose closed segments are damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogKind {
    Cleanup,
    Internal,
}

impl LogKind {
    /// Returns the kind of a partition with a name such as `table-0`.
    pub(crate) fn of(partition: &str) -> Option<Self> {
        let (topic, index) = partition.rsplit_once('-')?;
        index.parse::<u32>().ok()?;
        let cleanup = cleanup::TOPICS.contains(&topic).then_some(Self::Cleanup);
        cleanup.or_else(|| INTERNAL_TOPICS.contains(&topic).then_some(Self::Internal))
    }
}

/// A closed segment that begins with records that other brokers have, too.
#[derive(Debug)]
struct ClosedSegment {
    kind: LogKind,
    path: PathBuf,
    /// The number of bytes up to the end of the last such record.
    replicated_bytes: usize,
    /// Whether other brokers have all offsets up to the next segment.
    is_replicated: bool,
}

/// The segments of one broker that may be damaged.
pub(crate) struct ClosedSegments<'a> {
    disk: &'a SimDisk,
    by_log: Vec<Vec<ClosedSegment>>,
}

impl<'a> ClosedSegments<'a> {
    /// Finds the segments of the broker with `data_dir`. `data_dirs` are those of all brokers.
    pub(super) fn find(disk: &'a SimDisk, data_dir: &Path, data_dirs: &[PathBuf]) -> io::Result<Self> {
        // Calls to the disk itself would use up its planned faults.
        let copy = disk.fork();
        copy.clear_fault();
        let mut names = Vec::new();
        if data_dir.exists() {
            for entry in fs::read_dir(data_dir)? {
                names.push(entry?.file_name().to_string_lossy().into_owned());
            }
        }
        // The order of a real directory must not influence a run.
        names.sort();
        let mut by_log = Vec::new();
        for name in names {
            let Some(kind) = LogKind::of(&name) else { continue };
            let others = data_dirs.iter().filter(|dir| *dir != data_dir);
            let mut ends: Vec<_> = others.filter_map(|dir| stored_high_watermark(dir, &name)).collect();
            ends.sort();
            let end = ends.into_iter().nth_back(OTHER_COPIES - 1).min(stored_high_watermark(data_dir, &name));
            if let (Some(end), Ok(dir)) = (end, fs::read_to_string(data_dir.join(name).join(LINK))) {
                by_log.push(segments_below(&copy, Path::new(&dir), kind, end)?);
            }
        }
        Ok(Self { disk, by_log })
    }

    /// Flips a bit in up to three places of one log, so that a repair can meet further damage.
    pub(crate) fn flip_bits(&self, random: &mut Rng) -> io::Result<()> {
        let segments = self.choose_log(random, |_| true);
        for _ in 0..random.u8(1..=3) {
            let Some(segment) = random.choice(&segments) else { break };
            let position = random.usize(..segment.replicated_bytes);
            let bit = 1 << random.u8(0..8);
            let flip = |bytes: &mut Vec<u8>| bytes.get_mut(position).into_iter().for_each(|it| *it ^= bit);
            self.disk.damage(&segment.path, flip)?;
            tracing::info!("byte {position} of {} is damaged", segment.path.display());
            match segment.kind {
                LogKind::Cleanup => Effect::CleanupLogsDamaged.count(1),
                LogKind::Internal => Effect::InternalLogsDamaged.count(1),
            }
        }
        Ok(())
    }

    /// Removes the `.log` file of a segment. The broker must be stopped.
    pub(crate) fn lose_one(&self, random: &mut Rng) -> io::Result<()> {
        let segments = self.choose_log(random, |segment| segment.is_replicated);
        let Some(ClosedSegment { path, .. }) = random.choice(segments) else { return Ok(()) };
        self.disk.remove(path)?;
        self.disk.sync_dir(path.parent().ok_or(io::ErrorKind::InvalidInput)?)?;
        tracing::info!("{} is lost", path.display());
        Effect::SegmentsLost.count(1);
        Ok(())
    }

    /// Returns the suitable segments of a random log. A choice among all segments would rarely hit
    /// a compacted log, because it has few of them.
    fn choose_log(&self, random: &mut Rng, is_suitable: fn(&ClosedSegment) -> bool) -> Vec<&ClosedSegment> {
        let logs: Vec<_> = self.by_log.iter().filter(|log| log.iter().any(is_suitable)).collect();
        random.choice(logs).into_iter().flatten().filter(|segment| is_suitable(segment)).collect()
    }
}

/// Returns the closed segments of a log that have batches below `end`.
fn segments_below(disk: &SimDisk, dir: &Path, kind: LogKind, end: Offset) -> io::Result<Vec<ClosedSegment>> {
    let files = disk.list(dir)?;
    // While segments are replaced, the name of the next file does not show where a segment ends.
    if files.iter().any(|file| file.name.ends_with(".new")) {
        return Ok(Vec::new());
    }
    let base = |name: &str| name.strip_suffix(".log")?.parse().ok().map(Offset);
    let files: BTreeMap<_, _> = files.iter().filter_map(|file| Some((base(&file.name)?, file))).collect();
    let mut segments = Vec::new();
    for (file, next_base) in files.values().zip(files.keys().skip(1)) {
        let path = dir.join(&file.name);
        let mut bytes = vec![0; usize::try_from(file.size).map_err(io::Error::other)?];
        disk.open(&path)?.read_at(&mut bytes, 0)?;
        let mut replicated_bytes = 0;
        while let Some((header, position)) = next_batch(&bytes, replicated_bytes, true)
            // Earlier bit rot can have changed the base offset to any number.
            && header.base_offset < end
            && header.next_offset() <= end
        {
            replicated_bytes = position;
        }
        if replicated_bytes > 0 {
            segments.push(ClosedSegment { kind, path, replicated_bytes, is_replicated: *next_base <= end });
        }
    }
    Ok(segments)
}

#[cfg(test)]
mod tests {
    use record_batch::BatchBuilder;

    use super::*;

    #[test]
    fn only_replicated_batches_of_closed_segments_are_damaged() {
        let disk = SimDisk::new();
        let dir = Path::new("table-0");
        let batch = |offset| BatchBuilder::default().record(0, None, None).build(Offset(offset)).unwrap();
        disk.create_dir(dir).unwrap();
        for base in [0, 10, 20] {
            let file = disk.create(&dir.join(format!("{base:020}.log"))).unwrap();
            file.append(&mut [io::IoSlice::new(&[batch(base), batch(base + 9)].concat())]).unwrap();
        }
        let found = |end| -> Vec<_> {
            let segments = segments_below(&disk, dir, LogKind::Cleanup, Offset(end)).unwrap();
            segments.iter().map(|it| (it.replicated_bytes / batch(0).len(), it.is_replicated)).collect()
        };
        assert_eq!(found(0), []);
        assert_eq!(found(19), [(2, true), (1, false)]);
        assert_eq!(found(30), [(2, true), (2, true)]);
    }
}
