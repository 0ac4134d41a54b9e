//! Fuzz targets for all parsers of untrusted bytes, from the network or from a disk, and a runner
//! for them on stable Rust.
//!
//! A [`Target`] is a function that accepts any bytes. It must not panic, must finish quickly, and
//! must not exceed its memory limits. There are three ways to run the same targets:
//! - `tests/short.rs` in the test suite: a fixed number of executions with the same inputs;
//! - `cargo xtask fuzz --seconds 60`: the [`runner`] of this crate, for any duration;
//! - `cargo +nightly fuzz run batch` in this directory: guided by coverage (run `cargo install
//!   cargo-fuzz` first).
//!
//! A new target needs a file in [`targets`], a line in [`targets::ALL`], and a file and a table in
//! `fuzz/` for the guided form.

pub mod mutate;
pub mod runner;
mod target;
pub mod targets;

pub use target::{Limits, Target, nothing_to_repair};
