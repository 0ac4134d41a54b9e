//! `dmq allow`, `dmq deny` and `dmq acl`: the permissions of users. They are ordinary Kafka ACLs,
//! so `kafka-acls.sh` can show and change them too.

use std::{
    collections::BTreeSet,
    io::{self, Write},
    net::{IpAddr, Ipv4Addr},
};

use access::{
    AclBinding, AclFilter, AclPrincipal, Operation, PatternFilter, Permission, ResourceType,
    binding::CLUSTER_NAME,
    grant::{self, Grant, InvalidGrant, Scope, parse_principal},
};
use clap::{Args, Subcommand, ValueEnum};
use common::PrincipalName;
use explain::text::{describe_acl, shell_word};
use http_api::acls::{AccessAnswer, AccessQuestion, AlterAclsRequest};
use metadata_client::{MetadataClient, api};
use serde::Serialize;

use super::would_refuse;
use crate::{
    Dmq,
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
    /// Perform any operation on the cluster, all topics, groups, keys and subjects
    Admin,
}

impl From<Activity> for grant::Activity {
    fn from(activity: Activity) -> Self {
        match activity {
            Activity::Produce => Self::Produce,
            Activity::Consume => Self::Consume,
            Activity::Manage => Self::Manage,
            Activity::Monitor => Self::Monitor,
            Activity::Admin => Self::Admin,
        }
    }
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
    Add(SingleAclArgs),
    /// Remove a single ACL. `dmq allow --remove` removes the combinations
    #[command(visible_alias = "rm")]
    Remove(SingleAclArgs),
    /// Show which requests would be refused if `security.authorization` were `enforce`
    ///
    /// Covers the last 24 hours and prints the command that would allow each request.
    /// `security.authorization` must be `report`.
    WouldRefuse,
    /// Show whether a user may perform an operation, and which ACL determines this
    Why {
        /// Name of the user, without `User:`
        user: String,
        /// Operation, such as `read` or `describe-configs`
        #[arg(value_parser = parse_operation)]
        operation: Operation,
        /// Name of the topic; the same as --topic
        #[arg(value_name = "TOPIC", group = "ResourceArgs")]
        name: Option<String>,
        #[command(flatten)]
        resource: ResourceArgs,
        /// Client IP address
        #[arg(long, default_value = "127.0.0.1")]
        host: IpAddr,
    },
}

/// The arguments of `dmq acl add` and `dmq acl remove`.
#[derive(Debug, Args)]
pub(crate) struct SingleAclArgs {
    /// Name of the user, without `User:`; `*` means all users, and `Role:NAME` all users with that
    /// role
    user: String,
    /// Operation, such as `read` or `describe-configs`
    #[arg(value_parser = parse_operation)]
    operation: Operation,
    #[command(flatten)]
    resource: ResourceArgs,
    /// The ACL denies the operation
    #[arg(long)]
    deny: bool,
    /// Client IP address or network, such as `10.0.0.0/8`
    #[arg(long, default_value = "*")]
    host: String,
}

/// The resource of an ACL.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct ResourceArgs {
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
    #[arg(long, short)]
    key: Option<String>,
    /// Subject in the schema registry; `orders*` means all subjects with this prefix
    #[arg(long)]
    subject: Option<String>,
    /// The cluster
    #[arg(long)]
    cluster: bool,
}

impl ResourceArgs {
    fn resource(&self) -> (ResourceType, String) {
        let Self { topic, group, transactional_id, key, subject, cluster: _ } = self;
        let named = [
            (ResourceType::Topic, topic),
            (ResourceType::Group, group),
            (ResourceType::TransactionalId, transactional_id),
            (ResourceType::Key, key),
            (ResourceType::Subject, subject),
        ];
        let named = named.into_iter().find_map(|(kind, name)| Some((kind, name.clone()?)));
        named.unwrap_or_else(|| (ResourceType::Cluster, CLUSTER_NAME.to_owned()))
    }
}

impl SingleAclArgs {
    fn rules(&self) -> Result<Vec<AclBinding>, InvalidGrant> {
        let (resource_type, name) = self.resource.resource();
        let grant = Grant {
            user: self.user.clone(),
            permission: if self.deny { Permission::Deny } else { Permission::Allow },
            scope: Scope::Operation { operation: self.operation, resource_type, name },
            host: self.host.clone(),
        };
        grant.acls()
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
        let client = connection.client()?;
        let changed = alter(&client, &rules, self.remove).await?;
        connection.output.emit(&AclTable(changed.clone()))?;
        if self.remove {
            return self.check_removal(&rules, &changed);
        }
        warn_about_ineffective_rules(&client, &rules).await;
        if let Some(advice) = self.group_advice(permission) {
            say!("{advice}");
        }
        Ok(())
    }

    /// Fails if no ACL was removed for a named resource, so that a typo does not look like a
    /// revocation.
    fn check_removal(&self, rules: &[AclBinding], removed: &[AclBinding]) -> Result<(), Failure> {
        let is_everywhere = grant::Activity::from(self.activity).is_everywhere();
        let is_missing = |rule: &&AclBinding| {
            let is_same =
                |acl: &AclBinding| acl.resource_type == rule.resource_type && acl.pattern() == rule.pattern();
            !removed.iter().any(|acl| is_everywhere || is_same(acl))
        };
        rules.iter().find(is_missing).map_or(Ok(()), |missing| Err(not_removed(missing)))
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
        let topics = self.topics.clone();
        let group = self.group.clone();
        let scope = Scope::Activity { activity: self.activity.into(), topics, group };
        Ok(Grant { user: self.user.clone(), permission, scope, host: self.host.clone() }.acls()?)
    }
}

/// Adds or removes ACLs. Returns those that were added or removed.
async fn alter(
    client: &MetadataClient,
    rules: &[AclBinding],
    is_removal: bool,
) -> Result<Vec<AclBinding>, Failure> {
    let response = client.call(&api::alter_acls(&AlterAclsRequest::of(rules, is_removal))).await?;
    Ok(if is_removal { response.removed.concat() } else { rules.to_vec() })
}

fn not_removed(acl: &AclBinding) -> Failure {
    Failure::failed(format!(
        "this ACL does not exist, so it was not removed: {}\n     `dmq acl list` lists all ACLs",
        describe_acl(acl)
    ))
}

impl AclCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        match self {
            Self::List { user, topic, watch } => {
                let filter = AclFilter {
                    principal: user.as_deref().map(parse_principal).transpose()?,
                    resource_type: topic.is_some().then_some(ResourceType::Topic),
                    pattern_type: if topic.is_some() { PatternFilter::Match } else { PatternFilter::Any },
                    resource_name: topic,
                    ..AclFilter::default()
                };
                let fetch = async || Ok::<_, Failure>(AclTable(client.call(&api::acls(&filter)).await?.acls));
                watch.emit(connection.output, fetch).await
            }
            Self::Add(args) => {
                let rules = args.rules()?;
                connection.output.emit(&AclTable(alter(&client, &rules, false).await?))?;
                warn_about_ineffective_rules(&client, &rules).await;
                Ok(())
            }
            Self::Remove(args) => {
                let rules = args.rules()?;
                let removed = alter(&client, &rules, true).await?;
                match rules.first() {
                    Some(rule) if removed.is_empty() => Err(not_removed(rule)),
                    _ => connection.output.emit(&AclTable(removed)),
                }
            }
            Self::WouldRefuse => would_refuse::run(connection).await,
            Self::Why { user, operation, name, resource, host } => {
                let AclPrincipal::User(user) = parse_principal(&user)? else {
                    return Err(Failure::usage("name one user, not a role"));
                };
                let (resource_type, name) =
                    name.map_or_else(|| resource.resource(), |topic| (ResourceType::Topic, topic));
                let acls = client.call(&api::acls(&AclFilter::default())).await?;
                let users = client.call(&api::users()).await?;
                let question = AccessQuestion { user, operation, resource_type, name, host };
                connection.output.emit(&acls.answer(&users, &question))
            }
        }
    }
}

/// Warns about new rules of one user if the name is probably misspelled, or a DENY overrides them.
async fn warn_about_ineffective_rules(client: &MetadataClient, rules: &[AclBinding]) {
    let Some(AclPrincipal::User(user)) = rules.first().map(|rule| &rule.principal) else { return };
    // The warnings are optional, so a failed lookup does not fail the command.
    let Ok(users) = client.call(&api::users()).await else { return };
    if *user != PrincipalName::anonymous() && users.iter().all(|known| known.name != *user) {
        say!(
            "User {} has no password yet. Unless the user logs in with a certificate or an OIDC token, \
             create one with `dmq user add {}`.",
            user.user(),
            shell_word(user.user())
        );
    }
    let denials = AclFilter { permission: Some(Permission::Deny), ..AclFilter::default() };
    let Ok(mut acls) = client.call(&api::acls(&denials)).await else { return };
    acls.acls.extend_from_slice(rules);
    let warnings = rules.iter().filter(|rule| rule.permission == Permission::Allow).filter_map(|rule| {
        let address = rule.host.split('/').next().and_then(|address| address.parse().ok());
        let question = AccessQuestion {
            user: user.clone(),
            operation: rule.operation,
            resource_type: rule.resource_type,
            name: rule.pattern(),
            host: address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED)),
        };
        let answer = acls.answer(&users, &question);
        Some(format!("warning: {}\n     {}", answer.reason, explain_deny_rule(&answer)?))
    });
    BTreeSet::from_iter(warnings).iter().for_each(|warning| say!("{warning}"));
}

/// Returns how to remove the DENY that decides, if there is one.
fn explain_deny_rule(answer: &AccessAnswer) -> Option<String> {
    let acl = answer.acl.as_ref().filter(|acl| acl.permission == Permission::Deny)?;
    let removal = Grant::of(acl).map(|grant| format!("; remove it with `{}`", grant.command(true)));
    Some(format!("denied by a DENY rule, which overrides each ALLOW{}", removal.unwrap_or_default()))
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
                acl.pattern(),
                acl.host.clone(),
            ]);
        }
        table.write(out)?;
        writeln!(out, "{}", count(self.0.len(), "ACL"))
    }
}

impl Render<Dmq> for AccessAnswer {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{}: {}", if self.allowed { "yes" } else { "no" }, self.reason)?;
        explain_deny_rule(self).map_or(Ok(()), |advice| writeln!(out, "{advice}"))
    }
}

#[cfg(test)]
mod tests {
    use common::topic_name::INTERNAL_TOPICS;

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
        rules.unwrap().iter().map(describe_acl).collect()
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
        assert_eq!(rules(Activity::Admin, &[], None).len(), 6 + INTERNAL_TOPICS.len());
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
        let command = |resource| SingleAclArgs {
            user: "Role:ops".to_owned(),
            operation: Operation::Alter,
            resource,
            deny: false,
            host: "10.0.0.0/8".to_owned(),
        };
        let none = || ResourceArgs {
            topic: None,
            group: None,
            transactional_id: None,
            key: None,
            subject: None,
            cluster: false,
        };
        let rule = command(ResourceArgs { cluster: true, ..none() }).rules().unwrap().remove(0);
        assert_eq!(describe_acl(&rule), "Allow Role:ops Alter on Cluster `kafka-cluster` from 10.0.0.0/8");
        assert_eq!(rule.validate(), Ok(()));
        let rule =
            command(ResourceArgs { group: Some("ci-*".to_owned()), ..none() }).rules().unwrap().remove(0);
        assert_eq!(describe_acl(&rule), "Allow Role:ops Alter on Group `ci-*` from 10.0.0.0/8");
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
