//! One file or directory for each noun of the command line.

pub(crate) mod acl;
pub(crate) mod audit;
pub(crate) mod backup;
pub(crate) mod bench;
pub(crate) mod broker;
pub(crate) mod cert;
pub(crate) mod client_config;
pub(crate) mod cluster;
pub(crate) mod completion;
pub(crate) mod console;
pub(crate) mod consume;
pub(crate) mod context;
pub(crate) mod dev;
pub(crate) mod doctor;
pub(crate) mod drill;
pub(crate) mod group;
pub(crate) mod health;
pub(crate) mod job;
pub(crate) mod kv;
pub(crate) mod log;
pub(crate) mod logs;
pub(crate) mod metadata;
pub(crate) mod metadata_node;
pub(crate) mod mirror;
mod mirror_failure;
mod mirror_schemas;
pub(crate) mod node;
pub(crate) mod produce;
pub(crate) mod quota;
pub(crate) mod raft;
pub(crate) mod role;
pub(crate) mod schema;
pub(crate) mod shared;
pub(crate) mod standalone;
pub(crate) mod top;
pub(crate) mod topic;
pub(crate) mod transaction;
pub(crate) mod up;
pub(crate) mod user;
pub(crate) mod version;

use shared::{
    cells::{name_of, summary},
    time::{age, utc, utc_or_number},
};
