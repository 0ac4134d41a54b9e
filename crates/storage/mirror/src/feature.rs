//! [`MirroredState`]: how a feature copies and checks its own state at each step of a migration.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
};

use backup::cut::Source;
use futures_util::future::LocalBoxFuture;
use kafka_client::{Cluster, ClusterError, CommittedOffsets, cluster::Metadata};

use crate::{
    Mirror, MirrorError,
    check::Check,
    offsets::LogEnds,
    selection::{CurrentTopics, ReturnedTopics, Selection},
};

/// The features whose state a mirror copies or checks.
pub type Features<'a> = &'a [&'a dyn MirroredState];

/// A boxed step of a feature.
pub type MirrorTask<'a, T> = LocalBoxFuture<'a, Result<T, MirrorError>>;

/// The contribution of a feature to the plan of a new mirror.
#[derive(Debug, Default)]
pub struct PlanFindings {
    pub conflicts: Vec<String>,
    pub warnings: Vec<String>,
}

/// A feature that has state besides the records of topics and the offsets of consumer groups. The
/// methods have the order of a migration.
pub trait MirroredState: Debug + Sync {
    /// Returns the feature's own type of groups. Their offsets are copied in both directions.
    fn group_type(&self) -> Option<&dyn GroupType> {
        None
    }

    /// Checks a new mirror. `known` describes the source, and `new_topics` has the local names of
    /// the topics that the mirror would create.
    fn plan<'a>(
        &'a self,
        _mirror: &'a Mirror,
        _known: &'a Metadata,
        _new_topics: &'a BTreeSet<String>,
    ) -> MirrorTask<'a, PlanFindings> {
        Box::pin(async { Ok(PlanFindings::default()) })
    }

    /// Keeps the state up to date. The future is dropped when the process stops copying.
    fn follow<'a>(&'a self, _mirror: &'a Mirror) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Checks the topics of a promotion. State that cannot be read fails a check.
    fn check_promotion<'a>(
        &'a self,
        _selection: &'a Selection<'a>,
        _current: &'a CurrentTopics,
    ) -> LocalBoxFuture<'a, Vec<Check>> {
        Box::pin(async { Vec::new() })
    }

    /// Copies the state that the last records need. It follows all checks of a promotion, even if
    /// the brokers of the source do not respond.
    fn catch_up<'a>(&'a self, _mirror: &'a Mirror, _is_dry_run: bool) -> LocalBoxFuture<'a, Option<Check>> {
        Box::pin(async { None })
    }

    /// Copies the state that needs the last records, before the topics become writable. `names`
    /// maps source topic names to local names, and `ends` has the local log end offsets.
    fn promote<'a>(
        &'a self,
        _mirror: &'a Mirror,
        _names: &'a BTreeMap<String, String>,
        _ends: &'a LogEnds,
    ) -> MirrorTask<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Returns the local names of the topics that a switch back must not copy, and a failure for
    /// each reason why there may be more.
    fn excluded_topics<'a>(
        &'a self,
        _topics: &'a ReturnedTopics<'a>,
    ) -> LocalBoxFuture<'a, (BTreeSet<String>, Vec<Check>)> {
        Box::pin(async { (BTreeSet::new(), Vec::new()) })
    }

    /// Returns the reasons why clients cannot return to the source, although it has all records.
    /// `known` describes this cluster, and `excluded` has the topics that this feature excluded.
    fn check_switch_back<'a>(
        &'a self,
        _topics: &'a ReturnedTopics<'a>,
        _known: &'a Metadata,
        _excluded: &'a BTreeSet<String>,
    ) -> MirrorTask<'a, Vec<Check>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

/// A type of groups that has its own APIs for offsets.
pub trait GroupType: Debug + Sync {
    /// The type as ListGroups reports it, in lower case.
    fn name(&self) -> &'static str;

    /// Returns the offsets at which all groups must continue in another cluster. With
    /// `skips_unavailable`, a group without a coordinator is omitted instead of causing an error.
    fn read_all<'a>(
        &'a self,
        cluster: &'a Source,
        skips_unavailable: bool,
    ) -> MirrorTask<'a, BTreeMap<String, CommittedOffsets>>;

    /// Returns the offsets that a cluster stores for a group.
    fn read<'a>(
        &'a self,
        cluster: &'a Cluster,
        group: &'a str,
    ) -> LocalBoxFuture<'a, Result<CommittedOffsets, ClusterError>>;

    /// Sets the offsets of a group that has no members.
    fn write<'a>(
        &'a self,
        cluster: &'a Cluster,
        group: &'a str,
        offsets: &'a CommittedOffsets,
    ) -> LocalBoxFuture<'a, Result<(), ClusterError>>;

    /// Checks that a group without members at the source can continue in the promoted topics.
    fn check<'a>(
        &'a self,
        selection: &'a Selection<'a>,
        current: &'a CurrentTopics,
        group: &'a str,
    ) -> MirrorTask<'a, Vec<Check>>;
}

pub(crate) fn group_types(features: Features<'_>) -> impl Iterator<Item = &dyn GroupType> {
    features.iter().filter_map(|feature| feature.group_type())
}
