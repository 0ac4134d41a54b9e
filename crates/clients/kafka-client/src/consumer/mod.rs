//! The consumer reads assigned partitions from given offsets.
//!
//! The position of a partition advances only over records that the consumer has returned. After a
//! leader change, the consumer resumes at the same position, so no record is skipped or repeated.
//!
//! | module | contents |
//! |---|---|
//! | `handle` | [`Consumer`]: assignment, positions and the records to return |
//! | `assigned_partition` | the state of a partition |
//! | `leaders` | connections and fetch sessions, and what to fetch next |
//! | `responses` | applies fetch responses to the partitions |
//! | `fetch` | encodes requests and decodes responses; no I/O |
//! | `fetched_records` | the records of one response and partition |

mod assigned_partition;
mod error;
mod fetch;
mod fetched_records;
mod handle;
mod leaders;
mod options;
mod responses;

pub use error::ConsumeError;
pub use fetched_records::FetchedRecords;
pub use fetched_records::complete_batches;
pub use handle::Consumer;
pub use options::{ConsumerOptions, IsolationLevel, StartAt};

#[cfg(test)]
mod tests;
