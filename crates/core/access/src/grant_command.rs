//! The `dmq` commands that add missing permissions.

use crate::{binding::ResourceType, operation::Operation};

/// Returns the command that allows `principal`, such as `User:alice`, to perform an operation on a
/// resource.
pub fn grant_command(
    principal: &str,
    operation: Operation,
    resource_type: ResourceType,
    name: &str,
) -> String {
    let user = quoted(principal.strip_prefix("User:").unwrap_or(principal));
    let resource = resource_option(resource_type, name);
    match (resource_type, operation) {
        (ResourceType::Topic, Operation::Write) => format!("dmq allow {user} produce {}", quoted(name)),
        (ResourceType::Topic, Operation::Read) => format!("dmq allow {user} consume {}", quoted(name)),
        (ResourceType::Group, Operation::Read) => format!("dmq allow {user} consume {resource}"),
        _ => format!("dmq acl add {user} {operation} {resource}"),
    }
}

/// Returns the option of `dmq acl` that names a resource.
pub(crate) fn resource_option(resource_type: ResourceType, name: &str) -> String {
    let name = quoted(name);
    match resource_type {
        ResourceType::Topic => format!("--topic {name}"),
        ResourceType::Group => format!("--group {name}"),
        ResourceType::TransactionalId => format!("--transactional-id {name}"),
        ResourceType::Key => format!("--key {name}"),
        ResourceType::Subject => format!("--subject {name}"),
        ResourceType::Cluster | ResourceType::DelegationToken | ResourceType::User => "--cluster".to_owned(),
    }
}

/// Quotes a string for a shell if it has special characters. Control characters, which could
/// manipulate a terminal, become `?`.
pub(crate) fn quoted(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/:@=,+".contains(&byte);
    if !text.is_empty() && text.bytes().all(is_plain) {
        return text.to_owned();
    }
    let printable: String = text.chars().map(|char| if char.is_control() { '?' } else { char }).collect();
    format!("'{}'", printable.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_permission_has_a_command() {
        for (operation, resource_type, name, expected) in [
            (Operation::Write, ResourceType::Topic, "orders", "dmq allow alice produce orders"),
            (Operation::Read, ResourceType::Group, "it's", r"dmq allow alice consume --group 'it'\''s'"),
            (Operation::Describe, ResourceType::Topic, "*", "dmq acl add alice Describe --topic '*'"),
            (Operation::Alter, ResourceType::Cluster, "kafka-cluster", "dmq acl add alice Alter --cluster"),
            (Operation::Read, ResourceType::Key, "a\u{1b}", "dmq acl add alice Read --key 'a?'"),
        ] {
            assert_eq!(grant_command("User:alice", operation, resource_type, name), expected);
        }
        let role = grant_command("Role:ops", Operation::Read, ResourceType::Topic, "orders");
        assert_eq!(role, "dmq allow Role:ops consume orders");
    }
}
