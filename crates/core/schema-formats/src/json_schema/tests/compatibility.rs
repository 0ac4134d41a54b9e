//! Verdicts, findings and fixes.

use common::schemas::{
    CompatibilityLevel::{self, Backward, Forward, Full},
    CompatibilityPolicy::{self, Lenient, Strict},
    CompatibilityReport, FindingSeverity,
};

use super::*;
use crate::{EarlierVersion, check_compatibility};

pub(super) fn check(
    old: &Schema,
    new: &Schema,
    level: CompatibilityLevel,
    policy: CompatibilityPolicy,
) -> CompatibilityReport {
    check_compatibility(
        new,
        &[EarlierVersion { version: 1, schema: old }],
        level,
        policy,
        &mut Steps::for_comparisons(),
    )
}

/// Returns the codes. Those of warnings begin with `?`.
pub(super) fn codes(report: &CompatibilityReport) -> String {
    let findings = report.versions.iter().flat_map(|it| &it.findings);
    let codes = findings
        .map(|it| format!("{}{}", if it.severity == FindingSeverity::Error { "" } else { "?" }, it.code));
    codes.collect::<Vec<_>>().join(" ")
}

/// Each line has the keywords of the writer, those of the reader, and the codes.
fn assert_rules(policy: CompatibilityPolicy, table: &str) {
    for line in table.trim().lines() {
        let line = line.replace("STR", "{'type':'string'}").replace("INT", "{'type':'integer'}");
        let line = line.replace("NUM}", "{'type':'number'}}").replace("NUM]", "{'type':'number'}]");
        let line = line
            .replace("CLOSED,", "'additionalProperties':false,")
            .replace("2020,", "'$schema':'https://json-schema.org/draft/2020-12/schema',");
        let [writer, reader, expected] = line.split('|').map(str::trim).collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let [writer, reader] = [writer, reader].map(|it| parse(&format!("{{{}}}", it.trim_end_matches(','))));
        assert_eq!(codes(&check(&writer, &reader, Backward, policy)), expected, "{line}");
        assert_eq!(codes(&check(&reader, &writer, Forward, policy)), expected, "{line}");
        assert_eq!(codes(&check(&reader, &reader, Full, policy)), "", "{line}");
    }
}

#[test]
fn types_values_and_bounds_may_only_be_loosened() {
    assert_rules(
        Strict,
        "
        'type':'integer' | 'type':'number' |
        'type':'number' | 'type':'integer' | TYPE_NARROWED
        'type':'string' | 'type':'integer' | TYPE_CHANGED
        'type':'string','maxLength':1 | |
        | 'type':'string' | TYPE_NARROWED
        'properties':{'a':STR} | 'type':'object','properties':{'a':STR} | ?TYPE_ADDED
        'type':'string' | 'type':['null','string'],'maximum':1 |
        'type':['null','string'] | 'type':'string' | TYPE_NARROWED
        'maxLength':2,'minimum':2,'minItems':1 | 'maxLength':3,'minimum':1 |
        'maxLength':2,'minimum':2 | 'maxLength':1,'minimum':3 | MINIMUM_INCREASED MAX_LENGTH_DECREASED
        | 'exclusiveMaximum':1,'minProperties':1 | EXCLUSIVE_MAXIMUM_ADDED MIN_PROPERTIES_ADDED
        'multipleOf':0.3 | 'multipleOf':0.1 |
        'multipleOf':2 | 'multipleOf':4 | MULTIPLE_OF_EXPANDED
        'multipleOf':2 | 'multipleOf':3 | MULTIPLE_OF_CHANGED
        'pattern':'a','uniqueItems':true | |
        | 'pattern':'a','uniqueItems':true | PATTERN_ADDED UNIQUE_ITEMS_ADDED
        'pattern':'a' | 'pattern':'a?' | PATTERN_CHANGED
        'const':1.0 | 'enum':[2,1],'type':'integer' |
        'enum':[1,2] | 'const':1 | ENUM_ARRAY_NARROWED
        'enum':[1,2] | 'enum':[1,3] | ENUM_ARRAY_CHANGED
        'type':'string' | 'type':'string','enum':['a'] | ENUM_ARRAY_NARROWED
        'format':'date' | 'format':'time' | ?FORMAT_KEYWORD_CHANGED
        'if':INT,'then':{'maximum':1} | 'if':{},'then':{'maximum':1} | ?CONDITION_CHANGED
        | 'contains':STR,'propertyNames':{'maxLength':1} | ?PROPERTY_NAMES_CHANGED ?CONTAINS_CHANGED",
    );
}

#[test]
fn properties_and_items_depend_on_the_content_model() {
    assert_rules(Strict, "
        'required':['a'] | |
        | 'required':['a'] | REQUIRED_ATTRIBUTE_ADDED
        'type':'object' | 'required':['a'],'properties':{'a':{}} | REQUIRED_ATTRIBUTE_ADDED
        'type':'object' | 'required':['a'] | ?REQUIRED_ATTRIBUTE_ADDED
        'not':{'required':['a']} | 'not':{'required':['b']} | NOT_TYPE_EXTENDED
        2020,'contains':INT,'minContains':1 | 2020,'contains':INT,'minContains':3 | MIN_CONTAINS_INCREASED
        CLOSED, | 'properties':{'a':{'default':1}},'required':['a'] | ?REQUIRED_ATTRIBUTE_WITH_DEFAULT_ADDED
        CLOSED, | CLOSED,'properties':{'a':STR} |
        | 'properties':{'a':{'title':'A'}} |
        | 'properties':{'a':STR} | PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL
        'properties':{'a':STR} | |
        CLOSED,'properties':{'a':STR} | CLOSED, | PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL
        'properties':{'a':STR} | 'properties':{'a':INT} | TYPE_CHANGED
        'additionalProperties':INT | 'properties':{'a':NUM} |
        'additionalProperties':INT | 'properties':{'a':STR} | PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
        CLOSED,'patternProperties':{'^a':INT} | 'properties':{'ab':INT,'b':STR} |
        CLOSED,'properties':{'ab':INT} | CLOSED,'patternProperties':{'^a':NUM} |
        CLOSED,'properties':{'ab':STR} | 'patternProperties':{'^a':INT} | PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
        | 'patternProperties':{'^a':INT} | ?PATTERN_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL
        'patternProperties':{'^a':STR} | 'patternProperties':{'^a':INT} | ?PATTERN_PROPERTY_CHANGED
        | CLOSED, | ADDITIONAL_PROPERTIES_REMOVED
        | 'additionalProperties':STR | ADDITIONAL_PROPERTIES_NARROWED
        CLOSED, | 'additionalProperties':STR |
        2020, | 2020,'unevaluatedProperties':false,'unevaluatedItems':STR | ITEMS_NARROWED ADDITIONAL_PROPERTIES_REMOVED
        2020,'unevaluatedProperties':false | 2020,'unevaluatedProperties':false,'properties':{'a':STR} |
        'dependencies':{'a':['b','c'],'d':INT} | 2020,'dependentRequired':{'a':['b']} |
        'dependencies':{'a':['b']} | 'dependencies':{'a':['c'],'d':INT} | DEPENDENCY_ARRAY_EXTENDED DEPENDENCY_SCHEMA_ADDED
        'items':INT | 'items':NUM} |
        'items':[INT],'additionalItems':false | 2020,'prefixItems':[INT,STR] |
        'items':[INT] | 'items':[INT,STR] | ITEM_ADDED_TO_OPEN_CONTENT_MODEL
        'items':[INT,STR] | 'items':[INT],'additionalItems':false | ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL ADDITIONAL_ITEMS_REMOVED"
        .replace("'items':NUM}", "'items':{'type':'number'}").as_str());
}

#[test]
fn each_branch_needs_a_partner() {
    assert_rules(
        Strict,
        "
        'type':'string' | 'oneOf':[INT,STR] |
        'type':'null' | 'oneOf':[INT,STR] | TYPE_CHANGED
        'oneOf':[INT,STR] | 'anyOf':[STR,{'type':'null'},NUM] |
        'oneOf':[INT,STR] | 'type':['string','number'] |
        'type':['string','integer'] | 'anyOf':[INT,STR] |
        'anyOf':[INT,STR] | 'oneOf':[INT,STR] | COMBINED_TYPE_CHANGED
        'anyOf':[INT,STR] | 'type':'string' | SUM_TYPE_NARROWED
        'anyOf':[INT,NUM] | 'anyOf':[{'type':'number'},INT] |
        'anyOf':[INT,NUM] | 'anyOf':[STR,NUM] | SUM_TYPE_NARROWED
        'anyOf':[INT,STR] | 'anyOf':[{'type':'string','maxLength':1},INT] | MAX_LENGTH_ADDED
        'anyOf':[INT,STR] | 'anyOf':[{'type':'string','format':'date'},INT] | ?FORMAT_KEYWORD_CHANGED
        'anyOf':[STR] | 'type':'string' |
        'oneOf':[INT,STR] | 'anyOf':[{'oneOf':[INT,STR]},{'type':'null'}] |
        'oneOf':[INT,STR] | 'oneOf':[INT,STR,NUM] | ?ONE_OF_OVERLAPS
        'oneOf':[{'const':1},{'const':2}] | 'oneOf':[{'const':3},{'const':1},{'const':2}] |
        'allOf':[INT,{'maximum':1},{'minimum':0}] | 'allOf':[{'maximum':2},INT] |
        'allOf':[INT,{'maximum':1}] | 'allOf':[{'maximum':1},INT,{'maximum':1}] |
        'allOf':[INT,{'maximum':2}] | 'allOf':[INT,INT,{'maximum':1}] | MAXIMUM_DECREASED
        'type':'integer' | 'allOf':[INT,INT] |
        'anyOf':[INT,STR,INT] | 'anyOf':[STR,INT] |
        'allOf':[{'not':STR},INT] | 'type':'number' |
        'allOf':[INT,{'maximum':1}] | 'type':'string' | TYPE_CHANGED
        'allOf':[INT,{'maximum':1}] | 'oneOf':[STR,INT] |
        'allOf':[INT,{'maximum':1}] | 'oneOf':[STR,{'type':'null'}] | SUM_TYPE_NARROWED
        'type':'integer' | 'allOf':[INT,{'maximum':1}] | PRODUCT_TYPE_EXTENDED
        'not':{'type':'number'} | 'not':INT |
        'not':INT | 'not':{'type':'number'} | NOT_TYPE_EXTENDED
        | 'not':INT | NOT_TYPE_EXTENDED",
    );
}

#[test]
fn the_lenient_policy_allows_optional_properties_and_closing() {
    assert_rules(
        Lenient,
        "
        | 'properties':{'a':STR} |
        | 'properties':{'a':STR},'required':['a'] | REQUIRED_ATTRIBUTE_ADDED
        CLOSED,'properties':{'a':STR} | CLOSED, | ?PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL
        | CLOSED, | ?ADDITIONAL_PROPERTIES_REMOVED
        | 'additionalProperties':INT | ?ADDITIONAL_PROPERTIES_NARROWED
        'additionalProperties':STR | 'additionalProperties':INT | TYPE_CHANGED
        'properties':{'a':STR} | 'properties':{'a':INT} | TYPE_CHANGED",
    );
}

/// sr#2927, ap#2601: an optional property is refused without a useful reason.
#[test]
fn the_fix_for_an_optional_property_names_closed_objects_and_lenient() {
    let old = parse("{'type':'object'}");
    let new = parse("{'type':'object','properties':{'note':{'type':'string'}}}");
    let expected = [
        "incompatible with version 1 (BACKWARD: new consumers must read old records)",
        "  + #/properties/note: {'type': 'string'}",
        "      the old schema is open, so its records can have any value as the property 'note'",
        "      fix: remove the property 'note', or give it the schema {}, or set the subject’s compatibilityPolicy \
         to LENIENT. Only a closed object ('additionalProperties': false) can get new properties under STRICT",
    ];
    assert_eq!(check(&old, &new, Backward, Strict).to_string(), json(&expected.join("\n")).replace('’', "'"));
    assert!(check(&old, &new, Backward, Lenient).is_compatible());
}

#[test]
fn each_fix_speaks_about_the_new_schema_and_works() {
    let closed = "'additionalProperties':false";
    let a = "'properties':{'a':{'type':'null'}}";
    let required_a = &format!("{a},'required':['a']");
    let closed_a = &format!("{closed},'properties':{{'a':{{}}}}");
    for (level, old, new, fix, fixed) in [
        (Backward, "'maximum':5", "'maximum':3", "set 'maximum' to 5", "'maximum':5"),
        (Forward, "'maximum':3", "", "set 'maximum' to 3", "'maximum':3"),
        (Backward, "", "'pattern':'a'", "remove 'pattern'", ""),
        (Forward, "'type':'integer'", "'type':'number'", "set 'type' to 'integer'", "'type':'integer'"),
        (Backward, "'enum':[1,2]", "'enum':[1,3]", "keep the values [2]", "'enum':[1,2,3]"),
        (Forward, "'enum':[1,2]", "'enum':[1,3]", "remove the values [3]", "'enum':[1]"),
        (Backward, a, required_a, "remove 'a' from 'required'", a),
        (Forward, required_a, a, "keep 'a' in 'required'", required_a),
        (Backward, "", a, "give it the schema {}", "'properties':{'a':{}}"),
        (Forward, a, "", "close the object with 'additionalProperties': false", closed),
        (Backward, closed_a, closed, "open the object by removing 'additionalProperties': false", ""),
        (Forward, closed, closed_a, "remove the property 'a'", closed),
        (
            Forward,
            "'const':1",
            "'anyOf':[{'const':1},{'const':2}]",
            "remove the branch [2]",
            "'anyOf':[{'const':1}]",
        ),
    ] {
        let [old, new, fixed] = [old, new, fixed].map(|it| parse(&format!("{{{it}}}")));
        let report = check(&old, &new, level, Strict);
        assert!(
            !report.is_compatible() && report.versions[0].findings[0].fix.contains(&json(fix)),
            "{report}"
        );
        assert_eq!(codes(&check(&old, &fixed, level, Strict)), "", "{fix}");
    }
}

#[test]
fn a_change_in_a_referenced_schema_has_its_name_in_the_path() {
    let [old, new] = ["number", "integer"].map(|name| {
        let other = format!("{{'properties':{{'n':{{'type':'{name}'}}}}}}");
        try_parse("{'items':{'$ref':'line.json'}}", &[("line.json", &other)]).unwrap()
    });
    let report = check(&old, &new, Backward, Strict).to_string();
    assert!(report.contains(&json("~ line.json#/properties/n/type: 'number' -> 'integer'")), "{report}");
}

/// sr#3779, ap#1551: recursive schemas overflow the stack.
#[test]
fn recursive_schemas_are_compared() {
    let tree = |leaf: &str| {
        parse(&format!(
            "{{'anyOf':[{{'type':'{leaf}'}},{{'type':'array','items':{{'$ref':'#'}},'not':{{'not':{{'$ref':'#/anyOf/1'}}}}}}]}}"
        ))
    };
    assert_eq!(codes(&check(&tree("integer"), &tree("number"), Backward, Strict)), "");
    assert!(codes(&check(&tree("number"), &tree("integer"), Backward, Strict)).contains("TYPE_NARROWED"));
}

#[test]
fn a_failed_trial_withdraws_what_it_has_assumed() {
    // `b` passes while `a` is assumed to pass. Then `a` fails, and the third branch replaces it.
    let schema = |limit: u32| {
        parse(&format!(
            "{{'items':[{{'anyOf':[{{'$ref':'#/$defs/a'}},{{'type':'null'}},{{'type':'object'}}]}},{{'not':{{'not':{{'$ref':'#/$defs/b'}}}}}}],
             '$defs':{{'a':{{'type':'object','properties':{{'b':{{'$ref':'#/$defs/b'}},'n':{{'items':{{'maximum':{limit}}}}}}}}},
                       'b':{{'items':{{'$ref':'#/$defs/a'}}}}}}}}"
        ))
    };
    assert!(codes(&check(&schema(2), &schema(1), Backward, Strict)).contains("NOT_TYPE_EXTENDED"));
}
