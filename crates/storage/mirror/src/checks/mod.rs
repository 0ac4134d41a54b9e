//! The conditions of a promotion, apart from the lag. A check fails if it cannot read or does not
//! understand the state of the source.

mod groups;
mod left_behind;
mod permissions;
mod topics;

use futures_util::future::join_all;

pub(crate) use self::{left_behind::in_this_cluster, permissions::of_permissions, topics::of_state};
use crate::{
    Mirror,
    check::{Check, or_failure},
    feature::Features,
    selection::{CurrentTopics, Selection},
};

/// Checks topics, groups and the state of the features.
pub(crate) async fn of_selection(features: Features<'_>, selection: &Selection<'_>) -> Vec<Check> {
    let Mirror { name, source, store, .. } = selection.mirror;
    let read = async {
        Ok(CurrentTopics { known: source.cluster.refresh_all().await?, states: store.topics(name).await? })
    };
    let current = match read.await {
        Ok(current) => current,
        Err(error) => return or_failure("source", Err(error)),
    };
    let (settings, groups, states) = tokio::join!(
        Box::pin(topics::check_settings(selection, &current)),
        Box::pin(groups::check(features, selection, &current)),
        join_all(features.iter().map(|feature| feature.check_promotion(selection, &current))),
    );
    [
        topics::check(selection, &current),
        or_failure("offsets", Box::pin(groups::check_offsets(features, selection)).await),
        or_failure("settings", settings),
        or_failure("groups", groups),
        states.concat(),
        or_failure("keys", Box::pin(left_behind::at_source(selection, &current)).await),
    ]
    .concat()
}

/// Returns a warning for each group of the source whose type this cluster lacks.
pub(crate) async fn missing_group_types(features: Features<'_>, mirror: &Mirror) -> Vec<String> {
    match mirror.source.cluster.groups().await {
        Ok(listed) => {
            let warnings = listed.iter().filter_map(|it| {
                Some(format!("group `{}`: {}", it.group_id, groups::missing_type(features, it)?))
            });
            warnings.collect()
        }
        Err(error) => vec![format!("cannot list the source's groups: {error}")],
    }
}
