//! A database in memory, for simulations and for tests that do not exercise disks. Like the other
//! databases, it outlives the processes that open it, and a crash loses only what was not
//! committed.
//!
//! - `database`: [`MemoryDatabase`], its connections and its faults.
//! - `tables`: the rows, and how each step changes them.

mod database;
mod tables;

pub use database::{MemoryDatabase, MemoryFault};
