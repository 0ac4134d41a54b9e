//! The limit for parameters that are compared with each row of a list.

use serde::{Deserialize as _, Deserializer, de::Error as _};

/// Enough for the longest name and some words. A search costs this length times the number of rows.
const BYTES_MAX: usize = 2 << 10;

/// Reads a field with `#[serde(with = "crate::search_text")]`.
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    if text.len() > BYTES_MAX {
        return Err(D::Error::custom(format!("it has {} bytes; the maximum is {BYTES_MAX}", text.len())));
    }
    Ok(text)
}
