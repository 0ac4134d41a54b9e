//! The command that changes group settings.

use std::collections::BTreeMap;

use common::limits::GROUPS_WITH_CONFIGS_MAX;
use settings::group_config;

use super::{Decision, check_limit, done};
use crate::{Event, Rejection, State};

/// Changes the settings of a group. The group does not have to exist yet.
pub(super) fn alter(state: &State, group_id: &str, changes: &BTreeMap<String, Option<String>>) -> Decision {
    group_config::check_group_id(group_id)
        .map_err(|error| Rejection::InvalidGroupId { detail: error.to_string() })?;
    let current = state.group_configs();
    let before = current.get(group_id).cloned().unwrap_or_default();
    let mut configs = before.clone();
    for (name, value) in changes {
        // Check removed settings as well: only known settings can be removed.
        if !group_config::is_owner_entry(name) {
            group_config::setting(name)?;
        }
        match value {
            Some(value) => configs.insert(name.clone(), value.clone()),
            None => configs.remove(name),
        };
    }
    if configs == before {
        return done(Vec::new());
    }
    group_config::validate(&configs, state.broker_configs().cluster_wide())?;
    let added = usize::from(before.is_empty());
    check_limit("groups with their own settings", current.len() + added, GROUPS_WITH_CONFIGS_MAX)?;
    done(vec![Event::GroupConfigsChanged { group_id: group_id.to_owned(), configs }])
}
