//! Fetch sessions (KIP-227): the broker remembers the partitions that a client fetches.
//!
//! A request then contains only changes, and a response only partitions that have changed. Without
//! sessions, a consumer of a thousand partitions would send all of them many times per second.
//!
//! | session id, epoch | meaning |
//! |---|---|
//! | any, 0 | The request contains all partitions. It ends the session with this id and creates a
//! new one if there is room. |
//! | any, -1 | The request contains all partitions. It ends the session with this id. |
//! | id and epoch of a session | The request adds, changes and removes partitions of the session.
//! The epoch increases by 1. |
//!
//! The number of sessions is limited, and each owner has a fair share of their memory. A client
//! that gets no session sends full requests. If the cache is full, a new session evicts one that
//! has been idle for a while. Failing that, it evicts one of the consumer with the most sessions,
//! or a smaller one of its own owner that has existed for a while.
//!
//! A partition is idle once the consumer has all of its records. Fetches then do not visit it
//! until it has an event, the consumer lists it, or the [`ReadConditions`] change.

mod cache;
mod session;

pub(super) use cache::FetchSessions;
pub(super) use session::{FetchContext, ReadConditions};
