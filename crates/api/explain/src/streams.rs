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
    let list = vec!["dmq topic list".to_owned()];
    Some(match (status.code, status.topics.as_slice()) {
        (StreamsStatusCode::MissingSourceTopics, []) => {
            let text =
                " because source topics do not exist; create them, or correct their names in the application";
            (text.to_owned(), list)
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
            let text = " because its topics have wrong partition counts; give joined topics the same count, or \
                        reset the application if the topic is internal";
            (with_detail(text, &status.detail), list)
        }
        (StreamsStatusCode::MissingInternalTopics, _) => internal_topics(&status.detail),
        _ => return None,
    })
}

/// The detail lists the missing topics. After a failed attempt, a semicolon and the error follow.
fn internal_topics(detail: &str) -> (String, Vec<String>) {
    match detail.split_once("; ") {
        Some((_, error)) if error.starts_with("Unauthorized") => {
            let text = " because its user may not create its internal topics; grant the user Create on them";
            (with_detail(text, error), Vec::new())
        }
        Some((_, error)) => {
            let text = " because its internal topics cannot be created; check the application's \
                        `replication.factor` and topic settings";
            (with_detail(text, error), vec!["dmq broker list".to_owned()])
        }
        None => {
            let text = " because its internal topics do not exist yet; this is normal at the first start. If \
                        it lasts, the application's log has the reason";
            (text.to_owned(), Vec::new())
        }
    }
}

/// Appends the coordinator's text. It is empty if the user may not see all topics of the group.
fn with_detail(text: &str, detail: &str) -> String {
    match detail.trim_end_matches('.') {
        "" => text.to_owned(),
        detail => format!("{text}. {detail}"),
    }
}
