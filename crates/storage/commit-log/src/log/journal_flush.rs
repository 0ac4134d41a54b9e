//! Flushes that copy their batches to the journal.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use common::Offset;

use super::{FlushJob, Log, deferred_syncs::DropMark};
use crate::{
    derived::EpochLink,
    disk::read_exact_at,
    error::{DiskError, LogError},
    journal::{Entry, Journal, JournalLink, LogId},
};

/// The state of a log that uses a journal.
#[derive(Debug)]
pub(super) struct JournalUse {
    pub(super) link: JournalLink,
    pub(super) incarnation: u32,
    pub(super) _mark: DropMark,
}

/// A flush for a [`Group`](crate::journal::Group). Dropping it cancels the flush.
#[derive(Debug)]
pub struct JournalFlush {
    job: FlushJob,
    log: LogId,
    incarnation: u32,
    /// The epoch before the first batch.
    link: EpochLink,
    /// The offsets of each segment of the job that has new batches, and these if they are cached.
    parts: Vec<(Range<Offset>, Option<Vec<Bytes>>)>,
}

impl JournalFlush {
    /// Appends an entry and the batches of each segment.
    pub(crate) fn copy_to(
        self,
        entries: &mut Vec<Entry>,
        batches: &mut Vec<u8>,
    ) -> Result<(LogId, FlushJob), DiskError> {
        let Self { job, log, incarnation, link, parts } = self;
        for (segment, (offsets, cached)) in job.unsynced_segments().zip(parts) {
            let start = batches.len();
            let bytes = segment.size - segment.synced;
            if let Some(pieces) = cached {
                pieces.iter().for_each(|piece| batches.extend_from_slice(piece));
            } else {
                let file = segment.open_log(&job.context().files)?;
                let read = read_exact_at(&*file, segment.synced.into(), bytes as usize);
                job.context().check_path()?;
                batches.extend(read.map_err(|error| DiskError::during("read", &segment.log_path())(error))?);
            }
            let crc = crc_fast::crc32_iscsi(batches.get(start..).unwrap_or_default());
            let link = if segment.synced == 0 { segment.link } else { link };
            entries.push(Entry { log, link, incarnation, segment: segment.base, offsets, bytes, crc });
        }
        Ok((log, job))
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
        (self.unsynced_bytes() <= journal.flush_bytes_max()).then_some(journal)
    }

    /// Like [`start_flush`](Self::start_flush), for the [journal](Self::journal_for_flush). Also
    /// returns `None` without one.
    pub fn start_journal_flush(&mut self) -> Result<Option<JournalFlush>, LogError> {
        let journal = self.journal.as_ref().filter(|_| self.journal_for_flush().is_some());
        let Some((log, incarnation)) = journal.map(|it| (it.link.log, it.incarnation)) else {
            return Ok(None);
        };
        let Some(job) = self.start_flush()? else { return Ok(None) };
        job.defer_syncs(self.active.as_ref());
        let parts = job.unsynced_segments().map(|segment| {
            let offsets = self.durable().offset().max(segment.base)..segment.end;
            let bytes = (segment.size - segment.synced) as usize;
            let cached = self.tail.read(offsets.start, offsets.end, usize::MAX).map(|(pieces, _)| pieces);
            (offsets, cached.filter(|pieces| pieces.iter().map(Bytes::len).sum::<usize>() == bytes))
        });
        let parts = parts.collect();
        let before = self.epoch_at(Offset(self.durable().offset().0 - 1));
        let link = before.map_or(EpochLink::UNKNOWN, |_| EpochLink::after(before));
        Ok(Some(JournalFlush { job, log, incarnation, link, parts }))
    }
}
