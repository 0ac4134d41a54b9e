//! The key-value store: `/api/v1/kv/...`. All metadata nodes and all brokers serve these requests.

use common::{Revision, SessionId, pool::Owner};
use metadata_core::kv::{
    InvalidJson, InvalidKey, JsonText, Key, KeyEntry, KvBatch, KvCondition, KvOperation, KvRejection, present,
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use crate::{ErrorCode, Problem, query::Consistency};

/// Maximum time that a request can wait for a change, in ms.
pub const WAIT_MS_MAX: u64 = 60_000;
/// Prefix of the keys that define the clusters and topics to mirror. Brokers act on these keys with
/// full permissions, so only administrators can write them.
pub const MIRROR_KEYS: &str = "_mirrors/";
/// Maximum number of keys or changes in one response.
pub const PAGE_MAX: usize = 1_000;

/// A key with its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyInfo {
    /// The key.
    pub key: String,
    /// The value: any JSON.
    #[schema(value_type = serde_json::Value)]
    pub value: JsonText,
    /// Revision of the last write. It increases with each write, so it can serve as a fencing token
    /// for locks.
    pub revision: Revision,
    /// Revision at which the key was created.
    pub created_revision: Revision,
    /// The session that owns the key. The key is deleted when the session ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<SessionId>,
    /// Time to live in ms, measured from the last write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// The party whose share of the store contains the key. Only snapshots have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub owner: Option<Owner>,
    /// Upper bound on the staleness of this response, in ms: it reflects every change acknowledged
    /// longer ago than that. Absent in lists or if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_ms: Option<u64>,
}

impl KeyInfo {
    /// Describes an entry of the store.
    pub fn new(key: &Key, entry: &KeyEntry) -> Self {
        Self {
            key: key.as_str().to_owned(),
            value: entry.value.clone(),
            revision: entry.revision,
            created_revision: entry.created_revision,
            session: entry.session,
            ttl_ms: entry.ttl_ms,
            owner: None,
            stale_ms: None,
        }
    }
}

/// The keys with a prefix, at one revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyList {
    /// The keys in ascending order.
    pub keys: Vec<KeyInfo>,
    /// The value of `after` for the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Revision of the store. Changes after it are not in the list.
    pub revision: Revision,
    /// Upper bound on the staleness of this response, in ms. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_ms: Option<u64>,
}

/// `PUT /api/v1/kv/keys/{key}`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PutKeyRequest {
    /// New value: any JSON of at most 64 KiB.
    #[schema(value_type = serde_json::Value)]
    pub value: Box<RawValue>,
    /// Write only if the key has this revision. 0: only if it does not exist. `null` is refused,
    /// because it usually comes from a failed read.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(nullable = false)]
    pub if_revision: Option<Revision>,
    /// The session that owns the key. The key is deleted when the session ends.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(nullable = false)]
    pub session: Option<SessionId>,
    /// Delete the key this long after its last write, in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// With `ifRevision: 0`, how long to wait for an existing key to be deleted, in ms (up to
    /// 60,000).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_wait_ms: Option<u64>,
}

/// `POST /api/v1/kv/keys/{key}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AddRequest {
    /// Number to add to the integer value. A missing key counts as 0.
    pub add: i64,
}

/// The result of a write, or of an operation in a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WriteResult {
    /// Value after `add` and `get`. Absent if the key does not exist.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub value: Option<JsonText>,
    /// Revision of the key after the operation. 0: the key does not exist.
    pub revision: Revision,
}

/// The result of a deletion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeleteResult {
    /// Whether the key existed.
    pub deleted: bool,
    /// Revision of the store after the deletion.
    pub revision: Revision,
}

/// A batch of operations that take effect atomically, at a single revision.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BatchRequest {
    /// Conditions. All of them must hold.
    #[serde(rename = "if", default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<BatchCondition>,
    /// Operations to run, in order, if all conditions hold.
    #[serde(rename = "do", default, skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<BatchOperation>,
    /// Operations to run if any condition fails.
    #[serde(rename = "else", default, skip_serializing_if = "Vec::is_empty")]
    pub otherwise: Vec<BatchOperation>,
}

/// A condition of a batch. All given parts must match.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BatchCondition {
    /// Key.
    pub key: String,
    /// Expected revision of the key. 0: the key must not exist.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(nullable = false)]
    pub revision: Option<Revision>,
    /// Expected value of the key. The JSON text must match exactly, ignoring whitespace.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub value: Option<Box<RawValue>>,
}

/// An operation of a batch.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum BatchOperation {
    /// Set a value.
    Put(PutOperation),
    /// Add to an integer.
    Add(AddOperation),
    /// Delete a key, if it exists.
    Delete(KeyOperation),
    /// Read a key. The result reflects earlier operations in the batch.
    Get(KeyOperation),
}

/// Sets a value.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PutOperation {
    /// Key.
    pub key: String,
    /// New value: any JSON of at most 64 KiB.
    #[schema(value_type = serde_json::Value)]
    pub value: Box<RawValue>,
    /// The session that owns the key. The key is deleted when the session ends.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(nullable = false)]
    pub session: Option<SessionId>,
    /// Delete the key this long after its last write, in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
}

/// Adds to an integer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AddOperation {
    /// Key.
    pub key: String,
    /// Number to add.
    pub by: i64,
}

/// An operation whose only argument is the key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KeyOperation {
    /// Key.
    pub key: String,
}

/// The result of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchResult {
    /// Whether all conditions held. If not, the results are those of the `else` operations.
    pub succeeded: bool,
    /// One result per operation.
    pub results: Vec<WriteResult>,
    /// Revision of the change. If nothing changed, the current revision of the store.
    pub revision: Revision,
}

/// `POST /api/v1/kv/sessions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StartSessionRequest {
    /// The session ends if it is not renewed within this time, in ms: 1,000 to 86,400,000.
    pub ttl_ms: u64,
}

/// A session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SessionInfo {
    /// Id of the session.
    pub session: SessionId,
    /// The session ends if it is not renewed within this time, in ms.
    pub ttl_ms: u64,
}

/// A change to a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyChangeInfo {
    /// The key.
    pub key: String,
    /// New value. Absent if the key was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub value: Option<JsonText>,
    /// Whether the key was deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// Revision of the change. All changes of a batch have the same revision.
    pub revision: Revision,
}

/// The changes after a revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChangeList {
    /// Whether changes are missing because `since` is too old. If so, read all keys again, and
    /// continue with the revision of that response.
    pub reset: bool,
    /// The changes, oldest first.
    pub changes: Vec<KeyChangeInfo>,
    /// The value of `since` for the next request.
    pub revision: Revision,
}

/// The state of the store on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KvStatus {
    /// Revision of the last change.
    pub revision: Revision,
    /// Number of keys. Like the other sizes, it is absent unless the caller has Describe permission
    /// on the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<usize>,
    /// Maximum number of keys.
    pub keys_max: usize,
    /// Total size of all keys and values, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<usize>,
    /// Maximum total size of all keys and values, in bytes.
    pub bytes_max: usize,
    /// Number of sessions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sessions: Option<usize>,
    /// Upper bound on the staleness of this response, in ms. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_ms: Option<u64>,
}

/// Parameters of `GET /api/v1/kv/keys/{key}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct KeyQuery {
    /// Consistency of the response.
    #[serde(default)]
    #[param(inline, required = false)]
    pub consistency: Consistency,
    /// Maximum staleness of the response in ms. The node waits until its state is recent enough.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_staleness_ms: Option<u64>,
    /// Wait until the node has reached this revision, for example that of your own last write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_revision: Option<Revision>,
    /// Wait until the key has changed after this revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_revision: Option<Revision>,
    /// Maximum time to wait for the change, in ms: at most 60,000. On timeout, the current value is
    /// returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_wait_ms: Option<u64>,
}

/// Parameters of `DELETE /api/v1/kv/keys/{key}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct DeleteKeyQuery {
    /// Delete the key only if it has this revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_revision: Option<Revision>,
}

/// Parameters of `POST /api/v1/kv/batch`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct BatchQuery {
    /// For restores: charge the keys to this owner, such as `User:alice`, even beyond its share.
    /// Requires Alter on the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[param(value_type = Option<String>)]
    pub owner: Option<Owner>,
}

/// Parameters of `GET /api/v1/kv/keys`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct KeysQuery {
    /// Return only keys that begin with this text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[param(required = false)]
    pub prefix: String,
    /// Return only keys that sort after this one, for pagination.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[param(required = false)]
    pub after: String,
    /// Maximum number of keys: 1 to 1,000. Default: 1,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
    /// Consistency of the response.
    #[serde(default)]
    #[param(inline, required = false)]
    pub consistency: Consistency,
    /// Maximum staleness of the response in ms. The node waits until its state is recent enough.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_staleness_ms: Option<u64>,
    /// Wait until the node has reached this revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_revision: Option<Revision>,
}

/// Parameters of `GET /api/v1/kv/changes`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ChangesQuery {
    /// Return only changes to keys that begin with this text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[param(required = false)]
    pub prefix: String,
    /// Return the changes after this revision.
    pub since: Revision,
    /// Maximum time to wait for a change, in ms: at most 60,000.
    #[serde(default)]
    #[param(required = false)]
    pub max_wait_ms: u64,
}

/// Parameters of `GET /api/v1/kv/stream`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct KvStreamQuery {
    /// Send only changes to keys that begin with this text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[param(required = false)]
    pub prefix: String,
    /// Send the changes after this revision. Default: send all keys first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Revision>,
}

/// Parses and validates a key from a request.
///
/// # Errors
/// Returns `INVALID_PARAMETER` if the key is invalid.
#[inline]
pub fn parse_key(text: &str) -> Result<Key, Problem> {
    Key::new(text).map_err(|error| {
        let problem = Problem::new(ErrorCode::InvalidParameter, error.to_string()).with("parameter", "key");
        match error {
            InvalidKey::Length { length } => problem.with("value", length),
            InvalidKey::Characters => problem,
        }
    })
}

/// Validates a value from a request.
///
/// # Errors
/// Returns `PAYLOAD_TOO_LARGE` or `INVALID_REQUEST`.
#[inline]
pub fn parse_value(json: &RawValue) -> Result<JsonText, Problem> {
    JsonText::new(json.get()).map_err(|error| {
        let code = match error {
            InvalidJson::TooLarge { .. } => ErrorCode::PayloadTooLarge,
            InvalidJson::TooDeep { .. } | InvalidJson::Syntax { .. } => ErrorCode::InvalidRequest,
        };
        Problem::new(code, error.to_string()).with("field", "value")
    })
}

impl TryFrom<BatchRequest> for KvBatch {
    type Error = Problem;

    #[inline]
    fn try_from(request: BatchRequest) -> Result<Self, Problem> {
        let condition = |it: BatchCondition| {
            // Such a condition would always hold, so a missing fencing token would guard nothing.
            if it.revision.is_none() && it.value.is_none() {
                let detail = "a condition needs `revision` or `value`";
                return Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "if"));
            }
            let value = it.value.as_deref().map(parse_value).transpose()?;
            Ok::<_, Problem>(KvCondition { key: parse_key(&it.key)?, revision: it.revision, value })
        };
        let operations = |all: Vec<BatchOperation>| all.into_iter().map(KvOperation::try_from);
        Ok(Self {
            conditions: request.conditions.into_iter().map(condition).collect::<Result<_, _>>()?,
            operations: operations(request.operations).collect::<Result<_, _>>()?,
            otherwise: operations(request.otherwise).collect::<Result<_, _>>()?,
        })
    }
}

impl TryFrom<BatchOperation> for KvOperation {
    type Error = Problem;

    #[inline]
    fn try_from(operation: BatchOperation) -> Result<Self, Problem> {
        Ok(match operation {
            BatchOperation::Put(put) => Self::Put {
                key: parse_key(&put.key)?,
                value: parse_value(&put.value)?,
                session: put.session,
                ttl_ms: put.ttl_ms,
            },
            BatchOperation::Add(add) => Self::Add { key: parse_key(&add.key)?, by: add.by },
            BatchOperation::Delete(it) => Self::Delete { key: parse_key(&it.key)? },
            BatchOperation::Get(it) => Self::Get { key: parse_key(&it.key)? },
        })
    }
}

impl From<KvRejection> for Problem {
    fn from(rejection: KvRejection) -> Self {
        let detail = rejection.to_string();
        match rejection {
            KvRejection::NotANumber { key } => {
                Self::new(ErrorCode::NotANumber, detail).with("key", key.as_str())
            }
            KvRejection::StoreFull { what, value, bound } => Self::new(ErrorCode::StoreFull, detail)
                .with("what", what)
                .with("value", value)
                .with("bound", bound),
            KvRejection::ShareFull { owner, what, value, bound } => Self::new(ErrorCode::StoreFull, detail)
                .with("owner", owner.to_string())
                .with("what", what)
                .with("value", value)
                .with("bound", bound),
            KvRejection::UnknownSession { session } => {
                Self::new(ErrorCode::UnknownSession, detail).with("session", session.to_string())
            }
            KvRejection::LimitExceeded { what, value, bound } => Self::new(ErrorCode::LimitExceeded, detail)
                .with("what", what)
                .with("value", value)
                .with("bound", bound),
            KvRejection::IdempotencyKeyReused { request_id } => {
                Self::new(ErrorCode::IdempotencyKeyReused, detail)
                    .with("idempotencyKey", request_id.to_string())
            }
        }
    }
}

/// Returns the problem for a condition that does not hold.
pub fn revision_mismatch(key: &Key, revision: Revision) -> Problem {
    let state = if revision == Revision::default() {
        "does not exist".to_owned()
    } else {
        format!("has revision {revision}")
    };
    Problem::new(ErrorCode::RevisionMismatch, format!("key `{key}` {state}"))
        .with("key", key.as_str())
        .with("revision", revision.0)
}

/// Returns the problem for the repetition of a batch whose results have been dropped.
pub fn result_gone(succeeded: bool, revision: Revision) -> Problem {
    let detail = format!(
        "the batch was already applied at revision {revision}, but its results have been dropped; \
         read the keys instead"
    );
    Problem::new(ErrorCode::ResultGone, detail).with("succeeded", succeeded).with("revision", revision.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_converted_and_checked() {
        let json = r#"{
            "if": [{"key": "a", "revision": 0}, {"key": "b", "value": {"x" : 1}}],
            "do": [{"put": {"key": "a", "value": [1, 2], "ttlMs": 1000}}, {"add": {"key": "n", "by": -1}}],
            "else": [{"delete": {"key": "a"}}, {"get": {"key": "b"}}]
        }"#;
        let batch = KvBatch::try_from(serde_json::from_str::<BatchRequest>(json).unwrap()).unwrap();
        assert_eq!(batch.conditions[1].value, Some(JsonText::new(r#"{"x":1}"#).unwrap()));
        let KvOperation::Put { value, ttl_ms, .. } = &batch.operations[0] else { panic!("{batch:?}") };
        assert_eq!((value.get(), *ttl_ms), ("[1,2]", Some(1_000)));
        assert_eq!(batch.otherwise.len(), 2);
        let null: BatchCondition = serde_json::from_str(r#"{"key": "a", "value": null}"#).unwrap();
        assert_eq!(null.value.unwrap().get(), "null", "null is a condition, a missing value is not");

        for (json, code) in [
            (r#"{"if": [{"key": "a"}], "do": []}"#, ErrorCode::InvalidRequest),
            (r#"{"do": [{"get": {"key": ""}}]}"#, ErrorCode::InvalidParameter),
            (r#"{"do": [{"put": {"key": "a", "value": "\ud800"}}]}"#, ErrorCode::InvalidRequest),
        ] {
            let request: BatchRequest = serde_json::from_str(json).unwrap();
            assert_eq!(KvBatch::try_from(request).unwrap_err().code, code, "{json}");
        }
        assert!(serde_json::from_str::<BatchRequest>(r#"{"do": [{"get": {"name": "a"}}]}"#).is_err());
    }

    #[test]
    fn null_does_not_remove_a_condition_or_a_session() {
        for json in [
            r#"{"if": [{"key": "a", "revision": null}], "do": []}"#,
            r#"{"if": [{"key": "a", "revision": null, "value": 1}], "do": []}"#,
            r#"{"do": [{"put": {"key": "a", "value": 1, "session": null}}]}"#,
        ] {
            assert!(serde_json::from_str::<BatchRequest>(json).is_err(), "{json}");
        }
    }

    #[test]
    fn a_value_keeps_its_text_in_a_response() {
        let info = KeyInfo {
            key: "a".to_owned(),
            value: JsonText::new("[1.0, 12345678901234567890123]").unwrap(),
            revision: Revision(2),
            created_revision: Revision(1),
            session: None,
            ttl_ms: None,
            owner: None,
            stale_ms: Some(3),
        };
        let json = concat!(
            r#"{"key":"a","value":[1.0,12345678901234567890123],"#,
            r#""revision":2,"createdRevision":1,"staleMs":3}"#
        );
        assert_eq!(serde_json::to_string(&info).unwrap(), json);
        assert_eq!(serde_json::from_str::<KeyInfo>(json).unwrap(), info);
    }
}
