//! Input that is made to exhaust time, memory or the stack. Tests run on 2 MiB of stack.

use common::schemas::{
    CompatibilityLevel::{Full, FullTransitive},
    CompatibilityPolicy::Strict,
};

use super::{
    compatibility::{check, codes},
    *,
};
use crate::check_each_version;

fn assert_refused(schema: &str, payload: &str, expected: &str) {
    let error = validate(&parse(schema), payload).unwrap_err();
    assert!(error.reason.contains(expected), "{error}");
}

#[test]
fn exponential_and_quadratic_validations_run_out_of_steps() {
    let nested = |count| format!("{}1{}", "[".repeat(count), "]".repeat(count));
    // These arrays differ, but have one hash.
    let colliding = join(2000, |it| {
        format!("[{}]", join(11, |bit| if it >> bit & 1 == 1 { "[[]]" } else { "[]" }.to_owned()))
    });
    for (schema, payload) in [
        (chain(60, "{'allOf':[NEXT,NEXT]}", "{}"), "1".to_owned()),
        (chain(60, "{'anyOf':[NEXT,NEXT]}", "false"), "1".to_owned()),
        ("{'allOf':[{'items':{'$ref':'#'}},{'items':{'$ref':'#'}}]}".to_owned(), nested(60)),
        ("{'uniqueItems':true}".to_owned(), format!("[{colliding},{colliding}]")),
        (
            format!("{{'items':{{'enum':[{}]}}}}", join(20_000, |it| it.to_string())),
            format!("[{}]", join(999, |_| "9999".to_owned())),
        ),
        ("{'pattern':'[ab]*a[ab]{2000}c'}".to_owned(), format!("'{}'", "ab".repeat(10_000))),
    ] {
        assert_refused(&schema, &payload, "too much work");
    }
}

#[test]
fn deep_validations_end_before_the_stack_does() {
    let link = "{'minimum':0,'oneOf':[NEXT]}";
    assert_eq!(validate(&parse(&chain(199, link, "{'maximum':1}")), "1"), Ok(()));
    assert_refused(&chain(200, link, "{'maximum':1}"), "1", "more than 200 subschemas inside each other");
    assert_refused("{'not':{'$ref':'#'}}", "1", "more than 200 subschemas inside each other");
    let deep = |count| format!("{}{}", "[".repeat(count), "]".repeat(count));
    assert_eq!(validate(&parse("{'anyOf':[{'type':'null'},{'items':{'$ref':'#'}}]}"), &deep(64)), Ok(()));
    assert_refused("{}", &deep(65), "more than 64 levels");
    assert_refused("{}", &deep(100_000), "recursion limit");
    assert_refused("{'type':'array'}", "{'$serde_json::private::RawValue':'[]'}", "expected array");
}

#[test]
fn only_the_branches_that_decide_take_steps_and_depth() {
    let nested = format!("{}1{}", "[".repeat(60), "]".repeat(60));
    for (schema, payload) in [
        ("{'anyOf':[{'items':{'$ref':'#'}},{'items':{'$ref':'#'}}]}", &*nested),
        ("{'anyOf':[{'$ref':'#'},{'type':'integer'}]}", "1"),
        ("{'if':{'type':'string'},'then':{'$ref':'#'}}", "1"),
    ] {
        assert_eq!(validate(&parse(schema), payload), Ok(()), "{schema}");
    }
    assert_refused(
        "{'anyOf':[{'$ref':'#'},{'type':'integer'}]}",
        "null",
        "cannot be checked at #: it needs more",
    );
}

#[test]
fn large_schemas_are_refused() {
    let properties = |count, schema: &str| {
        format!("{{'properties':{{{}}}}}", join(count, |it| format!("'{it}':{schema}")))
    };
    for (schema, expected) in [
        (format!("{}{{}}{}", "{'not':".repeat(64), "}".repeat(64)), "more than 64 levels"),
        (properties(10_000, "{}"), "more than 10000 subschemas"),
        (properties(2_000, "{'$id':'a'}"), "more than 2000 subschemas have a URL"),
        (chain(65, "NEXT", "{}"), "a chain of more than 64"),
    ] {
        let error = try_parse(&schema, &[]).unwrap_err().0;
        assert!(error.contains(expected), "{error}");
    }
    assert_eq!(validate(&parse(&properties(4_999, "{'$ref':'#'}")), "{'1':{'2':{}}}"), Ok(()));
}

/// sr#3779, ap#1551: recursive schemas overflow the stack.
#[test]
fn comparisons_visit_each_pair_once_and_have_a_bounded_stack() {
    let compare = |length, link| {
        let [old, new] = ["{'maximum':1}", "{'maximum':2}"].map(|end| parse(&chain(length, link, end)));
        codes(&check(&old, &new, Full, Strict))
    };
    assert_eq!(compare(2000, "{'properties':{'a':NEXT,'b':NEXT}}"), "MAXIMUM_DECREASED");
    assert_eq!(compare(250, "{'oneOf':[NEXT,NEXT]}"), "MAXIMUM_DECREASED");
    assert_eq!(compare(300, "{'oneOf':[NEXT,NEXT]}"), "COMPARISON_TOO_COMPLEX");
    assert_eq!(compare(300, "{'not':NEXT}"), "COMPARISON_TOO_COMPLEX");
}

#[test]
fn patterns_with_separators_need_few_steps() {
    let cases = [
        (r"^[a-z._]{1,64}@[a-z.-]{1,255}\\.[a-z]{2,63}$", "firstname.lastname@example.com"),
        (r"^([a-z]([a-z-]{0,61}[a-z])?\\.){1,10}[a-z]{2,63}$", "web.eu-west.internal.example.com"),
    ];
    for (pattern, text) in cases {
        let schema = parse(&format!("{{'items':{{'pattern':'{pattern}'}}}}"));
        assert_eq!(validate(&schema, &format!("[{}]", join(200, |_| format!("'{text}'")))), Ok(()));
    }
    // These patterns have no separator, so many states are active.
    for pattern in ["^[ab]*a[ab]{2000}c", "^([ab]{1,40}a){1,50}c", "^(c|[ab]*)a[ab]{2000}c"] {
        let payload = format!("'{}'", "ab".repeat(10_000));
        assert_refused(&format!("{{'pattern':'{pattern}'}}"), &payload, "too much work");
    }
}

#[test]
fn a_payload_is_refused_before_its_values_fill_the_memory() {
    assert_refused("{}", &format!("[{}0]", "{'':0},".repeat(200_000)), "bytes of memory; the maximum is");
    assert_eq!(validate(&parse("{}"), &format!("'{}'", "{".repeat(300_000))), Ok(()));
}

#[test]
fn a_check_ends_when_its_versions_take_too_long_to_parse() {
    let schema = parse("{'allOf':[{'pattern':'.{2700}'},{'pattern':'.{2701}'}]}");
    for (level, expected) in [(FullTransitive, "COMPARISON_TOO_COMPLEX"), (Full, "")] {
        let mut count = 0;
        let earlier = (1..10_000).map(|version| (version, &schema)).inspect(|_| count += 1);
        let report = check_each_version(&schema, earlier, level, Strict, &mut Steps::for_comparisons());
        assert_eq!(codes(&report), expected);
        assert!((10..50).contains(&count), "{count}");
    }
}
