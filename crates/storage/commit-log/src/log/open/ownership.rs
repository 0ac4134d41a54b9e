//! Keeps the batches of another log out of the scan. The first batch of a `.log` file identifies
//! it, through a [`SegmentMark`], the journal or its frame.
//!
//! A restored topic begins with the same batches as its original. Its own ones begin a new epoch,
//! which recovery accepts only from the journal or with a frame. Frames thus have an [`OwnerTag`].

use std::sync::Arc;

use common::Offset;

use super::{LogRecovery, Sizes, listing::SegmentFiles};
use crate::{
    checkpoint::State,
    derived::EpochLink,
    error::DiskError,
    journal::LogId,
    log::{
        consistency::{Inconsistency, judge_frames},
        segment_marks::SegmentMark,
    },
    segment::{OwnerTag, Scanner, Segment, file_name},
};

impl LogRecovery {
    /// Ends the log before the first unlisted segment that is not known to belong to it. A crash
    /// leaves such a segment only if it was never durable, or was being truncated.
    pub(super) fn check_ownership(&mut self, segments: &mut SegmentFiles) -> Result<(), DiskError> {
        let Some(log) = self.replay.link.as_ref().map(|link| link.log).filter(|id| id.has_marks()) else {
            return Ok(());
        };
        // An inconsistent log is copied again, and keeps all its records until then.
        if self.checkpoint.state == State::Clean || self.checkpoint.inconsistency.is_some() {
            return Ok(());
        }
        for (&base, &sizes) in &*segments {
            if !self.has_unknown_owner(log, base, sizes)? {
                continue;
            }
            if base < self.checkpoint.recovery_point {
                return self.note(Some(Inconsistency::NotAsListed(base)));
            }
            self.cut_segments(&segments.split_off(&base))?;
            // The previous segment may end with a gap, which is valid only before another one.
            let path = self.dir.join(file_name(base, "log"));
            self.files.create(&path).map_err(DiskError::during("create", &path))?;
            segments.entry(base).or_default().log = Some(0);
            break;
        }
        Ok(())
    }

    pub(super) fn owner_tag(&self) -> Option<OwnerTag> {
        self.checkpoint.owner.and_then(OwnerTag::of)
    }

    /// Notes an inconsistency if another log wrote the frames. Returns the link in the first one.
    pub(super) fn check_frames_owner(&mut self, described: &Segment) -> Result<EpochLink, DiskError> {
        let (link, owner) = described.stored_origin(&self.files)?;
        let is_foreign = owner.zip(self.owner_tag()).is_some_and(|(found, own)| found != own);
        self.note(is_foreign.then_some(Inconsistency::OtherLog))?;
        Ok(link)
    }

    /// Keeps the batches under another name, in case only their mark was deleted.
    fn cut_segments(&mut self, gone: &SegmentFiles) -> Result<(), DiskError> {
        // An empty checkpoint is valid only next to the first segment.
        self.store_checkpoint()?;
        // One at a time from the end, because a gap would look like a loss.
        for (base, sizes) in gone.iter().rev() {
            let [from, to] = ["log", "torn"].map(|suffix| self.dir.join(file_name(*base, suffix)));
            self.files.rename(&from, &to).map_err(DiskError::during("rename", &from))?;
            self.files.disk().sync_dir(&self.dir).map_err(DiskError::during("sync", &self.dir))?;
            self.remove(&file_name(*base, "frames"))?;
            self.report.cut_bytes += sizes.log.unwrap_or(0);
        }
        // The frames must be gone before a new segment takes their name.
        self.files.disk().sync_dir(&self.dir).map_err(DiskError::during("sync", &self.dir))
    }

    fn has_unknown_owner(&mut self, log: LogId, base: Offset, sizes: Sizes) -> Result<bool, DiskError> {
        let listed = self.checkpoint.listed(base);
        let bytes = sizes.log.unwrap_or(0);
        // Reads compare listed batches with their frames.
        let is_all_listed = bytes <= listed.map_or(0, |it| it.size.into());
        let has_lost_first = self.checkpoint.missing.iter().any(|missing| missing.contains(&base));
        if is_all_listed || has_lost_first {
            return Ok(false);
        }
        let segment = Segment::empty(Arc::clone(&self.dir), base);
        let mut scanner = Scanner::new(segment.open_log(&self.files)?, segment.log_path(), 0, bytes);
        // The scan decides whether an invalid batch is a torn tail or bit rot.
        let Ok(first) = scanner.next_batch()? else { return Ok(false) };
        if self.marks.contains(&SegmentMark::new(log, base, first.header())) {
            return Ok(false);
        }
        let indexed = segment.clone().load_valid_frames(&self.files, sizes.frames)?;
        let fits_frames = segment.check_header(&self.files, &indexed, &first)?.is_ok();
        if listed.is_some() {
            return Ok(!fits_frames);
        }
        // Such frames show the owner or an inconsistency, so the batches can stay.
        let is_inconsistent = judge_frames(&self.checkpoint, &indexed, None).is_some();
        let (_, tag) = indexed.stored_origin(&self.files)?;
        let is_judged = fits_frames && (tag.is_some() || is_inconsistent);
        // The journal releases its entries, so a checkpoint must replace the mark.
        self.replay.needs_sync = true;
        Ok(!is_judged && !self.replay.begins_with(base, &first))
    }
}
