//! Builds requests for any Kafka API from its schema: the usual one, and those with extreme fields.
//!
//! Unlike the other attacks, these requests delete the resources that they name.

use bytes::{BufMut as _, Bytes};
use common::Offset;
use kafka_wire::ApiKey;
use record_batch::BatchBuilder;

use super::{
    OwnResources,
    kafka_fields::{Field, Kind, fields_of},
};

/// The words of Kafka's schemas for the names of resources, and for null.
const TOPIC: &str = "topicName";
const GROUP: &str = "groupId";
const TRANSACTIONAL_ID: &str = "transactionalId";
const NULL: &str = "null";

/// A list without elements. All other lists have one.
const EMPTY: &str = "[]";

/// Values with which a request passes its validation, by the end of the field's path. Other fields
/// have their defaults, or name the attacker's resources.
#[rustfmt::skip]
const USUAL_VALUES: &[(&str, &[&str])] = &[
    (TOPIC, &["ResourceName"]),
    (GROUP, &["GroupId", "FindCoordinator.Key", "CoordinatorKeys"]),
    (NULL, &["Produce.TransactionalId", "ConfigurationKeys"]),
    (EMPTY, &[
        "StatesFilter", "TypesFilter", "StateFilters", "ProducerIdFilters", "ForgottenTopicsData",
        "AcknowledgementBatches", "Topics.Assignments", "Configs", "ConsumerGroupHeartbeat.TopicPartitions",
        "ActiveTasks", "StandbyTasks", "WarmupTasks", "SourceTopicRegex", "StateChangelogTopics",
        "RepartitionSinkTopics", "RepartitionSourceTopics", "CopartitionGroups",
    ]),
    ("", &["JoinGroup.MemberId", "OffsetCommit.MemberId"]),
    ("a", &["JoinGroup.GroupInstanceId", "ProcessId", "Topology"]),
    ("User:a", &["Principal", "PrincipalFilter"]),
    ("user", &["EntityType"]),
    ("*", &["Host"]),
    ("1", &[
        "Acks", "NumPartitions", "ReplicationFactor", "Mechanism", "MaxRecords",
        "ShareAcknowledge.ShareSessionEpoch",
    ]),
    // The codes for a topic, for Read and for Allow.
    ("2", &["ResourceType", "ResourceTypes", "ResourceTypeFilter"]),
    ("3", &["Operation", "PermissionType"]),
    ("1000", &["PartitionMaxBytes"]),
    ("5000", &["TimeoutMs"]),
    ("10000", &["SessionTimeoutMs", "RebalanceTimeoutMs", "TransactionTimeoutMs"]),
];

/// The path of the only field in the header that has a size.
const CLIENT_ID: &str = "ClientId";

/// The size of an extreme byte field for each unit of [`RequestForm::scale`].
const BLOCK_BYTES: usize = 512;

/// A field, by its path, that is as large as possible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extreme<'a> {
    /// The length of a list.
    Length(&'a str),
    /// A number, a string or bytes. In a list, this applies to each element.
    Value(&'a str),
}

/// The ways in which a request differs from the usual one.
#[derive(Debug, Clone, Copy)]
pub struct RequestForm<'a> {
    pub extremes: &'a [Extreme<'a>],
    /// The length of extreme lists.
    pub scale: usize,
    /// The length of extreme strings.
    pub string_bytes: usize,
    /// Whether all elements of a list name the same existing resource.
    pub repeats: bool,
}

impl RequestForm<'_> {
    /// The form without extreme fields.
    pub const USUAL: Self = Self { extremes: &[], scale: 1, string_bytes: i16::MAX as usize, repeats: true };

    fn has_extreme_value(self, path: &str) -> bool {
        self.extremes.contains(&Extreme::Value(path))
    }

    /// Returns the number of values in a field. `None`: it is null, or an omitted tag.
    fn count(self, field: &Field) -> Option<usize> {
        let is_within = |extreme: &Extreme<'_>| {
            let (Extreme::Length(path) | Extreme::Value(path)) = extreme;
            path.strip_prefix(&field.path).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        if self.extremes.contains(&Extreme::Length(&field.path)) {
            Some(self.scale)
        } else if self.extremes.iter().any(is_within) {
            Some(1)
        } else if field.tag.is_some() || (field.is_nullable && field.usual == Some(NULL)) {
            None
        } else {
            Some(usize::from(!field.is_list || field.usual != Some(EMPTY)))
        }
    }

    /// Estimates the cost like a broker's decoder, and adds the size of byte fields.
    fn cost(self, fields: &[Field], item_bytes: usize) -> usize {
        let of_field = |field: &Field| {
            let item = match field.kind {
                _ if !field.is_list => 0,
                Kind::Number(1) => 32,
                _ => item_bytes,
            };
            let value = match (field.kind, self.has_extreme_value(&field.path)) {
                (Kind::String, is_extreme) => 6 * if is_extreme { self.string_bytes } else { 16 },
                (Kind::Bytes | Kind::Records, true) => BLOCK_BYTES * self.scale,
                _ => self.cost(&field.fields, item_bytes),
            };
            self.count(field).unwrap_or(0) * (item + value)
        };
        fields.iter().map(of_field).sum()
    }
}

/// Builds the requests of one version of an API.
pub struct RequestGenerator {
    key: ApiKey,
    version: i16,
    fields: Vec<Field>,
}

impl RequestGenerator {
    pub fn new(key: ApiKey, version: i16) -> Self {
        let mut fields = fields_of(key, "Request", version);
        set_usual_values(&mut fields);
        Self { key, version, fields }
    }

    /// Whether a member of a group sends the request.
    pub fn is_of_member(&self) -> bool {
        self.fields.iter().any(|field| field.path.ends_with(".MemberId"))
    }

    /// Returns each pair of fields at any depth, and each field with itself.
    pub fn pairs(&self) -> Vec<[Extreme<'_>; 2]> {
        let mut extremes = vec![Extreme::Value(CLIENT_ID)];
        let mut remaining: Vec<&Field> = self.fields.iter().collect();
        while let Some(field) = remaining.pop() {
            extremes.extend(field.is_list.then_some(Extreme::Length(&field.path)));
            extremes.extend((field.kind != Kind::Struct).then_some(Extreme::Value(&field.path)));
            remaining.extend(&field.fields);
        }
        let mut pairs = Vec::new();
        for (index, first) in extremes.iter().enumerate() {
            pairs.extend(extremes.iter().skip(index).map(|second| [*first, *second]));
        }
        pairs
    }

    /// Whether the size of a request depends on its scale.
    pub fn grows(&self, extremes: &[Extreme<'_>]) -> bool {
        let cost = |scale| RequestForm { extremes, scale, ..RequestForm::USUAL }.cost(&self.fields, 1);
        cost(2) > cost(1)
    }

    /// Returns the largest scale whose estimated cost is at most `cost_max`, but at least 1.
    pub fn largest_scale(&self, form: RequestForm<'_>, item_bytes: usize, cost_max: usize) -> usize {
        if !self.grows(form.extremes) {
            return 1;
        }
        let fits = |scale| RequestForm { scale, ..form }.cost(&self.fields, item_bytes) <= cost_max;
        let steps = (0..20).rev().map(|bit| 1_usize << bit);
        steps.fold(1, |scale, step| if fits(scale + step) { scale + step } else { scale })
    }

    /// Returns the frame of a request.
    pub fn frame(&self, own: &OwnResources, form: RequestForm<'_>) -> Bytes {
        let writer = RequestWriter { own, form, is_flexible: self.key.is_flexible(self.version) };
        let client_id_bytes = if form.has_extreme_value(CLIENT_ID) { form.string_bytes } else { 1 };
        let mut out = Vec::new();
        out.put_i16(self.key as i16);
        out.put_i16(self.version);
        out.put_i32(0);
        out.put_i16(client_id_bytes as i16);
        out.put_slice(&b"x".repeat(client_id_bytes));
        // The header ends with tags, like a structure.
        writer.write_struct(&mut out, &[], 0);
        writer.write_struct(&mut out, &self.fields, 0);
        [(out.len() as u32).to_be_bytes().as_slice(), out.as_slice()].concat().into()
    }
}

fn set_usual_values(fields: &mut [Field]) {
    for field in fields {
        let is_end = |end: &&str| field.path.strip_suffix(*end).is_some_and(|rest| rest.ends_with('.'));
        if let Some((value, _)) = USUAL_VALUES.iter().find(|(_, ends)| ends.iter().any(is_end)) {
            field.usual = Some(*value);
        }
        set_usual_values(&mut field.fields);
    }
}

/// Encodes fields. `index` is the position in the nearest list whose elements differ.
struct RequestWriter<'a> {
    own: &'a OwnResources,
    form: RequestForm<'a>,
    is_flexible: bool,
}

impl RequestWriter<'_> {
    fn write_struct(&self, out: &mut Vec<u8>, fields: &[Field], index: usize) {
        let mut tagged = Vec::new();
        for field in fields {
            match field.tag {
                None => self.write_field(out, field, index),
                Some(tag) => tagged.extend(self.form.count(field).map(|_| (tag, field))),
            }
        }
        if self.is_flexible {
            write_varint(out, tagged.len());
        }
        for (tag, field) in tagged {
            let mut value = Vec::new();
            self.write_field(&mut value, field, index);
            write_varint(out, tag);
            write_varint(out, value.len());
            out.put_slice(&value);
        }
    }

    fn write_field(&self, out: &mut Vec<u8>, field: &Field, index: usize) {
        let count = self.form.count(field);
        if field.is_list {
            self.write_length(out, count, 4);
        } else if field.kind == Kind::Struct && field.is_nullable {
            out.put_i8(if count.is_some() { 1 } else { -1 });
        } else if count.is_none() {
            self.write_length(out, None, if field.kind == Kind::String { 2 } else { 4 });
        }
        match count {
            None | Some(0) => {}
            Some(1) => self.write_value(out, field, index),
            Some(count) if self.form.repeats => {
                let mut element = Vec::new();
                self.write_value(&mut element, field, index);
                out.put_slice(&element.repeat(count));
            }
            Some(count) => (0..count).for_each(|index| self.write_value(out, field, index)),
        }
    }

    fn write_value(&self, out: &mut Vec<u8>, field: &Field, index: usize) {
        let is_extreme = self.form.has_extreme_value(&field.path);
        let usual = field.usual.filter(|usual| ![NULL, EMPTY].contains(usual));
        match field.kind {
            Kind::Struct => self.write_struct(out, &field.fields, index),
            Kind::Number(bytes) if is_extreme => out.put_int(i64::MAX >> (64 - 8 * bytes), bytes),
            Kind::Number(bytes) => {
                // Shorter numbers are codes.
                let fallback = if bytes >= 4 { index as i64 } else { 0 };
                out.put_int(usual.and_then(parse_number).unwrap_or(fallback), bytes);
            }
            Kind::Uuid => out.put_u128(if is_extreme { u128::MAX } else { self.own.topic_id.as_u128() }),
            Kind::String => {
                let name = match usual.unwrap_or("a") {
                    TOPIC => self.own.topic.as_str(),
                    GROUP => self.own.group.as_str(),
                    TRANSACTIONAL_ID => self.own.transactional_id.as_str(),
                    text => text,
                };
                // The colon keeps requests from creating thousands of topics.
                let mut text = if index == 0 { name.to_owned() } else { format!("{name}:{index}") };
                if is_extreme {
                    text += &"x".repeat(self.form.string_bytes.saturating_sub(text.len()));
                }
                self.write_length(out, Some(text.len()), 2);
                out.put_slice(text.as_bytes());
            }
            Kind::Bytes | Kind::Records => {
                let mut bytes = vec![0; if is_extreme { BLOCK_BYTES * self.form.scale } else { 0 }];
                if field.kind == Kind::Records && !is_extreme {
                    let mut batch = BatchBuilder::default();
                    batch.record(1_000, None, Some(b"x"));
                    bytes.put_slice(&batch.build(Offset(0)).expect("one small record is a valid batch"));
                }
                self.write_length(out, Some(bytes.len()), 4);
                out.put_slice(&bytes);
            }
        }
    }

    /// `bytes` is the size of the length in versions that are not flexible.
    fn write_length(&self, out: &mut Vec<u8>, length: Option<usize>, bytes: usize) {
        if self.is_flexible {
            write_varint(out, length.map_or(0, |length| length + 1));
        } else {
            out.put_int(length.map_or(-1, |length| length as i64), bytes);
        }
    }
}

fn parse_number(text: &str) -> Option<i64> {
    match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok().or_else(|| text.parse::<bool>().ok().map(i64::from)),
    }
}

fn write_varint(out: &mut Vec<u8>, mut value: usize) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[cfg(test)]
mod tests {
    use kafka_wire::{IncomingRequest, registry};

    use super::{super::tests::own, *};

    #[test]
    fn the_codec_reads_each_extreme_field_of_each_version() {
        for api in registry::all() {
            for version in api.accepted.clone() {
                let generator = RequestGenerator::new(api.key, version);
                for pair in generator.pairs().iter().filter(|[first, second]| first == second) {
                    let form = RequestForm { extremes: pair, scale: 3, ..RequestForm::USUAL };
                    let frame = generator.frame(&own(), form).slice(4..);
                    let Ok(IncomingRequest::Request { body, .. }) = IncomingRequest::read(&frame) else {
                        panic!("invalid header in version {version} of {pair:?}");
                    };
                    (api.key.schema().request.check)(&body, version).unwrap();
                }
            }
        }
    }
}
