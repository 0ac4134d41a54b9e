//! Resolves the imports, the names and the options of a file.

use std::collections::{BTreeMap, BTreeSet};

use common::CollectTree;
use prost::Message;
use prost_reflect::{
    DescriptorError, DescriptorPool, FileDescriptor,
    prost_types::{DescriptorProto, FileDescriptorProto},
};

use super::{
    builtin, camel_case,
    limits::Budget,
    qualified,
    source::{self, Source},
    syntax,
};
use crate::ReferencedSchema;

/// The name of the schema's own file while it is linked. No import has this name.
const MAIN: &str = "";

/// The name in `format=serialized`. Clients need one, and it is not part of a schema.
pub(super) const SERIALIZED_NAME: &str = "default";

const UNKNOWN_IMPORT: &str = "the import";

/// A file whose names and options are resolved.
#[derive(Debug)]
pub(super) struct Linked {
    pub(super) file: FileDescriptor,
    /// The syntax and the imports as declared. In `file`, the imports include the indirect ones.
    pub(super) header: FileDescriptorProto,
    pub(super) rules: Rules,
    /// All work of the linker, in the units of [`Budget`].
    pub(super) work: usize,
}

/// The rules by which files are linked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rules {
    Protoc,
    /// Each file is linked without the options and imports that Confluent does not check.
    Confluent,
}

/// Links a file and its imports, by the rules of `protoc` if it follows them.
pub(super) fn link(
    text: &str,
    references: &[ReferencedSchema<'_>],
    bytes_max: usize,
) -> Result<Linked, String> {
    let mut strict = Linker::new(references, Rules::Protoc, bytes_max);
    let refusal = match strict.link(text) {
        Err(refusal) if !strict.budget.is_exhausted() => refusal,
        linked => return linked,
    };
    let work = strict.budget.total;
    drop(strict);
    match Linker::new(references, Rules::Confluent, bytes_max).link(text) {
        Ok(linked) => Ok(Linked { work: work + linked.work, ..linked }),
        // Only the lines in the first error are those of the user's text.
        Err(error) if error.contains("line ") || error == refusal => Err(refusal),
        Err(error) if refusal.starts_with(UNKNOWN_IMPORT) => Err(format!("{error}, and {refusal}")),
        Err(error) => Err(error),
    }
}

#[derive(Debug)]
struct Linker<'a> {
    references: BTreeMap<&'a str, &'a str>,
    rules: Rules,
    /// The imported files.
    pool: DescriptorPool,
    budget: Budget,
    /// For each file in the pool, the positions in `names` of itself and of all its public imports.
    exports: BTreeMap<String, BTreeSet<usize>>,
    names: Vec<String>,
}

impl<'a> Linker<'a> {
    fn new(references: &[ReferencedSchema<'a>], rules: Rules, bytes_max: usize) -> Self {
        // `prost-reflect` panics if the messages for options differ from the standard ones.
        let usable = references.iter().filter(|it| it.name != MAIN && it.name != builtin::DESCRIPTOR);
        Self {
            references: usable.map(|it| (it.name, it.text)).collect_tree(),
            rules,
            pool: DescriptorPool::new(),
            budget: Budget::new(bytes_max),
            exports: BTreeMap::new(),
            names: Vec::new(),
        }
    }

    fn link(&mut self, text: &str) -> Result<Linked, String> {
        let mut source = self.read(MAIN, text)?;
        if self.budget.redefines_options {
            // Some clients register their copy of `descriptor.proto`.
            source.remove_options();
        }
        self.load(&source.file.dependency)?;
        self.add(MAIN, &source)?;
        let file = self.pool.get_file_by_name(MAIN).ok_or("the schema has no file")?;
        let header = FileDescriptorProto {
            public_dependency: source.file.public_dependency.clone(),
            weak_dependency: source.file.weak_dependency.clone(),
            ..header(SERIALIZED_NAME, &source.file, source.file.dependency.clone())
        };
        Ok(Linked { file, header, rules: self.rules, work: self.budget.total })
    }

    fn read(&mut self, name: &str, text: &str) -> Result<Source, String> {
        if self.rules == Rules::Protoc {
            return Source::read(text, &mut self.budget);
        }
        if source::is_descriptor(text) {
            // Its names become parts of a text, so they must be valid.
            Source::read(text, &mut Budget::new(self.budget.bytes_max))?;
        }
        self.budget.check_text(text)?;
        if name == MAIN {
            self.budget.check_option_names(text)?;
        }
        let exists = |import: &str| self.references.contains_key(import) || builtin::exists(import);
        let all_references = self.references.keys().copied().filter(|_| name == MAIN);
        Source::read(&syntax::File::read(text)?.simplified(exists, all_references)?, &mut self.budget)
    }

    fn add(&mut self, name: &str, source: &Source) -> Result<(), String> {
        let encoded = source.received.clone().unwrap_or_else(|| source.file.encode_to_vec());
        let mut header = header(name, &source.file, self.visible(&source.file.dependency));
        if header.syntax.is_some()
            && (self.rules == Rules::Confluent || must_be_linked_as_proto2(&source.file))
        {
            header.syntax = Some("proto2".to_owned());
        }
        let encoded = source::with_header(&encoded, &header)?;
        self.pool.decode_file_descriptor_proto(encoded.as_slice()).map_err(|it| describe(&it, &source.file))
    }

    /// Adds files to the pool, each after its imports.
    fn load(&mut self, imports: &[String]) -> Result<(), String> {
        let mut open: Vec<(String, Source)> = Vec::new();
        loop {
            let needed = open.last().map_or(imports, |(_, source)| &source.file.dependency);
            if let Some(name) = needed.iter().find(|name| !self.exports.contains_key(*name)).cloned() {
                if open.iter().any(|(importer, _)| *importer == name) {
                    return Err(format!("`{name}` imports itself, directly or through other files"));
                }
                let source = self.open(&name)?;
                open.push((name, source));
                continue;
            }
            let Some((name, source)) = open.pop() else { return Ok(()) };
            let file = &source.file;
            self.add(&name, &source).map_err(|error| format!("in `{name}`: {error}"))?;
            let public = file.public_dependency.iter().filter_map(|at| file.dependency.get(*at as usize));
            let mut exports = self.exported_by(public);
            exports.insert(self.names.len());
            self.names.push(name.clone());
            self.exports.insert(name, exports);
        }
    }

    fn open(&mut self, name: &str) -> Result<Source, String> {
        let Some(&text) = self.references.get(name) else {
            let mut source = builtin::open(name).ok_or_else(|| {
                format!("{UNKNOWN_IMPORT} `{name}` is unknown; register that file and add a reference with this name")
            })?;
            // The numbers of its extensions must not be used again.
            self.budget.check_file(&mut source.file, false)?;
            return Ok(source);
        };
        let source = self.read(name, text).map_err(|error| format!("in `{name}`: {error}"))?;
        if self.budget.redefines_options {
            return Err(format!("`{name}` declares Protobuf's options; import `{}`", builtin::DESCRIPTOR));
        }
        Ok(source)
    }

    fn exported_by<'n>(&self, files: impl Iterator<Item = &'n String>) -> BTreeSet<usize> {
        let mut exported = BTreeSet::new();
        exported.extend(files.filter_map(|name| self.exports.get(name)).flatten());
        exported
    }

    /// `prost-reflect` misses a public import of a public import, and can take exponential time for
    /// them. So it gets a flat list.
    fn visible(&self, imports: &[String]) -> Vec<String> {
        self.exported_by(imports.iter()).into_iter().filter_map(|at| self.names.get(at).cloned()).collect()
    }
}

fn header(name: &str, file: &FileDescriptorProto, dependency: Vec<String>) -> FileDescriptorProto {
    let syntax = file.syntax.clone().filter(|syntax| syntax == "proto3");
    FileDescriptorProto { name: Some(name.to_owned()), dependency, syntax, ..FileDescriptorProto::default() }
}

/// Whether a file declares proto3. In a pool, only such a file has the field `syntax`, but its
/// value can be proto2; see [`must_be_linked_as_proto2`].
pub(super) fn is_proto3(file: &FileDescriptor) -> bool {
    file.file_descriptor_proto().syntax.is_some()
}

/// In proto3, `prost-reflect` refuses fields that differ only in case and underscores, such as `id`
/// and `_id`. Current versions of `protoc` refuse only equal JSON names.
fn must_be_linked_as_proto2(file: &FileDescriptorProto) -> bool {
    let mut open = Vec::from_iter(&file.message_type);
    let mut enums = Vec::from_iter(&file.enum_type);
    let mut has_similar_fields = false;
    while let Some(message) = open.pop() {
        let has_duplicates = |form: fn(&str) -> String| {
            let names: BTreeSet<_> = message.field.iter().map(|field| form(field.name())).collect_tree();
            names.len() < message.field.len()
        };
        if has_duplicates(camel_case) {
            return false;
        }
        has_similar_fields |= has_duplicates(|name| name.replace('_', "").to_ascii_lowercase());
        open.extend(&message.nested_type);
        enums.extend(&message.enum_type);
    }
    // This is the library's only other rule for proto3, and it must still refuse such an enum.
    has_similar_fields && enums.iter().all(|it| it.value.first().is_some_and(|value| value.number() == 0))
}

/// Puts the name of the faulty declaration before an error.
fn describe(error: &DescriptorError, file: &FileDescriptorProto) -> String {
    let reason: String = error.to_string().chars().take(600).collect();
    let [4, index, path @ ..] = error.path().unwrap_or_default() else { return reason };
    let Some(message) = file.message_type.get(*index as usize) else { return reason };
    format!("{}: {reason}", place(message, path))
}

fn place(message: &DescriptorProto, path: &[i32]) -> String {
    let inner = match path {
        [2, index, ..] => message.field.get(*index as usize).map(|field| field.name().to_owned()),
        [3, index, path @ ..] => message.nested_type.get(*index as usize).map(|nested| place(nested, path)),
        _ => None,
    };
    inner.map_or_else(|| message.name().to_owned(), |inner| qualified(message.name(), &inner))
}

impl Linked {
    /// Returns the encoded `FileDescriptorProto`.
    pub(super) fn descriptor(&self) -> Result<Vec<u8>, String> {
        source::with_header(&self.file.encode_to_vec(), &self.header)
    }
}
