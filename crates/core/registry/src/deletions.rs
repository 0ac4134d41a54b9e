//! Soft and permanent deletions. Nothing else removes a version.

use std::collections::{BTreeMap, BTreeSet};

use common::CollectTree;

use crate::{
    ConfigUpdate, Decided, Record, Registry, RegistryError, Scope, Subject, SubjectVersion, Version,
    VersionSelector, registry::id_in,
};

/// Versions of one subject by their numbers.
type Versions<'a> = BTreeMap<i32, &'a Version>;

impl Registry {
    /// Deletes all versions of a subject, and returns their numbers.
    ///
    /// # Errors
    /// Returns an error if the subject is missing, read-only or referenced, or if a permanent
    /// deletion does not follow a soft one.
    pub fn delete_subject(&self, subject: &Subject, is_permanent: bool) -> Decided<Vec<i32>> {
        let all = self.subjects.get(subject).ok_or_else(|| RegistryError::subject_not_found(subject))?;
        match (is_permanent, all.values().any(|version| !version.deleted)) {
            (true, true) => return Err(RegistryError::subject_not_soft_deleted(subject)),
            (false, false) => return Err(RegistryError::subject_soft_deleted(subject)),
            _ => {}
        }
        let selected = all.iter().filter(|(_, version)| version.deleted == is_permanent);
        let versions: Versions<'_> = selected.map(|(number, version)| (*number, version)).collect_tree();
        Ok((versions.keys().copied().collect(), self.delete(subject, &versions, is_permanent)?))
    }

    /// Deletes a version, and returns its number. For a permanent deletion, the latest version is
    /// the highest one, even if it is soft-deleted.
    ///
    /// # Errors
    /// Returns the same errors as [`delete_subject`](Self::delete_subject).
    pub fn delete_version(
        &self,
        subject: &Subject,
        selector: VersionSelector,
        is_permanent: bool,
    ) -> Decided<i32> {
        let no_subject = || RegistryError::subject_not_found(subject);
        let all = self.subjects.get(subject).ok_or_else(no_subject)?;
        let (&number, version) = match selector {
            VersionSelector::Number(number) => {
                all.get_key_value(&number).ok_or_else(|| RegistryError::version_not_found(number))?
            }
            VersionSelector::Latest => {
                all.iter().rfind(|(_, version)| is_permanent || !version.deleted).ok_or_else(no_subject)?
            }
        };
        match (is_permanent, version.deleted) {
            (true, false) => Err(RegistryError::version_not_soft_deleted(subject, number)),
            (false, true) => Err(RegistryError::version_soft_deleted(subject, number)),
            _ => Ok((number, self.delete(subject, &[(number, version)].into(), is_permanent)?)),
        }
    }

    fn delete(
        &self,
        subject: &Subject,
        versions: &Versions<'_>,
        is_permanent: bool,
    ) -> Result<Vec<Record>, RegistryError> {
        let scope = Scope::Subject(subject.clone());
        self.check_writable(&scope)?;
        let is_affected = |it: &SubjectVersion| it.subject == *subject && versions.contains_key(&it.version);
        let mut records = Vec::new();
        // The settings go first. After the last version, a retry would not find the subject.
        if is_permanent && self.subjects.get(subject).is_some_and(|all| all.len() == versions.len()) {
            records.extend(self.replace_config(&scope, ConfigUpdate::default())?);
            records.extend(self.replace_mode(&scope, None));
        }
        // The newest goes first, because it can reference older ones.
        for (&number, &version) in versions.iter().rev() {
            let key = SubjectVersion { subject: subject.clone(), version: number };
            let blocks = |referrer| !is_affected(referrer) && (is_permanent || self.is_live(referrer));
            if let Some((id, _)) = self.direct_referrers(&key).find(|(_, referrer)| blocks(*referrer)) {
                return Err(RegistryError::still_referenced(format_args!(
                    "schema {id} uses version {number} of subject '{subject}'; delete its versions {}first",
                    if is_permanent { "permanently " } else { "" }
                )));
            }
            let state = (!is_permanent).then(|| Version { deleted: true, ..version.clone() });
            records.push(Record::Version(key, state));
        }
        if is_permanent {
            let ids: BTreeSet<_> = versions.values().map(|version| id_in(subject, version.id)).collect_tree();
            let unused: Vec<_> = ids.into_iter().filter(|id| self.uses.get(id).all(is_affected)).collect();
            // A new owner deletes the schemas without a version, so their GUIDs come first.
            records.splice(..0, self.retire_guids_of(unused.iter()));
            records.extend(unused.into_iter().map(|id| Record::Schema(id, None)));
        }
        Ok(records)
    }
}
