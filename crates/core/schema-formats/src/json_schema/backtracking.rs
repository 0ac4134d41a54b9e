//! Runs the patterns that have no small automaton, such as those with a look-ahead.
//!
//! The budget of `regress` counts only backtracks. Between two of them, `(?:(?=.*$).)*` takes
//! quadratic time, and `(?:(?:a?){9999}){9999}` fills the memory. So the library gets a copy of the
//! pattern with a [`TICK`] after each few operations. Its budget then bounds both.

use regex_syntax::hir::{Class, Hir, HirKind, Look, Repetition};
use regress::{BudgetedMatch, Regex};

use super::pattern_syntax::Marker;
use crate::steps::{OutOfSteps, Steps};

/// Matches the empty string, and takes one backtrack.
const TICK: &str = "(?![])";

/// The most characters that are read, and the most branches that are nested, between two ticks.
const CHUNK: u32 = 16;

/// A class with more ranges is too slow to be read in chunks.
const CHUNKED_RANGES_MAX: usize = 16;

/// The library writes out a repetition whose minimum is at most this.
const UNROLLED_MAX: u32 = 5;

/// The most backtracks of one search. Each can leave about 50 bytes on the library's stack.
pub(super) const BACKTRACKS_MAX: u64 = 1 << 16;
const BACKTRACKS_MIN: u64 = 32;

/// The text of a pattern for the library.
#[derive(Debug, Default)]
pub(super) struct Program {
    text: String,
    /// The memory of the compiled program, in the units of `pattern`.
    pub(super) units: u64,
    /// The number of capturing groups, which only backreferences need.
    groups: u64,
}

/// A compiled [`Program`]. A search keeps no memory.
#[derive(Debug)]
pub(super) struct Backtracker {
    regex: Regex,
    units: u64,
    groups: u64,
}

impl Program {
    /// Returns `None` if the pattern has an assertion that the library lacks.
    pub(super) fn of(hir: &Hir, markers: &[Marker]) -> Option<Self> {
        let mut program = Self::default();
        program.add(hir, markers)?;
        Some(program)
    }

    pub(super) fn compile(self) -> Result<Backtracker, regress::Error> {
        let Self { text, units, groups } = self;
        Ok(Backtracker { regex: Regex::with_flags(&text, "u")?, units, groups })
    }

    fn push(&mut self, text: &str) {
        self.text += text;
        self.units = self.units.saturating_add(2);
    }

    fn add(&mut self, hir: &Hir, markers: &[Marker]) -> Option<()> {
        match hir.kind() {
            HirKind::Empty => {}
            HirKind::Literal(literal) => {
                for (index, next) in (0..).zip(str::from_utf8(&literal.0).ok()?.chars()) {
                    if index % CHUNK == CHUNK - 1 {
                        self.push(TICK);
                    }
                    self.push(&escape(next));
                }
            }
            HirKind::Class(class) => self.add_class(&ranges(class)),
            HirKind::Look(look) => self.push(match look {
                Look::Start => "^",
                Look::End => "$",
                Look::StartLF => r"(?<![^\n])",
                Look::EndLF => r"(?![^\n])",
                Look::WordAscii => r"\b",
                Look::WordAsciiNegate => r"\B",
                _ => return None,
            }),
            HirKind::Capture(capture) => {
                let index = Marker::index_of(capture.name.as_deref()?)?;
                let (start, end) = match markers.get(index)? {
                    Marker::Backreference(target) => {
                        self.push(&format!(r"\k<m{target}>"));
                        return Some(());
                    }
                    Marker::LookAround(start) => ((*start).to_owned(), ")".to_owned()),
                    Marker::Group => (format!("(?<m{index}>"), ")".to_owned()),
                    // A look-ahead keeps only its first match.
                    Marker::Atomic => (format!("(?=(?<m{index}>"), format!(r"))\k<m{index}>")),
                };
                self.groups += u64::from(start.contains("<m"));
                self.push(&start);
                self.push(TICK);
                self.add(&capture.sub, markers)?;
                self.push(&end);
            }
            HirKind::Repetition(repetition) => self.add_repetition(repetition, markers)?,
            HirKind::Concat(parts) => {
                for (index, part) in parts.iter().enumerate() {
                    // A tick before `^` would make the library try each start.
                    if index > 0 {
                        self.push(TICK);
                    }
                    self.add(part, markers)?;
                }
            }
            HirKind::Alternation(branches) => self.add_branches(branches, markers)?,
        }
        Some(())
    }

    fn add_class(&mut self, ranges: &[(char, char)]) {
        let members = ranges.iter().map(|&(first, last)| format!("{}-{}", escape(first), escape(last)));
        self.push(&format!("[{}]", members.collect::<String>()));
        self.units = self.units.saturating_add(ranges.len() as u64 / 2);
    }

    fn add_branches(&mut self, branches: &[Hir], markers: &[Marker]) -> Option<()> {
        self.push(TICK);
        self.push("(?:");
        // The library needs one level of the stack for each branch of a list.
        let length = if branches.len() > CHUNK as usize { branches.len().div_ceil(2) } else { 1 };
        for (index, part) in branches.chunks(length).enumerate() {
            if index > 0 {
                self.push("|");
            }
            match part {
                [branch] => self.add(branch, markers)?,
                _ => self.add_branches(part, markers)?,
            }
        }
        self.push(")");
        Some(())
    }

    fn add_repetition(&mut self, repetition: &Repetition, markers: &[Marker]) -> Option<()> {
        let &Repetition { min, max, greedy, ref sub } = repetition;
        let is_small_class = match sub.kind() {
            HirKind::Class(class) => ranges(class).len() <= CHUNKED_RANGES_MAX,
            HirKind::Literal(literal) => literal.0.len() == 1,
            _ => false,
        };
        let before = self.units;
        match max {
            Some(..=CHUNK) if is_small_class => {
                self.add(sub, markers)?;
                self.add_quantifier(min, max, greedy);
            }
            // `a{2,}` becomes `(?:a{16})*a{2,17}`, so that a long text needs few ticks. Only a
            // backreference can notice that the lengths are tried in another order.
            None if is_small_class && min <= CHUNK && markers.iter().all(Marker::is_look_around) => {
                self.push(&format!("(?:{TICK}"));
                self.add(sub, markers)?;
                self.push(&format!("{{{CHUNK}}})*"));
                self.add(sub, markers)?;
                self.add_quantifier(min, Some(min + CHUNK - 1), true);
            }
            _ => {
                self.push(&format!("(?:{TICK}"));
                self.add(sub, markers)?;
                self.push(")");
                self.add_quantifier(min, max, greedy);
            }
        }
        if min <= UNROLLED_MAX {
            self.units = self.units.saturating_add((self.units - before).saturating_mul(min.into()));
        }
        Some(())
    }

    fn add_quantifier(&mut self, min: u32, max: Option<u32>, is_greedy: bool) {
        let max = max.map(|it| it.to_string()).unwrap_or_default();
        self.push(&format!("{{{min},{max}}}{}", if is_greedy { "" } else { "?" }));
    }
}

fn escape(next: char) -> String {
    format!(r"\u{{{:x}}}", u32::from(next))
}

fn ranges(class: &Class) -> Vec<(char, char)> {
    match class {
        Class::Unicode(class) => class.iter().map(|it| (it.start(), it.end())).collect(),
        Class::Bytes(class) => class.iter().map(|it| (it.start().into(), it.end().into())).collect(),
    }
}

impl Backtracker {
    /// Returns `None` if the search needs more than [`BACKTRACKS_MAX`].
    pub(super) fn is_match(&self, text: &str, steps: &mut Steps) -> Result<Option<bool>, OutOfSteps> {
        // A backreference compares up to the whole text, and each iteration resets its groups.
        let weight = if self.groups == 0 { 1 } else { 1 + self.groups / 4 + text.len() as u64 / 1024 };
        // The library does not report the used part of its budget. So the budget starts small.
        let mut budget = BACKTRACKS_MIN;
        while budget <= BACKTRACKS_MAX {
            steps.take(budget * weight / 2 + self.units / 256 + text.len() as u64 / 64)?;
            match self.regex.find_from_budgeted(text, 0, budget) {
                BudgetedMatch::Match(_) => return Ok(Some(true)),
                BudgetedMatch::NoMatch => return Ok(Some(false)),
                BudgetedMatch::BudgetExhausted => budget *= 2,
            }
        }
        Ok(None)
    }
}
