//! `dmq consume`: print the records of topics.
//!
//! | module | contents |
//! |---|---|
//! | `command` | arguments, and the ranges of offsets to read |
//! | `topics` | finds the topics by their names or by a regular expression |
//! | `position` | parses the arguments `--from` and `--to` |
//! | `filter` | the arguments `--grep` and `--where` |
//! | `reader` | reads partitions from start to end offsets |
//! | `tail` | selects the last records of all partitions |
//! | `group` | reads as a member of a consumer group |
//! | `printer` | filters and prints records |
//! | `notes` | reports the schemas of records, and failures to decode them |
//! | `pipe` | detects that the reader of standard output has exited |
//! | `format` | templates and JSON |

mod command;
mod filter;
mod format;
mod group;
mod notes;
mod pipe;
mod position;
mod printer;
mod reader;
mod tail;
mod topics;

pub(crate) use command::ConsumeCommand;
pub(crate) use filter::{Filter, FilterArgs};
pub(crate) use position::Position;
pub(crate) use reader::{Reader, select_partitions};
