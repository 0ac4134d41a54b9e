//! SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677).
//!
//! ```text
//!   client                                             server
//!     | -- n,,n=alice,r=<client nonce> ---------------->  ClientFirst::parse, Exchange::start
//!     | <- r=<both nonces>,s=<salt>,i=<iterations> -----  its reply
//!     | -- c=biws,r=<both nonces>,p=<proof> ----------->  Exchange::finish
//!     | <- v=<signature> -------------------------------  ScramLogin
//! ```
//!
//! - Only [`Exchange::finish`] returns a principal, and only for a valid proof. An exchange has no
//!   state that means "finished".
//! - The exchange for an unknown user looks the same as for a wrong password.
//! - User names and passwords are not normalized (SASLprep), as in Kafka and most of its clients.

mod client;
mod credential;
mod exchange;
mod hash;
mod message;

pub use client::{ClientKeys, client_first};
pub use credential::{InvalidScramCredential, ScramCredential, ScramKeys};
pub use exchange::{Decoy, Exchange, ScramError, ScramLogin};
pub use hash::ScramMechanism;
pub use message::ClientFirst;
