//! Writing and reading records. A bulk write, with one record in each line, has no maximum size.

use access::Operation::{Alter, Read, Write};

use crate::{
    backups::{
        HoldMarkersRequest, HoldMarkersResponse, IMPORT_BYTES_MAX, ImportQuery, ImportResponse,
        PauseCompactionRequest, PauseCompactionResponse,
    },
    records::{
        BulkProduceResponse, NewRecord, ProduceRequest, ReadRecord, ReadRecordsQuery, RecordOutcome,
        RecordPage, RecordTrace, StreamQuery, TopicWriters,
    },
    rights::{Items, Right},
    route::{Audit, BYTES, Cost, EVENTS, JSON, JSON_LINES, Param, Response, Route, Server, Shape},
    route_table,
    transactions::{TransactionRequest, TransactionResponse},
};

const TOPIC: Param = Param::Path("topic", Shape::Text, "The topic");
const PARTITION: Param = Param::Path("partition", Shape::Int32, "The partition");

route_table! {
Server::Broker;

/// Write records
///
/// With `Content-Type: application/x-ndjson`, each line is a record, and the response is a summary.
pub static PRODUCE: Route = Route::post(
    "/api/v1/topics/{topic}/records",
    Right::Topic(&[Write]),
    Cost::BOUNDED.body(16 << 20).produces(),
    Audit::Traffic,
)
.operation("records", "produce")
.params(&[
    TOPIC,
    Param::Header(
        "Idempotency-Key",
        "A UUID. If you repeat the request with the same key, its records are written only once.",
    ),
])
.body(&[(JSON, Shape::of::<ProduceRequest>()), (JSON_LINES, Shape::of::<NewRecord>())])
.responses(&[
    Response::list::<RecordOutcome>(200),
    Response::json::<BulkProduceResponse>(200)
        .about("The result of each record, in the same order; for NDJSON, a summary"),
    Response::problem(400, "Invalid records"),
    Response::problem(404, "The topic does not exist"),
    Response::problem(413, "Body or record too large"),
    Response::problem(503, "Nothing was written"),
    Response::problem(504, "Records may or may not have been written"),
]);

/// Read records
///
/// If no new records are available, the request waits up to `maxWaitMs`. With
/// `Accept: application/x-ndjson`, the response has one record per line. The headers
/// `X-Next-Offset` and `X-High-Watermark` contain the offsets.
pub static READ_RECORDS: Route = Route::get(
    "/api/v1/topics/{topic}/partitions/{partition}/records",
    Right::Topic(&[Read]),
    Cost::BOUNDED.consumes(),
    Audit::Read,
)
.operation("records", "readRecords")
.params(&[TOPIC, PARTITION, Param::of::<ReadRecordsQuery>()])
.responses(&[
    Response::json::<RecordPage>(200).about("The records and the next offset"),
    Response::problem(404, "The topic or partition does not exist"),
    Response::problem(416, "The offset does not exist; the response contains the valid range"),
    Response::problem(503, "The partition has no leader, or it does not respond"),
]);

/// Find the client that wrote a record
///
/// Also returns when each replica confirmed the record. Leaders keep this information only for
/// recent batches and lose it when they restart.
pub static TRACE_RECORD: Route = Route::get(
    "/api/v1/topics/{topic}/partitions/{partition}/records/{offset}/trace",
    Right::Topic(&[Read]),
    Cost::LISTING.metered(),
    Audit::Read,
)
.operation("records", "traceRecord")
.params(&[TOPIC, PARTITION, Param::Path("offset", Shape::Int64, "The offset of the record")])
.responses(&[
    Response::json::<RecordTrace>(200).about("The client that wrote the record"),
    Response::problem(404, "The topic or partition does not exist"),
    Response::problem(410, "The leader does not know the client"),
    Response::problem(503, "The partition has no leader, or it does not respond"),
]);

/// Stream records
///
/// Server-sent events. The data of each event is a record. Its id is the position after the record.
pub static STREAM_RECORDS: Route =
    Route::get("/api/v1/topics/{topic}/stream", Right::Topic(&[Read]), Cost::STREAM.consumes(), Audit::Read)
        .operation("records", "streamRecords")
        .params(&[
            TOPIC,
            Param::Header("Last-Event-ID", "Continue after this event"),
            Param::of::<StreamQuery>(),
        ])
        .responses(&[
            Response::new(200, EVENTS, Shape::of::<ReadRecord>()).about("New records"),
            Response::problem(400, "Invalid `Last-Event-ID`"),
            Response::problem(404, "The topic or partition does not exist"),
            Response::problem(503, "Too many open streams, or no leader responds"),
        ]);

/// List the clients that write to a topic
///
/// Lists the clients that have written in the last minute, limited to the 1,000 busiest.
pub static LIST_WRITERS: Route = Route::get(
    "/api/v1/topics/{topic}/writers",
    Right::Topic(&[Read]),
    Cost::COLLECTED_LISTING.metered(),
    Audit::Read,
)
.operation("records", "listWriters")
.params(&[TOPIC])
.responses(&[
    Response::json::<TopicWriters>(200).about("The clients"),
    Response::problem(404, "The topic does not exist"),
]);

/// Write records to several topics in a transaction
///
/// Readers with `isolation=readCommitted` get all records or none.
pub static WRITE_TRANSACTION: Route = Route::post(
    "/api/v1/transactions",
    Right::Contents(Items::WrittenTopics),
    Cost::BOUNDED.body(16 << 20).produces(),
    Audit::Traffic,
)
.operation("records", "writeTransaction")
.json::<TransactionRequest>()
.responses(&[
    Response::json::<TransactionResponse>(200).about("The transaction is committed"),
    Response::problem(400, "Invalid records"),
    Response::problem(404, "A topic does not exist"),
    Response::problem(413, "Body or record too large"),
    Response::problem(503, "The transaction is aborted"),
    Response::problem(504, "The transaction may or may not be committed"),
]);

/// Hold back transaction markers
///
/// The response is sent once the markers of earlier transactions have been written. Producers do
/// not notice the delay unless they begin another transaction. Delay topics and redrives pause.
pub static HOLD_MARKERS: Route = Route::post(
    "/api/v1/transactions/hold",
    Right::Cluster(Alter),
    Cost::BOUNDED.body(64 << 10),
    Audit::Traffic,
)
.operation("records", "holdMarkers")
.json::<HoldMarkersRequest>()
.responses(&[
    Response::json::<HoldMarkersResponse>(200).about("The delay has begun"),
    Response::problem(400, "Invalid request"),
]);

/// Pause log compaction
///
/// The broker starts no new compaction until the pause ends. A compaction that is already running
/// continues.
pub static PAUSE_COMPACTION: Route = Route::post(
    "/api/v1/compaction/pause",
    Right::Cluster(Alter),
    Cost::BOUNDED.body(64 << 10),
    Audit::Traffic,
)
.operation("records", "pauseCompaction")
.json::<PauseCompactionRequest>()
.responses(&[
    Response::json::<PauseCompactionResponse>(200).about("The pause has begun or ended"),
    Response::problem(400, "Invalid request"),
]);

/// Import records with their offsets
///
/// The body contains record batches in the log file format. The topic must have `read.only=true`.
/// Batches that the log already has are skipped. With `deletion.protection=true`, `start` deletes
/// only records that exceed the topic's retention, and a request with `finishAt` that would delete
/// others is refused.
pub static IMPORT_RECORDS: Route = Route::post(
    "/api/v1/topics/{topic}/partitions/{partition}/import",
    Right::Cluster(Alter),
    Cost::BOUNDED.body(IMPORT_BYTES_MAX),
    Audit::Request,
)
.operation("records", "importRecords")
.params(&[TOPIC, PARTITION, Param::of::<ImportQuery>()])
.body(&[(BYTES, Shape::Bytes)])
.responses(&[
    Response::json::<ImportResponse>(200).about("The end of the log"),
    Response::problem(400, "Invalid records"),
    Response::problem(403, "The topic is not read-only, or is protected"),
    Response::problem(404, "This broker does not lead the partition"),
    Response::problem(503, "The disk or the followers do not respond"),
]);
}
