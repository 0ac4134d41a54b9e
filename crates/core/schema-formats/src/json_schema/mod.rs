//! JSON Schema, drafts 4 to 2020-12.
//!
//! `reader` resolves all references and drafts into one `Graph`. `compare` walks two graphs.
//! `validator` runs an `evaluation` of a payload, for which `unions` makes large unions cheap.
//! A `pattern` runs in `search` if it has an automaton, and otherwise in `backtracking`.

mod backtracking;
mod compare;
mod equality;
mod evaluation;
mod graph;
mod pattern;
mod pattern_syntax;
mod print;
mod reader;
mod resources;
mod search;
#[cfg(test)]
mod tests;
mod text;
mod unions;
mod validator;

use std::borrow::Cow;

use common::schemas::SchemaFinding;
use serde_json::Value;

pub use self::text::json_tree_bytes;
pub(crate) use self::text::parsed_bytes;
use self::{
    graph::{Graph, ROOT},
    print::{Style, print},
    resources::Resources,
};
use crate::{
    InvalidPayload, InvalidSchema, ReferencedSchema, Steps, TextForm, arguments::Comparison,
    steps::OutOfSteps,
};

#[derive(Debug)]
pub(crate) struct JsonSchema {
    /// As received, without white space.
    text: String,
    title: Option<String>,
    graph: Graph,
}

/// Returns the documents in `$ref` that the text does not contain.
pub(crate) fn imports(text: &str) -> Result<Vec<String>, InvalidSchema> {
    let root = text::parse(&text::quote_non_finite(text)).map_err(InvalidSchema)?;
    Ok(Resources::collect(&root, &[])?.missing_documents())
}

impl JsonSchema {
    pub(crate) fn parse(text: &str, references: &[ReferencedSchema<'_>]) -> Result<Self, InvalidSchema> {
        // A value takes far more memory than its text.
        let mut steps = Steps::for_comparisons();
        let mut parse = |text: &str| {
            let too_large = |OutOfSteps| "the schema and its references have too many values".to_owned();
            steps.take(text::parsing_steps(text)).map_err(too_large)?;
            text::parse(&text::quote_non_finite(text))
        };
        let root = parse(text).map_err(InvalidSchema)?;
        let documents = references.iter().map(|&ReferencedSchema { name, text }| {
            let invalid = |reason| InvalidSchema(format!("reference `{name}`: {reason}"));
            Ok((name, parse(text).map_err(invalid)?))
        });
        let documents = documents.collect::<Result<Vec<_>, InvalidSchema>>()?;
        let mut graph = reader::read(&Resources::collect(&root, &documents)?)?;
        unions::add_decision_trees(&mut graph);
        Ok(Self {
            text: text::compact(&text::quote_non_finite(text)),
            title: root.get("title").and_then(Value::as_str).map(str::to_owned),
            graph,
        })
    }

    pub(crate) fn check_new(&self) -> Result<(), InvalidSchema> {
        for node in &self.graph.nodes {
            let mut patterns = node.pattern.iter().chain(node.pattern_properties.iter().map(|it| &it.0));
            if let Some(pattern) = patterns.find(|it| !it.can_run()) {
                return Err(InvalidSchema(format!("{}: {}", node.path, pattern.describe_failure())));
            }
        }
        Ok(())
    }

    pub(crate) fn text(&self, form: TextForm) -> Cow<'_, str> {
        match form {
            TextForm::Indented => text::indent(&self.text).into(),
            TextForm::Normalized => print(&self.text, Style::Sorted).into(),
            TextForm::Stored | TextForm::Resolved | TextForm::Serialized => {
                print(&self.text, Style::Stored).into()
            }
        }
    }

    pub(crate) fn normal_form(&self) -> Vec<u8> {
        print(&self.text, Style::NormalForm).into_bytes()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.text.len() + self.graph.memory_bytes
    }

    pub(crate) fn record_name(&self) -> Option<String> {
        self.title.clone()
    }

    pub(crate) fn validate(&self, payload: &[u8], steps: &mut Steps) -> Result<(), InvalidPayload> {
        validator::validate(&self.graph, &self.read(payload, steps)?.1, steps)
    }

    /// Does not validate, because Confluent's deserializers also return an invalid record.
    pub(crate) fn decode(&self, payload: &[u8], steps: &mut Steps) -> Result<String, InvalidPayload> {
        Ok(text::compact(self.read(payload, steps)?.0))
    }

    pub(crate) fn encode(&self, json: &str, steps: &mut Steps) -> Result<Vec<u8>, InvalidPayload> {
        self.validate(json.as_bytes(), steps).map(|()| text::compact(json).into_bytes())
    }

    pub(crate) fn compare(
        &self,
        new: &Self,
        comparison: Comparison,
        steps: &mut Steps,
    ) -> Result<Vec<SchemaFinding>, OutOfSteps> {
        compare::compare(&self.graph, &new.graph, comparison, steps)
    }

    /// Returns the text and the value of a payload.
    fn read<'a>(&self, payload: &'a [u8], steps: &mut Steps) -> Result<(&'a str, Value), InvalidPayload> {
        let json = str::from_utf8(payload)
            .map_err(|error| InvalidPayload::whole(format!("the payload is not UTF-8: {error}")))?;
        // Unlike those of a schema, the values are not copied again.
        let parsing_steps = text::parsing_steps(json) / 2;
        steps.take(parsing_steps).map_err(|OutOfSteps| validator::too_much_work(&self.graph[ROOT]))?;
        let value = text::check_memory(json).and_then(|()| text::parse(json));
        Ok((json, value.map_err(InvalidPayload::whole)?))
    }
}
