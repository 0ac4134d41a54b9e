//! The query parameters of all requests. Each request accepts those of the others, because
//! franz-go sends the parameters of a call with each of its requests.

use std::fmt::{self, Write as _};

use registry::{Deleted, InputPlace, RegistryCode, RegistryError};

use crate::route::segment;

/// The form in which a response has the text of a schema.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TextForm {
    /// As it is stored.
    #[default]
    Stored,
    /// `format=resolved`: Avro with all references inlined.
    Resolved,
    /// `format=serialized`: a Protobuf descriptor in base64.
    Serialized,
}

/// The query of a request. It prints with its `?`, and as nothing if it is the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RegistryQuery {
    /// Where to look for an id first: a subject, or a context as `:.name:`.
    pub subject: Option<String>,
    /// See [`SubjectPrefix`](registry::SubjectPrefix).
    pub subject_prefix: Option<String>,
    /// The beginning of the names of contexts, with their dot.
    pub context_prefix: Option<String>,
    /// The form of the text in the response.
    pub format: TextForm,
    /// Normalize the schema in the request.
    pub normalize: bool,
    /// Include soft-deleted versions.
    pub deleted: bool,
    /// Return only soft-deleted versions.
    pub deleted_only: bool,
    /// Return only the latest version of each subject.
    pub latest_only: bool,
    /// Delete a soft-deleted subject or version for good.
    pub permanent: bool,
    /// Return the findings of a compatibility test.
    pub verbose: bool,
    /// Return the setting of a larger scope if the scope has none.
    pub default_to_global: bool,
    /// Enter IMPORT mode although the scope has schemas.
    pub force: bool,
    /// Also return the highest id of the context.
    pub fetch_max_id: bool,
    /// Also return the live subjects that have a schema, as Karapace does.
    pub include_subjects: bool,
    /// Also remove the modes of the subjects in a context.
    pub recursive: bool,
    /// Also return the `user` of versions. Other registries ignore it.
    pub details: bool,
    /// The number of items of a list to skip.
    pub offset: usize,
    /// The most items of a list to return. `None` for all.
    pub limit: Option<usize>,
    /// The pairs of `key` and `value`: properties that the metadata of a version must have.
    pub properties: Vec<(String, String)>,
}

impl RegistryQuery {
    /// Reads decoded parameters. It refuses those that the registry would not apply.
    pub fn from_pairs<S: AsRef<str>>(pairs: impl IntoIterator<Item = (S, S)>) -> Result<Self, RegistryError> {
        let mut query = Self::default();
        let mut keys = Vec::new();
        let mut values = Vec::new();
        for (name, value) in pairs {
            let name = name.as_ref();
            let value = value.as_ref();
            let is_set = || InputPlace::read_flag(name, value);
            match name {
                "key" => keys.push(value.to_owned()),
                "value" => values.push(value.to_owned()),
                "subjectPrefix" => query.subject_prefix = Some(value.to_owned()),
                _ if value.is_empty() => {}
                "contextPrefix" => query.context_prefix = Some(value.to_owned()),
                "subject" => query.subject = Some(value.to_owned()),
                "format" if value.eq_ignore_ascii_case("resolved") => query.format = TextForm::Resolved,
                "format" if value.eq_ignore_ascii_case("serialized") => query.format = TextForm::Serialized,
                "normalize" => query.normalize = is_set()?,
                "deleted" => query.deleted = is_set()?,
                // Confluent's Python client sends the second name.
                "deletedOnly" | "deleted_only" => query.deleted_only = is_set()?,
                "latestOnly" => query.latest_only = is_set()?,
                "permanent" => query.permanent = is_set()?,
                "verbose" => query.verbose = is_set()?,
                "defaultToGlobal" => query.default_to_global = is_set()?,
                "force" => query.force = is_set()?,
                "fetchMaxId" => query.fetch_max_id = is_set()?,
                "includeSubjects" => query.include_subjects = is_set()?,
                "recursive" => query.recursive = is_set()?,
                "details" => query.details = is_set()?,
                "offset" => query.offset = count(name, value)?.unwrap_or(0),
                "limit" => query.limit = count(name, value)?.filter(|limit| *limit > 0),
                _ => InputPlace::Query.check(name, value)?,
            }
        }
        if keys.len() != values.len() {
            return Err(RegistryError::new(RegistryCode::BAD_REQUEST, "Each `key` needs one `value`"));
        }
        query.properties = keys.into_iter().zip(values).collect();
        Ok(query)
    }

    /// Returns the entries that `deleted` and `deletedOnly` select.
    pub fn deleted_entries(&self) -> Deleted {
        match (self.deleted_only, self.deleted) {
            (true, _) => Deleted::Only,
            (false, true) => Deleted::Included,
            (false, false) => Deleted::Excluded,
        }
    }

    /// Returns the items that `offset` and `limit` select.
    pub fn page<T>(&self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        items.into_iter().skip(self.offset).take(self.limit.unwrap_or(usize::MAX)).collect()
    }
}

/// Returns `None` for a negative number.
fn count(name: &str, value: &str) -> Result<Option<usize>, RegistryError> {
    let invalid =
        |_| RegistryError::new(RegistryCode::BAD_REQUEST, format!("`{name}` is not a whole number"));
    Ok(usize::try_from(value.parse::<i64>().map_err(invalid)?).ok())
}

impl fmt::Display for RegistryQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flag = |is_set: bool| is_set.then(|| "true".to_owned());
        let format = match self.format {
            TextForm::Stored => None,
            TextForm::Resolved => Some("resolved".to_owned()),
            TextForm::Serialized => Some("serialized".to_owned()),
        };
        let single = [
            ("subject", self.subject.clone()),
            ("subjectPrefix", self.subject_prefix.clone()),
            ("contextPrefix", self.context_prefix.clone()),
            ("format", format),
            ("normalize", flag(self.normalize)),
            ("deleted", flag(self.deleted)),
            ("deletedOnly", flag(self.deleted_only)),
            ("latestOnly", flag(self.latest_only)),
            ("permanent", flag(self.permanent)),
            ("verbose", flag(self.verbose)),
            ("defaultToGlobal", flag(self.default_to_global)),
            ("force", flag(self.force)),
            ("fetchMaxId", flag(self.fetch_max_id)),
            ("includeSubjects", flag(self.include_subjects)),
            ("recursive", flag(self.recursive)),
            ("details", flag(self.details)),
            ("offset", (self.offset > 0).then(|| self.offset.to_string())),
            ("limit", self.limit.map(|limit| limit.to_string())),
        ];
        let single = single.iter().filter_map(|(name, value)| Some((*name, value.as_ref()?)));
        let properties = self.properties.iter().flat_map(|(key, value)| [("key", key), ("value", value)]);
        for (index, (name, value)) in single.chain(properties).enumerate() {
            f.write_char(if index == 0 { '?' } else { '&' })?;
            write!(f, "{name}={}", segment(value))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::route::{Param, Shape};

    #[test]
    fn parameters_are_read_leniently_and_printed_encoded() {
        let pairs = [
            ("deleted", "True"),
            ("force", "False"),
            ("limit", "-1"),
            ("offset", "2"),
            ("format", ""),
            ("subject", "a/b&c"),
            ("findTags", ""),
        ];
        let query = RegistryQuery::from_pairs(pairs).unwrap();
        assert_eq!(query.to_string(), "?subject=a%2Fb%26c&deleted=true&offset=2");
        assert_eq!(query.page(1..5), [3, 4]);
        assert!(RegistryQuery::from_pairs([("limit", "ten")]).is_err());
    }

    #[test]
    fn each_parameter_of_a_route_is_read() {
        for param in crate::routes::registry::ROWS.iter().flat_map(|route| route.params) {
            let (name, value) = match *param {
                Param::Query(name, Shape::Flag, _) => (name, "true"),
                Param::Query(name, Shape::Int64, _) => (name, "1"),
                Param::Query(name, ..) => (name, "resolved"),
                _ => continue,
            };
            let pairs = [(name, value)].into_iter().chain(match name {
                "key" => Some(("value", value)),
                "value" => Some(("key", value)),
                _ => None,
            });
            let printed = RegistryQuery::from_pairs(pairs).unwrap().to_string();
            assert!(printed.contains(&format!("{name}={value}")), "{name}: {printed}");
        }
    }
}
