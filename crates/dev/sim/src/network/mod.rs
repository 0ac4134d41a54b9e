//! A network between simulated hosts. It transmits byte streams, not packets.
//!
//! - `connection`: the state of a connection and of its two ends.
//! - `links`: latencies and partitions.
//! - `switch`: [`Network`], which delivers data once per simulated millisecond.
//! - `socket`: the sockets and listeners of processes.

mod connection;
mod links;
mod socket;
mod switch;
#[cfg(test)]
mod tests;
mod wakeups;

pub(crate) use switch::Network;
