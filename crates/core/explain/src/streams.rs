//! Streams groups that are not ready, and what to do.

use http_api::groups::{GroupInfo, GroupSummary, StreamsStatus, StreamsStatusCode};

use crate::{
    Problem, ProblemKind,
    text::{NAMES_MAX, names, printable, shell_word},
};

/// Whether a streams group assigns no tasks because of its topics.
pub fn is_not_ready(group: &GroupSummary) -> bool {
    group.state == "NotReady"
}

/// Explains why a group is not ready. The remedy follows after a semicolon.
pub(crate) fn not_ready(group: &GroupInfo) -> Option<Problem> {
    if !is_not_ready(&group.summary) {
        return None;
    }
    let id = &group.summary.group_id;
    let describe = format!("dmq group describe {}", shell_word(id));
    let (cause, commands) = group.statuses.iter().find_map(cause).unwrap_or_default();
    let text = printable(&format!("{id} is not ready{cause}"));
    let problem = Problem::new(ProblemKind::GroupNotReady, printable(id), text);
    Some(problem.with_commands(commands).with_commands([describe]))
}

/// Returns a clause with the cause and the remedy, and suggested commands. `None` for a status that
/// does not make a group unready.
fn cause(status: &StreamsStatus) -> Option<(String, Vec<String>)> {
    let detail = match status.detail.trim_end_matches('.') {
        "" => String::new(),
        detail => format!("{detail}. "),
    };
    // The remedy starts a sentence if it follows the coordinator's text.
    let remedy = |first: &str, rest: &str| {
        let first = if detail.is_empty() { first.to_lowercase() } else { first.to_owned() };
        format!("; {detail}{first} {rest}")
    };
    let list = vec!["dmq topic list".to_owned()];
    Some(match (status.code, status.topics.as_slice()) {
        (StreamsStatusCode::MissingSourceTopics, []) => {
            let remedy = remedy("Create", "them, or correct their names in the application");
            (format!(" because source topics do not exist{remedy}"), list)
        }
        (StreamsStatusCode::MissingSourceTopics, topics) => {
            let text = if let [topic] = topics {
                format!("topic {topic} does not exist; create it, or correct its name")
            } else {
                format!("topics {} do not exist; create them, or correct their names", names(topics))
            };
            let create = |topic: &String| format!("dmq topic create {}", shell_word(topic));
            let commands = topics.iter().take(NAMES_MAX).map(create).collect();
            (format!(" because its source {text} in the application"), commands)
        }
        (StreamsStatusCode::IncorrectlyPartitionedTopics, _) => {
            let rest = "joined topics the same number of partitions. If the count of an internal topic is \
                        wrong, reset the application";
            (format!(" because its topics have wrong partition counts{}", remedy("Give", rest)), list)
        }
        (StreamsStatusCode::MissingInternalTopics, _) => {
            let rest = "this lasts, check that the application's user may create them, and that the cluster \
                        has enough brokers for their replicas";
            let commands = vec!["dmq broker list".to_owned()];
            (format!(" because its internal topics are not created yet{}", remedy("If", rest)), commands)
        }
        _ => return None,
    })
}
