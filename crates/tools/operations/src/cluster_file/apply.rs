//! Reads the state of a cluster, and makes the changes of a [`Plan`].

use std::collections::BTreeMap;

use access::{AclBinding, AclFilter, RoleName, limits::ACL_FILTERS_PER_REQUEST_MAX};
use cli_support::exit::Failure;
use common::PrincipalName;
use http_api::{
    AlterTopicRequest, ClusterImage, CreateTopicRequest, acls::AlterAclsRequest,
    broker_configs::AlterBrokerConfigsRequest, group_configs::AlterGroupConfigsRequest,
    query::DeleteTopicQuery,
};
use metadata_client::{CallError, MetadataClient, api};

use super::{
    change::{Action, Change, ListDifference, Subject},
    plan::Plan,
};
use crate::{Notify, topics::warnings::warn_about_settings};

/// Reads the latest state, without the owners of dead letters, which are stored with the settings
/// of groups.
pub async fn read_image(client: &MetadataClient) -> Result<ClusterImage, CallError> {
    let mut image = client.call(&api::latest_cluster()).await?;
    for configs in image.group_configs.values_mut() {
        configs.remove(settings::group_config::DEAD_LETTER_OWNER);
    }
    Ok(image)
}

/// Makes the changes that were planned for `image` one by one, and stops at the first error.
pub async fn apply_plan(
    plan: &Plan,
    image: &ClusterImage,
    client: &MetadataClient,
    notify: Notify,
) -> Result<(), Failure> {
    for (finished, change) in plan.changes.iter().enumerate() {
        make(change, image, client, notify).await.map_err(|error| {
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
        notify(&format!("{done} {}", change.subject));
    }
    Ok(())
}

/// Makes a change that was planned for `image`. It never affects a later topic with the same name.
pub(super) async fn make(
    change: &Change,
    image: &ClusterImage,
    client: &MetadataClient,
    notify: Notify,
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
            client.call(&api::create_topic(&request)).await.map(|topic| warn_about_settings(&topic, notify))
        }
        (Subject::Topic(name), Action::Alter) => {
            let request =
                AlterTopicRequest { topic_id: id_of(name), num_partitions, configs, assignments: None };
            client
                .call(&api::alter_topic(name.as_str(), &request))
                .await
                .map(|topic| warn_about_settings(&topic, notify))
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
