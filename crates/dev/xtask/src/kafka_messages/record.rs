//! Generates the source file for an internal topic's record type, containing its key and value.

use super::{
    api::{notice, structures},
    schema::Schema,
    structs::snake_case,
};

/// A record type. Each key starts with the type number, in the position where older Kafka versions
/// stored the key version.
pub(super) struct CoordinatorRecord {
    pub(super) number: i16,
    pub(super) name: String,
    pub(super) module: String,
    key: Schema,
    value: Schema,
}

impl CoordinatorRecord {
    pub(super) fn new(name: &str, key: Schema, value: Schema) -> Result<Self, String> {
        if key.api_key != value.api_key {
            return Err(format!("{name}: key and value disagree on the number"));
        }
        if (key.valid_versions.min, key.valid_versions.max) != (0, 0) || !key.flexible_versions.is_none() {
            return Err(format!(
                "{name}: a key must have a single version, because equal keys must have equal bytes"
            ));
        }
        Ok(Self { number: key.api_key, name: name.to_owned(), module: snake_case(name), key, value })
    }

    pub(super) fn file(&self, kafka_version: &str) -> Result<String, String> {
        let name = &self.name;
        let number = self.number;
        let versions = self.value.valid_versions;
        let mut text = format!(
            "//! {name} (record type {number}), values v{} to v{}.\n//!\n{}\nuse super::prelude::*;\n\n",
            versions.min,
            versions.max,
            notice(kafka_version),
        );
        let unchanged = |name: &str| name.to_owned();
        let traits = format!(
            "impl CoordinatorRecordKey for {name}Key {{
                const TYPE: i16 = {number};
                const NAME: &'static str = \"{name}Key\";
                type Value = {name}Value;
            }}\n\n"
        );
        let about = format!("The key of {name}.");
        text += &structures(&self.key, about, self.key.valid_versions, &unchanged, &traits)?;
        let flexible = match self.value.flexible_versions.min {
            i16::MAX => "i16::MAX".to_owned(),
            since => since.to_string(),
        };
        let traits = format!(
            "impl CoordinatorRecordValue for {name}Value {{
                const NAME: &'static str = \"{name}Value\";
                const VERSIONS: RangeInclusive<i16> = {}..={};
                const FLEXIBLE_SINCE: i16 = {flexible};
            }}\n\n",
            versions.min, versions.max,
        );
        text += &structures(&self.value, format!("The value of {name}."), versions, &unchanged, &traits)?;
        Ok(text)
    }
}

/// The content of the `mod.rs` of an internal topic.
pub(super) fn modules(topic: &str, records: &[CoordinatorRecord], kafka_version: &str) -> String {
    let mut text =
        format!("//! The records of `{topic}`, one module for each kind.\n//!\n{}\n", notice(kafka_version));
    text += "#![allow(clippy::field_reassign_with_default, reason = \"fields are read in order, some not in all versions\")]\n\n";
    for record in records {
        text += &format!("pub mod {};\n", record.module);
    }
    text += "mod prelude;\n\n";
    for CoordinatorRecord { module, name, .. } in records {
        text += &format!("pub use {module}::{{{name}Key, {name}Value}};\n");
    }
    text
}
