//! Regular expressions, with bounds on the cost of compiling and of running them.

use regex_syntax::{
    ast::ErrorKind,
    hir::{Class, Hir, HirKind, Look},
};

use super::{
    search::{Automaton, Searcher},
    text::quote,
};
use crate::steps::{OutOfSteps, Steps};

/// The most units of all patterns of a schema. A unit is about one state of the automaton.
pub(super) const PATTERN_UNITS_MAX: u64 = 200_000;

/// The most units of one pattern.
const UNITS_MAX: u64 = 50_000;
const BYTES_PER_UNIT: usize = 128;
const SOURCE_BYTES_MAX: usize = 8192;

const SPACES: &str = r"\t-\r \xA0\x{1680}\x{2000}-\x{200A}\x{2028}\x{2029}\x{202F}\x{205F}\x{3000}\x{FEFF}";

#[derive(Debug)]
pub(super) struct Pattern {
    pub(super) source: String,
    regex: Result<Box<Automaton>, Fault>,
    /// The most states that are active at one position of a text.
    width: u64,
}

#[derive(Debug)]
enum Fault {
    Syntax(String),
    /// The pattern can be valid, but it cannot run in linear time or within the limits.
    Unsupported(String),
}

impl Pattern {
    /// Adds the cost to `units`, and does no more work if they exceed `PATTERN_UNITS_MAX`.
    pub(super) fn compile(source: &str, units: &mut u64) -> Self {
        let (regex, width) = match build(source, units) {
            Ok((regex, width)) => (Ok(regex), width),
            Err(fault) => (Err(fault), 0),
        };
        Self { source: source.to_owned(), regex, width }
    }

    pub(super) fn check_syntax(&self) -> Result<(), String> {
        match &self.regex {
            Err(Fault::Syntax(reason)) => {
                Err(format!("the pattern {} is invalid: {reason}", quote(&self.source)))
            }
            _ => Ok(()),
        }
    }

    /// A pattern that cannot run matches nothing. Take [`steps`](Self::steps) first.
    pub(super) fn is_match(
        &self,
        text: &str,
        searcher: &mut Searcher,
        steps: &mut Steps,
    ) -> Result<bool, OutOfSteps> {
        self.regex.as_ref().map_or(Ok(false), |automaton| searcher.is_match(automaton, text, steps))
    }

    /// Returns the reason why the pattern cannot run.
    pub(super) fn fault(&self) -> Option<String> {
        let (Fault::Syntax(reason) | Fault::Unsupported(reason)) = self.regex.as_ref().err()?;
        Some(format!("the pattern {} cannot be checked: {reason}", quote(&self.source)))
    }

    /// Returns the cost of one search in the worst case.
    pub(super) fn steps(&self, text: &str) -> u64 {
        1 + (text.len() as u64 + 1).saturating_mul(self.width) / 4
    }
}

fn build(source: &str, units: &mut u64) -> Result<(Box<Automaton>, u64), Fault> {
    let too_large = || Fault::Unsupported("it is too large".to_owned());
    let mut take = |count: u64| {
        *units += count;
        if *units > PATTERN_UNITS_MAX { Err(too_large()) } else { Ok(()) }
    };
    if source.len() > SOURCE_BYTES_MAX {
        return Err(too_large());
    }
    let translated = translate(source)?;
    let properties = source.matches(r"\p").count() + source.matches(r"\P").count();
    take(200 + translated.len() as u64 / 2 + 200 * properties as u64)?;
    let hir = regex_syntax::ParserBuilder::new().nest_limit(48).build().parse(&translated).map_err(fault)?;
    let size = measure(&hir);
    if size.units > UNITS_MAX {
        return Err(too_large());
    }
    take(size.units)?;
    let bytes = (usize::try_from(size.units).unwrap_or_default() + 32) * BYTES_PER_UNIT;
    let regex = Box::new(Automaton::compile(&hir, bytes).ok_or_else(too_large)?);
    let is_anchored = hir.properties().look_set_prefix().contains(Look::Start);
    Ok((regex, if is_anchored { size.width } else { size.positions }))
}

fn fault(error: regex_syntax::Error) -> Fault {
    match error {
        regex_syntax::Error::Parse(error) => match error.kind() {
            kind @ (ErrorKind::GroupUnclosed | ErrorKind::GroupUnopened | ErrorKind::ClassUnclosed) => {
                Fault::Syntax(kind.to_string())
            }
            kind => Fault::Unsupported(kind.to_string()),
        },
        _ => Fault::Unsupported("it uses an unknown class of characters".to_owned()),
    }
}

/// Converts the syntax of ECMA 262 to that of `regex`. Groups do not capture.
fn translate(source: &str) -> Result<String, Fault> {
    let unsupported = |what: &str| Fault::Unsupported(format!("it uses {what}"));
    let mut output = String::new();
    let mut is_in_class = false;
    let mut chars = source.chars();
    while let Some(next) = chars.next() {
        let rest = chars.as_str();
        match (next, is_in_class) {
            ('\\', _) => {
                output += &translate_escape(&mut chars, is_in_class)
                    .ok_or_else(|| unsupported("an unknown escape"))?
            }
            ('[', false) if rest.starts_with(']') || rest.starts_with("^]") => {
                output += if rest.starts_with(']') { r"[^\x00-\x{10FFFF}]" } else { "(?s:.)" };
                chars.find(|&it| it == ']');
            }
            ('[', false) | (']', true) => {
                is_in_class = !is_in_class;
                output.push(next);
            }
            ('[' | '&' | '~', true) => output.extend(['\\', next]),
            ('-', true) if output.ends_with('-') => output += r"\-",
            ('(', false) => match rest.strip_prefix('?') {
                None => output += "(?:",
                Some(it) if ["=", "!", "<=", "<!"].iter().any(|start| it.starts_with(start)) => {
                    return Err(unsupported("look-ahead or look-behind"));
                }
                Some(it) if it.starts_with('<') || it.starts_with("P<") => {
                    chars.find(|&it| it == '>');
                    output += "(?:";
                }
                Some(it) => {
                    let flags = it.split([':', ')']).next().unwrap_or_default();
                    // Ignoring case in a large class takes milliseconds.
                    let has_large_classes = || {
                        !source.is_ascii()
                            || source
                                .split('\\')
                                .skip(1)
                                .any(|it| it.starts_with(['p', 'P', 'u', 'U', 'x', 'D', 'W', 'S']))
                    };
                    if flags.contains(|it| !"ims".contains(it))
                        || (flags.contains('i') && has_large_classes())
                    {
                        return Err(unsupported("flags"));
                    }
                    output.push('(');
                }
            },
            _ => output.push(next),
        }
    }
    Ok(output)
}

fn translate_escape(chars: &mut std::str::Chars<'_>, is_in_class: bool) -> Option<String> {
    Some(match chars.next()? {
        'd' => "[0-9]".to_owned(),
        'D' => "[^0-9]".to_owned(),
        'w' => "[0-9A-Z_a-z]".to_owned(),
        'W' => "[^0-9A-Z_a-z]".to_owned(),
        's' => format!("[{SPACES}]"),
        'S' => format!("[^{SPACES}]"),
        'b' if is_in_class => r"\x08".to_owned(),
        boundary @ ('b' | 'B') => format!(r"(?-u:\{boundary})"),
        'c' => format!(r"\x{:02X}", u32::from(chars.next().filter(char::is_ascii_alphabetic)?) % 32),
        'a' => return None,
        literal @ ('<' | '>') => literal.to_string(),
        other => format!(r"\{other}"),
    })
}

#[derive(Debug, Clone, Copy)]
struct Size {
    /// The memory of the automaton.
    units: u64,
    /// The number of characters, classes and operators, with all repetitions written out.
    positions: u64,
    /// The most positions that are active at once if a match can begin at only one place.
    width: u64,
    /// The number of characters, if it is the same for all matches.
    length: Option<u64>,
    /// The characters that a match can have, as a set of [`char_bits`].
    chars: u128,
    /// The characters after the last place that all matches with the same start have in common. If
    /// there are none, they all end at one place, as those of `[a-z]+@` do.
    open_end: u128,
}

/// Returns a bit for each ASCII character in the range. All other characters share bit 0.
fn char_bits(first: u32, last: u32) -> u128 {
    (first..=last.min(127)).fold(u128::from(last > 127), |bits, it| bits | (1 << it))
}

fn measure(hir: &Hir) -> Size {
    let single = |units, length, chars| Size {
        units,
        positions: 1,
        width: 1,
        length: Some(length),
        chars,
        open_end: 0,
    };
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => single(1, 0, 0),
        HirKind::Literal(literal) => {
            let length = String::from_utf8_lossy(&literal.0).chars().count() as u64;
            let chars = literal.0.iter().fold(0, |bits, &it| bits | char_bits(it.into(), it.into()));
            Size { positions: length, ..single(literal.0.len() as u64, length, chars) }
        }
        HirKind::Class(Class::Unicode(class)) => {
            let count = class.ranges().len() as u64;
            let chars = class.iter().fold(0, |bits, it| bits | char_bits(it.start().into(), it.end().into()));
            single(if class.is_ascii() { 1 + count / 4 } else { 8 + 2 * count }, 1, chars)
        }
        HirKind::Class(Class::Bytes(_)) => single(8, 1, u128::MAX),
        HirKind::Capture(capture) => measure(&capture.sub),
        HirKind::Repetition(repetition) => measure(&repetition.sub).repeated(repetition.min, repetition.max),
        HirKind::Concat(parts) => {
            parts.iter().map(measure).reduce(Size::followed_by).unwrap_or_else(|| single(1, 0, 0))
        }
        HirKind::Alternation(parts) => {
            parts.iter().map(measure).reduce(Size::or).unwrap_or_else(|| single(1, 0, 0))
        }
    }
}

impl Size {
    fn repeated(self, min: u32, max: Option<u32>) -> Self {
        let count = u64::from(max.unwrap_or(min).max(1));
        let is_exact = max == Some(min);
        let positions = self.positions.saturating_mul(count).saturating_add(1);
        let has_one_active_copy = max == Some(1) || (self.open_end == 0 && self.chars != 0);
        Self {
            units: self.units.saturating_add(1).saturating_mul(count),
            positions,
            width: if has_one_active_copy { self.width.saturating_add(1) } else { positions },
            length: self.length.filter(|_| is_exact).and_then(|it| it.checked_mul(count)),
            chars: self.chars,
            open_end: if is_exact && self.open_end == 0 { 0 } else { self.chars },
        }
    }

    fn or(self, other: Self) -> Self {
        let length = self.length.filter(|_| self.length == other.length);
        let chars = self.chars | other.chars;
        Self {
            units: self.units.saturating_add(other.units),
            positions: self.positions.saturating_add(other.positions),
            width: self.width.saturating_add(other.width),
            length,
            chars,
            open_end: if length.is_some() { 0 } else { chars },
        }
    }

    fn followed_by(self, next: Self) -> Self {
        // Only the first character after the open end can begin a separator.
        let is_separator = next.length.is_some_and(|it| it > 0) && next.chars & self.open_end == 0;
        let (width, open_end) = match self.length {
            Some(1..) if next.length != Some(0) => (self.width.max(next.width), next.open_end),
            _ if self.open_end == 0 || is_separator => (self.width.saturating_add(next.width), next.open_end),
            _ => (self.width.saturating_add(next.positions), self.open_end | next.chars),
        };
        Self {
            units: self.units.saturating_add(next.units),
            positions: self.positions.saturating_add(next.positions),
            width,
            length: self.length.zip(next.length).and_then(|(first, next)| first.checked_add(next)),
            chars: self.chars | next.chars,
            open_end,
        }
    }
}
