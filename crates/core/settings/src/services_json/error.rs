//! Errors in a configuration.

use std::fmt;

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
