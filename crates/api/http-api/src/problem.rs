//! Errors as `application/problem+json` (RFC 9457) with a stable code.

use std::{borrow::Cow, collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Whether a client can retry a request after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Retry {
    /// The same request would fail again.
    Never,
    /// The same request may succeed later. It changed nothing.
    Later,
    /// Another node must process the request. The headers identify that node if it is known;
    /// otherwise the client must discover it.
    OtherNode,
    /// The request may have taken effect. Retry it only with the same `Idempotency-Key`, or read
    /// the state first.
    OnlyWithIdempotencyKey,
}

macro_rules! error_codes {
    ($($(#[$doc:meta])* $name:ident = $status:literal, $title:literal, $retry:ident;)*) => {
        /// Every code that a problem can have. The meaning of a code never changes. New versions
        /// may add codes.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
        #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
        pub enum ErrorCode {
            $($(#[$doc])* $name,)*
            /// A code that this version does not know. Servers never send it.
            #[serde(other)]
            Unknown,
        }

        impl ErrorCode {
            /// All codes that servers send.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The HTTP status of this code.
            pub const fn status(self) -> u16 {
                match self {
                    $(Self::$name => $status,)*
                    Self::Unknown => 500,
                }
            }

            /// A short description, which is the same for every occurrence.
            pub const fn title(self) -> &'static str {
                match self {
                    $(Self::$name => $title,)*
                    Self::Unknown => "Unknown problem",
                }
            }

            /// Whether the client can retry the request.
            pub const fn retry(self) -> Retry {
                match self {
                    $(Self::$name => Retry::$retry,)*
                    Self::Unknown => Retry::Never,
                }
            }

            const fn variant(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)*
                    Self::Unknown => "Unknown",
                }
            }
        }
    };
}

error_codes! {
    /// The body is not valid JSON, or has an unknown field, a wrong type or a missing field.
    InvalidRequest = 400, "Invalid request body", Never;
    /// A path segment, query parameter or header is invalid.
    InvalidParameter = 400, "Invalid parameter", Never;
    /// The topic name has an invalid character or length, or collides with another name: `.` and
    /// `_` are indistinguishable in metric names.
    InvalidTopicName = 400, "Invalid topic name", Never;
    /// The number of partitions is out of range, or lower than the current number.
    InvalidPartitions = 400, "Invalid number of partitions", Never;
    /// The replication factor is out of range, or higher than the number of brokers.
    InvalidReplicationFactor = 400, "Invalid replication factor", Never;
    /// The replica assignment is invalid.
    InvalidAssignment = 400, "Invalid replica assignment", Never;
    /// The setting is unknown, or its value is out of range.
    InvalidConfig = 400, "Invalid setting", Never;
    /// The group id is invalid.
    InvalidGroupId = 400, "Invalid group id", Never;
    /// The broker registration has an invalid field.
    InvalidRegistration = 400, "Invalid broker registration", Never;
    /// The feature level cannot be set.
    InvalidFeatureLevel = 400, "Invalid feature level", Never;
    /// The ACL has an invalid field.
    InvalidAcl = 400, "Invalid ACL", Never;
    /// The password, the token or the number of iterations is invalid.
    InvalidCredential = 400, "Invalid credential", Never;
    /// The quota has an invalid entity, name or value.
    InvalidQuota = 400, "Invalid quota", Never;
    /// The quorum membership change is invalid.
    InvalidMembership = 400, "Invalid membership change", Never;
    /// The record cannot be written.
    InvalidRecord = 400, "Invalid record", Never;
    /// The client has not logged in, or its password, token or certificate is not valid.
    NotAuthenticated = 401, "Not authenticated", Never;
    /// The user lacks a permission.
    PermissionDenied = 403, "Permission denied", Never;
    /// The request came from a web page on another site, or the `Host` header names an unknown
    /// host.
    CrossSite = 403, "Request from another site", Never;
    /// The request lacks proof that it comes from the broker it names.
    BrokerNotAuthenticated = 403, "Broker is not authenticated", Never;
    /// The console does not accept changes.
    ReadOnly = 403, "Read-only console", Never;
    /// The topic is internal and cannot be changed.
    InternalTopic = 403, "Internal topic", Never;
    /// The topic has `deletion.protection=true`.
    TopicDeletionDisabled = 403, "Topic is protected from deletion", Never;
    /// The topic has `read.only=true`, or the request requires that setting and the topic lacks it.
    ReadOnlyTopic = 403, "Conflict with the topic's read-only setting", Never;
    /// The path does not exist.
    NotFound = 404, "No such resource", Never;
    /// The topic does not exist.
    UnknownTopic = 404, "Unknown topic", Never;
    /// The topic does not have this partition.
    UnknownPartition = 404, "Unknown partition", Never;
    /// The broker is not registered.
    UnknownBroker = 404, "Unknown broker", Never;
    /// The metadata node is not a member of the quorum.
    UnknownNode = 404, "Unknown metadata node", Never;
    /// The user does not exist, or does not have this password or token.
    UnknownCredential = 404, "Unknown credential", Never;
    /// The consumer group does not exist.
    UnknownGroup = 404, "Unknown group", Never;
    /// The key does not exist in the key-value store.
    UnknownKey = 404, "Unknown key", Never;
    /// The key-value store session does not exist or has ended.
    UnknownSession = 404, "Unknown session", Never;
    /// The job queue does not exist.
    UnknownQueue = 404, "Unknown queue", Never;
    /// The job does not exist or has ended.
    UnknownJob = 404, "Unknown job", Never;
    /// The schedule does not exist.
    UnknownSchedule = 404, "Unknown schedule", Never;
    /// The path does not support this method. The `Allow` header lists the supported methods.
    MethodNotAllowed = 405, "Method not allowed", Never;
    /// The topic already exists.
    TopicAlreadyExists = 409, "Topic already exists", Never;
    /// The user already has a token with this name.
    TokenAlreadyExists = 409, "Token already exists", Never;
    /// Another live process uses this broker id.
    DuplicateBrokerId = 409, "Broker id is in use", Later;
    /// A newer registration replaced the caller's. Register again.
    StaleBrokerEpoch = 409, "Stale broker epoch", Never;
    /// The broker still has replicas.
    BrokerHoldsReplicas = 409, "Broker holds replicas", Never;
    /// The broker is still running and would register again if it were removed.
    BrokerRunning = 409, "Broker is running", Never;
    /// The caller is not the partition leader, or has an old leader epoch.
    FencedLeaderEpoch = 409, "Fenced leader epoch", Never;
    /// The partition has changed since the caller read it. Read it again, then retry with the new
    /// version.
    InvalidUpdateVersion = 409, "Partition changed concurrently", Never;
    /// The proposed ISR lacks the leader, or contains a duplicate or a broker without a replica.
    InvalidIsr = 400, "Invalid ISR", Never;
    /// A replica in the proposed ISR is not eligible.
    IneligibleReplica = 409, "Replica may not join the ISR", Never;
    /// The partition has no reassignment to cancel.
    NoReassignmentInProgress = 404, "No reassignment in progress", Never;
    /// The console is already running another drill.
    DrillRunning = 409, "A drill is running", Later;
    /// The console is already draining brokers or rebalancing the cluster.
    MovesRunning = 409, "A drain or a rebalance is running", Later;
    /// Another quorum membership change is in progress.
    MembershipChangeInProgress = 409, "Membership change in progress", Later;
    /// The group has members. Its offsets can be changed only when all of them have left.
    GroupNotEmpty = 409, "Group has members", Never;
    /// A reset or deletion of the share group would lose dead letters that are not written yet.
    DeadLettersPending = 409, "Dead letters are pending", Never;
    /// A redrive has left some of the selected dead letters, and has sent the others. The problem
    /// also has all members of a successful response.
    RedriveIncomplete = 409, "Redrive is incomplete", Never;
    /// The lease has expired, and other readers have received its records.
    LeaseExpired = 409, "Lease has ended", Never;
    /// A job with the same id but a different body already exists.
    JobExists = 409, "Job exists", Never;
    /// The key's revision or value differs from the one that the request requires.
    RevisionMismatch = 409, "Revision mismatch", Never;
    /// The value of the key is not an integer, so it cannot be a counter.
    NotANumber = 409, "Not a number", Never;
    /// The metadata as of the requested time can no longer be reconstructed.
    HistoryGone = 410, "Metadata is too old", Never;
    /// No broker remembers which client wrote the record.
    TraceGone = 410, "Writer of the record is unknown", Never;
    /// An earlier attempt of the request took effect, but its results have been dropped.
    ResultGone = 410, "Result is no longer stored", Never;
    /// The request body is larger than the limit.
    PayloadTooLarge = 413, "Request body too large", Never;
    /// The record is larger than the topic's limit.
    RecordTooLarge = 413, "Record too large", Never;
    /// The `Content-Type` header names a type other than JSON.
    UnsupportedMediaType = 415, "Unsupported media type", Never;
    /// The offset is outside the partition's log.
    OffsetOutOfRange = 416, "Offset out of range", Never;
    /// The request is for another cluster.
    WrongCluster = 421, "Wrong cluster", Never;
    /// The idempotency key was already used for a different request.
    IdempotencyKeyReused = 422, "Idempotency key was used before", Never;
    /// The client has exhausted a quota. The `Retry-After` header and `retryAfterMs` indicate how
    /// long to wait before retrying. Nothing changed.
    QuotaExceeded = 429, "Quota exceeded", Later;
    /// The change would exceed a limit of the cluster.
    LimitExceeded = 422, "Limit exceeded", Never;
    /// The server encountered a bug. See its log for details.
    Internal = 500, "Internal error", Later;
    /// The node is not the controller.
    NotController = 503, "Not the controller", OtherNode;
    /// The node has just started and cannot serve its state yet.
    NotReady = 503, "Not ready", Later;
    /// The quorum did not confirm a linearizable read in time.
    QuorumUnavailable = 503, "No quorum", Later;
    /// The node's proposal queue is full. The request changed nothing.
    Overloaded = 503, "Overloaded", Later;
    /// Fewer replicas than `min.insync.replicas` are in sync. Nothing was written.
    NotEnoughReplicas = 503, "Not enough in-sync replicas", Later;
    /// The group's coordinator is not available or is still loading its state.
    CoordinatorNotAvailable = 503, "Group coordinator is not available", Later;
    /// The partition currently has no leader.
    LeaderNotAvailable = 503, "Partition has no leader", Later;
    /// The partition leader is not responding. Nothing was written.
    LeaderUnreachable = 503, "Partition leader is unreachable", Later;
    /// The node's database is not responding, or the partition leader's disk is not accepting
    /// writes. Nothing was written.
    StorageUnavailable = 503, "Storage unavailable", Later;
    /// The process is shutting down.
    ShuttingDown = 503, "Shutting down", OtherNode;
    /// The write may or may not take effect. The node lost its leadership or its quorum while it
    /// waited for the commit.
    CommitUnknown = 504, "Outcome unknown", OnlyWithIdempotencyKey;
    /// The key-value store has reached its maximum size. Deletions are still possible.
    StoreFull = 507, "Store full", Never;
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_words(f, self.variant(), '_', char::to_ascii_uppercase)
    }
}

/// Writes a `CamelCase` name as words with `separator` between them.
fn write_words(
    f: &mut impl fmt::Write,
    variant: &str,
    separator: char,
    case: fn(&char) -> char,
) -> fmt::Result {
    for (position, character) in variant.chars().enumerate() {
        if position > 0 && character.is_ascii_uppercase() {
            f.write_char(separator)?;
        }
        f.write_char(case(&character))?;
    }
    Ok(())
}

/// An error response. The additional `fields` name the object, the value and the limit:
/// `topicName`, `field`, `value`, `bound`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// A URI that identifies the kind of problem: `urn:dmq:problem:topic-already-exists`.
    #[serde(rename = "type")]
    pub kind: Cow<'static, str>,
    /// A short description of the kind of problem.
    pub title: Cow<'static, str>,
    /// The HTTP status code.
    pub status: u16,
    /// A sentence that explains this occurrence.
    pub detail: String,
    /// The stable error code for programs.
    pub code: ErrorCode,
    /// Additional members that name the object, the value and the limit.
    #[serde(flatten)]
    pub fields: BTreeMap<String, Value>,
}

impl Problem {
    /// The member that names the internal topic partition that a coordinator cannot load.
    pub const CANNOT_BE_LOADED: &str = "cannotBeLoaded";

    /// Creates a problem without additional members.
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        let mut kind = String::from("urn:dmq:problem:");
        // Writing to a String cannot fail.
        let _ = write_words(&mut kind, code.variant(), '-', char::to_ascii_lowercase);
        Self {
            kind: kind.into(),
            title: code.title().into(),
            status: code.status(),
            detail: detail.into(),
            code,
            fields: BTreeMap::new(),
        }
    }

    /// Adds a member that names an object, a value or a limit. `name` must not be a standard
    /// member.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        assert!(!matches!(name, "type" | "title" | "status" | "detail" | "code"), "{name} is taken");
        self.fields.insert(name.to_owned(), value.into());
        self
    }

    /// Whether the error is transient because a leader or coordinator is changing or loading its
    /// state. The request changed nothing and may succeed within seconds, on this node or another.
    pub fn is_temporary(&self) -> bool {
        self.status == 503
            && matches!(self.code.retry(), Retry::Later | Retry::OtherNode)
            && !self.fields.contains_key(Self::CANNOT_BE_LOADED)
    }

    /// Returns the value of the `Retry-After` header in seconds, if the problem has
    /// `retryAfterMs`.
    pub fn retry_after_seconds(&self) -> Option<u64> {
        Some(self.fields.get("retryAfterMs")?.as_u64()?.div_ceil(1_000))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.detail)
    }
}

impl std::error::Error for Problem {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn display_is_the_serialized_name() {
        for code in ErrorCode::ALL {
            assert_eq!(serde_json::to_value(code).unwrap(), code.to_string());
            assert!((400..=599).contains(&code.status()), "{code}");
        }
    }

    /// HTTP clients and proxies do not retry a 404, and programs take it as a deletion.
    #[test]
    fn no_temporary_error_has_the_status_404() {
        for code in ErrorCode::ALL {
            assert!(code.status() != 404 || code.retry() != Retry::Later, "{code}");
        }
    }

    #[test]
    fn problem_is_flat_and_round_trips() {
        let problem =
            Problem::new(ErrorCode::TopicAlreadyExists, "topic `a` already exists").with("topicName", "a");
        let json = serde_json::to_value(&problem).unwrap();
        assert_eq!(
            json,
            serde_json::json!({
                "type": "urn:dmq:problem:topic-already-exists",
                "title": "Topic already exists",
                "status": 409,
                "detail": "topic `a` already exists",
                "code": "TOPIC_ALREADY_EXISTS",
                "topicName": "a",
            })
        );
        assert_eq!(serde_json::from_value::<Problem>(json).unwrap(), problem);
    }

    #[test]
    fn the_time_until_a_retry_is_rounded_up() {
        let problem = Problem::new(ErrorCode::QuotaExceeded, "wait");
        assert_eq!(problem.retry_after_seconds(), None);
        assert_eq!(problem.with("retryAfterMs", 1_001).retry_after_seconds(), Some(2));
    }

    #[test]
    fn only_changes_of_leaders_and_coordinators_are_temporary() {
        let is_temporary = |code| Problem::new(code, "x").is_temporary();
        for code in [ErrorCode::CoordinatorNotAvailable, ErrorCode::LeaderNotAvailable, ErrorCode::NotReady] {
            assert!(is_temporary(code), "{code}");
        }
        for code in [ErrorCode::UnknownGroup, ErrorCode::CommitUnknown, ErrorCode::Internal] {
            assert!(!is_temporary(code), "{code}");
        }
        let damaged =
            Problem::new(ErrorCode::CoordinatorNotAvailable, "x").with(Problem::CANNOT_BE_LOADED, 7);
        assert!(!damaged.is_temporary());
    }

    #[test]
    fn unknown_codes_of_newer_servers_are_accepted() {
        let json = r#"{"type":"x","title":"x","status":418,"detail":"x","code":"TEAPOT"}"#;
        let problem: Problem = serde_json::from_str(json).unwrap();
        assert_eq!(problem.code, ErrorCode::Unknown);
        assert_eq!(problem.status, 418);
    }
}
