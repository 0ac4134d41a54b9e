//! Reduces a file that `protoc` refuses to the declarations that its records depend on.
//!
//! Confluent's registry checks only that each type exists in some reference or built-in file. Its
//! clients skip options and imports that they do not know, so such files are in use.

use std::collections::{BTreeMap, BTreeSet};

use common::CollectTree;

use super::{Block, Field, File, Setting, Span, Value};
use crate::protobuf::{aliases, builtin, camel_case, source::is_confluent_option};

/// The standard options that change how a record is encoded or shown.
const ESSENTIAL_OPTIONS: [&str; 4] = ["map_entry", "packed", "default", "json_name"];

impl File {
    /// Returns a text with the same messages and indexes. It imports the files that exist, those in
    /// `more_imports`, and the built-in ones whose types it uses.
    pub(in crate::protobuf) fn simplified<'a>(
        mut self,
        exists: impl Fn(&str) -> bool,
        more_imports: impl Iterator<Item = &'a str>,
    ) -> Result<String, String> {
        self.imports.append(&mut self.weak_imports);
        self.imports.extend(more_imports.map(str::to_owned));
        let mut built_in = BTreeSet::new();
        simplify(&mut self.body, self.syntax.as_deref() == Some("proto3"), &mut built_in);
        self.package = self.package.as_deref().map(|package| aliases::of_path(package).into_owned());
        // A copy of a built-in file would declare its types twice.
        let package = self.package.clone().unwrap_or_default().replace('.', "/");
        self.imports
            .extend(built_in.into_iter().filter(|it| it.rsplit_once('/').unzip().0 != Some(&package)));
        let mut seen = BTreeSet::new();
        for imports in [&mut self.public_imports, &mut self.imports] {
            imports.retain(|name| exists(name) && seen.insert(name.clone()));
        }
        self.print()
    }
}

fn simplify(block: &mut Block, is_proto3: bool, built_in: &mut BTreeSet<String>) {
    keep_essential(&mut block.options);
    keep_unused_numbers(block);
    block.extensions.iter_mut().for_each(|(_, options)| options.clear());
    block.methods.iter_mut().for_each(|method| method.options.clear());
    block.oneofs.retain(|oneof| !(oneof.fields.is_empty() && oneof.groups.is_empty()));
    block.fields.iter_mut().for_each(|field| simplify_field(field, is_proto3));
    let Block { fields, oneofs, groups, extends, messages, enums, services, methods, .. } = block;
    let of_methods = methods.iter_mut().flat_map(|method| &mut method.types).map(|(_, name)| name);
    let of_fields = fields.iter_mut().map(|field| &mut field.type_name);
    for name in of_fields.chain(of_methods).chain(extends.iter_mut().map(|extend| &mut extend.name)) {
        built_in.extend(builtin::file_with(name));
        *name = aliases::of_path(name).into_owned();
    }
    let groups = groups.iter_mut().map(|(_, body)| body);
    for nested in groups.chain(oneofs).chain(extends).chain(messages).chain(enums).chain(services) {
        simplify(nested, is_proto3, built_in);
    }
    block.messages.iter_mut().for_each(separate_json_names);
    separate_enum_values(block);
}

/// Removes the reservations of names, and those that overlap a field or each other.
fn keep_unused_numbers(block: &mut Block) {
    let fields = block.fields.iter().chain(block.oneofs.iter().flat_map(|oneof| &oneof.fields));
    let mut ends: BTreeMap<_, _> = fields.map(|field| (field.number, field.number)).collect_tree();
    let mut is_free = |start: i64, end: i64| {
        let is_free = ends.range(..=end).next_back().is_none_or(|(_, taken)| *taken < start);
        is_free && start <= end && ends.insert(start, end).is_none()
    };
    let spans = block.reserved.drain(..).flatten().filter(|span| match span {
        Span::Number(number) => is_free(*number, *number),
        Span::Range(start, end) => is_free(*start, *end),
        Span::Name(_) => false,
    });
    block.reserved = spans.map(|span| vec![span]).collect();
}

/// In Java, each enum is the scope of its values, and several values can have one number.
fn separate_enum_values(parent: &mut Block) {
    let others = parent.messages.iter().chain(&parent.enums).map(|it| it.name.clone());
    let mut names: BTreeSet<_> = others.chain(parent.fields.iter().map(|it| it.name.clone())).collect_tree();
    for (position, it) in parent.enums.iter_mut().enumerate() {
        for value in &mut it.fields {
            if !names.insert(value.name.clone()) {
                value.name = aliases::of_value(&value.name, position);
            }
        }
        if it.fields.iter().map(|value| value.number).collect_tree::<BTreeSet<_>>().len() < it.fields.len() {
            it.options.push(Setting::standard("allow_alias", Value::Word("true".to_owned())));
        }
    }
}

/// Connectors generate fields such as `order_id` and `orderId`. Both then keep their names in JSON.
fn separate_json_names(message: &mut Block) {
    let json_name = |field: &Field| match field.options.iter().find(|it| it.name == "json_name") {
        Some(Setting { value: Value::Text(name), .. }) => name.clone(),
        _ => camel_case(&field.name),
    };
    let in_oneofs = message.oneofs.iter_mut().flat_map(|oneof| &mut oneof.fields);
    let mut by_name: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for field in message.fields.iter_mut().chain(in_oneofs) {
        by_name.entry(json_name(field)).or_default().push(field);
    }
    for field in by_name.into_values().filter(|fields| fields.len() > 1).flatten() {
        field.options.retain(|it| it.name != "json_name");
        field.options.push(Setting::standard("json_name", Value::Text(field.name.clone())));
    }
}

fn simplify_field(field: &mut Field, is_proto3: bool) {
    keep_essential(&mut field.options);
    field.options.retain(|it| !(is_proto3 && it.name == "default"));
    for default in field.options.iter_mut().filter(|it| it.name == "default") {
        match (field.type_name.as_str(), &mut default.value) {
            ("bytes", Value::Word(word)) if !word.starts_with('"') => *word = format!("\"{word}\""),
            // Normalization prints all digits of a large number, which exceed an integer.
            ("float" | "double", Value::Word(word)) if let Ok(number) = word.parse::<f64>() => {
                *word = format!("{number:?}").to_lowercase();
            }
            ("string", Value::Text(text)) => text.retain(|character| character != '\0'),
            _ => {}
        }
    }
}

/// Clients encrypt fields by the tags in Confluent's options, so those must be valid.
fn keep_essential(options: &mut Vec<Setting>) {
    options.retain(|it| match it.is_extension {
        true => is_confluent_option(it.name.trim_start_matches('.')),
        false => ESSENTIAL_OPTIONS.contains(&it.name.as_str()),
    });
}
