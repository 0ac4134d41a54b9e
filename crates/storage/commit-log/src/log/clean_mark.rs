//! Removes the clean-shutdown mark before the first change.
//!
//! This takes two syncs. A [`CleanMarkRemoval`] performs them without blocking the log. Without
//! that job, the first change removes the mark itself.

use std::sync::Arc;

use super::{Log, state::JobContext};
use crate::{checkpoint::State, error::LogError};

/// Removes the mark. Run it on any thread, then pass the result to
/// [`Log::complete_clean_mark_removal`].
#[derive(Debug)]
pub struct CleanMarkRemoval {
    context: Arc<JobContext>,
    generation: u64,
}

/// The result of a [`CleanMarkRemoval`].
#[derive(Debug)]
#[must_use = "pass it to `Log::complete_clean_mark_removal`"]
pub struct CleanMarkRemoved {
    context: Arc<JobContext>,
}

impl CleanMarkRemoval {
    /// Removes the mark. Returns `None` if a truncation has already removed it. If this fails, the
    /// log is fenced.
    pub fn run(self) -> Result<Option<CleanMarkRemoved>, LogError> {
        self.context.check()?;
        let Self { context, generation } = self;
        let written =
            context.checkpoint.write_for_job(generation, || Ok(()), |next| next.state = State::Open);
        let written = written.map_err(|error| context.fence(error))?;
        Ok(written.then_some(CleanMarkRemoved { context }))
    }
}

impl Log {
    /// Whether nothing has changed since a clean shutdown.
    pub fn is_clean(&self) -> bool {
        self.clean
    }

    /// Creates a job that removes the mark. Returns `None` if the log has no mark.
    pub fn plan_clean_mark_removal(&self) -> Option<CleanMarkRemoval> {
        let generation = self.context.checkpoint.generation();
        self.clean.then(|| CleanMarkRemoval { context: Arc::clone(&self.context), generation })
    }

    /// Completes the removal, so that changes do not have to wait for it.
    pub fn complete_clean_mark_removal(&mut self, done: CleanMarkRemoved) {
        self.clean &= !Arc::ptr_eq(&self.context, &done.context);
    }
}
