//! The log levels of this broker as settings (KIP-412).

use kafka_wire::{
    ErrorCode,
    messages::{describe_configs::DescribeConfigsResourceResult, incremental_alter_configs::AlterableConfig},
};
use runtime::log_levels::{LevelFilter, LogLevelError, LogLevels};

use super::{
    Refusal, RequestContext,
    configs::{STRING, missing_value},
};

/// `ConfigSource` of log levels.
const SOURCE: i8 = 6;

/// The number of changes that an entry of the audit log lists.
const AUDITED_LOGGERS_MAX: usize = 10;

/// Kafka's names of levels. No event is fatal, so that level logs nothing.
const LEVELS: [(&str, LevelFilter); 6] = [
    ("FATAL", LevelFilter::OFF),
    ("ERROR", LevelFilter::ERROR),
    ("WARN", LevelFilter::WARN),
    ("INFO", LevelFilter::INFO),
    ("DEBUG", LevelFilter::DEBUG),
    ("TRACE", LevelFilter::TRACE),
];

impl RequestContext {
    /// Returns the levels of the broker with this id, which must be this one.
    fn log_levels(&self, broker: &str) -> Result<&'static LogLevels, Refusal> {
        let own = self.server.settings.broker_id;
        if broker.parse() != Ok(own.0) {
            let message = format!("this is broker {own}, not `{broker}`; each broker has its own loggers");
            return Err(Refusal::new(ErrorCode::INVALID_REQUEST, message));
        }
        LogLevels::of_process()
            .ok_or_else(|| Refusal::new(ErrorCode::INVALID_REQUEST, "this process has no loggers"))
    }

    /// Describes each logger with its effective level.
    pub(crate) fn describe_loggers(
        &self,
        broker: &str,
    ) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
        let describe = |(name, level)| DescribeConfigsResourceResult {
            name,
            value: LEVELS.iter().find(|(_, known)| *known == level).map(|(name, _)| (*name).to_owned()),
            config_source: SOURCE,
            config_type: STRING,
            ..DescribeConfigsResourceResult::default()
        };
        Ok(self.log_levels(broker)?.list().into_iter().map(describe).collect())
    }

    /// Applies all changes of levels, or none.
    pub(crate) fn alter_loggers(
        &self,
        broker: &str,
        configs: &[AlterableConfig],
        validate_only: bool,
    ) -> Result<(), Refusal> {
        let levels = self.log_levels(broker)?;
        let changes = configs.iter().map(|config| Ok((config.name.as_str(), requested_level(config)?)));
        let changes = changes.collect::<Result<Vec<_>, Refusal>>()?;
        levels.change(&changes, validate_only).map_err(|error| match error {
            LogLevelError::RootRemoved => Refusal::new(ErrorCode::INVALID_REQUEST, error.to_string()),
            error => Refusal::new(ErrorCode::INVALID_CONFIG, error.to_string()),
        })?;
        if !validate_only {
            // The history of the metadata does not have these changes.
            let set = changes.iter().take(AUDITED_LOGGERS_MAX).map(|(name, level)| match level {
                Some(level) => format!("{name}={level}"),
                None => format!("{name} deleted"),
            });
            let own = self.server.settings.broker_id;
            let set = set.collect::<Vec<_>>().join(", ");
            self.audit(format_args!("loggers of broker {own}: {set}")).finish(ErrorCode::NONE);
        }
        Ok(())
    }
}

/// Returns the level that a change sets, or `None` if it deletes the level.
fn requested_level(config: &AlterableConfig) -> Result<Option<LevelFilter>, Refusal> {
    let AlterableConfig { name, config_operation, value } = config;
    match (config_operation, value) {
        (0, None) => Err(missing_value(name)),
        (0, Some(value)) => match LEVELS.iter().find(|(known, _)| known == value) {
            Some((_, level)) => Ok(Some(*level)),
            None => {
                let known = LEVELS.map(|(name, _)| name).join(", ");
                let message =
                    format!("the level of `{name:.100}` is `{value:.100}`; it must be one of {known}");
                Err(Refusal::new(ErrorCode::INVALID_CONFIG, message))
            }
        },
        (1, _) => Ok(None),
        _ => Err(Refusal::new(ErrorCode::INVALID_REQUEST, "a log level is not a list; use SET or DELETE")),
    }
}
