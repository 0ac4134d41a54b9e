//! Tests of brokers with real metadata nodes, in simulated time. See "Write a scenario" in
//! `docs/develop/simulation.md`.
//!
//! All of them are in one binary, because linking the servers takes longer than most tests.
//! `cargo test -p sim --test scenarios share_groups` runs one module.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, reason = "test helpers may panic")]

mod admin;
mod altered_files;
mod bit_rot;
mod consumer_groups;
mod controllers;
mod cut_off;
mod databases;
mod dead_letters;
mod deletions;
mod diagnosis;
mod gray_failures;
mod group_reading;
mod groups;
mod jobs;
mod kafka;
mod key_watches;
mod lifecycle;
mod many_entries;
mod memory;
mod own_client;
mod permissions;
mod producer_ids;
mod quorum_identity;
mod quotas;
mod replaced_leader;
mod rest;
mod restarts;
mod restores;
mod retention;
mod schema_owner;
mod share_groups;
mod simulator;
mod size;
mod stale_metadata;
mod streams_groups;
mod support;
mod throttle;
mod tombstones;
mod transactions;
mod undo;
mod unsure;
mod uptime;
mod waiting_records;
