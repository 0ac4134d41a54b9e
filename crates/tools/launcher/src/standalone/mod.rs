//! `dmq standalone`: one broker for application tests, configured like the image `apache/kafka`.
//!
//! | module | contents |
//! |---|---|
//! | `environment` | reads `server.properties` and the `KAFKA_*` variables |
//! | [`variables`] | translates these settings, and refuses those that it cannot honour |
//! | `listeners` | the settings that describe listeners |
//! | `kafka_only` | the settings of Kafka that have no equivalent |
//! | [`run`] | runs the broker and its metadata node |

mod environment;
mod kafka_only;
mod listeners;
pub mod run;
#[cfg(test)]
mod tests;
pub mod variables;
