//! `cargo +nightly fuzz run replication`

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::targets::run_guided("replication", bytes));
