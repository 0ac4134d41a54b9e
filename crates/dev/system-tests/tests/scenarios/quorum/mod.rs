//! Metadata nodes as processes, without brokers.

mod failover;
mod leader_restart;
mod processes;
mod support;
