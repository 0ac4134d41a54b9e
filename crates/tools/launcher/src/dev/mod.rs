//! `dmq dev`: a temporary cluster in this process, for the tests of an application.
//!
//! | module | contents |
//! |---|---|
//! | [`run`] | the order of the steps |
//! | [`cluster`] | starts and stops the metadata node and the broker |
//! | `settings` | the defaults for tests, and `--set` |
//! | `directory` | the temporary directory, and those that killed processes have left |
//! | `child` | the user's command and its environment |
//! | `signals` | receives signals, and finds out who sent them |

mod child;
pub mod cluster;
mod directory;
pub mod run;
pub mod settings;
mod signals;
