//! Fetch sessions (KIP-227): the broker remembers the partitions that a client fetches.
//!
//! A request then contains only changes, and a response only partitions that have changed. Without
//! sessions, a follower of a thousand partitions would send all of them many times per second.
//!
//! | session id, epoch | meaning |
//! |---|---|
//! | any, 0 | The request contains all partitions. It ends the session with this id and creates a
//! new one if there is room. |
//! | any, -1 | The request contains all partitions. It ends the session with this id. |
//! | id and epoch of a session | The request adds, changes and removes partitions of the session.
//! The epoch increases by 1. |
//!
//! The number of sessions is limited, and so is the number of partitions in all sessions. If the
//! cache is full, a new session evicts one that has been idle for a while. Failing that, it can
//! evict a less important session: followers are more important than consumers, and larger sessions
//! than smaller ones. Followers can evict consumers immediately. All other evictions require that
//! the session has existed for a while.
//!
//! A fetch does not read the idle partitions of a follower, see [`idle`].

mod cache;
mod idle;
mod session;

pub(super) use cache::FetchSessions;
pub(super) use idle::CaughtUpPartition;
pub(super) use session::{FetchContext, SessionOwner};
