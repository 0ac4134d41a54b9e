//! The settings that the response to a change may contain.

use std::collections::BTreeMap;

use access::{Operation, ResourceType};
use auth::Permissions;

/// Returns a filter for the names of settings. AlterConfigs implies DescribeConfigs unless an ACL
/// denies it. Such a user gets only the settings in `changes`.
pub(super) fn shown_after<K: Ord + Clone, V>(
    changes: &BTreeMap<K, V>,
    permissions: &Permissions,
    resource_type: ResourceType,
    name: &str,
) -> impl Fn(&K) -> bool + use<K, V> {
    let sees_all = permissions.is_unlimited()
        || permissions.with_gate(|gate| gate.sees(Operation::DescribeConfigs, resource_type, name));
    let changed: Option<Vec<K>> = (!sees_all).then(|| changes.keys().cloned().collect());
    move |key: &K| changed.as_ref().is_none_or(|changed| changed.contains(key))
}
