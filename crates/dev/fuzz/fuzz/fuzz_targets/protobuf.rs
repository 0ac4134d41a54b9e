//! `cargo +nightly fuzz run protobuf`

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::targets::run_guided("protobuf", bytes));
