//! Named tasks. Every task in the workspace is spawned here, so that it has an owner and is stopped
//! at shutdown.
//!
//! - `kind`: [`TaskKind`], which determines when a task stops and what its failure means.
//! - `handle`: [`StopSignal`] and [`TaskHandle`], which connect a task with its owner.
//! - `output`: the result of a task.
//! - `registry`: [`Tasks`], which starts and stops all tasks of a process.
//!
//! If a critical task fails, panics or ends unexpectedly, the whole process shuts down. That is
//! preferable to a server that looks alive but only partly works.

mod handle;
mod kind;
mod output;
mod registry;

pub use handle::{StopSignal, TaskHandle};
pub use kind::TaskKind;
pub use output::panic_message;
pub use output::{CriticalTaskFailed, TaskOutput};
pub use registry::Tasks;

#[cfg(test)]
mod tests;
