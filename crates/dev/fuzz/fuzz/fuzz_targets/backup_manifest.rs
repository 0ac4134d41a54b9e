//! `cargo +nightly fuzz run backup_manifest`

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::targets::run_guided("backup_manifest", bytes));
