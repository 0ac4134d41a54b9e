//! The command that changes broker settings.

use std::collections::BTreeMap;

use common::{BrokerId, Topic};
use settings::{
    Configs,
    broker_config::{self, InvalidBrokerConfig},
};

use super::{
    Decision, done,
    protection::check_default_change,
    topics::{apply_new_rules, expect_remote_storage},
};
use crate::{Event, Rejection, State, election::ElectionRules};

/// Changes one broker's settings, or the cluster-wide settings.
pub(super) fn configure(
    state: &State,
    broker_id: Option<BrokerId>,
    changes: &BTreeMap<String, Option<String>>,
) -> Decision {
    if let Some(broker_id) = broker_id
        && state.broker(broker_id).is_none()
    {
        return Err(Rejection::UnknownBroker { broker_id });
    }
    let before = state.broker_configs().get(broker_id);
    let mut configs = before.clone();
    for (name, value) in changes {
        // Check removed settings as well: only known settings can be removed.
        broker_config::check_update(name, broker_id.is_some())?;
        match value {
            Some(value) => configs.insert(name.clone(), value.clone()),
            None => configs.remove(name),
        };
    }
    if configs == before {
        return done(Vec::new());
    }
    broker_config::validate(&configs, broker_id.is_some())?;
    check_remote_storage(state, &before, &configs)?;
    check_default_change(state, broker_id, &configs)?;
    if broker_id.is_none() {
        state.group_configs().validate(&configs).map_err(|conflict| Rejection::InvalidConfig {
            name: conflict.error.name().to_owned(),
            detail: conflict.to_string(),
        })?;
    }
    let mut events = vec![Event::BrokerConfigsChanged { broker_id, configs: configs.clone() }];
    let changes_rules =
        |name: &String| before.get(name) != configs.get(name) && broker_config::is_cluster_wide(name);
    if broker_id.is_none() && configs.keys().chain(before.keys()).any(changes_rules) {
        events.extend(state.topics().filter_map(|topic| {
            let rules = ElectionRules::new(&topic.configs, &configs);
            if rules == ElectionRules::of(state, topic) {
                return None;
            }
            apply_new_rules(state, rules, &mut Topic::clone(topic))
        }));
    }
    done(events)
}

/// Checks that all live brokers have an object store when topics start to use it by default.
fn check_remote_storage(state: &State, before: &Configs, after: &Configs) -> Result<(), Rejection> {
    const SETTING: &str = "log.remote.storage.enable";
    let is_enabled = |configs: &Configs| {
        configs.get(SETTING).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    };
    if !is_enabled(after) || is_enabled(before) {
        return Ok(());
    }
    expect_remote_storage(state).map_err(|expected| {
        let name = SETTING.to_owned();
        let value = "true".to_owned();
        InvalidBrokerConfig::Value { name, value, expected }.into()
    })
}
