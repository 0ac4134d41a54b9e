//! The worst requests for the registry of Kafka APIs, each with as many items as its cost allows.

use bytes::Bytes;
use drill::DrillError;
use kafka_wire::{
    ApiKey, Request,
    codec::CostLimit,
    encode_request,
    messages::{ConsumerGroupHeartbeatRequest, ListTransactionsRequest, OffsetFetchRequest},
    registry::{self, SupportedApi},
};

use super::{Admission, OwnResources, WorstRequest, batches, kafka_apis, shape::Shape, state::RECORD_BYTES};

/// The number of items from which the cost of an item is calculated.
const SAMPLE_ITEMS: usize = 32;

/// The default of `socket.request.max.bytes` under the memory limit. It exceeds a user's share.
const REQUEST_BYTES_MAX: usize = 16 << 20;

/// The producer ids of one request. They exceed a user's share, too.
const INVENTED_PRODUCERS: usize = 10_000;

/// The unread responses with records exceed the pool for responses.
const UNREAD_FETCHES: usize = 16;

/// The part of a request that is as large as possible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Excess {
    Items,
    RepeatedItems,
    LongNames,
    Partitions,
    RepeatedPartitions,
    PartitionsOfLongName,
}

/// Percentages of the maximum cost. To save CPU time, each version has one request of the full
/// size. The others are still large enough to leave the threads that serve connections.
const FULL: usize = 98;
const PART: usize = 8;
const TOO_MUCH: usize = 125;

const OF_NEWEST_VERSION: &[(Excess, usize)] = &[
    (Excess::Items, FULL),
    (Excess::Items, TOO_MUCH),
    (Excess::RepeatedItems, PART),
    (Excess::LongNames, PART),
    (Excess::Partitions, PART),
    (Excess::RepeatedPartitions, PART),
    (Excess::PartitionsOfLongName, PART),
];

const OF_OLDEST_VERSION: &[(Excess, usize)] = &[
    (Excess::RepeatedPartitions, FULL),
    (Excess::Items, PART),
    (Excess::RepeatedItems, PART),
    (Excess::LongNames, PART),
];

/// Determines the number of items of a request.
#[derive(Clone, Copy)]
pub(super) struct RequestSize<'a> {
    pub(super) version: i16,
    own: &'a OwnResources,
    excess: Excess,
    limit: CostLimit,
    /// Whether the request must pass the limits of the decoder.
    must_decode: bool,
}

impl<'a> RequestSize<'a> {
    /// Encodes the largest request within the limit.
    pub(super) fn encode<R: Request>(self, fill: fn(&mut R, Shape<'_>)) -> Result<Bytes, DrillError> {
        let build = |count: usize, bytes_max: usize| {
            let mut request = R::default();
            fill(&mut request, self.shape(count));
            let frame = encode(self.version, &request)?;
            // The length, key, version, correlation id and null client id, and then the tags.
            let body = frame.slice(14 + usize::from(self.version >= R::FLEXIBLE_SINCE)..);
            let decoded = R::from_body_within(&body, self.version, CostLimit { bytes_max, ..self.limit });
            Ok::<_, DrillError>((frame, decoded.ok().map(|(_, cost)| cost)))
        };
        let sample_cost = build(SAMPLE_ITEMS, usize::MAX)?.1.unwrap_or(usize::MAX);
        let mut count = self.limit.bytes_max * SAMPLE_ITEMS / sample_cost.max(1);
        loop {
            // The decoder also limits the memory for each byte of input.
            let (frame, cost) = build(count.max(1), self.limit.bytes_max)?;
            if cost.is_some() || !self.must_decode || count <= 1 {
                return Ok(frame);
            }
            count = count * 7 / 8;
        }
    }

    fn shape(self, count: usize) -> Shape<'a> {
        let single = Shape::single(self.own);
        match self.excess {
            Excess::Items => Shape { items: count, ..single },
            Excess::RepeatedItems => Shape { items: count, repeats: true, ..single },
            Excess::LongNames => Shape { items: count, has_long_names: true, ..single },
            Excess::Partitions => Shape { partitions: count, ..single },
            Excess::RepeatedPartitions => Shape { partitions: count, repeats: true, ..single },
            Excess::PartitionsOfLongName => Shape { partitions: count, has_long_names: true, ..single },
        }
    }
}

/// Returns the frame of a request without a client id.
pub(super) fn encode<R: Request>(version: i16, request: &R) -> Result<Bytes, DrillError> {
    let frame = encode_request(0, None, version, request).map_err(DrillError::failed)?;
    frame.into_bytes().ok_or_else(|| DrillError::failed("a request contains records of a file"))
}

/// Returns the requests of all APIs, for a broker that admits a cost of `cost_max` bytes.
pub(super) fn requests(own: &OwnResources, cost_max: usize) -> Result<Vec<WorstRequest>, DrillError> {
    let mut requests = vec![
        huge_produce(own, REQUEST_BYTES_MAX - 1_024, Admission::Admitted)?,
        huge_produce(own, REQUEST_BYTES_MAX, Admission::Refused)?,
        batches::invented_producers(own, 0..INVENTED_PRODUCERS)?,
    ];
    requests.extend(small_requests(own)?);
    for api in registry::all() {
        requests.extend(requests_of(api, own, cost_max)?);
    }
    Ok(requests)
}

/// Returns requests whose work does not follow from their size.
fn small_requests(own: &OwnResources) -> Result<[WorstRequest; 3], DrillError> {
    // Each class takes milliseconds if its case is folded for all of Unicode.
    let pattern = Some(format!("(?i){}", r"[\s\S]".repeat(340)));
    let join = ConsumerGroupHeartbeatRequest {
        group_id: format!("{}-pattern", own.group),
        member_id: "member".to_owned(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_regex: pattern.clone(),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let list = ListTransactionsRequest { transactional_id_pattern: pattern, ..Default::default() };
    let fetch = OffsetFetchRequest { group_id: own.group.clone(), topics: None, ..Default::default() };
    let frames = [
        ("ConsumerGroupHeartbeat with an expensive pattern", encode(1, &join)?),
        ("ListTransactions with an expensive pattern", encode(2, &list)?),
        ("OffsetFetch of all offsets", encode(7, &fetch)?),
    ];
    Ok(frames.map(|(name, frame)| WorstRequest {
        admission: Admission::Admitted,
        response_bytes_max: 64 << 10,
        ..WorstRequest::kafka(name.to_owned(), frame)
    }))
}

fn requests_of(
    api: &SupportedApi,
    own: &OwnResources,
    cost_max: usize,
) -> Result<Vec<WorstRequest>, DrillError> {
    let key = api.key;
    let item_bytes = kafka_apis::item_bytes(api.key);
    let is_login = matches!(key, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
    let has_records = matches!(key, ApiKey::Fetch | ApiKey::ShareFetch);
    let mut requests: Vec<WorstRequest> = Vec::new();
    for (version, cases) in
        [(*api.accepted.end(), OF_NEWEST_VERSION), (*api.accepted.start(), OF_OLDEST_VERSION)]
    {
        for &(excess, percent) in cases {
            let limit = CostLimit { item_bytes, bytes_max: cost_max * percent / 100 };
            let size = RequestSize { version, own, excess, limit, must_decode: percent != TOO_MUCH };
            let Some(frame) = kafka_apis::frame(key, size).transpose()? else { continue };
            // Not every request has lists or partitions.
            if requests.iter().any(|request| request.body == frame) {
                continue;
            }
            let admission = match excess {
                _ if is_login => Admission::Unspecified,
                Excess::LongNames | Excess::PartitionsOfLongName => Admission::Unspecified,
                _ if percent == TOO_MUCH => Admission::Refused,
                _ => Admission::Admitted,
            };
            let items_max = limit.bytes_max / item_bytes;
            let records = if has_records { 2 * RECORD_BYTES } else { 0 };
            let response_bytes_max =
                3 * frame.len() + 256 * items_max.min(frame.len()) + records + (64 << 10);
            let name = format!("{} v{version}, {excess:?} for {percent} % of the maximum cost", key.name());
            requests.push(WorstRequest { admission, response_bytes_max, ..WorstRequest::kafka(name, frame) });
        }
    }
    if let Some(largest) = requests.iter_mut().max_by_key(|request| request.body.len()) {
        largest.is_unfinished = true;
    }
    let admitted = requests.iter_mut().filter(|request| request.admission == Admission::Admitted);
    // Each of them names the existing partition. The smallest one needs the least CPU time.
    if let Some(smallest) = admitted.min_by_key(|request| request.body.len()) {
        smallest.unread = if has_records { UNREAD_FETCHES } else { 1 };
    }
    Ok(requests)
}

/// Returns a request that is expensive only because of its bytes.
fn huge_produce(own: &OwnResources, bytes: usize, admission: Admission) -> Result<WorstRequest, DrillError> {
    let request = batches::produce(own, &format!("a batch of {bytes} bytes"), [vec![0; bytes]])?;
    Ok(WorstRequest { admission, is_unfinished: true, ..request })
}
