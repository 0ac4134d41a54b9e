//! Arguments and execution of `dmq group`.

use clap::{Args, Subcommand};
use http_api::groups::{GroupListEntry, GroupsQuery, ResetGroupRequest, ResetTo, ResetTopic};
use metadata_client::api;
use operations::{brokers::Brokers, groups::wait::wait_for_group};

use super::{
    copy::CopyArgs,
    dead::DeadCommand,
    delete_offsets::DeleteOffsetsArgs,
    render::{GroupList, GroupView, ResetView},
    topic_argument::parse_topic,
};
use crate::{
    commands::shared::{
        configs::{ConfigArgs, ConfigOwner},
        execution::{ExecutionArgs, print_execution},
        similar_names::{NameKind, warn_if_misspelled},
        time::{TIME_FORMS, local, parse_time_ms},
    },
    connection::ConnectionArgs,
    exit::Failure,
    output::{notify, say},
    watch::WatchArgs,
};

/// Commands for consumer groups, share groups and streams groups.
#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// List groups and their lag, highest lag first
    #[command(visible_alias = "ls")]
    List {
        /// List only groups whose id starts with this text
        #[arg(long, default_value = "", hide_default_value = true)]
        prefix: String,
        /// List only groups that read this topic; checks at most 100 topics of each group
        #[arg(long, short)]
        topic: Option<String>,
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Show the members, offsets and lag of a group
    Describe {
        /// ID of the group
        group: String,
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Show or change the settings of a group; members receive changes with their next heartbeat
    Config {
        /// ID of the group
        group: String,
        #[command(flatten)]
        change: ConfigArgs,
    },
    /// Reset the offsets of a group that has no members; without `--execute`, only show the plan
    Reset(ResetArgs),
    /// Give a group the offsets of another one; without `--execute`, only show the plan
    #[command(alias = "clone")]
    Copy(CopyArgs),
    /// Wait until a group has processed all records of its topics, at most for --timeout
    Wait {
        /// ID of the group
        group: String,
    },
    /// List dead letters, the records that a share group does not deliver again, or send them back
    #[command(subcommand)]
    Dead(DeadCommand),
    /// Delete a group's offsets in a topic that it no longer reads; without `--execute`, only show
    /// the plan
    #[command(aliases = ["offset-delete", "delete-offset"])]
    DeleteOffsets(DeleteOffsetsArgs),
    /// Delete a group that has no members, including its offsets
    #[command(visible_alias = "rm")]
    Delete {
        /// ID of the group
        group: String,
    },
}

/// The new offsets of a group.
#[derive(Debug, Args)]
pub(crate) struct ResetArgs {
    /// ID of the group
    group: String,
    /// New position: earliest, latest, offset=N, shift=-100, time=UNIX_MILLISECONDS, or a time:
    /// 15m (ago), yesterday, or 2026-12-01T10:00 (local time; add Z for UTC)
    #[arg(long, value_name = "WHERE", value_parser = parse_target, allow_hyphen_values = true)]
    to: ResetTo,
    /// Reset only this topic or these partitions, `orders` or `orders:0,2`; can be repeated
    #[arg(long = "topic", value_name = "TOPIC[:PARTITIONS]", value_parser = parse_topic)]
    topics: Vec<ResetTopic>,
    #[command(flatten)]
    execution: ExecutionArgs,
}

impl GroupCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::Config { group, change } => {
                change.run(ConfigOwner::Group(group.clone()), connection).await?;
                warn_if_misspelled(NameKind::Group, &group, connection).await;
                Ok(())
            }
            Self::List { prefix, topic, watch } => {
                let mut brokers = None;
                let fetch = async || {
                    let groups = list_groups(&mut brokers, connection, topic.as_deref()).await?;
                    Ok::<_, Failure>(GroupList::new(groups, &prefix))
                };
                watch.emit(connection.output, fetch).await
            }
            Self::Describe { group, watch } => {
                let mut brokers = None;
                let fetch = async || describe_group(&mut brokers, connection, &group).await;
                watch.emit(connection.output, fetch).await
            }
            Self::Reset(args) => args.run(connection).await,
            Self::Copy(args) => args.run(connection).await,
            Self::DeleteOffsets(args) => Box::pin(args.run(connection)).await,
            Self::Wait { group } => wait_for_group(&group, connection, notify).await,
            Self::Dead(command) => command.run(connection).await,
            Self::Delete { group } => {
                let call = api::delete_group(&group).timeout(connection.retry_time());
                Brokers::find(connection).await?.call(&call).await?;
                say!("deleted group `{group}`");
                Ok(())
            }
        }
    }
}

impl ResetArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { group, to, topics, execution } = self;
        let topics = (!topics.is_empty()).then_some(topics);
        let request = ResetGroupRequest { to, topics, dry_run: execution.is_dry_run() };
        let call = api::reset_group(&group, &request).timeout(connection.retry_time());
        let reset = Brokers::find(connection).await?.call(&call).await?;
        if let ResetTo::Timestamp(time_ms) = request.to {
            say!("The new position is the first record at or after {}.", local(time_ms));
        }
        if request.dry_run {
            say!("Dry run. Group `{group}` would continue at:");
        }
        connection.output.emit(&ResetView(reset))?;
        if request.dry_run {
            print_execution();
        }
        Ok(())
    }
}

/// Fetches a group with its members, offsets and explanation. `brokers` caches the ONLINE brokers.
pub(in crate::commands) async fn describe_group(
    brokers: &mut Option<Brokers>,
    connection: &ConnectionArgs,
    group: &str,
) -> Result<impl serde::Serialize + crate::output::Render + use<>, Failure> {
    Brokers::find_and_call(brokers, connection, &api::group(group)).await.map(GroupView)
}

async fn list_groups(
    brokers: &mut Option<Brokers>,
    connection: &ConnectionArgs,
    topic: Option<&str>,
) -> Result<Vec<GroupListEntry>, Failure> {
    let online = match brokers.take() {
        Some(online) => online,
        None => Brokers::find(connection).await?,
    };
    let query = GroupsQuery { topics: topic.is_some(), ..GroupsQuery::FIRST_WITH_LAG };
    // The broker queries the leaders of many partitions, so the usual timeout is too short.
    let mut groups = online.query_groups(query, connection.retry_time()).await?;
    groups.retain(|group| topic.is_none_or(|topic| group.topics.iter().any(|it| it.topic == topic)));
    *brokers = Some(online);
    Ok(groups)
}

fn parse_target(text: &str) -> Result<ResetTo, String> {
    let number =
        |text: &str| text.parse::<i64>().map_err(|error| format!("invalid number `{text}`: {error}"));
    match text.split_once('=') {
        None if matches!(text, "earliest" | "beginning" | "start" | "oldest") => Ok(ResetTo::Earliest),
        None if matches!(text, "latest" | "end" | "newest") => Ok(ResetTo::Latest),
        Some(("time", time)) => {
            let time_ms = time.parse().ok().or_else(|| parse_time_ms(time));
            let invalid = || format!("`{time}`: expected Unix milliseconds or a time: {TIME_FORMS}");
            time_ms.map(ResetTo::Timestamp).ok_or_else(invalid)
        }
        Some(("offset", offset)) => number(offset).map(ResetTo::Offset),
        Some(("shift", by)) => number(by).map(ResetTo::Shift),
        _ => parse_time_ms(text)
            .map(ResetTo::Timestamp)
            .ok_or_else(|| format!("expected earliest, latest, offset=N, shift=N or a time: {TIME_FORMS}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_and_topics_are_parsed() {
        assert_eq!(parse_target("earliest"), Ok(ResetTo::Earliest));
        assert_eq!(parse_target("start"), parse_target("earliest"));
        assert_eq!(parse_target("end"), parse_target("latest"));
        assert_eq!(parse_target("shift=-100"), Ok(ResetTo::Shift(-100)));
        assert_eq!(parse_target("time=1700000000000"), Ok(ResetTo::Timestamp(1_700_000_000_000)));
        assert_eq!(parse_target("time=2000-02-29T12:34:56Z"), Ok(ResetTo::Timestamp(951_827_696_000)));
        for time in ["time=15m", "15m", "-1d", "yesterday", "2026-12-01T10:00"] {
            assert!(matches!(parse_target(time), Ok(ResetTo::Timestamp(_))), "{time}");
        }
        for wrong in ["", "soon", "offset", "offset=x", "time=soon", "earliest=1"] {
            assert!(parse_target(wrong).is_err(), "{wrong}");
        }
    }
}
