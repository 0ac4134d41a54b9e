//! Prints a linked file so that all spellings of it are equal. It sorts each declaration whose
//! order has no effect. Stored fingerprints depend on each byte of the result.

use std::collections::BTreeMap;

use prost_reflect::{
    DynamicMessage, EnumDescriptor, EnumValueDescriptor, ExtensionDescriptor, FieldDescriptor,
    MessageDescriptor, ServiceDescriptor,
    prost_types::{
        FieldDescriptorProto,
        field_descriptor_proto::{Label, Type},
    },
};

use super::{
    camel_case,
    indexes::Numbering,
    link::{Linked, is_proto3},
    model::{Ranges, scalar_name},
    options::{assignments, check_printed_size, default_literal, quoted},
};

const FIELD_NUMBER_MAX: i64 = (1 << 29) - 1;

pub(super) fn of(linked: &Linked, numbering: Numbering) -> Result<String, String> {
    let file = &linked.file;
    let is_proto3 = is_proto3(file);
    let mut printer = Printer { out: String::new(), numbering, is_proto3 };
    printer.line(&format!("syntax = \"proto{}\";", if is_proto3 { 3 } else { 2 }))?;
    if !file.package_name().is_empty() {
        printer.line(&format!("package {};", file.package_name()))?;
    }
    let header = &linked.header;
    for (index, name) in sorted((0..).zip(&header.dependency), |(_, name)| *name) {
        let public = if header.public_dependency.contains(&index) { "public " } else { "" };
        let weak = if header.weak_dependency.contains(&index) { "weak " } else { "" };
        printer.line(&format!("import {public}{weak}{};", quoted(name)))?;
    }
    printer.options(&file.options())?;
    printer.declarations(file.extensions(), file.messages(), file.enums())?;
    for service in sorted(file.services(), |it| it.name().to_owned()) {
        printer.service(&service)?;
    }
    printer.out.shrink_to_fit();
    Ok(printer.out)
}

struct Printer {
    out: String,
    numbering: Numbering,
    is_proto3: bool,
}

fn sorted<T, K: Ord>(items: impl Iterator<Item = T>, key: impl FnMut(&T) -> K) -> Vec<T> {
    let mut items: Vec<_> = items.collect();
    items.sort_by_cached_key(key);
    items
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

impl Printer {
    fn line(&mut self, text: &str) -> Result<(), String> {
        self.out.extend([text, "\n"]);
        check_printed_size(self.out.len())
    }

    fn block(
        &mut self,
        head: &str,
        body: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        self.line(&format!("{head} {{"))?;
        body(self)?;
        self.line("}")
    }

    fn options(&mut self, options: &DynamicMessage) -> Result<(), String> {
        assignments(options)?.iter().try_for_each(|option| self.line(&format!("option {option};")))
    }

    fn declarations(
        &mut self,
        extensions: impl Iterator<Item = ExtensionDescriptor>,
        messages: impl Iterator<Item = MessageDescriptor>,
        enums: impl Iterator<Item = EnumDescriptor>,
    ) -> Result<(), String> {
        for extension in sorted(extensions, |it| it.name().to_owned()) {
            let field = extension.field_descriptor_proto();
            let head = format!("extend {}", field.extendee());
            self.block(&head, |printer| printer.field(field, &extension.options()))?;
        }
        let is_entry = |(_, it): &(usize, MessageDescriptor)| it.is_map_entry().then(|| it.name().to_owned());
        for (index, message) in sorted(self.numbering.enumerate(messages), is_entry) {
            // No record has the index of a map entry.
            let index = if message.is_map_entry() { String::new() } else { format!(" = {index}") };
            self.block(&format!("message {}{index}", message.name()), |printer| printer.message(&message))?;
        }
        sorted(enums, |it| it.name().to_owned()).iter().try_for_each(|it| self.enumeration(it))
    }

    fn message(&mut self, message: &MessageDescriptor) -> Result<(), String> {
        self.options(&message.options())?;
        let fields = sorted(message.fields(), FieldDescriptor::number);
        let oneof_of = |field: &FieldDescriptor| {
            let field = field.field_descriptor_proto();
            field.oneof_index.filter(|_| !field.proto3_optional())
        };
        let mut members: BTreeMap<_, Vec<_>> = BTreeMap::new();
        fields.iter().for_each(|field| members.entry(oneof_of(field)).or_default().push(field));
        for field in &fields {
            let Some(oneof) = oneof_of(field).and_then(|_| field.containing_oneof()) else {
                self.field(field.field_descriptor_proto(), &field.options())?;
                continue;
            };
            if let Some(members) = members.remove(&oneof_of(field)) {
                self.block(&format!("oneof {}", oneof.name()), |printer| {
                    printer.options(&oneof.options())?;
                    members
                        .iter()
                        .try_for_each(|it| printer.field(it.field_descriptor_proto(), &it.options()))
                })?;
            }
        }
        self.declarations(message.child_extensions(), message.child_messages(), message.child_enums())?;
        // The options of a range are omitted. They only instruct the compiler.
        for it in sorted(message.extension_ranges(), |it| it.start) {
            let range = range(it.start.into(), i64::from(it.end) - 1, FIELD_NUMBER_MAX);
            self.line(&format!("extensions {range};"))?;
        }
        self.reserved(Ranges::of_message(message), FIELD_NUMBER_MAX, message.reserved_names())
    }

    fn field(&mut self, field: &FieldDescriptorProto, options: &DynamicMessage) -> Result<(), String> {
        let name = field.name();
        let mut settings = Vec::from_iter(default_literal(field).map(|it| format!("default = {it}")));
        if field.extendee.is_none() && field.json_name() != camel_case(name) {
            settings.push(format!("json_name = {}", quoted(field.json_name())));
        }
        settings.extend(assignments(options)?);
        let label = match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if field.proto3_optional() => "optional ",
            Label::Optional if self.is_proto3 || field.oneof_index.is_some() => "",
            Label::Optional => "optional ",
        };
        let group = if field.r#type() == Type::Group { "group " } else { "" };
        let kind = match field.type_name() {
            "" => scalar_name(field.r#type()),
            named => named.to_owned(),
        };
        self.line(&format!("{label}{group}{kind} {name} = {}{};", field.number(), bracketed(&settings)))
    }

    fn reserved<'a>(
        &mut self,
        ranges: Ranges,
        max: i64,
        names: impl Iterator<Item = &'a str>,
    ) -> Result<(), String> {
        for (start, end) in ranges.0 {
            self.line(&format!("reserved {};", range(start, end, max)))?;
        }
        sorted(names, |name| *name).iter().try_for_each(|it| self.line(&format!("reserved {};", quoted(it))))
    }

    fn enumeration(&mut self, declared: &EnumDescriptor) -> Result<(), String> {
        self.block(&format!("enum {}", declared.name()), |printer| {
            printer.options(&declared.options())?;
            let values = declared.enum_descriptor_proto().value.iter();
            let values = values.filter_map(|value| declared.get_value_by_name(value.name())).enumerate();
            // The first value is the default, and the first name of a number is shown.
            let is_normalized = printer.numbering == Numbering::Normalized;
            let position = |(index, value): &(usize, EnumValueDescriptor)| {
                (*index > 0 || is_normalized, value.number(), is_normalized.then(|| value.name().to_owned()))
            };
            for (_, value) in sorted(values, position) {
                let options = bracketed(&assignments(&value.options())?);
                printer.line(&format!("{} = {}{options};", value.name(), value.number()))?;
            }
            printer.reserved(Ranges::of_enum(declared), i32::MAX.into(), declared.reserved_names())
        })
    }

    fn service(&mut self, service: &ServiceDescriptor) -> Result<(), String> {
        self.block(&format!("service {}", service.name()), |printer| {
            printer.options(&service.options())?;
            for method in sorted(service.methods(), |it| it.name().to_owned()) {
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
