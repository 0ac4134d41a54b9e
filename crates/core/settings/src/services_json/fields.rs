//! Every field of `services.json`: its name, its allowed values, its default and its description.

use std::ops::RangeInclusive;

use common::limits::{BROKER_RACK_BYTES_MAX, LISTENER_NAME_LENGTH_MAX, LISTENERS_MAX};

use super::security::{AuthorizationMode, SecurityMode};

/// The maximum id of a node or broker. Kafka's protocol stores it in 32 bits.
pub(super) const ID_MAX: u64 = i32::MAX as u64;

/// The maximum number of metadata nodes. Each write waits for a majority of them.
pub(super) const METADATA_NODES_MAX: usize = 9;

/// The maximum number of brokers in one file.
pub(super) const BROKERS_MAX: usize = 1000;

/// The upper bound for any timing: one hour.
pub(super) const TIMING_MS_MAX: u64 = 3_600_000;

/// The maximum length of a claim's name or value, in bytes.
const CLAIM_BYTES_MAX: usize = 255;

/// The values that a field accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FieldKind {
    /// A whole number in this range, and its unit.
    Integer(RangeInclusive<u64>, &'static str),
    /// Two whole numbers in this range, and their unit. The first number must be the smaller one,
    /// unless both are 0.
    IntegerPair(RangeInclusive<u64>, &'static str),
    /// A name of letters, digits, `.`, `_` and `-`, up to this number of characters.
    Name(usize),
    /// Any text up to this number of bytes, without control characters.
    Text(usize),
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A host name or an IP address.
    Host,
    /// `http://host:port`.
    Url,
    /// `https://host/path`, with or without a port and a path.
    HttpsUrl,
    /// `sqlite:<path>` or `postgres://...`. May contain `${VAR}`.
    Database,
    /// The path of a directory.
    Directory,
    /// A nested section.
    Section(&'static Section),
    /// A list of sections, with its minimum and maximum length.
    List(&'static Section, usize, usize),
}

/// Whether a field is required, and its default if it is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    /// The file must contain the field.
    Required,
    /// The default, as JSON.
    Default(&'static str),
    /// A description of a default that depends on other fields.
    Derived(&'static str),
}

/// A field of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Field {
    /// The name in the file.
    pub(super) name: &'static str,
    /// The allowed values.
    pub(super) kind: FieldKind,
    /// Whether the field is required.
    pub(super) presence: Presence,
    /// One or two sentences for users.
    pub(super) description: &'static str,
}

/// An object in the file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Section {
    /// The section's path, as shown in the documentation.
    pub(super) title: &'static str,
    /// One sentence for users.
    pub(super) description: &'static str,
    /// The fields, in documentation order.
    pub(super) fields: &'static [Field],
}

impl Section {
    /// Returns the field called `name`.
    pub(super) fn field(&self, name: &str) -> Option<&'static Field> {
        self.fields.iter().find(|field| field.name == name)
    }
}

const PORT: RangeInclusive<u64> = 1..=65_535;
const ID: RangeInclusive<u64> = 1..=ID_MAX;

const fn field(name: &'static str, kind: FieldKind, presence: Presence, description: &'static str) -> Field {
    Field { name, kind, presence, description }
}

/// The top level of the file.
pub(super) static FILE: Section = Section {
    title: "services.json",
    description: "The members of a cluster and its timings.",
    fields: &[
        field(
            "clusterId",
            FieldKind::Name(64),
            Presence::Required,
            "Name of the cluster. Nodes, brokers and databases of other clusters are rejected.",
        ),
        field("services", FieldKind::Section(&SERVICES), Presence::Required, "The processes of the cluster."),
        field("raft", FieldKind::Section(&RAFT), Presence::Default("{}"), "Timings between metadata nodes."),
        field(
            "broker",
            FieldKind::Section(&BROKER_TIMINGS),
            Presence::Default("{}"),
            "Timings between brokers and the controller.",
        ),
        field(
            "security",
            FieldKind::Section(&SECURITY),
            Presence::Default("{}"),
            "Encryption of all connections, and permissions.",
        ),
    ],
};

/// `services`.
pub(super) static SERVICES: Section = Section {
    title: "services",
    description: "The processes of the cluster.",
    fields: &[
        field(
            "metadata-services",
            FieldKind::List(&METADATA_NODE, 1, METADATA_NODES_MAX),
            Presence::Required,
            "The metadata nodes. Use an odd number: one node more tolerates no additional failure.",
        ),
        field(
            "storage-services",
            FieldKind::List(&BROKER, 0, BROKERS_MAX),
            Presence::Default("[]"),
            "The brokers that start with the cluster. Others can register later.",
        ),
        field(
            "storage-defaults",
            FieldKind::Section(&BROKER_DEFAULTS),
            Presence::Derived("only listed brokers can start"),
            "The entry of all brokers that `storage-services` does not list.",
        ),
    ],
};

/// An element of `metadata-services`.
pub(super) static METADATA_NODE: Section = Section {
    title: "services.metadata-services[]",
    description: "A metadata node.",
    fields: &[
        field(
            "id",
            FieldKind::Integer(ID, ""),
            Presence::Required,
            "Id of the node, unique among metadata nodes. The id of a removed node cannot be used again.",
        ),
        field("host", FieldKind::Host, Presence::Default("\"localhost\""), "Address to listen on."),
        field("port", FieldKind::Integer(PORT, ""), Presence::Required, "Port of the REST API and of Raft."),
        field(
            "url",
            FieldKind::Url,
            Presence::Derived("`http://<host>:<port>`"),
            "URL at which others reach the node, if it differs from the address to listen on.",
        ),
        field(
            "database",
            FieldKind::Database,
            Presence::Derived("`sqlite:data/metadata-<id>/raft.db`"),
            "Database of this node only. Relative SQLite paths start in the directory given by `--data-dir`, \
             or in the working directory.",
        ),
    ],
};

/// An element of `storage-services`.
pub(super) static BROKER: Section = Section {
    title: "services.storage-services[]",
    description: "A broker.",
    fields: &[
        field(
            "id",
            FieldKind::Integer(0..=ID_MAX, ""),
            Presence::Required,
            "Id of the broker, unique among brokers. As in Kafka, 0 is allowed.",
        ),
        field("host", FieldKind::Host, Presence::Default("\"localhost\""), "Address to listen on."),
        field("port", FieldKind::Integer(PORT, ""), Presence::Required, "Port of the REST API."),
        field(
            "url",
            FieldKind::Url,
            Presence::Derived("`http://<advertisedHost or host>:<port>`"),
            "URL at which others reach the REST API, if it differs from the address to listen on.",
        ),
        field(
            "kafkaPort",
            FieldKind::Integer(PORT, ""),
            Presence::Derived("no Kafka listener"),
            "Port of the Kafka listener, if the broker has only one.",
        ),
        field(
            "advertisedHost",
            FieldKind::Host,
            Presence::Derived("the host in `url`"),
            "Host at which Kafka clients reach the broker. `url` also uses it, if it is not set.",
        ),
        field(
            "listeners",
            FieldKind::List(&LISTENER, 1, LISTENERS_MAX),
            Presence::Derived("one listener, `PLAINTEXT`, on `kafkaPort`"),
            "Named Kafka listeners, in place of `kafkaPort`. Other brokers use the first one.",
        ),
        field(
            "dataDir",
            FieldKind::Directory,
            Presence::Derived("`data/broker-<id>`"),
            "Directories of the replicas, separated by commas, usually one for each disk. No other process may \
             use them. Write a comma in a path as `\\,`.",
        ),
        field(
            "rack",
            FieldKind::Text(BROKER_RACK_BYTES_MAX),
            Presence::Derived("none"),
            "Failure domain of the broker. The replicas of a partition are spread over racks.",
        ),
    ],
};

/// `storage-defaults`. It has the fields of a broker except the first one, `id`.
pub(super) static BROKER_DEFAULTS: Section = Section {
    title: "services.storage-defaults",
    description: "A broker without its own entry. `{id}` in `host`, `advertisedHost`, `url` and `dataDir` is \
                  replaced with the id of the broker, also in listeners.",
    fields: BROKER.fields.split_at(1).1,
};

/// An element of `listeners`.
pub(super) static LISTENER: Section = Section {
    title: "services.storage-services[].listeners[]",
    description: "A Kafka listener. Its clients receive the addresses that the brokers advertise for \
                  listeners of this name.",
    fields: &[
        field(
            "name",
            FieldKind::Name(LISTENER_NAME_LENGTH_MAX),
            Presence::Required,
            "Name of the listener, for example `EXTERNAL`. Use the same names on all brokers.",
        ),
        field("host", FieldKind::Host, Presence::Derived("`host` of the broker"), "Address to listen on."),
        field("port", FieldKind::Integer(PORT, ""), Presence::Required, "Port to listen on."),
        field(
            "advertisedHost",
            FieldKind::Host,
            Presence::Derived("`advertisedHost` of the broker"),
            "Host at which clients of this listener reach the broker.",
        ),
        field(
            "advertisedPort",
            FieldKind::Integer(PORT, ""),
            Presence::Derived("`port`"),
            "Port at which clients of this listener reach the broker.",
        ),
        field(
            "protocol",
            FieldKind::Choice(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]),
            Presence::Derived("the protocol with this `name`, otherwise `PLAINTEXT`"),
            "Protocol of the listener. `SSL` and `SASL_SSL` refuse connections without TLS. `SASL_PLAINTEXT` \
             and `SASL_SSL` refuse clients that do not log in.",
        ),
        field(
            "certificate",
            FieldKind::Name(LISTENER_NAME_LENGTH_MAX),
            Presence::Derived("the certificate of the broker"),
            "Certificate for the clients of this listener, from any CA. `public` selects `public.crt` and \
             `public.key` in `security.directory`.",
        ),
        field(
            "tlsEndsAt",
            FieldKind::Choice(&["broker", "proxy"]),
            Presence::Derived("`broker`"),
            "With `proxy`, the listener accepts logins without TLS. Only the proxy that ends TLS must be able \
             to reach its port.",
        ),
    ],
};

/// `raft`.
pub(super) static RAFT: Section = Section {
    title: "raft",
    description: "Timings between metadata nodes. 0 selects the value of the profile.",
    fields: &[
        field(
            "profile",
            FieldKind::Choice(&["auto", "local", "remote"]),
            Presence::Default("\"auto\""),
            "Defaults for the heartbeat interval and the election timeout: `local` is 100 / 200-300 ms, \
             `remote` is 250 / 750-1000 ms. `auto` selects `local` if all metadata nodes have loopback \
             hosts.",
        ),
        field(
            "heartbeatMs",
            FieldKind::Integer(0..=60_000, "ms"),
            Presence::Default("0"),
            "Interval at which the leader sends heartbeats to its followers.",
        ),
        field(
            "electionTimeoutMs",
            FieldKind::IntegerPair(0..=TIMING_MS_MAX, "ms"),
            Presence::Default("[0, 0]"),
            "Range of the election timeout. A follower that receives no heartbeat for a random time in this \
             range becomes a candidate. At least 2 heartbeats.",
        ),
    ],
};

/// `broker`.
pub(super) static BROKER_TIMINGS: Section = Section {
    title: "broker",
    description: "Timings between brokers and the controller.",
    fields: &[
        field(
            "heartbeatMs",
            FieldKind::Integer(10..=60_000, "ms"),
            Presence::Default("500"),
            "Interval at which a broker sends heartbeats to the controller.",
        ),
        field(
            "sessionTimeoutMs",
            FieldKind::Integer(100..=TIMING_MS_MAX, "ms"),
            Presence::Default("3000"),
            "Time without a heartbeat after which a broker becomes OFFLINE. At least 3 heartbeat intervals.",
        ),
        field(
            "requestTimeoutMs",
            FieldKind::Integer(0..=TIMING_MS_MAX, "ms"),
            Presence::Default("0"),
            "Time that a broker waits for a response from the controller. 0 selects a third of the session \
             timeout, at most 1000. At most half the session timeout, so that a retry fits into the session.",
        ),
        field(
            "metadataRefreshMs",
            FieldKind::Integer(1000..=TIMING_MS_MAX, "ms"),
            Presence::Default("120000"),
            "Maximum time between two metadata updates of a broker, even without a notification.",
        ),
        field(
            "leaderRebalanceMs",
            FieldKind::Integer(0..=TIMING_MS_MAX, "ms"),
            Presence::Default("30000"),
            "Interval at which the controller returns leadership to preferred leaders that are in sync and \
             ONLINE. 0 disables it (Kafka: `auto.leader.rebalance.enable`, \
             `leader.imbalance.check.interval.seconds`).",
        ),
        field(
            "leaderReturnDelayMs",
            FieldKind::Integer(0..=TIMING_MS_MAX, "ms"),
            Presence::Derived("60000 for a broker with a DNS name, 0 for `localhost` and IP addresses"),
            "Time for which a preferred leader must be reachable and in sync before leadership returns to \
             it. Must exceed the time for which clients cache the address of a restarted broker.",
        ),
    ],
};

/// `security`.
pub(super) static SECURITY: Section = Section {
    title: "security",
    description: "Encryption of all connections with TLS, and the permissions of users.",
    fields: &[
        field(
            "mode",
            FieldKind::Choice(SecurityMode::NAMES),
            Presence::Default("\"off\""),
            "`required` refuses connections without TLS. `optional` accepts both on the same port, and \
             encrypts connections between nodes that support it. `off` must be in the file if other machines \
             can connect.",
        ),
        field(
            "directory",
            FieldKind::Directory,
            Presence::Default("\"data/security\""),
            "Directory with the certificates: `ca.crt`, `node.crt` and `node.key`, optionally `users-ca.crt` \
             and `revoked.crl`. The files of a process can have its name instead, such as `broker-101.crt`. \
             Changed files are used without a restart.",
        ),
        field(
            "authorization",
            FieldKind::Choice(AuthorizationMode::NAMES),
            Presence::Default("\"off\""),
            "`enforce` refuses requests without permission. `report` only logs them, except for changes \
             of users and ACLs. `off` gives all permissions to all clients.",
        ),
        field(
            "superUsers",
            FieldKind::Text(4096),
            Presence::Derived("none"),
            "Users with all permissions, separated by `;`, for example `User:admin;User:backup`.",
        ),
        field(
            "certificateNames",
            FieldKind::Text(4096),
            Presence::Derived("the common name"),
            "Rules that map the subject of a client certificate to a user, as in Kafka's \
             `ssl.principal.mapping.rules`.",
        ),
        field(
            "oidc",
            FieldKind::Section(&OIDC),
            Presence::Derived("none"),
            "The identity provider whose access tokens users can log in with.",
        ),
    ],
};

/// `security.oidc`.
pub(super) static OIDC: Section = Section {
    title: "security.oidc",
    description: "An identity provider with OpenID Connect. If `oidc-ca.crt` exists in `security.directory`, \
                  the certificate of the provider must be signed by this CA instead of one that the \
                  operating system trusts.",
    fields: &[
        field(
            "issuer",
            FieldKind::HttpsUrl,
            Presence::Required,
            "URL of the provider, exactly as in the claim `iss` of its tokens. \
             `<issuer>/.well-known/openid-configuration` must exist.",
        ),
        field(
            "audience",
            FieldKind::Text(CLAIM_BYTES_MAX),
            Presence::Required,
            "Value that the claim `aud` of a token must contain.",
        ),
        field(
            "userClaim",
            FieldKind::Text(CLAIM_BYTES_MAX),
            Presence::Default("\"sub\""),
            "Claim with the name of the user. Users must not be able to change it.",
        ),
        field(
            "groupsClaim",
            FieldKind::Text(CLAIM_BYTES_MAX),
            Presence::Default("\"groups\""),
            "Claim with the groups of the user, which become roles. A dot selects a field of an object: \
             `realm_access.roles`.",
        ),
    ],
};

/// All sections, in documentation order.
pub(super) static SECTIONS: [&Section; 10] = [
    &FILE,
    &SERVICES,
    &METADATA_NODE,
    &BROKER,
    &LISTENER,
    &BROKER_DEFAULTS,
    &RAFT,
    &BROKER_TIMINGS,
    &SECURITY,
    &OIDC,
];
