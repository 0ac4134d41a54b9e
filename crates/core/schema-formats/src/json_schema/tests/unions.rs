//! Large unions, as in topics with many types of events.

use proptest::prelude::*;

use super::*;

/// Validates the records with the steps of one batch.
fn validate_batch(schema: &Schema, payloads: impl Iterator<Item = String>) -> Result<(), InvalidPayload> {
    let records: Vec<_> = payloads.map(|it| framed(&it)).collect();
    let bytes = records.iter().map(Vec::len).sum();
    assert!(bytes > 1_000_000, "{bytes}");
    let mut steps = Steps::for_batch(bytes);
    records.iter().try_for_each(|it| schema.validate(&Framed::of(None, it).unwrap(), &mut steps))
}

fn event_schema(keyword: &str, count: usize) -> String {
    let fields = join(10, |it| format!("'f{it}':{{'type':'string'}}"));
    let branches = join(count, |it| format!("{{'properties':{{'type':{{'const':'e{it}'}},{fields}}}}}"));
    format!("{{'{keyword}':[{branches}]}}")
}

#[test]
fn a_full_batch_of_300_types_of_events_has_enough_steps() {
    let fields = join(10, |it| format!("'f{it}':'value'"));
    let events = || (0..7_000).map(|it| format!("{{'type':'e{}',{fields}}}", it % 300));
    assert_eq!(validate_batch(&parse(&event_schema("oneOf", 300)), events()), Ok(()));
    let envelope = parse(&format!("{{'properties':{{'event':{}}}}}", event_schema("anyOf", 300)));
    assert_eq!(validate_batch(&envelope, events().map(|it| format!("{{'event':{it}}}"))), Ok(()));
}

#[test]
fn a_branch_whose_required_property_is_missing_takes_few_steps() {
    let schemas = join(10, |it| format!("'f{it}':{{'type':'string'}}"));
    let branches = join(80, |it| format!("{{'required':['e{it}'],'properties':{{{schemas}}}}}"));
    let fields = join(10, |it| format!("'f{it}':'value'"));
    let events = (0..7_000).map(|it| format!("{{'e{}':1,{fields}}}", it % 80));
    assert_eq!(validate_batch(&parse(&format!("{{'oneOf':[{branches}]}}")), events), Ok(()));
}

#[test]
fn an_error_in_a_tagged_union_names_the_property_of_its_branch() {
    let schema = parse(&event_schema("oneOf", 300));
    let error = |payload| validate(&schema, payload).unwrap_err().to_string();
    assert_eq!(error("{'type':'e217','f3':1}"), "$.f3: expected string, found integer");
    assert_eq!(error("{'type':'other'}"), "$: the value matches no branch of `oneOf`");
    assert_eq!(error("{}"), "$: the value matches both branch 0 and branch 1 of `oneOf`");
}

#[test]
fn a_union_of_types_is_one_check_unless_they_overlap() {
    let nullable = parse("{'items':{'oneOf':[{'type':'null'},{'type':'number'}]}}");
    assert_eq!(validate(&nullable, "[null,1,1.5]"), Ok(()));
    let error = validate(&nullable, "[1,'']").unwrap_err().to_string();
    assert_eq!(error, "$[1]: expected number or null, found string");
    let overlapping = parse("{'oneOf':[{'type':'integer'},{'type':'number'}]}");
    assert!(validate(&overlapping, "1.5").is_ok() && validate(&overlapping, "1").is_err());
}

#[test]
fn a_recursive_union_keeps_its_depth() {
    let branches = join(50, |it| {
        format!("{{'required':['n{it}'],'properties':{{'type':{{'const':'{it}'}},'n{it}':{{'$ref':'#'}}}}}}")
    });
    let schema = parse(&format!("{{'anyOf':[{branches}]}}"));
    let payload = format!("{}1{}", "{'type':'7','n7':".repeat(60), "}".repeat(60));
    assert_eq!(validate(&schema, &payload), Ok(()));
}

/// Returns a branch that usually has its own values for the property `t`.
fn branch(index: usize, kind: u8) -> String {
    let own = format!("'t':{{'const':'{index}'}}");
    match kind {
        0 => "{'properties':{'t':{'const':'0'}}}".to_owned(),
        1 => "{'properties':{'t':{'const':1}}}".to_owned(),
        2 => "{'required':['a']}".to_owned(),
        3..20 => format!("{{'properties':{{{own},'a':{{'type':'integer'}}}}}}"),
        20..60 => format!("{{'type':'object','required':['t'],'properties':{{{own},'b':{{}}}}}}"),
        60..80 => format!("{{'required':['t','a'],'properties':{{'t':{{'enum':['{index}','x{index}']}}}}}}"),
        _ => format!("{{'allOf':[{{'required':['b']}},{{'properties':{{{own}}}}}],'type':'object'}}"),
    }
}

fn payload() -> impl Strategy<Value = String> {
    let members = ["'t':'0'", "'t':'3'", "'t':'x3'", "'t':'7'", "'t':'11'", "'t':1", "'t':{}", "'c':0"];
    let others = proptest::sample::subsequence(vec![",'a':1", ",'a':''", ",'b':1"], 0..3);
    let object = (proptest::sample::select(members.to_vec()), others);
    prop_oneof![9 => object.prop_map(|(tag, rest)| format!("{{{tag}{}}}", rest.concat())), 1 => Just("[]".to_owned())]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_decision_tree_changes_no_verdict(
        kinds in proptest::collection::vec(0..100_u8, 8..14),
        keyword in proptest::sample::select(vec!["oneOf", "anyOf"]),
        is_closed: bool,
        payloads in proptest::collection::vec(payload(), 30),
    ) {
        let branches = join(kinds.len(), |index| branch(index, kinds[index]));
        let rest = format!("'$schema':'https://json-schema.org/draft/2020-12/schema','unevaluatedProperties':{}", !is_closed);
        let with_tree = parse(&format!("{{'{keyword}':[{branches}],{rest}}}"));
        // A reference to the root prevents the tree, and no payload has this property.
        let plain = parse(&format!("{{'{keyword}':[{branches}],{rest},'properties':{{'z':{{'$ref':'#'}}}}}}"));
        for payload in payloads {
            prop_assert_eq!(validate(&with_tree, &payload).is_ok(), validate(&plain, &payload).is_ok(), "{}", payload);
        }
    }
}
