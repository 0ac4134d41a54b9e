//! Job queues and delay topics. Backups copy `__jobs`. Mirrors only check that no work is lost.

mod delay_queues;
mod job_log;
mod promotion;
mod restore;
mod switch_back;

use std::collections::BTreeSet;

use backup::{
    BackupTask, StateTopic, TopicRole,
    feature::FeatureState,
    restore::{Restore, StateImport, plan::RestorePlan},
};
use common::topic_name::JOBS_TOPIC;
use futures_util::future::LocalBoxFuture;
use http_api::TopicInfo;
use kafka_client::cluster::Metadata;
use mirror::{
    Mirror,
    check::{Check, or_failure},
    feature::{MirrorTask, MirroredState, PlanFindings},
    selection::{CurrentTopics, ReturnedTopics, Selection},
};

pub use self::delay_queues::check_restored_name;

/// The state of job queues, schedules and delay topics.
#[derive(Debug)]
pub struct Jobs;

impl FeatureState for Jobs {
    fn topic(&self) -> Option<StateTopic> {
        Some(StateTopic { name: JOBS_TOPIC, contents: "job queues", role: TopicRole::Positions })
    }

    fn plan_import<'a>(
        &'a self,
        restore: Restore<'a>,
        existing: &'a [TopicInfo],
        plan: &'a mut RestorePlan,
    ) -> BackupTask<'a, Option<Box<dyn StateImport>>> {
        Box::pin(restore::plan(restore, existing, plan))
    }
}

impl MirroredState for Jobs {
    fn plan<'a>(
        &'a self,
        mirror: &'a Mirror,
        known: &'a Metadata,
        new_topics: &'a BTreeSet<String>,
    ) -> MirrorTask<'a, PlanFindings> {
        Box::pin(promotion::plan(mirror, known, new_topics))
    }

    fn check_promotion<'a>(
        &'a self,
        selection: &'a Selection<'a>,
        current: &'a CurrentTopics,
    ) -> LocalBoxFuture<'a, Vec<Check>> {
        Box::pin(async move { or_failure("queues", promotion::check(selection, current).await) })
    }

    fn excluded_topics<'a>(
        &'a self,
        topics: &'a ReturnedTopics<'a>,
    ) -> LocalBoxFuture<'a, (BTreeSet<String>, Vec<Check>)> {
        Box::pin(switch_back::find_delay_topics(topics))
    }

    fn check_switch_back<'a>(
        &'a self,
        topics: &'a ReturnedTopics<'a>,
        known: &'a Metadata,
        excluded: &'a BTreeSet<String>,
    ) -> MirrorTask<'a, Vec<Check>> {
        Box::pin(async move { Ok(or_failure("queues", switch_back::check(topics, known, excluded).await)) })
    }
}
