//! The arguments, the output and the exit codes that `dmq` and `dmq-lab` share.

pub mod connection;
pub mod connector;
pub mod contexts;
pub mod denials;
pub mod drills;
pub mod durations;
pub mod exit;
pub mod kafka;
mod measurements;
pub mod output;
pub mod security;
pub mod services;
pub mod yaml;
