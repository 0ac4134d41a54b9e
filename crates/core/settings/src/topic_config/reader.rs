//! [`ConfigReader`]: reads typed values from the settings of a topic.

use crate::{Configs, SettingKey, SettingValue};

/// Parses the settings of a topic.
pub(super) struct ConfigReader<'a>(pub(super) &'a Configs);

impl ConfigReader<'_> {
    /// Returns the value that the topic sets, or the default.
    pub(super) fn get<T: SettingValue>(&self, key: SettingKey<T>) -> T {
        key.read(self.0.get(key.name()).map(String::as_str))
    }
}
