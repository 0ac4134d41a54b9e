//! [`Alteration`]: chooses files and changes them. It knows no names, so it also covers new files.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    iter,
    path::{Path, PathBuf},
};

use fastrand::Rng;
use record_batch::BatchHeader;
use serde::{Deserialize, Serialize};

use crate::{effects::Effect, servers::BrokerFiles};

/// A change of the files that are in the chosen directories and have one of the chosen kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Alteration {
    directories: Subset,
    /// The kind of a file is its extension, or else its name.
    kinds: Subset,
    files: Subset,
    /// Whether only logs and the journal change. The small files identify their directories. After
    /// their damage, a broker often discards the whole directory, which hides all other damage.
    only_logs: bool,
    /// `None` chooses a change for each file.
    change: Option<FileChange>,
    seed: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Subset {
    All,
    One,
    /// Each element has this probability.
    Percent(u8),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum FileChange {
    Delete,
    FlipBit,
    Truncate,
    Zero,
    /// The file is as in an earlier copy. It is deleted if the copy lacks it.
    RollBack,
    /// An earlier copy is written over the files. Newer files remain.
    Overwrite,
    /// The files are written over an earlier copy. Files that no longer exist return.
    Revive,
}

impl Subset {
    fn of<T: Ord>(self, all: impl Iterator<Item = T>, random: &mut Rng) -> BTreeSet<T> {
        let all: BTreeSet<T> = all.collect();
        match self {
            Self::All => all,
            Self::One => random.choice(all).into_iter().collect(),
            Self::Percent(percent) => all.into_iter().filter(|_| random.u8(0..100) < percent).collect(),
        }
    }
}

impl Alteration {
    pub(super) fn choose(random: &mut Rng) -> Self {
        use Subset::{All, One, Percent};
        let (directories, kinds, files) = match random.u8(0..10) {
            0..=2 => (All, All, All),
            3 => (One, All, All),
            4 => (Percent(50), All, All),
            5 => (All, One, All),
            6 | 7 => (All, Percent(70), All),
            _ => (All, All, Percent(random.choice([5, 30, 70]).unwrap_or(30))),
        };
        let change = (random.u8(0..8) > 0).then(|| FileChange::choose(random));
        let is_whole =
            directories != All || matches!(change, Some(FileChange::RollBack | FileChange::Delete));
        let only_logs = random.u8(0..4) < if is_whole { 1 } else { 3 };
        Self { directories, kinds, files, only_logs, change, seed: random.u32(..) }
    }

    /// Changes `files`. `copies` are their earlier versions, oldest first.
    pub(crate) fn apply(self, files: &mut BrokerFiles, copies: &[BrokerFiles]) {
        let random = &mut Rng::with_seed(self.seed.into());
        // A short rollback is the most difficult one to notice. An old copy can revive the most.
        let likely = if self.change == Some(FileChange::RollBack) { copies.last() } else { copies.first() };
        let copy = if random.bool() { likely } else { random.choice(copies) };
        let versions = files.iter().chain(copy.into_iter().flatten());
        let paths: Vec<_> =
            versions.filter(|(_, file)| file.is_simulated || !self.only_logs).map(|(path, _)| path).collect();
        for path in self.select(&paths, random) {
            // The content of one file must not influence the changes of the others.
            let random = &mut Rng::with_seed(random.u64(..));
            let change = self.change.unwrap_or_else(|| FileChange::choose(random));
            let current = files.remove(&path);
            let earlier = copy.and_then(|copy| copy.get(&path));
            let mut altered = match change {
                FileChange::Delete => None,
                FileChange::RollBack => earlier,
                FileChange::Overwrite => earlier.or(current.as_ref()),
                FileChange::Revive => current.as_ref().or(earlier),
                FileChange::FlipBit | FileChange::Truncate | FileChange::Zero => current.as_ref(),
            }
            .cloned();
            let position = altered.as_mut().and_then(|file| change.damage(&mut file.bytes, random));
            if altered != current {
                let effect = match (&current, &altered, position) {
                    (_, None, _) => Effect::FilesDeleted,
                    (None, _, _) => Effect::FilesRevived,
                    (_, _, None) => Effect::FilesRolledBack,
                    (_, _, Some(_)) => Effect::FilesDamaged,
                };
                effect.count(1);
                tracing::info!(?change, ?effect, position, "{} is altered", path.display());
            }
            files.extend(altered.map(|file| (path, file)));
        }
    }

    fn select(self, paths: &[&PathBuf], random: &mut Rng) -> BTreeSet<PathBuf> {
        let directories = self.directories.of(paths.iter().map(|path| path.parent()), random);
        let kinds = self.kinds.of(paths.iter().map(|path| kind(path)), random);
        let is_chosen = |path: &&PathBuf| directories.contains(&path.parent()) && kinds.contains(&kind(path));
        self.files.of(paths.iter().copied().filter(is_chosen).cloned(), random)
    }
}

fn kind(path: &Path) -> Option<&OsStr> {
    path.extension().or_else(|| path.file_name())
}

impl FileChange {
    fn choose(random: &mut Rng) -> Self {
        match random.u8(0..14) {
            0 | 1 => Self::Delete,
            2..=5 => Self::FlipBit,
            6 => Self::Truncate,
            7 => Self::Zero,
            8..=10 => Self::RollBack,
            11 => Self::Overwrite,
            _ => Self::Revive,
        }
    }

    /// Returns the position of the damage, if this change causes any.
    fn damage(self, bytes: &mut Vec<u8>, random: &mut Rng) -> Option<usize> {
        let position = choose_position(bytes, random);
        match self {
            Self::FlipBit => *bytes.get_mut(position)? ^= 1 << random.u8(0..8),
            Self::Truncate => bytes.truncate(position),
            Self::Zero => {
                let length = random.choice([8, 512, usize::MAX])?;
                bytes.iter_mut().skip(position).take(length).for_each(|byte| *byte = 0);
            }
            Self::Delete | Self::RollBack | Self::Overwrite | Self::Revive => return None,
        }
        Some(position)
    }
}

/// Prefers the headers of the file and of its batches, and its tail. There, damage can escape a
/// checksum or look like a torn write.
fn choose_position(bytes: &[u8], random: &mut Rng) -> usize {
    // Zeros at the end are unused space.
    let last = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
    let next = |start: &usize| Some(start + BatchHeader::parse(bytes.get(*start..)?).ok()?.size_bytes());
    let headers: Vec<usize> = iter::successors(Some(0), next).take_while(|start| *start <= last).collect();
    let span = random.choice([1, 8, 16, 64]).unwrap_or(1);
    let distance = random.usize(..span);
    let position = match random.u8(0..5) {
        0 => random.usize(..=last),
        1 => last.saturating_sub(distance),
        2 => random.choice(headers).unwrap_or(0) + distance,
        _ => headers.last().unwrap_or(&0) + distance,
    };
    position.min(last)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::servers::BrokerFile;

    fn files(versions: &[(&str, u8)]) -> BrokerFiles {
        let file = |version| BrokerFile { bytes: vec![version], is_simulated: true };
        versions.iter().map(|(name, version)| (name.into(), file(*version))).collect()
    }

    #[test]
    fn each_mixture_of_two_versions_occurs() {
        let copies = [files(&[("a/old", 1), ("a/kept", 1)])];
        let alter = |seed| {
            let mut current = files(&[("a/kept", 2), ("a/new", 2)]);
            Alteration::choose(&mut Rng::with_seed(seed)).apply(&mut current, &copies);
            current
        };
        let results: Vec<_> = (0..20_000).map(alter).collect();
        for old in [None, Some(("a/old", 1))] {
            for kept in [None, Some(("a/kept", 1)), Some(("a/kept", 2))] {
                for new in [None, Some(("a/new", 2))] {
                    let mixture: Vec<_> = [old, kept, new].into_iter().flatten().collect();
                    assert!(results.contains(&files(&mixture)), "{mixture:?}");
                }
            }
        }
    }
}
