//! Every setting of the system: its name, its allowed values, its default and its description.
//!
//! | to find | open |
//! |---|---|
//! | a topic setting, such as `retention.ms` | `topic_config/declarations.rs` |
//! | a broker setting, such as `num.partitions` | `broker_config/declarations.rs` |
//! | a group setting, such as `consumer.session.timeout.ms` | `group_config/declarations.rs` |
//! | a field of `services.json`, such as `clusterId` | its section in `services_json/` |
//! | the code that reads `services.json` | `services_json/read.rs` |
//!
//! Code reads a setting through its typed [`SettingKey`], for example
//! `config.get(broker_config::NUM_PARTITIONS)`.

pub mod broker_config;
mod family;
pub mod group_config;
mod offset_reset;
mod quantity;
pub mod services_json;
mod setting;
mod setting_key;
pub mod topic_config;
mod unit;

pub use family::SettingFamily;
pub use offset_reset::OffsetReset;
pub use quantity::Quantity;
pub use setting::{Configs, Setting, ValueKind};
pub use setting_key::{RateLimit, SettingKey, SettingValue, TimeLimit};
pub use topic_config::TopicConfig;
pub use unit::{Unit, has_ambiguous_unit, parse_duration_ms, parse_size_bytes};
