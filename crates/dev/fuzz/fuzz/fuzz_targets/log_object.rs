//! `cargo +nightly fuzz run log_object`

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::targets::run_guided("log_object", bytes));
