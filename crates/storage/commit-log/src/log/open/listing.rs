//! The first part of opening a log: finds its segments, and the state from which the scan starts.

use std::{collections::BTreeMap, sync::Arc};

use common::Offset;

use super::{LogRecovery, Sizes, format_1, intact};
use crate::{
    checkpoint::{CHECKPOINT_NAME, Checkpoint, State, encode_derived, read_snapshot, write_snapshot},
    disk::FileEntry,
    error::DiskError,
    log::{
        consistency::{Inconsistency, compare_listing},
        deleted_files::DELETED_SUFFIX,
        segment_marks::SegmentMark,
        start_over::OLD_SUFFIX,
        state::FENCED_NAME,
    },
    segment::{NEW_SUFFIX, Segment, file_name, parse_file_name},
};

pub(super) type SegmentFiles = BTreeMap<Offset, Sizes>;

impl LogRecovery {
    /// Returns the segments of the log. Finishes the changes that the checkpoint has committed.
    pub(super) fn find_segments(&mut self) -> Result<SegmentFiles, DiskError> {
        let mut entries = self.list()?;
        let derived = self.checkpoint.derived();
        if derived.is_none() {
            self.checkpoint = Checkpoint { is_format_1: true, ..Checkpoint::default() };
        }
        self.report.clean = self.checkpoint.state == State::Clean && !self.checkpoint.is_format_1;
        for entry in entries.iter().filter(|entry| format_1::is_small_file(&entry.name)) {
            if self.checkpoint.is_format_1 {
                self.adopt_small_file(&entry.name)?;
            }
            self.small_files.push(entry.name.clone());
            (self.report.clean, self.is_synced) = (false, false);
        }
        let swap = self.checkpoint.swap.take();
        if let Some(swap) = &swap {
            self.sync_checkpoint()?;
            swap.finish(&self.files, &self.dir)?;
            entries = self.list()?;
        }
        let mut segments = self.sort_files(&entries)?;
        let has_checkpoint = derived.is_some();
        match derived {
            Some(derived) => self.derived = derived,
            None => self.replace_checkpoint(&entries, segments.keys().next().copied())?,
        }
        if let Some(id) = self.replay.link.as_ref().map(|link| link.log) {
            // An earlier topic with the same name had the same paths, offsets and epochs.
            let owner = self.checkpoint.owner.replace(id);
            let is_foreign = owner != Some(id) && (owner.is_some() || (has_checkpoint && id.has_marks()));
            self.note(is_foreign.then_some(Inconsistency::OtherLog))?;
        }
        let Checkpoint { unapplied, missing, .. } = &mut self.checkpoint;
        if unapplied.take_if(|it| !it.affects(missing)).is_some() || swap.is_some() {
            self.store_checkpoint()?;
        }
        if matches!(self.checkpoint.state, State::Emptying | State::StartingOver) {
            self.finish_emptying(&std::mem::take(&mut segments))?;
        }
        let verdict = compare_listing(&self.checkpoint, &segments);
        self.note(verdict.inconsistency)?;
        self.set_aside(&verdict.unlisted, &mut segments)?;
        Ok(segments)
    }

    fn list(&self) -> Result<Vec<FileEntry>, DiskError> {
        if self.is_new {
            return Ok(intact::new_entries());
        }
        self.files.disk().list(&self.dir).map_err(DiskError::during("list", &self.dir))
    }

    /// Makes the checkpoint durable before files are changed because of it. The last process may
    /// have ended right after it renamed the file.
    fn sync_checkpoint(&self) -> Result<(), DiskError> {
        self.files.disk().sync_dir(&self.dir).map_err(DiskError::during("sync", &self.dir))
    }

    /// Groups the files by segment, and removes those that a crash left unfinished.
    fn sort_files(&mut self, entries: &[FileEntry]) -> Result<SegmentFiles, DiskError> {
        let mut segments = SegmentFiles::new();
        for FileEntry { name, size } in entries {
            // Files from a previous log in this directory may still be open.
            self.files.forget(&self.dir.join(name));
            match parse_file_name(name) {
                Some((base, "log")) => segments.entry(base).or_default().log = Some(*size),
                Some((base, "frames")) => {
                    let sizes = segments.entry(base).or_default();
                    (sizes.frames, sizes.has_frames) = (*size, true);
                }
                Some((base, "snapshot")) => self.snapshots.push(base),
                Some(_) if name.ends_with(OLD_SUFFIX) => self.has_old_copy = true,
                _ if name == FENCED_NAME => self.was_fenced = true,
                _ if [".tmp", NEW_SUFFIX, DELETED_SUFFIX].iter().any(|end| name.ends_with(end)) => {
                    self.remove(name)?;
                }
                _ => self.marks.extend(SegmentMark::parse(name)),
            }
        }
        if self.checkpoint.state != State::StartingOver {
            // Remove the indexes of segments without a `.log` file.
            for (base, _) in segments.iter().filter(|(_, sizes)| sizes.log.is_none()) {
                self.remove(&file_name(*base, "frames"))?;
            }
            segments.retain(|_, sizes| sizes.log.is_some());
        }
        Ok(segments)
    }

    /// Continues without a readable checkpoint. Unless the log is new, it is inconsistent, and is
    /// read from the newest snapshot or from its `first` segment.
    fn replace_checkpoint(&mut self, entries: &[FileEntry], first: Option<Offset>) -> Result<(), DiskError> {
        let size = entries.iter().find(|entry| entry.name == CHECKPOINT_NAME).map(|entry| entry.size);
        let is_used =
            |it: &FileEntry| parse_file_name(&it.name).is_some_and(|(base, _)| base.0 > 0 || it.size > 0);
        self.has_empty_checkpoint = size == Some(0) && first == Some(Offset(0));
        if self.has_empty_checkpoint || (size.unwrap_or(0) == 0 && !entries.iter().any(is_used)) {
            self.checkpoint.segments = Some(Vec::new());
        } else {
            let first = first.unwrap_or_default();
            (self.checkpoint.log_start, self.checkpoint.recovery_point) = (first, first);
            self.checkpoint.inconsistency = Some(Inconsistency::Lost(CHECKPOINT_NAME).to_string().into());
            // Compaction may have removed markers.
            self.checkpoint.cleaned.get_or_insert_default();
            for base in self.snapshots.iter().rev().copied().filter(|base| *base >= first) {
                if let Some(derived) =
                    read_snapshot(&self.files, &self.dir.join(file_name(base, "snapshot")))?
                {
                    (self.checkpoint.recovery_point, self.derived) = (base, derived);
                    break;
                }
            }
        }
        self.checkpoint.derived = encode_derived(&self.derived);
        Ok(())
    }

    fn finish_emptying(&mut self, segments: &SegmentFiles) -> Result<(), DiskError> {
        self.sync_checkpoint()?;
        for base in segments.keys() {
            let segment = Segment::empty(Arc::clone(&self.dir), *base);
            if self.checkpoint.state == State::StartingOver {
                segment.rename_files(&self.files, OLD_SUFFIX)?;
                self.has_old_copy = true;
            } else {
                segment.remove_files(&self.files)?;
            }
        }
        // The interrupted reset may not have stored the state with which the log begins.
        let start = self.checkpoint.log_start;
        write_snapshot(&self.files, &self.dir.join(file_name(start, "snapshot")), &self.checkpoint.derived)?;
        self.snapshots.push(start);
        // The next segment must not become part of the old copy.
        self.checkpoint.state = State::Open;
        self.store_checkpoint()
    }

    /// Renames segments that are not part of the log. Removes those that were deleted from its
    /// start, because a crash can bring them back.
    fn set_aside(&mut self, unlisted: &[Offset], segments: &mut SegmentFiles) -> Result<(), DiskError> {
        if unlisted.is_empty() {
            return Ok(());
        }
        self.sync_checkpoint()?;
        for base in unlisted {
            segments.remove(base);
            let segment = Segment::empty(Arc::clone(&self.dir), *base);
            if *base >= self.checkpoint.log_start {
                let from = segment.log_path();
                let to = self.dir.join(file_name(*base, "damaged"));
                self.files.rename(&from, &to).map_err(DiskError::during("rename", &from))?;
                self.report.set_aside.push(*base);
            }
            segment.remove_files(&self.files)?;
        }
        Ok(())
    }
}
