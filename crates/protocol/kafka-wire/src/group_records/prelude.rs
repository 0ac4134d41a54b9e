//! Imports of the generated records.

pub(super) use std::ops::RangeInclusive;

pub(super) use bytes::Bytes;
pub(super) use uuid::Uuid;

pub(super) use crate::{
    codec::{DecodeError, Decoder, EncodeError, Encoder, Struct},
    coordinator_record::{CoordinatorRecordKey, CoordinatorRecordValue},
};
