//! Numbers, names and commands in sentences.

use std::fmt::Display;

use access::AclBinding;
pub use common::text::count;
pub(crate) use common::text::with_commas;
use common::{BrokerId, NodeId};

/// The maximum number of names in a sentence.
pub(crate) const NAMES_MAX: usize = 3;

/// Describes an ACL in one line.
pub fn describe_acl(acl: &AclBinding) -> String {
    let AclBinding { resource_type, principal, host, operation, permission, .. } = acl;
    format!("{permission} {principal} {operation} on {resource_type} `{}` from {host}", acl.pattern())
}

/// Returns "is" or "are" to agree with this number.
pub(crate) fn are(number: usize) -> &'static str {
    if number == 1 { "is" } else { "are" }
}

/// Formats a duration in its largest suitable unit, with one decimal place below 10 s.
pub fn duration(ms: u64) -> String {
    let seconds = ms / 1_000;
    match seconds {
        0..10 => format!("{seconds}.{} s", ms % 1_000 / 100),
        10..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// Formats a short time, given in microseconds.
pub(crate) fn short_time(us: u64) -> String {
    match us {
        ..10_000 => format!("{}.{} ms", us / 1_000, us / 100 % 10),
        10_000..1_000_000 => format!("{} ms", us / 1_000),
        _ => duration(us / 1_000),
    }
}

/// Returns `broker 101 and broker 102`.
pub(crate) fn broker_names<'a>(ids: impl IntoIterator<Item = &'a BrokerId>) -> String {
    names(&ids.into_iter().map(|id| format!("broker {id}")).collect::<Vec<_>>())
}

/// Formats a size in its largest suitable unit, with one decimal place for values below 10.
pub fn size(bytes: u64) -> String {
    const UNITS: [(u64, &str); 4] =
        [(1_000_000_000_000, "TB"), (1_000_000_000, "GB"), (1_000_000, "MB"), (1_000, "kB")];
    match UNITS.iter().find(|(unit, _)| bytes >= *unit) {
        Some((unit, name)) if bytes / unit < 10 => {
            format!("{}.{} {name}", bytes / unit, bytes % unit / (unit / 10))
        }
        Some((unit, name)) => format!("{} {name}", bytes / unit),
        None => format!("{bytes} B"),
    }
}

/// Joins names, and summarizes the rest of a long list: `a and b`, `a, b, c and 2 more`.
pub fn names(all: &[impl Display]) -> String {
    let mut named: Vec<String> = all.iter().take(NAMES_MAX).map(ToString::to_string).collect();
    if all.len() > NAMES_MAX {
        named.push(format!("{} more", all.len() - NAMES_MAX));
    }
    let last = named.pop().unwrap_or_default();
    if named.is_empty() { last } else { format!("{} and {last}", named.join(", ")) }
}

/// Quotes a name for a shell, if it needs quotes. Clients can put any character in a group id, so
/// control characters become `?`.
pub fn shell_word(name: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "._-/:@%+=,".contains(char);
    if !name.is_empty() && name.chars().all(is_plain) {
        return name.to_owned();
    }
    format!("'{}'", printable(name).replace('\'', r"'\''"))
}

/// Replaces control characters, which could manipulate a terminal.
pub fn printable(name: &str) -> String {
    name.chars().map(|char| if char.is_control() { '?' } else { char }).collect()
}

/// The command that starts a broker.
pub fn start_broker(id: BrokerId) -> String {
    format!("dmq broker --id {id}   # on its machine, with its usual options; or start its service")
}

/// The command that starts a metadata node.
pub fn start_node(id: NodeId) -> String {
    format!("dmq metadata-node --id {id}   # on its machine, with its usual options; or start its service")
}

/// The command that shows all readiness checks of a process.
pub(crate) fn show_readiness(url: &str) -> String {
    format!("curl -s '{url}/readyz?verbose'")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_suitable_units() {
        assert_eq!([count(1, "record"), count(0, "record")], ["1 record", "0 records"]);
        assert_eq!(count(2, "process"), "2 processes");
        assert_eq!([count(999, "topic"), count(1_002_030, "topic")], ["999 topics", "1,002,030 topics"]);
        let durations = [119_999, 120_000, 7_200_000, 172_800_000].map(duration);
        assert_eq!(durations, ["119 s", "2 min", "2 h", "2 days"]);
        let sizes = [999, 4_096, 42_000_000, 9_990_000_000, u64::MAX].map(size);
        assert_eq!(sizes, ["999 B", "4.0 kB", "42 MB", "9.9 GB", "18446744 TB"]);
    }

    #[test]
    fn names_are_limited_and_quoted() {
        let all = ["a", "b", "c", "d", "e"].map(str::to_owned);
        assert_eq!(names(&all), "a, b, c and 2 more");
        assert_eq!([0, 1, 2, 3].map(|number| names(&all[..number])), ["", "a", "a and b", "a, b and c"]);
        assert_eq!(shell_word("billing-1"), "billing-1");
        assert_eq!(shell_word("it's \x1b"), r"'it'\''s ?'");
        assert_eq!(shell_word(""), "''");
    }
}
