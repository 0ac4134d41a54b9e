//! `dmq schema`, and the use of schemas by the commands that read and write records.
//!
//! | module | contents |
//! |---|---|
//! | `command` | the subcommands |
//! | `registry` | the connection to the registry, and its errors |
//! | `show` | `list`, `get` and `diff` |
//! | `files` | reads a schema file with its imports |
//! | `check` | `check` and `add` |
//! | `stored_records` | `check --records` |
//! | `config`, `delete`, `usage` | the commands with these names |
//! | `transfer` | `import` and `export` |
//! | `scan` | reads all records of a topic, or a sample |
//! | `resolver` | finds and caches the schemas that records name |

mod check;
mod command;
mod config;
mod delete;
mod files;
mod registry;
mod resolver;
mod scan;
mod show;
mod stored_records;
mod transfer;
mod usage;

pub(crate) use command::SchemaCommand;
pub(crate) use registry::{Registry, VersionArg, name_version};
pub(crate) use resolver::SchemaResolver;
