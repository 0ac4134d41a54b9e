//! Flushes that copy their batches to the journal.

use std::{io::ErrorKind, ops::Range, sync::Arc};

use common::Offset;

use super::{JobContext, Log};
use crate::{
    derived::EpochLink,
    error::{DiskError, LogError},
    journal::{Entry, Group, Journal, JournalLink},
    segment::Segment,
};

/// The state of a log that uses a journal.
#[derive(Debug)]
pub(super) struct JournalUse {
    pub(super) link: JournalLink,
    pub(super) incarnation: u32,
}

/// Batches of a group that were not in the cache.
#[derive(Debug)]
pub(crate) struct UncachedBatches {
    context: Arc<JobContext>,
    segment: Segment,
    /// Their place among the batches of the group.
    place: Range<usize>,
}

impl UncachedBatches {
    pub(crate) fn read_into(&self, batches: &mut [u8]) -> Result<(), DiskError> {
        let Self { context, segment, place } = self;
        let buffer = batches.get_mut(place.clone()).unwrap_or_default();
        let read = segment.open_log(&context.files)?.read_at(buffer, segment.synced.into());
        context.check_path()?;
        read.and_then(
            |bytes| if bytes == place.len() { Ok(()) } else { Err(ErrorKind::UnexpectedEof.into()) },
        )
        .map_err(|error| DiskError::during("read", &segment.log_path())(error))
    }
}

impl Log {
    /// Returns the link with which the log was opened.
    pub fn journal_link(&self) -> Option<&JournalLink> {
        self.journal.as_ref().map(|journal| &journal.link)
    }

    /// Returns the journal if the next flush is small enough for it.
    pub fn journal_for_flush(&self) -> Option<&Arc<Journal>> {
        let journal = &self.journal_link()?.journal;
        let is_small = self.unsynced_bytes() <= journal.flush_bytes_max();
        (is_small && self.flush.direct_end <= self.durable().offset()).then_some(journal)
    }

    /// Starts a flush by copying its batches to `group`, without I/O. Returns `false` if no flush
    /// can [start](Self::start_flush), or the group is not that of its
    /// [journal](Self::journal_for_flush).
    pub fn start_journal_flush(&mut self, group: &mut Group) -> Result<bool, LogError> {
        let fits = self.journal_for_flush().is_some_and(|it| Arc::ptr_eq(it, &group.journal));
        let Some((log, incarnation)) =
            self.journal.as_ref().filter(|_| fits).map(|it| (it.link.log, it.incarnation))
        else {
            return Ok(false);
        };
        let Some(job) = self.begin_flush()? else { return Ok(false) };
        let durable = self.durable().offset();
        let before = self.epoch_at(Offset(durable.0 - 1));
        let link = before.map_or(EpochLink::UNKNOWN, |_| EpochLink::after(before));
        for segment in self.unsynced_segments().iter().filter(|it| it.synced < it.size) {
            job.defer_syncs(segment);
            let offsets = durable.max(segment.base)..segment.end;
            let bytes = segment.size - segment.synced;
            let place = group.batches.len()..group.batches.len() + bytes as usize;
            for batch in self.tail.range(offsets.clone()).into_iter().flatten() {
                group.batches.extend_from_slice(&batch.head);
                group.batches.extend_from_slice(&batch.body);
            }
            if group.batches.len() != place.end {
                group.batches.resize(place.end, 0);
                let context = Arc::clone(&self.context);
                group.uncached.push(UncachedBatches { context, segment: segment.snapshot_for_sync(), place });
            }
            let link = if segment.synced == 0 { segment.link } else { link };
            group.entries.push(Entry {
                log,
                link,
                incarnation,
                segment: segment.base,
                offsets,
                bytes,
                crc: 0,
            });
        }
        group.jobs.push((log, job));
        Ok(true)
    }
}
