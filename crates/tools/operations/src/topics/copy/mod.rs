//! `dmq topic copy`: writes the records of one topic to another.
//!
//! | module | contents |
//! |---|---|
//! | `run` | the options, the order of the steps, and the offsets to copy |
//! | `target` | finds, checks or creates the target |
//! | `denials` | extends the DENY ACLs of the source to the target |
//! | `source` | fetches the records, which the crate `record-io` writes and counts |

mod denials;
mod run;
mod source;
mod target;

pub use run::{CopyOptions, CopyReport, copy_topic};
