//! Patterns: their meaning, their budget, and the verdict if one cannot run.

use common::schemas::{CompatibilityLevel::Backward, CompatibilityPolicy::Strict};
use proptest::prelude::*;
use serde_json::Value;

use super::{
    compatibility::{check, codes},
    *,
};

const DECIMAL: &str = r"^(?!^[-+.]*$)[+-]?0*(?:\d{0,4}|(?=[\d.]{1,7}0*$)\d{0,4}\.\d{0,2}0*$)";
const HOST: &str =
    r"^(?=.{1,253}$)[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)*$";

fn of_pattern(pattern: &str) -> Schema {
    parse(&format!("{{'pattern':{}}}", Value::from(pattern)))
}

fn search(schema: &Schema, text: &str) -> Result<bool, String> {
    match validate(schema, &Value::from(text).to_string()) {
        Ok(()) => Ok(true),
        Err(error) if error.reason.contains("does not match the pattern") => Ok(false),
        Err(error) => Err(error.reason),
    }
}

fn assert_meanings(cases: &[(&str, &str, &str)]) {
    for (pattern, valid, invalid) in cases {
        let schema = of_pattern(pattern);
        assert_eq!(schema.check_new(), Ok(()));
        assert_eq!((search(&schema, valid), search(&schema, invalid)), (Ok(true), Ok(false)), "{pattern}");
    }
}

#[test]
fn patterns_have_the_meaning_of_ecma_262() {
    assert_meanings(&[
        (r"^\d\w\s$", "1a ", "١a "),
        (r"^[[&~\d]\/\<(?<n>a)\cI$", "[/<a\t", "]/<a\t"),
        (r"^\p{L}{1,20}\b[^]", "éa\n", "1"),
        (r"(?i)^ab$", "aB", "ac"),
        (r"^[\--a]$", "0", ","),
        (r"^.{1,2000}$", "a", ""),
        (r"^[\s\S]{0,1000}a|[]", "ba", "b"),
        (r"^\uD83D\uDE00[^\0\uD800-\uDFFF]\é$", "😀aé", "😀\0é"),
        (r"^.{2,20000}$", "ab", "a"),
    ]);
    let schema = parse(r"{'patternProperties':{'\\d':{'minimum':1},'[0-9]':{'maximum':1}}}");
    assert_eq!([0, 1, 2].map(|it| validate(&schema, &format!("{{'7':{it}}}")).is_ok()), [false, true, false]);
}

#[test]
fn look_around_and_backreferences_work() {
    assert_meanings(&[
        (DECIMAL, "19.90", "+."),
        (HOST, "web-1.example.com", &["a"; 128].join(".")),
        (r"^(?!\.)(?!.*\.\.)[\w.]+@[a-z.]+$", "a.b@c.de", "a..b@c.de"),
        (r"^P(?=\d|T\d)(?:\d+D)?(?:T(?=\d)(?:\d+H)?)?$", "P1DT2H", "P1DT"),
        (r"^[a-z-]+(?<!-)$", "a-b", "a-"),
        (r"(?<=^\p{Lu}+é)\d", "ÄBé1", "äBé1"),
        (r"^(a|b)(?<n>\d+)\1\k<n>{2}$", "a12a1212", "a12b1212"),
        (r"(?im)^(?!ab$)a.$", "x\nAc\ny", "x\nAB\ny"),
    ]);
}

#[test]
fn the_additions_of_java_work() {
    assert_meanings(&[
        (r"\A\p{Alnum}+[\P{XDigit}]\h\p{Punct}\Z", "a1x\t$", "é1x\t$"),
        (r"^\Qa.b\E$", "a.b", "axb"),
        (r"^(?:a|b)?+[ab]{1,2}+b?c$", "abc", "ac"),
        (r"^\p{L}++}+$", "aé}}", "aé"),
        (r"^(?>a|ab)c$", "ac", "abc"),
        (r"(?iu)^[а-я]\S(?-i)a$", "Яxa", "ЯxA"),
    ]);
}

#[test]
fn ordinary_uses_of_a_look_ahead_have_enough_steps() {
    let fields = join(1500, |it| format!("'f{it}':{{'pattern':{}}}", Value::from(DECIMAL)));
    let schema = parse(&format!(
        "{{'items':{{'properties':{{{fields},'host':{{'pattern':{}}}}}}}}}",
        Value::from(HOST)
    ));
    assert_eq!(schema.check_new(), Ok(()));
    let item = "{'id':1234567,'f1':'19.90','f2':'1234.50','f3':'0','host':'web-1.eu-west.example.com'}";
    assert_eq!(
        validate(&schema, &format!("[{}]", join((1 << 20) / item.len(), |_| item.to_owned()))),
        Ok(())
    );
    assert_eq!(search(&of_pattern(r"^(?!\s*$).+$"), &"a ".repeat(250_000)), Ok(true));
}

/// Only the first pattern backtracks much. The library alone would not stop the others.
#[test]
fn each_search_ends_within_its_budget() {
    let long = "a".repeat(200_000);
    for (pattern, text) in [
        ("^(?=a)(a+)+b", &long[..50]),
        ("^(?:(?=.*$).)*$", &long),
        ("^(?=a)(?:(?:(?:b??){9999}){9999}){9999}", "a"),
        (r"^(a{20000})(?:(?=\1).)*$", &long),
        ("(?=a*b)", &long),
    ] {
        let reason = search(&of_pattern(pattern), text).unwrap_err();
        assert!(reason.contains("too much work at #") || reason.contains("steps for one string"), "{reason}");
    }
    let branches = (0..2000).map(|it| format!("{}$", char::from_u32(0x100 + it % 0x700).unwrap()));
    let schema = of_pattern(&format!("(?!a)(?:{})", branches.collect::<Vec<_>>().join("|")));
    assert_eq!(search(&schema, "\u{7FF}"), Ok(true));
}

#[test]
fn a_new_schema_with_a_pattern_that_cannot_run_is_refused() {
    let error = parse("{'not':{'pattern':'(a'}}").check_new().unwrap_err();
    assert_eq!(error.0, "#/not: the pattern \"(a\" cannot be used: unclosed group");
    for (pattern, expected) in [
        (r"\p{Unknown}", "Unicode property value not found"),
        (r"\1(a)", "no group before it"),
        (r"(?x)a", "a flag other than"),
        (r"(?i)(a)\1", "a backreference and the flag `i`"),
        (&"a".repeat(9000), "it has 9000 bytes; the maximum is 8192"),
        (&r"\pL".repeat(1001), "too large in total"),
        (&format!("(?i){}", r"[\x00-\x{10FFFF}]".repeat(20)), "too large in total"),
        (&format!("(?=a){}\\pL{}", "(".repeat(9), "){5}".repeat(9)), "too large in total"),
    ] {
        let error = of_pattern(pattern).check_new().unwrap_err().0;
        assert!(error.contains(expected), "{error}");
    }
}

/// An import can store such a schema.
#[test]
fn a_pattern_that_cannot_run_matters_only_if_the_verdict_depends_on_it() {
    const UNKNOWN: &str = "cannot be checked at #";
    for (keywords, payload, expected) in [
        ("'properties':{'a':BAD}", "{'a':'x'}", "cannot be checked at #/properties/a: the pattern"),
        ("'properties':{'a':BAD}", "{'a':1,'b':'x'}", ""),
        ("'properties':{'a':BAD,'b':false}", "{'a':'x','b':1}", "$.b: the schema allows no value"),
        ("'not':BAD", "'x'", UNKNOWN),
        ("'not':{'allOf':[BAD,false]}", "'x'", ""),
        ("'anyOf':[BAD,true]", "'x'", ""),
        ("'anyOf':[BAD,false]", "'x'", UNKNOWN),
        ("'allOf':[BAD],'anyOf':[true]", "'x'", UNKNOWN),
        ("'oneOf':[BAD,true]", "'x'", UNKNOWN),
        ("'oneOf':[BAD,true,true]", "'x'", "both branch 1 and branch 2"),
        ("'oneOf':[{'properties':{'a':BAD,'kind':{'const':1}}},true]", "{'a':'x','kind':2}", ""),
        ("'if':BAD,'then':false", "'x'", UNKNOWN),
        ("'contains':BAD,'minContains':0,'maxContains':0", "['x']", UNKNOWN),
        ("'patternProperties':{'(':false},'additionalProperties':false", "{'a':1}", UNKNOWN),
        ("'not':{'if':{'items':BAD},'then':{'items':true},'unevaluatedItems':false}", "['x']", UNKNOWN),
    ] {
        let keywords = keywords.replace("BAD", "{'pattern':'('}");
        let schema =
            parse(&format!("{{'$schema':'https://json-schema.org/draft/2020-12/schema',{keywords}}}"));
        let verdict = validate(&schema, payload);
        let error = verdict.clone().err().map(|it| it.to_string()).unwrap_or_default();
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{keywords}: {error}");
        assert_eq!(encode(&schema, payload).map(drop), verdict, "{keywords}");
    }
    let [old, new] = ["'properties':{'a':true},", ""]
        .map(|it| parse(&format!("{{{it}'patternProperties':{{'(':false}}}}")));
    assert_eq!(codes(&check(&old, &new, Backward, Strict)), "COMPARISON_TOO_COMPLEX");
}

fn plain_pattern() -> impl Strategy<Value = String> {
    let atoms = ["a", "b", "é", "ab", ".", "[ab]", "[^a]", r"\w", r"\p{L}", "^", "$", r"\b", "(?i:A)", "[]"];
    let quantifiers = ["*", "+", "?", "*?", "{2}", "{2,}", "{1,20}", "{17,}"];
    proptest::sample::select(atoms.to_vec()).prop_map(str::to_owned).prop_recursive(3, 12, 3, move |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 2..4).prop_map(|it| it.concat()),
            proptest::collection::vec(inner.clone(), 2..4).prop_map(|it| format!("({})", it.join("|"))),
            (inner, proptest::sample::select(quantifiers.to_vec()))
                .prop_map(|(it, count)| format!("({it}){count}")),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn both_engines_agree(
        pattern in plain_pattern(),
        texts in proptest::collection::vec("[abé ]{0,4}a{0,40}[ab]{0,2}", 6),
    ) {
        let [linear, backtracking] = ["", "(?!x)"].map(|start| of_pattern(&format!("^{start}{pattern}$")));
        for text in texts {
            // Nested repetitions can use up the budget.
            if let (Ok(expected), Ok(found)) = (search(&linear, &text), search(&backtracking, &text)) {
                prop_assert_eq!(found, expected, "{}", text);
            }
        }
    }
}
