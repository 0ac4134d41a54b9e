//! [`Problem`]: the result of a rule.

use serde::Serialize;

/// The maximum number of problems of one kind. The rest are only counted.
const SAME_KIND_MAX: usize = 5;

/// A problem of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// The rule that found the problem.
    pub kind: ProblemKind,
    /// Whether the cluster itself is affected.
    pub severity: Severity,
    /// The affected resource, such as `orders` or `broker 103`.
    pub subject: String,
    /// A sentence that names the resource, the value and the limit.
    pub text: String,
    /// The observed value. Its unit depends on the [`ProblemKind`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<u64>,
    /// The limit that the value violates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
    /// Shell commands that solve the problem or show its details, most useful first.
    pub next: Vec<String>,
}

/// The kind of a problem. Scripts can rely on these names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ProblemKind {
    /// No metadata node is the leader. Value and limit: the number of working nodes, and the
    /// required number.
    NoController,
    /// A metadata node does not respond.
    MetadataNodeMissing,
    /// A metadata node cannot take part in the quorum, because its database is away, full or lost.
    MetadataNodeImpaired,
    /// A metadata node is running, but is not a voter of the controller's quorum.
    MetadataNodeNotVoter,
    /// The metadata nodes form several quorums, each with its own controller.
    SeparateQuorums,
    /// Writes with `acks=all` are refused. Value and limit: the number of in-sync replicas, and the
    /// required number.
    WritesRefused,
    /// Partitions have no leader. Value: their number.
    NoLeader,
    BrokerOffline,
    /// A broker is about to leave the cluster.
    BrokerDraining,
    /// A broker is slow or half connected, so the cluster goes around it.
    BrokerDemoted,
    /// A broker is running, but fails a readiness check.
    BrokerImpaired,
    /// The controller can reach a broker, but the observer cannot.
    BrokerUnreachable,
    /// A broker's disk is almost full.
    DiskFull,
    /// One of a broker's data directories has failed.
    DiskFailed,
    ClockWrong,
    /// One of a broker's certificates expires soon.
    CertificateExpires,
    /// Replicas are not in sync. Value: the number of partitions.
    UnderReplicated,
    /// Internal topics have fewer replicas than the brokers allow. Value and limit: the smallest
    /// number of replicas, and the expected number.
    TooFewReplicas,
    /// A consumer group is behind. Value and limit: the age of the first unread record in ms.
    GroupBehind,
    /// A streams group assigns no tasks, because topics are missing or wrongly partitioned.
    GroupNotReady,
    /// The consumer groups cannot be listed.
    GroupsUnknown,
}

/// Whether a problem affects the cluster itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Severity {
    /// Part of the cluster is not working, or the cluster could not tolerate another failure.
    Error,
    /// The cluster is healthy, but clients or the observer have a problem, a certificate expires
    /// soon, or internal topics should have more replicas.
    Warning,
}

impl Problem {
    /// Creates an error with no value and no commands.
    pub(crate) fn new(kind: ProblemKind, subject: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            kind,
            severity: Severity::Error,
            subject: subject.into(),
            text: text.into(),
            value: None,
            limit: None,
            next: Vec::new(),
        }
    }

    pub(crate) fn into_warning(self) -> Self {
        Self { severity: Severity::Warning, ..self }
    }

    /// Sets the value and the limit that it violates.
    pub(crate) fn with_value(self, value: u64, limit: u64) -> Self {
        Self { value: Some(value), limit: Some(limit), ..self }
    }

    /// Appends suggested commands.
    pub(crate) fn with_commands(mut self, commands: impl IntoIterator<Item = String>) -> Self {
        self.next.extend(commands);
        self
    }
}

/// Keeps the first few problems and replaces the rest, if any, with the result of `summarize`.
pub(crate) fn shorten(
    mut problems: Vec<Problem>,
    summarize: impl FnOnce(&[Problem]) -> Problem,
) -> Vec<Problem> {
    if problems.len() > SAME_KIND_MAX {
        let others = problems.split_off(SAME_KIND_MAX);
        problems.push(summarize(&others));
    }
    problems
}
