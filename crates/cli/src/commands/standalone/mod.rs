//! `dmq standalone`: one broker for application tests, configured like the image `apache/kafka`.
//!
//! | module | contents |
//! |---|---|
//! | [`variables`] | translates the `KAFKA_*` variables, and refuses those that it cannot honour |
//! | [`listeners`] | the variables that describe listeners |
//! | [`command`] | runs the broker and its metadata node |

mod command;
mod listeners;
#[cfg(test)]
mod tests;
mod variables;

pub(crate) use command::StandaloneCommand;
