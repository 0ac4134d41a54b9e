//! [`TopicName`]: a valid topic name.

use std::{borrow::Borrow, fmt, sync::Arc};

use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

/// The maximum length of a topic name. The name of a partition's directory adds `-<id>` and a
/// suffix, and file systems allow 255 bytes.
pub const TOPIC_NAME_LENGTH_MAX: usize = 249;

/// The topic in which group coordinators store their state.
pub const CONSUMER_OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The topic in which transaction coordinators store their state.
pub const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";
/// The topic in which the states of share groups are stored.
pub const SHARE_GROUP_STATE_TOPIC: &str = "__share_group_state";
/// The topic in which job queues are stored.
pub const JOBS_TOPIC: &str = "__jobs";
/// The topic in which the schema registry stores its state.
pub const SCHEMA_REGISTRY_TOPIC: &str = "__schema_registry";
/// The audit log.
pub const AUDIT_TOPIC: &str = "__audit";
/// The log of Kafka's controllers. Our controllers do not use it, but the name is reserved.
pub const CLUSTER_METADATA_TOPIC: &str = "__cluster_metadata";
pub const INTERNAL_TOPICS: [&str; 6] = [
    CONSUMER_OFFSETS_TOPIC,
    TRANSACTION_STATE_TOPIC,
    SHARE_GROUP_STATE_TOPIC,
    JOBS_TOPIC,
    SCHEMA_REGISTRY_TOPIC,
    AUDIT_TOPIC,
];

/// A valid topic name, as in Kafka: `[a-zA-Z0-9._-]{1,249}`, except `.` and `..`. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(try_from = "String", into = "String")]
#[schema(value_type = String, pattern = "^[a-zA-Z0-9._-]{1,249}$", example = "orders")]
pub struct TopicName(Arc<str>);

/// The reason why a string is not a valid topic name.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidTopicName {
    #[error(
        "the topic name is empty; it must have 1 to {TOPIC_NAME_LENGTH_MAX} characters from a-z A-Z 0-9 . _ -"
    )]
    Empty,
    #[error("the topic name is {length} characters long; the maximum is {TOPIC_NAME_LENGTH_MAX}")]
    TooLong {
        /// The length of the name, in bytes.
        length: usize,
    },
    /// The name is reserved by file systems.
    #[error("the topic name must not be `.` or `..`")]
    Dots,
    #[error("the topic name contains {character:?} at byte {position}; only a-z A-Z 0-9 . _ - are allowed")]
    Character {
        /// The first invalid character.
        character: char,
        /// Its position, in bytes.
        position: usize,
    },
}

impl TopicName {
    /// Checks the characters and the length of `name`.
    pub fn new(name: &str) -> Result<Self, InvalidTopicName> {
        if name.is_empty() {
            return Err(InvalidTopicName::Empty);
        }
        if name.len() > TOPIC_NAME_LENGTH_MAX {
            return Err(InvalidTopicName::TooLong { length: name.len() });
        }
        if name == "." || name == ".." {
            return Err(InvalidTopicName::Dots);
        }
        let invalid =
            name.char_indices().find(|(_, c)| !(c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-')));
        match invalid {
            Some((position, character)) => Err(InvalidTopicName::Character { character, position }),
            None => Ok(Self(name.into())),
        }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the topic is internal. Clients cannot create, change or delete it.
    pub fn is_internal(&self) -> bool {
        INTERNAL_TOPICS.contains(&self.as_str())
    }

    /// Whether the topic stores payloads of clients, so that they can make it grow without a limit.
    pub fn stores_payloads(&self) -> bool {
        !self.is_internal() || self.as_str() == JOBS_TOPIC
    }

    /// Returns the name with `_` in place of each `.`. No two topics may share this key, because
    /// their metrics would have the same name (`Topic.hasCollision` in Kafka).
    pub fn collision_key(&self) -> String {
        self.0.replace('.', "_")
    }
}

/// Allows lookups with a `&str` in maps keyed by topic name. The derived order and hash are the
/// same as for `str`.
impl Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for TopicName {
    type Error = InvalidTopicName;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        Self::new(&name)
    }
}

impl From<TopicName> for String {
    fn from(name: TopicName) -> Self {
        name.0.as_ref().to_owned()
    }
}

impl fmt::Display for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn names_follow_kafkas_rules() {
        for valid in ["a", "orders", "A.b_c-9", "...", &"x".repeat(249), "__consumer_offsets"] {
            assert_eq!(TopicName::new(valid).unwrap().as_str(), valid);
        }
        assert_eq!(TopicName::new(""), Err(InvalidTopicName::Empty));
        assert_eq!(TopicName::new("."), Err(InvalidTopicName::Dots));
        assert_eq!(TopicName::new(".."), Err(InvalidTopicName::Dots));
        assert_eq!(TopicName::new(&"x".repeat(250)), Err(InvalidTopicName::TooLong { length: 250 }));
        assert_eq!(
            TopicName::new("or/ders"),
            Err(InvalidTopicName::Character { character: '/', position: 2 })
        );
        assert!(TopicName::new("caf\u{e9}").unwrap_err().to_string().contains("at byte 3"));
    }

    #[test]
    fn names_that_differ_only_in_dots_and_underscores_collide() {
        let key = |name| TopicName::new(name).unwrap().collision_key();
        assert_eq!(key("a.b_c"), key("a_b.c"));
        assert_ne!(key("a.b"), key("a-b"));
    }

    proptest! {
        #[test]
        fn json_accepts_the_same_names_as_new(text in ".{0,260}") {
            let json = serde_json::to_string(&text).unwrap();
            let parsed = serde_json::from_str::<TopicName>(&json);
            prop_assert_eq!(parsed.is_ok(), TopicName::new(&text).is_ok());
            if let Ok(name) = parsed {
                prop_assert_eq!(serde_json::to_string(&name).unwrap(), json);
            }
        }
    }
}
