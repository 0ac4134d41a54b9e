//! `cargo +nightly fuzz run key_value`

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::targets::run_guided("key_value", bytes));
