//! The APIs through which a mirror copies the first unfinished offsets of share groups.

use std::collections::BTreeMap;

use backup::cut::Source;
use futures_util::future::LocalBoxFuture;
use kafka_client::{Cluster, ClusterError, CommittedOffsets};
use mirror::{
    check::Check,
    feature::{GroupType, MirrorTask},
    selection::{CurrentTopics, Selection},
};

use super::{offsets::first_unfinished, promotion::check_group};

#[derive(Debug)]
pub(super) struct ShareGroupType;

impl GroupType for ShareGroupType {
    fn name(&self) -> &'static str {
        "share"
    }

    fn read_all<'a>(
        &'a self,
        Source { cluster, controllers }: &'a Source,
        skips_unavailable: bool,
    ) -> MirrorTask<'a, BTreeMap<String, CommittedOffsets>> {
        Box::pin(async move {
            let ids = if skips_unavailable {
                cluster.available_group_ids(true).await?
            } else {
                cluster.share_group_ids().await?
            };
            Ok(first_unfinished(cluster, controllers.as_ref(), ids).await?)
        })
    }

    fn read<'a>(
        &'a self,
        cluster: &'a Cluster,
        group: &'a str,
    ) -> LocalBoxFuture<'a, Result<CommittedOffsets, ClusterError>> {
        Box::pin(cluster.share_offsets(group))
    }

    fn write<'a>(
        &'a self,
        cluster: &'a Cluster,
        group: &'a str,
        offsets: &'a CommittedOffsets,
    ) -> LocalBoxFuture<'a, Result<(), ClusterError>> {
        Box::pin(cluster.set_share_offsets(group, offsets))
    }

    fn check<'a>(
        &'a self,
        selection: &'a Selection<'a>,
        current: &'a CurrentTopics,
        group: &'a str,
    ) -> MirrorTask<'a, Vec<Check>> {
        Box::pin(check_group(selection, current, group))
    }
}
