//! Observes the cluster for the pages.
//!
//! Each login has one [`Observer`], because different users can see different topics. All tabs and
//! windows of the user share it, so additional pages add no load to the cluster.
//!
//! - `registry`: the observers of all logins; `run`: one of them
//! - `collector`: reads the metadata, the quorum and the metrics; `quorum`, `groups`,
//!   `broker_reading`: parts of it
//! - `findings`: the problems of the cluster
//! - `counters`, `samples`, `series`: the throughput
//! - `trends`: the lag of groups, and the throughput of topics and brokers over time
//! - `topics`: the list of topics, which is updated incrementally
//! - `overview`: the result for the pages

mod broker_reading;
mod collector;
mod counters;
mod findings;
mod group_watch;
mod groups;
mod overview;
mod quorum;
mod registry;
mod run;
mod samples;
mod series;
mod topics;
mod trends;

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use common::{BrokerId, NodeId};
use http_api::{ClusterImage, Readiness};
use tokio::time::Instant;

pub(crate) use self::{
    counters::{BrokerCounters, logs_of},
    findings::Findings,
    groups::GroupRow,
    registry::Observers,
    run::Observer,
    series::{SeriesInfo, Throughput},
    topics::{TopicRow, busiest},
    trends::Trend,
};

/// The subject of a [`Trend`].
#[derive(Debug, Clone, Copy)]
pub(crate) enum TrendKind {
    Group,
    Topic,
    Broker,
}

/// The state of the cluster at one moment, as seen by one user.
#[derive(Debug)]
pub(crate) struct Observed {
    collected_at: Instant,
    time_ms: u64,
    /// The overview as JSON.
    pub(crate) json: Bytes,
    /// Whether the cluster refused the login.
    pub(crate) is_login_required: bool,
    throughput: Throughput,
    /// Records per second, by broker id.
    broker_rates: Vec<(String, f64)>,
    /// The ids of the metadata nodes, if they are known, and their base URLs.
    pub(crate) nodes: Vec<(Option<NodeId>, String)>,
    /// Whether `image` was read from the cluster. Otherwise it is an empty placeholder.
    has_metadata: bool,
    pub(crate) image: Arc<ClusterImage>,
    /// The readiness of the ONLINE brokers, or the error if the request failed.
    pub(crate) readiness: BTreeMap<BrokerId, Result<Readiness, String>>,
    pub(crate) findings: Arc<Findings>,
    pub(crate) topics: Arc<Vec<TopicRow>>,
    /// The groups, sorted by lag in descending order.
    pub(crate) groups: Arc<Vec<GroupRow>>,
    /// The latest metrics of the brokers that respond.
    pub(crate) counters: Vec<Arc<BrokerCounters>>,
}
