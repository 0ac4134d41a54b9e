//! `cargo +nightly fuzz run jobs`

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::targets::run_guided("jobs", bytes));
