//! Raft's timeouts grow while the quorum is slow, so that it keeps its leader.
//!
//! | module | purpose |
//! |---|---|
//! | `adaptive` | [`AdaptiveTimers`], which the rest of the node uses |
//! | `slowdown` | decides by which factor the timeouts are longer than configured |
//! | `clock` | the clock of openraft, which runs slower by this factor |
//! | `session_clock` | the clock of sessions, which stops while no majority responds |
//! | `heartbeats` | the leader's heartbeats, which also measure the delays |
//!
//! Safety does not depend on any of this. The timers only decide when a node stands for election,
//! and when a leader stops accepting requests. ADR 0007 has the reasons for the design.

mod adaptive;
mod clock;
pub(super) mod heartbeats;
mod session_clock;
mod slowdown;

pub(crate) use self::{adaptive::AdaptiveTimers, clock::RaftInstant, session_clock::SessionClock};
