//! Regular expressions, with bounds on the cost of compiling and of running them.

use regex::{Regex, RegexBuilder};
use regex_syntax::{
    ast::ErrorKind,
    hir::{Class, Hir, HirKind, Look},
};

use super::text::quote;

/// The most units of all patterns of a schema. A unit is about one state of the automaton.
pub(super) const PATTERN_UNITS_MAX: u64 = 200_000;

/// Keeps each pattern below the size at which `boon` fails.
const UNITS_MAX: u64 = 50_000;
const BYTES_PER_UNIT: usize = 128;
const SOURCE_BYTES_MAX: usize = 8192;

const SPACES: &str = r"\t-\r \xA0\x{1680}\x{2000}-\x{200A}\x{2028}\x{2029}\x{202F}\x{205F}\x{3000}\x{FEFF}";

#[derive(Debug)]
pub(super) struct Pattern {
    pub(super) source: String,
    regex: Result<Regex, Fault>,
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

    pub(super) fn regex(&self) -> Option<&Regex> {
        self.regex.as_ref().ok()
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

fn build(source: &str, units: &mut u64) -> Result<(Regex, u64), Fault> {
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
    let regex = RegexBuilder::new(&translated).size_limit(bytes).build().map_err(|_| too_large())?;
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

/// Converts the syntax of ECMA 262 to that of `regex`. The conversion in `boon` takes quadratic
/// time. Groups do not capture, because each capture takes memory in each state.
fn translate(source: &str) -> Result<String, Fault> {
    let unsupported = |what: &str| Fault::Unsupported(format!("it uses {what}"));
    let (mut output, mut is_in_class) = (String::new(), false);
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
}

fn measure(hir: &Hir) -> Size {
    let single = |units, length| Size { units, positions: 1, width: 1, length: Some(length) };
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => single(1, 0),
        HirKind::Literal(literal) => {
            let length = String::from_utf8_lossy(&literal.0).chars().count() as u64;
            Size { positions: length, ..single(literal.0.len() as u64, length) }
        }
        HirKind::Class(Class::Unicode(class)) if class.is_ascii() => {
            single(1 + class.ranges().len() as u64 / 4, 1)
        }
        HirKind::Class(Class::Unicode(class)) => single(8 + 2 * class.ranges().len() as u64, 1),
        HirKind::Class(Class::Bytes(_)) => single(8, 1),
        HirKind::Capture(capture) => measure(&capture.sub),
        HirKind::Repetition(repetition) => {
            let (inner, count) =
                (measure(&repetition.sub), u64::from(repetition.max.unwrap_or(repetition.min).max(1)));
            let positions = inner.positions.saturating_mul(count).saturating_add(1);
            Size {
                units: inner.units.saturating_add(1).saturating_mul(count),
                positions,
                width: if inner.length.is_some_and(|it| it > 0) {
                    inner.width.saturating_add(1)
                } else {
                    positions
                },
                length: inner
                    .length
                    .filter(|_| repetition.max == Some(repetition.min))
                    .and_then(|it| it.checked_mul(count)),
            }
        }
        HirKind::Concat(parts) | HirKind::Alternation(parts) => {
            let is_sequence = matches!(hir.kind(), HirKind::Concat(_));
            let combine = |first: Size, next: Size| {
                let (width, length) = match first.length {
                    _ if !is_sequence => (
                        first.width.saturating_add(next.width),
                        first.length.filter(|_| first.length == next.length),
                    ),
                    Some(length) if length > 0 && next.length != Some(0) => {
                        (first.width.max(next.width), next.length.and_then(|it| it.checked_add(length)))
                    }
                    Some(length) => (
                        first.width.saturating_add(next.width),
                        next.length.and_then(|it| it.checked_add(length)),
                    ),
                    None => (first.width.saturating_add(next.positions), None),
                };
                let (units, positions) =
                    (first.units.saturating_add(next.units), first.positions.saturating_add(next.positions));
                Size { units, positions, width, length }
            };
            parts.iter().map(measure).reduce(combine).unwrap_or_else(|| single(1, 0))
        }
    }
}
