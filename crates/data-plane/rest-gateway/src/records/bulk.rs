//! Bulk requests with one record per line and any number of lines. Records are read, written and
//! dropped one by one.

use std::time::Duration;

use access::Operation;
use auth::Permissions;
use bytes::{Bytes, BytesMut};
use common::Topic;
use http_api::{
    ErrorCode, Problem,
    records::{BulkProduceResponse, NewRecord},
};
use http_server::{BodyReader, BodyTransfer};
use record_service::bulk::BulkWrite;
use schemas::RecordEncoder;
use tokio::time::Instant;

use crate::context::Context;

/// Maximum length of a line in bytes.
const LINE_BYTES_MAX: usize = 4 << 20;

/// The interval at which the client's permission is rechecked.
const PERMISSION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Writes every line of `body` with `acks=all`. An invalid line is reported as a problem. If the
/// body ends unexpectedly, all complete lines are written. The request is aborted if the client
/// loses its permission, or if a schema cannot be loaded.
pub(super) async fn write(
    context: &Context,
    topic: &Topic,
    permissions: &Permissions,
    body: BodyTransfer,
) -> Result<BulkProduceResponse, Problem> {
    let mut encoder = RecordEncoder::new(&context.records, &context.schema_cache, permissions);
    let mut lines = LineReader::new(body);
    let mut bulk = BulkWrite::new(&context.records, topic);
    let mut checked_at = Instant::now();
    while let Some(line) = lines.next().await {
        let line = line.and_then(|line| {
            if checked_at.elapsed() >= PERMISSION_CHECK_INTERVAL {
                permissions.require_topic(Operation::Write, topic.topic_name.as_str())?;
                checked_at = Instant::now();
            }
            Ok(line)
        });
        let record = match line {
            Ok(line) => prepare(topic, &mut encoder, &line).await,
            Err(problem) => Err(problem),
        };
        match record {
            Ok(record) => bulk.send(record).await,
            Err(problem) if problem.code == ErrorCode::InvalidRecord => bulk.reject(problem),
            Err(problem) => {
                bulk.reject(problem);
                break;
            }
        }
    }
    Ok(bulk.finish().await)
}

/// Parses, encodes and validates a line.
async fn prepare(topic: &Topic, encoder: &mut RecordEncoder<'_>, line: &[u8]) -> Result<NewRecord, Problem> {
    let parsed = serde_json::from_slice(line);
    let mut record = parsed.map_err(|error| Problem::new(ErrorCode::InvalidRecord, error.to_string()))?;
    encoder.encode(std::slice::from_mut(&mut record), &[None, None]).await?;
    encoder.validate(topic, std::slice::from_ref(&record)).await?;
    Ok(record)
}

/// Reads the lines of a body and skips empty ones.
struct LineReader {
    /// Holds the memory for a long line, until the next line is read.
    body: BodyTransfer,
    buffer: BytesMut,
    ended: bool,
}

impl LineReader {
    fn new(body: BodyTransfer) -> Self {
        Self { body, buffer: BytesMut::new(), ended: false }
    }

    async fn next(&mut self) -> Option<Result<Bytes, Problem>> {
        if self.body.reserved_bytes() > 0 {
            // The rest of the buffer would keep the allocation of the long line.
            self.buffer = BytesMut::from(self.buffer.as_ref());
            drop(self.body.take_memory());
        }
        let mut searched = 0;
        loop {
            let found = self.buffer.iter().skip(searched).position(|byte| *byte == b'\n');
            let line = match found {
                Some(at) => self.buffer.split_to(searched + at + 1).freeze(),
                None if self.ended => std::mem::take(&mut self.buffer).freeze(),
                None => {
                    searched = self.buffer.len();
                    if let Err(problem) = self.extend_line().await {
                        // The rest of this line cannot be skipped in bounded memory.
                        self.ended = true;
                        self.buffer.clear();
                        drop(self.body.take_memory());
                        return Some(Err(problem));
                    }
                    continue;
                }
            };
            searched = 0;
            let text = line.trim_ascii();
            if !text.is_empty() {
                return Some(Ok(line.slice_ref(text)));
            }
            if self.ended && self.buffer.is_empty() {
                return None;
            }
        }
    }

    /// Reads more of the unfinished line in the buffer. A long one reserves the maximum.
    async fn extend_line(&mut self) -> Result<(), Problem> {
        if self.buffer.len() > LINE_BYTES_MAX {
            let detail = format!("a line exceeds the maximum length of {LINE_BYTES_MAX} bytes");
            return Err(Problem::new(ErrorCode::RecordTooLarge, detail).with("bound", LINE_BYTES_MAX));
        }
        if self.buffer.len() > BodyReader::SMALL_UNKNOWN_BYTES && self.body.reserved_bytes() == 0 {
            self.body.reserve(LINE_BYTES_MAX).await?;
        }
        match self.body.next_chunk().await? {
            Some(chunk) => self.buffer.extend_from_slice(&chunk),
            None => self.ended = true,
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use futures_util::{StreamExt as _, stream};
    use runtime::budget::{Budget, Class, Owner};

    use super::*;

    fn reader() -> BodyReader {
        let account = Budget::new("test", 4 * LINE_BYTES_MAX).account(Owner::Cluster, Class::Ordinary);
        BodyReader { owner: Owner::Cluster, account, length: None }
    }

    const LONG_BYTES: usize = BodyReader::SMALL_UNKNOWN_BYTES + 1;

    #[tokio::test]
    async fn a_long_line_reserves_memory_until_the_next_one() {
        let chunks = [vec![b'x'; LONG_BYTES], b"\n{}\n".to_vec()].map(Ok::<_, std::io::Error>);
        let reader = reader();
        let mut lines = LineReader::new(reader.transfer(Body::from_stream(stream::iter(chunks))));
        for reserved in [LINE_BYTES_MAX, 0] {
            lines.next().await.unwrap().unwrap();
            assert_eq!(reader.account.held_bytes(), reserved);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_unfinished_line_releases_its_memory_in_time() {
        let chunks = stream::iter([Ok::<_, std::io::Error>(vec![b'x'; LONG_BYTES])]).chain(stream::pending());
        let reader = reader();
        let mut lines = LineReader::new(reader.transfer(Body::from_stream(chunks)));
        let line = tokio::time::timeout(Duration::from_secs(600), lines.next()).await.unwrap();
        assert_eq!(line.unwrap().unwrap_err().code, ErrorCode::InvalidRequest);
        assert_eq!(reader.account.held_bytes(), 0);
    }

    async fn read_lines(chunks: Vec<Vec<u8>>) -> Vec<Result<String, ErrorCode>> {
        let chunks = chunks.into_iter().map(|chunk| Ok::<_, std::io::Error>(Bytes::from(chunk)));
        let body = Body::from_stream(stream::iter(chunks));
        let mut lines = LineReader::new(reader().transfer(body));
        let mut found = Vec::new();
        while let Some(line) = lines.next().await {
            found.push(match line {
                Ok(line) => Ok(String::from_utf8(line.to_vec()).unwrap()),
                Err(problem) => Err(problem.code),
            });
        }
        found
    }

    #[tokio::test]
    async fn lines_can_span_chunks_and_empty_lines_are_skipped() {
        let chunks = ["{\"a\"", ":1}\r\n\n{}\n", " \n[", "2]"];
        let found = read_lines(chunks.iter().map(|chunk| chunk.as_bytes().to_vec()).collect()).await;
        assert_eq!(found, [Ok("{\"a\":1}".to_owned()), Ok("{}".to_owned()), Ok("[2]".to_owned())]);
        assert_eq!(read_lines(Vec::new()).await, []);
        assert_eq!(read_lines(vec![b"\n".to_vec()]).await, []);
    }

    #[tokio::test]
    async fn endless_line_is_rejected_in_bounded_memory() {
        let half = vec![b'x'; LINE_BYTES_MAX / 2 + 100];
        let found = read_lines(vec![half.clone(), half, b"\n{}\n".to_vec()]).await;
        assert_eq!(found, [Err(ErrorCode::RecordTooLarge)]);
    }
}
