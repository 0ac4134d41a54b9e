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
//! - `delays`: the disks and the links of the brokers; `features`: the features in use
//! - `trends`: the lag of groups, and the throughput of topics and brokers over time
//! - `topics`: the list of topics, which is updated incrementally
//! - `overview`: the result for the pages

mod broker_reading;
mod collector;
mod counters;
mod delays;
mod features;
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

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use common::{BrokerId, NodeId};
use explain::Diagnosis;
use http_api::ClusterImage;
use tokio::time::Instant;

pub(crate) use self::{
    counters::{BrokerCounters, logs_of},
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
    /// The ONLINE brokers that do not respond.
    silent_brokers: BTreeSet<BrokerId>,
    /// `None` if the user may not see the state of the cluster.
    pub(crate) diagnosis: Option<Arc<Diagnosis>>,
    pub(crate) topics: Arc<Vec<TopicRow>>,
    /// The groups, sorted by lag in descending order.
    pub(crate) groups: Arc<Vec<GroupRow>>,
    /// The latest metrics of the brokers that respond.
    pub(crate) counters: Vec<Arc<BrokerCounters>>,
}
