//! Arguments and execution of `dmq cluster export` and `dmq cluster apply`.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use access::{AclBinding, AclFilter, RoleName, limits::ACL_FILTERS_PER_REQUEST_MAX};
use clap::Args;
use common::PrincipalName;
use http_api::{
    AlterTopicRequest, ClusterImage, CreateTopicRequest, acls::AlterAclsRequest,
    broker_configs::AlterBrokerConfigsRequest, group_configs::AlterGroupConfigsRequest,
    query::DeleteTopicQuery,
};
use metadata_client::{CallError, MetadataClient, api};

use super::{
    document::ClusterDocument,
    plan::{Action, Change, ListDifference, Plan, Subject, new_users},
};
use crate::{
    commands::{
        shared::execution::{DryRunArgs, print_execution},
        topic::warn_about_settings,
    },
    connection::ConnectionArgs,
    exit::Failure,
    output::say,
};

/// Prints the topics, settings, users and ACLs of the cluster.
pub(crate) async fn export(connection: &ConnectionArgs) -> Result<(), Failure> {
    let image = without_owners(connection.client()?.call(&api::latest_cluster()).await?);
    connection.output.emit(&ClusterDocument::of(&image))
}

/// The desired state, and how to apply it.
#[derive(Debug, Args)]
#[command(mut_arg("execute", |flag| flag.hide(false).help("Execute the plan; needed only with --prune")))]
pub(crate) struct ApplyArgs {
    /// File in the format of `dmq cluster export`; `-` reads standard input
    #[arg(required_unless_present = "file_option")]
    file: Option<PathBuf>,
    /// File to apply, given as an option instead of an argument, as in `kubectl apply -f`
    #[arg(long = "file", short = 'f', value_name = "FILE", hide = true, conflicts_with = "file")]
    file_option: Option<PathBuf>,
    #[command(flatten)]
    execution: DryRunArgs,
    /// Also delete topics, users and ACLs that are not in the file, and reset unlisted settings;
    /// without `--execute`, only show the plan
    #[arg(long)]
    prune: bool,
}

impl ApplyArgs {
    /// Shows the changes and then makes them one by one.
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let file = self.file.or(self.file_option).unwrap_or_else(|| PathBuf::from("-"));
        let invalid = |error: String| Failure::usage(format!("cannot apply {}: {error}", file.display()));
        let text = read(&file).map_err(|error| invalid(error.to_string()))?;
        let document = ClusterDocument::parse(&text).map_err(invalid)?;
        let client = connection.client()?;
        let image = without_owners(client.call(&api::latest_cluster()).await?);
        let plan = Plan::new(&document, &image, self.prune);
        connection.output.emit(&plan)?;
        if !plan.conflicts.is_empty() {
            return Err(Failure::failed("the file conflicts with the cluster; nothing was changed"));
        }
        if !self.prune && plan != Plan::new(&document, &image, true) {
            say!(
                "The cluster has topics, settings, users or ACLs that the file does not list. --prune \
                 removes them."
            );
        }
        if self.execution.is_dry_run() || (self.prune && self.execution.require_execute().is_dry_run()) {
            say!("Dry run. Nothing was changed.");
            if self.prune && !plan.changes.is_empty() {
                print_execution();
            }
            return Ok(());
        }
        for (finished, change) in plan.changes.iter().enumerate() {
            make(change, &image, &client).await.map_err(|error| {
                let Failure { exit, message, .. } = Failure::from(error);
                let progress =
                    format!("{finished} of {} changes were applied before the error", plan.changes.len());
                Failure::new(
                    exit,
                    format!("cannot apply the change to {}: {message}\n     {progress}", change.subject),
                )
            })?;
            let done = match change.action {
                Action::Create => "created",
                Action::Alter => "altered",
                Action::Delete => "deleted",
            };
            say!("{done} {}", change.subject);
        }
        for name in new_users(&document, &image) {
            let user = name.user();
            say!("User {user} has no password. `dmq user add {user}` creates one.");
        }
        Ok(())
    }
}

fn read(file: &Path) -> io::Result<String> {
    if file != Path::new("-") {
        return fs::read_to_string(file);
    }
    let mut text = String::new();
    io::stdin().lock().read_to_string(&mut text)?;
    Ok(text)
}

/// Makes a change that was planned for `image`. It never affects a later topic with the same name.
pub(super) async fn make(
    change: &Change,
    image: &ClusterImage,
    client: &MetadataClient,
) -> Result<(), CallError> {
    let id_of = |name: &common::TopicName| {
        image.topics.iter().find(|it| it.topic_name == *name).map(|it| it.topic_id)
    };
    let settings = change.settings.iter();
    let configs: BTreeMap<String, Option<String>> =
        settings.map(|(name, difference)| (name.clone(), difference.to.clone())).collect();
    let number = |value: usize| i64::try_from(value).unwrap_or(i64::MAX);
    let num_partitions = change.partitions.as_ref().and_then(|partitions| partitions.to).map(number);
    match (&change.subject, change.action) {
        (Subject::Cluster, _) => {
            let request = AlterBrokerConfigsRequest { configs };
            client.call(&api::alter_broker_configs(None, &request)).await.map(drop)
        }
        (Subject::Group(id), _) => {
            let request = AlterGroupConfigsRequest { configs };
            client.call(&api::alter_group_configs(id, &request)).await.map(drop)
        }
        (Subject::Topic(name), Action::Create) => {
            let request = CreateTopicRequest {
                topic_name: name.to_string(),
                num_partitions,
                replication_factor: change.replication_factor.map(number),
                configs: configs.into_iter().filter_map(|(name, value)| Some((name, value?))).collect(),
                assignments: None,
            };
            client.call(&api::create_topic(&request)).await.map(|topic| warn_about_settings(&topic))
        }
        (Subject::Topic(name), Action::Alter) => {
            let request =
                AlterTopicRequest { topic_id: id_of(name), num_partitions, configs, assignments: None };
            client
                .call(&api::alter_topic(name.as_str(), &request))
                .await
                .map(|topic| warn_about_settings(&topic))
        }
        (Subject::Topic(name), Action::Delete) => {
            let query = DeleteTopicQuery { topic_id: id_of(name), ..DeleteTopicQuery::default() };
            client.call(&api::delete_topic(name.as_str()).query(&query)).await
        }
        (Subject::User(name), Action::Delete) => client.call(&api::delete_user(name.user())).await.map(drop),
        (Subject::User(name), Action::Create | Action::Alter) => {
            alter_roles(name, &change.roles, client).await
        }
        (Subject::Acls, _) => alter_acls(&change.acls, client).await,
    }
}

async fn alter_roles(
    user: &PrincipalName,
    roles: &ListDifference<RoleName>,
    client: &MetadataClient,
) -> Result<(), CallError> {
    for role in &roles.added {
        client.call(&api::add_role(user.user(), role.name())).await?;
    }
    for role in &roles.removed {
        client.call(&api::remove_role(user.user(), role.name())).await?;
    }
    Ok(())
}

/// Adds all new ACLs in the first request, so that clients never see only some of them.
async fn alter_acls(acls: &ListDifference<AclBinding>, client: &MetadataClient) -> Result<(), CallError> {
    let filters: Vec<AclFilter> = acls.removed.iter().map(AclFilter::exactly).collect();
    let mut filters = filters.chunks(ACL_FILTERS_PER_REQUEST_MAX);
    let remove = filters.next().unwrap_or_default().to_vec();
    let request = AlterAclsRequest { add: acls.added.clone(), remove, match_all: false };
    client.call(&api::alter_acls(&request)).await?;
    for remove in filters {
        let request = AlterAclsRequest { add: Vec::new(), remove: remove.to_vec(), match_all: false };
        client.call(&api::alter_acls(&request)).await?;
    }
    Ok(())
}

/// Removes the owners of dead letters, which are stored with the settings of groups.
fn without_owners(mut image: http_api::ClusterImage) -> http_api::ClusterImage {
    for configs in image.group_configs.values_mut() {
        configs.remove(settings::group_config::DEAD_LETTER_OWNER);
    }
    image
}
