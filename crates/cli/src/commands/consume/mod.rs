//! `dmq consume`: print the records of a topic.
//!
//! | module | contents |
//! |---|---|
//! | `command` | arguments, and the ranges of offsets to read |
//! | `position` | parses the arguments `--from` and `--to` |
//! | `filter` | the arguments `--grep` and `--where` |
//! | `reader` | reads partitions from start to end offsets |
//! | `tail` | selects the last records of all partitions |
//! | `group` | reads as a member of a consumer group |
//! | `printer` | filters and prints records |
//! | `pipe` | detects that the reader of standard output has exited |
//! | `format` | templates and JSON |

mod command;
mod filter;
mod format;
mod group;
mod pipe;
mod position;
mod printer;
mod reader;
mod tail;

pub(crate) use command::ConsumeCommand;
pub(crate) use filter::{Filter, FilterArgs};
pub(crate) use position::Position;
pub(crate) use reader::{Reader, select_partitions};
