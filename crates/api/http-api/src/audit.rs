//! `POST /api/v1/audit`: nodes send logins, refused requests and metadata changes to the broker
//! that leads the audit log.
//!
//! Entries have no fields for records, setting values, or credentials.

use std::net::IpAddr;

use common::MetadataVersion;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

use crate::HistoryEntry;

/// The version of the Open Cybersecurity Schema Framework that [`AuditEntry::to_ocsf`] uses.
const OCSF_VERSION: &str = "1.3.0";

/// The maximum number of ACLs or roles listed in a change description.
const ITEMS_MAX: usize = 10;

/// The kind of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum AuditActivity {
    /// A user has logged in.
    Login,
    /// A login was refused.
    LoginRefused,
    /// A request was refused because the user lacks a permission.
    RequestRefused,
    /// A request would be refused if permissions were enforced.
    RequestReported,
    /// The cluster metadata has changed.
    Change,
    /// A user has deleted or redirected data outside of the metadata, such as a queue or a key.
    DataChange,
    /// Some entries were dropped because there were too many.
    EntriesLost,
}

/// An audit log entry, which represents one or more identical events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuditEntry {
    /// The kind of the events.
    pub activity: AuditActivity,
    /// The process that recorded the events, such as `broker-101`.
    pub process: String,
    /// Time of the first event.
    pub time: u64,
    /// Time of the last event.
    pub end_time: u64,
    /// Number of events.
    pub count: u64,
    /// The user, or the node if it made the change automatically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Address of the client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub address: Option<IpAddr>,
    /// Description of the events.
    pub detail: String,
    /// Metadata version of a change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<MetadataVersion>,
}

/// Entries for the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AppendAuditRequest {
    /// The entries.
    pub entries: Vec<AuditEntry>,
}

/// The number of entries that the request wrote to the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AppendAuditResponse {
    /// Number of entries.
    pub written: usize,
}

/// The numeric OCSF identifiers of an activity.
struct OcsfClass {
    category: u32,
    class: u32,
    activity: u32,
    severity: u32,
    status: u32,
}

impl AuditActivity {
    /// Returns the name used in the audit log.
    pub fn name(self) -> &'static str {
        match self {
            Self::Login => "LOGIN",
            Self::LoginRefused => "LOGIN_REFUSED",
            Self::RequestRefused => "REQUEST_REFUSED",
            Self::RequestReported => "REQUEST_REPORTED",
            Self::Change => "CHANGE",
            Self::DataChange => "DATA_CHANGE",
            Self::EntriesLost => "ENTRIES_LOST",
        }
    }

    fn ocsf(self) -> OcsfClass {
        let authentication = OcsfClass { category: 3, class: 3002, activity: 1, severity: 1, status: 1 };
        // Activity 99 is "other" and activity 3 is "update".
        let api = OcsfClass { category: 6, class: 6003, activity: 99, severity: 1, status: 99 };
        match self {
            Self::Login => authentication,
            Self::LoginRefused => OcsfClass { severity: 2, status: 2, ..authentication },
            Self::RequestRefused => OcsfClass { severity: 2, status: 2, ..api },
            Self::RequestReported => api,
            Self::Change | Self::DataChange => OcsfClass { activity: 3, status: 1, ..api },
            Self::EntriesLost => OcsfClass { severity: 3, ..api },
        }
    }
}

impl AuditEntry {
    /// Creates the entry for a metadata change. `process` is the process that records it.
    pub fn of_change(change: &HistoryEntry, process: &str) -> Self {
        let (user, address) = parse_author(&change.author);
        let mut detail = format!("{} {}", change.kind, change.subject);
        for (name, text) in details(&change.kind, &change.after) {
            if !text.is_empty() {
                detail += &format!("; {name}: {text}");
            }
        }
        Self {
            activity: AuditActivity::Change,
            process: process.to_owned(),
            time: change.time,
            end_time: change.time,
            count: 1,
            user: Some(user.to_owned()),
            address,
            detail,
            version: Some(change.version),
        }
    }

    /// Converts the entry to an Open Cybersecurity Schema Framework event of class Authentication
    /// or API Activity.
    pub fn to_ocsf(&self) -> Value {
        let OcsfClass { category, class, activity, severity, status } = self.activity.ocsf();
        let user = self.user.as_deref().unwrap_or("unknown");
        let mut event = json!({
            "category_uid": category,
            "class_uid": class,
            "activity_id": activity,
            "activity_name": self.activity.name(),
            "type_uid": class * 100 + activity,
            "severity_id": severity,
            "status_id": status,
            "time": self.time,
            "start_time": self.time,
            "end_time": self.end_time,
            "count": self.count,
            "message": self.detail,
            "actor": {"user": {"name": user}},
            "user": {"name": user},
            "api": {"operation": self.activity.name()},
            "src_endpoint": {"name": self.process},
            "metadata": {
                "version": OCSF_VERSION,
                "log_provider": self.process,
                "product": {"name": "DistributedMQ", "vendor_name": "DistributedMQ"},
            },
        });
        if let Value::Object(fields) = &mut event {
            if let Some(address) = self.address {
                fields.insert("src_endpoint".to_owned(), json!({"ip": address}));
            }
            if let Some(version) = self.version {
                fields.insert("unmapped".to_owned(), json!({"metadata_version": version}));
            }
        }
        event
    }
}

/// Splits the author of a change, such as `User:alice at 10.0.0.7 via broker 101`, into the user
/// and the address. Nodes such as `broker:101` have no address.
fn parse_author(author: &str) -> (&str, Option<IpAddr>) {
    // Split from the right: a user name can contain the same separators, but the node appends its
    // own last.
    let direct = match author.rsplit_once(" via broker ") {
        Some((direct, broker)) if broker.bytes().all(|byte| byte.is_ascii_digit()) => direct,
        _ => author,
    };
    match direct.rsplit_once(" at ").map(|(user, address)| (user, address.parse())) {
        Some((user, Ok(address))) => (user, Some(address)),
        _ => (author, None),
    }
}

/// Describes the ACLs, user roles, group or quota entity that a change affects. `after` is the
/// event.
fn details(kind: &str, after: &Value) -> Vec<(&'static str, String)> {
    let list = |items: Option<&Value>, describe: fn(&Value) -> String| {
        items.and_then(Value::as_array).map(|items| describe_list(items, describe)).unwrap_or_default()
    };
    match kind {
        "ACLS_CHANGED" => {
            ["added", "removed"].map(|field| (field, list(after.get(field), describe_acl))).into()
        }
        "USER_CHANGED" => {
            let roles = after.get("user").and_then(|user| user.get("roles"));
            vec![("roles", list(roles, |role| role.as_str().unwrap_or_default().to_owned()))]
        }
        "GROUP_CONFIGS_CHANGED" => {
            let topic = after.pointer("/configs/errors.deadletterqueue.topic.name");
            let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or_default().to_owned();
            vec![("group", text(after.get("groupId"))), ("dead letters", text(topic))]
        }
        "QUOTAS_CHANGED" => {
            let name = |field: &str| after.get("entity")?.get(field)?.as_str().map(str::to_owned);
            ["user", "clientId", "ip"].map(|field| (field, name(field).unwrap_or_default())).into()
        }
        _ => Vec::new(),
    }
}

fn describe_list(items: &[Value], describe: fn(&Value) -> String) -> String {
    let mut texts: Vec<String> = items.iter().take(ITEMS_MAX).map(describe).collect();
    if items.len() > ITEMS_MAX {
        texts.push(format!("{} more", items.len() - ITEMS_MAX));
    }
    texts.join(", ")
}

/// Describes an ACL, for example as `ALLOW READ User:alice TOPIC LITERAL orders *`.
fn describe_acl(acl: &Value) -> String {
    const FIELDS: [&str; 7] =
        ["permission", "operation", "principal", "resourceType", "patternType", "resourceName", "host"];
    let fields = FIELDS.iter().filter_map(|field| acl.get(field)?.as_str());
    fields.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_author_of_a_change_is_the_user_and_its_address() {
        let address = |text: &str| Some(text.parse::<IpAddr>().unwrap());
        for (author, expected) in [
            ("User:alice at 10.0.0.7", ("User:alice", address("10.0.0.7"))),
            ("User:alice at ::1 via broker 101", ("User:alice", address("::1"))),
            ("User:a at 1.1.1.1 at 10.0.0.7", ("User:a at 1.1.1.1", address("10.0.0.7"))),
            ("broker:101", ("broker:101", None)),
            ("", ("", None)),
        ] {
            assert_eq!(parse_author(author), expected, "{author}");
        }
    }

    #[test]
    fn changes_of_permissions_have_details_but_values_of_settings_do_not_appear() {
        let change = |kind: &str, after: Value| HistoryEntry {
            version: MetadataVersion(7),
            time: 1_000,
            author: "User:admin at 127.0.0.1".to_owned(),
            request_id: None,
            kind: kind.to_owned(),
            subject: "cluster".to_owned(),
            before: Value::Null,
            after,
        };
        let acl = json!({
            "resourceType": "TOPIC", "resourceName": "orders", "patternType": "LITERAL",
            "principal": "User:alice", "host": "*", "operation": "READ", "permission": "ALLOW",
        });
        let entry = AuditEntry::of_change(&change("ACLS_CHANGED", json!({"added": [acl]})), "broker-101");
        assert_eq!(entry.detail, "ACLS_CHANGED cluster; added: ALLOW READ User:alice TOPIC LITERAL orders *");
        let event = entry.to_ocsf();
        assert_eq!(
            (&event["type_uid"], &event["src_endpoint"]["ip"]),
            (&json!(600_303), &json!("127.0.0.1"))
        );
        assert_eq!(event["actor"]["user"]["name"], "User:admin");
        let user = json!({"name": "User:alice", "user": {"roles": ["Role:a", "Role:b"]}});
        let quotas = json!({"entity": {"user": "alice"}, "limits": {"producer_byte_rate": 7}});
        for (kind, after, expected) in [
            ("USER_CHANGED", user, "USER_CHANGED cluster; roles: Role:a, Role:b"),
            ("USER_CHANGED", json!({"name": "User:alice", "user": {}}), "USER_CHANGED cluster"),
            ("QUOTAS_CHANGED", quotas, "QUOTAS_CHANGED cluster; user: alice"),
        ] {
            assert_eq!(AuditEntry::of_change(&change(kind, after), "broker-101").detail, expected);
        }
        let configs = change("BROKER_CONFIGS_CHANGED", json!({"added": ["x"], "configs": {"a": "b"}}));
        assert_eq!(AuditEntry::of_change(&configs, "broker-101").detail, "BROKER_CONFIGS_CHANGED cluster");
    }
}
