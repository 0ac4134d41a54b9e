//! Commits that Postgres confirms with a warning.
//!
//! If `pg_cancel_backend` interrupts the wait for a synchronous standby, the commit succeeds, and
//! only a warning says that it may not be replicated. sqlx exposes warnings only as events of
//! `tracing`, so each commit runs with a subscriber that receives them.

use std::sync::{Arc, Mutex};

use runtime::lock::abort_if_poisoned;
use tracing::{
    Dispatch, Event, Level, Metadata, Subscriber, field::Field, instrument::WithSubscriber as _,
    level_filters::LevelFilter, span,
};

use crate::store::database::DatabaseError;

/// Receives the warnings of one connection.
#[derive(Clone)]
pub(super) struct CommitWarnings {
    dispatch: Dispatch,
    last: Arc<LastWarning>,
}

impl CommitWarnings {
    pub(super) fn new() -> Self {
        let last = Arc::new(LastWarning::default());
        Self { dispatch: Dispatch::new(Arc::clone(&last)), last }
    }

    /// Runs a statement that commits. After a warning, its outcome is unknown.
    pub(super) async fn check<T>(
        self,
        commit: impl Future<Output = Result<T, DatabaseError>>,
    ) -> Result<T, DatabaseError> {
        let result = commit.with_subscriber(self.dispatch).await;
        let warning = abort_if_poisoned(self.last.0.lock()).take();
        warning.map_or(result, |warning| Err(DatabaseError::Lost(warning)))
    }
}

/// The text depends on the server's language, so any warning counts. The session then commits again
/// with a plain `COMMIT`, which causes no harmless warnings.
#[derive(Default)]
struct LastWarning(Mutex<Option<String>>);

impl Subscriber for LastWarning {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == "sqlx::postgres::notice" && *metadata.level() <= Level::WARN
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::WARN)
    }

    fn event(&self, event: &Event<'_>) {
        if self.enabled(event.metadata()) {
            event.record(&mut |_: &Field, text: &dyn std::fmt::Debug| {
                *abort_if_poisoned(self.0.lock()) = Some(format!("a commit caused the warning {text:?}"));
            });
        }
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}
