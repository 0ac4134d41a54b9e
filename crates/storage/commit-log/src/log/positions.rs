//! The offsets that describe a log. Their order is checked on every change, even in release builds.

use std::fmt;

use common::Offset;

/// An offset below which all records survive a power cut. It is the result of a successful sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DurableOffset(Offset);

impl DurableOffset {
    /// Returns the offset. Records at or above it may be lost.
    pub fn offset(self) -> Offset {
        self.0
    }
}

impl fmt::Display for DurableOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// `log_start <= durable <= end` always holds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Positions {
    log_start: Offset,
    durable: Offset,
    /// The end of the last completed write job. It can be below `durable`.
    written: Offset,
    end: Offset,
}

impl Positions {
    /// Creates the positions of a log whose records are all durable.
    pub(super) fn synced(log_start: Offset, end: Offset) -> Self {
        Self { log_start, durable: end, written: end, end }.checked()
    }

    /// Creates the positions of a log whose records are durable up to `durable`.
    pub(super) fn recovered(log_start: Offset, durable: Offset, end: Offset) -> Self {
        Self { log_start, durable, written: end, end }.checked()
    }

    pub(super) fn log_start(&self) -> Offset {
        self.log_start
    }

    pub(super) fn durable(&self) -> DurableOffset {
        DurableOffset(self.durable)
    }

    /// Returns the offset below which all records survive the end of the process.
    pub(super) fn written(&self) -> Offset {
        self.written.max(self.durable)
    }

    pub(super) fn advance_written(&mut self, end: Offset) {
        self.written = self.written.max(end).min(self.end);
    }

    pub(super) fn end(&self) -> Offset {
        self.end
    }

    /// Records that batches were appended up to `end`.
    pub(super) fn advance_end(&mut self, end: Offset) {
        assert!(end >= self.end, "the log end offset would decrease from {} to {end}", self.end);
        *self = Self { end, ..*self }.checked();
    }

    /// Records that everything below `end` was synced.
    pub(super) fn advance_durable(&mut self, end: Offset) -> DurableOffset {
        *self = Self { durable: end.max(self.durable), ..*self }.checked();
        self.durable()
    }

    /// Records that everything below `log_start` was deleted.
    pub(super) fn advance_log_start(&mut self, log_start: Offset) {
        assert!(
            log_start >= self.log_start,
            "the log start offset would decrease from {} to {log_start}",
            self.log_start
        );
        *self = Self { log_start, ..*self }.checked();
    }

    /// Records a truncation to `end`. This is the only method that moves positions backward.
    pub(super) fn truncate(&mut self, end: Offset) {
        let log_start = self.log_start.min(end);
        let durable = self.durable.min(end);
        *self = Self { log_start, durable, written: self.written.min(end), end }.checked();
    }

    fn checked(self) -> Self {
        assert!(
            self.log_start <= self.durable && self.durable <= self.end,
            "the positions are out of order: log start {}, durable {}, end {}",
            self.log_start,
            self.durable,
            self.end
        );
        self
    }
}
