//! `dmq group dead`: shows the dead letters of a share group and sends them back.

use std::io::{self, Write};

use clap::{Args, Subcommand};
use http_api::{
    dead_letters::{
        DeadLetter, DeadLetters, DeadLettersQuery, RedriveRequest, RedrivenLetter, UnreadableLetters,
    },
    records::{JsonBytes, RequestedFormat},
};
use metadata_client::api;
use operations::brokers::Brokers;
use record_io::describe_schema;
use serde::Serialize;

use crate::{
    commands::{
        shared::{
            execution::{ExecutionArgs, print_execution},
            similar_names::{NameKind, warn_if_misspelled},
            time::utc_or_number,
        },
        summary,
    },
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, count, or_dash, say},
};

/// Commands for dead letters.
#[derive(Debug, Subcommand)]
pub(crate) enum DeadCommand {
    /// List the dead letters of a group with their errors
    #[command(visible_alias = "ls")]
    List {
        /// ID of the group
        group: String,
        /// Maximum number of dead letters to list, up to 1000
        #[arg(long, default_value_t = 100)]
        limit: usize,
    },
    /// Show a dead letter with its record's key, headers and value
    Show {
        /// ID of the group
        group: String,
        /// ID of the dead letter, for example `0:17`
        id: String,
        /// Show the stored bytes of a key or value that has a schema, instead of its JSON
        #[arg(long)]
        raw: bool,
    },
    /// Write the records to their topics again; without `--execute`, only show the plan
    ///
    /// All groups of these topics receive the records.
    Redrive(RedriveArgs),
}

/// The dead letters to send back.
#[derive(Debug, Args)]
pub(crate) struct RedriveArgs {
    /// ID of the group
    group: String,
    /// IDs of the dead letters [default: all]
    #[arg(value_name = "ID")]
    ids: Vec<String>,
    /// Redrive only dead letters whose error contains this text
    #[arg(long, value_name = "TEXT")]
    error: Option<String>,
    #[command(flatten)]
    execution: ExecutionArgs,
}

impl DeadCommand {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let brokers = Brokers::find(connection).await?;
        match self {
            Self::List { group, limit } => {
                let query = DeadLettersQuery { limit: Some(limit), after: None, format: None };
                let letters = brokers.call(&api::dead_letters(&group, &query)).await?;
                connection.output.emit(&LetterList(&letters))?;
                if letters.dead_letters.is_empty() {
                    warn_if_misspelled(NameKind::Group, &group, connection).await;
                }
                if letters.next.is_some() {
                    say!("There may be more. Use --limit to list up to 1000.");
                }
                Ok(())
            }
            Self::Show { group, id, raw } => {
                let format = (!raw).then_some(RequestedFormat::Decoded);
                let query = DeadLettersQuery { limit: Some(1), after: Some(before(&id)?), format };
                let mut page = brokers.call(&api::dead_letters(&group, &query)).await?;
                page.unreadable.retain(|letters| letters.id == id);
                require_readable(&page.unreadable)?;
                let letter = page.dead_letters.first().filter(|letter| letter.id == id);
                let unknown = || Failure::failed(format!("group `{group}` has no dead letter `{id}`"));
                connection.output.emit(&LetterView(letter.ok_or_else(unknown)?))
            }
            Self::Redrive(args) => args.run(&brokers, connection).await,
        }
    }
}

fn describe_unreadable(letters: &UnreadableLetters) -> String {
    let records = count(usize::try_from(letters.count).unwrap_or_default(), "record");
    format!("{records} cannot be read: {}", letters.reason)
}

/// Fails if there are records that the broker cannot read.
fn require_readable(unreadable: &[UnreadableLetters]) -> Result<(), Failure> {
    if unreadable.is_empty() {
        return Ok(());
    }
    let lines: Vec<_> =
        unreadable.iter().map(|it| format!("at `{}`, {}", it.id, describe_unreadable(it))).collect();
    Err(Failure::failed(format!(
        "{}\nthese records stay in the dead letter topic; raise the memory limit of the brokers, or copy \
         the records with a Kafka client",
        lines.join("\n")
    )))
}

/// Returns the cursor that makes a listing start at this dead letter.
fn before(id: &str) -> Result<String, Failure> {
    let position = id.split_once(':').and_then(|(partition, offset)| {
        Some(format!("{partition}:{}", offset.parse::<i64>().ok()?.checked_sub(1)?))
    });
    position
        .ok_or_else(|| Failure::usage(format!("`{id}` is not a valid dead letter id; an example is `0:17`")))
}

impl RedriveArgs {
    async fn run(self, brokers: &Brokers, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { group, ids, error, execution } = self;
        let dry_run = execution.is_dry_run();
        let ids = (!ids.is_empty()).then_some(ids);
        let mut request = RedriveRequest { ids, error_contains: error, after: None, dry_run };
        let mut letters: Vec<RedrivenLetter> = Vec::new();
        let mut unreadable = Vec::new();
        loop {
            let call = api::redrive(&group, &request).timeout(connection.retry_time());
            let page = brokers.call(&call).await?;
            letters.extend(page.dead_letters);
            unreadable.extend(page.unreadable);
            request.after = page.next;
            if request.after.is_none() {
                break;
            }
        }
        let problems = letters.iter().filter(|letter| letter.problem.is_some()).count();
        if letters.is_empty() && unreadable.is_empty() {
            say!("No matching dead letters.");
        } else if dry_run {
            say!("Dry run. {} would be written again:", count(letters.len(), "record"));
        }
        // Only warn, because a repeated command names letters that are already redriven.
        if unreadable.is_empty() {
            for id in skipped_ids(request.ids.as_deref().unwrap_or_default(), &letters) {
                say!("Skipped `{id}`: it does not exist, is already redriven, or does not match.");
            }
        }
        let has_plan = dry_run && !letters.is_empty();
        connection.output.emit(&RedriveView(letters))?;
        if has_plan {
            print_execution();
        }
        require_readable(&unreadable)?;
        if problems == 0 {
            return Ok(());
        }
        Err(Failure::failed(format!("{} remain; repeat the command later", count(problems, "dead letter"))))
    }
}

/// Returns the requested ids that the redrive has not selected.
fn skipped_ids<'a>(requested: &'a [String], letters: &[RedrivenLetter]) -> Vec<&'a String> {
    requested.iter().filter(|id| letters.iter().all(|letter| letter.id != **id)).collect()
}

/// The JSON text of a key or a value.
fn json(data: Option<&JsonBytes>) -> String {
    data.and_then(|data| serde_json::to_string(data).ok()).unwrap_or_else(|| "null".to_owned())
}

/// A table of dead letters.
#[derive(Serialize)]
#[serde(transparent)]
struct LetterList<'a>(&'a DeadLetters);

impl Render for LetterList<'_> {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["ID", "TOPIC", "PARTITION", "OFFSET", "DELIVERIES", "ERROR"]);
        for letter in &self.0.dead_letters {
            table.row([
                letter.id.clone(),
                letter.topic.clone(),
                letter.partition.to_string(),
                letter.offset.to_string(),
                letter.delivery_count.to_string(),
                summary(&letter.error.as_str().into()),
            ]);
        }
        for letters in &self.0.unreadable {
            table.row(
                [letters.id.as_str(), "-", "-", "-", "-", &describe_unreadable(letters)].map(str::to_owned),
            );
        }
        table.write(out)
    }
}

/// A dead letter with its record.
#[derive(Serialize)]
#[serde(transparent)]
struct LetterView<'a>(&'a DeadLetter);

impl Render for LetterView<'_> {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let letter = self.0;
        writeln!(out, "error       {}", summary(&letter.error.as_str().into()))?;
        writeln!(out, "record      {}-{} at offset {}", letter.topic, letter.partition, letter.offset)?;
        writeln!(out, "deliveries  {}", letter.delivery_count)?;
        writeln!(out, "written     {}", utc_or_number(letter.timestamp))?;
        for (part, schema) in [("key", &letter.key_schema), ("value", &letter.value_schema)] {
            let Some(schema) = schema else { continue };
            let error = schema.error.as_ref().map(|error| format!("; not decoded: {error}"));
            writeln!(out, "schema      {part}: {}{}", describe_schema(schema), error.unwrap_or_default())?;
        }
        writeln!(out, "key         {}", json(letter.key.as_ref()))?;
        for header in &letter.headers {
            let name = summary(&header.key.as_str().into());
            writeln!(out, "header      {name}={}", json(header.value.as_ref()))?;
        }
        match letter.large_bytes {
            Some(bytes) => {
                writeln!(out, "value       {bytes} bytes with the key; read it with a Kafka client")
            }
            None => writeln!(out, "value       {}", json(letter.value.as_ref())),
        }
    }
}

/// The result of a redrive or of its dry run.
#[derive(Serialize)]
#[serde(transparent)]
struct RedriveView(Vec<RedrivenLetter>);

impl Render for RedriveView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["ID", "TOPIC", "PARTITION", "NEW OFFSET", "PROBLEM"]);
        for letter in &self.0 {
            table.row([
                letter.id.clone(),
                letter.topic.clone(),
                letter.partition.to_string(),
                or_dash(letter.offset),
                or_dash(letter.problem.as_ref()),
            ]);
        }
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::output::Format;

    #[test]
    fn dead_letters_are_shown_with_their_records() {
        let letter = json!({
            "id": "0:17", "topic": "orders", "partition": 1, "offset": 4, "deliveryCount": 5,
            "error": "no\nspace", "timestamp": -1, "key": null, "value": {"id": 7}, "valueFormat": "json",
        });
        let letter: DeadLetter = serde_json::from_str(&letter.to_string()).unwrap();
        let text = |format: Format| {
            let mut out = Vec::new();
            format.write(&LetterView(&letter), &mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        let table = text(Format::Table);
        assert!(
            table.starts_with("error       \"no\\nspace\"\nrecord      orders-1 at offset 4\n"),
            "{table}"
        );
        assert!(table.ends_with("value       {\"id\":7}\n"), "{table}");
        let yaml = text(Format::Yaml);
        assert!(yaml.contains("value:\n  id: 7\n"), "{yaml}");
    }

    #[test]
    fn unreadable_records_are_listed_and_fail_a_redrive() {
        let page = r#"{"deadLetters": [], "unreadable": [{"id": "0:3", "count": 1, "reason": "too large"}]}"#;
        let page: DeadLetters = serde_json::from_str(page).unwrap();
        let mut out = Vec::new();
        LetterList(&page).render(&mut out).unwrap();
        let table = String::from_utf8(out).unwrap();
        assert!(table.contains("0:3") && table.contains("1 record cannot be read: too large"), "{table}");
        assert!(require_readable(&page.unreadable).is_err());
    }

    #[test]
    fn a_redrive_names_the_ids_that_it_skips() {
        let letter = serde_json::from_str(r#"{"id": "0:3", "topic": "orders", "partition": 0}"#).unwrap();
        let requested = ["0:3", "0:4"].map(str::to_owned);
        assert_eq!(skipped_ids(&requested, &[letter]), [&requested[1]]);
    }

    #[test]
    fn the_list_continues_before_the_requested_dead_letter() {
        assert_eq!(before("0:17").unwrap(), "0:16");
        assert_eq!(before("3:0").unwrap(), "3:-1");
        assert!(before("17").is_err() && before("0:x").is_err());
    }
}
