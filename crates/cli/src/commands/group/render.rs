//! Renders consumer groups as tables.

use std::{
    cmp::Reverse,
    io::{self, Write},
};

use explain::{streams::is_not_ready, text::shell_word};
use http_api::groups::{
    AssignedTasks, GroupInfo, GroupListEntry, GroupMember, GroupOffset, ResetGroupResponse,
};
use serde::Serialize;

use crate::output::{Render, Table, comma_separated, count, or_dash, printable};

/// Groups, sorted by lag.
#[derive(Serialize)]
pub(super) struct GroupList(Vec<GroupListEntry>);

impl GroupList {
    /// Selects the groups whose ids start with `prefix`, and sorts them by descending lag, with
    /// unknown lag last.
    pub(super) fn new(mut groups: Vec<GroupListEntry>, prefix: &str) -> Self {
        groups.retain(|group| group.summary.group_id.starts_with(prefix));
        groups.sort_by_key(|group| Reverse((group.lag, group.lag_ms)));
        Self(groups)
    }
}

impl Render for GroupList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let columns = ["GROUP", "STATE", "MEMBERS", "LAG", "BEHIND", "TYPE", "PROTOCOL", "COORDINATOR"];
        let mut table = Table::new(columns);
        for group in &self.0 {
            let summary = &group.summary;
            let protocol = Some(&summary.protocol_type).filter(|it| !it.is_empty());
            table.row([
                summary.group_id.clone(),
                summary.state.clone(),
                or_unknown(group.members),
                or_unknown(group.lag),
                or_unknown(group.lag_ms.map(format_lag)),
                summary.group_type.clone(),
                or_dash(protocol),
                summary.coordinator_id.to_string(),
            ]);
        }
        table.write(out)?;
        if let Some(group) = self.0.iter().find(|group| is_not_ready(&group.summary)) {
            let id = shell_word(&group.summary.group_id);
            writeln!(out, "\nTo see why a group is not ready, run: dmq group describe {id}")?;
        }
        Ok(())
    }
}

/// The members and offsets of a group.
#[derive(Serialize)]
pub(super) struct GroupView(pub(super) GroupInfo);

impl Render for GroupView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self(group) = self;
        let summary = &group.summary;
        // Partitions without a committed offset have no lag, regardless of their size.
        let uncommitted = match group.offsets.iter().filter(|offset| offset.offset.is_none()).count() {
            0 => String::new(),
            partitions => format!(", nothing committed in {}", count(partitions, "partition")),
        };
        let is_known = group.offsets.iter().any(|offset| offset.lag.is_some());
        let unknown = group.offsets.iter().filter(|it| it.offset.is_some() && it.lag.is_none()).count();
        let records = count(group.lag, "record");
        let lag = match unknown {
            _ if !is_known => "lag unknown".to_owned(),
            0 => format!("{records} behind"),
            _ => format!("at least {records} behind, lag unknown in {}", count(unknown, "partition")),
        };
        let state = match group.workers.filter(|workers| workers.count > 0 && group.members.is_empty()) {
            Some(workers) => count(workers.count, "REST worker"),
            None => group.state_text.clone(),
        };
        let title = format!("group {}  {state}  generation {}", summary.group_id, group.generation);
        writeln!(out, "{}", printable(&title))?;
        writeln!(
            out,
            "{} protocol, {}, coordinated by broker {}, {lag}{uncommitted}",
            summary.group_type,
            printable(if group.protocol.is_empty() { "no assignor" } else { &group.protocol }),
            summary.coordinator_id,
        )?;
        if let Some(explanation) = group.explanation.as_ref().filter(|explanation| !explanation.healthy) {
            writeln!(out, "\n{}", printable(&explanation.text))?;
            let this_command = format!("dmq group describe {}", shell_word(&summary.group_id));
            for command in explanation.next.iter().filter(|command| **command != this_command) {
                writeln!(out, "    {command}")?;
            }
        }
        for note in group.explanation.iter().flat_map(|explanation| &explanation.notes) {
            writeln!(out, "\nnote: {}", printable(note))?;
        }
        if group.members.iter().any(|member| member.streams.is_some()) {
            writeln!(out)?;
            tasks_table(&group.members).write(out)?;
        } else if !group.members.is_empty() {
            writeln!(out)?;
            members_table(&group.members, group.leader.as_deref()).write(out)?;
        }
        if !group.offsets.is_empty() {
            writeln!(out)?;
            offsets_table(&group.offsets).write(out)?;
        }
        Ok(())
    }
}

fn members_table(members: &[GroupMember], leader: Option<&str>) -> Table<4> {
    let mut table = Table::new(["MEMBER", "CLIENT", "HOST", "PARTITIONS"]);
    for member in members {
        let parts = member.assignment.iter();
        let parts = parts.map(|topic| format!("{}:{}", topic.topic, comma_separated(&topic.partitions)));
        let leads = if leader == Some(&member.member_id) { " (leader)" } else { "" };
        table.row([
            format!("{}{leads}", member.member_id),
            member.client_id.clone(),
            member.client_host.trim_start_matches('/').to_owned(),
            comma_separated(parts),
        ]);
    }
    table
}

/// The members of a streams group. Those of one process are next to each other.
fn tasks_table(members: &[GroupMember]) -> Table<5> {
    let mut members: Vec<_> = members.iter().filter_map(|it| Some((it, it.streams.as_ref()?))).collect();
    members.sort_by_key(|(_, streams)| &streams.process_id);
    let mut table = Table::new(["MEMBER", "PROCESS", "HOST", "ACTIVE", "STANDBY"]);
    for (member, streams) in members {
        table.row([
            member.member_id.clone(),
            streams.process_id.clone(),
            member.client_host.trim_start_matches('/').to_owned(),
            task_names(&streams.active_tasks),
            task_names(&streams.standby_tasks),
        ]);
    }
    table
}

/// Names tasks as the logs of Kafka Streams do.
fn task_names(tasks: &[AssignedTasks]) -> String {
    let names = tasks.iter().flat_map(|it| it.partitions.iter().map(|id| format!("{}_{id}", it.subtopology)));
    comma_separated(names)
}

fn offsets_table(offsets: &[GroupOffset]) -> Table<7> {
    let mut table = Table::new(["TOPIC", "PARTITION", "OFFSET", "END", "LAG", "BEHIND", "MEMBER"]);
    for offset in offsets {
        table.row([
            offset.topic.clone(),
            offset.partition.to_string(),
            or_dash(offset.offset),
            or_dash(offset.log_end_offset),
            or_dash(offset.lag),
            or_dash(offset.lag_ms.map(format_lag)),
            or_dash(offset.member_id.as_ref()),
        ]);
    }
    table
}

/// Formats a value, or `unknown` if it is missing, so that an unknown lag is not mistaken for 0.
fn or_unknown<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "unknown".to_owned(), |value| value.to_string())
}

fn format_lag(ms: i64) -> String {
    explain::text::duration(ms.max(0).unsigned_abs())
}

/// The old and new offsets of a group.
#[derive(Serialize)]
pub(super) struct ResetView(pub(super) ResetGroupResponse);

impl Render for ResetView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["TOPIC", "PARTITION", "FROM", "TO", "CHANGE"]);
        for partition in &self.0.partitions {
            table.row([
                partition.topic.clone(),
                partition.partition.to_string(),
                or_dash(partition.from),
                partition.to.to_string(),
                or_dash(partition.change.map(|change| format!("{change:+}"))),
            ]);
        }
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_description_of_a_group_does_not_recommend_itself() {
        let group = json!({
            "groupId": "g1", "groupType": "classic", "state": "Empty", "protocolType": "consumer",
            "coordinatorId": 101, "stateText": "no members", "protocol": "", "generation": 1,
            "members": [], "offsets": [], "lag": 5,
            "explanation": {
                "healthy": false, "text": "g1 is behind",
                "next": ["dmq group describe g1", "dmq group config g1"],
            },
        });
        let view = GroupView(serde_json::from_value(group).unwrap());
        let mut out = Vec::new();
        view.render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.contains("\ng1 is behind\n    dmq group config g1\n"), "{text}");
    }

    #[test]
    fn a_partial_sum_is_not_shown_as_the_total_lag() {
        let group = json!({
            "groupId": "g1", "groupType": "classic", "state": "Empty", "protocolType": "consumer",
            "coordinatorId": 101, "stateText": "no members", "protocol": "", "generation": 1,
            "members": [], "offsets": [], "lag": 5,
        });
        let mut view = GroupView(serde_json::from_value(group).unwrap());
        let offset = |lag| GroupOffset { offset: Some(1), lag, ..GroupOffset::default() };
        view.0.offsets = vec![offset(Some(5)), offset(None)];
        let mut out = Vec::new();
        view.render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.contains("at least 5 records behind, lag unknown in 1 partition"), "{text}");
    }

    #[test]
    fn the_members_of_a_streams_group_have_a_process_and_tasks() {
        let member = |id: &str, process: &str, active, standby| {
            json!({
                "memberId": id, "clientId": "c", "clientHost": "/10.0.0.1", "assignment": [],
                "streams": {"processId": process, "activeTasks": active, "standbyTasks": standby},
            })
        };
        let tasks =
            json!([{"subtopology": "0", "partitions": [0, 2]}, {"subtopology": "1", "partitions": [1]}]);
        let group = json!({
            "groupId": "app", "groupType": "streams", "state": "Stable", "protocolType": "streams",
            "coordinatorId": 101, "stateText": "stable", "protocol": "sticky", "generation": 1,
            "members": [member("a", "p2", tasks.clone(), json!([])), member("b", "p1", json!([]), tasks)],
            "offsets": [], "lag": 0,
        });
        let mut out = Vec::new();
        GroupView(serde_json::from_value(group).unwrap()).render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        let rows: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(rows[4], ["b", "p1", "10.0.0.1", "-", "0_0,0_2,1_1"]);
        assert_eq!(rows[5], ["a", "p2", "10.0.0.1", "0_0,0_2,1_1", "-"]);
    }

    #[test]
    fn a_list_says_how_to_explain_a_group_that_is_not_ready() {
        let group = json!({
            "groupId": "my app", "groupType": "streams", "state": "NotReady", "protocolType": "streams",
            "coordinatorId": 101,
        });
        let mut out = Vec::new();
        GroupList::new(vec![serde_json::from_value(group).unwrap()], "").render(&mut out).unwrap();
        assert!(String::from_utf8(out).unwrap().ends_with("run: dmq group describe 'my app'\n"));
    }

    #[test]
    fn groups_are_sorted_by_lag_and_an_unknown_lag_is_not_zero() {
        let group = |id: &str, lag: Option<i64>| -> GroupListEntry {
            let group = json!({
                "groupId": id, "groupType": "classic", "state": "Stable", "protocolType": "",
                "coordinatorId": 101, "members": 1, "lag": lag, "lagMs": lag.map(|lag| lag * 100),
            });
            serde_json::from_value(group).unwrap()
        };
        let groups = vec![group("new", None), group("idle", Some(0)), group("slow", Some(42))];
        let list = GroupList::new(groups, "");
        let mut out = Vec::new();
        list.render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        let rows: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(rows[1][..5], ["slow", "Stable", "1", "42", "4.2"]);
        assert_eq!(rows[2][..5], ["idle", "Stable", "1", "0", "0.0"]);
        assert_eq!(rows[3][..5], ["new", "Stable", "1", "unknown", "unknown"]);
    }
}
