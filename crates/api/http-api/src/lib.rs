//! The [`routes`], requests and responses of the REST APIs of metadata nodes and brokers.
//!
//! Each resource has its own file. Request types reject unknown fields. Response types accept them,
//! so an older client understands a newer server. Types such as `Partition`, `Event` and ids come
//! from `common` and `metadata-core` and are exposed unchanged as part of the API contract.
//!
//! JSON names are in camelCase, times are Unix milliseconds, and ids are numbers. An error is a
//! [`Problem`] with a stable [`ErrorCode`]. The code determines the HTTP status and whether a retry
//! makes sense.
//!
//! This crate is cold (see `[profile.release]`). Functions that run for each request or record are
//! `#[inline]`, so that their callers compile them with optimization.

// The comments of the fields become their descriptions in the OpenAPI documents.
#![warn(missing_docs)]

pub mod acls;
pub mod audit;
pub mod backups;
pub mod broker_configs;
pub mod brokers;
pub mod cluster;
pub mod connections;
pub mod controller;
pub mod dead_letters;
pub mod diagnosis;
pub mod elections;
pub mod evidence;
pub mod features;
mod forwarded_user;
pub mod group_configs;
pub mod group_reading;
pub mod groups;
pub mod headers;
pub mod health;
pub mod heartbeat;
pub mod history;
pub mod holds;
pub mod internal_topics;
pub mod isr;
pub mod kv;
pub mod logs;
pub mod members;
pub mod openapi;
mod partition_change;
pub mod problem;
pub mod producer_ids;
pub mod query;
pub mod queues;
pub mod quotas;
pub mod raft;
pub mod reassignments;
pub mod records;
mod rejection;
pub mod rights;
pub mod route;
pub mod routes;
pub mod schemas;
pub mod storage;
pub mod suspicions;
pub mod tiers;
pub mod topics;
pub mod transactions;
mod unknown_path;
pub mod users;
pub mod would_refuse;

pub use brokers::{BrokerInfo, RegisterBrokerRequest, RegisterBrokerResponse};
pub use cluster::{AccessImage, ClusterImage, ClusterMetadata, Delta, DeltaSet};
pub use controller::ControllerInfo;
pub use forwarded_user::ForwardedUser;
pub use health::{Check, Livez, ProcessRole, Readiness};
pub use heartbeat::{HeartbeatRequest, HeartbeatResponse};
pub use history::HistoryEntry;
pub use partition_change::PartitionChangeResult;
pub use problem::{ErrorCode, Problem, Retry};
pub use raft::{RaftLogEntry, RaftMember, RaftState, RaftStatus, StorageKind};
pub use storage::{MetadataPush, PushAck, StorageStatus, UpdateType};
pub use topics::{AlterTopicRequest, CreateTopicRequest, PartitionLeader, TopicInfo};
pub use unknown_path::{unknown_method_hint, unknown_path_hint};
