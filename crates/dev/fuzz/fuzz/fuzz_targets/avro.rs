//! `cargo +nightly fuzz run avro`

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::targets::run_guided("avro", bytes));
