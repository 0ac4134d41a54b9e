//! Regular expressions, with bounds on the cost of compiling and of running them.

use regex_syntax::hir::{Class, Hir, HirKind, Look};

use super::{
    backtracking::{BACKTRACKS_MAX, Backtracker, Program},
    pattern_syntax::{Translation, translate},
    search::{Automaton, Searcher},
    text::quote,
};
use crate::steps::{OutOfSteps, Steps};

/// The most units of all patterns of a schema. A unit is about one state of the automaton.
const PATTERN_UNITS_MAX: u64 = 200_000;

/// The most units of one automaton.
const UNITS_MAX: u64 = 50_000;
const BYTES_PER_UNIT: usize = 128;
const SOURCE_BYTES_MAX: usize = 8192;

/// Ignoring case in a large class takes milliseconds.
const FOLDED_CLASS_UNITS: u64 = 10_000;

#[derive(Debug)]
pub(super) struct Pattern {
    pub(super) source: String,
    /// Has the reason if the pattern cannot run. Only a stored or imported schema has such a one.
    engine: Result<Engine, String>,
}

#[derive(Debug)]
enum Engine {
    Linear {
        automaton: Box<Automaton>,
        /// The most states that are active at one position of a text.
        width: u64,
    },
    Backtracking(Box<Backtracker>),
}

impl Pattern {
    /// Adds the cost to `units`, which all patterns of a schema share.
    pub(super) fn compile(source: &str, units: &mut u64) -> Self {
        Self { source: source.to_owned(), engine: build(source, units) }
    }

    pub(super) fn can_run(&self) -> bool {
        self.engine.is_ok()
    }

    /// Whether the pattern matches a part of `text`. Returns `None` if that is unknown.
    pub(super) fn is_match(
        &self,
        text: &str,
        searcher: &mut Searcher,
        steps: &mut Steps,
    ) -> Result<Option<bool>, OutOfSteps> {
        match &self.engine {
            Ok(Engine::Linear { automaton, width }) => {
                steps.take(1 + (text.len() as u64 + 1).saturating_mul(*width) / 4)?;
                searcher.is_match(automaton, text, steps).map(Some)
            }
            Ok(Engine::Backtracking(backtracker)) => backtracker.is_match(text, steps),
            Err(_) => steps.take(1).map(|()| None),
        }
    }

    /// Explains why [`is_match`](Self::is_match) has no result.
    pub(super) fn describe_failure(&self) -> String {
        let source = quote(&self.source);
        match &self.engine {
            Err(reason) => format!("the pattern {source} cannot be used: {reason}"),
            Ok(_) => format!(
                "the pattern {source} needs more than {BACKTRACKS_MAX} steps for one string; send a \
                 shorter string, or simplify the pattern"
            ),
        }
    }
}

fn build(source: &str, units: &mut u64) -> Result<Engine, String> {
    let mut take = |count: u64| {
        let total = Some(units.saturating_add(count)).filter(|it| *it <= PATTERN_UNITS_MAX);
        *units =
            total.ok_or("the patterns are too large in total; use fewer, or `maxLength` instead of `{n}`")?;
        Ok::<_, String>(())
    };
    if source.len() > SOURCE_BYTES_MAX {
        return Err(format!("it has {} bytes; the maximum is {SOURCE_BYTES_MAX}", source.len()));
    }
    let Translation { text, markers, ignores_case, .. } = translate(source)?;
    let properties = (text.matches(r"\p").count() + text.matches(r"\P").count()) as u64;
    take(200 + text.len() as u64 / 2 + 200 * properties)?;
    if ignores_case {
        let escapes = source.split('\\').skip(1);
        let large = escapes.filter(|it| it.starts_with(['p', 'P', 'u', 'U', 'x', 'D', 'W', 'S'])).count()
            + source.chars().filter(|it| !it.is_ascii()).count();
        take(FOLDED_CLASS_UNITS * (large as u64).min(properties + text.matches('[').count() as u64))?;
    }
    let hir = regex_syntax::ParserBuilder::new().nest_limit(48).build().parse(&text).map_err(describe)?;
    let size = measure(&hir);
    if !markers.is_empty() || size.units > UNITS_MAX {
        let program = Program::of(&hir, &markers).ok_or("it has an unknown assertion")?;
        take(program.units)?;
        return Ok(Engine::Backtracking(Box::new(program.compile().map_err(|error| error.to_string())?)));
    }
    take(size.units)?;
    let bytes = (usize::try_from(size.units).unwrap_or_default() + 32) * BYTES_PER_UNIT;
    let automaton = Box::new(Automaton::compile(&hir, bytes).ok_or("it is too large")?);
    let is_anchored = hir.properties().look_set_prefix().contains(Look::Start);
    Ok(Engine::Linear { automaton, width: if is_anchored { size.width } else { size.positions } })
}

/// Omits the text of the pattern, because the error has the translated one.
fn describe(error: regex_syntax::Error) -> String {
    match error {
        regex_syntax::Error::Parse(error) => error.kind().to_string(),
        regex_syntax::Error::Translate(error) => error.kind().to_string(),
        _ => "its syntax is invalid".to_owned(),
    }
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
