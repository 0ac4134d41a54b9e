//! Client-supplied regular expressions. The work to compile one is bounded before it begins.
//!
//! The limits of `regex` apply only after it has translated all classes, and one class can take
//! milliseconds to fold its case. So an expression is first measured and rewritten: as in RE2,
//! `\d`, `\s` and `\w` contain only ASCII, and classes ignore the case of ASCII letters only.

use regex::{Regex, RegexBuilder};
use regex_syntax::ast::{
    self, Ast, ClassAsciiKind, ClassPerl, ClassPerlKind, ClassSetItem, Flag, Flags, GroupKind,
    RepetitionKind, RepetitionRange, Span, parse::ParserBuilder,
};
use thiserror::Error;

use crate::re2_syntax;

/// The maximum length of a regular expression, in bytes.
const EXPRESSION_BYTES_MAX: usize = 2_048;
/// The maximum number of characters, classes and operators, with all repetitions expanded.
const ELEMENTS_MAX: usize = 4_096;
/// The estimated size of a compiled element, in bytes.
const ELEMENT_BYTES: usize = 128;
/// The maximum size of a compiled regular expression, in bytes.
const COMPILED_BYTES_MAX: usize = 1 << 20;
/// The maximum size of the cache that a search builds, in bytes. The default is 2 MiB.
const CACHE_BYTES_MAX: usize = 256 << 10;
/// The maximum nesting depth of a regular expression.
const NESTING_MAX: u32 = 50;

/// The regular expression is invalid or too large (INVALID_REGULAR_EXPRESSION, 128).
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("invalid regular expression `{expression}`: {reason}")]
pub struct InvalidRegularExpression {
    pub expression: String,
    pub reason: String,
}

/// Compiles a regular expression in RE2 syntax that has to match a whole name.
///
/// # Errors
/// Rejects expressions that are invalid or too large.
pub fn compile(expression: &str) -> Result<Regex, InvalidRegularExpression> {
    let compiled = rewrite(expression).and_then(|(rewritten, _)| {
        let pattern = format!(r"\A(?:{rewritten})\z");
        let compiled = RegexBuilder::new(&pattern)
            .size_limit(COMPILED_BYTES_MAX)
            .dfa_size_limit(CACHE_BYTES_MAX)
            .build();
        // The lines before the last one show the rewritten expression.
        compiled.map_err(|error| error.to_string().rsplit("error: ").next().unwrap_or_default().to_owned())
    });
    compiled.map_err(|reason| {
        let shown = if expression.len() > EXPRESSION_BYTES_MAX { 64 } else { usize::MAX };
        InvalidRegularExpression { expression: expression.chars().take(shown).collect(), reason }
    })
}

/// Estimates the size of a compiled expression. The work to compile and match it grows with it.
pub(crate) fn compiled_bytes(expression: &str) -> usize {
    rewrite(expression).map_or(0, |(_, elements)| elements * ELEMENT_BYTES)
}

/// Returns the expression for `regex`, and the number of its elements.
fn rewrite(expression: &str) -> Result<(String, usize), String> {
    if expression.len() > EXPRESSION_BYTES_MAX {
        return Err(format!("it is {} bytes long; the maximum is {EXPRESSION_BYTES_MAX}", expression.len()));
    }
    let translated = re2_syntax::translate(expression)?;
    Rewriter::run(&translated).map(|rewritten| (rewritten.output, rewritten.elements))
}

/// The properties that a group or a repetition gives to its content.
#[derive(Debug, Clone, Copy)]
struct Scope {
    ignores_case: bool,
    copies: usize,
}

/// Copies an expression, replaces its expensive parts, and counts its elements.
#[derive(Debug)]
struct Rewriter<'a> {
    source: &'a str,
    /// The length of the part of `source` that `output` covers.
    copied_bytes: usize,
    output: String,
    elements: usize,
    scope: Scope,
    outer_scopes: Vec<Scope>,
}

impl<'a> Rewriter<'a> {
    fn run(source: &'a str) -> Result<Self, String> {
        let parsed = ParserBuilder::new().nest_limit(NESTING_MAX).build().parse(source);
        let rewriter = Self {
            source,
            copied_bytes: 0,
            output: String::new(),
            elements: 0,
            scope: Scope { ignores_case: false, copies: 1 },
            outer_scopes: Vec::new(),
        };
        ast::visit(&parsed.map_err(|error| error.kind().to_string())?, rewriter)
    }

    fn replace(&mut self, start: usize, end: usize, text: &str) {
        self.output.push_str(self.source.get(self.copied_bytes..start).unwrap_or_default());
        self.output.push_str(text);
        self.copied_bytes = end;
    }

    fn replace_span(&mut self, span: &Span, text: &str) {
        self.replace(span.start.offset, span.end.offset, text);
    }

    fn insert(&mut self, offset: usize, text: &str) {
        self.replace(offset, offset, text);
    }

    fn count_element(&mut self) -> Result<(), String> {
        self.elements = self.elements.saturating_add(self.scope.copies);
        if self.elements > ELEMENTS_MAX {
            return Err(format!(
                "it repeats to more than {ELEMENTS_MAX} elements; use `*` or smaller counts"
            ));
        }
        Ok(())
    }

    fn set_flags(&mut self, flags: &Flags) {
        self.scope.ignores_case = flags.flag_state(Flag::CaseInsensitive).unwrap_or(self.scope.ignores_case);
    }

    /// Adds the other case of the ASCII letters in a range to its class.
    fn fold_range(&mut self, span: &Span, first: char, last: char) -> Result<(), String> {
        for (lowest, highest) in [('a', 'z'), ('A', 'Z')] {
            let first = first.max(lowest);
            let last = last.min(highest);
            if self.scope.ignores_case && first <= last {
                let [first, last] = [first, last].map(|letter| u32::from(letter) ^ 0x20);
                self.insert(span.end.offset, &format!(r"\x{first:02x}-\x{last:02x}"));
            }
        }
        // The ASCII part of a class compiles to one state.
        if last.is_ascii() { Ok(()) } else { self.count_element() }
    }
}

impl ast::Visitor for Rewriter<'_> {
    type Output = Self;
    type Err = String;

    fn finish(mut self) -> Result<Self, String> {
        self.insert(self.source.len(), "");
        Ok(self)
    }

    fn visit_pre(&mut self, node: &Ast) -> Result<(), String> {
        let start = node.span().start.offset;
        match node {
            Ast::Concat(_) => return Ok(()),
            Ast::Flags(set) => self.set_flags(&set.flags),
            Ast::Group(group) => {
                self.outer_scopes.push(self.scope);
                if let GroupKind::NonCapturing(flags) = &group.kind {
                    self.set_flags(flags);
                }
                return Ok(());
            }
            Ast::Repetition(repetition) => {
                self.count_element()?;
                self.outer_scopes.push(self.scope);
                self.scope.copies = self.scope.copies.saturating_mul(copies(&repetition.op.kind));
                return Ok(());
            }
            Ast::ClassPerl(class) => self.replace_span(&class.span, &format!("(?-i:[{}])", to_ascii(class))),
            Ast::ClassBracketed(_) | Ast::ClassUnicode(_) => self.insert(start, "(?-i:"),
            Ast::Empty(_) | Ast::Literal(_) | Ast::Dot(_) | Ast::Assertion(_) | Ast::Alternation(_) => {}
        }
        self.count_element()
    }

    fn visit_post(&mut self, node: &Ast) -> Result<(), String> {
        match node {
            Ast::Group(_) | Ast::Repetition(_) => self.scope = self.outer_scopes.pop().unwrap_or(self.scope),
            Ast::ClassBracketed(_) | Ast::ClassUnicode(_) => self.insert(node.span().end.offset, ")"),
            _ => {}
        }
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), String> {
        match item {
            ClassSetItem::Literal(literal) => self.fold_range(&literal.span, literal.c, literal.c)?,
            ClassSetItem::Range(range) => self.fold_range(&range.span, range.start.c, range.end.c)?,
            ClassSetItem::Perl(class) => self.replace_span(&class.span, to_ascii(class)),
            ClassSetItem::Ascii(class) => {
                let has_case = matches!(class.kind, ClassAsciiKind::Lower | ClassAsciiKind::Upper);
                if has_case && self.scope.ignores_case {
                    self.replace_span(&class.span, if class.negated { "[:^alpha:]" } else { "[:alpha:]" });
                }
            }
            ClassSetItem::Unicode(_) => self.count_element()?,
            ClassSetItem::Empty(_) | ClassSetItem::Bracketed(_) | ClassSetItem::Union(_) => {}
        }
        Ok(())
    }
}

/// Returns how often the operand of a repetition is compiled.
fn copies(kind: &RepetitionKind) -> usize {
    let RepetitionKind::Range(range) = kind else { return 1 };
    let (RepetitionRange::Exactly(count)
    | RepetitionRange::AtLeast(count)
    | RepetitionRange::Bounded(_, count)) = range;
    usize::try_from(*count).unwrap_or(usize::MAX).max(1)
}

fn to_ascii(class: &ClassPerl) -> &'static str {
    match (&class.kind, class.negated) {
        (ClassPerlKind::Digit, false) => "[:digit:]",
        (ClassPerlKind::Digit, true) => "[:^digit:]",
        (ClassPerlKind::Space, false) => "[:space:]",
        (ClassPerlKind::Space, true) => "[:^space:]",
        (ClassPerlKind::Word, false) => "[:word:]",
        (ClassPerlKind::Word, true) => "[:^word:]",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(expression: &str, name: &str) -> bool {
        compile(expression).unwrap().is_match(name)
    }

    #[test]
    fn expressions_match_whole_names() {
        assert!(matches("orders.*", "orders-1") && !matches("orders.*", "my-orders"));
        assert!(matches("a|ab", "ab") && !matches("a|b", "ab"));
        assert!(matches("^a$", "a"));
    }

    #[test]
    fn rewritten_expressions_keep_their_meaning() {
        let expressions = r"\w+ \W \d+|\s \D\S [\w.-]+ [^\W\d]+ [a-] [-a] []a] [^a-c]+ [X-b]+ [a-c-9]+ [b]
            [[:upper:]]+ [[:^lower:]] (a|)(?P<n>b)(?<m>c)? ((?i)[a])[b] (?i:[a])[b] [a](?i)[b]|[c] (?-i)[a]
            [aä]{2} . ä \bab\b [\x41]{1,3}";
        let names =
            ["a", "A", "b", "B", "C", "y", "ab", "Ab", "aB", "AB", "abc", "9", "-", "]", "_", "a.b-1"];
        for expression in expressions.split_whitespace() {
            for expression in [expression.to_owned(), format!("(?i){expression}")] {
                let original = Regex::new(&format!(r"\A(?:{expression})\z")).unwrap();
                for name in names {
                    assert_eq!(matches(&expression, name), original.is_match(name), "{expression} {name}");
                }
            }
        }
        assert!(matches("(?i)[a-zäö]+-Ü.", "Aä-üß"));
    }

    /// RE2/J 1.8, which Kafka uses, gives the same results.
    #[test]
    fn the_syntax_is_that_of_re2() {
        let cases = [
            (r"\Qa.b\E\d", "a.b1", "a-b1"),
            (r"\Qa.\E+", "a..", "a.a."),
            (r"\Qa|b", "a|b", "a"),
            (r"[\w-.]+", "a-b.c", "a/b"),
            (r"[a-c&&x]+", "ax&", "d"),
            (r"[+--]|[~~]", ",", "."),
            (r"[[a]]", "a]", "a"),
            (r"[^]a-]", "b", "-"),
            (r"[[:^alpha:]x]+", "1x", "a"),
            (r"\157\0?\x6f\x{6F}", "ooo", "157"),
            (r"\<a\>\_", "<a>_", "a_"),
            (r"a{,2}|b{02}|{", "a{,2}", "bb"),
            (r"a\b{end}", "a{end}", "a"),
            (r"(?P<1>a)(?)(?ii)b(?i-i:c)", "aBc", "aBC"),
            (r"\pL\p{^Lu}\P{^N}", "Aa1", "AA1"),
        ];
        for (expression, matching, other) in cases {
            assert!(matches(expression, matching), "{expression} {matching}");
            assert!(!matches(expression, other), "{expression} {other}");
        }
        for invalid in
            r"\1 \8 \E \u0041 \x4 \x{+41} [\b] [a [a-\d] [[:a:]] (?=a) (?<=a)b> (?i-) \p{A \".split(' ')
        {
            assert!(compile(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn classes_are_compiled_without_unicode_folding_and_groups_without_captures() {
        assert_eq!(
            compile(r"(?i)([\Sa])").unwrap().as_str(),
            r"\A(?:(?i)(?:(?-i:[[:^space:]a\x41-\x41])))\z"
        );
        assert!(!matches(r"\w", "ä") && !matches("(?i)[ä]", "Ä"));
    }

    #[test]
    fn long_ordinary_expressions_are_accepted() {
        let list = Vec::from_iter((0..150).map(|number| format!("orders-{number}"))).join("|");
        for expression in [r"\w{1,249}", r"(?i)[\w.-]{1,1000}", ".{1,1000}", &list, &"a".repeat(2_048)] {
            assert!(compile(expression).is_ok(), "{expression}");
        }
    }

    #[test]
    fn invalid_and_large_expressions_are_rejected() {
        let large = ["((a{500}){500}){500}", "((a?){100}){100}", &"a".repeat(2_049)];
        for expression in ["(", "a)(b", "(?x) a # b"].into_iter().chain(large) {
            assert!(compile(expression).is_err(), "{expression}");
        }
    }
}
