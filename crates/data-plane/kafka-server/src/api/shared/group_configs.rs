//! The settings of streams groups as Kafka's tools expect them.

use kafka_wire::ErrorCode;
use settings::{
    Configs, SettingKey,
    group_config::{self, InvalidGroupConfig},
};

use super::Refusal;

/// Kafka treats these settings as internal.
const LISTED_ONLY_IF_SET: [&str; 3] = [
    group_config::STREAMS_ACCEPTABLE_RECOVERY_LAG.setting.name,
    group_config::STREAMS_NUM_WARMUP_REPLICAS.setting.name,
    group_config::STREAMS_TASK_OFFSET_INTERVAL_MS.setting.name,
];

/// Whether DescribeConfigs returns a setting of a group that has the settings `own`.
pub(crate) fn is_listed(name: &str, own: &Configs) -> bool {
    !LISTED_ONLY_IF_SET.contains(&name) || own.contains_key(name)
}

/// Checks all settings of a group. `cluster` has the broker settings that bound them.
pub(super) fn validate(configs: &Configs, cluster: &Configs) -> Result<(), Refusal> {
    group_config::validate(configs, cluster).map_err(|error| match kafka_rule(&error, cluster) {
        Some(rule) => Refusal::new(ErrorCode::INVALID_CONFIG, format!("{rule}. {error}")),
        None => error.into(),
    })
}

/// Returns the violated bound of a streams group in Kafka's words, which its tests compare.
fn kafka_rule(error: &InvalidGroupConfig, cluster: &Configs) -> Option<String> {
    let name = error.name().trim_start_matches("group.");
    let known = group_config::setting(name).ok().filter(|_| name.starts_with("streams."))?;
    let value = |key: SettingKey<i32>| key.read(cluster.get(key.name()).map(String::as_str));
    let rule = match (error, known.min.map(value), known.max.map(value)) {
        (InvalidGroupConfig::SessionTooShort { .. }, ..) => {
            format!("greater than {}", group_config::STREAMS_HEARTBEAT_INTERVAL_MS.name())
        }
        (InvalidGroupConfig::OutOfBounds { .. }, Some(min), Some(max)) => {
            format!("in the range {min} to {max} inclusive")
        }
        (InvalidGroupConfig::OutOfBounds { .. }, Some(min), None) => {
            format!("greater than or equal to {min}")
        }
        (InvalidGroupConfig::OutOfBounds { .. }, None, Some(max)) => format!("less than or equal to {max}"),
        _ => return None,
    };
    Some(format!("{name} must be {rule}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(name: &str, value: &str) -> Configs {
        [(name.to_owned(), value.to_owned())].into()
    }

    #[test]
    fn errors_of_streams_groups_begin_with_kafkas_words() {
        let cluster = one("group.streams.max.heartbeat.interval.ms", "55000");
        let message = |name, value| validate(&one(name, value), &cluster).unwrap_err().message;
        for (name, value, rule) in [
            ("streams.heartbeat.interval.ms", "1", "in the range 5000 to 55000 inclusive"),
            ("streams.num.standby.replicas", "3", "less than or equal to 2"),
            ("streams.task.offset.interval.ms", "1", "greater than or equal to 15000"),
        ] {
            assert!(
                message(name, value).starts_with(&format!("{name} must be {rule}. `{name}` is {value};"))
            );
        }
        let too_slow = "streams.session.timeout.ms must be greater than streams.heartbeat.interval.ms. ";
        assert!(message("streams.heartbeat.interval.ms", "50000").starts_with(too_slow));
        assert!(
            message("consumer.session.timeout.ms", "1").starts_with("`consumer.session.timeout.ms` is 1;")
        );
    }

    #[test]
    fn internal_settings_are_listed_only_if_they_are_set() {
        let name = "streams.num.warmup.replicas";
        assert!(!is_listed(name, &Configs::new()) && is_listed(name, &one(name, "5")));
        assert!(is_listed("streams.num.standby.replicas", &Configs::new()));
    }
}
