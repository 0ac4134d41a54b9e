//! `dmq standalone`: one broker for application tests, configured like the image `apache/kafka`.
//!
//! | module | contents |
//! |---|---|
//! | [`variables`] | translates the `KAFKA_*` variables, and refuses those that it cannot honour |
//! | `listeners` | the variables that describe listeners |
//! | [`run`] | runs the broker and its metadata node |

mod environment;
mod listeners;
pub mod run;
#[cfg(test)]
mod tests;
pub mod variables;
