//! Prints a linked file, as text or in its normal form.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use common::CollectTree;
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, Kind, MessageDescriptor,
    OneofDescriptor, ServiceDescriptor,
    prost_types::{
        FieldDescriptorProto,
        field_descriptor_proto::{Label, Type},
    },
};

use super::{
    camel_case,
    link::{Linked, is_proto3},
    model::{Ranges, scalar_name},
    options::{assignments, check_printed_size, default_literal, quoted},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// A text that is parsed to the same descriptor, with the same index for each message.
    Text,
    /// Sorts all declarations whose order has no effect. Fingerprints depend on each byte of it.
    Normal,
}

pub(super) fn file(linked: &Linked, style: Style) -> Result<String, String> {
    let file = &linked.file;
    let is_proto3 = is_proto3(file);
    let mut printer = Printer { out: String::new(), depth: 0, style, is_proto3 };
    printer.line(&format!("syntax = \"proto{}\";", if is_proto3 { 3 } else { 2 }))?;
    if !file.package_name().is_empty() {
        printer.line(&format!("package {};", file.package_name()))?;
    }
    let header = &linked.header;
    for (index, name) in printer.ordered((0..).zip(&header.dependency), |(_, name)| *name) {
        let public = if header.public_dependency.contains(&index) { "public " } else { "" };
        let weak = if header.weak_dependency.contains(&index) { "weak " } else { "" };
        printer.line(&format!("import {public}{weak}{};", quoted(name)))?;
    }
    printer.options(&file.options())?;
    let mut scope = Scope { pending: file.messages().enumerate().collect(), short_maps: BTreeSet::new() };
    printer.rest_of_scope(&mut scope, file.extensions(), file.enums())?;
    for service in printer.ordered(file.services(), |it| it.name().to_owned()) {
        printer.service(&service)?;
    }
    printer.out.shrink_to_fit();
    Ok(printer.out)
}

struct Printer {
    out: String,
    depth: usize,
    style: Style,
    is_proto3: bool,
}

/// The body of a file or of a message.
struct Scope {
    /// The messages that are not printed yet, with their indexes.
    pending: VecDeque<(usize, MessageDescriptor)>,
    /// The numbers of the fields that are printed as `map<>`.
    short_maps: BTreeSet<u32>,
}

impl Scope {
    /// A text has the entries of `map<>` behind the declared messages. If that would change an
    /// index, the entries are declared in their positions, which `protoc` and Go do not accept.
    fn of(message: &MessageDescriptor, style: Style) -> Self {
        let pending: VecDeque<_> = message.child_messages().enumerate().collect();
        let maps: Vec<_> = declared_fields(message).filter(has_generated_entry).collect();
        let last = pending.iter().skip(pending.len().saturating_sub(maps.len()));
        let keeps_indexes =
            maps.iter().map(FieldDescriptor::kind).eq(last.map(|(_, entry)| Kind::Message(entry.clone())));
        let short_maps = maps.iter().filter(|_| keeps_indexes && style == Style::Text);
        Self { short_maps: short_maps.map(FieldDescriptor::number).collect_tree(), pending }
    }
}

fn declared_fields(message: &MessageDescriptor) -> impl Iterator<Item = FieldDescriptor> {
    message.descriptor_proto().field.iter().filter_map(|field| message.get_field(field.number() as u32))
}

/// Whether `map<>` declares exactly this field and its entry.
fn has_generated_entry(field: &FieldDescriptor) -> bool {
    let Kind::Message(entry) = field.kind() else { return false };
    let is_plain = |it: &FieldDescriptorProto, name| it.name() == name && it.options.is_none();
    field.is_map()
        && entry.name() == format!("{}Entry", camel_case(&format!("_{}", field.name())))
        && entry.descriptor_proto().enum_type.is_empty()
        && matches!(entry.descriptor_proto().field.as_slice(),
            [key, value] if key.number() == 1 && is_plain(key, "key") && is_plain(value, "value"))
}

fn type_name(field: &FieldDescriptorProto) -> String {
    if field.type_name().is_empty() { scalar_name(field.r#type()) } else { field.type_name().to_owned() }
}

fn bracketed(options: &[String]) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}

/// A message set has numbers that only `max` can express.
fn range(start: i64, end: i64, max: i64) -> String {
    match end {
        _ if start == end => start.to_string(),
        _ if end >= max => format!("{start} to max"),
        _ => format!("{start} to {end}"),
    }
}

const FIELD_NUMBER_MAX: i64 = (1 << 29) - 1;

impl Printer {
    fn line(&mut self, text: &str) -> Result<(), String> {
        if self.style == Style::Text {
            if self.depth == 0 && text.ends_with('{') {
                self.out.push('\n');
            }
            self.out.extend(std::iter::repeat_n("  ", self.depth));
        }
        self.out.extend([text, "\n"]);
        check_printed_size(self.out.len())
    }

    fn block(
        &mut self,
        head: &str,
        body: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        self.line(&format!("{head} {{"))?;
        self.depth += 1;
        body(self)?;
        self.depth -= 1;
        self.line("}")
    }

    /// Sorts declarations for the normal form.
    fn ordered<T, K: Ord>(&self, items: impl Iterator<Item = T>, key: impl FnMut(&T) -> K) -> Vec<T> {
        let mut items: Vec<_> = items.collect();
        if self.style == Style::Normal {
            items.sort_by_cached_key(key);
        }
        items
    }

    fn options(&mut self, options: &DynamicMessage) -> Result<(), String> {
        assignments(options)?.iter().try_for_each(|option| self.line(&format!("option {option};")))
    }

    fn rest_of_scope(
        &mut self,
        scope: &mut Scope,
        extensions: impl Iterator<Item = ExtensionDescriptor>,
        enums: impl Iterator<Item = EnumDescriptor>,
    ) -> Result<(), String> {
        for extension in self.ordered(extensions, |it| it.name().to_owned()) {
            let field = extension.field_descriptor_proto();
            self.messages_before(field, scope)?;
            let head = format!("extend {}", field.extendee());
            self.block(&head, |printer| printer.field(field, &extension.options(), scope))?;
        }
        let is_entry = |(_, it): &(usize, MessageDescriptor)| it.is_map_entry().then(|| it.name().to_owned());
        for (index, message) in self.ordered(scope.pending.drain(..), is_entry) {
            self.message(index, &message)?;
        }
        self.ordered(enums, |it| it.name().to_owned()).iter().try_for_each(|it| self.enumeration(it))
    }

    fn message(&mut self, index: usize, message: &MessageDescriptor) -> Result<(), String> {
        // No record has the index of a map entry.
        let has_index = self.style == Style::Normal && !message.is_map_entry();
        let index = if has_index { format!(" = {index}") } else { String::new() };
        self.block(&format!("message {}{index}", message.name()), |printer| printer.message_body(message))
    }

    fn message_body(&mut self, message: &MessageDescriptor) -> Result<(), String> {
        self.options(&message.options())?;
        let mut scope = Scope::of(message, self.style);
        let fields = self.ordered(declared_fields(message), FieldDescriptor::number);
        let oneof_of = |field: &FieldDescriptor| {
            let field = field.field_descriptor_proto();
            field.oneof_index.filter(|_| !field.proto3_optional())
        };
        let mut members: BTreeMap<_, Vec<_>> = BTreeMap::new();
        fields.iter().for_each(|field| members.entry(oneof_of(field)).or_default().push(field));
        for field in &fields {
            let Some(oneof) = oneof_of(field).and_then(|_| field.containing_oneof()) else {
                self.messages_before(field.field_descriptor_proto(), &mut scope)?;
                self.field(field.field_descriptor_proto(), &field.options(), &mut scope)?;
                continue;
            };
            if let Some(members) = members.remove(&oneof_of(field)) {
                self.oneof(&oneof, &members, &mut scope)?;
            }
        }
        self.rest_of_scope(&mut scope, message.child_extensions(), message.child_enums())?;
        self.extension_ranges(message)?;
        let declared = message.reserved_ranges().map(|it| (it.start.into(), i64::from(it.end) - 1)).collect();
        self.reserved(declared, Ranges::of_message(message), FIELD_NUMBER_MAX, message.reserved_names())
    }

    fn oneof(
        &mut self,
        oneof: &OneofDescriptor,
        members: &[&FieldDescriptor],
        scope: &mut Scope,
    ) -> Result<(), String> {
        if let Some(group) = members.iter().find(|field| field.is_group()) {
            self.messages_before(group.field_descriptor_proto(), scope)?;
        }
        self.block(&format!("oneof {}", oneof.name()), |printer| {
            printer.options(&oneof.options())?;
            members.iter().try_for_each(|it| printer.field(it.field_descriptor_proto(), &it.options(), scope))
        })
    }

    /// Whether the field also declares its message, which then gets the next index.
    fn declares_message(&self, field: &FieldDescriptorProto, scope: &Scope) -> bool {
        let is_map = field.extendee.is_none() && scope.short_maps.contains(&(field.number() as u32));
        self.style == Style::Text && (is_map || field.r#type() == Type::Group)
    }

    fn messages_before(&mut self, field: &FieldDescriptorProto, scope: &mut Scope) -> Result<(), String> {
        let own = field.type_name().trim_start_matches('.');
        while self.declares_message(field, scope)
            && let Some((index, message)) = scope.pending.pop_front_if(|(_, it)| it.full_name() != own)
        {
            self.message(index, &message)?;
        }
        Ok(())
    }

    fn field(
        &mut self,
        field: &FieldDescriptorProto,
        options: &DynamicMessage,
        scope: &mut Scope,
    ) -> Result<(), String> {
        let name = field.name();
        let number = field.number();
        let mut settings = Vec::from_iter(default_literal(field).map(|it| format!("default = {it}")));
        if field.extendee.is_none() && field.json_name() != camel_case(name) {
            settings.push(format!("json_name = {}", quoted(field.json_name())));
        }
        settings.extend(assignments(options)?);
        let settings = bracketed(&settings);
        let label = match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if field.proto3_optional() => "optional ",
            Label::Optional if self.is_proto3 || field.oneof_index.is_some() => "",
            Label::Optional => "optional ",
        };
        if !self.declares_message(field, scope) {
            let group = if field.r#type() == Type::Group { "group " } else { "" };
            return self.line(&format!("{label}{group}{} {name} = {number}{settings};", type_name(field)));
        }
        let own = field.type_name().trim_start_matches('.');
        let Some((_, message)) = scope.pending.pop_front_if(|(_, it)| it.full_name() == own) else {
            return Err(format!("{name}: a group must be declared next to its field, and in the same order"));
        };
        match message.descriptor_proto().field.as_slice() {
            [key, value] if field.r#type() != Type::Group => self.line(&format!(
                "map<{}, {}> {name} = {number}{settings};",
                type_name(key),
                type_name(value)
            )),
            _ => {
                let head = format!("{label}group {} = {number}{settings}", message.name());
                self.block(&head, |printer| printer.message_body(&message))
            }
        }
    }

    /// The options of a range are omitted. They only instruct the compiler.
    fn extension_ranges(&mut self, message: &MessageDescriptor) -> Result<(), String> {
        for it in self.ordered(message.extension_ranges(), |it| it.start) {
            self.line(&format!(
                "extensions {};",
                range(it.start.into(), i64::from(it.end) - 1, FIELD_NUMBER_MAX)
            ))?;
        }
        Ok(())
    }

    fn reserved<'a>(
        &mut self,
        declared: Vec<(i64, i64)>,
        joined: Ranges,
        max: i64,
        names: impl Iterator<Item = &'a str>,
    ) -> Result<(), String> {
        for (start, end) in if self.style == Style::Normal { joined.0 } else { declared } {
            self.line(&format!("reserved {};", range(start, end, max)))?;
        }
        self.ordered(names, |name| *name)
            .iter()
            .try_for_each(|it| self.line(&format!("reserved {};", quoted(it))))
    }

    fn enumeration(&mut self, declared: &EnumDescriptor) -> Result<(), String> {
        self.block(&format!("enum {}", declared.name()), |printer| {
            printer.options(&declared.options())?;
            let values = declared.enum_descriptor_proto().value.iter();
            let values = values.filter_map(|value| declared.get_value_by_name(value.name())).enumerate();
            // The first value is the default.
            for (_, value) in printer.ordered(values, |(index, value)| (*index > 0, value.number())) {
                let options = bracketed(&assignments(&value.options())?);
                printer.line(&format!("{} = {}{options};", value.name(), value.number()))?;
            }
            let ranges = declared.reserved_ranges().map(|it| ((*it.start()).into(), (*it.end()).into()));
            let joined = Ranges::of_enum(declared);
            printer.reserved(ranges.collect(), joined, i32::MAX.into(), declared.reserved_names())
        })
    }

    fn service(&mut self, service: &ServiceDescriptor) -> Result<(), String> {
        self.block(&format!("service {}", service.name()), |printer| {
            printer.options(&service.options())?;
            for method in printer.ordered(service.methods(), |it| it.name().to_owned()) {
                let stream = |is_stream| if is_stream { "stream " } else { "" };
                let input =
                    format!("{}.{}", stream(method.is_client_streaming()), method.input().full_name());
                let output =
                    format!("{}.{}", stream(method.is_server_streaming()), method.output().full_name());
                let head = format!("rpc {}({input}) returns ({output})", method.name());
                if assignments(&method.options())?.is_empty() {
                    printer.line(&format!("{head};"))?;
                } else {
                    printer.block(&head, |printer| printer.options(&method.options()))?;
                }
            }
            Ok(())
        })
    }
}
