//! Names of directories and small files in the data directory. They match Kafka's.

use commit_log::journal::LogId;
use common::{PartitionId, TopicId, TopicName};
pub(crate) use data_dirs::PARTITION_METADATA;
use uuid::Uuid;

/// The longest file name that common file systems support, in bytes.
const NAME_BYTES_MAX: usize = 255;

/// The first line of the file. A different version number indicates a different format.
const FORMAT_LINE: &str = "version: 0";

/// Precedes a copy of the topic id. Without it, a flipped bit would give the log to another topic.
const COPY_KEY: &str = "topic_id_copy: ";

/// The kind of a directory, according to its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum DirKind {
    Replica(TopicName, PartitionId),
    /// A replica that will be deleted.
    Deleted,
    /// A replica that another topic of the same name displaced, or an outdated copy.
    Stray,
    /// An incomplete copy of a replica from another data directory.
    Copying,
    /// A complete copy that is ready to replace the replica.
    Copied,
    /// A directory that the broker does not manage.
    Other,
}

/// The reason why a replica's directory was renamed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RenameReason {
    Deleted,
    Stray,
    Copying,
    Copied,
}

impl RenameReason {
    fn suffix(self) -> &'static str {
        match self {
            Self::Deleted => "-delete",
            Self::Stray => "-stray",
            Self::Copying => "-copying",
            Self::Copied => "-copied",
        }
    }
}

/// Returns a name such as `orders-0`. Topic names have no separators and no `..`, so this is one
/// path segment.
pub(super) fn replica_dir_name(topic: &TopicName, partition: PartitionId) -> String {
    format!("{topic}-{partition}")
}

/// Returns a name such as `orders-0.<uuid>-delete`. A long topic name is shortened, but the
/// partition id is kept. The UUID keeps the name unique.
pub(super) fn renamed_dir_name(dir: &str, reason: RenameReason) -> String {
    let (topic, partition) = dir.rsplit_once('-').unwrap_or((dir, ""));
    let ending = format!("-{partition}.{}{}", Uuid::new_v4().simple(), reason.suffix());
    let kept = topic.len().min(NAME_BYTES_MAX.saturating_sub(ending.len()));
    format!("{}{ending}", topic.get(..kept).unwrap_or_default())
}

/// Returns the partition id in the name of a directory that [`renamed_dir_name`] renamed.
pub(super) fn renamed_partition(name: &str) -> Option<PartitionId> {
    let (dir, _) = name.rsplit_once('.')?;
    let (_, partition) = dir.rsplit_once('-')?;
    partition.parse().ok().filter(|partition: &PartitionId| partition.0 >= 0)
}

/// Returns the topic name, possibly shortened, in a result of [`renamed_dir_name`].
pub(super) fn renamed_topic(name: &str) -> Option<TopicName> {
    let (dir, _) = name.rsplit_once('.')?;
    TopicName::new(dir.rsplit_once('-')?.0).ok()
}

/// Whether [`renamed_dir_name`] could have returned this name. The suffix alone would also match
/// an operator's directory such as `do-not-delete`.
fn is_renamed(name: &str, reason: RenameReason) -> bool {
    let parts = name.strip_suffix(reason.suffix()).and_then(|name| name.rsplit_once('.'));
    let is_uuid = |text: &str| Uuid::try_parse(text).is_ok_and(|id| id.simple().to_string() == text);
    parts.is_some_and(|(_, id)| is_uuid(id)) && renamed_partition(name).is_some()
}

/// Returns the kind of a directory. The name of a replica ends in a number, so no topic name can
/// make it look like another kind.
pub(super) fn dir_kind(name: &str) -> DirKind {
    let renamed = [
        (RenameReason::Deleted, DirKind::Deleted),
        (RenameReason::Stray, DirKind::Stray),
        (RenameReason::Copying, DirKind::Copying),
        (RenameReason::Copied, DirKind::Copied),
    ];
    if let Some((_, kind)) = renamed.into_iter().find(|(reason, _)| is_renamed(name, *reason)) {
        return kind;
    }
    let parsed = name.rsplit_once('-').and_then(|(topic, partition)| {
        let partition = partition.parse::<PartitionId>().ok().filter(|partition| partition.0 >= 0)?;
        Some((TopicName::new(topic).ok()?, partition))
    });
    match parsed {
        // The broker never creates names such as `orders-007`.
        Some((topic, partition)) if replica_dir_name(&topic, partition) == name => {
            DirKind::Replica(topic, partition)
        }
        _ => DirKind::Other,
    }
}

/// Returns the text of a [`PARTITION_METADATA`] file, with a new log id for each call.
pub(super) fn partition_metadata(topic_id: TopicId) -> String {
    let log_id = LogId::new(Uuid::new_v4().as_u128()).to_line();
    format!("{FORMAT_LINE}\n{log_id}{COPY_KEY}{topic_id}\ntopic_id: {topic_id}\n")
}

/// Returns the topic id in the text of a [`PARTITION_METADATA`] file. `None` if the file is
/// incomplete or damaged, or has another format.
pub(super) fn parse_partition_metadata(text: &str) -> Option<TopicId> {
    let complete = text.strip_suffix('\n')?;
    let (format, rest) = complete.split_once('\n')?;
    if format != FORMAT_LINE {
        return None;
    }
    let (optional, topic_id) = rest.rsplit_once("topic_id: ")?;
    let is_confirmed = optional.split_once(COPY_KEY).is_none_or(|(_, copy)| copy.trim_end() == topic_id);
    // Without its id, a log cannot find its records in the journal.
    let is_log_known = optional.is_empty() || LogId::find_in(optional.as_bytes()).is_some();
    topic_id.parse().ok().filter(|_| is_confirmed && is_log_known)
}
