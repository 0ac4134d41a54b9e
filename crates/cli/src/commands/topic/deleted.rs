//! `dmq topic delete`, `dmq topic deleted` and `dmq topic restore`.

use std::io::{self, Write};

use backup::Controllers;
use clap::Args;
use common::TopicId;
use explain::text;
use feature_state::jobs::check_restored_name;
use http_api::{
    ErrorCode,
    query::{Consistency, ReadQuery},
    topics::{DeletedTopic, RestoreTopicRequest},
};
use metadata_client::{CallError, MetadataClient, api};
use operations::{similar_names::suggest_among, topics::trim::is_unused};
use runtime::clock;
use serde::Serialize;

use crate::{
    commands::{shared::execution::Retarget, utc},
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, say},
};

/// The topic to delete.
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Name of the topic; with --purge, also the id of an already deleted topic
    #[arg(value_parser = refuse_pattern)]
    name: String,
    /// Delete the records immediately, so that the topic cannot be restored
    #[arg(long)]
    purge: bool,
    /// Succeed without a change if the topic does not exist
    #[arg(long, aliases = ["ignore-not-found", "ignore-missing"])]
    if_exists: bool,
}

/// The topic to restore.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Name or id of the deleted topic; if several have this name, the most recently deleted one is
    /// restored
    name: String,
    /// New name of the topic, if its old name is in use
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,
    /// Restore the topic even if it has lost disks or replicas, or its default retention or
    /// compaction has become stricter
    #[arg(long)]
    force: bool,
}

impl DeleteArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs, retarget: Retarget) -> Result<(), Failure> {
        let client = &connection.client()?;
        let name = &self.name;
        // An outdated node could describe an earlier topic with this name.
        let latest = ReadQuery { consistency: Consistency::Linearizable };
        if !self.purge {
            if let Err(error) = client.call(&api::delete_topic(name)).await {
                return self.accept_missing(error);
            }
            let deleted = client.call(&api::deleted_topics().query(&latest)).await.unwrap_or_default();
            let undo = deleted.iter().rfind(|it| has_name_or_id(it, name)).map(|it| {
                let left_ms = it.restorable_until_ms.saturating_sub(clock::unix_ms());
                // Without rounding up, a day would appear as 23 h.
                let left = text::duration(left_ms.saturating_add(left_ms / 1_000));
                format!("; undo within {left}: `{}`", retarget(&format!("dmq topic restore {name}")))
            });
            say!("deleted topic `{name}`{}", undo.unwrap_or_default());
            return Ok(());
        }
        let deleted = match client.call(&api::topic(name).query(&latest)).await {
            Ok(topic) => {
                let earlier = client.call(&api::deleted_topics().query(&latest)).await?;
                // An empty topic that a client has recreated only blocks the undo.
                if earlier.iter().any(|it| has_name_or_id(it, name)) && !is_unused(connection, &topic).await?
                {
                    return Err(ambiguous(name));
                }
                client.call(&api::delete_topic_by_id(name, topic.topic_id, true)).await
            }
            Err(error) => Err(error),
        };
        match deleted {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => {
                return if purge_deleted(client, name).await? { Ok(()) } else { self.accept_missing(error) };
            }
            deleted => deleted?,
        }
        say!("deleted topic `{name}` and its records");
        Ok(())
    }

    fn accept_missing(&self, error: CallError) -> Result<(), Failure> {
        if !self.if_exists || error.code() != Some(ErrorCode::UnknownTopic) {
            return Err(error.into());
        }
        say!("topic `{}` does not exist", self.name);
        Ok(())
    }
}

/// Refuses a pattern. With `--if-exists`, it would succeed without deleting anything.
fn refuse_pattern(name: &str) -> Result<String, &'static str> {
    if name.contains('*') {
        return Err("expected the name of one topic, not a pattern");
    }
    Ok(name.to_owned())
}

/// Purges the records of the deleted topic whose id is `name`. Returns whether there was one.
///
/// A name is refused: a repeated command would otherwise purge an earlier topic with that name.
async fn purge_deleted(client: &MetadataClient, name: &str) -> Result<bool, Failure> {
    let mut deleted = client.call(&api::deleted_topics()).await?;
    deleted.retain(|deleted| has_name_or_id(deleted, name));
    if deleted.is_empty() {
        return Ok(false);
    }
    let id = name.parse::<TopicId>().ok();
    let Some(DeletedTopic { topic, .. }) = deleted.iter().find(|it| Some(it.topic.topic_id) == id) else {
        return Err(Failure::failed(format!(
            "topic `{name}` is already deleted, and can still be restored; purge it by the id that \
             `dmq topic deleted` shows"
        )));
    };
    client.call(&api::purge_topic(topic.topic_id)).await?;
    say!("deleted the records of topic `{}` ({})", topic.topic_name, topic.topic_id);
    Ok(true)
}

fn ambiguous(name: &str) -> Failure {
    Failure::failed(format!(
        "a live and a deleted topic have the name `{name}`; purge one by the id that \
         `dmq topic deleted` shows, and delete the live one without --purge first"
    ))
}

fn has_name_or_id(deleted: &DeletedTopic, name: &str) -> bool {
    let topic = &deleted.topic;
    topic.topic_name.as_str() == name || name.parse::<TopicId>().is_ok_and(|id| id == topic.topic_id)
}

impl RestoreArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        let deleted = client.call(&api::deleted_topics()).await?;
        let Some(found) = deleted.iter().rfind(|deleted| has_name_or_id(deleted, &self.name)) else {
            let name = &self.name;
            let failure = Failure::failed(format!(
                "no deleted topic `{name}` can be restored; `dmq topic deleted` lists those that can"
            ));
            return Err(suggest_among(failure, name, deleted.iter().map(|it| it.topic.topic_name.as_str())));
        };
        if let Some(name) = &self.new_name {
            let controllers = Controllers { metadata: client.clone(), http: connection.http() };
            check_restored_name(&controllers, &found.topic.topic_name, name)
                .await
                .map_err(Failure::failed)?;
        }
        let request = RestoreTopicRequest { topic_name: self.new_name, force: self.force };
        let topic = match client.call(&api::restore_topic(found.topic.topic_id, &request)).await {
            Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                return Err(Failure::failed(format!("{error}; choose another name with --as")));
            }
            restored => restored?,
        };
        say!("restored topic `{}`", topic.topic_name);
        connection.output.emit(&topic)
    }
}

pub(crate) async fn list(connection: &ConnectionArgs) -> Result<(), Failure> {
    let topics = connection.client()?.call(&api::deleted_topics()).await?;
    connection.output.emit(&DeletedTopicList(topics))
}

#[derive(Serialize)]
#[serde(transparent)]
struct DeletedTopicList(Vec<DeletedTopic>);

impl Render for DeletedTopicList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["TOPIC", "PARTITIONS", "RESTORABLE UNTIL (UTC)", "ID"]);
        for DeletedTopic { topic, restorable_until_ms, .. } in &self.0 {
            table.row([
                topic.topic_name.to_string(),
                topic.partitions.len().to_string(),
                utc(*restorable_until_ms),
                topic.topic_id.to_string(),
            ]);
        }
        table.write(out)
    }
}
