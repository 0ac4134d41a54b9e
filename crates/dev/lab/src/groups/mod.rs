//! Consumer groups under test.
//!
//! | module | contents |
//! |---|---|
//! | [`history`] | the checker of owners, committed offsets and consumed records. Pure |
//! | [`member`] | a member that reads, commits, and records its partitions |
//! | [`group`] | a group: starts, stops and crashes members, and reads their offsets |
//! | [`rest_group`] | a group that is read over REST |
//! | [`stability`] | waits until a group is stable again, or has consumed all records |
//! | [`workload`] | groups for simulations |

pub(crate) mod group;
pub(crate) mod history;
pub(crate) mod member;
pub(crate) mod rest_group;
pub(crate) mod stability;
pub(crate) mod workload;
