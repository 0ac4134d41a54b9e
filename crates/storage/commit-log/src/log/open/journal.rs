//! Prepares the files of a log for the replay of its entries in the journal.

use std::collections::BTreeMap;

use common::Offset;

use super::{LogRecovery, Sizes};
use crate::{
    checkpoint::State, error::DiskError, journal::JournalLink, log::consistency::Inconsistency,
    segment::file_name,
};

impl LogRecovery {
    /// Reads the log's entries in the journal, and creates their segments if a crash lost them.
    pub(super) fn prepare_replay(
        &mut self,
        segment_files: &mut BTreeMap<Offset, Sizes>,
    ) -> Result<(), DiskError> {
        let incarnation = self.checkpoint.incarnation;
        self.replay
            .load(self.checkpoint.recovery_point, (!self.lacks_checkpoint()).then_some(incarnation))?;
        self.note((self.replay.highest_incarnation > incarnation).then_some(Inconsistency::TruncatedLater))?;
        self.was_fenced |= self.replay.link.as_ref().is_some_and(JournalLink::follows_failed_sync);
        self.check_ownership(segment_files)?;
        if self.checkpoint.state == State::Clean && !self.replay.bases().is_empty() {
            // The removal of the mark was still queued. It must precede any change of a segment.
            self.store_checkpoint()?;
        }
        for base in self.replay.bases() {
            (self.checkpoint.state, self.report.clean) = (State::Open, false);
            let sizes = segment_files.entry(base).or_default();
            if sizes.log.is_none() {
                let path = self.dir.join(file_name(base, "log"));
                self.files.create(&path).map_err(DiskError::during("create", &path))?;
                (sizes.log, self.replay.needs_sync) = (Some(0), true);
            }
        }
        Ok(())
    }
}
