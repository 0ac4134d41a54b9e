//! Finds the partitions that have a key.

use kafka_client::{Cluster, IsolationLevel, OffsetSpec, StartAt, cluster::TopicMetadata};
use operations::{schemas::resolver::SchemaResolver, topics::position::Position};
use record_io::{
    filter::Filter,
    format::RecordFormat,
    output::{SelectedOutput, Selection, StoredKeys},
};
use record_service::convert::RecordFilter;

use super::{printer::Printer, reader::Reader};
use crate::exit::Failure;

/// Reads the whole topic, and returns where `dmq consume --key` finds a value.
///
/// No hash can replace this: producers can choose any partition, and partitions can be added.
pub(crate) async fn find_key(
    cluster: &Cluster,
    topic: &TopicMetadata,
    key: &str,
    schemas: SchemaResolver<'_>,
) -> Result<StoredKeys, Failure> {
    // An open transaction must not hide the records after it.
    let reader = Reader { cluster, topic: &topic.name, isolation_level: IsolationLevel::ReadUncommitted };
    let partitions = Vec::from_iter(topic.partition_ids());
    let starts = reader.offsets_at(&partitions, Position::At(StartAt::Listed(OffsetSpec::Earliest))).await?;
    let ends = reader.offsets_at(&partitions, Position::END).await?;
    let filter = Filter(vec![RecordFilter { key: Some(key.to_owned()), ..RecordFilter::default() }]);
    let selection = Selection { filter, count: None, tail: None, latest_per_key: false, count_only: false };
    let mut printer = Printer { schemas, output: SelectedOutput::new(RecordFormat::Json, selection) };
    printer.output.keys = Some(StoredKeys::new());
    let read = reader.read(&starts, &ends, &mut printer).await;
    let keys = printer.output.keys.take().unwrap_or_default();
    printer.finish(read).map(|()| keys)
}
