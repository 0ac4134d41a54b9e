//! `dmq broker disks`: which disk fills, with what, and how soon.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    io::{self, Write},
    time::Duration,
};

use common::BrokerId;
use explain::{
    disk,
    text::{duration, size},
};
use futures_util::future::join_all;
use http_api::{BrokerInfo, storage::DiskStatus};
use itertools::Itertools as _;
use metadata_client::{CallError, HttpClient, MetadataClient, api};
use runtime::clock::MonotonicClock;
use serde::Serialize;

use crate::{
    exit::Failure,
    output::{Render, Table, highlighted, or_dash},
};

/// The pause between the two requests that measure the growth of topics.
const GROWTH_PAUSE: Duration = Duration::from_secs(2);

/// The number of largest topics of each directory in the table, and of fastest-growing ones.
const TOPICS_MAX: usize = 3;

/// A disk that takes longer to fill shows no time.
const FULL_IN_MS_MAX: u64 = 30 * 86_400_000;

#[derive(Serialize)]
#[serde(transparent)]
pub(super) struct DiskReport(Vec<BrokerDisks>);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BrokerDisks {
    broker_id: BrokerId,
    /// Why the disks are unknown.
    error: Option<String>,
    pub(super) disks: Vec<DiskStatus>,
    /// Bytes per second, by directory and topic.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    topic_growth: BTreeMap<String, BTreeMap<String, i64>>,
}

impl DiskReport {
    /// Requests the disks of the brokers with these ids, or of all brokers.
    pub(super) async fn fetch(client: &MetadataClient, ids: &[BrokerId]) -> Result<Self, Failure> {
        let mut brokers = if ids.is_empty() { client.call(&api::brokers()).await? } else { Vec::new() };
        for id in ids {
            brokers.push(client.call(&api::broker(*id)).await?);
        }
        client.http().routes().add_brokers(&brokers);
        Ok(Self(join_all(brokers.iter().map(|broker| BrokerDisks::measure(client.http(), broker))).await))
    }

    fn write(&self, topics_max: usize, out: &mut dyn Write) -> io::Result<()> {
        write_disks(&self.0, out)?;
        let mut table = Table::new(["BROKER", "DIRECTORY", "TOPIC", "SIZE", "GROWTH"]);
        for broker in &self.0 {
            for disk in &broker.disks {
                let growth = |topic: &str| broker.topic_growth.get(&disk.path)?.get(topic).copied();
                let largest = disk.topics.iter().filter(|(_, bytes)| **bytes > 0);
                let largest = largest.sorted_by_key(|(_, bytes)| Reverse(**bytes));
                let fastest = disk.topics.iter().filter(|(topic, _)| growth(topic) > Some(0));
                let fastest = fastest.sorted_by_key(|(topic, _)| Reverse(growth(topic)));
                for (topic, bytes) in largest.take(topics_max).chain(fastest.take(topics_max)).unique() {
                    let id = broker.broker_id.to_string();
                    table.row([id, disk.path.clone(), topic.clone(), size(*bytes), rate(growth(topic))]);
                }
            }
        }
        writeln!(out)?;
        table.write(out)
    }
}

impl Render for DiskReport {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write(TOPICS_MAX, out)
    }

    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write(usize::MAX, out)
    }
}

impl BrokerDisks {
    pub(super) async fn fetch(http: &HttpClient, broker: &BrokerInfo) -> Self {
        let response = api::disks().send(http, &broker.url()).await;
        Self {
            broker_id: broker.broker_id,
            error: response.as_ref().err().map(CallError::to_string),
            disks: response.unwrap_or_default(),
            topic_growth: BTreeMap::new(),
        }
    }

    /// Like [`fetch`](Self::fetch), with the growth of each topic.
    async fn measure(http: &HttpClient, broker: &BrokerInfo) -> Self {
        let before = Self::fetch(http, broker).await;
        if before.error.is_some() {
            return before;
        }
        let clock = MonotonicClock::start();
        tokio::time::sleep(GROWTH_PAUSE).await;
        let mut after = Self::fetch(http, broker).await;
        let seconds = clock.now_ms() as f64 / 1_000.0;
        for (old, new) in before.disks.iter().zip(&after.disks) {
            let growth = new.topics.iter().map(|(topic, bytes)| {
                let added = *bytes as f64 - old.topics.get(topic).copied().unwrap_or(0) as f64;
                (topic.clone(), (added / seconds) as i64)
            });
            after.topic_growth.insert(new.path.clone(), growth.collect());
        }
        after
    }

    /// Returns the bytes on the disk that are replicas of this broker, and the other used bytes.
    fn usage(&self, disk: &DiskStatus) -> Option<(u64, u64)> {
        let sharing = self.disks.iter().filter(|it| it.device == disk.device);
        let own = sharing.map(DiskStatus::data_bytes).fold(0, u64::saturating_add);
        Some((own, disk.total_bytes?.saturating_sub(disk.free_bytes?).saturating_sub(own)))
    }
}

/// Writes one row for each data directory, and then the findings.
pub(super) fn write_disks(brokers: &[BrokerDisks], out: &mut dyn Write) -> io::Result<()> {
    let mut table =
        Table::new(["BROKER", "DIRECTORY", "DATA", "OTHER", "FREE", "TOTAL", "GROWTH", "FULL IN"]);
    let mut problems = Vec::new();
    let mut foreign = Vec::new();
    for broker in brokers {
        let id = broker.broker_id;
        if let Some(error) = &broker.error {
            table.row([&id.to_string(), "NO RESPONSE", "-", "-", "-", "-", "-", "-"].map(str::to_owned));
            problems.push(format!("the disks of broker {id} are unknown: {error}"));
        }
        for disk in &broker.disks {
            let usage = broker.usage(disk);
            table.row([
                id.to_string(),
                disk.path.clone(),
                or_dash(disk.error.is_none().then(|| size(disk.data_bytes()))),
                or_dash(usage.map(|(_, other)| size(other))),
                or_dash(disk.free_bytes.map(size)),
                or_dash(disk.total_bytes.map(size)),
                rate(disk.growth),
                or_dash(full_in(disk)),
            ]);
            let failure = disk.error.as_ref().map(|error| format!("{} is not available: {error}", disk.path));
            let forecast = disk.forecast.map(|it| disk::forecast_check(&disk.path, it).detail);
            problems.extend(
                failure
                    .or_else(|| disk.shortage.clone())
                    .or(forecast)
                    .map(|text| format!("broker {id}: {text}")),
            );
            foreign.extend(
                usage
                    .filter(|(own, other)| other > own && Some(*other) > disk.free_bytes)
                    .map(|_| format!("broker {id}")),
            );
        }
    }
    table.write(out)?;
    for problem in problems {
        writeln!(out, "{}", highlighted(problem))?;
    }
    if !foreign.is_empty() {
        let brokers = foreign.iter().dedup().join(", ");
        writeln!(
            out,
            "{brokers}: most of the used space is OTHER, such as other programs or deleted topics"
        )?;
    }
    Ok(())
}

/// Without a forecast of the broker, the growth may be a burst, or end with the next retention run.
fn full_in(disk: &DiskStatus) -> Option<String> {
    if let Some(forecast) = disk.forecast {
        return Some(duration(forecast.full_in_ms));
    }
    if disk.shortage.is_some() {
        return None;
    }
    let ms = disk.free_bytes?.saturating_mul(1_000).checked_div(u64::try_from(disk.growth?).ok()?)?;
    (ms < FULL_IN_MS_MAX).then(|| format!("{} if this continues", duration(ms)))
}

fn rate(bytes_per_second: Option<i64>) -> String {
    or_dash(
        bytes_per_second.map(|it| format!("{}{}/s", if it < 0 { "-" } else { "" }, size(it.unsigned_abs()))),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const GB: u64 = 1_000_000_000;

    #[test]
    fn the_report_names_silent_brokers_other_files_and_growing_topics() {
        let topics = [("a", 9 * GB), ("b", 8 * GB), ("c", 7 * GB), ("idle", 2), ("new", 1)];
        let disk = |path: &str, device| DiskStatus {
            path: path.to_owned(),
            device: Some(device),
            total_bytes: Some(100 * GB),
            free_bytes: Some(36 * GB),
            growth: Some(1_000_000),
            topics: topics.map(|(name, bytes)| (name.to_owned(), bytes)).into(),
            ..DiskStatus::default()
        };
        let broker = |id, disks, error: Option<&str>| BrokerDisks {
            broker_id: BrokerId(id),
            error: error.map(str::to_owned),
            disks,
            topic_growth: [("/a".to_owned(), [("new".to_owned(), 5_000)].into())].into(),
        };
        let report = DiskReport(vec![
            broker(101, vec![disk("/a", 1), disk("/b", 1)], None),
            broker(102, vec![disk("/a", 1), disk("/b", 2)], None),
            broker(103, Vec::new(), Some("timed out")),
        ]);
        let mut out = Vec::new();
        report.render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        let lines: Vec<String> = text.lines().map(|line| line.split_whitespace().join(" ")).collect();
        for expected in [
            "101 /a 24 GB 15 GB 36 GB 100 GB 1.0 MB/s 10 h if this continues",
            "103 NO RESPONSE - - - - - -",
            "the disks of broker 103 are unknown: timed out",
            "broker 102: most of the used space is OTHER",
            "101 /a new 1 B 5.0 kB/s",
        ] {
            assert!(lines.iter().any(|line| line.starts_with(expected)), "{expected}\n{text}");
        }
        assert!(!text.contains("idle"), "{text}");
    }
}
