//! [`ConnectionPool`]: the open connections of a server, shared fairly between their owners.
//!
//! The user of a new connection is unknown, and can share its address with an attacker. A full
//! pool therefore refuses no connection. It closes the idlest one of the owner that has the most.
//!
//! One task serves each connection. Code in that task finds the client that pays for its work with
//! [`current_client`], so a new handler cannot forget to pass it on.

mod pool;
mod ranking;

pub use pool::record_request_with_turns;
pub use pool::{
    ConnectionLimits, ConnectionPool, ConnectionSlot, begin_rating, current_client, record_request,
};
