//! `GET /api/v1/lists/audit`: the latest entries of the audit log that match a filter.

use std::sync::Arc;

use access::{Operation, ResourceType, gate::Denial};
use axum::{Json, extract::State};
use common::{PartitionId, topic_name::AUDIT_TOPIC};
use http_api::{Problem, routes};
use http_server::{ProblemResponse, QueryParams};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::{IntoParams, ToSchema};

use crate::{
    Console,
    forward::read_json,
    login::{Caller, Login},
};

/// The maximum number of entries in a response.
const ENTRIES_MAX: usize = 100;

/// The number of offsets in each step of a search, which begins at the end of the log.
const STEP: u64 = 500;

/// The maximum number of steps for a response. The client can continue the search.
const STEPS_MAX: usize = 40;

/// An entry can reach the log this much later than its event, in milliseconds.
const DELAY_MAX_MS: u64 = 15_000;

/// A selection of entries.
#[derive(Debug, Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Kind {
    /// All entries except successful logins, which outnumber the others.
    #[default]
    Notable,
    Refusals,
    Changes,
    Logins,
    All,
}

/// Query parameters of `GET /api/v1/lists/audit`.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct AuditQuery {
    /// A name without `User:`.
    user: Option<String>,
    #[serde(default)]
    #[param(inline)]
    kind: Kind,
    /// Times in Unix milliseconds.
    since: Option<u64>,
    until: Option<u64>,
    /// Returns newer entries: `end` of an earlier response.
    after: Option<u64>,
    /// Returns older entries: `older` of an earlier response.
    before: Option<u64>,
}

#[derive(Debug, Serialize)]
pub(crate) struct AuditPage {
    /// The highest offset comes first.
    entries: Vec<AuditRow>,
    /// The offset after the searched part of the log.
    end: u64,
    /// The first searched offset, if there is more to search.
    older: Option<u64>,
}

#[derive(Debug, PartialEq, Serialize)]
struct AuditRow {
    offset: u64,
    time: u64,
    count: u64,
    activity: String,
    user: String,
    address: Option<String>,
    message: String,
    /// The metadata version of a change.
    version: Option<u64>,
    /// The permission that a refused request lacks, if it is one for a single resource.
    missing: Option<MissingPermission>,
}

#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct MissingPermission {
    operation: Operation,
    resource_type: ResourceType,
    name: String,
}

/// The part of a broker's response that the search needs.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LogPage {
    records: Vec<LogRecord>,
    log_start_offset: u64,
    high_watermark: u64,
    next_offset: u64,
}

#[derive(Deserialize)]
struct LogRecord {
    offset: u64,
    /// An event in the format of OCSF.
    #[serde(default)]
    value: Value,
}

/// `GET /api/v1/lists/audit`
pub(crate) async fn list(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<AuditQuery>,
    Caller { login, .. }: Caller,
) -> Result<Json<AuditPage>, ProblemResponse> {
    let log = AuditLog { console: &console, login: &login };
    let bounds = log.read("offset=latest&maxRecords=1").await?;
    let mut start = bounds.log_start_offset.max(query.after.unwrap_or(0));
    let mut end = bounds.high_watermark.min(query.before.unwrap_or(u64::MAX));
    if let Some(since) = query.since.filter(|_| query.after.is_none()) {
        start = start.max(log.offset_at(since).await?);
    }
    if let Some(until) = query.until {
        end = end.min(log.offset_at(until.saturating_add(DELAY_MAX_MS)).await?);
    }
    let mut entries = Vec::new();
    let mut searched = end;
    for _ in 0..STEPS_MAX {
        if searched <= start || entries.len() >= ENTRIES_MAX {
            break;
        }
        let from = start.max(searched.saturating_sub(STEP));
        entries.extend(log.search(&query, from, searched).await?.into_iter().rev());
        searched = from;
    }
    if let Some(first_omitted) = entries.get(ENTRIES_MAX) {
        searched = first_omitted.offset + 1;
        entries.truncate(ENTRIES_MAX);
    }
    Ok(Json(AuditPage { entries, end: end.max(start), older: (searched > start).then_some(searched) }))
}

/// Reads the topic of the audit log with the permissions of a user.
struct AuditLog<'a> {
    console: &'a Console,
    login: &'a Login,
}

impl AuditLog<'_> {
    async fn read(&self, parameters: &str) -> Result<LogPage, Problem> {
        let path =
            format!("{}?{parameters}", routes::READ_RECORDS.path_with(&[&AUDIT_TOPIC, &PartitionId(0)]));
        Ok(read_json(self.console, self.login, &path).await?.0)
    }

    /// Returns the offset of the first record that is not older than `time`.
    async fn offset_at(&self, time: u64) -> Result<u64, Problem> {
        let page = self.read(&format!("offset=timestamp:{time}&maxRecords=1")).await?;
        Ok(page.records.first().map_or(page.next_offset, |record| record.offset))
    }

    /// Returns the matching entries from the offset `next` to the one before `end`.
    async fn search(&self, query: &AuditQuery, mut next: u64, end: u64) -> Result<Vec<AuditRow>, Problem> {
        let mut found = Vec::new();
        while next < end {
            let page = self.read(&format!("offset={next}&maxRecords={}", end - next)).await?;
            let rows = page.records.iter().filter(|record| record.offset < end).map(AuditRow::of);
            found.extend(rows.filter(|row| query.matches(row)));
            if page.next_offset <= next {
                break;
            }
            next = page.next_offset;
        }
        Ok(found)
    }
}

impl AuditQuery {
    fn matches(&self, row: &AuditRow) -> bool {
        let activity = row.activity.as_str();
        let is_of_kind = match self.kind {
            Kind::Notable => activity != "LOGIN",
            Kind::Refusals => matches!(activity, "LOGIN_REFUSED" | "REQUEST_REFUSED" | "REQUEST_REPORTED"),
            Kind::Changes => matches!(activity, "CHANGE" | "DATA_CHANGE"),
            Kind::Logins => matches!(activity, "LOGIN" | "LOGIN_REFUSED"),
            Kind::All => true,
        };
        let user = row.user.strip_prefix("User:").unwrap_or(&row.user);
        is_of_kind
            && self.user.as_ref().is_none_or(|name| name == user)
            && (self.since.unwrap_or(0)..=self.until.unwrap_or(u64::MAX)).contains(&row.time)
    }
}

impl AuditRow {
    fn of(LogRecord { offset, value }: &LogRecord) -> Self {
        let text = |path: &str| value.pointer(path).and_then(Value::as_str).map(str::to_owned);
        let number = |path: &str| value.pointer(path).and_then(Value::as_u64);
        let activity = text("/activity_name").unwrap_or_default();
        let message = text("/message").unwrap_or_default();
        let denial = Denial::parse(&message).filter(|_| activity.starts_with("REQUEST_"));
        // The client chooses the name. In a grant, `*` at its end would also stand for other names.
        let missing = denial.and_then(|Denial { operation, resource_type, name }| {
            Some(MissingPermission { operation, resource_type, name: name.filter(|it| !it.ends_with('*'))? })
        });
        Self {
            offset: *offset,
            time: number("/time").unwrap_or_default(),
            count: number("/count").unwrap_or(1),
            user: text("/actor/user/name").unwrap_or_default(),
            address: text("/src_endpoint/ip"),
            version: number("/unmapped/metadata_version"),
            message: text("/unmapped/summary").unwrap_or(message),
            activity,
            missing,
        }
    }
}

#[cfg(test)]
mod tests {
    use http_api::audit::{AuditActivity, AuditEntry};
    use serde_json::json;

    use super::*;

    fn row(activity: AuditActivity, detail: &str) -> AuditRow {
        let entry = AuditEntry {
            activity,
            process: "broker-101".to_owned(),
            time: 5_000,
            end_time: 6_000,
            count: 3,
            user: Some("User:ann".to_owned()),
            address: None,
            detail: detail.to_owned(),
            version: None,
        };
        AuditRow::of(&LogRecord { offset: 7, value: entry.to_ocsf() })
    }

    #[test]
    fn only_a_refusal_for_one_resource_offers_a_permission() {
        let operation = Operation::Read;
        let resource_type = ResourceType::Group;
        let missing = |activity, name: Option<&str>| {
            let denial = Denial { operation, resource_type, name: name.map(str::to_owned) };
            row(activity, &denial.to_string()).missing
        };
        for name in ["billing", "a `b` permission on Cluster `c`"] {
            let expected = MissingPermission { operation, resource_type, name: name.to_owned() };
            assert_eq!(missing(AuditActivity::RequestRefused, Some(name)), Some(expected));
        }
        for name in [None, Some("*"), Some("b*")] {
            assert_eq!(missing(AuditActivity::RequestRefused, name), None);
        }
        assert_eq!(missing(AuditActivity::DataChange, Some("billing")), None);
    }

    #[test]
    fn entries_are_selected_by_user_kind_and_time() {
        let matches = |query: Value, activity| {
            serde_json::from_value::<AuditQuery>(query).unwrap().matches(&row(activity, ""))
        };
        assert!(!matches(json!({}), AuditActivity::Login));
        assert!(matches(json!({"kind": "logins"}), AuditActivity::Login));
        assert!(matches(json!({"kind": "refusals", "user": "ann"}), AuditActivity::LoginRefused));
        assert!(!matches(json!({"kind": "refusals"}), AuditActivity::Change));
        assert!(matches(json!({"since": 5_000, "until": 5_000}), AuditActivity::Change));
        for query in [json!({"user": "an"}), json!({"since": 5_001}), json!({"until": 4_999})] {
            assert!(!matches(query, AuditActivity::Change));
        }
    }
}
