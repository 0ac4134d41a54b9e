//! `dmq topic config`, `dmq broker config`, `dmq cluster config` and `dmq group config`: settings
//! that the controller stores for a topic, one broker, all brokers, or a group.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use clap::Args;
use common::BrokerId;
use http_api::{
    AlterTopicRequest, ErrorCode, TopicInfo,
    broker_configs::{AlterBrokerConfigsRequest, BrokerConfigsInfo},
    group_configs::{AlterGroupConfigsRequest, GroupConfigsInfo},
};
use metadata_client::{CallError, api};
use operations::{setting_names::expand_setting, topics::warnings::warn_about_settings};
use serde::Serialize;
use settings::SettingFamily;

use super::effective_configs::{EffectiveConfigs, describe_value};
use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Render, Table, count, notify, say},
};

/// The setting whose effective value is capped at the number of replicas.
pub(crate) const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The requested changes. If there are none, the current settings are shown.
#[derive(Debug, Args)]
pub(crate) struct ConfigArgs {
    /// Setting to change; can be repeated. Times and sizes can have a unit: 7d, 1GiB
    #[arg(long = "config", short, alias = "set", value_name = "NAME=VALUE", value_parser = parse_setting)]
    configs: Vec<(String, String)>,
    /// Setting to remove; can be repeated
    #[arg(long = "reset", value_name = "NAME")]
    resets: Vec<String>,
}

/// The entity that the settings belong to.
pub(crate) enum ConfigOwner {
    /// A topic. Without changes, its effective settings are shown.
    Topic(String),
    /// One broker, or all brokers if `None`.
    Brokers(Option<BrokerId>),
    /// A consumer group.
    Group(String),
}

impl ConfigArgs {
    /// Applies the changes and shows the resulting settings.
    pub(crate) async fn run(self, owner: ConfigOwner, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        let family = match owner {
            ConfigOwner::Topic(_) => SettingFamily::Topic,
            ConfigOwner::Brokers(_) => SettingFamily::Broker,
            ConfigOwner::Group(_) => SettingFamily::Group,
        };
        let configs = merge_changes(family, self.configs, self.resets)?;
        let refused = |error: CallError| explain_refusal(family, error);
        let stored = match owner {
            ConfigOwner::Topic(topic) if configs.is_empty() => {
                let effective = EffectiveConfigs::fetch(&client, connection, &topic).await?;
                return connection.output.emit(&effective);
            }
            ConfigOwner::Topic(topic) => {
                let request = AlterTopicRequest { configs, ..AlterTopicRequest::default() };
                let altered = client.call(&api::alter_topic(&topic, &request)).await;
                let topic = altered.map_err(refused)?;
                warn_about_settings(&topic, notify);
                StoredConfigs::Topic(topic)
            }
            ConfigOwner::Brokers(broker) if configs.is_empty() => {
                StoredConfigs::Brokers(client.call(&api::broker_configs(broker)).await?)
            }
            ConfigOwner::Brokers(broker) => {
                let request = AlterBrokerConfigsRequest { configs };
                let altered = client.call(&api::alter_broker_configs(broker, &request)).await;
                let stored = altered.map_err(refused)?;
                if request.configs.contains_key(MIN_INSYNC_REPLICAS)
                    && let Ok(brokers) = client.call(&api::brokers()).await
                    && let Some(warning) = min_insync_warning(&stored.configs, brokers.len())
                {
                    say!("{warning}");
                }
                StoredConfigs::Brokers(stored)
            }
            ConfigOwner::Group(group) if configs.is_empty() => {
                StoredConfigs::Group(client.call(&api::group_configs(&group)).await?)
            }
            ConfigOwner::Group(group) => {
                let request = AlterGroupConfigsRequest { configs };
                let altered = client.call(&api::alter_group_configs(&group, &request)).await;
                StoredConfigs::Group(altered.map_err(refused)?)
            }
        };
        connection.output.emit(&stored)
    }
}

/// Returns a warning if the cluster requires more in-sync replicas than a topic can have.
fn min_insync_warning(configs: &BTreeMap<String, String>, brokers: usize) -> Option<String> {
    let required = configs.get(MIN_INSYNC_REPLICAS)?.trim().parse::<usize>().ok()?;
    (required > brokers).then(|| {
        let brokers = count(brokers, "broker");
        format!(
            "warning: `{MIN_INSYNC_REPLICAS}` is {required}, but the cluster has {brokers}; a topic with \
             fewer replicas requires only those that it has"
        )
    })
}

/// Merges new values and resets into one set of changes. A reset is represented by `None`.
pub(crate) fn merge_changes(
    family: SettingFamily,
    configs: Vec<(String, String)>,
    resets: Vec<String>,
) -> Result<BTreeMap<String, Option<String>>, Failure> {
    let configs = configs.into_iter().map(|setting| complete_setting(family, setting));
    let mut changes: BTreeMap<String, Option<String>> =
        configs.map(|(name, value)| (name, Some(value))).collect();
    for name in resets {
        let known = family.setting(&name);
        let name = known.map_or(name, |setting| setting.name.to_owned());
        if changes.insert(name.clone(), None).is_some() {
            return Err(Failure::usage(format!("`{name}` is both set and reset")));
        }
    }
    Ok(changes)
}

/// Parses `NAME=VALUE`.
pub(crate) fn parse_setting(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE, as in retention.ms=7d".to_owned()),
    }
}

/// Expands a setting from the command line, and prints the names that this changes.
pub(crate) fn complete_setting(family: SettingFamily, setting: (String, String)) -> (String, String) {
    expand_setting(family, setting, notify)
}

/// Adds a suggestion to the error for a setting that the controller refused.
pub(crate) fn explain_refusal(family: SettingFamily, error: CallError) -> Failure {
    let suggestion = match &error {
        CallError::Problem(problem) if problem.code == ErrorCode::InvalidConfig => {
            let name = problem.fields.get("config").and_then(|name| name.as_str());
            name.and_then(|name| suggest(family, name, &problem.detail))
        }
        _ => None,
    };
    match suggestion {
        Some(suggestion) => Failure::new(Exit::Failed, format!("{error}\n     {suggestion}")),
        None => error.into(),
    }
}

fn suggest(family: SettingFamily, name: &str, detail: &str) -> Option<String> {
    if let Some(setting) = family.setting(name) {
        let unit = setting.unit().filter(|_| detail.contains("a whole number"))?;
        return Some(format!("the value can have a unit, as in {}", unit.examples()));
    }
    let similar = family.similar_names(name);
    (!similar.is_empty()).then(|| format!("did you mean `{}`?", similar.join("` or `")))
}

/// The stored settings.
#[derive(Serialize)]
#[serde(untagged)]
enum StoredConfigs {
    Topic(TopicInfo),
    Brokers(BrokerConfigsInfo),
    Group(GroupConfigsInfo),
}

impl Render for StoredConfigs {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let (family, configs) = match self {
            Self::Topic(info) => (SettingFamily::Topic, &info.configs),
            Self::Brokers(info) => (SettingFamily::Broker, &info.configs),
            Self::Group(info) => (SettingFamily::Group, &info.configs),
        };
        if configs.is_empty() {
            return writeln!(out, "no overrides");
        }
        let mut table = Table::new(["SETTING", "VALUE"]);
        for (name, value) in configs {
            table.row([name.clone(), describe_value(family, name, value)]);
        }
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use http_api::Problem;

    use super::*;

    fn merge(family: SettingFamily, configs: &[&str], resets: &[&str]) -> BTreeMap<String, Option<String>> {
        let configs = configs.iter().map(|text| parse_setting(text).unwrap()).collect();
        merge_changes(family, configs, resets.iter().map(ToString::to_string).collect()).unwrap()
    }

    #[test]
    fn a_setting_is_a_name_and_a_value() {
        assert_eq!(parse_setting("a=b=c").unwrap(), ("a".to_owned(), "b=c".to_owned()));
        assert!(parse_setting("a").unwrap_err().contains("NAME=VALUE"));
    }

    #[test]
    fn names_and_values_are_completed() {
        let changes =
            merge(SettingFamily::Topic, &["retention=7d", "segment.bytes=1GiB", "x=7d"], &["log.roll.ms"]);
        let expected = [
            ("retention.ms", Some("604800000")),
            ("segment.bytes", Some("1073741824")),
            ("segment.ms", None),
            ("x", Some("7d")),
        ];
        let owned = |(name, value): (&str, Option<&str>)| (name.to_owned(), value.map(str::to_owned));
        assert_eq!(changes, expected.map(owned).into());
        let changes = merge(SettingFamily::Broker, &["retention.ms=1h"], &[]);
        assert_eq!(changes.get("log.retention.ms"), Some(&Some("3600000".to_owned())));
    }

    #[test]
    fn the_cluster_cannot_require_more_replicas_than_it_has_brokers() {
        let configs = BTreeMap::from([(MIN_INSYNC_REPLICAS.to_owned(), "7".to_owned())]);
        let warning = min_insync_warning(&configs, 3).unwrap();
        assert!(warning.contains("is 7, but the cluster has 3 brokers"), "{warning}");
        assert_eq!(min_insync_warning(&configs, 7), None);
        assert_eq!(min_insync_warning(&BTreeMap::new(), 1), None);
    }

    #[test]
    fn refusals_suggest_a_name_or_a_unit() {
        let message = |name: &str, detail: &str| {
            let problem = Problem::new(ErrorCode::InvalidConfig, detail).with("config", name);
            explain_refusal(SettingFamily::Topic, CallError::Problem(Box::new(problem))).message
        };
        let unknown = message("retension.ms", "unknown topic setting `retension.ms`");
        assert!(unknown.ends_with("did you mean `retention.ms`?"), "{unknown}");
        let value =
            message("retention.ms", "`retention.ms` is \"7x\"; it must be a whole number of at least -1");
        assert!(value.ends_with("the value can have a unit, as in 90m, 12h or 7d"), "{value}");
        let other = message("colour", "unknown topic setting `colour`");
        assert!(other.ends_with("lists all settings"), "{other}");
    }

    #[test]
    fn changes_in_hours_are_stored_in_milliseconds() {
        let changes = merge(SettingFamily::Broker, &["log.retention.hours=48", "log.roll.hours=1"], &[]);
        assert_eq!(changes.get("log.retention.ms"), Some(&Some("172800000".to_owned())));
        assert_eq!(changes.get("log.roll.ms"), Some(&Some("3600000".to_owned())));
    }
}
