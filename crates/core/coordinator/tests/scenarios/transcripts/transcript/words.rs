//! Parses the words of a command, and formats replies that do not change the state of a client.

use coordinator::{
    Reply,
    api::{CommittedTopic, FetchedTopic, GroupDescription},
};

use super::since;

/// The words of a command.
pub(crate) struct Words<'a>(Vec<&'a str>);

impl<'a> Words<'a> {
    pub(crate) fn new(line: &'a str) -> Self {
        Self(line.split_whitespace().collect())
    }

    pub(crate) fn command(&self) -> &'a str {
        self.0[0]
    }

    /// Returns the word at an index, or an empty string past the end.
    pub(crate) fn at(&self, index: usize) -> &'a str {
        self.0.get(index).copied().unwrap_or_default()
    }

    pub(crate) fn rest(&self) -> impl Iterator<Item = &'a str> {
        self.0.iter().skip(1).copied()
    }

    pub(crate) fn has(&self, word: &str) -> bool {
        self.0.contains(&word)
    }

    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.iter().filter_map(|word| word.split_once('='))
    }

    pub(crate) fn get(&self, key: &str) -> Option<&'a str> {
        self.pairs().find(|(name, _)| *name == key).map(|(_, value)| value)
    }
}

pub(crate) fn format_reply(name: &str, reply: Reply) -> String {
    match reply {
        Reply::OffsetCommit(Ok(topics)) | Reply::TxnOffsetCommit(Ok(topics)) => {
            format_results(name, "committed", &topics)
        }
        Reply::OffsetCommit(Err(error)) | Reply::TxnOffsetCommit(Err(error)) => {
            format!("{name} cannot commit: {error}")
        }
        Reply::OffsetFetch(Ok(topics)) => format_offsets(&topics),
        Reply::OffsetFetch(Err(error)) => format!("{name} cannot fetch: {error}"),
        Reply::OffsetDelete(Ok(topics)) => format_results(name, "deleted", &topics),
        Reply::OffsetDelete(Err(error)) => format!("{name} cannot delete offsets: {error}"),
        Reply::DescribeGroup(Ok(group)) => format_group(&group),
        Reply::DescribeGroup(Err(error)) => error.to_string(),
        Reply::ListGroups(groups) => {
            let each = groups.iter().map(|group| {
                let id = &group.group_id;
                let state = group.state;
                let group_type = group.group_type;
                format!("{id}: {state}, {group_type}, protocol type `{}`", group.protocol_type)
            });
            let lines: Vec<_> = each.collect();
            if lines.is_empty() { "no groups".to_owned() } else { lines.join("\n") }
        }
        Reply::DeleteGroup(Ok(())) => "deleted".to_owned(),
        Reply::DeleteGroup(Err(error)) => format!("not deleted: {error}"),
        other => panic!("no words for {other:?}"),
    }
}

/// Parses `t-0`.
pub(crate) fn partition(word: &str) -> Option<(&str, i32)> {
    let (topic, partition) = word.rsplit_once('-')?;
    Some((topic, partition.parse().ok()?))
}

/// Formats an assignment: as text, or as partitions if it has the format that consumers understand.
/// All versions of the format have the same content.
pub(crate) fn assignment(bytes: &[u8]) -> String {
    if !matches!(bytes, [0, 0..=3, ..]) {
        return String::from_utf8_lossy(bytes).into_owned();
    }
    let number = |at: usize, width: usize| {
        bytes[at..at + width].iter().fold(0, |all, byte| all * 256 + usize::from(*byte))
    };
    let mut at = 6;
    let mut parts = Vec::new();
    for _ in 0..number(2, 4) {
        let name = String::from_utf8_lossy(&bytes[at + 2..at + 2 + number(at, 2)]).into_owned();
        at += 2 + name.len();
        let count = number(at, 4);
        parts.extend((0..count).map(|index| format!("{name}-{}", number(at + 4 + 4 * index, 4))));
        at += 4 + 4 * count;
    }
    parts.join(" ")
}

fn format_results(name: &str, verb: &str, topics: &[CommittedTopic]) -> String {
    let each = topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |requested| {
            let partition = format!("{}-{}", topic.name, requested.partition);
            match &requested.result {
                Ok(()) => format!("{name}: {partition} {verb}"),
                Err(error) => format!("{name}: {partition} not {verb}: {error}"),
            }
        })
    });
    each.collect::<Vec<_>>().join("\n")
}

fn format_offsets(topics: &[FetchedTopic]) -> String {
    let each = topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |fetched| {
            let partition = format!("{}-{}", topic.name, fetched.partition);
            match &fetched.result {
                Ok(None) => format!("{partition}: none"),
                Ok(Some(committed)) => format!(
                    "{partition}: {} `{}` at {}",
                    committed.offset,
                    committed.metadata,
                    since(committed.commit_timestamp_ms)
                ),
                Err(error) => format!("{partition}: {error}"),
            }
        })
    });
    let lines: Vec<_> = each.collect();
    if lines.is_empty() { "no offsets".to_owned() } else { lines.join("\n") }
}

fn format_group(group: &GroupDescription) -> String {
    let mut lines = vec![format!(
        "{} for {} ms, {}, generation {}, `{}` by `{}`",
        group.state,
        group.state_age_ms,
        group.group_type,
        group.generation_id,
        group.protocol_type,
        group.protocol_name
    )];
    for member in &group.members {
        let is_leader = group.leader.as_ref() == Some(&member.member_id);
        let instance =
            member.group_instance_id.as_ref().map_or_else(String::new, |id| format!(", instance {id}"));
        lines.push(format!(
            "  {}{}{instance} has `{}`",
            member.member_id,
            if is_leader { " (leader)" } else { "" },
            assignment(&member.assignment)
        ));
    }
    if !group.waiting_for.is_empty() {
        let names: Vec<_> = group.waiting_for.iter().map(ToString::to_string).collect();
        lines.push(format!("  waits for {}", names.join(" ")));
    }
    lines.join("\n")
}
