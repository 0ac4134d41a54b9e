//! Aliases for the names that Java accepts and the linker refuses.
//!
//! Connectors derive packages such as `my-server.2024_sales` from the names of tables, and give two
//! enums of one scope the same values. Only the linker and `format=serialized` use the aliases.

use std::borrow::Cow;

/// Stands for `-`.
const HYPHEN: &str = "__dmq_alias_hyphen_";

/// Stands for nothing, with the digits and the `_` behind it.
const FILLER: &str = "__dmq_alias_filler";

/// Returns the alias of a package, or of a type with its package. Only a package can need one.
pub(super) fn of_path(path: &str) -> Cow<'_, str> {
    let starts_with_digit = |part: &str| part.starts_with(|first: char| first.is_ascii_digit());
    if !path.contains('-') && !path.split('.').any(starts_with_digit) {
        return Cow::Borrowed(path);
    }
    let part = |part: &str| match starts_with_digit(part) {
        true => format!("{FILLER}_{part}"),
        false => part.to_owned(),
    };
    path.split('.').map(part).collect::<Vec<_>>().join(".").replace('-', HYPHEN).into()
}

/// Returns the alias for a value of an enum. `position` is that of the enum in its scope.
pub(super) fn of_value(name: &str, position: usize) -> String {
    format!("{name}{FILLER}{position}_")
}

/// Returns the name that the text has.
pub(super) fn original(alias: &str) -> Cow<'_, str> {
    if !alias.contains("__dmq_alias_") {
        return Cow::Borrowed(alias);
    }
    let mut parts = alias.split(FILLER);
    let first = parts.next().unwrap_or_default();
    let others = parts.map(|part| part.split_once('_').map_or(part, |(_, rest)| rest));
    Cow::Owned([first].into_iter().chain(others).collect::<String>().replace(HYPHEN, "-"))
}
