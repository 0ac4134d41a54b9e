//! The settings of the broker: defaults that suit tests, and those of `--set`.

use std::collections::BTreeMap;

use cli_support::exit::Failure;
use operations::{Notify, setting_names::expand_setting};
use settings::{
    Configs, SettingFamily,
    broker_config::{self, UpdateMode},
};

/// A test does not wait for further members of its group, and one broker gains nothing from 50
/// partitions in each internal topic.
const DEFAULTS: [(&str, &str); 5] = [
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("offsets.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
];

/// The settings, by the way in which they reach the broker.
#[derive(Debug, PartialEq, Eq)]
pub struct DevSettings {
    /// The settings that the broker gets at its start.
    start: Configs,
    /// The settings that the metadata node stores. They replace those of the cluster file.
    pub(super) stored: BTreeMap<String, Option<String>>,
}

impl DevSettings {
    /// Checks the values of `--set`, and adds them to the defaults.
    pub fn new(set: &[(String, String)], notify: Notify) -> Result<Self, Failure> {
        let start = DEFAULTS.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut settings = Self { start: start.collect(), stored: BTreeMap::new() };
        for setting in set {
            let (name, value) = expand_setting(SettingFamily::Broker, setting.clone(), notify);
            let known = broker_config::validate_one(&name, &value).map_err(|error| invalid(&name, &error))?;
            if known.update_mode == UpdateMode::ReadOnly {
                settings.start.insert(name, value);
            } else {
                broker_config::check_update(&name, false).map_err(|error| invalid(&name, &error))?;
                settings.stored.insert(name, Some(value));
            }
        }
        Ok(settings)
    }

    /// Returns the settings for the start as `name=value`.
    pub(super) fn at_start(&self) -> Vec<String> {
        self.start.iter().map(|(name, value)| format!("{name}={value}")).collect()
    }
}

fn invalid(name: &str, error: &broker_config::InvalidBrokerConfig) -> Failure {
    let similar = match broker_config::setting(name) {
        Some(_) => Vec::new(),
        None => SettingFamily::Broker.similar_names(name),
    };
    if similar.is_empty() {
        return Failure::usage(format!("--set: {error}"));
    }
    Failure::usage(format!("--set: {error}\n     did you mean `{}`?", similar.join("` or `")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(set: &[(&str, &str)]) -> Result<DevSettings, Failure> {
        let set: Vec<_> = set.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        DevSettings::new(&set, |_| ())
    }

    #[test]
    fn settings_are_stored_unless_they_apply_only_at_the_start() {
        let settings =
            settings(&[("offsets.topic.num.partitions", "3"), ("log.retention.ms", "1s")]).unwrap();
        assert!(settings.at_start().contains(&"offsets.topic.num.partitions=3".to_owned()));
        assert_eq!(
            settings.stored,
            BTreeMap::from([("log.retention.ms".to_owned(), Some("1000".to_owned()))])
        );
    }

    #[test]
    fn a_misspelled_name_gets_a_suggestion() {
        let message = settings(&[("num.partitons", "3")]).unwrap_err().message;
        assert!(message.contains("did you mean `num.partitions`"), "{message}");
    }
}
