//! The forms of a schema, its references, and invalid schemas.

use super::*;
use crate::{TextForm, imports};

#[test]
fn the_stored_text_has_the_received_order_and_the_spellings_of_confluent() {
    for (received, stored) in [
        (
            r"{ 'z': 'A \' b\\',\n 'a': [ ], 'z2': {} }".replace(r"\n", "\n").as_str(),
            r"{'z':'A \' b\\','a':[],'z2':{}}",
        ),
        (
            "[1.50,100,-0,-0.0,0.000,123456789012345678901234567890]",
            "[1.50,100,0,0.0,0.000,123456789012345678901234567890]",
        ),
        (
            "[1e3,1.0e2,1.00e2,1e0,0e5,1.7976931348623157e308]",
            "[1E+3,1.0E+2,100,1,0E+5,1.7976931348623157E+308]",
        ),
        ("[1e-06,0.0000001,12.5e-10,-1.5E-3,0.00000000]", "[0.000001,1E-7,1.25E-9,-0.0015,0E-8]"),
        (r"'\u001f\/\u00e9\ud83d\ude00\u0008\u000a'", r"'\u001F/é😀\b\n'"),
        (r"{'b':1,'a':2,'\u0062':3}", "{'b':3,'a':2}"),
        ("[NaN,-Infinity,'Infinity']", "['NaN','-Infinity','Infinity']"),
    ] {
        let schema = parse(&format!("{{'default': {received}}}"));
        assert_eq!(schema.text(TextForm::Stored), json(&format!("{{'default':{stored}}}")));
    }
    let indented = "{\n  'type': [\n    'null'\n  ],\n  'not': {}\n}";
    assert_eq!(parse("{'type':['null'],'not':{}}").text(TextForm::Indented), json(indented));
}

#[test]
fn the_normalized_text_sorts_keys_as_java_does() {
    let schema = parse("{'required':['b','a'],'default':[{'！':1e3,'😀':2,'a b':3,'a':4}]}");
    let expected = "{'default':[{'a':4,'a b':3,'😀':2,'！':1E+3}],'required':['b','a']}";
    assert_eq!(schema.text(TextForm::Normalized), json(expected));
}

/// sr#3279, ka#89: an equal schema is not found.
#[test]
fn the_normal_form_ignores_only_white_space_key_order_and_escapes() {
    let form = |text| String::from_utf8(parse(text).normal_form()).unwrap();
    let expected = json("{'properties':{'a':{},'é':true},'required':['b','a'],'title':'\\n'}");
    assert_eq!(
        form("{'title':'\\u000a', 'required':['b','a'], 'properties':{'\\u00e9':true,'a':{}}}"),
        expected
    );
    assert_eq!(form(r"{'a':1e3,'a b':'\u001F','b':1,'b':-0}"), json(r"{'a b':'\u001f','a':1e3,'b':-0}"));
    assert_ne!(form("{'const':100000000000000000000001}"), form("{'const':100000000000000000000002}"));
    assert_ne!(form("{'description':'a'}"), form("{'description':'b'}"));
}

#[test]
fn a_reference_is_found_by_its_name_with_and_without_ids() {
    for root_id in ["", "'$id':'https://example.com/a/order.json',", "'$id':'urn:shop:order',"] {
        for other_id in ["", "'$id':'https://example.org/other',"] {
            for name in ["customer.json", "../x/customer", "https://example.net/c.json", "com.shop.Customer"]
            {
                let root = format!(
                    "{{{root_id}'properties':{{'a':{{'$ref':'{name}'}},'b':{{'$ref':'{name}#/$defs/n'}}}}}}"
                );
                let other = format!(
                    "{{{other_id}'items':{{'$ref':'#/$defs/n'}},'$defs':{{'n':{{'$ref':'name.json'}}}}}}"
                );
                let schema = try_parse(&root, &[("name.json", "{'type':'string'}"), (name, &other)]).unwrap();
                assert_eq!(validate(&schema, "{'a':['x'],'b':'y'}"), Ok(()));
                assert_eq!(validate(&schema, "{'a':[1]}").unwrap_err().path, "$.a[0]");
                assert_eq!(validate(&schema, "{'b':1}").unwrap_err().path, "$.b");
                assert_eq!(imports(SchemaFormat::Json, &json(&root)).unwrap(), [name]);
            }
        }
    }
}

#[test]
fn a_reference_is_also_found_by_its_id() {
    let other = "{'$id':'https://example.com/b.json','type':'null'}";
    let schema =
        try_parse("{'$id':'https://example.com/a.json','not':{'$ref':'b.json'}}", &[("x", other)]).unwrap();
    assert!(validate(&schema, "null").is_err());
}

#[test]
fn a_reference_to_defs_also_finds_a_definition() {
    let schema = parse("{'items':{'$ref':'#/$defs/a'},'definitions':{'a':{'type':'null'}}}");
    assert!(validate(&schema, "[null]").is_ok() && validate(&schema, "[1]").is_err());
}

#[test]
fn imports_omit_own_parts_metaschemas_and_values() {
    let text = "{'anyOf':[{'$ref':'#'},{'$ref':'in.json'},{'$ref':'b.json#/x'},{'$ref':'a.json'},{'$ref':'b.json'},
        {'$ref':'http://json-schema.org/draft-07/schema#'}], 'const':{'$ref':'c.json'}, '$defs':{'i':{'$id':'in.json'}}}";
    assert_eq!(imports(SchemaFormat::Json, &json(text)).unwrap(), ["a.json", "b.json"]);
}

#[test]
fn an_invalid_schema_is_refused_with_the_place_and_the_reason() {
    let file = concat!("{'$ref':'file://", env!("CARGO_MANIFEST_DIR"), "/Cargo.toml'}");
    for (text, expected) in [
        ("{", "invalid JSON: EOF"),
        ("3", "#: a schema must be an object or a boolean"),
        (
            "{'properties':{'a/b':{'type':'text'}}}",
            "#/properties/a~1b: the type \"text\" is not one of object,",
        ),
        ("{'items':[{'required':true}]}", "#/items/0: `required` must have an array of names"),
        ("{'maxLength':0.5}", "#: `maxLength` is 0.5; it must be a whole number"),
        ("{'multipleOf':0}", "#: `multipleOf` is 0; it must be greater than 0"),
        ("{'$ref':'#/nothing'}", "#: the target of the reference \"#/nothing\" does not exist"),
        (
            "{'$ref':'http://127.0.0.1:1/a'}",
            "#: the schema has no reference with the name \"http://127.0.0.1:1/a\"",
        ),
        (file, "#: the schema has no reference with the name \"file:"),
        ("{'$ref':'#'}", "#: the references form a cycle"),
    ] {
        let error = try_parse(text, &[]).unwrap_err().0;
        assert!(error.starts_with(expected), "{text}: {error}");
    }
}

#[test]
fn the_title_is_the_name_of_the_record() {
    let bytes = framed("1");
    let name = |text| parse(text).record_name(&Framed::of(None, &bytes).unwrap());
    assert_eq!((name("{'title':'Order'}"), name("true")), (Some("Order".to_owned()), None));
}
