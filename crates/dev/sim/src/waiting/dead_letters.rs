//! A share group that accepts no record. Each one must become one dead letter with its content.

use std::convert::Infallible;

use common::PartitionId;
use http::Method;
use http_api::routes;
use metadata_client::Call;
use serde_json::{Value, json};

use super::{
    arrivals::{SentRecord, find_missing},
    delete_and_undo, read, write,
};
use crate::{
    effects::Effect,
    records::create_topic,
    sleep_ms,
    topic_client::{Attempt, TopicClient},
};

const TOPIC: &str = "mails";
const GROUP: &str = "mailer";
const LETTERS: &str = "dlq.mailer";

/// The longest pause between two polls.
const POLL_PAUSE_MS: u64 = 600;

/// Writes and rejects records until the repair, and then accounts for each of them.
pub(crate) async fn run(client: &TopicClient) -> Result<(), String> {
    create_topic(&client.metadata, TOPIC).await;
    let write_and_check = async {
        let (sent, undone) =
            tokio::join!(write(client, TOPIC, |_| Some(0)), delete_and_undo(client, &[TOPIC]));
        undone?;
        if !sent.iter().any(|sent| sent.is_acknowledged) {
            // Only the first dead letter creates their topic.
            return Ok(());
        }
        client.retry("find all dead letters", async || check(client, &sent).await).await
    };
    tokio::select! {
        checked = write_and_check => checked.map_err(|violation| format!("dead letters: {violation}")),
        never = work(client) => match never {},
    }
}

async fn work(client: &TopicClient) -> Infallible {
    loop {
        sleep_ms(fastrand::u64(1..=POLL_PAUSE_MS)).await;
        if let Err(error) = poll_and_reject(client).await {
            tracing::info!("cannot reject records: {error}");
        }
    }
}

async fn poll_and_reject(client: &TopicClient) -> Attempt<()> {
    let post = |path: String, body: Value| Call::<Value>::leader(Method::POST, path).json(&body);
    let poll = json!({"topics": [TOPIC], "maxRecords": 100, "maxWaitMs": 1_000, "leaseMs": 2_000});
    let polled = client.call_broker(&post(routes::POLL_GROUP.path_with(&[&GROUP]), poll)).await?;
    // Some leases expire instead.
    if let Some(lease) = polled.get("lease").filter(|lease| lease.is_string() && fastrand::u8(0..8) > 0) {
        let rejection = json!({"lease": lease, "reject": true, "error": "no address"});
        client.call_broker(&post(routes::ACK_GROUP.path_with(&[&GROUP]), rejection)).await?;
    }
    Ok(())
}

/// Returns the verdict. The attempt fails while dead letters are missing.
async fn check(client: &TopicClient, sent: &[SentRecord]) -> Attempt<Result<(), String>> {
    let mut letters = read(client, LETTERS).await?;
    for (partition, letter) in &mut letters {
        let origin = letter.headers.get("__dlq.errors.partition").ok_or("one names no partition")?;
        *partition = PartitionId(origin.parse()?);
        letter.headers.retain(|name, _| !name.starts_with("__dlq."));
    }
    match find_missing(sent, &letters) {
        Ok(missing) if !missing.is_empty() => Err(format!("{missing:?} are missing").into()),
        verdict => {
            Effect::DeadLetters.count(letters.len());
            Ok(verdict.map(drop))
        }
    }
}
