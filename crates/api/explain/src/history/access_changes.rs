//! Sentences for changes of permissions, users and quotas.

use access::{
    AclBinding, User,
    quota::{QuotaEntity, QuotaKey, QuotaLimits, QuotaTarget},
};
use common::PrincipalName;

use super::{Sentence, sentences::list};
use crate::text::{names, size};

/// The first ACL becomes the text. Those for topics come first.
pub(super) fn acls(added: &[AclBinding], removed: &[AclBinding]) -> Sentence {
    let clauses = |bindings: &[AclBinding], start: &str| {
        let mut sorted = Vec::from_iter(bindings);
        sorted.sort_unstable();
        sorted.into_iter().map(|binding| format!("{start}{}", binding.sentence())).collect::<Vec<_>>()
    };
    // Another ACL may still allow or deny the same, so a removal does not state the result.
    let mut all = [clauses(added, ""), clauses(removed, "Rule removed: ")].concat().into_iter();
    let text = all.next().unwrap_or_else(|| "Permissions changed".to_owned());
    Sentence::new(text).with_note(list(all.collect(), "; "))
}

pub(super) fn user(name: &PrincipalName, before: &User, after: &User) -> Sentence {
    let name = name.user();
    if after.is_empty() {
        return Sentence::new(format!("User {name} deleted"));
    }
    let mut parts = Vec::new();
    if before.credentials != after.credentials {
        let is_removed = after.credentials.len() < before.credentials.len();
        parts.push(if is_removed { "password removed" } else { "password set" }.to_owned());
    }
    let mut add = |noun: &str, items: Vec<&str>, verb: &str| {
        let ending = if items.len() == 1 { "" } else { "s" };
        parts.extend((!items.is_empty()).then(|| format!("{noun}{ending} {} {verb}", names(&items))));
    };
    let created = after.tokens.iter().filter(|(name, token)| before.tokens.get(*name) != Some(token));
    add("token", created.map(|(name, _)| name.as_str()).collect(), "created");
    let removed = before.tokens.keys().filter(|name| !after.tokens.contains_key(*name));
    add("token", removed.map(String::as_str).collect(), "removed");
    add("role", after.roles.difference(&before.roles).map(|role| role.name()).collect(), "added");
    add("role", before.roles.difference(&after.roles).map(|role| role.name()).collect(), "removed");
    // The history contains no secrets, so two passwords look the same.
    if parts.is_empty() {
        parts.push("credentials replaced".to_owned());
    }
    let verb = if before.is_empty() { "created" } else { "changed" };
    Sentence::new(format!("User {name} {verb}")).with_note(parts.join(", "))
}

pub(super) fn quotas(entity: &QuotaEntity, before: &QuotaLimits, after: &QuotaLimits) -> Sentence {
    let targets = [("user", &entity.user), ("client", &entity.client_id), ("address", &entity.ip)];
    let targets = targets.into_iter().filter_map(|(noun, target)| match target.as_ref()? {
        QuotaTarget::Default => Some(format!("each {noun}")),
        QuotaTarget::Named(name) => Some(format!("{noun} {name}")),
    });
    let changed = QuotaKey::VALUES.into_iter().filter(|key| before.get(key) != after.get(key));
    let changed = changed.map(|key| format!("{} {} → {}", key.name(), limit(key, before), limit(key, after)));
    Sentence::new(format!("Quotas of {} changed", targets.collect::<Vec<_>>().join(" with ")))
        .with_note(list(changed.collect(), ", "))
}

fn limit(key: QuotaKey, limits: &QuotaLimits) -> String {
    let Some(value) = limits.get(&key) else { return "none".to_owned() };
    match key {
        QuotaKey::ProducerByteRate | QuotaKey::ConsumerByteRate => {
            format!("{}/s", size(value.thousandths() / 1_000))
        }
        QuotaKey::RequestPercentage => format!("{}%", value.get()),
        QuotaKey::ControllerMutationRate | QuotaKey::ConnectionCreationRate => format!("{}/s", value.get()),
    }
}
