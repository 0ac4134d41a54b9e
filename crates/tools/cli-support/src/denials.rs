//! Explains refused logins and missing permissions for Kafka protocol requests. REST responses
//! already include these explanations.

use access::ResourceType;
use explain::text::shell_word;
use kafka_client::{ClusterError, ErrorCode, RequestError};

use crate::exit::Failure;

/// Returns the type of the resource on which the user lacks a permission, if that is the error.
pub fn denied_resource(code: ErrorCode) -> Option<ResourceType> {
    match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => Some(ResourceType::Topic),
        ErrorCode::GROUP_AUTHORIZATION_FAILED => Some(ResourceType::Group),
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => Some(ResourceType::Cluster),
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => Some(ResourceType::TransactionalId),
        _ => None,
    }
}

/// Returns the reason why a broker refused the login, even if other brokers were merely
/// unreachable.
pub fn refused_login(error: &ClusterError) -> Option<String> {
    let errors = match error {
        ClusterError::NoBroker { errors } => errors.as_slice(),
        ClusterError::Call(error) => std::slice::from_ref(error),
        _ => return None,
    };
    errors.iter().find_map(|error| match error {
        RequestError::Login { user, reason, .. } => Some(format!("login of `{user}` refused: {reason}")),
        _ => None,
    })
}

/// Describes a missing permission. `action` completes the sentence "`alice` may not ..", and
/// `command` returns the arguments of the `dmq` command that adds the permission for a user.
pub fn missing_permission(action: &str, command: impl FnOnce(&str) -> String) -> String {
    describe(transport::login_user(), action, command)
}

fn describe(user: Option<&str>, action: &str, command: impl FnOnce(&str) -> String) -> String {
    match user {
        Some(user) => format!("`{user}` may not {action}: `dmq {}`", command(&shell_word(user))),
        // Without a login, the user is either the certificate's subject or anonymous.
        None => format!("you may not {action}; log in with --user, or use `dmq {}`", command("USER")),
    }
}

impl Failure {
    /// Describes the missing permission, if that is the reason for the failure. See
    /// [`missing_permission`].
    pub fn explain_denial(self, action: &str, command: impl FnOnce(&str) -> String) -> Self {
        match self.denied {
            Some(_) => Self { message: missing_permission(action, command), ..self },
            None => self,
        }
    }
}

#[cfg(test)]
mod tests {
    use kafka_client::Address;

    use super::*;
    use crate::exit::Exit;

    #[test]
    fn a_missing_permission_names_the_user_and_the_command() {
        let message =
            |user| describe(user, "write to `orders`", |user| format!("allow {user} produce orders"));
        assert_eq!(
            message(Some("alice")),
            "`alice` may not write to `orders`: `dmq allow alice produce orders`"
        );
        assert!(message(Some("a b")).ends_with("`dmq allow 'a b' produce orders`"));
        assert!(message(None).contains("`dmq allow USER produce orders`"));
    }

    #[test]
    fn a_refused_login_is_reported_once() {
        let address = || Address::new("localhost", 19092);
        let login = || RequestError::Login {
            address: address(),
            user: "alice".to_owned(),
            reason: "wrong user name or password".to_owned(),
        };
        let unreachable = RequestError::NotSent { address: address(), reason: "Connection refused".into() };
        for error in [
            ClusterError::NoBroker { errors: vec![unreachable, login(), login()] },
            ClusterError::Call(login()),
        ] {
            let failure = Failure::from(error);
            assert_eq!(failure.message, "login of `alice` refused: wrong user name or password");
            assert_eq!(failure.exit, Exit::Failed);
        }
    }
}
