//! Validation, decoding and encoding.

use super::*;

const ORDER: &str = r"{'type':'object','required':['id'],'additionalProperties':false,'properties':{
    'id':{'type':'string','pattern':'^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$'},
    'mail':{'type':'string','pattern':'^[\\w-.+]+@[\\w-]+\\.[a-z]{2,}$'}, 'state':{'enum':['new','paid']},
    'lines':{'type':'array','uniqueItems':true,'items':{'$ref':'#/definitions/line'}},
    'a pair':{'items':[{}],'additionalItems':{'type':'null'}},
    'event':{'oneOf':[{'type':'null'},{'properties':{'kind':{'const':'a'},'n':{'minimum':1}},'type':'object'},
                      {'properties':{'kind':{'const':'b'}},'type':'object'}]}},
    'definitions':{'line':{'properties':{'price':{'type':'number','multipleOf':0.01}}}}}";

const ID: &str = "'id':'123e4567-e89b-12d3-a456-426614174000'";

#[test]
fn an_invalid_payload_has_a_path_and_a_reason() {
    let schema = parse(ORDER);
    for (members, expected) in [
        ("'lines':[{},{'price':'1'}]", "$.lines[1].price: expected number, found string"),
        ("'lines':[{'price':19.999}]", "$.lines[0].price: 19.999 is not a multiple of 0.01"),
        ("'lines':[1,1.0]", "$.lines: items at 0 and 1 are equal"),
        ("'state':'lost'", "$.state: the value is not one of 'new', 'paid'"),
        ("'other':1", "$: the property 'other' is not allowed"),
        ("'a pair':[1,null,2]", "$['a pair'][2]: expected null, found integer"),
        ("'event':{'kind':'a','n':0}", "$.event.n: must be >=1, but got 0"),
        ("'event':3", "$.event: the value matches no branch of `oneOf`"),
        ("'event':{}", "$.event: the value matches both branch 1 and branch 2 of `oneOf`"),
    ] {
        assert_eq!(
            validate(&schema, &format!("{{{ID},{members}}}")).unwrap_err().to_string(),
            json(expected)
        );
    }
    assert_eq!(
        validate(&schema, "{}").unwrap_err().to_string(),
        json("$: the required property 'id' is missing")
    );
    assert!(validate(&schema, &format!("{{{ID}}} 1")).unwrap_err().reason.contains("trailing characters"));
    assert!(validate(&parse("false"), "1").is_err());
}

#[test]
fn each_price_in_cents_is_a_multiple_of_a_cent() {
    let prices = join(10_000, |cents| format!("{}.{:02}", cents / 100, cents % 100));
    assert_eq!(validate(&parse("{'items':{'multipleOf':0.01}}"), &format!("[{prices}]")), Ok(()));
}

#[test]
fn decoding_gives_one_line_with_all_digits_that_encoding_accepts() {
    let schema = parse("{'type':'object'}");
    let line = decode(&schema, "{\n 'b': 19.90,\n 'a': [12345678901234567890123, ' \\n'] }").unwrap();
    assert_eq!(line, json("{'b':19.90,'a':[12345678901234567890123,' \\n']}"));
    assert_eq!(encode(&schema, &line).unwrap(), framed(&line));
    assert_eq!(encode(&schema, "[]").unwrap_err().to_string(), "$: expected object, found array");
    assert_eq!(decode(&schema, "[ ]").unwrap(), "[]");
    assert!(decode(&schema, "[").is_err());
}

#[test]
fn each_draft_has_its_own_keywords() {
    let tree = "'$ref':'tree','unevaluatedProperties':false,'$defs':{'t':{'$id':'tree',";
    for (draft, keywords, valid, invalid) in [
        ("draft-04", "'maximum':3,'exclusiveMaximum':true,'const':7", "2", "3"),
        ("draft-06", "'exclusiveMaximum':3,'if':true,'then':false", "2", "3"),
        ("unknown", "'if':{'const':3},'then':false,'format':'date','prefixItems':[false]", "['x']", "3"),
        ("draft-07", "'$ref':'#/definitions/a','type':'null','definitions':{'a':{'maximum':2}}", "2", "3"),
        ("draft/2019-09", "'$ref':'#a','minimum':2,'$defs':{'a':{'$anchor':'a','maximum':2}}", "2", "1"),
        (
            "draft/2019-09",
            "'dependentRequired':{'a':['b']},'contains':true,'minContains':2",
            "[1,2]",
            "{'a':1}",
        ),
        ("draft/2020-12", "'prefixItems':[{'type':'null'}],'items':false", "[null]", "[null,1]"),
        ("draft/2020-12", "'anyOf':[{'prefixItems':[true]}],'unevaluatedItems':false", "[1]", "[1,2]"),
        (
            "draft/2019-09",
            &format!(
                "'$recursiveAnchor':true,{tree}'$recursiveAnchor':true,'properties':{{'a':{{'$recursiveRef':'#'}}}}}}}}"
            ),
            "{'a':{'a':{}}}",
            "{'a':{'b':1}}",
        ),
        (
            "draft/2020-12",
            &format!(
                "'$dynamicAnchor':'n',{tree}'$dynamicAnchor':'n','properties':{{'a':{{'$dynamicRef':'#n'}}}}}}}}"
            ),
            "{'a':{'a':{}}}",
            "{'a':{'b':1}}",
        ),
    ] {
        let schema = parse(&format!("{{'$schema':'https://json-schema.org/{draft}/schema',{keywords}}}"));
        assert_eq!(validate(&schema, valid), Ok(()), "{keywords}");
        assert!(validate(&schema, invalid).is_err(), "{keywords}");
    }
}

#[test]
fn ordinary_payloads_of_one_mebibyte_have_enough_steps() {
    let order = format!(
        "{{{ID},'mail':'a.b@example.com','state':'new','lines':[{{'price':1.5}},{{'price':2}}],'event':null}}"
    );
    let orders = ORDER.replace("#/", "#/items/");
    for (items, item) in [
        (&*orders, &*order),
        ("{'type':'integer','minimum':0,'maximum':9}", "1"),
        ("{'anyOf':[{'type':'null'},{'type':'integer'}]}", "1"),
        ("{'properties':{'a':{'type':'integer'}},'required':['a']}", "{'a':1}"),
        ("{'pattern':'^[a-z ]{1,255}$'}", &format!("'{}'", "a".repeat(200))),
    ] {
        let payload = format!("[{}]", join((1 << 20) / (item.len() + 1), |_| item.to_owned()));
        assert_eq!(validate(&parse(&format!("{{'items':{items}}}")), &payload), Ok(()), "{items}");
    }
}

#[test]
fn each_keyword_accepts_and_refuses_values() {
    for (keywords, valid, invalid) in [
        ("'minimum':1,'maximum':2,'maxLength':0", "[1,2,'',null]", "[0.5,3,'a']"),
        ("'exclusiveMinimum':1,'exclusiveMaximum':2", "[1.5]", "[1,2]"),
        ("'multipleOf':1.5", "[0,-4.5]", "[4]"),
        ("'minLength':2,'maxLength':2", "['éé',7]", "['é','abc']"),
        ("'minLength':-1,'maxItems':-1", "['']", "[[]]"),
        ("'minItems':1,'maxItems':1", "[[1],{}]", "[[],[1,2]]"),
        ("'minProperties':1,'maxProperties':1", "[{'a':1},[]]", "[{},{'a':1,'b':1}]"),
        ("'enum':[1,{'a':[2]}]", "[1.0,{'a':[2.0]}]", "[true,{'a':[2,2]},{'b':[2]}]"),
        ("'const':9007199254740993", "[9007199254740993]", "[9007199254740992]"),
        ("'uniqueItems':true", "[[0,false,[0],[[0]]]]", "[[0,1,-0.0],[{'a':1},{'a':1.0}]]"),
        ("'contains':{'const':1}", "[[2,1]]", "[[],[2]]"),
        ("'contains':{'const':1},'minContains':0,'maxContains':1", "[[],[1,2]]", "[[1,1]]"),
        ("'contains':{'const':1},'unevaluatedItems':{'const':2}", "[[2,1]]", "[[1,3]]"),
        ("'propertyNames':{'pattern':'^a'}", "[{'ab':1}]", "[{'ba':1}]"),
        (
            "'patternProperties':{'a':true},'additionalProperties':{'const':1}",
            "[{'ba':2,'c':1}]",
            "[{'c':2}]",
        ),
        ("'dependentSchemas':{'a':{'required':['b']}}", "[{},{'a':1,'b':1}]", "[{'a':1}]"),
        ("'not':{'type':'integer'}", "[1.5]", "[1.0]"),
        ("'if':{'minimum':5},'then':{'const':6},'else':{'const':1}", "[6,1]", "[5,2]"),
        ("'oneOf':[{'minimum':2},{'maximum':3}]", "[1,4]", "[2]"),
        (
            "'anyOf':[true,{'properties':{'a':{'const':1}}}],'unevaluatedProperties':false",
            "[{'a':1}]",
            "[{'a':2}]",
        ),
        ("'if':{'prefixItems':[{'const':1}]},'unevaluatedItems':false", "[[1]]", "[[2],[1,1]]"),
        ("'allOf':[{'unevaluatedItems':true}],'unevaluatedItems':false", "[[1]]", "[]"),
        ("'allOf':[{'items':true},{'unevaluatedItems':false}]", "[[]]", "[[1]]"),
        ("'not':{'not':{'items':true}},'unevaluatedItems':false", "[[]]", "[[1]]"),
    ] {
        let schema =
            parse(&format!("{{'$schema':'https://json-schema.org/draft/2020-12/schema',{keywords}}}"));
        for (values, is_valid) in [(valid, true), (invalid, false)] {
            for value in serde_json::from_str::<Vec<serde_json::Value>>(&json(values)).unwrap() {
                assert_eq!(validate(&schema, &value.to_string()).is_ok(), is_valid, "{keywords}: {value}");
            }
        }
    }
}
