//! Searches the index. Usually, this takes a single page read around the estimated position.
//!
//! The batches of a segment have similar sizes, so the position of a frame can be estimated. If the
//! estimate is wrong, the search continues in growing steps, but never beyond the middle of the
//! remaining range. In the worst case, it takes as many reads as a binary search.

use common::Offset;

use super::{Frame, Segment};
use crate::{error::IndexError, open_files::OpenFiles};

/// Number of frames that are read together: one page.
pub(super) const PAGE_FRAMES: u32 = 128;

/// Number of frames in a page that precede the estimated position.
const FRAMES_BEFORE_ESTIMATE: u32 = PAGE_FRAMES / 4;

/// Distance between pages. They overlap by one frame.
const STEP: u32 = PAGE_FRAMES - 1;

/// Consecutive frames.
#[derive(Debug)]
struct Page {
    /// Number of the first frame.
    first: u32,
    frames: Vec<Frame>,
}

/// The location of a run of consecutive batches.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Span {
    /// Number of the first batch.
    pub(super) first: u32,
    /// Number of the batch after the last one.
    pub(super) until: u32,
    /// Position of the first batch in the file.
    pub(crate) position: u64,
    /// Size of all batches.
    pub(crate) len: usize,
    /// Chained checksum before the first batch.
    pub(super) header_check: u32,
    /// End offset of the batch before the first one.
    pub(super) from: Offset,
    /// Offset after the last batch.
    pub(crate) end: Offset,
}

impl Page {
    fn get(&self, index: u32) -> Option<&Frame> {
        self.frames.get(usize::try_from(index.checked_sub(self.first)?).ok()?)
    }

    fn end(&self) -> u32 {
        self.first.saturating_add(u32::try_from(self.frames.len()).unwrap_or(u32::MAX))
    }

    fn partition_point(&self, before: impl Fn(&Frame) -> bool) -> u32 {
        let point = self.frames.partition_point(before);
        self.first.saturating_add(u32::try_from(point).unwrap_or(u32::MAX))
    }
}

impl Segment {
    /// Returns the number of the first frame whose batch contains `offset` or a later offset.
    pub(crate) fn find_offset(&self, files: &OpenFiles, offset: Offset) -> Result<u32, IndexError> {
        Ok(self.search_offset(files, offset)?.0)
    }

    /// Returns the offset after the first batch that contains `offset` or a later offset.
    pub(crate) fn find_batch_end(
        &self,
        files: &OpenFiles,
        offset: Offset,
    ) -> Result<Option<Offset>, IndexError> {
        let (index, page) = self.search_offset(files, offset)?;
        Ok(page.get(index).map(|frame| self.end_of(frame)))
    }

    /// Returns the number of the first frame whose batch has a record with this or a later
    /// timestamp.
    pub(crate) fn find_timestamp(&self, files: &OpenFiles, timestamp_ms: i64) -> Result<u32, IndexError> {
        let before = |frame: &Frame| frame.max_timestamp_ms < timestamp_ms;
        Ok(self.search(files, self.frame_count() / 2, before)?.0)
    }

    /// Finds the batches that start at `from`, end below `limit` and total at most `max_bytes`, but
    /// always at least one batch. Returns `None` if there are none. Only the frames at both ends
    /// are read.
    pub(crate) fn span(
        &self,
        files: &OpenFiles,
        from: Offset,
        limit: Offset,
        max_bytes: usize,
    ) -> Result<Option<Span>, IndexError> {
        let (first, page) = self.search_offset(files, from)?;
        let Some(head) = page.get(first).copied() else { return Ok(None) };
        let before = first.checked_sub(1).and_then(|before| page.get(before));
        let limit_delta = limit - self.base;
        let bytes_end = u64::from(head.position).saturating_add(max_bytes as u64);
        let within = |frame: &Frame| {
            let fits = frame.position <= head.position || frame.end_position() <= bytes_end;
            fits && i64::from(frame.last_delta) < limit_delta
        };
        let mut until = page.partition_point(within);
        let mut last = until.checked_sub(1).and_then(|last| page.get(last)).copied();
        if until == page.end() && until < self.frame_count() {
            let estimate = proportion(self.frame_count(), bytes_end.min(self.size.into()), self.size.into());
            let (point, page) = self.search(files, estimate, within)?;
            until = point;
            last = until.checked_sub(1).and_then(|last| page.get(last)).copied();
        }
        let Some(last) = last.filter(|_| until > first) else { return Ok(None) };
        if last.end_position() > u64::from(self.size) || last.position < head.position {
            return Err(IndexError::Damaged(until.saturating_sub(1)));
        }
        Ok(Some(Span {
            first,
            until,
            position: head.position.into(),
            len: usize::try_from(last.end_position() - u64::from(head.position)).unwrap_or(usize::MAX),
            header_check: before.map_or(0, |before| before.header_check),
            from: before.map_or(self.base, |before| self.end_of(before)),
            end: self.end_of(&last),
        }))
    }

    fn search_offset(&self, files: &OpenFiles, offset: Offset) -> Result<(u32, Page), IndexError> {
        let delta = offset - self.base;
        let estimate = proportion(
            self.frame_count(),
            u64::try_from(delta).unwrap_or(0),
            u64::try_from(self.end - self.base).unwrap_or(0),
        );
        self.search(files, estimate, |frame| i64::from(frame.last_delta) < delta)
    }

    /// Returns the number of frames that satisfy `before`, which must hold for a prefix of the
    /// frames and no others. Also returns a page with the frames on both sides of this boundary, if
    /// they exist.
    fn search(
        &self,
        files: &OpenFiles,
        estimate: u32,
        before: impl Fn(&Frame) -> bool,
    ) -> Result<(u32, Page), IndexError> {
        // `before` holds for all frames below `low`, and for none from `high` on.
        let mut low = 0_u32;
        let mut high = self.frame_count();
        if let Some(first) = self.tail.first() {
            // Use the frames in memory to decide, without I/O, whether the file must be read.
            if before(first) || self.stored == 0 {
                let page = Page { first: self.stored, frames: self.tail.to_vec() };
                return Ok((page.partition_point(before), page));
            }
            high = self.stored;
        }
        let mut at = estimate.saturating_sub(FRAMES_BEFORE_ESTIMATE);
        let mut step = STEP;
        loop {
            let lowest = low.saturating_sub(1);
            let first = at.clamp(lowest, high.saturating_sub(1).max(lowest));
            let until = high.saturating_add(1).min(self.frame_count()).min(first.saturating_add(PAGE_FRAMES));
            let page = Page { first, frames: self.frames(files, first, until)? };
            let point = page.partition_point(&before);
            if point == first && first > 0 {
                if first < low {
                    return Err(IndexError::Damaged(first));
                }
                high = first;
                at = high.saturating_sub(step).max(low.midpoint(high).saturating_sub(PAGE_FRAMES / 2));
            } else if point == until && until < self.frame_count() {
                if until > high {
                    return Err(IndexError::Damaged(high));
                }
                low = until;
                at = (low - 1).saturating_add(step - STEP).min(low.midpoint(high));
            } else {
                return Ok((point, page));
            }
            step = step.saturating_mul(2);
        }
    }
}

/// Returns `count` scaled by the ratio `part / whole`.
fn proportion(count: u32, part: u64, whole: u64) -> u32 {
    let proportion = u128::from(count) * u128::from(part.min(whole)) / u128::from(whole.max(1));
    u32::try_from(proportion).unwrap_or(count)
}

#[cfg(test)]
mod tests {
    use std::{path::Path, sync::Arc};

    use super::*;
    use crate::disk::{
        Disk,
        sim::{Random, SimDisk},
    };

    /// Creates a segment with `count` frames. `step` determines the gaps between their offsets. The
    /// last `tail` frames are not stored.
    fn segment(files: &OpenFiles, count: u32, tail: u32, step: impl Fn(u32) -> u32) -> Segment {
        let mut segment = Segment::empty(Path::new("d").into(), Offset(100));
        let mut position = 0;
        let mut delta = 0;
        let mut frames = Vec::new();
        for index in 0..count {
            delta += step(index);
            frames.push(Frame {
                position,
                size: 61 + index % 7,
                last_delta: delta,
                synced: 0,
                max_timestamp_ms: i64::from(delta / 3),
                header_check: index,
            });
            (position, delta) = (position + 61 + index % 7, delta + 1);
        }
        (segment.size, segment.end, segment.tail) =
            (position, Offset(100) + i64::from(delta), Arc::new(frames));
        let writes = Arc::default();
        segment.queue_frames(&writes, usize::try_from(tail).unwrap());
        writes.write(files, segment.dir(), false).unwrap();
        segment
    }

    fn linear_search(segment: &Segment, files: &OpenFiles, before: impl Fn(&Frame) -> bool) -> u32 {
        let all = segment.frames(files, 0, segment.frame_count()).unwrap();
        u32::try_from(all.iter().take_while(|frame| before(frame)).count()).unwrap()
    }

    #[test]
    fn search_matches_a_linear_search() {
        let mut random = Random::new(1);
        let uneven: [fn(u32) -> u32; 4] = [
            |_| 0,
            |index| index % 50,
            |index| u32::from(index % 700 == 699) * 90_000,
            |index| index * index / 90,
        ];
        for (count, tail) in [(0, 0), (1, 0), (1, 1), (127, 3), (128, 0), (129, 1), (130, 130), (3_000, 60)] {
            for step in uneven {
                let disk = SimDisk::new();
                disk.create_dir(Path::new("d")).unwrap();
                let files = OpenFiles::new(Arc::new(disk), 8);
                let segment = segment(&files, count, tail, step);
                for _ in 0..60 {
                    let span = usize::try_from(segment.end - segment.base).unwrap();
                    let delta = i64::try_from(random.below(span + 20)).unwrap() - 10;
                    let before = |frame: &Frame| i64::from(frame.last_delta) < delta;
                    let found = segment.find_offset(&files, segment.base + delta).unwrap();
                    assert_eq!(found, linear_search(&segment, &files, before), "{count} {tail} {delta}");
                    let estimate = u32::try_from(random.below(usize::try_from(count).unwrap() + 9)).unwrap();
                    let (point, page) = segment.search(&files, estimate, before).unwrap();
                    assert_eq!(point, found, "estimate {estimate}");
                    assert!(point == count || page.get(point).is_some());
                    assert!(point == 0 || page.get(point - 1).is_some(), "{count} {tail} {delta} {estimate}");
                    let earlier = |frame: &Frame| frame.max_timestamp_ms < delta;
                    assert_eq!(
                        segment.find_timestamp(&files, delta).unwrap(),
                        linear_search(&segment, &files, earlier)
                    );
                }
            }
        }
    }
}
