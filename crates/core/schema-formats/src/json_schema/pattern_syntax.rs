//! Converts a pattern of ECMA 262, with the usual additions of Java, to the syntax of `regex`.
//!
//! That syntax has no look-around and no backreferences. Each becomes a named group that stands for
//! a [`Marker`]. Other groups do not capture.

use std::str::Chars;

const SPACES: &str = r"\t-\r \xA0\x{1680}\x{2000}-\x{200A}\x{2028}\x{2029}\x{202F}\x{205F}\x{3000}\x{FEFF}";
const HORIZONTAL_SPACES: &str = r"\t \xA0\x{1680}\x{180E}\x{2000}-\x{200A}\x{202F}\x{205F}\x{3000}";
const NO_CHARACTER: &str = r"[^\x00-\x{10FFFF}]";

/// The classes of Java that ECMA 262 lacks. They have only ASCII.
const POSIX_CLASSES: [&str; 9] =
    ["Alnum", "Blank", "Cntrl", "Digit", "Graph", "Print", "Punct", "Space", "XDigit"];

/// The meaning of a named group in a translated pattern.
#[derive(Debug)]
pub(super) enum Marker {
    /// Has the opening, such as `(?!`.
    LookAround(&'static str),
    /// A capturing group in a pattern with backreferences.
    Group,
    /// Has the index of the group's marker.
    Backreference(usize),
    /// An atomic group or a possessive quantifier.
    Atomic,
}

impl Marker {
    /// Returns the index in [`Translation::markers`] for the name of a group.
    pub(super) fn index_of(name: &str) -> Option<usize> {
        name.strip_prefix('m')?.parse().ok()
    }

    pub(super) fn is_look_around(&self) -> bool {
        matches!(self, Self::LookAround(_))
    }
}

#[derive(Debug, Default)]
pub(super) struct Translation<'a> {
    pub(super) text: String,
    pub(super) markers: Vec<Marker>,
    pub(super) ignores_case: bool,
    has_backreferences: bool,
    /// The name and the marker of each capturing group so far, if `has_backreferences`.
    groups: Vec<(&'a str, usize)>,
}

/// Returns the reason if the pattern uses an unsupported feature.
pub(super) fn translate(source: &str) -> Result<Translation<'_>, &'static str> {
    let has_backreferences = source
        .replace(r"\\", "")
        .split('\\')
        .skip(1)
        .any(|it| it.starts_with(|it| matches!(it, '1'..='9' | 'k')));
    let mut output = Translation { has_backreferences, ..Translation::default() };
    let mut is_in_class = false;
    // The positions in the output of the last operand of a quantifier, and of the open groups.
    let mut operand = 0;
    let mut open_groups = Vec::new();
    let mut chars = source.chars();
    while let Some(next) = chars.next() {
        let rest = chars.as_str();
        if !is_in_class && !"*+?{".contains(next) {
            operand = output.text.len();
        }
        match (next, is_in_class) {
            ('\\', false) if rest.starts_with(|it| matches!(it, '1'..='9' | 'k')) => {
                output.add_backreference(&mut chars).ok_or("a backreference has no group before it")?;
            }
            ('\\', true) if skip(&mut chars, "-") => output.text += r"\x2D",
            ('\\', _) => {
                output.text +=
                    &translate_escape(&mut chars, is_in_class).ok_or("it has an unknown escape")?;
            }
            ('[', false) if skip(&mut chars, "]") => output.text += NO_CHARACTER,
            ('[', false) if skip(&mut chars, "^]") => output.text += "(?s:.)",
            ('[', false) | (']', true) => {
                is_in_class = !is_in_class;
                output.text.push(next);
            }
            ('[' | '&' | '~', true) => output.text.extend(['\\', next]),
            ('-', true) if output.text.ends_with('-') => output.text += r"\x2D",
            ('(', false) => {
                open_groups.push(operand);
                output.open_group(&mut chars)?;
            }
            (')', false) => {
                operand = open_groups.pop().unwrap_or_default();
                output.text.push(next);
            }
            ('*' | '+' | '?' | '{', false) => {
                output.text.push(next);
                if next == '{' {
                    output.text += take_until(&mut chars, '}').ok_or("a `{` is not closed")?;
                    output.text.push('}');
                }
                if skip(&mut chars, "+") {
                    let start = output.mark(Marker::Atomic);
                    output.text.insert_str(operand, &start);
                    output.text.push(')');
                }
            }
            _ => output.text.push(next),
        }
    }
    let has = |test: fn(&Marker) -> bool| output.markers.iter().any(test);
    if output.ignores_case && has(|it| matches!(it, Marker::Backreference(_))) {
        return Err("it has both a backreference and the flag `i`");
    }
    if has(|it| matches!(it, Marker::Atomic)) && has(|it| matches!(it, Marker::LookAround("(?<=" | "(?<!"))) {
        return Err("it has both a look-behind and an atomic group or a possessive quantifier");
    }
    Ok(output)
}

impl<'a> Translation<'a> {
    /// Adds a marker, and returns the opening of its group.
    fn mark(&mut self, marker: Marker) -> String {
        self.markers.push(marker);
        format!("(?<m{}>", self.markers.len() - 1)
    }

    /// `chars` are after the parenthesis.
    fn open_group(&mut self, chars: &mut Chars<'a>) -> Result<(), &'static str> {
        let mut look_arounds = ["(?=", "(?!", "(?<=", "(?<!"].into_iter();
        let start = if let Some(start) = look_arounds.find(|it| skip(chars, it.trim_start_matches('('))) {
            self.mark(Marker::LookAround(start))
        } else if skip(chars, "?>") {
            self.mark(Marker::Atomic)
        } else if skip(chars, "?<") || skip(chars, "?P<") {
            self.capture(take_until(chars, '>').ok_or("the name of a group is not closed")?)
        } else if skip(chars, "?") {
            let flags = chars.as_str().split([':', ')']).next().unwrap_or_default();
            if flags.contains(|it| !"imsu-".contains(it)) {
                return Err("it has a flag other than `i`, `m`, `s` and `u`");
            }
            self.ignores_case |= flags.contains('i');
            "(?".to_owned()
        } else {
            self.capture("")
        };
        self.text += &start;
        Ok(())
    }

    fn capture(&mut self, name: &'a str) -> String {
        if !self.has_backreferences {
            return "(?:".to_owned();
        }
        self.groups.push((name, self.markers.len()));
        self.mark(Marker::Group)
    }

    /// `chars` are after the backslash.
    fn add_backreference(&mut self, chars: &mut Chars<'_>) -> Option<()> {
        let &(_, target) = if skip(chars, "k<") {
            let name = take_until(chars, '>')?;
            self.groups.iter().find(|it| it.0 == name)?
        } else {
            let digits = chars.as_str().split(|it: char| !it.is_ascii_digit()).next()?;
            skip(chars, digits);
            self.groups.get(digits.parse::<usize>().ok()? - 1)?
        };
        // The parser would shorten the repetition of an empty group.
        let start = self.mark(Marker::Backreference(target));
        self.text.extend([&start, "a)"]);
        Some(())
    }
}

/// Consumes `prefix` if it is next.
fn skip(chars: &mut Chars<'_>, prefix: &str) -> bool {
    chars.as_str().strip_prefix(prefix).map(|rest| *chars = rest.chars()).is_some()
}

/// Consumes all up to and including `end`, and returns the text before it.
fn take_until<'a>(chars: &mut Chars<'a>, end: char) -> Option<&'a str> {
    let (text, rest) = chars.as_str().split_once(end)?;
    *chars = rest.chars();
    Some(text)
}

fn take_hex(chars: &mut Chars<'_>, count: usize) -> Option<u32> {
    if skip(chars, "{") {
        return u32::from_str_radix(take_until(chars, '}')?, 16).ok();
    }
    (0..count).try_fold(0, |code, _| Some(16 * code + chars.next()?.to_digit(16)?))
}

fn literal(code: impl Into<u32>) -> String {
    format!(r"\x{{{:X}}}", code.into())
}

/// `chars` are after the backslash.
fn translate_escape(chars: &mut Chars<'_>, is_in_class: bool) -> Option<String> {
    Some(match chars.next()? {
        'd' => "[0-9]".to_owned(),
        'D' => "[^0-9]".to_owned(),
        'w' => "[0-9A-Z_a-z]".to_owned(),
        'W' => "[^0-9A-Z_a-z]".to_owned(),
        's' => format!("[{SPACES}]"),
        'S' => format!("[^{SPACES}]"),
        'h' => format!("[{HORIZONTAL_SPACES}]"),
        'b' if is_in_class => literal(8_u8),
        boundary @ ('b' | 'B') => format!(r"(?-u:\{boundary})"),
        'Z' if !is_in_class => r"(?:\n?\z)".to_owned(),
        'c' => literal(u32::from(chars.next().filter(char::is_ascii_alphabetic)?) % 32),
        '0' if !chars.as_str().starts_with(|it: char| it.is_ascii_digit()) => literal(0_u8),
        'x' => literal(take_hex(chars, 2)?),
        'u' => match take_hex(chars, 4)? {
            high @ 0xD800..0xDC00 if skip(chars, r"\u") => {
                let low = take_hex(chars, 4).filter(|it| (0xDC00..0xE000).contains(it))?;
                literal(0x1_0000 + ((high - 0xD800) << 10) + (low - 0xDC00))
            }
            // A valid string has no half of a surrogate pair.
            0xD800..0xE000 if is_in_class && skip(chars, r"-\u") => {
                take_hex(chars, 4).filter(|it| (0xD800..0xE000).contains(it))?;
                NO_CHARACTER.to_owned()
            }
            code => literal(code),
        },
        letter @ ('p' | 'P') if skip(chars, "{") => match take_until(chars, '}')? {
            name if POSIX_CLASSES.contains(&name) => {
                format!("[[:{}{}:]]", if letter == 'P' { "^" } else { "" }, name.to_ascii_lowercase())
            }
            name => format!(r"\{letter}{{{name}}}"),
        },
        letter @ ('p' | 'P') => format!(r"\{letter}{}", chars.next()?),
        'Q' => {
            let (quoted, rest) = chars.as_str().split_once(r"\E").unwrap_or((chars.as_str(), ""));
            *chars = rest.chars();
            regex_syntax::escape(quoted)
        }
        'a' => return None,
        other if matches!(other, '<' | '>') || !other.is_ascii() => other.to_string(),
        other => format!(r"\{other}"),
    })
}
