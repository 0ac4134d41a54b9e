//! Paths of both REST APIs: route templates with `{name}` placeholders, and functions that fill
//! them in.

use std::fmt::Write as _;

use access::scram::ScramMechanism;
use common::{BrokerId, NodeId, Offset, PartitionId, SessionId, TopicId};

/// The current controller.
pub const CONTROLLER: &str = "/api/v1/metadata/controller";
/// The metadata of the whole cluster, or the changes since a version.
pub const CLUSTER: &str = "/api/v1/metadata/cluster";
/// All topics.
pub const TOPICS: &str = "/api/v1/metadata/topics";
/// One topic.
pub const TOPIC: &str = "/api/v1/metadata/topics/{name}";
/// Deleted topics that can be restored.
pub const DELETED_TOPICS: &str = "/api/v1/metadata/deleted-topics";
/// One deleted topic.
pub const DELETED_TOPIC: &str = "/api/v1/metadata/deleted-topics/{id}";
/// The leader of one partition.
pub const PARTITION_LEADER: &str = "/api/v1/metadata/topics/{name}/partitions/{partition}/leader";
/// All brokers.
pub const BROKERS: &str = "/api/v1/metadata/brokers";
/// One broker.
pub const BROKER: &str = "/api/v1/metadata/brokers/{id}";
/// Settings of one broker.
pub const CONFIGS_OF_BROKER: &str = "/api/v1/metadata/brokers/{id}/configs";
/// Settings that apply to all brokers.
pub const BROKER_CONFIGS: &str = "/api/v1/metadata/broker-configs";
/// Groups that have their own settings.
pub const GROUP_CONFIGS: &str = "/api/v1/metadata/group-configs";
/// Settings of one group.
pub const CONFIGS_OF_GROUP: &str = "/api/v1/metadata/groups/{group}/configs";
/// ACLs.
pub const ACLS: &str = "/api/v1/metadata/acls";
/// All users with passwords or API tokens.
pub const USERS: &str = "/api/v1/metadata/users";
/// One user. The name is given without the `User:` prefix.
pub const USER: &str = "/api/v1/metadata/users/{user}";
/// The password of one user.
pub const USER_PASSWORD: &str = "/api/v1/metadata/users/{user}/password";
/// The SCRAM keys derived from a user's password. Used by brokers.
pub const USER_CREDENTIALS: &str = "/api/v1/metadata/users/{user}/credentials";
/// A user's password for one SCRAM mechanism.
pub const USER_CREDENTIAL: &str = "/api/v1/metadata/users/{user}/credentials/{mechanism}";
/// The API tokens of one user.
pub const USER_TOKENS: &str = "/api/v1/metadata/users/{user}/tokens";
/// One API token.
pub const USER_TOKEN: &str = "/api/v1/metadata/users/{user}/tokens/{token}";
/// One of a user's roles. The name is given without the `Role:` prefix.
pub const USER_ROLE: &str = "/api/v1/metadata/users/{user}/roles/{role}";
/// Quotas of users, client ids and addresses.
pub const QUOTAS: &str = "/api/v1/metadata/quotas";
/// Heartbeats from one broker.
pub const HEARTBEAT: &str = "/api/v1/metadata/heartbeat/{brokerId}";
/// ISR changes.
pub const ISR: &str = "/api/v1/metadata/isr";
/// Reports about brokers that may have crashed.
pub const SUSPICIONS: &str = "/api/v1/metadata/suspicions";
/// Leader epochs of topics into which another log is imported.
pub const LEADER_EPOCHS: &str = "/api/v1/metadata/leader-epochs";
/// Pointers to the records of partitions in object storage.
pub const TIERS: &str = "/api/v1/metadata/tiers";
/// The complete metadata including user secrets, for backups.
pub const SNAPSHOT: &str = "/api/v1/metadata/snapshot";
/// All keys of the key-value store at one revision, for backups.
pub const KEY_SNAPSHOT: &str = "/api/v1/metadata/key-snapshot";
/// The revision of the key-value store, which a restore raises.
pub const KEY_REVISION: &str = "/api/v1/metadata/key-revision";
/// Partition leader elections.
pub const ELECTIONS: &str = "/api/v1/metadata/elections";
/// Reassignments of replicas to other brokers.
pub const REASSIGNMENTS: &str = "/api/v1/metadata/reassignments";
/// Internal topics, which brokers create on demand.
pub const INTERNAL_TOPICS: &str = "/api/v1/metadata/internal-topics";
/// Blocks of producer ids for brokers.
pub const PRODUCER_IDS: &str = "/api/v1/metadata/producer-ids";
/// The feature level.
pub const FEATURES: &str = "/api/v1/metadata/features";
/// The history of metadata events.
pub const HISTORY: &str = "/api/v1/metadata/history";
/// Differences in the metadata between two points in time.
pub const DIFF: &str = "/api/v1/metadata/diff";

/// The Raft state of the node that responds.
pub const RAFT_STATUS: &str = "/api/v1/raft/status";
/// The Raft log.
pub const RAFT_LOG: &str = "/api/v1/raft/log";
/// Recent election events, as seen by the responding node.
pub const RAFT_EVENTS: &str = "/api/v1/raft/events";
/// Recent leader terms, as seen by the responding node.
pub const RAFT_TERMS: &str = "/api/v1/raft/terms";
/// Members of the Raft quorum.
pub const RAFT_MEMBERS: &str = "/api/v1/raft/members";
/// One member of the Raft quorum.
pub const RAFT_MEMBER: &str = "/api/v1/raft/members/{id}";
/// Replaces the lost database of a member.
pub const RAFT_MEMBER_REPLACE: &str = "/api/v1/raft/members/{id}/replace";
/// Transfers leadership to another member.
pub const RAFT_TRANSFER_LEADER: &str = "/api/v1/raft/transfer-leader";

/// Broker API: entries for the audit log.
pub const AUDIT: &str = "/api/v1/audit";
/// Broker API: notifications from the controller.
pub const STORAGE_METADATA: &str = "/api/v1/storage/metadata";
/// Broker API: the state of the broker and its replicas.
pub const STORAGE_STATUS: &str = "/api/v1/storage/status";
/// `GET`: the settings that a broker was started with.
pub const STORAGE_SETTINGS: &str = "/api/v1/storage/settings";
/// Broker API: the logs on the broker's disk, for metadata recovery.
pub const STORAGE_LOGS: &str = "/api/v1/storage/logs";
/// Broker API: the records that retention and compaction must not remove yet.
pub const STORAGE_HOLDS: &str = "/api/v1/storage/holds";
/// Broker API: the share groups whose dead letters the broker cannot write.
pub const STORAGE_BLOCKED_GROUPS: &str = "/api/v1/storage/blocked-groups";
/// Broker API: the broker's copy of the metadata, including user secrets.
pub const STORAGE_SNAPSHOT: &str = "/api/v1/storage/snapshot";

/// Broker API: the connected Kafka clients.
pub const CONNECTIONS: &str = "/api/v1/connections";
/// Broker API: write records to a topic.
pub const RECORDS: &str = "/api/v1/topics/{topic}/records";
/// Broker API: read the records of one partition.
pub const PARTITION_RECORDS: &str = "/api/v1/topics/{topic}/partitions/{partition}/records";
/// Broker API: the client that wrote a record.
pub const RECORD_TRACE: &str = "/api/v1/topics/{topic}/partitions/{partition}/records/{offset}/trace";
/// Broker API: the clients that write to a topic.
pub const WRITERS: &str = "/api/v1/topics/{topic}/writers";
/// Broker API: stream new records as server-sent events.
pub const STREAM: &str = "/api/v1/topics/{topic}/stream";

/// Broker API: write records to several topics in a transaction.
pub const TRANSACTIONS: &str = "/api/v1/transactions";

/// Broker API: briefly hold back transaction markers.
pub const MARKER_HOLD: &str = "/api/v1/transactions/hold";
/// Broker API: pause log compaction during a backup.
pub const COMPACTION_PAUSE: &str = "/api/v1/compaction/pause";
/// Broker API: import records with their offsets.
pub const IMPORT: &str = "/api/v1/topics/{topic}/partitions/{partition}/import";

/// Broker API: all consumer groups.
pub const GROUPS: &str = "/api/v1/groups";
/// Broker API: one consumer group.
pub const GROUP: &str = "/api/v1/groups/{group}";
/// Broker API: the committed offsets of a consumer group.
pub const GROUP_OFFSETS: &str = "/api/v1/groups/{group}/offsets";

/// Broker API: lease records to a reader that is not a member of the group.
pub const GROUP_POLL: &str = "/api/v1/groups/{group}/poll";
/// Broker API: acknowledge leased records.
pub const GROUP_ACK: &str = "/api/v1/groups/{group}/ack";
/// Broker API: inter-broker requests about a share group.
pub const GROUP_PARTITIONS: &str = "/api/v1/groups/{group}/partitions";
/// Broker API: the dead letters of a share group.
pub const GROUP_DEAD: &str = "/api/v1/groups/{group}/dead";
/// Broker API: the finished records that the offsets of a share group do not show.
pub const GROUP_FINISHED: &str = "/api/v1/groups/{group}/finished";
/// Broker API: the states of share groups that one broker stores.
pub const SHARE_STATES: &str = "/api/v1/share-states";
/// Broker API: send dead letters back to their topics.
pub const GROUP_REDRIVE: &str = "/api/v1/groups/{group}/redrive";

/// Broker API: all job queues.
pub const QUEUES: &str = "/api/v1/queues";
/// Broker API: one job queue.
pub const QUEUE: &str = "/api/v1/queues/{queue}";
/// Broker API: the jobs of a queue.
pub const JOBS: &str = "/api/v1/queues/{queue}/jobs";
/// Broker API: one job.
pub const JOB: &str = "/api/v1/queues/{queue}/jobs/{id}";
/// Broker API: the body of one job.
pub const JOB_BODY: &str = "/api/v1/queues/{queue}/jobs/{id}/body";
/// Broker API: lease the first ready jobs to a worker.
pub const TAKE_JOBS: &str = "/api/v1/queues/{queue}/take";
/// Broker API: finish leased jobs.
pub const ACK_JOBS: &str = "/api/v1/queues/{queue}/ack";
/// Broker API: report failed attempts.
pub const FAIL_JOBS: &str = "/api/v1/queues/{queue}/fail";
/// Broker API: redrive dead jobs.
pub const REDRIVE_JOBS: &str = "/api/v1/queues/{queue}/redrive";
/// Broker API: the schedules of a queue.
pub const SCHEDULES: &str = "/api/v1/queues/{queue}/schedules";
/// Broker API: one schedule.
pub const SCHEDULE: &str = "/api/v1/queues/{queue}/schedules/{name}";

/// The prefix of all paths of the key-value store. All processes serve them.
pub const KV: &str = "/api/v1/kv/";
/// The keys of the key-value store.
pub const KV_KEYS: &str = "/api/v1/kv/keys";
/// One key. It can contain slashes.
pub const KV_KEY: &str = "/api/v1/kv/keys/{key}";
/// [`KV_KEY`] in the form that routers need.
pub const KV_KEY_ROUTE: &str = "/api/v1/kv/keys/{*key}";
/// Several operations with conditions.
pub const KV_BATCH: &str = "/api/v1/kv/batch";
/// Recent changes to keys.
pub const KV_CHANGES: &str = "/api/v1/kv/changes";
/// Changes to keys, as server-sent events.
pub const KV_STREAM: &str = "/api/v1/kv/stream";
/// Starts a session.
pub const KV_SESSIONS: &str = "/api/v1/kv/sessions";
/// One session.
pub const KV_SESSION: &str = "/api/v1/kv/sessions/{session}";
/// Size and revision of the key-value store.
pub const KV_STATUS: &str = "/api/v1/kv/status";

/// Requests that would be refused if permissions were enforced. All processes serve it.
pub const WOULD_REFUSE: &str = "/api/v1/access/would-refuse";

/// The recent log lines of the process that responds. All processes serve it.
pub const LOGS: &str = "/api/v1/logs";

/// Liveness. With `?watch=true`, the response stays open until the process ends.
pub const LIVEZ: &str = "/livez";
/// Readiness. With `?verbose`, the response describes each check.
pub const READYZ: &str = "/readyz";
/// Prometheus metrics.
pub const METRICS: &str = "/metrics";
/// The OpenAPI description of this API.
pub const OPENAPI: &str = "/openapi.json";

/// Returns the path of [`TOPIC`]. The name may be any string.
pub fn topic(name: &str) -> String {
    format!("{TOPICS}/{}", segment(name))
}

/// Returns the path of [`DELETED_TOPIC`].
pub fn deleted_topic(id: TopicId) -> String {
    format!("{DELETED_TOPICS}/{id}")
}

/// Returns the path of [`PARTITION_LEADER`].
pub fn partition_leader(topic_name: &str, partition: PartitionId) -> String {
    format!("{TOPICS}/{}/partitions/{partition}/leader", segment(topic_name))
}

/// Returns the path of [`BROKER`].
pub fn broker(id: BrokerId) -> String {
    format!("{BROKERS}/{id}")
}

/// Returns the path of [`CONFIGS_OF_BROKER`], or [`BROKER_CONFIGS`] if `id` is `None`.
pub fn broker_configs(id: Option<BrokerId>) -> String {
    id.map_or_else(|| BROKER_CONFIGS.to_owned(), |id| format!("{BROKERS}/{id}/configs"))
}

/// Returns the path of [`CONFIGS_OF_GROUP`]. The group id may be any string.
pub fn group_configs(id: &str) -> String {
    format!("/api/v1/metadata/groups/{}/configs", segment(id))
}

/// Returns the path of [`USER`]. The name may be any string.
pub fn user(name: &str) -> String {
    format!("{USERS}/{}", segment(name))
}

/// Returns the path of [`USER_PASSWORD`].
pub fn user_password(name: &str) -> String {
    format!("{}/password", user(name))
}

/// Returns the path of [`USER_TOKENS`].
pub fn user_tokens(name: &str) -> String {
    format!("{}/tokens", user(name))
}

/// Returns the path of [`USER_TOKEN`]. The name of the token may be any string.
pub fn user_token(name: &str, token: &str) -> String {
    format!("{}/tokens/{}", user(name), segment(token))
}

/// Returns the path of [`USER_ROLE`]. The role may be any string.
pub fn user_role(name: &str, role: &str) -> String {
    format!("{}/roles/{}", user(name), segment(role))
}

/// Returns the path of [`USER_CREDENTIALS`].
pub fn user_credentials(name: &str) -> String {
    format!("{}/credentials", user(name))
}

/// Returns the path of [`USER_CREDENTIAL`].
pub fn user_credential(name: &str, mechanism: ScramMechanism) -> String {
    format!("{}/credentials/{mechanism}", user(name))
}

/// Returns the path of [`HEARTBEAT`].
pub fn heartbeat(id: BrokerId) -> String {
    format!("/api/v1/metadata/heartbeat/{id}")
}

/// Returns the path of [`RAFT_MEMBER`].
pub fn raft_member(id: NodeId) -> String {
    format!("{RAFT_MEMBERS}/{id}")
}

/// Returns the path of [`RAFT_MEMBER_REPLACE`].
pub fn raft_member_replace(id: NodeId) -> String {
    format!("{RAFT_MEMBERS}/{id}/replace")
}

/// Returns the path of [`RECORDS`].
pub fn records(topic_name: &str) -> String {
    format!("/api/v1/topics/{}/records", segment(topic_name))
}

/// Returns the path of [`PARTITION_RECORDS`].
pub fn partition_records(topic_name: &str, partition: PartitionId) -> String {
    format!("/api/v1/topics/{}/partitions/{partition}/records", segment(topic_name))
}

/// Returns the path of [`IMPORT`].
pub fn import(topic_name: &str, partition: PartitionId) -> String {
    format!("/api/v1/topics/{}/partitions/{partition}/import", segment(topic_name))
}

/// Returns the path of [`RECORD_TRACE`].
pub fn record_trace(topic_name: &str, partition: PartitionId, offset: Offset) -> String {
    format!("/api/v1/topics/{}/partitions/{partition}/records/{offset}/trace", segment(topic_name))
}

/// Returns the path of [`WRITERS`].
pub fn writers(topic_name: &str) -> String {
    format!("/api/v1/topics/{}/writers", segment(topic_name))
}

/// Returns the path of [`GROUP`]. The group id may be any string.
pub fn group(id: &str) -> String {
    format!("{GROUPS}/{}", segment(id))
}

/// Returns the path of [`GROUP_OFFSETS`].
pub fn group_offsets(id: &str) -> String {
    format!("{GROUPS}/{}/offsets", segment(id))
}

/// Returns the path of [`GROUP_POLL`].
pub fn group_poll(id: &str) -> String {
    format!("{GROUPS}/{}/poll", segment(id))
}

/// Returns the path of [`GROUP_ACK`].
pub fn group_ack(id: &str) -> String {
    format!("{GROUPS}/{}/ack", segment(id))
}

/// Returns the path of [`QUEUE`].
pub fn queue(name: &str) -> String {
    format!("{QUEUES}/{}", segment(name))
}

/// Returns the path of [`JOBS`].
pub fn jobs(queue_name: &str) -> String {
    format!("{}/jobs", queue(queue_name))
}

/// Returns the path of [`JOB`]. The id may be any string.
pub fn job(queue_name: &str, id: &str) -> String {
    format!("{}/jobs/{}", queue(queue_name), segment(id))
}

/// Returns the path of [`JOB_BODY`].
pub fn job_body(queue_name: &str, id: &str) -> String {
    format!("{}/body", job(queue_name, id))
}

/// Returns the path of [`TAKE_JOBS`].
pub fn take_jobs(queue_name: &str) -> String {
    format!("{}/take", queue(queue_name))
}

/// Returns the path of [`ACK_JOBS`].
pub fn ack_jobs(queue_name: &str) -> String {
    format!("{}/ack", queue(queue_name))
}

/// Returns the path of [`FAIL_JOBS`].
pub fn fail_jobs(queue_name: &str) -> String {
    format!("{}/fail", queue(queue_name))
}

/// Returns the path of [`REDRIVE_JOBS`].
pub fn redrive_jobs(queue_name: &str) -> String {
    format!("{}/redrive", queue(queue_name))
}

/// Returns the path of [`SCHEDULES`].
pub fn schedules(queue_name: &str) -> String {
    format!("{}/schedules", queue(queue_name))
}

/// Returns the path of [`SCHEDULE`]. The name may be any string.
pub fn schedule(queue_name: &str, name: &str) -> String {
    format!("{}/schedules/{}", queue(queue_name), segment(name))
}

/// Returns the path of [`GROUP_PARTITIONS`].
pub fn group_partitions(id: &str) -> String {
    format!("{GROUPS}/{}/partitions", segment(id))
}

/// Returns the path of [`GROUP_DEAD`].
pub fn group_dead(id: &str) -> String {
    format!("{GROUPS}/{}/dead", segment(id))
}

/// Returns the path of [`GROUP_REDRIVE`].
pub fn group_redrive(id: &str) -> String {
    format!("{GROUPS}/{}/redrive", segment(id))
}

/// Returns the path of [`KV_KEY`]. Slashes are not encoded.
pub fn kv_key(key: &str) -> String {
    let segments: Vec<String> = key.split('/').map(segment).collect();
    format!("{KV_KEYS}/{}", segments.join("/"))
}

/// Returns the path of [`KV_SESSION`].
pub fn kv_session(id: SessionId) -> String {
    format!("{KV_SESSIONS}/{id}")
}

/// Percent-encodes a path segment, except for the unreserved characters of RFC 3986.
pub(crate) fn segment(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-' | b'~') {
            out.push(char::from(byte));
        } else {
            // Writing to a String cannot fail.
            let _ = write!(out, "%{byte:02X}");
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_are_encoded() {
        assert_eq!(topic("a.b_c-d"), "/api/v1/metadata/topics/a.b_c-d");
        assert_eq!(topic("a b/ü?"), "/api/v1/metadata/topics/a%20b%2F%C3%BC%3F");
        assert_eq!(kv_key("app/a b"), "/api/v1/kv/keys/app/a%20b");
        assert_eq!(partition_leader("t", PartitionId(3)), "/api/v1/metadata/topics/t/partitions/3/leader");
    }
}
