//! `cargo +nightly fuzz run json_schema`

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::targets::run_guided("json_schema", bytes));
