//! `dmq logs`: the log lines of brokers and metadata nodes, merged by time.
//!
//! | module | contents |
//! |---|---|
//! | [`files`] | reads the files of `dmq up`, which remain after a process has stopped |
//! | [`servers`] | requests the recent lines that each process keeps in memory |
//! | [`selection`] | the processes and lines to show |

pub mod files;
pub mod selection;
pub mod servers;
