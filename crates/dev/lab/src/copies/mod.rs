//! Groups that copy records in transactions: read, transform, write and commit offsets atomically.
//!
//! | module | contents |
//! |---|---|
//! | [`comparison`] | the checker: each record has one copy, in order. Pure |
//! | [`content`] | reads the content of topics, and transforms records |
//! | [`copier`] | a member of a group that copies its partitions |
//! | [`copy_group`] | a group, its topics, and its protocol |
//! | [`workload`] | a group for simulations |

mod comparison;
mod content;
mod copier;
pub(crate) mod copy_group;
pub(crate) mod workload;
