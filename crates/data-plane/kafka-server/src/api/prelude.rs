//! The names that the row of each API needs.

pub(super) use access::{Operation, ResourceType};
pub(super) use kafka_wire::ErrorCode;

pub(super) use super::shared::RequestContext;
pub(super) use crate::{
    admission::{DecodedRequest, RequestBody},
    cost::Cost,
    rights::{Guard, Verdict, allowed},
    row::Api,
    rules::{Audit, Need, Permission, Schedule},
};
