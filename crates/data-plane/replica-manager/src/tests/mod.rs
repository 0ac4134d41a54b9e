//! Tests of settings and failures on a partition with a simulated disk.

mod data_dir_failure;
mod extreme_settings;
mod page_cache;
mod setting_effects;
