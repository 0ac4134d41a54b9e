//! The messages and enums of a schema and of its imports, in a compact form.

use std::collections::BTreeMap;

use prost_reflect::{
    Cardinality, EnumDescriptor, FileDescriptor, MessageDescriptor,
    prost_types::{
        FieldDescriptorProto,
        field_descriptor_proto::{Label as ProtoLabel, Type},
    },
};

use super::{
    aliases::original,
    builtin,
    link::is_proto3,
    options::default_literal,
    well_known::WellKnown,
    wire::{Value, WireType},
};

/// A position in [`Model::messages`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MessageId(usize);

/// A position in [`Model::enums`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EnumId(usize);

#[derive(Debug)]
pub(super) struct Model {
    pub(super) package: String,
    /// Sorted by full name.
    pub(super) messages: Vec<Message>,
    /// Sorted by full name.
    pub(super) enums: Vec<Enum>,
}

#[derive(Debug)]
pub(super) struct Message {
    pub(super) full_name: String,
    /// Where the name without the package begins.
    local_start: usize,
    /// Whether the schema's own file declares it.
    pub(super) is_own: bool,
    pub(super) is_map_entry: bool,
    pub(super) well_known: Option<WellKnown>,
    /// Sorted by number. Includes the extensions.
    pub(super) fields: Vec<Field>,
    by_json_name: Vec<usize>,
    by_name: Vec<usize>,
    pub(super) required_count: usize,
    pub(super) oneofs: Vec<String>,
    pub(super) reserved: Ranges,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) number: u32,
    pub(super) name: String,
    pub(super) json_name: String,
    pub(super) kind: Kind,
    pub(super) label: Label,
    /// A position in [`Message::oneofs`]. Absent for the hidden oneof of proto3's `optional`.
    pub(super) oneof: Option<usize>,
    pub(super) is_packed: bool,
    pub(super) is_proto3: bool,
    /// Whether the default value is written, too.
    pub(super) has_presence: bool,
    pub(super) default: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Label {
    /// The text has no label.
    Implicit,
    Optional,
    /// With its position among the required fields of the message.
    Required(usize),
    Repeated,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Never a message, a group or an enum.
    Scalar(Type),
    Enum(EnumId),
    Message(MessageId),
    Group(MessageId),
}

#[derive(Debug)]
pub(super) struct Enum {
    pub(super) full_name: String,
    local_start: usize,
    pub(super) is_own: bool,
    /// Sorted by number. Aliases keep their order.
    pub(super) values: Vec<(i32, String)>,
    by_name: Vec<usize>,
    /// The number of the first declared value.
    pub(super) default: i32,
    pub(super) reserved: Ranges,
}

/// Sorted ranges of numbers that include their ends. Adjacent ranges are joined.
#[derive(Debug)]
pub(super) struct Ranges(pub(super) Vec<(i64, i64)>);

impl Ranges {
    pub(super) fn of_message(message: &MessageDescriptor) -> Self {
        let ranges = message.descriptor_proto().reserved_range.iter();
        Self::joined(ranges.map(|it| (it.start().into(), i64::from(it.end()) - 1)).collect())
    }

    pub(super) fn of_enum(declared: &EnumDescriptor) -> Self {
        Self::joined(
            declared.reserved_ranges().map(|it| ((*it.start()).into(), (*it.end()).into())).collect(),
        )
    }

    fn joined(mut ranges: Vec<(i64, i64)>) -> Self {
        ranges.sort_unstable();
        ranges.dedup_by(|next, previous| {
            let is_adjacent = next.0 == previous.1 + 1;
            if is_adjacent {
                previous.1 = next.1;
            }
            is_adjacent
        });
        Self(ranges)
    }

    pub(super) fn cover(&self, start: i64, end: i64) -> bool {
        let candidate = self.0.get(self.0.partition_point(|range| range.1 < start));
        candidate.is_some_and(|range| range.0 <= start && end <= range.1)
    }
}

impl Model {
    pub(super) fn of(file: &FileDescriptor) -> Self {
        let pool = file.parent_pool();
        // `descriptor.proto` is large, and is usually imported only for options.
        let is_standard = |file: FileDescriptor| file.name() == builtin::DESCRIPTOR;
        let mut messages: BTreeMap<_, _> = BTreeMap::new();
        let mut enums: BTreeMap<_, _> = BTreeMap::new();
        let mut pending: Vec<_> = pool.all_messages().filter(|it| !is_standard(it.parent_file())).collect();
        enums.extend(
            pool.all_enums()
                .filter(|it| it.parent_file() == *file)
                .map(|it| (original(it.full_name()).into_owned(), it)),
        );
        while let Some(message) = pending.pop() {
            if messages.insert(original(message.full_name()).into_owned(), message.clone()).is_some() {
                continue;
            }
            for kind in message.fields().map(|it| it.kind()).chain(message.extensions().map(|it| it.kind())) {
                match kind {
                    prost_reflect::Kind::Message(used) => pending.push(used),
                    prost_reflect::Kind::Enum(used) => {
                        drop(enums.insert(original(used.full_name()).into_owned(), used))
                    }
                    _ => {}
                }
            }
        }
        let names = Names { messages: messages.keys().collect(), enums: enums.keys().collect() };
        let mut model = Self {
            package: original(file.package_name()).into_owned(),
            messages: messages.values().map(|it| Message::of(it, file, &names)).collect(),
            enums: enums.values().map(|it| Enum::of(it, file)).collect(),
        };
        let well_known: Vec<_> = model.messages.iter().map(|it| WellKnown::of(it, &model)).collect();
        model.messages.iter_mut().zip(well_known).for_each(|(message, it)| message.well_known = it);
        model
    }

    #[inline]
    #[expect(clippy::indexing_slicing, reason = "an id is only used with the model that created it")]
    pub(super) fn message(&self, id: MessageId) -> &Message {
        &self.messages[id.0]
    }

    #[expect(clippy::indexing_slicing, reason = "an id is only used with the model that created it")]
    pub(super) fn enumeration(&self, id: EnumId) -> &Enum {
        &self.enums[id.0]
    }

    pub(super) fn message_id(&self, full_name: &str) -> Option<MessageId> {
        self.messages.binary_search_by_key(&full_name, |it| &it.full_name).ok().map(MessageId)
    }

    pub(super) fn message_named(&self, full_name: &str) -> Option<&Message> {
        self.message_id(full_name).map(|id| self.message(id))
    }

    pub(super) fn enum_named(&self, full_name: &str) -> Option<&Enum> {
        self.enums.get(self.enums.binary_search_by_key(&full_name, |it| &it.full_name).ok()?)
    }

    /// Returns the key and the value if the field is a map.
    pub(super) fn map_entry(&self, field: &Field) -> Option<(&Field, &Field)> {
        let (Kind::Message(id), Label::Repeated) = (field.kind, field.label) else { return None };
        match self.message(id) {
            Message { is_map_entry: true, fields, .. } => fields.first().zip(fields.last()),
            _ => None,
        }
    }

    /// Returns the type of a field as a text declares it, such as `repeated int32`.
    pub(super) fn declared_type(&self, field: &Field) -> String {
        if let Some((key, value)) = self.map_entry(field) {
            return format!("map<{}, {}>", self.type_name(key.kind), self.type_name(value.kind));
        }
        let label = match field.label {
            Label::Implicit => "",
            Label::Optional => "optional ",
            Label::Required(_) => "required ",
            Label::Repeated => "repeated ",
        };
        let group = if matches!(field.kind, Kind::Group(_)) { "group " } else { "" };
        format!("{label}{group}{}", self.type_name(field.kind))
    }

    pub(super) fn type_name(&self, kind: Kind) -> String {
        match kind {
            Kind::Scalar(scalar) => scalar_name(scalar),
            Kind::Enum(id) => self.enumeration(id).shown_name().to_owned(),
            Kind::Message(id) | Kind::Group(id) => self.message(id).shown_name().to_owned(),
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        /// For the allocator's own bytes, the sorted positions and the tree of indexes.
        const OVERHEAD: usize = 64;
        let field = |it: &Field| {
            let default = it.default.as_ref().map_or(0, String::len);
            size_of::<Field>() + it.name.len() + it.json_name.len() + default + OVERHEAD
        };
        let message = |it: &Message| {
            let oneofs: usize = it.oneofs.iter().map(|name| name.len() + OVERHEAD).sum();
            let parts = it.fields.iter().map(field).sum::<usize>() + oneofs + it.reserved.0.len() * 16;
            size_of::<Message>() + it.full_name.len() + parts + 2 * OVERHEAD
        };
        let enumeration = |it: &Enum| {
            let values: usize = it.values.iter().map(|(_, name)| name.len() + OVERHEAD).sum();
            size_of::<Enum>() + it.full_name.len() + values + it.reserved.0.len() * 16 + OVERHEAD
        };
        self.messages.iter().map(message).chain(self.enums.iter().map(enumeration)).sum()
    }
}

/// Returns the keyword of a scalar type.
pub(super) fn scalar_name(scalar: Type) -> String {
    scalar.as_str_name().trim_start_matches("TYPE_").to_ascii_lowercase()
}

/// The sorted full names, whose positions are the ids.
struct Names<'a> {
    messages: Vec<&'a String>,
    enums: Vec<&'a String>,
}

fn local_start(package: &str) -> usize {
    if package.is_empty() { 0 } else { original(package).len() + 1 }
}

fn positions_by<'a, T>(items: &'a [T], name: impl Fn(&'a T) -> &'a str) -> Vec<usize> {
    let mut positions: Vec<_> = (0..items.len()).collect();
    positions.sort_by_key(|at| items.get(*at).map(&name));
    positions
}

fn search<'a, T>(items: &'a [T], positions: &[usize], key: &str, name: fn(&T) -> &str) -> Option<&'a T> {
    let found = positions.binary_search_by_key(&Some(key), |at| items.get(*at).map(name)).ok()?;
    items.get(*positions.get(found)?)
}

impl Message {
    fn of(message: &MessageDescriptor, own: &FileDescriptor, names: &Names<'_>) -> Self {
        let declared = message.fields().map(|it| {
            Field::of(it.field_descriptor_proto(), &it.kind(), is_proto3(&it.parent_file()), names)
        });
        let extensions = message.extensions().map(|it| Field {
            name: it.json_name().to_owned(),
            json_name: it.json_name().to_owned(),
            has_presence: it.cardinality() != Cardinality::Repeated,
            oneof: None,
            ..Field::of(it.field_descriptor_proto(), &it.kind(), is_proto3(&it.parent_file()), names)
        });
        let mut fields: Vec<_> = declared.chain(extensions).collect();
        fields.sort_by_key(|field| field.number);
        let mut required_count = 0;
        for field in &mut fields {
            if let Label::Required(position) = &mut field.label {
                *position = required_count;
                required_count += 1;
            }
        }
        Self {
            full_name: original(message.full_name()).into_owned(),
            local_start: local_start(message.package_name()),
            is_own: message.parent_file() == *own,
            is_map_entry: message.is_map_entry(),
            well_known: None,
            by_json_name: positions_by(&fields, |field| &field.json_name),
            by_name: positions_by(&fields, |field| &field.name),
            fields,
            required_count,
            oneofs: message.oneofs().map(|oneof| oneof.name().to_owned()).collect(),
            reserved: Ranges::of_message(message),
        }
    }

    /// Returns the name without the package.
    pub(super) fn local_name(&self) -> &str {
        self.full_name.get(self.local_start..).unwrap_or_default()
    }

    /// Returns the full name only for an imported message.
    pub(super) fn shown_name(&self) -> &str {
        if self.is_own { self.local_name() } else { &self.full_name }
    }

    #[inline]
    pub(super) fn field(&self, number: u32) -> Option<&Field> {
        // Most messages number their fields from 1 without gaps.
        let expected = self.fields.get((number as usize).wrapping_sub(1)).filter(|it| it.number == number);
        expected.or_else(|| self.fields.get(self.fields.binary_search_by_key(&number, |it| it.number).ok()?))
    }

    /// Finds a field by its JSON name, or else by its declared name.
    pub(super) fn field_named(&self, name: &str) -> Option<&Field> {
        search(&self.fields, &self.by_json_name, name, |field| &field.json_name)
            .or_else(|| search(&self.fields, &self.by_name, name, |field| &field.name))
    }

    pub(super) fn oneof_name(&self, field: &Field) -> Option<&str> {
        self.oneofs.get(field.oneof?).map(String::as_str)
    }
}

impl Field {
    fn of(
        field: &FieldDescriptorProto,
        kind: &prost_reflect::Kind,
        is_proto3: bool,
        names: &Names<'_>,
    ) -> Self {
        let position = |names: &[&String], alias: &str| {
            let name = original(alias);
            names.partition_point(|candidate| candidate.as_str() < name.as_ref())
        };
        // Without presence, zero would be omitted although it is not the default.
        let has_other_default = kind.as_enum().is_some_and(|it| it.default_value().number() != 0);
        let kind = match kind {
            prost_reflect::Kind::Enum(it) => Kind::Enum(EnumId(position(&names.enums, it.full_name()))),
            prost_reflect::Kind::Message(it) => {
                let id = MessageId(position(&names.messages, it.full_name()));
                if field.r#type() == Type::Group { Kind::Group(id) } else { Kind::Message(id) }
            }
            _ => Kind::Scalar(field.r#type()),
        };
        let oneof = field.oneof_index.filter(|_| !field.proto3_optional()).map(|index| index as usize);
        let label = match field.label() {
            ProtoLabel::Repeated => Label::Repeated,
            ProtoLabel::Required => Label::Required(0),
            ProtoLabel::Optional if field.proto3_optional() || (!is_proto3 && oneof.is_none()) => {
                Label::Optional
            }
            ProtoLabel::Optional => Label::Implicit,
        };
        let wants_packing = field.options.as_ref().and_then(|options| options.packed).unwrap_or(is_proto3);
        Self {
            number: field.number() as u32,
            name: field.name().to_owned(),
            json_name: field.json_name().to_owned(),
            kind,
            label,
            oneof,
            is_packed: wants_packing && label == Label::Repeated && kind.wire_type().is_number(),
            is_proto3,
            has_presence: match label {
                Label::Repeated => false,
                Label::Implicit if has_other_default => true,
                Label::Implicit => oneof.is_some() || matches!(kind, Kind::Message(_) | Kind::Group(_)),
                Label::Optional | Label::Required(_) => true,
            },
            default: default_literal(field),
        }
    }

    /// Whether a value of this field is a packed list. A reader accepts one for any list of
    /// numbers.
    #[inline]
    pub(super) fn is_packed_list(&self, value: &Value<'_>) -> bool {
        value.wire_type == WireType::Delimited
            && self.label == Label::Repeated
            && self.kind.wire_type().is_number()
    }
}

impl Kind {
    #[inline]
    pub(super) fn wire_type(self) -> WireType {
        match self {
            Self::Message(_) | Self::Scalar(Type::String | Type::Bytes) => WireType::Delimited,
            Self::Group(_) => WireType::Group,
            Self::Scalar(Type::Double | Type::Fixed64 | Type::Sfixed64) => WireType::Fixed64,
            Self::Scalar(Type::Float | Type::Fixed32 | Type::Sfixed32) => WireType::Fixed32,
            Self::Scalar(_) | Self::Enum(_) => WireType::Varint,
        }
    }

    /// Returns one member of the group of scalars that can read each other's values.
    pub(super) fn scalar_group(self) -> Option<Type> {
        Some(match self {
            Self::Message(_) | Self::Group(_) => return None,
            Self::Enum(_) | Self::Scalar(Type::Int64 | Type::Uint32 | Type::Uint64 | Type::Bool) => {
                Type::Int32
            }
            Self::Scalar(Type::Sint64) => Type::Sint32,
            Self::Scalar(Type::Sfixed32) => Type::Fixed32,
            Self::Scalar(Type::Sfixed64) => Type::Fixed64,
            Self::Scalar(Type::Bytes) => Type::String,
            Self::Scalar(other) => other,
        })
    }

    /// Returns the smallest and the largest value of an integer, a bool or an enum.
    pub(super) fn range(self) -> Option<(i128, i128)> {
        Some(match self {
            Self::Enum(_) | Self::Scalar(Type::Int32 | Type::Sint32 | Type::Sfixed32) => {
                (i32::MIN.into(), i32::MAX.into())
            }
            Self::Scalar(Type::Int64 | Type::Sint64 | Type::Sfixed64) => (i64::MIN.into(), i64::MAX.into()),
            Self::Scalar(Type::Uint32 | Type::Fixed32) => (0, u32::MAX.into()),
            Self::Scalar(Type::Uint64 | Type::Fixed64) => (0, u64::MAX.into()),
            Self::Scalar(Type::Bool) => (0, 1),
            _ => return None,
        })
    }

    /// Returns the integer that a reader of this type gets. Like all readers, it drops excess bits.
    pub(super) fn integer(self, bits: u64) -> i128 {
        let unzigzag = |bits: u64| i128::from((bits >> 1) as i64 ^ -((bits & 1) as i64));
        match self {
            Self::Enum(_) | Self::Scalar(Type::Int32 | Type::Sfixed32) => (bits as i32).into(),
            Self::Scalar(Type::Int64 | Type::Sfixed64) => (bits as i64).into(),
            Self::Scalar(Type::Uint32) => (bits as u32).into(),
            Self::Scalar(Type::Sint32) => unzigzag((bits as u32).into()),
            Self::Scalar(Type::Sint64) => unzigzag(bits),
            Self::Scalar(Type::Bool) => (bits != 0).into(),
            _ => bits.into(),
        }
    }
}

impl Enum {
    fn of(declared: &EnumDescriptor, own: &FileDescriptor) -> Self {
        let values = declared.enum_descriptor_proto().value.iter();
        let mut values: Vec<_> =
            values.map(|value| (value.number(), original(value.name()).into_owned())).collect();
        let default = values.first().map_or(0, |(number, _)| *number);
        values.sort_by_key(|(number, _)| *number);
        Self {
            full_name: original(declared.full_name()).into_owned(),
            local_start: local_start(declared.package_name()),
            is_own: declared.parent_file() == *own,
            by_name: positions_by(&values, |(_, name)| name),
            values,
            default,
            reserved: Ranges::of_enum(declared),
        }
    }

    /// Returns the full name only for an imported enum.
    pub(super) fn shown_name(&self) -> &str {
        self.full_name.get(if self.is_own { self.local_start } else { 0 }..).unwrap_or_default()
    }

    pub(super) fn name_of(&self, number: i32) -> Option<&str> {
        let first = self.values.get(self.values.partition_point(|value| value.0 < number));
        first.filter(|value| value.0 == number).map(|value| value.1.as_str())
    }

    pub(super) fn number_of(&self, name: &str) -> Option<i32> {
        search(&self.values, &self.by_name, name, |value| &value.1).map(|value| value.0)
    }

    /// Whether JSON has `null` for its value.
    pub(super) fn is_null_value(&self) -> bool {
        self.full_name == "google.protobuf.NullValue"
    }
}
