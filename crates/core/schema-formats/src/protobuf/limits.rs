//! The checks that run before `protox` and `prost-reflect` see a file.
//!
//! These libraries expect files from a trusted author. They panic on some invalid declarations,
//! recurse through the values of options, and have loops whose time is the product of two counts.

use std::collections::BTreeSet;

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, UninterpretedOption,
    field_descriptor_proto::{Label, Type},
};

use super::{
    qualified,
    visit::{is_options_message, visit_options},
    wire::{Reader, WireType, excerpt},
};
use crate::error::InvalidSchema;

pub(super) const NO_EDITIONS: &str = "Protobuf editions are not supported; use the syntax proto2 or proto3";

/// The longest full name, import path or JSON name, in bytes. Each declaration stores its full
/// name.
const NAME_BYTES_MAX: usize = 512;

/// The deepest nesting of messages, which is that of `protoc`, and of the value of an option.
const DEPTH_MAX: usize = 31;

/// The work for a schema and its imports, in units of about 1 µs.
const WORK_MAX: usize = 700_000;

/// The memory that the libraries fill in one unit of work, apart from searches.
const BYTES_PER_WORK: usize = 256;

/// The work for one declaration, without that for its tokens.
const DECLARATION_WORK: usize = 8;

/// The work for finding a long name from a deep scope.
const SEARCH_WORK: usize = 32;

/// Counts the work that the libraries will do for all files of one schema.
#[derive(Debug, Clone, Default)]
pub(super) struct Budget {
    /// All work so far.
    pub(super) total: usize,
    /// The most memory that the libraries may need.
    pub(super) bytes_max: usize,
    linear: usize,
    option_values: usize,
    defaults: usize,
    largest_oneof: usize,
    largest_enum: usize,
    most_ranges: usize,
    /// The short name of the extended message, and the number.
    extensions: BTreeSet<(String, i32)>,
    /// Whether the last checked file declares a message such as `google.protobuf.FieldOptions`.
    pub(super) redefines_options: bool,
}

/// Splits a text into words, strings and punctuation, without comments.
pub(super) fn tokens(text: &str) -> impl Iterator<Item = &[u8]> {
    let mut rest = text.as_bytes();
    std::iter::from_fn(move || {
        loop {
            rest = rest.trim_ascii_start();
            let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || b"_.".contains(byte);
            let (length, is_comment) = match rest {
                [] => return None,
                [b'/', b'/', ..] | [b'#', ..] => (rest.iter().position(|byte| *byte == b'\n'), true),
                [b'/', b'*', body @ ..] => {
                    (body.windows(2).position(|it| it == b"*/").map(|at| at + 4), true)
                }
                [quote @ (b'"' | b'\''), body @ ..] => {
                    let mut is_escaped = false;
                    let end = body.iter().position(|byte| {
                        let is_end = (byte == quote && !is_escaped) || *byte == b'\n';
                        is_escaped = *byte == b'\\' && !is_escaped;
                        is_end
                    });
                    (end.map(|at| at + 2), false)
                }
                [first, ..] if is_word(first) => (rest.iter().position(|byte| !is_word(byte)), false),
                _ => (Some(1), false),
            };
            let (token, after) = rest.split_at_checked(length.unwrap_or(rest.len()))?;
            rest = after;
            if !is_comment {
                return Some(token);
            }
        }
    })
}

impl Budget {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, ..Self::default() }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.total > WORK_MAX || self.linear * BYTES_PER_WORK > self.bytes_max
    }

    fn spend(&mut self, work: usize) -> Result<(), String> {
        self.linear = self.linear.saturating_add(work);
        let searches = [
            (self.option_values, self.extensions.len() + self.largest_oneof, 32),
            (self.extensions.len(), self.most_ranges, 256),
            (self.defaults, self.largest_enum, 128),
        ];
        self.total = searches.iter().fold(self.linear, |sum, (count, length, per_unit)| {
            sum.saturating_add(count * length / per_unit)
        });
        if !self.is_exhausted() {
            return Ok(());
        }
        if self.total <= WORK_MAX {
            return Err(InvalidSchema::exceeds_memory(self.bytes_max).0);
        }
        Err("the schema and its imports are too complex; the maximum is about 40,000 fields, or fewer with \
             many options, ranges or long names. Remove the declarations that records do not use"
            .to_owned())
    }

    pub(super) fn check_text(&mut self, text: &str) -> Result<(), String> {
        // `protox` copies the options in `extensions 1, 2, 3 [...]` for each range.
        let mut ranges = 0;
        let mut copies = 1;
        let mut brackets = 0_usize;
        let mut work = text.len() / 64;
        for token in tokens(text) {
            match token {
                b"extensions" if brackets == 0 => ranges = ranges.max(1),
                b"," if brackets == 0 && ranges > 0 => ranges += 1,
                b";" if brackets == 0 => (ranges, copies) = (0, 1),
                b"[" => (brackets, copies) = (brackets + 1, ranges.max(1)),
                b"]" => brackets = brackets.saturating_sub(1),
                _ => {}
            }
            // In the value of an option, it prints `1e300` with all digits.
            let is_large_float = matches!(token, [b'0'..=b'9' | b'.', ..])
                && token.iter().all(|byte| b"0123456789.eEfF".contains(byte))
                && token.iter().any(|byte| b"eE".contains(byte));
            let dots = token.iter().filter(|byte| **byte == b'.').count();
            let weight = if is_large_float { 32 } else { 1 + dots / 4 + token.len() / 64 };
            work = work.saturating_add(weight.saturating_mul(copies));
        }
        self.spend(work)
    }

    /// Counts the names of extensions that normalization searches in each scope.
    pub(super) fn check_option_names(&mut self, text: &str) -> Result<(), String> {
        self.spend(SEARCH_WORK * tokens(text).filter(|token| matches!(*token, b"(" | b"[")).count())
    }

    /// Two bytes can declare a message, which takes hundreds of bytes when it is decoded.
    pub(super) fn check_descriptor(&mut self, bytes: &[u8]) -> Result<(), String> {
        let mut pending = vec![Reader(bytes)];
        while let Some(mut reader) = pending.pop() {
            while let Ok(Some((_, value))) = reader.field() {
                if value.wire_type == WireType::Delimited {
                    self.spend(if value.bytes.len() < 3 { 3 } else { 1 })?;
                    pending.push(Reader(value.bytes));
                }
            }
        }
        Ok(())
    }

    pub(super) fn add_custom_option_bytes(&mut self, bytes: usize) -> Result<(), String> {
        self.option_values += bytes / 2;
        self.spend(bytes * 2)
    }

    pub(super) fn check_file(
        &mut self,
        file: &mut FileDescriptorProto,
        is_binary: bool,
    ) -> Result<(), String> {
        self.redefines_options = false;
        match file.syntax() {
            "" | "proto2" | "proto3" => {}
            "editions" => return Err(NO_EDITIONS.to_owned()),
            other => return Err(format!("the syntax `{}` is not proto2 or proto3", excerpt(other))),
        }
        let package = file.package();
        check_length(package)?;
        if !package.is_empty() {
            package.split('.').try_for_each(check_identifier)?;
        }
        let mut imports = BTreeSet::new();
        for name in &file.dependency {
            check_length(name)?;
            self.spend(1)?;
            if !imports.insert(name) {
                return Err(format!("`{name}` is imported twice"));
            }
        }
        let mut indexes = file.public_dependency.iter().chain(&file.weak_dependency);
        if indexes.clone().count() > imports.len()
            || indexes.any(|index| !usize::try_from(*index).is_ok_and(|index| index < imports.len()))
        {
            return Err("the descriptor has an invalid index of a public or weak import".to_owned());
        }
        self.check_scope(package, &file.message_type, &file.enum_type, &file.extension, 0)?;
        for service in &file.service {
            let scope = self.declare(package, service.name())?;
            for method in &service.method {
                let name = self.declare(&scope, method.name())?;
                self.resolve(&name, method.input_type())?;
                self.resolve(&name, method.output_type())?;
            }
        }
        let mut result = Ok(());
        visit_options(file, &mut |options| {
            if result.is_ok() {
                result = options.uninterpreted().iter().try_for_each(|it| self.check_option(it, is_binary));
            }
        });
        result
    }

    fn check_scope(
        &mut self,
        scope: &str,
        messages: &[DescriptorProto],
        enums: &[EnumDescriptorProto],
        extensions: &[FieldDescriptorProto],
        depth: usize,
    ) -> Result<(), String> {
        for extension in extensions {
            let name = self.check_field(scope, extension)?;
            self.resolve(&name, extension.extendee())?;
            let extended = extension.extendee().rsplit('.').next().unwrap_or_default();
            if !self.extensions.insert((extended.to_owned(), extension.number())) {
                return Err(format!(
                    "{name}: {extended} already has extension number {}",
                    extension.number()
                ));
            }
        }
        enums.iter().try_for_each(|it| self.check_enum(scope, it))?;
        messages.iter().try_for_each(|it| self.check_message(scope, it, depth))
    }

    fn check_message(&mut self, scope: &str, message: &DescriptorProto, depth: usize) -> Result<(), String> {
        let name = self.declare(scope, message.name())?;
        // The generated entry of a map can be one level deeper than a declared message.
        if depth > DEPTH_MAX {
            return Err(format!("{name}: messages are nested more than {DEPTH_MAX} levels deep"));
        }
        self.redefines_options |= is_options_message(&name);
        check_map_entry(&name, message)?;
        let mut oneof_sizes = vec![0; message.oneof_decl.len()];
        for field in &message.field {
            let name = self.check_field(&name, field)?;
            if field.extendee.is_some() {
                return Err(format!("{name}: only an extension can extend a message"));
            }
            if let Some(size) =
                field.oneof_index.and_then(|at| oneof_sizes.get_mut(usize::try_from(at).ok()?))
            {
                *size += 1;
                self.largest_oneof = self.largest_oneof.max(*size);
            }
        }
        message.oneof_decl.iter().try_for_each(|oneof| self.declare(&name, oneof.name()).map(drop))?;
        let reserved = message.reserved_range.iter().map(|it| (it.start(), it.end()));
        let ranges = reserved.chain(message.extension_range.iter().map(|it| (it.start(), it.end())));
        let ranges = ranges.map(|(start, end)| (i64::from(start), i64::from(end) - 1)).collect();
        self.check_ranges(&name, ranges, message.field.len())?;
        self.check_scope(&name, &message.nested_type, &message.enum_type, &message.extension, depth + 1)
    }

    fn check_field(&mut self, scope: &str, field: &FieldDescriptorProto) -> Result<String, String> {
        let name = self.declare(scope, field.name())?;
        check_length(field.json_name())?;
        if let Some(type_name) = &field.type_name {
            self.resolve(&name, type_name)?;
        }
        if let Some(default) = &field.default_value {
            self.defaults += 1;
            let is_bytes = field.r#type() == Type::Bytes;
            if field.label() == Label::Repeated || (is_bytes && !has_valid_escapes(default)) {
                return Err(format!("{name}: the default `{}` is invalid", excerpt(default)));
            }
        }
        Ok(name)
    }

    fn check_enum(&mut self, scope: &str, declared: &EnumDescriptorProto) -> Result<(), String> {
        let name = self.declare(scope, declared.name())?;
        declared.value.iter().try_for_each(|value| self.declare(scope, value.name()).map(drop))?;
        let count = declared.value.len();
        self.largest_enum = self.largest_enum.max(count);
        self.spend(count * count / 8192)?;
        let ranges = declared.reserved_range.iter().map(|it| (it.start().into(), it.end().into()));
        self.check_ranges(&name, ranges.collect(), count)
    }

    /// Each number is compared with each range, and each match allocates an error.
    fn check_ranges(
        &mut self,
        name: &str,
        mut ranges: Vec<(i64, i64)>,
        numbers: usize,
    ) -> Result<(), String> {
        self.most_ranges = self.most_ranges.max(ranges.len());
        self.spend(ranges.len() + ranges.len() * numbers / 256)?;
        ranges.sort_unstable();
        let mut previous_end = i64::MIN;
        for (start, end) in ranges {
            if start > end || start <= previous_end {
                return Err(format!("{name}: the range {start} to {end} is empty or overlaps another range"));
            }
            previous_end = end;
        }
        Ok(())
    }

    fn check_option(&mut self, option: &UninterpretedOption, is_binary: bool) -> Result<(), String> {
        if is_binary && option.aggregate_value.is_some() {
            return Err("the descriptor has an option in text form; register the text of the file".to_owned());
        }
        option.name.iter().try_for_each(|part| check_length(&part.name_part))?;
        let mut depth = option.name.len();
        let mut deepest = option.name.len();
        // The scope of the option is not known here, so each name counts as a long search.
        let mut work = depth * (2 * DECLARATION_WORK + depth);
        self.option_values += depth;
        for token in tokens(option.aggregate_value()) {
            match token {
                b"{" | b"<" => depth += 1,
                b"}" | b">" => depth = depth.saturating_sub(1),
                _ => self.option_values += 1,
            }
            deepest = deepest.max(depth);
            work += 1 + depth / 8;
        }
        if deepest > DEPTH_MAX {
            return Err(format!("an option is nested {deepest} levels deep; the maximum is {DEPTH_MAX}"));
        }
        self.spend(work)
    }

    fn declare(&mut self, scope: &str, name: &str) -> Result<String, String> {
        check_identifier(name)?;
        let full_name = qualified(scope, name);
        check_length(&full_name)?;
        let levels = full_name.matches('.').count();
        if levels > crate::NESTING_MAX {
            return Err(format!("{full_name}: the name has more than {} parts", crate::NESTING_MAX));
        }
        self.spend(DECLARATION_WORK + full_name.len() / 32 + levels / 2)?;
        Ok(full_name)
    }

    /// A relative name is searched in each enclosing scope.
    fn resolve(&mut self, scope: &str, type_name: &str) -> Result<(), String> {
        check_length(type_name)?;
        // A descriptor can contain any text here, and the stored schema prints it.
        type_name.split('.').filter(|part| !part.is_empty()).try_for_each(check_identifier)?;
        self.spend(1 + scope.matches('.').count() * (256 + scope.len() + type_name.len()) / 1024)
    }
}

pub(super) fn check_length(name: &str) -> Result<(), String> {
    if name.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    Err(format!("the name `{}` has {} bytes; the maximum is {NAME_BYTES_MAX}", excerpt(name), name.len()))
}

fn check_identifier(name: &str) -> Result<(), String> {
    let has_valid_start = name.starts_with(|first: char| !first.is_ascii_digit());
    if has_valid_start && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return Ok(());
    }
    Err(format!("`{}` is not a valid name; use letters, digits and `_`", excerpt(name)))
}

fn check_map_entry(name: &str, message: &DescriptorProto) -> Result<(), String> {
    let sets_option = |option: &UninterpretedOption| {
        option.identifier_value() == "true"
            && option.name.first().is_some_and(|it| it.name_part == "map_entry")
    };
    let options = message.options.as_ref();
    if !options.is_some_and(|it| it.map_entry() || it.uninterpreted_option.iter().any(sets_option)) {
        return Ok(());
    }
    let field =
        |number| message.field.iter().find(|it| it.number() == number && it.label() == Label::Optional);
    let is_key = |key: &FieldDescriptorProto| {
        key.type_name().is_empty() && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
    };
    let is_plain = message.nested_type.is_empty() && message.extension_range.is_empty();
    if is_plain && message.field.len() == 2 && field(1).is_some_and(is_key) && field(2).is_some() {
        return Ok(());
    }
    Err(format!(
        "{name}: a map entry needs only `key = 1`, which is an integer, bool or string, and `value = 2`"
    ))
}

/// Whether the default of a `bytes` field is ASCII, and has no octal escape above 255.
fn has_valid_escapes(default: &str) -> bool {
    let mut rest = default.as_bytes();
    loop {
        rest = match rest {
            [] => return default.is_ascii(),
            [b'\\', b'4'..=b'7', b'0'..=b'7', b'0'..=b'7', ..] => return false,
            [b'\\', _, after @ ..] | [_, after @ ..] => after,
        };
    }
}
