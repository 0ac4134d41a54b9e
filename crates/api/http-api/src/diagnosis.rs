//! `GET /api/v1/problems`: the one list of problems that the command line, the console and the
//! alerts show. The crate `explain` has the rules.

use access::ResourceType;
use common::{ClusterId, MetadataVersion, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::BrokerInfo;

/// The state of a cluster, as one metadata node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Diagnosis {
    /// The node that collected the evidence.
    pub node_id: Option<NodeId>,
    /// The controller, if there is one that can change the metadata.
    pub controller_id: Option<NodeId>,
    /// The effect on clients.
    pub answer: Answer,
    /// The problems. Errors come first, and each consequence follows its cause.
    pub problems: Vec<Problem>,
    /// Whether each process can be stopped. Brokers are omitted unless the user sees all topics.
    pub stops: Vec<StopCheck>,
    /// A headline for the metadata nodes.
    pub quorum_summary: Summary,
    /// The metadata that the problems refer to. Absent if the node does not have it yet.
    pub cluster: Option<ClusterTotals>,
}

/// The brokers, and the numbers of the topics and partitions that the user may see.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterTotals {
    /// Id of the cluster.
    pub cluster_id: ClusterId,
    /// Version of the metadata.
    pub metadata_version: MetadataVersion,
    /// The finalized feature level.
    pub feature_level: u16,
    /// All registered brokers.
    pub brokers: Vec<BrokerInfo>,
    /// Topics that are not internal.
    pub topics: usize,
    /// Internal topics.
    pub internal_topics: usize,
    /// Partitions of all topics.
    pub partitions: usize,
    /// Partitions without a leader.
    pub offline_partitions: usize,
    /// Partitions with a replica that is not in sync.
    pub under_replicated_partitions: usize,
}

/// The state of a cluster in two sentences.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Answer {
    /// Whether all processes have responded, and no problem is an error.
    pub healthy: bool,
    /// The highest severity of all problems. Absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub severity: Option<Severity>,
    /// The headline.
    pub text: String,
    /// Describes the replicas, and which failures the cluster can tolerate.
    pub detail: String,
}

/// A headline and its details.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Headline)]
pub struct Summary {
    /// The headline.
    pub text: String,
    /// Details, such as which processes must not be stopped.
    pub detail: String,
}

/// Whether a process can be stopped now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StopCheck {
    /// The id of the broker or metadata node.
    pub id: u64,
    /// The process, such as `broker 102`.
    pub process: String,
    /// The result.
    pub answer: StopAnswer,
    /// The reason, as a sentence without a full stop.
    pub reason: String,
}

/// The result of a [`StopCheck`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum StopAnswer {
    /// Clients can continue.
    Yes,
    /// Some partitions cannot spare the broker, and waiting does not change that.
    WithOutage,
    /// The cluster needs the process until another problem ends.
    No,
}

/// A problem of the cluster or of its clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = ClusterProblem)]
pub struct Problem {
    /// The rule that found the problem.
    pub kind: ProblemKind,
    /// Whether the cluster itself is affected.
    pub severity: Severity,
    /// The affected part, such as `orders` or `broker 103`.
    pub subject: String,
    /// A sentence with the evidence.
    pub text: String,
    /// The observed value. Its unit depends on the kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<u64>,
    /// The limit that the value violates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
    /// Shell commands that solve the problem or show its details, most useful first.
    pub next: Vec<String>,
    /// The section of the documentation that describes what to do.
    pub runbook: String,
    /// The index of the problem that causes this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caused_by: Option<usize>,
    /// The affected resource. A user who may not describe it does not see the problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<Resource>,
    /// The other resources that the problem names. The same rule applies to them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub related: Vec<Resource>,
}

/// A topic, a group, a transactional id or another resource with permissions.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[schema(as = NamedResource)]
pub struct Resource {
    /// The type.
    #[serde(rename = "type")]
    pub resource_type: ResourceType,
    /// The name.
    pub name: String,
}

/// The kind of a problem. Scripts and alert rules can rely on these names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ProblemKind {
    /// No metadata node is the leader. Value and limit: the working and the required nodes.
    NoController,
    /// A metadata node does not respond, or reaches no other process.
    MetadataNodeMissing,
    /// The database of a metadata node is away, full or lost. A slow one is a warning.
    MetadataNodeImpaired,
    /// A metadata node is running, but is not a voter of the controller's quorum.
    MetadataNodeNotVoter,
    /// The metadata nodes form several quorums, each with its own controller.
    SeparateQuorums,
    /// Writes wait for a replica. Value: the number of partitions.
    WritesBlocked,
    /// Writes with `acks=all` are refused. Value and limit: the in-sync and the required replicas.
    WritesRefused,
    /// Most writes are slow. Value: their mean duration in ms.
    WritesSlow,
    /// Partitions have no leader. Value: their number.
    NoLeader,
    /// A broker has no session with the controller.
    BrokerOffline,
    /// A broker is about to leave the cluster.
    BrokerDraining,
    /// A broker is slow or half connected, so the cluster goes around it.
    BrokerDemoted,
    /// A broker is slow or half connected, but is not demoted.
    BrokerSlow,
    /// A broker is running, but fails a readiness check.
    BrokerImpaired,
    /// An ONLINE broker does not return its evidence, so its state is unknown.
    BrokerUnreachable,
    /// A process receives nothing from another one that is running.
    LinkBroken,
    /// Restarts, demotions or elections keep recurring. Value: their number.
    Flapping,
    /// A pool of a broker keeps refusing requests or connections.
    LimitReached,
    /// A broker's disk will soon be full.
    DiskFilling,
    /// A broker's disk is almost full.
    DiskFull,
    /// One of a broker's data directories has failed.
    DiskFailed,
    /// A broker's clock differs from those of the metadata nodes.
    ClockWrong,
    /// A certificate of a process expires soon, or has expired.
    CertificateExpires,
    /// Replicas are not in sync. Value: the number of partitions.
    UnderReplicated,
    /// Internal topics have too few replicas. Value and limit: the lowest and the expected number.
    TooFewReplicas,
    /// The requests of a client keep failing. Value: their number.
    ClientRefused,
    /// Clients keep rejecting a broker's TLS handshake, or their requests arrive only in part.
    /// Value: the number of connections.
    ConnectionsFail,
    /// A client waits for its quota most of the time. Value: that share, in percent.
    ClientThrottled,
    /// A client keeps creating producers. Value: their number per minute.
    TooManyProducers,
    /// The transactions of a producer keep timing out. Value: their number.
    TransactionsTimeOut,
    /// A consumer group is behind. Value and limit: the age of the first unread record in ms.
    GroupBehind,
    /// A consumer group waits for an open transaction. Value and limit: as for `GROUP_BEHIND`.
    TransactionOpen,
    /// Records were deleted before a consumer group read them. Value: their number.
    RecordsSkipped,
    /// A streams group assigns no tasks, because topics are missing or wrongly partitioned.
    GroupNotReady,
    /// The jobs of a queue wait for a worker. Value and limit: as for `GROUP_BEHIND`.
    QueueBehind,
    /// The lag of some consumer groups cannot be measured.
    GroupsUnknown,
}

/// Whether a problem affects the cluster itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Severity {
    /// Part of the cluster is not working, or the cluster could not tolerate another failure.
    Error,
    /// The cluster works, but clients have a problem, or an error is foreseeable.
    Warning,
}

impl Resource {
    /// Creates a resource of any type.
    pub fn new(resource_type: ResourceType, name: impl Into<String>) -> Self {
        Self { resource_type, name: name.into() }
    }

    /// Creates a topic.
    pub fn topic(name: impl Into<String>) -> Self {
        Self::new(ResourceType::Topic, name)
    }
}

impl ProblemKind {
    /// Returns the name in JSON, such as `NO_LEADER`.
    pub fn name(self) -> String {
        serde_json::json!(self).as_str().unwrap_or_default().to_owned()
    }
}

impl Problem {
    /// Creates an error with no value and no commands.
    pub fn new(kind: ProblemKind, subject: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            kind,
            severity: Severity::Error,
            subject: subject.into(),
            text: text.into(),
            value: None,
            limit: None,
            next: Vec::new(),
            runbook: format!("docs/operate/runbooks.md#{}", kind.name().to_lowercase().replace('_', "-")),
            caused_by: None,
            resource: None,
            related: Vec::new(),
        }
    }

    /// Lowers the severity.
    #[must_use]
    pub fn into_warning(self) -> Self {
        Self { severity: Severity::Warning, ..self }
    }

    /// Sets the value and the limit that it violates.
    #[must_use]
    pub fn with_value(self, value: u64, limit: u64) -> Self {
        Self { value: Some(value), limit: Some(limit), ..self }
    }

    /// Appends suggested commands.
    #[must_use]
    pub fn with_commands(mut self, commands: impl IntoIterator<Item = String>) -> Self {
        self.next.extend(commands);
        self
    }

    /// Returns all resources that the problem names.
    pub fn resources(&self) -> impl Iterator<Item = &Resource> {
        self.resource.iter().chain(&self.related)
    }
}
