//! The key-value store for users on this node. `metadata_core::kv` decides on the commands.
//!
//! | file | purpose |
//! |---|---|
//! | `service` | [`KvService`]: the interface for the REST handlers and for other nodes |
//! | `lane`, `window` | limit the proposals of the store, so that the metadata hardly waits |
//! | `forward` | sends commands to the controller and repeats them during a failover |
//! | `messages` | the forwarded commands and their results |
//! | `freshness` | proves how old the applied state is at most |
//! | `expiry` | ends sessions and keys, on the controller |
//!
//! Any node accepts any request. Reads are served from the applied state of the node. Writes go to
//! the controller.

mod expiry;
mod forward;
mod freshness;
mod lane;
mod messages;
mod service;
mod window;

pub(crate) use messages::{ForwardedCommand, ForwardedResult};
pub(crate) use service::{KvService, ReadRequirements, StateError, Turn};
