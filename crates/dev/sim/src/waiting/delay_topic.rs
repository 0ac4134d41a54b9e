//! A delay topic. Each record arrives once in its target, or becomes a dead job if it is invalid.

use http_api::queues::PutQueueRequest;
use metadata_client::api;

use super::{
    arrivals::{SentRecord, find_missing},
    delete_and_undo, read, write,
};
use crate::{
    effects::Effect,
    records::create_topic,
    topic_client::{Attempt, TextRecord, TopicClient},
};

const TOPIC: &str = "orders.later";
const TARGET: &str = "orders";
const DELAY_MS_MAX: i64 = 3_000;

/// Writes records until the repair, and then accounts for each of them.
pub(crate) async fn run(client: &TopicClient) -> Result<(), String> {
    create_topic(&client.metadata, TOPIC).await;
    create_topic(&client.metadata, TARGET).await;
    let create_queue = async || {
        let deliver_to = Some(client.describe(TARGET).await?.topic_name);
        let request = PutQueueRequest { deliver_to, ..PutQueueRequest::default() };
        client.call_broker(&api::queues::put(TOPIC, &request)).await
    };
    client.retry("create a delay topic", create_queue).await;
    let has_wrong_clocks = client.plan.has_wrong_clocks();
    let prepare = |record: &mut _| add_delay(record).map(|due_ms| if has_wrong_clocks { 0 } else { due_ms });
    let (sent, undone) =
        tokio::join!(write(client, TOPIC, prepare), delete_and_undo(client, &[TOPIC, TARGET]));
    undone?;
    let checked = client.retry("find all delayed records", async || check(client, &sent).await).await;
    checked.map_err(|violation| format!("delay topic: {violation}"))
}

/// Adds a random header. Returns the time at which the record is due, unless the header is invalid.
fn add_delay(record: &mut TextRecord) -> Option<i64> {
    let delay_ms = fastrand::i64(0..=DELAY_MS_MAX);
    let due_ms = record.timestamp_ms + delay_ms;
    let (name, value, due_ms) = match fastrand::u8(0..10) {
        0 => return Some(record.timestamp_ms),
        1 => ("dmq-delay-ms", "1h".to_owned(), None),
        2..6 => ("dmq-delay-ms", delay_ms.to_string(), Some(due_ms)),
        _ => ("dmq-deliver-at", due_ms.to_string(), Some(due_ms)),
    };
    record.headers.insert(name.to_owned(), value);
    due_ms
}

/// Returns the verdict. The attempt fails while records may still arrive.
async fn check(client: &TopicClient, sent: &[SentRecord]) -> Attempt<Result<(), String>> {
    let queue = client.call_broker(&api::queues::describe(TOPIC)).await?;
    // A retry that a wrong clock has scheduled can be hours late.
    let is_waiting = queue.scheduled > 0 && !client.plan.has_wrong_clocks();
    let invalid = sent.iter().filter(|sent| sent.due_ms.is_none() && sent.is_acknowledged).count();
    if is_waiting || queue.ready + queue.taken > 0 || queue.dead < invalid {
        return Err(format!("only {invalid} dead jobs should be in {queue:?}").into());
    }
    let arrived = read(client, TARGET).await?;
    match find_missing(sent, &arrived) {
        Ok(missing) if missing.len() > queue.scheduled => Err(format!("{missing:?} are missing").into()),
        verdict => {
            Effect::DelayedRecords.count(arrived.len());
            Effect::InvalidDelays.count(invalid);
            Ok(verdict.map(drop))
        }
    }
}
