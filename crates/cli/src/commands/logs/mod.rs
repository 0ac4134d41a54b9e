//! `dmq logs`: the log lines of brokers and metadata nodes, merged by time.
//!
//! | module | contents |
//! |---|---|
//! | [`command`] | the flags, the choice of the source, and the output |
//! | [`files`] | reads the files of `dmq up`, which remain after a process has stopped |
//! | [`servers`] | requests the recent lines that each process keeps in memory |
//! | [`selection`] | the processes and lines to show |

mod command;
mod files;
mod selection;
mod servers;

pub(crate) use command::LogsCommand;
