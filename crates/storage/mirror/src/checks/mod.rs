//! The conditions of a promotion, apart from the lag. A check fails if it cannot read or does not
//! understand the state of the source.

mod groups;
mod job_log;
mod left_behind;
mod permissions;
mod queues;
mod topics;
mod way_back;

use std::collections::BTreeMap;

use kafka_client::cluster::Metadata;

pub(crate) use self::{
    left_behind::in_this_cluster, permissions::of_permissions, queues::is_distributed_mq, topics::of_state,
    way_back::ReturnedTopics,
};
use crate::{
    Mirror, MirrorError,
    definition::{MirroredTopic, Phase},
    offsets::MirrorOffsets,
    store::Stored,
};

/// The number of groups and partitions that are read concurrently.
const CONCURRENT_REQUESTS: usize = 16;

/// A precondition for promotion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// The subject, such as `lag`, `source`, `topic orders` or `group billing`.
    pub subject: String,
    pub is_met: bool,
    /// Whether the operator should act, although the condition is met.
    pub is_warning: bool,
    /// The details, including a remedy if the condition is not met.
    pub detail: String,
}

impl Check {
    pub(crate) fn new(subject: &str, is_met: bool, detail: String) -> Self {
        Self { subject: subject.to_owned(), is_met, is_warning: false, detail }
    }

    pub(crate) fn failure(subject: &str, detail: impl Into<String>) -> Self {
        Self::new(subject, false, detail.into())
    }

    pub(crate) fn warning(subject: &str, detail: impl Into<String>) -> Self {
        Self { is_warning: true, ..Self::new(subject, true, detail.into()) }
    }
}

/// The topics of a promotion.
pub(crate) struct Selection<'a> {
    pub(crate) mirror: &'a Mirror,
    /// Maps source topic names to local names.
    pub(crate) names: &'a BTreeMap<String, String>,
    /// The operator's patterns; empty means all topics.
    pub(crate) patterns: &'a [String],
    pub(crate) offsets: &'a MirrorOffsets,
}

/// The current topics of the source and of the mirror.
struct CurrentTopics {
    known: Metadata,
    states: BTreeMap<String, Stored<MirroredTopic>>,
}

impl Selection<'_> {
    /// Checks topics, groups and queues.
    pub(crate) async fn check(&self) -> Vec<Check> {
        let Mirror { name, source, store, .. } = self.mirror;
        let read = async {
            Ok(CurrentTopics {
                known: source.cluster.refresh_all().await?,
                states: store.topics(name).await?,
            })
        };
        let current = match read.await {
            Ok(current) => current,
            Err(error) => return or_failure("source", Err(error)),
        };
        let (settings, groups, queues) = tokio::join!(
            Box::pin(topics::check_settings(self, &current)),
            Box::pin(groups::check(self, &current)),
            Box::pin(queues::check(self, &current)),
        );
        let topics = topics::check(self, &current);
        let offsets = or_failure("offsets", Box::pin(groups::check_offsets(self)).await);
        [
            topics,
            offsets,
            or_failure("settings", settings),
            or_failure("dead-letters", Box::pin(groups::check_former_groups(self, &current)).await),
            or_failure("groups", groups),
            or_failure("queues", queues),
            or_failure("keys", Box::pin(left_behind::at_source(self, &current)).await),
        ]
        .concat()
    }

    /// Whether a topic of the source is still used there after this promotion.
    fn leaves_behind(&self, topic: &str, current: &CurrentTopics) -> bool {
        current.known.topics.contains_key(topic)
            && !self.names.contains_key(topic)
            && current.states.get(topic).is_none_or(|state| state.value.phase != Phase::Promoted)
    }
}

pub(crate) fn or_failure(subject: &str, checks: Result<Vec<Check>, MirrorError>) -> Vec<Check> {
    checks.unwrap_or_else(|error| {
        vec![Check::failure(
            subject,
            format!("cannot be checked: {error}; resolve this and run the command again"),
        )]
    })
}

/// Returns warnings about features that the source uses, and that this cluster or a mirror lacks.
pub(crate) async fn missing_features(mirror: &Mirror, known: &Metadata) -> Vec<String> {
    let mut warnings: Vec<String> = match mirror.source.cluster.groups().await {
        Ok(listed) => {
            let warnings = listed
                .iter()
                .filter_map(|it| Some(format!("group `{}`: {}", it.group_id, groups::missing_type(it)?)));
            warnings.collect()
        }
        Err(error) => vec![format!("cannot list the source's groups: {error}")],
    };
    if known.topics.contains_key(common::topic_name::JOBS_TOPIC) {
        let warning = "job queues, schedules and the state of delay topics are not copied; they must be \
                       empty at the promotion";
        warnings.push(warning.to_owned());
    }
    let has_registry = ["_schemas", common::topic_name::SCHEMA_REGISTRY_TOPIC]
        .iter()
        .any(|name| known.topics.contains_key(*name));
    if has_registry && mirror.definition.schemas.is_none() {
        warnings.push("the source has a schema registry; add `--schemas URL` to copy it".to_owned());
    }
    warnings
}
