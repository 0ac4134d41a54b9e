//! Deserializers for the forms that the clients of registries send.

use std::{fmt::Display, str::FromStr};

use serde::{Deserialize, Deserializer, de::Error as _};

/// Reads `null` as the default.
pub(super) fn or_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Reads a word in any case. `null` and an empty text are absent.
pub(super) fn optional_word<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: FromStr<Err: Display>,
{
    let text = Option::<String>::deserialize(deserializer)?.filter(|text| !text.is_empty());
    text.map(|text| text.parse().map_err(D::Error::custom)).transpose()
}

/// Like [`optional_word`], with the default for an absent word.
pub(super) fn word<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: FromStr<Err: Display> + Default,
{
    Ok(optional_word(deserializer)?.unwrap_or_default())
}

/// Reads a number from 1 to 2^31-1, or -1. Clients send 0 for an absent one.
pub(super) fn version<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i32>, D::Error> {
    let number = Option::<i64>::deserialize(deserializer)?.filter(|number| *number > 0 || *number == -1);
    let too_large = |number| D::Error::custom(format!("{number} is above the maximum of {}", i32::MAX));
    number.map(|number| i32::try_from(number).map_err(|_| too_large(number))).transpose()
}

/// Like [`version`], for the id of a schema. Here -1 is also absent.
pub(super) fn id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<common::SchemaId>, D::Error> {
    Ok(version(deserializer)?.filter(|id| *id > 0).map(common::SchemaId))
}
