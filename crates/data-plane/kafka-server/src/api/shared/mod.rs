//! Code shared by several APIs.

pub(crate) mod acls;
mod audit;
pub(crate) mod configs;
mod context;
pub(crate) mod features;
pub(crate) mod fields;
pub(super) mod group_configs;
pub(crate) mod groups;
mod loggers;
pub(crate) mod operations;
pub(crate) mod quota_entities;
mod quotas;
mod refusal;
pub(crate) mod request_items;
pub(crate) mod share_offsets;
pub(crate) mod share_states;
pub(crate) mod topics;
mod transactions;

pub(crate) use context::{Client, METADATA_WAIT, RequestContext, join_pieces};
pub(crate) use refusal::{Refusal, error_fields};
