//! The requests of clients: their limits, and their effect on the owner of the queue.

pub mod catalog;
pub mod commands;
pub mod convert;
pub mod enqueue;
pub mod page;
pub mod schedules;
pub mod take;
