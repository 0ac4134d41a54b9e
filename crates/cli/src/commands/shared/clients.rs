//! `dmq cluster clients` and `dmq topic producers`: list the connected Kafka clients, the producers
//! of a topic, or the producer of a single record.

use std::{
    io::{self, Write},
    time::Duration,
};

use access::quota::QuotaTarget;
use clap::Args;
use common::{BrokerId, Offset, PartitionId, text::with_commas};
use explain::text::{duration, shell_word, size};
use http_api::{
    connections::{ClientUsage, ConnectedClients, ThrottledClients},
    records::{ClientInfo, RecordTrace, TopicWriters},
};
use metadata_client::api;
use operations::brokers::Brokers;

use super::time::{age, utc};
use crate::{
    Dmq,
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, comma_separated, or_dash, say},
    watch::WatchArgs,
};

/// The number of rows in the table of the heaviest clients. JSON has more.
const HEAVIEST_MAX: usize = 20;

/// The number of rows in the table of refused requests. JSON has more.
const REFUSED_MAX: usize = 20;

/// The clients to show.
#[derive(Debug, Args)]
pub(crate) struct ProducersArgs {
    /// Name of the topic
    name: String,
    /// Show the client that wrote this record
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = parse_record, conflicts_with = "watch")]
    record: Option<(PartitionId, Offset)>,
    #[command(flatten)]
    watch: WatchArgs,
}

impl ProducersArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let mut brokers = None;
        if let Some((partition, offset)) = self.record {
            let call = api::record_trace(&self.name, partition, offset);
            let trace = Brokers::find_and_call(&mut brokers, connection, &call).await?;
            return connection.output.emit(&trace);
        }
        let call = api::writers(&self.name);
        let fetch = async || {
            let found = Brokers::find_and_call(&mut brokers, connection, &call).await?;
            warn_of_missing(&found.missing_brokers);
            Ok::<_, Failure>(found)
        };
        self.watch.emit(connection.output, fetch).await
    }
}

pub(crate) async fn list(watch: WatchArgs, connection: &ConnectionArgs) -> Result<(), Failure> {
    let mut brokers = None;
    let call = api::connections();
    let fetch = async || {
        let found = Brokers::find_and_call(&mut brokers, connection, &call).await?;
        warn_of_missing(&found.missing_brokers);
        Ok::<_, Failure>(found)
    };
    watch.emit(connection.output, fetch).await
}

fn warn_of_missing(brokers: &[BrokerId]) {
    if !brokers.is_empty() {
        say!("brokers without a response: {}", comma_separated(brokers));
    }
}

fn parse_record(text: &str) -> Result<(PartitionId, Offset), String> {
    let parts = text.split_once(':').and_then(|(partition, offset)| {
        Some((PartitionId(partition.parse().ok()?), Offset(offset.parse().ok()?)))
    });
    parts.ok_or_else(|| "expected PARTITION:OFFSET, as in 0:4711".to_owned())
}

fn cells(ClientInfo { client_id, host, user, software }: &ClientInfo) -> [String; 4] {
    [
        or_dash(Some(client_id).filter(|id| !id.is_empty())),
        host.clone(),
        user.to_string(),
        or_dash(software.as_ref()),
    ]
}

impl Render<Dmq> for ConnectedClients {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let columns =
            ["CLIENT", "HOST", "USER", "SOFTWARE", "CONNECTIONS", "WITHOUT TLS", "BROKERS", "LAST REQUEST"];
        let mut table = Table::new(columns);
        for entry in &self.clients {
            let [client, host, user, software] = cells(&entry.client);
            let brokers = comma_separated(&entry.brokers);
            let connections = entry.connections.to_string();
            let plain = entry.plain_connections.to_string();
            let last_request = age(entry.last_request_at);
            table.row([client, host, user, software, connections, plain, brokers, last_request]);
        }
        table.write(out)?;
        write_usage(out, &self.usage)?;
        for ThrottledClients { entity, quota, brokers } in &self.throttled {
            let parts = [("user", &entity.user), ("client", &entity.client_id), ("address", &entity.ip)];
            let name = |(noun, target): (&str, &Option<QuotaTarget>)| {
                Some(format!("{noun} {}", shell_word(&String::from(target.clone()?))))
            };
            let clients: Vec<String> = parts.into_iter().filter_map(name).collect();
            let clients = clients.join(", ");
            let brokers = comma_separated(brokers);
            writeln!(out, "Throttled by {} on broker {brokers}: {clients}", quota.name())?;
        }
        Ok(())
    }
}

/// Writes the heaviest clients, and the errors of all.
fn write_usage(out: &mut dyn Write, usage: &[ClientUsage]) -> io::Result<()> {
    let name = |it: &ClientUsage| or_dash(Some(&it.client_id).filter(|id| !id.is_empty()));
    let rate = |bytes| format!("{}/s", size(bytes));
    let mut table = Table::new([
        "HEAVIEST",
        "USER",
        "IN",
        "OUT",
        "REQUESTS",
        "NEW CONNECTIONS",
        "NEW PRODUCERS",
        "THROTTLED",
    ]);
    for client in usage.iter().take(HEAVIEST_MAX) {
        table.row([
            name(client),
            client.user.to_string(),
            rate(client.bytes_in_per_second),
            rate(client.bytes_out_per_second),
            format!("{}/s", client.requests_per_second),
            format!("{}/min", client.connections_per_minute),
            format!("{}/min", client.producer_ids_per_minute),
            format!("{} %", client.throttled_percent),
        ]);
    }
    if !usage.is_empty() {
        writeln!(out)?;
        table.write(out)?;
    }
    let mut table = Table::new(["REFUSED", "USER", "REQUEST", "RESOURCE", "ERROR", "TIMES", "LAST"]);
    let refusals: Vec<_> =
        usage.iter().flat_map(|it| it.refusals.iter().map(move |refusal| (it, refusal))).collect();
    for (client, refusal) in refusals.iter().take(REFUSED_MAX) {
        table.row([
            name(client),
            client.user.to_string(),
            refusal.request.clone(),
            or_dash(refusal.resource.as_ref().map(|it| &it.name)),
            refusal.error.clone(),
            refusal.count.to_string(),
            format!("{} ago", duration(refusal.ago_ms)),
        ]);
    }
    if !refusals.is_empty() {
        writeln!(out)?;
        table.write(out)?;
    }
    if refusals.len() > REFUSED_MAX {
        let more = with_commas(&(refusals.len() - REFUSED_MAX).to_string());
        writeln!(out, "{more} more; `-o json` lists all")?;
    }
    Ok(())
}

impl Render<Dmq> for TopicWriters {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let columns = ["CLIENT", "HOST", "USER", "SOFTWARE", "RECORDS/S", "LAST RECORD", "PARTITIONS"];
        let mut table = Table::new(columns);
        for writer in &self.writers {
            let [client, host, user, software] = cells(&writer.producer);
            table.row([
                client,
                host,
                user,
                software,
                format!("{:.1}", writer.records_per_second),
                age(writer.last_received_at),
                comma_separated(writer.partitions.iter().map(|it| it.partition)),
            ]);
        }
        table.write(out)
    }
}

impl Render<Dmq> for RecordTrace {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let [client, host, user, software] = cells(&self.producer);
        let columns =
            ["CLIENT", "HOST", "USER", "SOFTWARE", "RECEIVED", "BROKER", "CONFIRMED BY", "COMMITTED AFTER"];
        let mut table = Table::new(columns);
        let duration = |us: u64| format!("{:.1?}", Duration::from_micros(us));
        let confirmed = self.confirmed_by.iter();
        let confirmed = confirmed.map(|it| format!("{} after {}", it.broker_id, duration(it.after_us)));
        table.row([
            client,
            host,
            user,
            software,
            utc(self.received_at),
            self.broker_id.to_string(),
            comma_separated(confirmed),
            or_dash(self.committed_after_us.map(duration)),
        ]);
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_named_by_its_partition_and_offset() {
        assert_eq!(parse_record("3:4711"), Ok((PartitionId(3), Offset(4711))));
        for wrong in ["", "3", "3:", ":4", "a:1", "1:2:3"] {
            assert!(parse_record(wrong).is_err(), "{wrong}");
        }
    }
}
