//! The Raft quorum. The rest of the node uses only [`Consensus`]. openraft implements the protocol,
//! and its types stay in this module and in the adapter to `store`.
//!
//! | module | purpose |
//! |---|---|
//! | `consensus`, `propose`, `propose_kv`, `read`, `members` | the facade |
//! | `start`, `config` | start; timings and limits |
//! | `admission`, `member_records` | first start; the database of each member, and lost ones |
//! | `forward` | commands for the key-value store on their way to the leader |
//! | `leader`, `failover` | the known leader; early elections when the leader's process has ended |
//! | `timers` | heartbeats; longer timeouts while the quorum is slow |
//! | `elections`, `terms` | the last elections and leaders, for people |
//! | `bounds`, `senders` | checks of the numbers and the senders of RPCs |
//! | `step_down` | stepping down while the database accepts no writes |
//! | `term_reset` | recovery of a quorum that has stored a forged term |
//! | `recovery` | a new quorum after most databases were lost |
//! | `progress`, `metrics` | the progress of the members; counters |
//! | `machine` | applying entries, snapshots |
//! | `log_store` | openraft's log storage on top of `store` |
//! | `async_runtime` | the runtime of openraft |
//! | `net`, `inbound`, `wire`, `identity` | RPCs to and from other nodes, and their format |

mod admission;
mod async_runtime;
pub(crate) mod bounds;
pub(crate) mod config;
mod consensus;
mod elections;
mod error;
mod failover;
mod forward;
mod hint;
pub(crate) mod identity;
pub(crate) mod inbound;
mod leader;
pub(crate) mod log_store;
pub(crate) mod machine;
mod member_records;
mod members;
mod metrics;
pub(crate) mod net;
mod progress;
mod propose;
mod propose_kv;
mod read;
pub(crate) mod recovery;
mod senders;
mod start;
mod status;
mod step_down;
pub(crate) mod term_reset;
mod terms;
#[cfg(test)]
mod tests;
mod timers;
pub(crate) mod types;
pub(crate) mod wire;

pub(crate) use admission::{Admission, AdmissionError};
pub(crate) use consensus::Consensus;
pub(crate) use error::{MembershipError, ProposeError, ReadError, RpcRefusal};
pub(crate) use hint::{LeaderAddress, LeaderHint};
pub(crate) use propose_kv::KvWrite;
pub(crate) use start::{ConsensusConfig, ConsensusError};
pub(crate) use status::{LogEntryView, RaftStatus, Role};
pub(crate) use timers::SessionClock;
