//! Prints declarations in the layout of Confluent's registry. GUIDs depend on each byte of it.

use common::schemas::SCHEMA_BYTES_MAX;

use super::{Block, Field, File, Method, NUMBER_MAX, Setting, Span, Value};

impl File {
    /// Fails if the text is too large to be stored.
    pub(in crate::protobuf) fn print(&self) -> Result<String, String> {
        self.print_in(Layout::Confluent)
    }

    pub(super) fn print_in(&self, layout: Layout) -> Result<String, String> {
        let mut printer = Printer { out: String::new(), depth: 0, layout };
        printer.file(self);
        if printer.out.len() > SCHEMA_BYTES_MAX {
            return Err(format!("as the registry prints it, the schema exceeds {SCHEMA_BYTES_MAX} bytes"));
        }
        printer.out.shrink_to_fit();
        Ok(printer.out)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// Fields precede nested messages.
    Confluent,
    /// Nested messages that precede all maps stay there.
    MapsStayLast,
}

struct Printer {
    out: String,
    depth: usize,
    layout: Layout,
}

impl Printer {
    fn file(&mut self, file: &File) {
        file.syntax.iter().for_each(|syntax| self.write(&["syntax = \"", syntax, "\";\n"]));
        file.package.iter().for_each(|package| self.write(&["package ", package, ";\n"]));
        let public = file.public_imports.iter().map(|name| ("import public ", name));
        let imports: Vec<_> = file.imports.iter().map(|name| ("import ", name)).chain(public).collect();
        self.section(&imports, |printer, (keyword, name)| printer.write(&[keyword, &quoted(name), ";\n"]));
        self.section(&file.body.options, Self::option);
        self.types(&file.body);
        self.section(&file.body.extends, |printer, it| printer.block("extend ", it));
        self.section(&file.body.services, |printer, it| printer.block("service ", it));
    }

    fn block(&mut self, keyword: &str, block: &Block) {
        self.write(&[keyword, &block.name]);
        self.body(block);
    }

    fn body(&mut self, block: &Block) {
        let has_types_first = self.layout == Layout::MapsStayLast
            && block.messages_before_maps.is_some_and(|count| count > 0 && count == block.messages.len());
        self.braces(|printer| {
            printer.section(&block.reserved, |printer, spans| printer.spans("reserved ", spans, &[]));
            printer.section(&block.options, Self::option);
            if has_types_first {
                printer.types(block);
            }
            printer.section(&block.fields, Self::field);
            printer.section(&block.oneofs, |printer, it| printer.block("oneof ", it));
            printer.section(&block.groups, |printer, (field, body)| {
                printer.field_head(field);
                printer.body(body);
            });
            printer.section(&block.extensions, |printer, it| printer.spans("extensions ", &it.0, &it.1));
            printer.section(&block.extends, |printer, it| printer.block("extend ", it));
            if !has_types_first {
                printer.types(block);
            }
            printer.section(&block.methods, Self::method);
        });
        self.write(&["\n"]);
    }

    fn types(&mut self, parent: &Block) {
        if !(parent.messages.is_empty() && parent.enums.is_empty()) {
            self.write(&["\n"]);
        }
        parent.messages.iter().for_each(|it| self.block("message ", it));
        for it in &parent.enums {
            self.write(&["enum ", &it.name]);
            self.braces(|printer| {
                if !(it.reserved.is_empty() && it.options.is_empty() && it.fields.is_empty()) {
                    printer.write(&["\n"]);
                }
                it.reserved.iter().for_each(|spans| printer.spans("reserved ", spans, &[]));
                it.options.iter().for_each(|option| printer.option(option));
                it.fields.iter().for_each(|value| printer.field(value));
            });
            self.write(&["\n"]);
        }
    }

    fn field(&mut self, field: &Field) {
        self.field_head(field);
        self.end_with(&field.options);
    }

    fn field_head(&mut self, field: &Field) {
        field.label.iter().for_each(|label| self.write(&[label, " "]));
        match &field.key_type {
            Some(key) => self.write(&["map<", key, ", ", &field.type_name, "> "]),
            None if field.type_name.is_empty() => {}
            None => self.write(&[&field.type_name, " "]),
        }
        self.write(&[&field.name, " = ", &field.number.to_string()]);
    }

    fn method(&mut self, method: &Method) {
        self.write(&["rpc ", &method.name]);
        for (start, (is_stream, name)) in [" (", " returns ("].into_iter().zip(&method.types) {
            self.write(&[start, if *is_stream { "stream " } else { "" }, name, ")"]);
        }
        if !method.options.is_empty() {
            self.braces(|printer| printer.section(&method.options, Self::option));
        }
        self.write(&[";\n"]);
    }

    fn spans(&mut self, keyword: &str, spans: &[Span], options: &[Setting]) {
        for (index, span) in spans.iter().enumerate() {
            let text = match span {
                Span::Number(number) => number.to_string(),
                Span::Range(start, NUMBER_MAX..) => format!("{start} to max"),
                Span::Range(start, end) => format!("{start} to {end}"),
                Span::Name(name) => quoted(name),
            };
            self.write(&[if index == 0 { keyword } else { ", " }, &text]);
        }
        self.end_with(options);
    }

    fn end_with(&mut self, options: &[Setting]) {
        if !options.is_empty() {
            self.write(&[" "]);
            self.brackets(options, Self::setting);
        }
        self.write(&[";\n"]);
    }

    fn option(&mut self, option: &Setting) {
        self.write(&["option "]);
        self.setting(option);
        self.write(&[";\n"]);
    }

    fn setting(&mut self, setting: &Setting) {
        let [open, close] = if setting.is_extension { ["(", ")"] } else { ["", ""] };
        self.write(&[open, &setting.name, close]);
        setting.path.iter().for_each(|name| self.write(&[".", name]));
        self.write(&[" = "]);
        match &setting.value {
            Value::List(items) => self.brackets(items, Self::value),
            value => self.value(value),
        }
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::Text(text) => self.write(&[&quoted(text)]),
            Value::Word(word) => self.write(&[word]),
            Value::List(items) => self.lines(["[\n", "]"], items, Self::value),
            Value::Message(fields) => self.lines(["{\n", "}"], fields, |printer, (name, value)| {
                printer.write(&[name, ": "]);
                printer.value(value);
            }),
        }
    }

    fn brackets<T>(&mut self, items: &[T], print: fn(&mut Self, &T)) {
        let [only] = items else { return self.lines(["[\n", "]"], items, print) };
        self.write(&["["]);
        print(self, only);
        self.write(&["]"]);
    }

    fn lines<T>(&mut self, [open, close]: [&str; 2], items: &[T], print: fn(&mut Self, &T)) {
        self.write(&[open]);
        self.depth += 1;
        for (index, item) in items.iter().enumerate() {
            print(self, item);
            self.write(&[if index + 1 < items.len() { ",\n" } else { "\n" }]);
        }
        self.depth -= 1;
        self.write(&[close]);
    }

    fn braces(&mut self, body: impl FnOnce(&mut Self)) {
        self.write(&[" {"]);
        self.depth += 1;
        body(self);
        self.depth -= 1;
        self.write(&["}"]);
    }

    /// The line break ends the line with `{`, or else leaves an empty line.
    fn section<T>(&mut self, items: &[T], print: fn(&mut Self, &T)) {
        if !items.is_empty() {
            self.write(&["\n"]);
        }
        items.iter().for_each(|item| print(self, item));
    }

    fn write(&mut self, parts: &[&str]) {
        if self.out.len() > SCHEMA_BYTES_MAX {
            return;
        }
        if self.out.ends_with('\n') {
            // An empty line has the indentation of the block that it divides.
            let depth = if parts == ["\n"] { self.depth.saturating_sub(1) } else { self.depth };
            self.out.extend(std::iter::repeat_n("  ", depth));
        }
        self.out.extend(parts.iter().copied());
    }
}

fn quoted(text: &str) -> String {
    let mut out = "\"".to_owned();
    for character in text.chars() {
        match character {
            '"' | '\'' | '\\' => out.extend(['\\', character]),
            '\x07'..='\r' => {
                out.extend(['\\'].into_iter().chain("abtnvfr".chars().nth(character as usize - 7)))
            }
            _ => out.push(character),
        }
    }
    out + "\""
}
