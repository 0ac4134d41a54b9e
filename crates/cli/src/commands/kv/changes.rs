//! `dmq kv watch`: prints changes to keys.

use std::{collections::BTreeSet, io, time::Duration};

use common::Revision;
use http_api::{
    kv::{ChangesQuery, KeyChangeInfo, KeyList, KeysQuery},
    query::Consistency,
};
use metadata_client::api;
use runtime::clock;
use serde::Serialize;

use super::listing::list_all;
use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Format, Render, ignore_closed_pipe},
};

/// Extra time allowed for the response to a long poll.
const RESPONSE_TIME: Duration = Duration::from_secs(2);

/// A line of the output. The events are those of `GET /api/v1/kv/stream`.
#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "camelCase")]
enum WatchLine {
    /// Changes are missing, and all keys follow.
    Reset { revision: Revision },
    /// All keys have been printed.
    Complete { revision: Revision },
    #[serde(untagged)]
    Change(KeyChangeInfo),
}

impl Render for WatchLine {
    fn render(&self, out: &mut dyn io::Write) -> io::Result<()> {
        match self {
            Self::Reset { revision } => {
                writeln!(out, "{revision}  (reset: changes are missing; all keys follow)")
            }
            Self::Complete { revision } => writeln!(out, "{revision}  (complete: no other keys exist)"),
            Self::Change(change) => change.render(out),
        }
    }
}

/// The keys that exist according to the output so far.
#[derive(Debug, Default)]
struct PrintedKeys(BTreeSet<String>);

impl PrintedKeys {
    fn change(&mut self, change: KeyChangeInfo) -> WatchLine {
        if change.deleted {
            self.0.remove(&change.key);
        } else {
            self.0.insert(change.key.clone());
        }
        WatchLine::Change(change)
    }

    /// Returns the lines that replace missing changes: all keys, and the deletions of printed keys.
    fn reset(&mut self, all: KeyList) -> Vec<WatchLine> {
        let revision = all.revision;
        let before = std::mem::take(&mut self.0);
        let mut lines = vec![WatchLine::Reset { revision }];
        lines.extend(all.keys.into_iter().map(|info| self.change(as_change(info))));
        let deletion =
            |key: &String| KeyChangeInfo { key: key.clone(), value: None, deleted: true, revision };
        lines.extend(before.difference(&self.0).map(deletion).map(WatchLine::Change));
        lines.push(WatchLine::Complete { revision });
        lines
    }
}

/// Prints changes until Ctrl-C, or until the reader of standard output exits.
pub(super) async fn watch(
    connection: &ConnectionArgs,
    prefix: String,
    since: Option<Revision>,
) -> Result<(), Failure> {
    let client = connection.client()?;
    let since = match since {
        Some(since) => since,
        None => client.call(&api::kv::status()).await?.revision,
    };
    // The client gives up after its retry time, so requests must not wait longer.
    let wait = connection.retry_time() / 2;
    let mut query = ChangesQuery { prefix, since, max_wait_ms: clock::as_ms(wait) };
    let mut keys = PrintedKeys::default();
    loop {
        let recent = client.call(&api::kv::changes(&query).timeout(wait + RESPONSE_TIME)).await?;
        query.since = recent.revision;
        let lines: Vec<WatchLine> = if recent.reset {
            // A node that is behind would list values that are older than those already printed.
            let prefix = query.prefix.clone();
            let consistency = Consistency::Linearizable;
            let all = list_all(&client, KeysQuery { prefix, consistency, ..KeysQuery::default() }).await?;
            query.since = all.revision;
            keys.reset(all)
        } else {
            recent.changes.into_iter().map(|change| keys.change(change)).collect()
        };
        for line in &lines {
            match print(connection.output, line) {
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
                printed => ignore_closed_pipe(printed)?,
            }
        }
    }
}

fn as_change(info: http_api::kv::KeyInfo) -> KeyChangeInfo {
    KeyChangeInfo { key: info.key, value: Some(info.value), deleted: false, revision: info.revision }
}

/// Prints a change. In JSON format, each change takes one line.
fn print<Owner, T: Serialize + Render<Owner>>(format: Format, change: &T) -> io::Result<()> {
    let mut out = io::stdout().lock();
    if format.is_structured() { format.write_item(change, &mut out) } else { format.write(change, &mut out) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reset_and_missed_deletions_are_printed() {
        let mut keys = PrintedKeys::default();
        for change in [
            r#"{"key":"kept","value":1,"revision":1}"#,
            r#"{"key":"missed","value":1,"revision":2}"#,
            r#"{"key":"reported","value":1,"revision":3}"#,
            r#"{"key":"reported","deleted":true,"revision":4}"#,
        ] {
            let line = keys.change(serde_json::from_str(change).unwrap());
            assert_eq!(serde_json::to_string(&line).unwrap(), change);
        }
        let all = r#"{"keys":[{"key":"kept","value":2,"revision":7,"createdRevision":1}],"revision":9}"#;
        let lines = keys.reset(serde_json::from_str(all).unwrap());
        let lines: Vec<String> = lines.iter().map(|line| serde_json::to_string(line).unwrap()).collect();
        let expected = [
            r#"{"event":"reset","revision":9}"#,
            r#"{"key":"kept","value":2,"revision":7}"#,
            r#"{"key":"missed","deleted":true,"revision":9}"#,
            r#"{"event":"complete","revision":9}"#,
        ];
        assert_eq!(lines, expected);
    }
}
