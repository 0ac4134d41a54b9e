//! `dmq consume`: print the records of topics.
//!
//! | module | contents |
//! |---|---|
//! | `command` | arguments, and the ranges of offsets to read |
//! | `topics` | finds the topics by their names or by a regular expression |
//! | `position` | parses the arguments `--from` and `--to` |
//! | `filter` | the arguments `--grep` and `--where` |
//! | `reader` | reads partitions from start to end offsets |
//! | `key_lookup` | finds the partitions of a key, for `dmq produce --tombstone` |
//! | `group` | reads as a member of a consumer group |
//! | `printer` | passes fetched records to the crate `record-io`, which filters and prints them |
//! | `pipe` | detects that the reader of standard output has exited |

mod command;
mod filter;
mod group;
mod key_lookup;
mod pipe;
mod position;
mod printer;
mod reader;
mod topics;

pub(crate) use command::ConsumeCommand;
pub(crate) use filter::FilterArgs;
pub(crate) use key_lookup::find_key;
pub(crate) use position::parse_position;
pub(crate) use printer::schema_resolver;
