//! Tests of a log on a simulated disk: compared with a simple model, and with crashes, errors and
//! damage at each call.

mod backlog;
mod basics;
mod compaction;
mod compaction_rules;
mod concurrent_jobs;
mod crash;
mod damage;
mod golden;
mod inspect;
mod intact;
mod journal;
mod mixed_files;
mod model;
mod page_cache;
mod producer_snapshot;
mod repair;
mod segment_age;
mod segment_swap;
mod shortage;
mod start_over;
mod support;
mod transactions;
mod unapplied;
mod write_behind;
