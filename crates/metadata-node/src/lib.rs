//! A metadata node: a voter of the Raft quorum that keeps the metadata of the cluster, with the
//! REST API for users, brokers and other nodes. Start with `OVERVIEW.md` in this crate.
//!
//! - `node`: start, wiring and shutdown, also for `dmq dev`; `options`: command-line options.
//! - `raft`: the quorum, behind the facade `Consensus`.
//! - [`store`]: the log, the vote, snapshots and the SQL projection, on SQLite or Postgres.
//! - `http`: the REST API and the RPCs between nodes.
//! - `leadership`: the tasks of the controller: broker sessions, failure detection and pushes.
//! - `kv`: the key-value store for users: write forwarding, reads with freshness guarantees, and
//!   expiry.
//! - `simulation`: runs a node on a simulated host.
//! - `audit`: sends the events of this node to the audit log.
//! - `metrics`: the Prometheus metrics.

mod audit;
mod http;
mod kv;
mod leadership;
mod metrics;
mod node;
mod options;
mod raft;
pub mod store;

pub use node::simulation;
pub use node::{EmbeddedNode, create_quorum, read_database, read_quorum_id, reset_term, run};
pub use options::Options;
pub use raft::{recovery::StoredMetadata, term_reset::TermChange};
