//! JSON Schema, drafts 4 to 2020-12.
//!
//! `reader` resolves all references and drafts into one `Graph`. `compare` walks two graphs.
//! `validator` runs an `evaluation` of a payload, after `cost` has bounded its work.
//! `unions` makes large unions cheap for both.

mod compare;
mod cost;
mod equality;
mod evaluation;
mod graph;
mod pattern;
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
use self::{cost::Refusal, graph::Graph, resources::Resources};
use crate::{
    InvalidPayload, InvalidSchema, ReferencedSchema, Steps, TextForm, arguments::Comparison,
    steps::OutOfSteps,
};

#[derive(Debug)]
pub(crate) struct JsonSchema {
    /// Without white space, in the received order.
    text: String,
    title: Option<String>,
    graph: Graph,
}

/// Returns the documents in `$ref` that the text does not contain.
pub(crate) fn imports(text: &str) -> Result<Vec<String>, InvalidSchema> {
    let root = text::parse(text).map_err(InvalidSchema)?;
    Ok(Resources::collect(&root, &[])?.missing_documents())
}

impl JsonSchema {
    pub(crate) fn parse(text: &str, references: &[ReferencedSchema<'_>]) -> Result<Self, InvalidSchema> {
        // A value takes far more memory than its text.
        let mut steps = Steps::for_comparisons();
        let mut parse = |text: &str| {
            let too_large = |OutOfSteps| "the schema and its references have too many values".to_owned();
            steps.take(text::parsing_steps(text)).map_err(too_large)?;
            text::parse(text)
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
            text: text::compact(text),
            title: root.get("title").and_then(Value::as_str).map(str::to_owned),
            graph,
        })
    }

    pub(crate) fn check_new(&self) -> Result<(), InvalidSchema> {
        for node in &self.graph.nodes {
            for pattern in node.pattern.iter().chain(node.pattern_properties.iter().map(|it| &it.0)) {
                pattern.check_syntax().map_err(|reason| InvalidSchema(format!("{}: {reason}", node.path)))?;
            }
        }
        Ok(())
    }

    pub(crate) fn text(&self, form: TextForm) -> Cow<'_, str> {
        match form {
            TextForm::Indented => text::indent(&self.text).into(),
            TextForm::Stored | TextForm::Resolved | TextForm::Serialized => self.text.as_str().into(),
        }
    }

    pub(crate) fn normal_form(&self) -> Vec<u8> {
        text::normalize(&self.text).into_bytes()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.text.len() + self.graph.memory_bytes
    }

    pub(crate) fn record_name(&self) -> Option<String> {
        self.title.clone()
    }

    pub(crate) fn validate(&self, payload: &[u8], steps: &mut Steps) -> Result<(), InvalidPayload> {
        self.check(utf8(payload)?, steps).map_err(|(Refusal::Invalid(it) | Refusal::Unchecked(it))| it)
    }

    pub(crate) fn decode(&self, payload: &[u8], steps: &mut Steps) -> Result<String, InvalidPayload> {
        let json = utf8(payload)?;
        match self.check(json, steps) {
            // A pattern that only other validators can run must not hide records from the tools.
            Ok(()) | Err(Refusal::Unchecked(_)) => Ok(text::compact(json)),
            Err(Refusal::Invalid(invalid)) => Err(invalid),
        }
    }

    pub(crate) fn encode(&self, json: &str, steps: &mut Steps) -> Result<Vec<u8>, InvalidPayload> {
        self.decode(json.as_bytes(), steps).map(String::into_bytes)
    }

    pub(crate) fn compare(
        &self,
        new: &Self,
        comparison: Comparison,
        steps: &mut Steps,
    ) -> Result<Vec<SchemaFinding>, OutOfSteps> {
        compare::compare(&self.graph, &new.graph, comparison, steps)
    }

    fn check(&self, json: &str, steps: &mut Steps) -> Result<(), Refusal> {
        // Unlike those of a schema, the values are not copied again.
        steps.take(text::parsing_steps(json) / 2)?;
        let value = text::check_memory(json).and_then(|()| text::parse(json));
        let value = value.map_err(|reason| Refusal::Invalid(InvalidPayload::whole(reason)))?;
        validator::validate(&self.graph, &value, steps)
    }
}

fn utf8(payload: &[u8]) -> Result<&str, InvalidPayload> {
    str::from_utf8(payload)
        .map_err(|error| InvalidPayload::whole(format!("the payload is not UTF-8: {error}")))
}
