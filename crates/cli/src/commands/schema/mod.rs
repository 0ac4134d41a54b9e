//! `dmq schema`.
//!
//! | module | contents |
//! |---|---|
//! | `command` | the subcommands |
//! | `show` | `list`, `get` and `diff` |
//! | `check` | `check` and `add` |
//! | `config`, `delete`, `usage` | the commands with these names |
//! | `transfer` | `import` and `export` |

mod check;
mod command;
mod config;
mod delete;
mod file_args;
mod show;
mod transfer;
mod usage;

pub(crate) use command::SchemaCommand;
