//! `dmq topic copy`: writes the records of one topic to another.
//!
//! | module | contents |
//! |---|---|
//! | `command` | arguments, and the offsets to copy |
//! | `target` | finds, checks or creates the target |
//! | `copier` | reads and writes the records |
//! | `ledger` | counts what the target has confirmed; no I/O |

mod command;
mod copier;
mod ledger;
mod target;

pub(crate) use command::CopyArgs;
