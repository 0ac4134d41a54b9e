//! The stage of an owner: loading, serving, or failed to load.

use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicBool, Ordering},
};

/// The stage of an owner. The owner sets it, and other tasks read it through clones.
#[derive(Debug, Clone, Default)]
pub(crate) struct Stage {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    serves: AtomicBool,
    /// The error from the last load attempt. The owner keeps retrying.
    load_error: Mutex<Option<String>>,
}

impl Stage {
    /// Records that the owner is serving requests.
    pub(super) fn serve(&self) {
        self.set_load_error(None);
        self.shared.serves.store(true, Ordering::Release);
    }

    /// Records that the owner is reloading the state.
    pub(super) fn load(&self) {
        self.shared.serves.store(false, Ordering::Release);
    }

    /// Records that the state could not be loaded.
    pub(super) fn fail(&self, error: String) {
        self.set_load_error(Some(error));
    }

    /// Whether the owner serves requests.
    pub(crate) fn serves(&self) -> bool {
        self.shared.serves.load(Ordering::Acquire)
    }

    /// Returns the error from the last load attempt, if it failed.
    pub(crate) fn load_error(&self) -> Option<String> {
        self.shared.load_error.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The state as a metric label.
    pub(crate) fn label(&self) -> &'static str {
        match self.load_error() {
            _ if self.serves() => "active",
            None => "loading",
            Some(_) => "failed",
        }
    }

    fn set_load_error(&self, error: Option<String>) {
        *self.shared.load_error.lock().unwrap_or_else(PoisonError::into_inner) = error;
    }
}
