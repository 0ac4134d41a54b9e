//! The declarations of a file as they are written, with unresolved names and options.
//!
//! The GUID of a schema is the hash of its text, so the registry must print each file as
//! Confluent's does. A linked descriptor has lost the spelling of names and values.

mod descriptor;
mod maps;
mod normalize;
mod parse;
mod print;
mod simplify;

use super::source;

/// The highest field number, which a range writes as `max`.
const NUMBER_MAX: i64 = (1 << 29) - 1;

#[derive(Debug, Clone, Default)]
pub(super) struct File {
    syntax: Option<String>,
    package: Option<String>,
    imports: Vec<String>,
    public_imports: Vec<String>,
    /// Confluent does not print them.
    weak_imports: Vec<String>,
    body: Block,
}

/// The declarations of a file, a message, an enum, a `oneof`, a group, an `extend` or a service.
#[derive(Debug, Clone, Default)]
struct Block {
    name: String,
    reserved: Vec<Vec<Span>>,
    options: Vec<Setting>,
    /// In an enum, its values.
    fields: Vec<Field>,
    oneofs: Vec<Block>,
    groups: Vec<(Field, Block)>,
    extensions: Vec<(Vec<Span>, Vec<Setting>)>,
    extends: Vec<Block>,
    messages: Vec<Block>,
    enums: Vec<Block>,
    services: Vec<Block>,
    methods: Vec<Method>,
    /// The number of messages before the first map, if there is a map.
    messages_before_maps: Option<usize>,
}

#[derive(Debug, Clone, Default)]
struct Field {
    label: Option<&'static str>,
    /// Only for a `map<>`, whose values have `type_name`.
    key_type: Option<String>,
    /// Empty for the value of an enum.
    type_name: String,
    name: String,
    number: i64,
    options: Vec<Setting>,
}

#[derive(Debug, Clone)]
struct Method {
    name: String,
    /// For the request and the response: whether it is a stream, and its type.
    types: [(bool, String); 2],
    options: Vec<Setting>,
}

/// One item after `reserved` or `extensions`. Ranges include their end.
#[derive(Debug, Clone)]
enum Span {
    Number(i64),
    Range(i64, i64),
    Name(String),
}

/// An option, such as `(rules).text.min = 1`.
#[derive(Debug, Clone)]
struct Setting {
    /// Without the parentheses of an extension.
    name: String,
    is_extension: bool,
    /// The fields after the name. An extension keeps its parentheses here.
    path: Vec<String>,
    value: Value,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Value {
    Text(String),
    /// Printed as it is: a number, a bool or the value of an enum.
    Word(String),
    Message(Vec<(String, Value)>),
    List(Vec<Value>),
}

impl File {
    /// Reads a text, or a descriptor in base64. The caller has checked its size with a `Budget`.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        if source::is_descriptor(text) {
            return descriptor::file(&source::descriptor_bytes(text)?);
        }
        parse::file(text.trim_start_matches('\u{feff}'))
    }

    pub(super) fn into_imports(self) -> Vec<String> {
        [self.imports, self.public_imports, self.weak_imports].concat()
    }
}

impl Block {
    fn named(name: String) -> Self {
        Self { name, ..Self::default() }
    }

    fn is_map_entry(&self) -> bool {
        self.options.iter().any(|it| it.name == "map_entry" && it.value == Value::Word("true".to_owned()))
    }
}

impl Setting {
    fn standard(name: &str, value: Value) -> Self {
        Self { name: name.to_owned(), is_extension: false, path: Vec::new(), value }
    }
}

impl Value {
    /// Returns `{ a: { b: value } }` for the path `a.b`.
    fn below(self, path: impl DoubleEndedIterator<Item = String>) -> Self {
        path.rfold(self, |value, name| Self::Message(vec![(name, value)]))
    }

    /// Returns the items of a list, or else the value itself.
    fn into_items(self) -> Vec<Self> {
        match self {
            Self::List(items) => items,
            single => vec![single],
        }
    }

    /// Confluent prints the default of `bytes` without quotes. Others need them to be readable.
    fn of_bytes(bytes: &[u8]) -> Self {
        let is_word = !bytes.is_empty() && bytes.iter().all(|byte| parse::is_in_word(char::from(*byte)));
        let escaped = bytes.escape_ascii();
        Self::Word(if is_word { escaped.to_string() } else { format!("\"{escaped}\"") })
    }
}
