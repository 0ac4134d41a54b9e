//! [`SchemaValidation`]: the settings that make a topic check its records against their schemas.

use super::{declarations::*, reader::ConfigReader};
use crate::Configs;

/// The checks that the leaders of a topic run before they append a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SchemaValidation {
    /// `confluent.key.schema.validation`.
    pub checks_keys: bool,
    /// `confluent.key.subject.name.strategy`.
    pub key_strategy: SubjectNameStrategy,
    /// `confluent.value.schema.validation`.
    pub checks_values: bool,
    /// `confluent.value.subject.name.strategy`.
    pub value_strategy: SubjectNameStrategy,
    /// `schema.validation.mode`.
    pub mode: ValidationMode,
}

/// The subject that must have the schema of a key or value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubjectNameStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    Topic,
    /// The full name of the record's type.
    Record,
    /// `TOPIC-`, followed by the full name of the record's type.
    TopicRecord,
}

/// How much of a record is validated, and what happens to an invalid one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValidationMode {
    /// The record must name a schema of its subject.
    Id,
    /// The data must also match that schema.
    Payload,
    /// As `Payload`, but an invalid record is accepted, counted and logged.
    Report,
}

impl SchemaValidation {
    /// Reads the settings of a topic. Brokers have no defaults for them.
    pub fn new(configs: &Configs) -> Self {
        let reader = ConfigReader(configs);
        let strategy = |class: &str| match class.rsplit('.').next() {
            Some("RecordNameStrategy") => SubjectNameStrategy::Record,
            Some("TopicRecordNameStrategy") => SubjectNameStrategy::TopicRecord,
            _ => SubjectNameStrategy::Topic,
        };
        Self {
            checks_keys: reader.get(KEY_SCHEMA_VALIDATION),
            key_strategy: strategy(reader.get(KEY_SUBJECT_NAME_STRATEGY)),
            checks_values: reader.get(VALUE_SCHEMA_VALIDATION),
            value_strategy: strategy(reader.get(VALUE_SUBJECT_NAME_STRATEGY)),
            mode: match reader.get(SCHEMA_VALIDATION_MODE) {
                "payload" => ValidationMode::Payload,
                "report" => ValidationMode::Report,
                _ => ValidationMode::Id,
            },
        }
    }

    /// Whether keys or values are checked.
    pub fn is_enabled(&self) -> bool {
        self.checks_keys || self.checks_values
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_strategy_is_read_with_or_without_its_java_package() {
        for package in ["", "io.confluent.kafka.serializers.subject."] {
            let configs = Configs::from([
                (KEY_SUBJECT_NAME_STRATEGY.name().to_owned(), format!("{package}RecordNameStrategy")),
                (VALUE_SUBJECT_NAME_STRATEGY.name().to_owned(), format!("{package}TopicRecordNameStrategy")),
            ]);
            let SchemaValidation { key_strategy, value_strategy, .. } = SchemaValidation::new(&configs);
            assert_eq!(key_strategy, SubjectNameStrategy::Record);
            assert_eq!(value_strategy, SubjectNameStrategy::TopicRecord);
        }
    }
}
