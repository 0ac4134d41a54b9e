//! The record workload and its checker.
//!
//! | module | contents |
//! |---|---|
//! | [`history`] | the checker: no record is lost, duplicated, reordered or invented. Pure |
//! | [`workload`] | idempotent producers with `acks=all` that record the result of each record |
//! | `rest_writer` | writers over REST, which add records to the same topic |
//! | `history_file` | the file with the history of a failed run |
//! | `failover` | the records around a fault, for a drawing. Pure |
//! | [`reader`] | a consumer that reads during the drill, and one that reads all at the end |

pub(crate) mod failover;
pub mod history;
mod history_file;
pub mod reader;
mod rest_writer;
pub mod state;
pub mod workload;
