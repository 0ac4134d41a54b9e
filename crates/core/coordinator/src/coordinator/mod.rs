//! The coordinator of one partition of `__consumer_offsets`. One file per kind of request.

mod admin;
mod consumer;
mod load;
mod membership;
mod memory;
mod offsets;
mod share;
mod state;
mod streams;
mod tick;

pub use state::Coordinator;
