//! Detects panics. tokio catches panics in tasks, so a run would otherwise continue.

use std::{
    panic,
    sync::{Mutex, PoisonError},
};

static FIRST: Mutex<Option<String>> = Mutex::new(None);

/// Records all panics of this process from now on.
pub(crate) fn record() {
    let default = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        FIRST.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_with(|| info.to_string());
        default(info);
    }));
}

/// Returns the message of the first panic.
pub(crate) fn first() -> Option<String> {
    FIRST.lock().unwrap_or_else(PoisonError::into_inner).clone()
}
