//! `dmq dev`: a temporary cluster in this process, for the tests of an application.
//!
//! | module | contents |
//! |---|---|
//! | [`command`] | the arguments, and the order of the steps |
//! | [`cluster`] | starts and stops the metadata node and the broker |
//! | [`settings`] | the defaults for tests, and `--set` |
//! | [`directory`] | the temporary directory, and those that killed processes have left |
//! | [`child`] | the user's command and its environment |
//! | [`signals`] | receives signals, and finds out who sent them |

mod child;
mod cluster;
mod command;
mod directory;
mod settings;
mod signals;

pub(crate) use command::DevCommand;
