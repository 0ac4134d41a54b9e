//! `POST /api/v1/transactions`: writes records to several topics. The brokers serve this request.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::{NewRecord, SchemaChoice, WrittenRecord};

/// Records that become visible together or not at all.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TransactionRequest {
    /// The records of each topic. A topic can occur several times.
    pub topics: Vec<TopicRecords>,
}

/// Records for one topic.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TopicRecords {
    /// Name of the topic.
    pub topic: String,
    /// The records. Records of the same partition are written in this order.
    pub records: Vec<NewRecord>,
    /// The `keySchema` of records that have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_schema: Option<Box<SchemaChoice>>,
    /// The `valueSchema` of records that have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_schema: Option<Box<SchemaChoice>>,
}

/// The positions of the records, in request order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TransactionResponse {
    /// The records of each topic.
    pub topics: Vec<WrittenTopicRecords>,
}

/// Records that were written to one topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WrittenTopicRecords {
    /// Name of the topic.
    pub topic: String,
    /// The position of each record.
    pub records: Vec<WrittenRecord>,
}
