//! The settings and the mode of a subject, a context or the registry.

use std::collections::BTreeMap;

use common::{
    JsonTree,
    schemas::{CompatibilityLevel, CompatibilityPolicy, RegistryMode},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{InputPlace, RegistryError, inputs::visit_fields, lenient};

/// The settings of a scope, and the response of `PUT /config`. Absent settings do not change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConfigUpdate {
    /// The versions that must be able to read each other's records.
    #[serde(deserialize_with = "lenient::optional_word", skip_serializing_if = "Option::is_none")]
    pub compatibility: Option<CompatibilityLevel>,
    /// How strictly JSON Schema objects are compared.
    #[serde(deserialize_with = "lenient::optional_word", skip_serializing_if = "Option::is_none")]
    pub compatibility_policy: Option<CompatibilityPolicy>,
    /// A property in `metadata`. Only versions with the same value are compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_group: Option<String>,
    /// Whether each request is treated as if it had `normalize=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub normalize: Option<bool>,
}

/// The body of `PUT /config`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConfigChange {
    /// The settings that get a value.
    pub update: ConfigUpdate,
    /// The names of the fields that are `null`. These settings are inherited again.
    pub removed: Vec<String>,
}

impl ConfigChange {
    /// Parses the body of a request, and refuses settings that are not supported.
    pub fn from_json(json: &[u8]) -> Result<Self, RegistryError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Received {
            #[serde(flatten)]
            update: ConfigUpdate,
            compatibility_level: Option<JsonTree>,
        }
        let Received { mut update, compatibility_level } =
            serde_json::from_slice(json).map_err(RegistryError::invalid_level)?;
        // Users copy this name from responses. Ignoring it would leave the level unchanged.
        if let (None, Some(JsonTree(level))) = (update.compatibility, compatibility_level) {
            update.compatibility = lenient::optional_word(level).map_err(RegistryError::invalid_level)?;
        }
        InputPlace::Config.check_body(json)?;
        let mut removed = Vec::new();
        visit_fields(json, &mut |name, value| removed.extend((value == "null").then(|| name.to_owned())));
        Ok(Self { update, removed })
    }

    /// Returns the settings that the change does not remove.
    pub(crate) fn keep(&self, old: &ConfigUpdate) -> ConfigUpdate {
        let keeps = |name: &str| !self.removed.iter().any(|it| it == name);
        ConfigUpdate {
            compatibility: old.compatibility.filter(|_| keeps("compatibility")),
            compatibility_policy: old.compatibility_policy.filter(|_| keeps("compatibilityPolicy")),
            compatibility_group: old.compatibility_group.clone().filter(|_| keeps("compatibilityGroup")),
            normalize: old.normalize.filter(|_| keeps("normalize")),
        }
    }
}

/// The response of `GET /config` and `DELETE /config`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RegistryConfig {
    /// See [`ConfigUpdate::compatibility`].
    #[serde(deserialize_with = "lenient::optional_word", skip_serializing_if = "Option::is_none")]
    pub compatibility_level: Option<CompatibilityLevel>,
    /// See [`ConfigUpdate::compatibility_policy`].
    #[serde(deserialize_with = "lenient::optional_word", skip_serializing_if = "Option::is_none")]
    pub compatibility_policy: Option<CompatibilityPolicy>,
    /// See [`ConfigUpdate::compatibility_group`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_group: Option<String>,
    /// See [`ConfigUpdate::normalize`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub normalize: Option<bool>,
    /// The further settings of another registry.
    #[serde(flatten)]
    pub other: BTreeMap<String, JsonTree>,
}

impl RegistryConfig {
    /// Returns the names of the settings that change results, but are not supported here.
    pub fn unsupported(&self) -> Vec<&str> {
        let is_refused = |(name, value): &(&String, &JsonTree)| {
            InputPlace::Config.check(name, &value.0.to_string()).is_err()
        };
        self.other.iter().filter(is_refused).map(|(name, _)| name.as_str()).collect()
    }
}

impl From<ConfigUpdate> for RegistryConfig {
    fn from(update: ConfigUpdate) -> Self {
        Self {
            compatibility_level: update.compatibility,
            compatibility_policy: update.compatibility_policy,
            compatibility_group: update.compatibility_group,
            normalize: update.normalize,
            other: BTreeMap::new(),
        }
    }
}

impl From<RegistryConfig> for ConfigUpdate {
    fn from(config: RegistryConfig) -> Self {
        Self {
            compatibility: config.compatibility_level,
            compatibility_policy: config.compatibility_policy,
            compatibility_group: config.compatibility_group,
            normalize: config.normalize,
        }
    }
}

/// The requests and responses of `/mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModeSetting {
    /// The changes that the scope accepts.
    pub mode: RegistryMode,
}

impl ModeSetting {
    /// Parses the body of a request. The mode can be in any case.
    pub fn from_json(json: &[u8]) -> Result<Self, RegistryError> {
        let JsonTree(body) = serde_json::from_slice(json).map_err(RegistryError::invalid_mode)?;
        InputPlace::Mode.check_body(json)?;
        let word = body.get("mode").and_then(Value::as_str).unwrap_or_default();
        word.parse().map(|mode| Self { mode }).map_err(RegistryError::invalid_mode)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_the_level_in_responses_is_an_alias() {
        let level = |json: &str| ConfigChange::from_json(json.as_bytes()).map(|it| it.update.compatibility);
        let full = Ok(Some(CompatibilityLevel::Full));
        assert_eq!(level(r#"{"compatibilityLevel":"full"}"#), full);
        assert_eq!(level(r#"{"compatibilityLevel":"x","compatibility":"FULL"}"#), full);
        assert_eq!(level(r#"{"compatibilityLevel":null}"#), Ok(None));
        assert!(level(r#"{"compatibilityLevel":"x"}"#).is_err());
    }
}
