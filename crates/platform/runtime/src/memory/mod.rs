//! Divides the memory limit of a process among its pools, caches and stored states.
//!
//! Each of them is a [`MemoryShare`] with a row in `table`, and takes its size from
//! [`MemoryShare::bytes`]. The limit itself is private to this crate, so that no size can follow it
//! without being part of the sum that the tests check.

mod limit;
mod sizes;
mod table;
#[cfg(test)]
mod tests;

pub use limit::{LIMIT_VARIABLE, machine_memory, threads_max};
pub(crate) use limit::{configured_limit, memory_limit};
pub use sizes::{DividedLimit, divide_limit_in_process};
pub use table::{MemoryShare, Role};
