//! `dmq metadata diff`: the differences between the metadata at two moments.

use std::io::{self, Write};

use clap::Args;
use http_api::{history::MetadataDiff, query::DiffQuery};
use metadata_client::api;
use serde::Serialize;

use super::moment::Moment;
use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, count, or_dash},
};

/// The two points in time to compare.
#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// The earlier time or version: 15m (ago), yesterday 14:30, 2026-12-01T10:00 (local time; add Z
    /// for UTC), or a metadata version [default: 1h]
    #[arg(value_name = "FROM")]
    from: Option<Moment>,
    /// The later time or version [default: now]
    #[arg(value_name = "TO")]
    to: Option<Moment>,
}

impl DiffArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        // Reconstructing past states can take seconds.
        let call = api::metadata_diff(&self.query()).timeout(connection.retry_time());
        connection.output.emit(&Diff(connection.client()?.call(&call).await?))
    }

    fn query(&self) -> DiffQuery {
        let mut query = DiffQuery::default();
        match self.from {
            Some(Moment::Version(version)) => query.from = Some(version),
            Some(Moment::Time(time)) => query.from_time = Some(time),
            None => {}
        }
        match self.to {
            Some(Moment::Version(version)) => query.to = Some(version),
            Some(Moment::Time(time)) => query.to_time = Some(time),
            None => {}
        }
        query
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct Diff(MetadataDiff);

impl Render for Diff {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self(MetadataDiff { from, to, changes, omitted }) = self;
        writeln!(out, "from version {from} to version {to}: {}", count(changes.len(), "changed value"))?;
        if changes.is_empty() {
            return Ok(());
        }
        writeln!(out)?;
        let mut table = Table::new(["SUBJECT", "VALUE", "BEFORE", "AFTER", "TIME (UTC)", "AUTHOR"]);
        for change in changes {
            table.row([
                change.subject.clone(),
                or_dash(Some(&change.path).filter(|path| !path.is_empty())),
                crate::commands::summary(&change.before),
                crate::commands::summary(&change.after),
                or_dash(change.time.map(crate::commands::utc)),
                or_dash(change.author.as_ref()),
            ]);
        }
        table.write(out)?;
        if *omitted > 0 {
            writeln!(out, "and {}", count(*omitted, "further value"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use common::MetadataVersion;
    use http_api::history::ChangedValue;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_moment_is_a_version_or_a_time() {
        let args = DiffArgs { from: Some(Moment::Version(MetadataVersion(7))), to: Some(Moment::Time(9)) };
        let expected = DiffQuery { from: Some(MetadataVersion(7)), to_time: Some(9), ..DiffQuery::default() };
        assert_eq!(args.query(), expected);
    }

    #[test]
    fn each_value_is_a_row() {
        let change = |path: &str, before: Value, after: Value| ChangedValue {
            subject: "topic:orders".to_owned(),
            path: path.to_owned(),
            before,
            after,
            author: Some("User:alice at 10.0.0.7".to_owned()),
            time: None,
        };
        let changes = vec![change("configs.retention.ms", json!("1"), json!("2"))];
        let from = MetadataVersion(7);
        let to = MetadataVersion(9);
        let mut out = Vec::new();
        Diff(MetadataDiff { from, to, changes, omitted: 3 }).render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.starts_with("from version 7 to version 9: 1 changed value\n"), "{text}");
        assert!(text.contains("topic:orders  configs.retention.ms  1 "), "{text}");
        assert!(text.ends_with("and 3 further values\n"), "{text}");
    }
}
