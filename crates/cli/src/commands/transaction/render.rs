//! Prints transactions as tables or JSON.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write},
};

use common::BrokerId;
use explain::text;
use kafka_client::{ListedTransaction, OpenTransaction, TransactionDescription};
use runtime::clock;
use serde::Serialize;

use crate::{
    commands::utc_or_number,
    output::{Render, Table, comma_separated, or_dash},
};

/// The groups that wait for the transaction of each producer id.
pub(super) type HeldGroups = BTreeMap<i64, BTreeSet<String>>;

/// A list of transactional ids.
#[derive(Serialize)]
#[serde(transparent)]
pub(super) struct TransactionList {
    rows: Vec<TransactionRow>,
    /// The open transactions by their producer id, for wide tables.
    #[serde(skip)]
    open: BTreeMap<i64, TransactionDescription>,
    /// `None` if the groups or the partitions could not be read.
    #[serde(skip)]
    held_groups: Option<HeldGroups>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TransactionRow {
    transactional_id: String,
    coordinator: BrokerId,
    producer_id: i64,
    state: String,
}

/// A transactional id with its partitions.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TransactionView {
    transactional_id: String,
    state: String,
    producer_id: i64,
    producer_epoch: i16,
    timeout_ms: u64,
    /// When the transaction started, in Unix milliseconds.
    started_at: Option<i64>,
    partitions: Vec<PartitionRow>,
}

#[derive(Serialize)]
struct PartitionRow {
    topic: String,
    partition: i32,
}

/// Transactions that no coordinator will end.
#[derive(Serialize)]
#[serde(transparent)]
pub(super) struct HangingList(Vec<HangingRow>);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct HangingRow {
    topic: String,
    partition: i32,
    start_offset: i64,
    producer_id: i64,
    producer_epoch: i16,
    /// The time of the last write, in Unix milliseconds.
    last_written_at: i64,
}

impl TransactionList {
    pub(super) fn new(
        transactions: Vec<ListedTransaction>,
        open: Vec<TransactionDescription>,
        held_groups: Option<HeldGroups>,
    ) -> Self {
        let rows = transactions.into_iter().map(|transaction| TransactionRow {
            transactional_id: transaction.transactional_id,
            coordinator: transaction.coordinator,
            producer_id: transaction.producer_id,
            state: transaction.state,
        });
        let open = open.into_iter().map(|it| (it.producer_id, it)).collect();
        Self { rows: rows.collect(), open, held_groups }
    }

    fn table(&self) -> Table<4> {
        let mut table = Table::new(["TRANSACTIONAL ID", "COORDINATOR", "PRODUCER", "STATE"]);
        for row in &self.rows {
            table.row([
                row.transactional_id.clone(),
                row.coordinator.to_string(),
                row.producer_id.to_string(),
                row.state.clone(),
            ]);
        }
        table
    }
}

impl Render for TransactionList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.table().write(out)
    }

    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = self.table();
        let mut add = |name, cell: &dyn Fn(&TransactionDescription) -> String| {
            table
                .column(name, self.rows.iter().map(|row| or_dash(self.open.get(&row.producer_id).map(cell))));
        };
        let age_ms = |it: &TransactionDescription| {
            it.started_ms.map_or(0, |ms| clock::unix_ms().saturating_sub(ms.unsigned_abs()))
        };
        add("AGE", &|it| text::duration(age_ms(it)));
        add("TIMEOUT IN", &|it| text::duration(clock::as_ms(it.timeout).saturating_sub(age_ms(it))));
        add("PARTITIONS", &|it| {
            comma_separated(it.partitions.iter().map(|it| format!("{}:{}", it.topic, it.partition)))
        });
        add("HOLDS BACK", &|it| match &self.held_groups {
            Some(held) => comma_separated(held.get(&it.producer_id).into_iter().flatten()),
            None => "unknown".to_owned(),
        });
        table.write(out)
    }
}

impl TransactionView {
    pub(super) fn new(transaction: TransactionDescription) -> Self {
        let partitions = transaction.partitions.into_iter();
        Self {
            transactional_id: transaction.transactional_id,
            state: transaction.state,
            producer_id: transaction.producer_id,
            producer_epoch: transaction.producer_epoch,
            timeout_ms: clock::as_ms(transaction.timeout),
            started_at: transaction.started_ms,
            partitions: partitions
                .map(|partition| PartitionRow { topic: partition.topic, partition: partition.partition.0 })
                .collect(),
        }
    }
}

impl Render for TransactionView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "transactional id  {}", self.transactional_id)?;
        writeln!(out, "state             {}", self.state)?;
        writeln!(out, "producer          {}, epoch {}", self.producer_id, self.producer_epoch)?;
        writeln!(out, "timeout           {} ms", self.timeout_ms)?;
        writeln!(out, "started           {}", or_dash(self.started_at.map(utc_or_number)))?;
        if self.partitions.is_empty() {
            return Ok(());
        }
        writeln!(out)?;
        let mut table = Table::new(["TOPIC", "PARTITION"]);
        for row in &self.partitions {
            table.row([row.topic.clone(), row.partition.to_string()]);
        }
        table.write(out)
    }
}

impl HangingList {
    pub(super) fn new(transactions: Vec<OpenTransaction>) -> Self {
        let rows = transactions.into_iter().map(|transaction| HangingRow {
            topic: transaction.partition.topic,
            partition: transaction.partition.partition.0,
            start_offset: transaction.start.0,
            producer_id: transaction.producer_id,
            producer_epoch: transaction.producer_epoch,
            last_written_at: transaction.last_timestamp_ms,
        });
        Self(rows.collect())
    }
}

impl Render for HangingList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table =
            Table::new(["TOPIC", "PARTITION", "START OFFSET", "PRODUCER", "EPOCH", "LAST WRITTEN"]);
        for row in &self.0 {
            table.row([
                row.topic.clone(),
                row.partition.to_string(),
                row.start_offset.to_string(),
                row.producer_id.to_string(),
                row.producer_epoch.to_string(),
                utc_or_number(row.last_written_at),
            ]);
        }
        table.write(out)
    }
}
