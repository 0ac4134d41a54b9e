//! `dmq schema usage`.

use std::io::{self, Write};

use operations::schemas::{
    registry::Registry,
    usage::{UsageRow, UsedSchema, find_usage},
};
use serde::Serialize;

use crate::{
    commands::utc_or_number,
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, comma_separated, notify, or_dash, show_status},
};

pub(super) async fn run(
    topic: &str,
    registry: &Registry,
    connection: &ConnectionArgs,
) -> Result<(), Failure> {
    connection.output.emit(&UsageList(find_usage(topic, registry, connection, notify, show_status).await?))
}

#[derive(Debug, Serialize)]
struct UsageList(Vec<UsageRow>);

impl Render for UsageList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let columns =
            ["PART", "SUBJECT", "VERSION", "ID", "RECORDS", "FIRST", "LAST", "LATEST WRITERS", "UNREAD BY"];
        let mut table = Table::new(columns);
        for UsageRow { part, schema, usage } in &self.0 {
            let other = |name: &str| (name.to_owned(), "-".to_owned(), comma_separated(&usage.ids));
            let (subject, version, id) = match schema {
                UsedSchema::Version { subject, version, id } => {
                    (subject.to_string(), version.to_string(), id.to_string())
                }
                UsedSchema::Unknown => other("(unknown id)"),
                UsedSchema::None => other("(no schema)"),
                UsedSchema::Null => other("(null)"),
            };
            table.row([
                part.name().to_owned(),
                subject,
                version,
                id,
                usage.records.to_string(),
                or_dash(usage.first_timestamp.map(utc_or_number)),
                or_dash(usage.last_timestamp.map(utc_or_number)),
                comma_separated(
                    usage.latest_writers.iter().map(|it| format!("{}@{}", it.client_id, it.host)),
                ),
                usage.unread_by.as_ref().map_or_else(|| "?".to_owned(), comma_separated),
            ]);
        }
        table.write(out)
    }
}
