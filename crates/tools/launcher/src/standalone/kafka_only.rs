//! The settings of Apache Kafka that DistributedMQ does not have.
//!
//! Such a setting is ignored only if it cannot change what a client reads or may do. The others
//! accept only the values that describe this broker. One `*` in a name matches any text.

use super::environment::NO_SECURITY;

/// How the standalone broker treats a setting without an equivalent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Treatment {
    /// Any value is ignored. The reason completes "ignored, because".
    Ignored { why: &'static str },
    /// All values except these are refused. The reason completes "but".
    Fixed { values: &'static [&'static str], why: &'static str },
}

/// Kafka ignores unknown names, too. Among them are the variables that Kubernetes sets for each
/// Service, and the options of the JVM.
pub(super) const UNKNOWN: Treatment = Treatment::Ignored { why: "they are not settings of Apache Kafka 4.4" };

const NO_PLUGINS: &str = "the broker cannot load Java classes";
const ASSIGNORS: &str = "the assignors are built in";
const CONNECTION_LIMITS: &str = "connections are limited only by max.connections and max.connections.per.ip";

/// Name, allowed values, reason.
const FIXED: &[(&str, &[&str], &str)] = &[
    ("*.policy.class.name", &[], NO_PLUGINS),
    ("authorizer.class.name", &[], NO_SECURITY),
    ("client.quota.callback.class", &[], NO_PLUGINS),
    ("compression.lz4.level", &["9"], "the encoder has a single, fast level"),
    ("config.providers", &[], NO_PLUGINS),
    ("delete.topic.enable", &["true"], "only the topic setting deletion.protection prevents deletions"),
    ("group.consumer.assignors", &["uniform,range"], ASSIGNORS),
    // The default of each Kafka 4, and the values that turn on share groups in 4.0.
    (
        "group.coordinator.rebalance.protocols",
        &[
            "classic,consumer,streams",
            "classic,consumer",
            "classic,consumer,share",
            "classic,consumer,share,streams",
        ],
        "no group protocol can be turned off",
    ),
    ("group.share.assignors", &["simple"], ASSIGNORS),
    (
        "group.share.dlq.manager.class.name",
        &["org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager"],
        NO_PLUGINS,
    ),
    (
        "group.share.persister.class.name",
        &["org.apache.kafka.server.share.persister.DefaultStatePersister"],
        NO_PLUGINS,
    ),
    ("group.streams.topology.description.plugin.class", &[], NO_PLUGINS),
    ("listener.name.*.max.connections", &[], CONNECTION_LIMITS),
    ("log.cleaner.enable", &["true"], "compaction cannot be turned off"),
    ("*max.connection.creation.rate", &["2147483647"], CONNECTION_LIMITS),
    ("max.connections.per.ip.overrides", &[], CONNECTION_LIMITS),
    (
        "*principal.builder.class",
        &["org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"],
        NO_PLUGINS,
    ),
    ("remote.log.storage.system.enable", &["false"], "tiered storage has no plugins; set remote.storage.url"),
    ("security.inter.broker.protocol", &["PLAINTEXT"], NO_SECURITY),
    ("transaction.partition.verification.enable", &["true"], "transactional writes are always verified"),
    ("transaction.two.phase.commit.enable", &["false"], "two-phase commit is not supported"),
];

/// Reason, names.
const IGNORED: &[(&str, &str)] = &[
    (
        "they apply only to TLS, SASL, an authorizer or a storage plugin, which are refused",
        "ssl.* sasl.* listener.name.* security.providers delegation.token.* super.users \
         allow.everyone.if.no.acl.found connection.failed.authentication.delay.ms early.start.listeners \
         remote.log.* remote.fetch.max.wait.ms remote.list.offsets.request.timeout.ms",
    ),
    (
        "they apply only between nodes, or to Kafka's own metadata log",
        "controller.* metadata.* internal.metadata.* broker.heartbeat.interval.ms broker.session.timeout.ms \
         initial.broker.registration.timeout.ms controlled.shutdown.* replica.* num.replica.* follower.* \
         auto.leader.rebalance.enable leader.imbalance.* unclean.leader.election.interval.ms \
         request.timeout.ms log.dir.failure.timeout.ms",
    ),
    (
        "they only tune threads, buffers, files and the timing of internal work",
        "*.threads *.purgatory.purge.interval.requests *quota.window.num *quota.window.size.seconds \
         *.load.buffer.size *.compression.codec \
         socket.* queued.max.requests max.request.partition.size.limit add.partitions.to.txn.* log.cleaner.io.* \
         log.flush.*.interval.ms log.index.interval.bytes log.preallocate log.initial.task.delay.ms \
         group.coordinator.* group.*.assignment.interval.ms group.*.assignor.offload.enable \
         group.consumer.regex.refresh.interval.ms group.share.initialize.retry.interval.ms share.coordinator.* \
         producer.id.expiration.check.interval.ms transaction.*.cleanup.interval.ms server.max.startup.time.ms",
    ),
    (
        "share and streams groups need no such switch, and clients ask which APIs exist",
        "unstable.*.versions.enable",
    ),
    (
        "they configure Kafka's metrics; those of this broker are at /metrics",
        "metric.reporters metrics.* kafka.metrics.* telemetry.max.bytes",
    ),
];

/// Returns the treatment of a name that is not a setting of DistributedMQ.
pub(super) fn treatment(name: &str) -> Treatment {
    let matches = |pattern: &str| match pattern.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => name == pattern,
    };
    if let Some((_, values, why)) = FIXED.iter().find(|(pattern, ..)| matches(pattern)) {
        return Treatment::Fixed { values, why };
    }
    let ignored = IGNORED.iter().find(|(_, patterns)| patterns.split(' ').any(matches));
    ignored.map_or(UNKNOWN, |(why, _)| Treatment::Ignored { why })
}
