//! RPCs to other nodes: JSON over HTTP/1.1. Each purpose has its own persistent connection to a
//! peer.

mod connection;
mod context;
mod factory;
mod late_commits;
mod peer;

pub(crate) use connection::{Body, PeerError};
pub(crate) use context::PeerReport;
pub(crate) use factory::Peers;
pub(crate) use peer::{
    PROOF_HEADER, PeerClient, REQUEST_HEADER, SLOWDOWN_HEADER, STARTS_HEADER, STORAGE_ID_HEADER,
};
