//! Errors in a configuration.

use std::{collections::BTreeMap, fmt};

use thiserror::Error;

/// An invalid field: its path, its value and the allowed values.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{path}: {problem}")]
pub struct ConfigError {
    /// The path of the field, for example `services.metadata-services[1].port`, or `(file)`.
    pub path: String,
    /// The value and the allowed values. Never contains a secret.
    pub problem: String,
}

/// All errors in a configuration, in file order. Never empty.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub struct ConfigErrors(pub Vec<ConfigError>);

impl fmt::Display for ConfigErrors {
    /// One error per line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, error) in self.0.iter().enumerate() {
            if position > 0 {
                f.write_str("\n")?;
            }
            write!(f, "{error}")?;
        }
        Ok(())
    }
}

/// Detects values that occur more than once.
#[derive(Default)]
pub(super) struct UniqueValues {
    /// The path at which each value was seen.
    paths: BTreeMap<String, String>,
    pub(super) errors: Vec<ConfigError>,
}

impl UniqueValues {
    /// Adds a value that must be unique in the cluster.
    pub(super) fn add(&mut self, path: String, value: String, name: &str) {
        self.add_with_key(path, value.clone(), &value, name);
    }

    /// Adds a value that must be unique on its machine.
    pub(super) fn add_on(&mut self, machine: &str, path: String, value: &str, name: &str) {
        self.add_with_key(path, format!("{machine} {value}"), value, name);
    }

    pub(super) fn add_with_key(&mut self, path: String, key: String, value: &str, name: &str) {
        match self.paths.get(&key) {
            Some(first) => {
                let problem = format!("{name} {value} is already used by {first}; it must be unique");
                self.errors.push(ConfigError { path, problem });
            }
            None => {
                self.paths.insert(key, path);
            }
        }
    }
}
