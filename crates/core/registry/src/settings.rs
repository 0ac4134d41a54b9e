//! Settings and modes. They fall back from a subject to its context, and then to the registry.

use common::schemas::{CompatibilityLevel, RegistryMode};

use crate::{
    ConfigChange, ConfigUpdate, Decided, Record, Registry, RegistryError, SUBJECT_BYTES_MAX, Scope, Subject,
};

/// Returns a scope and those that contain it, the smallest first.
fn with_parents(scope: &Scope) -> impl Iterator<Item = Scope> {
    std::iter::successors(Some(scope.clone()), Scope::parent)
}

/// Whether a scope is what clients without contexts know as the global one. It always has settings.
fn is_top_level(scope: &Scope) -> bool {
    match scope {
        Scope::Global => true,
        Scope::Context(context) => context.is_default(),
        Scope::Subject(_) => false,
    }
}

fn merge(first: ConfigUpdate, fallback: &ConfigUpdate) -> ConfigUpdate {
    ConfigUpdate {
        compatibility: first.compatibility.or(fallback.compatibility),
        compatibility_policy: first.compatibility_policy.or(fallback.compatibility_policy),
        compatibility_group: first.compatibility_group.or_else(|| fallback.compatibility_group.clone()),
        normalize: first.normalize.or(fallback.normalize),
    }
}

fn check_name(field: &str, name: Option<&str>) -> Result<(), RegistryError> {
    match name.map_or(0, str::len) {
        bytes if bytes > SUBJECT_BYTES_MAX => Err(RegistryError::too_large(format!(
            "`{field}` has {bytes} bytes; the maximum is {SUBJECT_BYTES_MAX}"
        ))),
        _ => Ok(()),
    }
}

impl Registry {
    pub(crate) fn effective_config(&self, scope: &Scope) -> ConfigUpdate {
        let configs = with_parents(scope).filter_map(|scope| self.configs.get(&scope));
        let mut config = configs.fold(ConfigUpdate::default(), merge);
        config.compatibility.get_or_insert(CompatibilityLevel::Backward);
        config
    }

    /// Whether the settings normalize the schemas of all requests for a subject. An import keeps
    /// its text, because records already have its indexes.
    pub fn normalizes(&self, subject: &Subject) -> bool {
        let scope = Scope::Subject(subject.clone());
        self.effective_config(&scope).normalize == Some(true)
            && self.effective_mode(&scope) != RegistryMode::Import
    }

    pub(crate) fn effective_mode(&self, scope: &Scope) -> RegistryMode {
        with_parents(scope).find_map(|scope| self.modes.get(&scope).copied()).unwrap_or_default()
    }

    pub(crate) fn check_writable(&self, scope: &Scope) -> Result<(), RegistryError> {
        if self.effective_mode(scope) != RegistryMode::ReadOnly {
            return Ok(());
        }
        Err(RegistryError::not_permitted(format!(
            "Subject '{scope}' is in read-only mode. Set its mode to READWRITE first."
        )))
    }

    /// Returns the settings of a scope, or with `inherits` those that are in effect.
    ///
    /// # Errors
    /// Returns an error if the scope has none.
    pub fn config(&self, scope: &Scope, inherits: bool) -> Result<ConfigUpdate, RegistryError> {
        if inherits || is_top_level(scope) {
            return Ok(self.effective_config(scope));
        }
        self.configs.get(scope).cloned().ok_or_else(|| RegistryError::config_not_found(scope))
    }

    /// Changes the settings that `change` names. An empty `compatibilityGroup` removes it.
    ///
    /// # Errors
    /// Returns an error if the scope is read-only, or the registry is full.
    pub fn set_config(&self, scope: &Scope, change: ConfigChange) -> Decided<()> {
        self.check_writable(scope)?;
        let old = self.configs.get(scope);
        let group_bytes = |config: &ConfigUpdate| config.compatibility_group.as_ref().map_or(0, String::len);
        let is_larger = old.is_none_or(|old| group_bytes(old) < group_bytes(&change.update));
        let kept = old.map(|old| change.keep(old)).unwrap_or_default();
        let records = self.replace_config(scope, merge(change.update, &kept))?;
        if is_larger && !is_top_level(scope) {
            self.check_reserve()?;
        }
        Ok(((), records))
    }

    pub(crate) fn replace_config(
        &self,
        scope: &Scope,
        mut config: ConfigUpdate,
    ) -> Result<Vec<Record>, RegistryError> {
        check_name("compatibilityGroup", config.compatibility_group.as_deref())?;
        config.compatibility_group.take_if(|group| group.is_empty());
        let config = Some(config).filter(|config| *config != ConfigUpdate::default());
        let is_changed = config.as_ref() != self.configs.get(scope);
        Ok(is_changed.then(|| Record::Config(scope.clone(), config)).into_iter().collect())
    }

    /// Removes the settings of a scope, and returns them.
    ///
    /// # Errors
    /// Returns an error if the scope has none or is read-only.
    pub fn delete_config(&self, scope: &Scope) -> Decided<ConfigUpdate> {
        let old = self.config(scope, false)?;
        self.check_writable(scope)?;
        Ok((old, self.replace_config(scope, ConfigUpdate::default())?))
    }

    /// Returns the mode of a scope, or with `inherits` the one that is in effect.
    ///
    /// # Errors
    /// Returns an error if the scope has none.
    pub fn mode(&self, scope: &Scope, inherits: bool) -> Result<RegistryMode, RegistryError> {
        if inherits || is_top_level(scope) {
            return Ok(self.effective_mode(scope));
        }
        self.modes.get(scope).copied().ok_or_else(|| RegistryError::mode_not_found(scope))
    }

    /// Sets the mode of a scope.
    ///
    /// # Errors
    /// Returns an error if IMPORT mode begins without `force` in a scope with live versions.
    pub fn set_mode(&self, scope: &Scope, mode: RegistryMode, force: bool) -> Decided<()> {
        if mode == RegistryMode::Import && !force && self.effective_mode(scope) != mode {
            let used = self.subjects.iter().find(|(subject, versions)| {
                let is_inside = match scope {
                    Scope::Global => true,
                    Scope::Context(context) => subject.context() == context,
                    Scope::Subject(only) => *subject == only,
                };
                is_inside && versions.values().any(|version| !version.deleted)
            });
            if used.is_some() {
                return Err(RegistryError::not_permitted(
                    "Cannot import since found existing subjects. Use an empty context, or set force=true.",
                ));
            }
        }
        let records = self.replace_mode(scope, Some(mode));
        if !self.modes.contains_key(scope) && !is_top_level(scope) {
            self.check_reserve()?;
        }
        Ok(((), records))
    }

    pub(crate) fn replace_mode(&self, scope: &Scope, mode: Option<RegistryMode>) -> Vec<Record> {
        let is_changed = mode.as_ref() != self.modes.get(scope);
        is_changed.then(|| Record::Mode(scope.clone(), mode)).into_iter().collect()
    }

    /// Removes the mode of a scope, and returns it. With `is_recursive`, the subjects of a context
    /// lose theirs too, and the context needs none.
    ///
    /// # Errors
    /// Returns an error if the scope has none.
    pub fn delete_mode(&self, scope: &Scope, is_recursive: bool) -> Decided<RegistryMode> {
        let old = self.mode(scope, is_recursive)?;
        let mut records = self.replace_mode(scope, None);
        if is_recursive && matches!(scope, Scope::Context(_)) {
            let inside = self.modes.keys().filter(|it| it.parent().as_ref() == Some(scope));
            records.extend(inside.map(|it| Record::Mode(it.clone(), None)));
        }
        Ok((old, records))
    }

    /// Returns the name of the mirror that fills the registry.
    pub fn mirror(&self) -> Option<&str> {
        self.mirror.as_deref()
    }

    /// Begins or ends the mirroring.
    ///
    /// # Errors
    /// Returns an error if the name is too long.
    pub fn set_mirror(&self, name: Option<String>) -> Decided<()> {
        check_name("mirror", name.as_deref())?;
        Ok(((), (name != self.mirror).then_some(Record::Mirror(name)).into_iter().collect()))
    }
}
