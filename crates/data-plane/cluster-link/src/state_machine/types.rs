//! The inputs and outputs of the state machine.

use std::{fmt, time::Duration};

use common::{BrokerEpoch, BrokerId, BrokerStatus, MetadataVersion, Term};
use http_api::{HeartbeatRequest, HeartbeatResponse, RegisterBrokerResponse};
use metadata_client::{CallError, Controller, DiscoveryError};

/// A time on the monotonic clock, since the start of the process.
pub type Time = Duration;

/// Settings for a broker's link to the controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkConfig {
    pub broker_id: BrokerId,
    pub heartbeat_interval: Duration,
    /// The controller considers the broker dead if it sends no heartbeat for this long.
    pub session_timeout: Duration,
    /// The timeout of a heartbeat. It is at most half of the session timeout, so that two
    /// heartbeats fit into a session (KAFKA-14392).
    pub request_timeout: Duration,
    /// The interval at which metadata is pulled even if no change is known.
    pub metadata_refresh: Duration,
    /// The maximum time that a shutdown waits for other brokers to take over this broker's
    /// partitions.
    pub shutdown_timeout: Duration,
}

/// Identifies a [`Job`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JobId(pub(super) u64);

/// A request to send. Its result is reported with the id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    pub id: JobId,
    /// The request.
    pub action: Action,
}

/// The request of a [`Job`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Ask all metadata nodes which one is the controller.
    Discover,
    /// Register with this node.
    Register {
        /// The base URL of the node.
        url: String,
    },
    /// Send a heartbeat to this node.
    Heartbeat {
        /// The base URL of the node.
        url: String,
        request: HeartbeatRequest,
    },
    /// Pull newer metadata from this node.
    Pull {
        /// The base URL of the node.
        url: String,
        /// This broker's metadata version. `None` requests a full image.
        since: Option<MetadataVersion>,
    },
}

/// The result of a [`Job`].
#[derive(Debug, Clone)]
pub enum JobResult {
    /// The result of [`Action::Discover`].
    Discovered(Result<Controller, DiscoveryError>),
    /// The result of [`Action::Register`].
    Registered(Result<RegisterBrokerResponse, CallError>),
    /// The result of [`Action::Heartbeat`].
    Heartbeat(Result<HeartbeatResponse, CallError>),
    /// The result of [`Action::Pull`].
    Pulled(Result<PulledMetadata, PullFailure>),
}

/// The state of the broker's metadata after a pull.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PulledMetadata {
    pub version: MetadataVersion,
    /// The number of partitions that this broker leads.
    pub led_partitions: usize,
}

/// The reason why a pull failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PullFailure {
    /// There was no usable response. Retry.
    Failed { detail: String },
    /// The deltas do not start from the broker's version, so a full image is required.
    Gap {
        /// The mismatching versions.
        detail: String,
    },
    /// The metadata belongs to another cluster.
    WrongCluster {
        /// The names of both clusters.
        detail: String,
    },
}

/// The reason why the link ended. The process exits when this happens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkEnd {
    /// The broker left the cluster as requested.
    Left {
        /// Whether the controller confirmed that the broker leads no partitions.
        handed_over: bool,
    },
    /// Another process has registered with this broker id.
    Fenced {
        /// The error that the controller returned.
        detail: String,
    },
    /// Another process is using this broker id and was still alive when this one stopped waiting.
    DuplicateId {
        /// The error that the controller returned.
        detail: String,
    },
    /// The controller refuses the registration permanently.
    Refused {
        /// The error that the controller returned.
        detail: String,
    },
    /// The controller belongs to another cluster.
    WrongCluster {
        /// The names of both clusters.
        detail: String,
    },
}

impl fmt::Display for LinkEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Left { handed_over: true } => f.write_str("left the cluster and leads no partitions"),
            Self::Left { handed_over: false } => f.write_str("left without confirmation from a controller"),
            Self::Fenced { detail } => write!(f, "fenced by another process with this broker id: {detail}"),
            Self::DuplicateId { detail } => write!(f, "the broker id is in use: {detail}"),
            Self::Refused { detail } => write!(f, "the controller refused the registration: {detail}"),
            Self::WrongCluster { detail } => write!(f, "wrong cluster: {detail}"),
        }
    }
}

/// The phase of the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Phase {
    /// The broker searches for the controller.
    Discovering {
        /// The number of failed searches.
        failed_rounds: u32,
        /// The time of the next search.
        not_before: Time,
    },
    /// The broker knows the controller, but has no valid registration.
    Registering {
        /// The controller to register with.
        controller: Controller,
        /// The number of consecutive failures.
        failures: u32,
        /// The time of the next attempt.
        not_before: Time,
    },
    /// The broker is registered and sends heartbeats.
    Following {
        controller: Controller,
        /// The number of consecutive failed heartbeats.
        failures: u32,
        next_heartbeat: Time,
    },
    Ended(LinkEnd),
}

/// The status of the link for other parts of the broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkStatus {
    /// The controller that the broker follows or registers with.
    pub controller: Option<Controller>,
    /// The highest term in any response from a controller.
    pub term: Term,
    /// The epoch of the valid registration.
    pub broker_epoch: Option<BrokerEpoch>,
    /// The last status of this broker that the controller reported.
    pub broker_status: Option<BrokerStatus>,
    /// Whether the broker is sending heartbeats. The most recent ones may have failed.
    pub following: bool,
    /// The newest metadata version that a controller reported.
    pub known_version: MetadataVersion,
    pub metadata_version: Option<MetadataVersion>,
    /// The error of the last pull, if none has succeeded since.
    pub pull_error: Option<String>,
    /// The time of the last successful heartbeat or registration.
    pub last_success: Option<Time>,
    /// The time at which that request was sent. The controller received it later, so the session
    /// lasts for at least one session timeout from this time.
    pub last_success_sent: Option<Time>,
    /// The number of failures since the last success.
    pub consecutive_failures: u32,
    /// The number of times that the broker had to search for the controller again.
    pub rediscoveries: u64,
    /// The last error, if no request has succeeded since.
    pub error: Option<String>,
    /// The reason why the controller has not granted a requested shutdown yet.
    pub shutdown_delay: Option<String>,
    /// Whether the broker is leaving the cluster.
    pub leaving: bool,
}
