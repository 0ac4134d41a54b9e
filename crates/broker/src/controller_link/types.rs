//! The inputs and outputs of the state machine.

use std::{fmt, time::Duration};

use common::{BrokerId, MetadataVersion};
use http_api::{HeartbeatRequest, HeartbeatResponse, RegisterBrokerResponse};
pub(super) use metadata_cache::controller_handle::Time;
use metadata_client::{CallError, Controller, DiscoveryError};
use settings::services_json::BrokerTimings;

/// Settings for a broker's link to the controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LinkConfig {
    pub broker_id: BrokerId,
    pub timings: BrokerTimings,
    /// The maximum time that a shutdown waits for other brokers to take over this broker's
    /// partitions.
    pub shutdown_timeout: Duration,
}

/// Identifies a [`Job`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct JobId(pub(super) u64);

/// A request to send. Its result is reported with the id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Job {
    pub id: JobId,
    /// The request.
    pub action: Action,
}

/// The request of a [`Job`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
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
pub(super) enum JobResult {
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
pub(super) struct PulledMetadata {
    pub version: MetadataVersion,
    /// The number of partitions that this broker leads.
    pub led_partitions: usize,
    /// Whether the controller waits for a heartbeat that reports this version.
    pub is_awaited: bool,
}

/// The reason why a pull failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PullFailure {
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
pub(crate) enum LinkEnd {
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
pub(super) enum Phase {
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
