//! `dmq topic copy`: writes the records of one topic to another.
//!
//! | module | contents |
//! |---|---|
//! | `command` | arguments, and the offsets to copy |
//! | `target` | finds, checks or creates the target |
//! | `source` | fetches the records, which the crate `record-io` writes and counts |

mod command;
mod source;
mod target;

pub(crate) use command::CopyArgs;
