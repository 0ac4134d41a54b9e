//! The result of a task.

use std::{any::Any, error::Error, fmt};

/// The value that a task returns: nothing, or a `Result` with an error.
pub trait TaskOutput: Send + 'static {
    /// Returns the error message if the task has failed.
    fn failure(self) -> Option<String>;
}

impl TaskOutput for () {
    fn failure(self) -> Option<String> {
        None
    }
}

impl<E: fmt::Display + Send + 'static> TaskOutput for Result<(), E> {
    fn failure(self) -> Option<String> {
        self.err().map(|error| error.to_string())
    }
}

/// Returns the text that was passed to `panic!`.
pub fn panic_message(panic: &(dyn Any + Send)) -> &str {
    panic
        .downcast_ref::<&'static str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("(no message)")
}

/// A critical task has failed, so the process had to stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CriticalTaskFailed {
    pub task: &'static str,
    /// The reason, for example "panicked: ...".
    pub detail: String,
}

impl fmt::Display for CriticalTaskFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "task `{}` {}", self.task, self.detail)
    }
}

impl Error for CriticalTaskFailed {}
