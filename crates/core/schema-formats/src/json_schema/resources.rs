//! Finds the target of a `$ref` among the texts that the caller has provided.

use std::collections::{BTreeMap, BTreeSet};

use common::CollectTree;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use url::Url;

use super::text::{excerpt, quote};
use crate::InvalidSchema;

/// The URL of a schema without `$id`. It only serves to resolve relative references.
const DEFAULT_URL: &str = "schema://registry/root";

pub(super) const URL_BYTES_MAX: usize = 1024;
const RESOURCES_MAX: usize = 2000;

/// The keywords whose value is a subschema or a list of subschemas.
const APPLICATORS: &str = "additionalItems additionalProperties allOf anyOf contains else if items not oneOf \
                           prefixItems propertyNames then unevaluatedItems unevaluatedProperties";

/// The keywords whose value has subschemas by name.
const COLLECTIONS: &str = "$defs definitions dependencies dependentSchemas patternProperties properties";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    V4,
    V6,
    V7,
    V2019,
    V2020,
}

impl Draft {
    fn of_url(url: &str) -> Option<Self> {
        match url.trim_end_matches('#').split_once("://json-schema.org/")?.1 {
            "draft-04/schema" => Some(Self::V4),
            "draft-06/schema" => Some(Self::V6),
            "draft-07/schema" => Some(Self::V7),
            "draft/2019-09/schema" => Some(Self::V2019),
            "draft/2020-12/schema" => Some(Self::V2020),
            _ => None,
        }
    }

    fn of_schema(schema: &Value) -> Option<Self> {
        Self::of_url(schema.get("$schema")?.as_str()?)
    }
}

/// A document, or a subschema with its own `$id`.
#[derive(Debug)]
pub(super) struct Resource<'a> {
    pub(super) draft: Draft,
    /// The empty name stands for `$recursiveAnchor`.
    pub(super) dynamic_anchors: BTreeMap<&'a str, &'a Value>,
    anchors: BTreeMap<&'a str, &'a Value>,
    root: &'a Value,
    url: Url,
}

/// A subschema, and the index of the resource that contains it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place<'a> {
    pub(super) schema: &'a Value,
    pub(super) resource: usize,
}

/// Identifies a subschema. Equal subschemas in different places can have different meanings.
pub(super) fn address(schema: &Value) -> usize {
    std::ptr::from_ref(schema).addr()
}

#[derive(Debug, Default)]
pub(super) struct Resources<'a> {
    /// The root is the first.
    list: Vec<Resource<'a>>,
    by_name: BTreeMap<&'a str, usize>,
    by_url: BTreeMap<Url, usize>,
    by_address: BTreeMap<usize, usize>,
    /// The part before `#` of each `$ref`, with the resource that contains it.
    used_documents: BTreeSet<(&'a str, usize)>,
}

impl<'a> Resources<'a> {
    pub(super) fn collect(root: &'a Value, documents: &'a [(&'a str, Value)]) -> Result<Self, InvalidSchema> {
        let mut resources = Self::default();
        let default_url = Url::parse(DEFAULT_URL).map_err(|error| InvalidSchema(error.to_string()))?;
        let draft = Draft::of_schema(root).unwrap_or(Draft::V7);
        let index = resources.add(root, default_url.clone(), draft)?;
        resources.scan(root, index)?;
        let root_url = resources.list.first().map_or(&default_url, |it| &it.url).clone();
        for (name, document) in documents {
            let name = split(name).0;
            let url = join(&root_url, name).or_else(|| join(&default_url, name));
            let index = resources.add(document, url.unwrap_or_else(|| default_url.clone()), draft)?;
            resources.by_name.insert(name, index);
            resources.scan(document, index)?;
        }
        Ok(resources)
    }

    pub(super) fn get(&self, index: usize) -> Option<&Resource<'a>> {
        self.list.get(index)
    }

    pub(super) fn root(&self) -> Place<'a> {
        Place { schema: self.get(0).map_or(&Value::Null, |it| it.root), resource: 0 }
    }

    /// Returns the place of a value that is directly inside `resource`.
    pub(super) fn place(&self, schema: &'a Value, resource: usize) -> Place<'a> {
        Place { schema, resource: self.by_address.get(&address(schema)).copied().unwrap_or(resource) }
    }

    pub(super) fn missing_documents(&self) -> Vec<String> {
        let is_missing = |&&(name, from): &&(&str, usize)| {
            self.find_document(name, from).is_none() && !is_metaschema(name)
        };
        let names: BTreeSet<_> = self.used_documents.iter().filter(is_missing).map(|it| it.0).collect_tree();
        names.into_iter().map(str::to_owned).collect()
    }

    /// Returns the target of a reference in the resource `from`, or the reason why it has none.
    pub(super) fn resolve(&self, reference: &str, from: usize) -> Result<Place<'a>, String> {
        let (document, fragment) = split(reference);
        let Some((index, resource)) =
            self.find_document(document, from).and_then(|it| Some((it, self.get(it)?)))
        else {
            return Err(format!("the schema has no reference with the name {}; add one", quote(document)));
        };
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        let place = if fragment.is_empty() || fragment.starts_with('/') {
            let root = Place { schema: resource.root, resource: index };
            // Confluent also finds the members of `definitions` under the newer keyword.
            let older = || self.follow(root, &format!("/definitions/{}", fragment.strip_prefix("/$defs/")?));
            self.follow(root, &fragment).or_else(older)
        } else {
            resource.anchors.get(&*fragment).map(|&schema| Place { schema, resource: index })
        };
        place.ok_or_else(|| format!("the target of the reference {} does not exist", quote(reference)))
    }

    fn follow(&self, root: Place<'a>, pointer: &str) -> Option<Place<'a>> {
        pointer.split('/').skip(1).try_fold(root, |at, token| {
            let child = match at.schema {
                Value::Array(items) => items.get(token.parse::<usize>().ok()?),
                other => other.get(token.replace("~1", "/").replace("~0", "~")),
            };
            Some(self.place(child?, at.resource))
        })
    }

    fn find_document(&self, name: &str, from: usize) -> Option<usize> {
        if name.is_empty() {
            return Some(from);
        }
        let by_url = || self.by_url.get(&join(&self.get(from)?.url, name)?);
        self.by_name.get(name).or_else(by_url).copied()
    }

    /// Adds a resource. `base` is its URL if it has no `$id`.
    fn add(&mut self, root: &'a Value, base: Url, outer_draft: Draft) -> Result<usize, InvalidSchema> {
        let index = self.list.len();
        if index == RESOURCES_MAX {
            return Err(InvalidSchema(format!("more than {RESOURCES_MAX} subschemas have a URL in `$id`")));
        }
        let draft = Draft::of_schema(root).unwrap_or(outer_draft);
        let url = join(&base, id(root, draft).0).unwrap_or_else(|| base.clone());
        self.by_url.entry(url.clone()).or_insert(index);
        self.by_url.entry(base).or_insert(index);
        self.by_address.insert(address(root), index);
        self.list.push(Resource {
            draft,
            dynamic_anchors: BTreeMap::new(),
            anchors: BTreeMap::new(),
            root,
            url,
        });
        Ok(index)
    }

    fn scan(&mut self, schema: &'a Value, mut index: usize) -> Result<(), InvalidSchema> {
        let (Value::Object(members), Some(outer)) = (schema, self.get(index)) else { return Ok(()) };
        let (document, anchor) = id(schema, outer.draft);
        if !document.is_empty() && address(schema) != address(outer.root) {
            index = self.add(schema, outer.url.clone(), outer.draft)?;
        }
        let Some(resource) = self.list.get_mut(index) else { return Ok(()) };
        let text = |keyword| members.get(keyword).and_then(Value::as_str);
        for name in [Some(anchor), text("$anchor"), text("$dynamicAnchor")].into_iter().flatten() {
            resource.anchors.entry(name).or_insert(schema);
        }
        let is_recursive = members.get("$recursiveAnchor") == Some(&Value::Bool(true))
            && address(schema) == address(resource.root);
        if let Some(name) = text("$dynamicAnchor").or_else(|| is_recursive.then_some("")) {
            resource.dynamic_anchors.insert(name, schema);
        }
        for reference in [text("$ref"), text("$dynamicRef")].into_iter().flatten() {
            if reference.len() > URL_BYTES_MAX {
                let start = excerpt(reference);
                return Err(InvalidSchema(format!(
                    "the reference {start} has more than {URL_BYTES_MAX} bytes"
                )));
            }
            self.used_documents.insert((split(reference).0, index));
        }
        for (keyword, value) in members.iter().filter(|(_, it)| it.is_object() || it.is_array()) {
            let is_in = |list: &str| list.split(' ').any(|it| it == keyword);
            match value {
                Value::Object(named) if is_in(COLLECTIONS) => {
                    named.values().try_for_each(|it| self.scan(it, index))?;
                }
                Value::Array(items) if is_in(APPLICATORS) => {
                    items.iter().try_for_each(|it| self.scan(it, index))?
                }
                _ if is_in(APPLICATORS) => self.scan(value, index)?,
                _ => {}
            }
        }
        Ok(())
    }
}

pub(super) fn is_metaschema(reference: &str) -> bool {
    Draft::of_url(split(reference).0).is_some()
}

/// Returns the parts before and after `#`.
pub(super) fn split(reference: &str) -> (&str, &str) {
    reference.split_once('#').unwrap_or((reference, ""))
}

/// Returns the URL and the anchor in `$id`. Before 2019, `$ref` hides all keywords next to it.
fn id(schema: &Value, draft: Draft) -> (&str, &str) {
    let id = schema.get(if draft == Draft::V4 { "id" } else { "$id" }).and_then(Value::as_str);
    split(id.filter(|_| draft >= Draft::V2019 || schema.get("$ref").is_none()).unwrap_or_default())
}

fn join(base: &Url, relative: &str) -> Option<Url> {
    let url = (relative.len() <= URL_BYTES_MAX).then(|| base.join(relative).ok())??;
    (url.as_str().len() <= URL_BYTES_MAX).then_some(url)
}
