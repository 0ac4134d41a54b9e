//! Reads the declarations of a text. It checks only the syntax.

use std::collections::BTreeMap;

use super::{Block, Field, File, Method, NUMBER_MAX, Setting, Span, Value};
use crate::{
    NESTING_MAX,
    protobuf::{limits::check_length, wire::excerpt},
};

type Parsed<T> = Result<T, String>;

/// The declaration whose body is read. It decides which words are keywords.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Parent {
    File,
    Message,
    Enum,
    Service,
    /// A `oneof`, an `extend` or a group.
    Fields,
}

pub(super) fn is_in_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '.' | '-')
}

pub(super) fn file(text: &str) -> Parsed<File> {
    let mut parser = Parser { rest: text, depth: 0 };
    parser.file().map_err(|reason| {
        let line = text.get(..text.len() - parser.rest.len()).unwrap_or_default().split('\n').count();
        format!("line {line}: {reason}")
    })
}

struct Parser<'a> {
    rest: &'a str,
    depth: usize,
}

impl<'a> Parser<'a> {
    fn file(&mut self) -> Parsed<File> {
        let mut file = File::default();
        while self.peek().is_some() {
            if self.take(';') {
                continue;
            }
            match self.word()? {
                "syntax" => file.syntax = Some(self.expect('=').and_then(|()| self.string())?),
                "package" => file.package = Some(self.word()?.to_owned()),
                "import" if self.take_word("public") => file.public_imports.push(self.string()?),
                "import" if self.take_word("weak") => file.weak_imports.push(self.string()?),
                "import" => file.imports.push(self.string()?),
                word => {
                    self.declaration(word, Parent::File, &mut file.body)?;
                    continue;
                }
            }
            self.expect(';')?;
        }
        Ok(file)
    }

    fn block(&mut self, parent: Parent) -> Parsed<Block> {
        let name = self.word()?.to_owned();
        self.body(name, parent)
    }

    fn body(&mut self, name: String, parent: Parent) -> Parsed<Block> {
        let mut block = Block::named(name);
        self.expect('{')?;
        self.nested(|parser| {
            while !parser.take('}') {
                if !parser.take(';') {
                    let word = parser.word()?;
                    parser.declaration(word, parent, &mut block)?;
                }
            }
            Ok(block)
        })
    }

    fn declaration(&mut self, word: &'a str, parent: Parent, block: &mut Block) -> Parsed<()> {
        use Parent::{Enum, Fields, File, Message, Service};
        match (word, parent) {
            (_, Enum) if self.peek() == Some('=') => {
                block.fields.push(self.numbered(Field { name: word.to_owned(), ..Field::default() })?);
                self.expect(';')?;
            }
            ("option", _) => {
                block.options.push(self.setting()?);
                self.expect(';')?;
            }
            ("reserved", Message | Enum) => {
                block.reserved.push(self.spans()?);
                self.expect(';')?;
            }
            ("extensions", Message) => {
                block.extensions.push((self.spans()?, self.settings()?));
                self.expect(';')?;
            }
            ("message", File | Message) => block.messages.push(self.block(Message)?),
            ("enum", File | Message) => block.enums.push(self.block(Enum)?),
            ("extend", File | Message) => block.extends.push(self.block(Fields)?),
            ("oneof", Message) => block.oneofs.push(self.block(Fields)?),
            ("service", File) => block.services.push(self.block(Service)?),
            ("rpc", Service) => block.methods.push(self.method()?),
            (_, Message | Fields) => self.field(word, block)?,
            _ => return Err(format!("`{}` begins no declaration here", excerpt(word))),
        }
        Ok(())
    }

    fn field(&mut self, word: &'a str, block: &mut Block) -> Parsed<()> {
        let label = ["optional", "required", "repeated"].into_iter().find(|label| *label == word);
        let mut type_name = if label.is_some() { self.word()? } else { word };
        let mut key_type = None;
        if type_name == "map" && self.take('<') {
            key_type = Some(self.word()?.to_owned());
            block.messages_before_maps.get_or_insert(block.messages.len());
            type_name = self.expect(',').and_then(|()| self.word())?;
            self.expect('>')?;
        }
        let name = self.word()?.to_owned();
        let field = Field { label, key_type, type_name: type_name.to_owned(), name, ..Field::default() };
        let mut field = self.numbered(field)?;
        if type_name == "group" && self.peek() == Some('{') {
            let body = self.body(field.name.clone(), Parent::Fields)?;
            if !(field.options.is_empty() && body.options.is_empty() && body.groups.is_empty()) {
                return Err("Java's clients cannot read a group that has more than fields".to_owned());
            }
            block.groups.push((field, body));
            return Ok(());
        }
        let position = |it: &Setting| ["default", "json_name"].iter().position(|name| *name == it.name);
        field.options.sort_by_key(position);
        for option in field.options.iter_mut().filter(|it| it.name == "default") {
            match (type_name, &option.value) {
                ("string", Value::Word(word)) => option.value = Value::Text(word.clone()),
                ("bytes", Value::Text(text)) => option.value = Value::of_bytes(&bytes_of(text)),
                (other, Value::Text(text))
                    if other != "string" && !text.is_empty() && text.chars().all(is_in_word) =>
                {
                    option.value = Value::Word(text.clone());
                }
                _ => {}
            }
        }
        block.fields.push(field);
        self.expect(';')
    }

    fn numbered(&mut self, field: Field) -> Parsed<Field> {
        self.expect('=')?;
        Ok(Field { number: self.number()?, options: self.settings()?, ..field })
    }

    fn method(&mut self) -> Parsed<Method> {
        let name = self.word()?.to_owned();
        let request = self.method_type()?;
        if !self.take_word("returns") {
            return Err(self.expected("`returns`"));
        }
        let types = [request, self.method_type()?];
        let options = match self.take(';') {
            true => Vec::new(),
            false => self.body(String::new(), Parent::Service)?.options,
        };
        Ok(Method { name, types, options })
    }

    fn method_type(&mut self) -> Parsed<(bool, String)> {
        self.expect('(')?;
        let parsed = (self.take_word("stream"), self.word()?.to_owned());
        self.expect(')').map(|()| parsed)
    }

    fn spans(&mut self) -> Parsed<Vec<Span>> {
        let mut spans = Vec::new();
        while spans.is_empty() || self.take(',') {
            if matches!(self.peek(), Some('"' | '\'')) {
                spans.push(Span::Name(self.string()?));
                continue;
            }
            let start = self.number()?;
            spans.push(match self.take_word("to") {
                true if self.take_word("max") => Span::Range(start, NUMBER_MAX),
                true => Span::Range(start, self.number()?),
                false => Span::Number(start),
            });
        }
        Ok(spans)
    }

    /// Reads the options in brackets, if there are any.
    fn settings(&mut self) -> Parsed<Vec<Setting>> {
        if !self.take('[') {
            return Ok(Vec::new());
        }
        let mut settings = vec![self.setting()?];
        while self.take(',') {
            settings.push(self.setting()?);
        }
        self.expect(']').map(|()| settings)
    }

    fn setting(&mut self) -> Parsed<Setting> {
        let is_extension = self.take('(');
        let name = self.word()?.to_owned();
        if is_extension {
            self.expect(')')?;
        }
        let mut path: Vec<String> = Vec::new();
        while self.peek() == Some('.') {
            let names = self.word()?;
            path.extend(names.split('.').filter(|it| !it.is_empty()).take(NESTING_MAX).map(str::to_owned));
            if names.ends_with('.') && self.take('(') {
                path.push(format!("({})", self.word()?));
                self.expect(')')?;
            }
            check_depth(path.len())?;
        }
        self.expect('=')?;
        let mut value = self.value()?;
        // Java's clients cannot read `text.(extension) = 1`, but `text = { [extension]: 1 }`.
        let ends_plain_names = |[one, next]: &[String; 2]| !one.starts_with('(') && next.starts_with('(');
        if let Some(last) = path.array_windows().position(ends_plain_names) {
            value = value.below(path.drain(last + 1..).map(|it| it.replace('(', "[").replace(')', "]")));
        }
        Ok(Setting { name, is_extension, path, value })
    }

    fn value(&mut self) -> Parsed<Value> {
        match self.peek() {
            Some('"' | '\'') => self.string().map(Value::Text),
            _ if self.take('{') => self.nested(|parser| parser.message('}')),
            _ if self.take('<') => self.nested(|parser| parser.message('>')),
            _ if self.take('[') => self.nested(Self::list),
            _ => {
                let mut word = self.word()?.to_owned();
                // Java's clients cannot read the sign in `1e+5`, nor a space in `- 5`.
                if word == "-" || self.rest.starts_with('+') && self.take('+') {
                    word += self.word()?;
                }
                Ok(Value::Word(word))
            }
        }
    }

    fn list(&mut self) -> Parsed<Value> {
        let mut items = Vec::new();
        while !self.take(']') {
            items.push(self.value()?);
            if self.peek() != Some(']') {
                self.expect(',')?;
            }
        }
        Ok(Value::List(items))
    }

    /// The values of a repeated name become a list at its first position.
    fn message(&mut self, end: char) -> Parsed<Value> {
        let mut fields: Vec<(String, Value)> = Vec::new();
        let mut positions = BTreeMap::new();
        while !self.take(end) {
            let name = match self.take('[') {
                true => format!("[{}]", self.word().and_then(|name| self.expect(']').map(|()| name))?),
                false => self.word()?.to_owned(),
            };
            self.take(':');
            let value = self.value()?;
            let position = *positions.entry(name.clone()).or_insert(fields.len());
            match fields.get_mut(position) {
                Some((_, earlier)) => {
                    let mut items = std::mem::replace(earlier, Value::List(Vec::new())).into_items();
                    items.extend(value.into_items());
                    *earlier = Value::List(items);
                }
                None => fields.push((name, value)),
            }
            let _ = self.take(',') || self.take(';');
        }
        Ok(Value::Message(fields))
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        self.depth += 1;
        check_depth(self.depth)?;
        let parsed = read(self);
        self.depth -= 1;
        parsed
    }

    fn number(&mut self) -> Parsed<i64> {
        let Value::Word(word) = self.value()? else { return Err(self.expected("a number")) };
        let number = integer(&word).and_then(|number| i32::try_from(number).ok());
        number.map(i64::from).ok_or_else(|| format!("`{}` is not a 32-bit number", excerpt(&word)))
    }

    /// Reads adjacent strings. As for Confluent, a numeric escape is one character, not one byte.
    fn string(&mut self) -> Parsed<String> {
        let mut text = String::new();
        let mut quote = self.peek().filter(|it| matches!(it, '"' | '\''));
        quote.ok_or_else(|| self.expected("a string"))?;
        while let Some(end) = quote {
            self.next_character()?;
            loop {
                text.push(match self.next_character()? {
                    '\\' => self.escape()?,
                    character if character == end => break,
                    character => character,
                });
            }
            quote = self.peek().filter(|it| matches!(it, '"' | '\''));
        }
        Ok(text)
    }

    fn escape(&mut self) -> Parsed<char> {
        let is_octal = self.rest.starts_with(|it: char| it.is_digit(8));
        let (radix, length) = match if is_octal { '0' } else { self.next_character()? } {
            '0' => (8, 3),
            'x' | 'X' => (16, 2),
            letter => {
                let control = ('\x07'..).zip("abtnvfr".chars()).find(|(_, known)| *known == letter);
                return Ok(control.map_or(letter, |(character, _)| character));
            }
        };
        let count = self.rest.chars().take(length).take_while(|it| it.is_digit(radix)).count();
        let code = u32::from_str_radix(self.advance(count), radix).ok();
        code.and_then(char::from_u32).ok_or_else(|| self.expected("a hexadecimal digit"))
    }

    fn next_character(&mut self) -> Parsed<char> {
        // `Budget` also ends a string at a line break, so both find the same tokens.
        let character = self.rest.chars().next().filter(|it| *it != '\n').ok_or("a string is not closed")?;
        self.advance(character.len_utf8());
        Ok(character)
    }

    fn word(&mut self) -> Parsed<&'a str> {
        self.peek();
        match self.rest.find(|it| !is_in_word(it)).unwrap_or(self.rest.len()) {
            0 => Err(self.expected("a name or a number")),
            length => {
                let word = self.advance(length);
                check_length(word).map(|()| word)
            }
        }
    }

    fn take_word(&mut self, word: &str) -> bool {
        self.peek();
        let rest = self.rest.strip_prefix(word).filter(|rest| !rest.starts_with(is_in_word));
        rest.map(|rest| self.rest = rest).is_some()
    }

    fn take(&mut self, character: char) -> bool {
        self.peek() == Some(character) && !self.advance(1).is_empty()
    }

    fn expect(&mut self, character: char) -> Parsed<()> {
        if self.take(character) { Ok(()) } else { Err(self.expected(&format!("`{character}`"))) }
    }

    fn expected(&self, what: &str) -> String {
        match self.rest.split_whitespace().next() {
            Some(found) => format!("expected {what}, but found `{}`", excerpt(found)),
            None => format!("expected {what}, but the text ends"),
        }
    }

    /// Skips white space and comments, and returns the next character.
    fn peek(&mut self) -> Option<char> {
        loop {
            self.rest = self.rest.trim_ascii_start();
            let (comment, end) = match self.rest.as_bytes() {
                [b'/', b'*', ..] => (self.rest.get(2..)?, "*/"),
                [b'/', b'/', ..] | [b'#', ..] => (self.rest, "\n"),
                _ => return self.rest.chars().next(),
            };
            self.rest = comment.split_once(end).map_or("", |(_, rest)| rest);
        }
    }

    fn advance(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at_checked(bytes).unwrap_or((self.rest, ""));
        self.rest = rest;
        taken
    }
}

fn check_depth(depth: usize) -> Parsed<()> {
    if depth < NESTING_MAX {
        return Ok(());
    }
    Err(format!("declarations or options are nested {NESTING_MAX} levels deep; use fewer"))
}

/// Reads a decimal, hexadecimal or octal integer.
pub(super) fn integer(word: &str) -> Option<i128> {
    let (sign, digits) = word.strip_prefix('-').map_or((1, word), |digits| (-1, digits));
    let (digits, radix) = match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        Some(digits) => (digits, 16),
        None => (digits, if digits.starts_with('0') { 8 } else { 10 }),
    };
    Some(sign * i128::try_from(u128::from_str_radix(digits, radix).ok()?).ok()?)
}

/// Returns the bytes of a literal, in which each escape has become one character.
fn bytes_of(text: &str) -> Vec<u8> {
    let bytes: Result<_, _> = text.chars().map(u8::try_from).collect();
    bytes.unwrap_or_else(|_| text.as_bytes().to_vec())
}
