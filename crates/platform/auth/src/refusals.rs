//! Checks of permissions that return the problems of the REST API.

use access::{Operation, ResourceType, binding::CLUSTER_NAME, grant_command};
use axum::{
    extract::FromRequestParts,
    http::{StatusCode, request::Parts},
};
use common::PrincipalName;
use http_api::{ErrorCode, Problem, kv::MIRROR_KEYS, rights};
use settings::group_config::names_target_topic;

use crate::Permissions;

/// Prefixes of the keys that only administrators write. A mirror runs with a broker's permissions,
/// and the record of a drill marks the failures of brokers as intended in the history.
const PROTECTED_KEYS: [&str; 2] = [MIRROR_KEYS, "drill/runs/"];

impl<S: Sync> FromRequestParts<S> for Permissions {
    type Rejection = StatusCode;

    /// Fails only for a route that lacks the middleware `authorize`.
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        parts.extensions.get().cloned().ok_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

impl Permissions {
    /// Requires permission to perform `operation` on the topic `name`.
    ///
    /// # Errors
    /// Returns PERMISSION_DENIED, whether or not the topic exists.
    pub fn require_topic(&self, operation: Operation, name: &str) -> Result<(), Problem> {
        if self.topic(operation, name) {
            Ok(())
        } else {
            Err(self.denied(operation, ResourceType::Topic, name))
        }
    }

    /// Checks that the client may set a group setting to this value. Naming a target topic
    /// requires Write on that topic, since brokers will write to it.
    ///
    /// # Errors
    /// Returns PERMISSION_DENIED.
    pub fn require_group_config(&self, name: &str, value: Option<&str>) -> Result<(), Problem> {
        let topic = value.unwrap_or_default().trim();
        if !names_target_topic(name) || topic.is_empty() {
            return Ok(());
        }
        self.require_topic(Operation::Write, topic)
    }

    /// Requires permission to create the topic `name`.
    ///
    /// # Errors
    /// Returns PERMISSION_DENIED.
    pub fn require_creation(&self, name: &str) -> Result<(), Problem> {
        if self.may_create_topic(name) {
            return Ok(());
        }
        Err(self.denied(rights::CREATE_TOPICS, ResourceType::Topic, name))
    }

    /// Requires permission to perform `operation` on a key in the key-value store.
    ///
    /// # Errors
    /// Returns PERMISSION_DENIED, whether or not the key exists.
    pub fn require_key(&self, operation: Operation, key: &str) -> Result<(), Problem> {
        // These keys outlive `report` mode, so always enforce this.
        let is_protected = PROTECTED_KEYS.iter().any(|prefix| key.starts_with(prefix));
        if operation == Operation::Write && is_protected && !self.may_change_access() {
            return Err(self.denied(Operation::Alter, ResourceType::Cluster, CLUSTER_NAME));
        }
        if self.allow(operation, ResourceType::Key, key) {
            return Ok(());
        }
        Err(self.denied(operation, ResourceType::Key, key))
    }

    /// Requires permission to perform `operation` on at least one key.
    ///
    /// # Errors
    /// Returns PERMISSION_DENIED.
    pub fn require_any_key(&self, operation: Operation) -> Result<(), Problem> {
        if self.any(operation, ResourceType::Key) {
            return Ok(());
        }
        Err(lacking_any_key(self.user().map_or("USER", PrincipalName::as_str), operation))
    }

    pub(crate) fn denied(&self, operation: Operation, resource_type: ResourceType, name: &str) -> Problem {
        let user = self.user().map_or("USER", PrincipalName::as_str);
        denied(user, &[operation], resource_type, name)
    }
}

/// Builds the error for a user who may not perform `operation` on any key.
pub fn lacking_any_key(user: &str, operation: Operation) -> Problem {
    let command = grant_command(user, operation, ResourceType::Key, "app/*");
    lacking(&format!("{operation} on at least one key"), &format!("a command such as `{command}`"))
}

/// Builds the error for a user who lacks permissions on a resource, including the commands that
/// would grant them.
pub fn denied(user: &str, operations: &[Operation], resource_type: ResourceType, name: &str) -> Problem {
    let resource = match resource_type {
        ResourceType::Cluster => "the cluster".to_owned(),
        other => format!("{} `{name}`", other.to_string().to_lowercase()),
    };
    let names: Vec<String> = operations.iter().map(ToString::to_string).collect();
    let command = |operation: &Operation| grant_command(user, *operation, resource_type, name);
    let commands: Vec<String> = operations.iter().map(|it| format!("`{}`", command(it))).collect();
    lacking(&format!("{} on {resource}", names.join(" and ")), &commands.join(" and "))
}

/// Builds PERMISSION_DENIED. `solution` is the command that adds the permission.
pub fn lacking(permission: &str, solution: &str) -> Problem {
    let detail =
        format!("you lack the permission for {permission}; an administrator can add it with {solution}");
    Problem::new(ErrorCode::PermissionDenied, detail)
}
