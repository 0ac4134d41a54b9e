//! `dmq allow`, `dmq deny` and `dmq acl`: the permissions of users. They are ordinary Kafka ACLs,
//! so `kafka-acls.sh` can show and change them too.

use std::{
    io::{self, Write},
    net::IpAddr,
};

use access::{
    AclBinding, AclFilter, AclPrincipal, Acls, Identity, Operation, PatternFilter, PatternType, Permission,
    Policy, Reason, ResourceType, binding::CLUSTER_NAME,
};
use clap::{Args, Subcommand, ValueEnum};
use common::{PrincipalName, topic_name::INTERNAL_TOPICS};
use explain::text::shell_word;
use http_api::acls::AlterAclsRequest;
use metadata_client::{MetadataClient, api};
use serde::Serialize;

use super::would_refuse;
use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, count, say},
    watch::WatchArgs,
};

/// An activity that needs one or more permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Activity {
    /// Write records to topics
    #[value(alias = "write")]
    Produce,
    /// Read records from topics; with --group, as a consumer group
    #[value(alias = "read")]
    Consume,
    /// Create, change and delete topics
    Manage,
    /// View the state and settings of the cluster, all topics and all groups
    Monitor,
    /// Perform any operation on the cluster, all topics and all groups
    Admin,
}

/// The arguments of `dmq allow` and `dmq deny`.
#[derive(Debug, Args)]
pub(crate) struct RuleArgs {
    /// Name of the user, without `User:`; `*` means all users, and `Role:NAME` all users with that
    /// role
    user: String,
    /// Activity to allow or deny
    activity: Activity,
    /// Topics; `orders-*` means all names with this prefix, and `*` all topics
    topics: Vec<String>,
    /// Consumer group for `consume`; `ci-*` means all names with this prefix, and `*` all groups
    #[arg(long)]
    group: Option<String>,
    /// Client IP address or network, such as `10.0.0.0/8`
    #[arg(long, default_value = "*")]
    host: String,
    /// Remove the ACLs instead of adding them
    #[arg(long)]
    remove: bool,
}

/// Commands for ACLs.
#[derive(Debug, Subcommand)]
pub(crate) enum AclCommand {
    /// List ACLs
    #[command(visible_alias = "ls")]
    List {
        /// List only ACLs of this user, without `User:`
        #[arg(long = "for", value_name = "USER")]
        user: Option<String>,
        /// List only ACLs that apply to this topic
        #[arg(long)]
        topic: Option<String>,
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Allow a single operation. Use `dmq allow` for common combinations
    Add(AddAclArgs),
    /// Show which requests would be refused if `security.authorization` were `enforce`
    ///
    /// Covers the last 24 hours and prints the command that would allow each request.
    /// `security.authorization` must be `report`.
    WouldRefuse,
    /// Show whether a user may perform an operation on a topic, and which ACL determines this
    Why {
        /// Name of the user, without `User:`
        user: String,
        /// Operation, such as `read` or `describe-configs`
        #[arg(value_parser = parse_operation)]
        operation: Operation,
        /// Name of the topic
        topic: String,
        /// Client IP address
        #[arg(long, default_value = "127.0.0.1")]
        host: IpAddr,
    },
}

/// The arguments of `dmq acl add`.
#[derive(Debug, Args)]
pub(crate) struct AddAclArgs {
    /// Name of the user, without `User:`; `*` means all users, and `Role:NAME` all users with that
    /// role
    user: String,
    /// Operation, such as `read` or `describe-configs`
    #[arg(value_parser = parse_operation)]
    operation: Operation,
    #[command(flatten)]
    resource: ResourceArgs,
    /// Client IP address or network, such as `10.0.0.0/8`
    #[arg(long, default_value = "*")]
    host: String,
}

/// The resource of an ACL.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct ResourceArgs {
    /// Topic; `orders-*` means all names with this prefix, and `*` all topics
    #[arg(long)]
    topic: Option<String>,
    /// Consumer group
    #[arg(long)]
    group: Option<String>,
    /// Transactional id
    #[arg(long)]
    transactional_id: Option<String>,
    /// Key in the key-value store; `app/*` means all keys with this prefix
    #[arg(long)]
    key: Option<String>,
    /// The cluster
    #[arg(long)]
    cluster: bool,
}

impl AddAclArgs {
    fn rule(&self) -> Result<AclBinding, Failure> {
        let ResourceArgs { topic, group, transactional_id, key, cluster: _ } = &self.resource;
        let named = [
            (ResourceType::Topic, topic),
            (ResourceType::Group, group),
            (ResourceType::TransactionalId, transactional_id),
            (ResourceType::Key, key),
        ];
        let named = named.into_iter().find_map(|(kind, name)| Some((kind, name.as_deref()?)));
        let (resource_type, name) = named.unwrap_or((ResourceType::Cluster, CLUSTER_NAME));
        let (resource_name, pattern_type) = pattern_from(name);
        Ok(AclBinding {
            resource_type,
            resource_name,
            pattern_type,
            principal: principal(&self.user)?,
            host: self.host.clone(),
            operation: self.operation,
            permission: Permission::Allow,
        })
    }
}

/// Parses `orders-*` as a prefix. `*` stands for all names.
fn pattern_from(name: &str) -> (String, PatternType) {
    match name.strip_suffix('*').filter(|prefix| !prefix.is_empty()) {
        Some(prefix) => (prefix.to_owned(), PatternType::Prefixed),
        None => (name.to_owned(), PatternType::Literal),
    }
}

impl RuleArgs {
    /// Adds or removes ACLs.
    pub(crate) async fn run(
        self,
        permission: Permission,
        connection: &ConnectionArgs,
    ) -> Result<(), Failure> {
        let rules = self.rules(permission)?;
        let request = if self.remove {
            AlterAclsRequest { remove: rules.iter().map(exactly).collect(), ..AlterAclsRequest::default() }
        } else {
            AlterAclsRequest { add: rules.clone(), ..AlterAclsRequest::default() }
        };
        let client = connection.client()?;
        let response = client.call(&api::alter_acls(&request)).await?;
        let changed = if self.remove { response.removed.concat() } else { rules.clone() };
        connection.output.emit(&AclTable(changed.clone()))?;
        if self.remove {
            return self.check_removal(&rules, &changed);
        }
        warn_about_unknown_user(&client, &self.user).await;
        if let Some(advice) = self.group_advice(permission) {
            say!("{advice}");
        }
        Ok(())
    }

    /// Fails if no ACL was removed for a named resource, so that a typo does not look like a
    /// revocation.
    fn check_removal(&self, rules: &[AclBinding], removed: &[AclBinding]) -> Result<(), Failure> {
        let is_everywhere = matches!(self.activity, Activity::Admin | Activity::Monitor);
        let is_missing = |rule: &&AclBinding| {
            let is_same =
                |acl: &AclBinding| acl.resource_type == rule.resource_type && pattern(acl) == pattern(rule);
            !removed.iter().any(|acl| is_everywhere || is_same(acl))
        };
        let Some(missing) = rules.iter().find(is_missing) else { return Ok(()) };
        Err(Failure::failed(format!(
            "this ACL does not exist, so it was not removed: {}\n     `dmq acl list` lists all ACLs",
            describe(missing)
        )))
    }

    /// Suggests `--group` if it is missing: Kafka clients consume as group members, whereas
    /// `dmq consume` does so only with `--group`.
    fn group_advice(&self, permission: Permission) -> Option<String> {
        let lacks_group = self.activity == Activity::Consume && self.group.is_none();
        (lacks_group && permission == Permission::Allow).then(|| {
            let user = shell_word(&self.user);
            format!(
                "Most consumers also need a group: `dmq allow {user} consume --group NAME`, or --group '*' \
                 for all groups."
            )
        })
    }

    /// Returns the ACLs for the activity.
    fn rules(&self, permission: Permission) -> Result<Vec<AclBinding>, Failure> {
        let principal = principal(&self.user)?;
        let rule = |resource_type, name: &str, operation| {
            let (resource_name, pattern_type) = pattern_from(name);
            AclBinding {
                resource_type,
                resource_name,
                pattern_type,
                principal: principal.clone(),
                host: self.host.clone(),
                operation,
                permission,
            }
        };
        if matches!(self.activity, Activity::Admin | Activity::Monitor) {
            if !self.topics.is_empty() || self.group.is_some() {
                return Err(Failure::usage(
                    "`admin` and `monitor` apply to the whole cluster; omit the topics and --group, or use \
                     `manage`, `produce` or `consume`",
                ));
            }
            let everywhere = operations_everywhere(self.activity).into_iter();
            return Ok(everywhere.map(|(kind, name, operation)| rule(kind, name, operation)).collect());
        }
        if self.topics.is_empty() && self.group.is_none() {
            return Err(Failure::usage("specify a topic, for example `dmq allow alice produce orders`"));
        }
        let operations: &[Operation] = match self.activity {
            Activity::Produce => &[Operation::Write],
            Activity::Consume => &[Operation::Read],
            Activity::Manage | Activity::Monitor | Activity::Admin => {
                &[Operation::Create, Operation::Alter, Operation::AlterConfigs, Operation::Delete]
            }
        };
        let topics = self.topics.iter().flat_map(|topic| operations.iter().map(move |it| (topic, *it)));
        let topics = topics.map(|(topic, operation)| rule(ResourceType::Topic, topic, operation));
        let group = self.group.iter().map(|group| rule(ResourceType::Group, group, Operation::Read));
        Ok(topics.chain(group).collect())
    }
}

impl AclCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        match self {
            Self::List { user, topic, watch } => {
                let filter = AclFilter {
                    principal: user.as_deref().map(principal).transpose()?,
                    resource_type: topic.is_some().then_some(ResourceType::Topic),
                    pattern_type: if topic.is_some() { PatternFilter::Match } else { PatternFilter::Any },
                    resource_name: topic,
                    ..AclFilter::default()
                };
                let fetch = async || Ok::<_, Failure>(AclTable(client.call(&api::acls(&filter)).await?.acls));
                watch.emit(connection.output, fetch).await
            }
            Self::Add(args) => {
                let rule = args.rule()?;
                let request = AlterAclsRequest { add: vec![rule.clone()], ..AlterAclsRequest::default() };
                client.call(&api::alter_acls(&request)).await?;
                connection.output.emit(&AclTable(vec![rule]))?;
                warn_about_unknown_user(&client, &args.user).await;
                Ok(())
            }
            Self::WouldRefuse => would_refuse::run(connection).await,
            Self::Why { user, operation, topic, host } => {
                let AclPrincipal::User(name) = principal(&user)? else {
                    return Err(Failure::usage("name one user, not a role"));
                };
                let mut acls = Acls::default();
                for acl in client.call(&api::acls(&AclFilter::default())).await?.acls {
                    acls.insert(&acl);
                }
                let users = client.call(&api::users()).await?;
                let known = users.into_iter().find(|known| known.name == name);
                let roles = known.map(|known| known.roles).unwrap_or_default();
                let identity = Identity { name: &name, roles: &roles, host };
                let policy = Policy::default();
                let decision =
                    access::explain(&policy, &acls, identity, operation, ResourceType::Topic, &topic);
                connection.output.emit(&Explanation {
                    allowed: decision.is_allowed,
                    reason: match decision.reason {
                        Reason::Acl(acl) => describe(&acl.to_binding()),
                        Reason::SuperUser => "the user has all permissions".to_owned(),
                        Reason::NoMatchingAcl | Reason::NoAclForResource => {
                            let command =
                                access::grant_command(name.as_str(), operation, ResourceType::Topic, &topic);
                            format!(
                                "no ACL allows it; add one with `{command}`, unless the user is in \
                                 security.superUsers"
                            )
                        }
                    },
                })
            }
        }
    }
}

/// Returns the permissions for `admin`, or for `monitor`, on the cluster and all its resources.
fn operations_everywhere(activity: Activity) -> Vec<(ResourceType, &'static str, Operation)> {
    let resources = [
        (ResourceType::Cluster, CLUSTER_NAME),
        (ResourceType::Topic, "*"),
        (ResourceType::Group, "*"),
        (ResourceType::TransactionalId, "*"),
    ];
    let mut permissions = Vec::new();
    for (kind, name) in resources {
        if activity == Activity::Admin {
            permissions.push((kind, name, Operation::All));
            continue;
        }
        permissions.push((kind, name, Operation::Describe));
        if kind != ResourceType::TransactionalId {
            permissions.push((kind, name, Operation::DescribeConfigs));
        }
    }
    if activity == Activity::Admin {
        // `*` does not allow reading them, but backups and `dmq audit` need to.
        permissions.extend(INTERNAL_TOPICS.map(|name| (ResourceType::Topic, name, Operation::Read)));
    }
    permissions
}

/// Warns about a name that is probably misspelled. Users with a certificate or an OIDC token can be
/// valid without appearing in the user list.
async fn warn_about_unknown_user(client: &MetadataClient, user: &str) {
    let Ok(AclPrincipal::User(name)) = principal(user) else { return };
    // The warning is optional, so a failed lookup does not fail the command.
    let Ok(users) = client.call(&api::users()).await else { return };
    if name != PrincipalName::anonymous() && users.iter().all(|known| known.name != name) {
        say!(
            "User {user} has no password yet. Unless the user logs in with a certificate or an OIDC token, \
             create one with `dmq user add {}`.",
            shell_word(user)
        );
    }
}

fn principal(user: &str) -> Result<AclPrincipal, Failure> {
    let has_type = user.starts_with("Role:") || user.starts_with(access::binding::DENIED_ON);
    let name = if has_type { user.to_owned() } else { format!("User:{user}") };
    name.parse().map_err(|error| Failure::usage(format!("invalid user name `{user}`: {error}")))
}

/// Parses `describe-configs` as [`Operation::DescribeConfigs`].
fn parse_operation(text: &str) -> Result<Operation, String> {
    let plain = text.replace(['-', '_'], "").to_ascii_lowercase();
    let plain = match plain.as_str() {
        "produce" => "write",
        "consume" => "read",
        plain => plain,
    };
    let found =
        Operation::VALUES.iter().find(|operation| operation.to_string().to_ascii_lowercase() == plain);
    found.copied().ok_or_else(|| {
        let names: Vec<String> = Operation::VALUES.iter().map(ToString::to_string).collect();
        format!("expected one of {}", names.join(", "))
    })
}

/// Returns the filter that matches only this ACL.
pub(crate) fn exactly(acl: &AclBinding) -> AclFilter {
    AclFilter {
        resource_type: Some(acl.resource_type),
        resource_name: Some(acl.resource_name.clone()),
        pattern_type: match acl.pattern_type {
            PatternType::Literal => PatternFilter::Literal,
            PatternType::Prefixed => PatternFilter::Prefixed,
        },
        principal: Some(acl.principal.clone()),
        host: Some(acl.host.clone()),
        operation: Some(acl.operation),
        permission: Some(acl.permission),
    }
}

/// Describes an ACL in one line.
pub(crate) fn describe(acl: &AclBinding) -> String {
    let AclBinding { resource_type, principal, host, operation, permission, .. } = acl;
    format!("{permission} {principal} {operation} on {resource_type} `{}` from {host}", pattern(acl))
}

/// Returns the resource name in the syntax of `dmq allow`.
fn pattern(acl: &AclBinding) -> String {
    let suffix = if acl.pattern_type == PatternType::Prefixed { "*" } else { "" };
    format!("{}{suffix}", acl.resource_name)
}

#[derive(Serialize)]
#[serde(transparent)]
struct AclTable(Vec<AclBinding>);

impl Render for AclTable {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["PRINCIPAL", "PERMISSION", "OPERATION", "RESOURCE", "NAME", "HOST"]);
        for acl in &self.0 {
            table.row([
                acl.principal.to_string(),
                acl.permission.to_string(),
                acl.operation.to_string(),
                acl.resource_type.to_string(),
                pattern(acl),
                acl.host.clone(),
            ]);
        }
        table.write(out)?;
        writeln!(out, "{}", count(self.0.len(), "ACL"))
    }
}

#[derive(Serialize)]
struct Explanation {
    allowed: bool,
    reason: String,
}

impl Render for Explanation {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{}: {}", if self.allowed { "yes" } else { "no" }, self.reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(activity: Activity, topics: &[&str], group: Option<&str>) -> RuleArgs {
        RuleArgs {
            user: "alice".to_owned(),
            activity,
            topics: topics.iter().map(|topic| (*topic).to_owned()).collect(),
            group: group.map(str::to_owned),
            host: "*".to_owned(),
            remove: false,
        }
    }

    fn rules(activity: Activity, topics: &[&str], group: Option<&str>) -> Vec<String> {
        let rules = args(activity, topics, group).rules(Permission::Allow);
        rules.unwrap().iter().map(describe).collect()
    }

    #[test]
    fn activities_become_kafka_acls() {
        assert_eq!(
            rules(Activity::Consume, &["orders", "logs-*"], Some("ci")),
            [
                "Allow User:alice Read on Topic `orders` from *",
                "Allow User:alice Read on Topic `logs-*` from *",
                "Allow User:alice Read on Group `ci` from *",
            ]
        );
        assert_eq!(rules(Activity::Produce, &["*"], None), ["Allow User:alice Write on Topic `*` from *"]);
        assert_eq!(rules(Activity::Admin, &[], None).len(), 4 + INTERNAL_TOPICS.len());
        assert_eq!(rules(Activity::Monitor, &[], None).len(), 7);
    }

    #[test]
    fn topics_are_not_ignored() {
        for activity in [Activity::Admin, Activity::Monitor] {
            for (topics, group) in [(&["orders"][..], None), (&[][..], Some("ci"))] {
                let error = args(activity, topics, group).rules(Permission::Allow).unwrap_err();
                assert!(error.message.contains("the whole cluster"), "{error}");
            }
        }
    }

    #[test]
    fn consumers_without_a_group_get_advice() {
        let advice =
            |activity, group, permission| args(activity, &["orders"], group).group_advice(permission);
        let command = "`dmq allow alice consume --group NAME`";
        assert!(advice(Activity::Consume, None, Permission::Allow).unwrap().contains(command));
        for (activity, group, permission) in [
            (Activity::Consume, Some("ci"), Permission::Allow),
            (Activity::Consume, None, Permission::Deny),
            (Activity::Produce, None, Permission::Allow),
        ] {
            assert_eq!(advice(activity, group, permission), None);
        }
    }

    #[test]
    fn a_rule_can_be_for_a_role_and_any_resource() {
        let command = |resource| AddAclArgs {
            user: "Role:ops".to_owned(),
            operation: Operation::Alter,
            resource,
            host: "10.0.0.0/8".to_owned(),
        };
        let none =
            || ResourceArgs { topic: None, group: None, transactional_id: None, key: None, cluster: false };
        let rule = command(ResourceArgs { cluster: true, ..none() }).rule().unwrap();
        assert_eq!(describe(&rule), "Allow Role:ops Alter on Cluster `kafka-cluster` from 10.0.0.0/8");
        assert_eq!(rule.validate(), Ok(()));
        let rule = command(ResourceArgs { group: Some("ci-*".to_owned()), ..none() }).rule().unwrap();
        assert_eq!(describe(&rule), "Allow Role:ops Alter on Group `ci-*` from 10.0.0.0/8");
    }

    #[test]
    fn operations_have_several_spellings() {
        for text in ["describe-configs", "DESCRIBE_CONFIGS", "DescribeConfigs"] {
            assert_eq!(parse_operation(text), Ok(Operation::DescribeConfigs));
        }
        assert_eq!(parse_operation("produce"), Ok(Operation::Write));
        assert!(parse_operation("fly").unwrap_err().starts_with("expected one of All, Read"));
    }

    #[test]
    fn a_removal_fails_for_a_resource_without_an_acl() {
        let command = args(Activity::Consume, &["orders", "legder"], None);
        let rules = command.rules(Permission::Deny).unwrap();
        assert!(command.check_removal(&rules, &rules).is_ok());
        let error = command.check_removal(&rules, &rules[..1]).unwrap_err();
        assert!(error.message.contains("Topic `legder`"), "{error}");
        let command = args(Activity::Admin, &[], None);
        let rules = command.rules(Permission::Allow).unwrap();
        assert!(command.check_removal(&rules, &rules[..1]).is_ok());
        assert!(command.check_removal(&rules, &[]).is_err());
    }
}
