//! [`Grant`]: a permission as `dmq` and the console name it, and the ACLs that it stands for.

use common::{principal::InvalidPrincipalName, topic_name::INTERNAL_TOPICS};
use serde::Deserialize;
use thiserror::Error;
use utoipa::ToSchema;

use crate::{
    binding::{
        AclBinding, AclPrincipal, CLUSTER_NAME, DENIED_ON, InvalidAcl, PatternType, Permission, ResourceType,
        WILDCARD,
    },
    grant_command::{quoted, resource_option},
    limits::ACLS_PER_COMMAND_MAX,
    operation::Operation,
};

/// The maximum size of the users, hosts and names in all ACLs of a grant. Each ACL repeats the user
/// and the host. A controller accepts no larger command.
const GRANT_BYTES_MAX: usize = 2 << 20;

/// An activity that needs one or more ACLs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Activity {
    /// Write records to topics.
    Produce,
    /// Read records from topics, also as a member of a group.
    Consume,
    /// Create, change and delete topics.
    Manage,
    /// View the state and settings of the cluster, all topics and all groups.
    Monitor,
    /// Perform any operation on any resource.
    Admin,
}

/// The operations and resources of a [`Grant`]. `orders-*` means all names with this prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scope {
    /// As in `dmq allow alice consume orders --group billing`.
    Activity { activity: Activity, topics: Vec<String>, group: Option<String> },
    /// As in `dmq acl add alice read --key 'app/*'`.
    Operation { operation: Operation, resource_type: ResourceType, name: String },
}

/// Allows or denies something to a user or a role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// A name without `User:`, `*` for all users, or `Role:NAME`.
    pub user: String,
    pub permission: Permission,
    pub scope: Scope,
    /// An IP address, a network or `*`.
    pub host: String,
}

/// The reason why a [`Grant`] stands for no ACLs.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidGrant {
    /// The name is not that of a user or a role.
    #[error("invalid user name `{user}`: {reason}")]
    User { user: String, reason: InvalidPrincipalName },
    /// An activity for the whole cluster names a resource.
    #[error(
        "`admin` and `monitor` apply to the whole cluster; omit the topics and --group, or use `manage`, \
         `produce` or `consume`"
    )]
    NeedlessResource,
    /// An activity for topics names none.
    #[error("specify a topic, for example `dmq allow alice produce orders`")]
    NoResource,
    /// A name or the host is not valid in an ACL.
    #[error(transparent)]
    Acl(#[from] InvalidAcl),
    /// The ACLs do not fit into one request.
    #[error(
        "the permission needs {count} ACLs with {bytes} bytes; the maximum is {ACLS_PER_COMMAND_MAX} ACLs \
         and {GRANT_BYTES_MAX} bytes; name fewer topics, or a prefix such as `orders-*`"
    )]
    TooLarge { count: usize, bytes: usize },
}

/// Parses `alice`, `*` or `Role:writers`.
///
/// # Errors
/// Returns [`InvalidGrant::User`].
pub fn parse_principal(user: &str) -> Result<AclPrincipal, InvalidGrant> {
    let has_type = user.starts_with("Role:") || user.starts_with(DENIED_ON);
    let name = if has_type { user.to_owned() } else { format!("User:{user}") };
    name.parse().map_err(|reason| InvalidGrant::User { user: user.to_owned(), reason })
}

impl Activity {
    /// Whether the activity applies to all resources, and therefore names none.
    pub fn is_everywhere(self) -> bool {
        matches!(self, Self::Monitor | Self::Admin)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Produce => "produce",
            Self::Consume => "consume",
            Self::Manage => "manage",
            Self::Monitor => "monitor",
            Self::Admin => "admin",
        }
    }

    fn operations<'a>(
        self,
        topics: &'a [String],
        group: Option<&'a str>,
    ) -> Result<Vec<(ResourceType, &'a str, Operation)>, InvalidGrant> {
        use Operation::{All, Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write};
        use ResourceType::{Cluster, Group, Key, Subject, Topic, TransactionalId};

        match (self.is_everywhere(), topics.is_empty() && group.is_none()) {
            (true, false) => return Err(InvalidGrant::NeedlessResource),
            (false, true) => return Err(InvalidGrant::NoResource),
            _ => {}
        }
        let all = |kind, operation| (kind, if kind == Cluster { CLUSTER_NAME } else { WILDCARD }, operation);
        let named = |operations: &[Operation]| {
            let of_topic = |topic: &'a String| operations.iter().map(move |it| (Topic, topic.as_str(), *it));
            topics.iter().flat_map(of_topic).chain(group.map(|group| (Group, group, Read))).collect()
        };
        Ok(match self {
            Self::Produce => named(&[Write]),
            Self::Consume => named(&[Read]),
            Self::Manage => named(&[Create, Alter, AlterConfigs, Delete]),
            Self::Monitor => {
                let both =
                    [Cluster, Topic, Group].map(|kind| [all(kind, Describe), all(kind, DescribeConfigs)]);
                both.into_iter().flatten().chain([all(TransactionalId, Describe)]).collect()
            }
            Self::Admin => {
                let everything =
                    [Cluster, Topic, Group, TransactionalId, Key, Subject].map(|kind| all(kind, All));
                // `*` does not allow reading them, but backups and `dmq audit` need to.
                everything.into_iter().chain(INTERNAL_TOPICS.map(|name| (Topic, name, Read))).collect()
            }
        })
    }
}

impl Grant {
    /// Returns the grant that stands for exactly this ACL. `None` if none exists, as for
    /// a literal name that ends with `*`.
    pub fn of(acl: &AclBinding) -> Option<Self> {
        let &AclBinding { resource_type, operation, permission, .. } = acl;
        let principal = acl.principal.as_str();
        let grant = Self {
            user: principal.strip_prefix("User:").unwrap_or(principal).to_owned(),
            permission,
            scope: Scope::Operation { operation, resource_type, name: acl.pattern() },
            host: acl.host.clone(),
        };
        let has_option = !matches!(resource_type, ResourceType::DelegationToken | ResourceType::User);
        (has_option && grant.acls().is_ok_and(|acls| acls.first() == Some(acl))).then_some(grant)
    }

    /// Returns the ACLs that the grant stands for. They are valid, and their total size is bounded.
    ///
    /// # Errors
    /// Returns an error if a name is invalid, or the resources are too many or do not fit the
    /// activity.
    pub fn acls(&self) -> Result<Vec<AclBinding>, InvalidGrant> {
        let principal = parse_principal(&self.user)?;
        let operations = match &self.scope {
            Scope::Activity { activity, topics, group } => activity.operations(topics, group.as_deref())?,
            Scope::Operation { operation, resource_type, name } => {
                vec![(*resource_type, name.as_str(), *operation)]
            }
        };
        let count = operations.len();
        let sizes = operations.iter().map(|(_, name, _)| self.user.len() + self.host.len() + name.len());
        let bytes = sizes.fold(0, usize::saturating_add);
        if count > ACLS_PER_COMMAND_MAX || bytes > GRANT_BYTES_MAX {
            return Err(InvalidGrant::TooLarge { count, bytes });
        }
        let acl = |(resource_type, name, operation): (ResourceType, &str, Operation)| {
            let prefix = name.strip_suffix('*').filter(|prefix| !prefix.is_empty());
            let acl = AclBinding {
                resource_type,
                resource_name: prefix.unwrap_or(name).to_owned(),
                pattern_type: if prefix.is_some() { PatternType::Prefixed } else { PatternType::Literal },
                principal: principal.clone(),
                host: self.host.clone(),
                operation,
                permission: self.permission,
            };
            acl.validate()?;
            Ok(acl)
        };
        operations.into_iter().map(acl).collect()
    }

    /// Returns the `dmq` command that adds or removes the ACLs.
    pub fn command(&self, is_removal: bool) -> String {
        let user = quoted(&self.user);
        let is_denial = self.permission == Permission::Deny;
        let mut words = Vec::new();
        match &self.scope {
            Scope::Activity { activity, topics, group } => {
                words.push(format!(
                    "dmq {} {user} {}",
                    if is_denial { "deny" } else { "allow" },
                    activity.name()
                ));
                words.extend(topics.iter().map(|topic| quoted(topic)));
                words.extend(group.iter().map(|group| resource_option(ResourceType::Group, group)));
                words.extend(is_removal.then(|| "--remove".to_owned()));
            }
            Scope::Operation { operation, resource_type, name } => {
                words.push(format!(
                    "dmq acl {} {user} {operation}",
                    if is_removal { "remove" } else { "add" }
                ));
                words.push(resource_option(*resource_type, name));
                words.extend(is_denial.then(|| "--deny".to_owned()));
            }
        }
        words.extend((self.host != WILDCARD).then(|| format!("--host {}", quoted(&self.host))));
        words.join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant(activity: Activity, topics: &[&str], group: Option<&str>) -> Grant {
        let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
        let scope = Scope::Activity { activity, topics, group: group.map(str::to_owned) };
        Grant { user: "alice".to_owned(), permission: Permission::Allow, scope, host: "*".to_owned() }
    }

    fn sentences(grant: &Grant) -> Vec<String> {
        grant.acls().unwrap().iter().map(AclBinding::sentence).collect()
    }

    #[test]
    fn an_activity_has_acls_and_a_command() {
        let consume = grant(Activity::Consume, &["orders", "logs-*"], Some("ci"));
        assert_eq!(
            sentences(&consume),
            [
                "alice may read the topic orders",
                "alice may read topics that begin with logs-",
                "alice may consume as the group ci",
            ]
        );
        assert_eq!(consume.command(false), "dmq allow alice consume orders 'logs-*' --group ci");
        let denial = Grant {
            user: "Role:guests".to_owned(),
            permission: Permission::Deny,
            host: "10.0.0.0/8".to_owned(),
            ..grant(Activity::Produce, &["*"], None)
        };
        assert_eq!(
            sentences(&denial),
            ["users with the role guests may not write to any topic from 10.0.0.0/8"]
        );
        assert_eq!(denial.command(true), "dmq deny Role:guests produce '*' --remove --host 10.0.0.0/8");
    }

    #[test]
    fn an_administrator_may_use_the_keys() {
        let all = sentences(&grant(Activity::Admin, &[], None));
        assert!(all.contains(&"alice may do everything with all keys".to_owned()), "{all:?}");
    }

    #[test]
    fn only_acls_that_a_command_can_name_have_a_grant() {
        let acl = grant(Activity::Produce, &["a*"], None).acls().unwrap().remove(0);
        let denial = AclBinding { permission: Permission::Deny, ..acl.clone() };
        assert_eq!(
            Grant::of(&denial).unwrap().command(true),
            "dmq acl remove alice Write --topic 'a*' --deny"
        );
        let literal =
            AclBinding { resource_name: "a*".to_owned(), pattern_type: PatternType::Literal, ..acl.clone() };
        assert_eq!(Grant::of(&literal), None);
        assert_eq!(Grant::of(&AclBinding { resource_type: ResourceType::User, ..acl }), None);
    }

    #[test]
    fn the_product_of_topics_and_host_is_bounded() {
        let acls = |topics: usize, host_bytes: usize| {
            Grant { host: "h".repeat(host_bytes), ..grant(Activity::Manage, &vec!["a"; topics], None) }.acls()
        };
        assert_eq!(acls(2_500, 1).unwrap().len(), ACLS_PER_COMMAND_MAX);
        for (topics, host_bytes) in [(2_501, 1), (2_500, 253), (16_000, 32_000)] {
            assert!(matches!(acls(topics, host_bytes), Err(InvalidGrant::TooLarge { .. })), "{topics}");
        }
        assert!(matches!(acls(1, 254), Err(InvalidGrant::Acl(_))));
    }
}
