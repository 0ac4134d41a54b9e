//! Operations on topics and their records.

pub mod copy;
pub mod lookup;
pub mod position;
pub mod replica_counts;
pub mod tier_sizes;
pub mod trim;
pub mod warnings;
