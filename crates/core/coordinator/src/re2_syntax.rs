//! Translates the syntax of RE2, which Kafka uses (KIP-848), to that of the crate `regex`.
//!
//! The two look alike, but `regex` lacks `\Q...\E` and octal escapes, and gives a meaning to text
//! that is literal in RE2: `[`, `&&`, `--` and `~~` in classes, `\<`, and a `{` without a count.
//! Errors that both have in common, such as an unclosed group, are left to `regex`.

use std::fmt::Write as _;

/// Returns an expression for `regex` that matches the same text and captures nothing.
pub(crate) fn translate(expression: &str) -> Result<String, String> {
    let mut translator = Translator { rest: expression, output: String::new() };
    while let Some(character) = translator.next() {
        match character {
            '(' => translator.group()?,
            '[' => translator.class()?,
            '{' => translator.count(),
            '\\' => translator.escape()?,
            ')' | '|' | '*' | '+' | '?' | '.' | '^' | '$' => translator.output.push(character),
            _ => translator.literal(character),
        }
    }
    Ok(translator.output)
}

struct Translator<'a> {
    rest: &'a str,
    output: String,
}

impl<'a> Translator<'a> {
    fn next(&mut self) -> Option<char> {
        let mut characters = self.rest.chars();
        let next = characters.next();
        self.rest = characters.as_str();
        next
    }

    /// Consumes `prefix` if the rest starts with it.
    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    /// Consumes the text up to and including `end`, and returns it without `end`.
    fn until(&mut self, end: &str) -> Option<&'a str> {
        let (text, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(text)
    }

    fn literal(&mut self, character: char) {
        if regex_syntax::is_meta_character(character) {
            self.output.push('\\');
        }
        self.output.push(character);
    }

    /// Translates what follows `(`. A search would need memory for each capture in each state.
    fn group(&mut self) -> Result<(), String> {
        if self.eat("?P<") || self.eat("?<") {
            let is_word =
                |name: &&str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            self.until(">").filter(is_word).ok_or("a group has an invalid name, or is a lookbehind")?;
        } else if self.eat("?") {
            return self.flags();
        }
        self.output.push_str("(?:");
        Ok(())
    }

    /// Translates what follows `(?`. In RE2, a flag can occur twice, and the last one counts.
    fn flags(&mut self) -> Result<(), String> {
        let invalid = "`(?` must be followed by a name or by the flags i, m, s and U";
        let end = self.rest.find([':', ')']).ok_or(invalid)?;
        let (flags, rest) = self.rest.split_at(end);
        let (set, cleared) = flags.split_once('-').unwrap_or((flags, ""));
        if flags.ends_with('-') || !set.chars().chain(cleared.chars()).all(|flag| "imsU".contains(flag)) {
            return Err(invalid.to_owned());
        }
        self.rest = rest;
        if flags.is_empty() && self.eat(")") {
            return Ok(());
        }
        self.output.push_str("(?");
        self.output.extend("imsU".chars().filter(|flag| set.contains(*flag) && !cleared.contains(*flag)));
        self.output.extend((!cleared.is_empty()).then_some('-'));
        self.output.extend("imsU".chars().filter(|flag| cleared.contains(*flag)));
        let end = self.next();
        self.output.extend(end);
        Ok(())
    }

    /// Translates what follows `{`. Only `{n}`, `{n,}` and `{n,m}` are repetitions.
    fn count(&mut self) {
        let is_number = |text: &str| {
            text == "0"
                || !text.is_empty() && !text.starts_with('0') && text.bytes().all(|it| it.is_ascii_digit())
        };
        if let Some((counts, rest)) = self.rest.split_once('}')
            && let (min, max) = counts.split_once(',').unwrap_or((counts, ""))
            && is_number(min)
            && (max.is_empty() || is_number(max))
        {
            self.rest = rest;
            let _ = write!(self.output, "{{{counts}}}");
        } else {
            self.literal('{');
        }
    }

    /// Translates what follows `\` outside a class.
    fn escape(&mut self) -> Result<(), String> {
        if self.eat("Q") {
            let text = self.until(r"\E").unwrap_or_else(|| std::mem::take(&mut self.rest));
            text.chars().for_each(|character| self.literal(character));
        } else if let Some(assertion) = ["A", "z", "b", "B"].into_iter().find(|name| self.eat(name)) {
            let _ = write!(self.output, r"\{assertion}");
        } else if !self.escaped_class()? {
            let character = self.escaped_character()?;
            self.literal(character);
        }
        Ok(())
    }

    /// Translates what follows `\` if it names a class, such as `d`, `pL` or `p{^Greek}`.
    fn escaped_class(&mut self) -> Result<bool, String> {
        if let Some(name) = ["d", "D", "s", "S", "w", "W"].into_iter().find(|name| self.eat(name)) {
            let _ = write!(self.output, r"\{name}");
            return Ok(true);
        }
        let is_negated = self.eat("P");
        if !is_negated && !self.eat("p") {
            return Ok(false);
        }
        let name =
            if self.eat("{") { self.until("}").map(str::to_owned) } else { self.next().map(String::from) };
        let name = name.ok_or(r"`\p` must be followed by the name of a Unicode class")?;
        let (name, is_negated) =
            name.strip_prefix('^').map_or((&*name, is_negated), |name| (name, !is_negated));
        let _ = write!(self.output, r"\{}{{{name}}}", if is_negated { 'P' } else { 'p' });
        Ok(true)
    }

    /// Parses what follows `\` as one character.
    fn escaped_character(&mut self) -> Result<char, String> {
        let escape = self.rest;
        let character = match self.next().ok_or(r"it ends with `\`")? {
            // A single digit other than 0 would be a backreference.
            '0'..='7' => {
                let length = escape.bytes().take(3).take_while(|digit| (b'0'..=b'7').contains(digit)).count();
                let (digits, rest) = escape.split_at(length);
                self.rest = rest;
                code_point(digits, 8).filter(|_| length > 1 || digits == "0")
            }
            'x' if self.eat("{") => self.until("}").and_then(|digits| code_point(digits, 16)),
            'x' => self.rest.split_at_checked(2).and_then(|(digits, rest)| {
                self.rest = rest;
                code_point(digits, 16)
            }),
            'a' => Some('\x07'),
            'f' => Some('\x0c'),
            'n' => Some('\n'),
            'r' => Some('\r'),
            't' => Some('\t'),
            'v' => Some('\x0b'),
            other => Some(other).filter(|other| !other.is_ascii_alphanumeric()),
        };
        let shown = escape.strip_suffix(self.rest).unwrap_or(escape);
        character.ok_or_else(|| format!(r"`\{shown}` is not an escape sequence of RE2"))
    }

    /// Translates what follows `[`. A `]` at the start is literal, and so is a `-` outside a range.
    fn class(&mut self) -> Result<(), String> {
        let start = if self.eat("^") { "[^" } else { "[" };
        self.output.push_str(start);
        loop {
            self.class_item()?;
            if self.eat("]") {
                self.output.push(']');
                return Ok(());
            }
        }
    }

    fn class_item(&mut self) -> Result<(), String> {
        let item = self.rest;
        if self.eat("[:")
            && let Some(name) = self.until(":]")
        {
            // `regex` would read an unknown name as a nested class.
            regex_syntax::ast::ClassAsciiKind::from_name(name.strip_prefix('^').unwrap_or(name))
                .ok_or_else(|| format!("the class `[:{name}:]` does not exist"))?;
            let _ = write!(self.output, "[:{name}:]");
            return Ok(());
        }
        self.rest = item;
        if self.eat(r"\") && self.escaped_class()? {
            return Ok(());
        }
        self.rest = item;
        self.class_character()?;
        if !self.rest.starts_with("-]") && self.eat("-") {
            self.output.push('-');
            self.class_character()?;
        }
        Ok(())
    }

    fn class_character(&mut self) -> Result<(), String> {
        let character = match self.next().ok_or("a class lacks its `]`")? {
            '\\' => self.escaped_character()?,
            character => character,
        };
        self.literal(character);
        Ok(())
    }
}

fn code_point(digits: &str, radix: u32) -> Option<char> {
    let value = u32::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?;
    char::from_u32(value)
}
