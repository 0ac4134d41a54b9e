//! An empty replacement for the crate `chrono-tz`.
//!
//! openraft depends on `display-more`, which declares `chrono-tz` as a dependency but never uses
//! it. The original crate generates and compiles the tables of all time zones in each build.
