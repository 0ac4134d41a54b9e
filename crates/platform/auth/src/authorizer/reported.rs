//! [`ReportedDenials`]: requests that `report` mode allows but `enforce` mode would refuse.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Mutex, PoisonError},
};

use access::{
    AclBinding, AclPrincipal, PatternType, Permission, Subject, binding::WILDCARD, gate::Denial,
    limits::RESOURCE_NAME_BYTES_MAX,
};
use common::PrincipalName;
use http_api::would_refuse::{ReportedDenial, WouldRefuse};

use super::Authorizer;

/// The maximum number of distinct denials. A limit is needed because clients choose resource names.
const DENIALS_MAX: usize = 1_000;

/// How long a denial is kept after it last occurred, in milliseconds.
const KEPT_MS: u64 = 24 * 60 * 60 * 1_000;

/// The minimum time between two scans of a full list, in milliseconds.
const SWEEP_INTERVAL_MS: u64 = 1_000;

/// The denials, keyed by user and missing permission.
#[derive(Debug, Default)]
pub(super) struct ReportedDenials(Mutex<List>);

#[derive(Debug, Default)]
struct List {
    denials: BTreeMap<(PrincipalName, Missing), Requests>,
    omitted: u64,
    /// When old denials were last removed, in Unix milliseconds.
    swept_at_ms: u64,
}

/// The reason why a request would be refused.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Missing {
    /// A permission.
    Acl(access::Operation, access::ResourceType, String),
    /// A permission on at least one resource of a type.
    AnyResource(access::Operation, access::ResourceType),
    /// A right that ACLs cannot grant.
    Other(&'static str),
}

#[derive(Debug)]
struct Requests {
    count: u64,
    last_at: u64,
    last_address: IpAddr,
}

impl From<Denial> for Missing {
    fn from(denial: Denial) -> Self {
        let Denial { operation, resource_type, name } = denial;
        match name {
            Some(name) => Self::Acl(operation, resource_type, name),
            None => Self::AnyResource(operation, resource_type),
        }
    }
}

impl ReportedDenials {
    /// Counts a request made by `subject` at `now_ms`.
    pub(super) fn record(&self, subject: &Subject, missing: Missing, now_ms: u64) {
        let Some(user) = subject.name() else { return };
        let mut list = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (user.clone(), missing);
        if let Some(requests) = list.denials.get_mut(&key) {
            requests.count += 1;
            (requests.last_at, requests.last_address) = (now_ms, subject.host());
            return;
        }
        if list.denials.len() >= DENIALS_MAX && now_ms.abs_diff(list.swept_at_ms) >= SWEEP_INTERVAL_MS {
            list.remove_old(now_ms);
        }
        if list.denials.len() >= DENIALS_MAX || !key.1.is_valid() {
            list.omitted += 1;
            return;
        }
        list.denials.insert(key, Requests { count: 1, last_at: now_ms, last_address: subject.host() });
    }

    /// Returns the denials as of `now_ms`.
    pub(super) fn list(&self, now_ms: u64) -> WouldRefuse {
        let mut list = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        list.remove_old(now_ms);
        let mut denials: Vec<ReportedDenial> = list
            .denials
            .iter()
            .map(|((principal, missing), requests)| ReportedDenial {
                principal: principal.clone(),
                missing: missing.describe(),
                acl: missing.acl(principal),
                count: requests.count,
                last_at: requests.last_at,
                last_address: requests.last_address.to_string(),
            })
            .collect();
        denials.sort_by_key(|denial| std::cmp::Reverse(denial.count));
        WouldRefuse { denials, omitted: list.omitted }
    }
}

impl Authorizer {
    /// Returns the requests from the last 24 hours that were allowed only because permissions are
    /// not enforced.
    pub fn would_refuse(&self) -> WouldRefuse {
        self.reported.list(self.now_ms())
    }
}

impl List {
    fn remove_old(&mut self, now_ms: u64) {
        self.swept_at_ms = now_ms;
        self.denials.retain(|_, requests| now_ms.saturating_sub(requests.last_at) < KEPT_MS);
    }
}

impl Missing {
    /// Whether the name is valid in an ACL and safe to print to a terminal.
    fn is_valid(&self) -> bool {
        match self {
            Self::Acl(_, _, name) => {
                (1..=RESOURCE_NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control)
            }
            Self::AnyResource(..) | Self::Other(_) => true,
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::Acl(operation, resource_type, name) => format!("{operation} on {resource_type} `{name}`"),
            Self::AnyResource(operation, resource_type) => format!("{operation} on any {resource_type}"),
            Self::Other(requirement) => (*requirement).to_owned(),
        }
    }

    /// Returns the ACL that would grant `user` the missing permission.
    fn acl(&self, user: &PrincipalName) -> Option<AclBinding> {
        let Self::Acl(operation, resource_type, name) = self else { return None };
        Some(AclBinding {
            resource_type: *resource_type,
            resource_name: name.clone(),
            pattern_type: PatternType::Literal,
            principal: AclPrincipal::User(user.clone()),
            host: WILDCARD.to_owned(),
            operation: *operation,
            permission: Permission::Allow,
        })
    }
}

#[cfg(test)]
mod tests {
    use access::{Operation, ResourceType};
    use common::Principal;

    use super::*;

    fn alice() -> Subject {
        let name = "User:alice".parse().unwrap();
        Subject::new(Principal::authenticated(name), IpAddr::from([10, 0, 0, 7]))
    }

    fn write(topic: &str) -> Missing {
        Missing::Acl(Operation::Write, ResourceType::Topic, topic.to_owned())
    }

    #[test]
    fn denials_are_counted_and_expire() {
        let reported = ReportedDenials::default();
        reported.record(&alice(), Missing::Other("a login"), 0);
        for now_ms in [0, 5] {
            reported.record(&alice(), write("orders"), now_ms);
        }
        reported.record(&Subject::system(), write("orders"), 0);
        let list = reported.list(KEPT_MS - 1);
        let found: Vec<_> =
            list.denials.iter().map(|it| (it.missing.as_str(), it.count, it.last_at)).collect();
        assert_eq!(found, [("Write on Topic `orders`", 2, 5), ("a login", 1, 0)]);
        assert_eq!(list.denials[0].acl.as_ref().unwrap().validate(), Ok(()));
        assert_eq!((list.denials[1].acl.as_ref(), list.omitted), (None, 0));
        assert_eq!(reported.list(KEPT_MS).denials.len(), 1);
    }

    #[test]
    fn the_list_is_bounded() {
        let reported = ReportedDenials::default();
        let long = "a".repeat(RESOURCE_NAME_BYTES_MAX + 1);
        for name in ["", "a\u{1b}[2J", &long] {
            reported.record(&alice(), write(name), 0);
        }
        for number in 0..DENIALS_MAX + 5 {
            reported.record(&alice(), write(&number.to_string()), 0);
        }
        let list = reported.list(0);
        assert_eq!((list.denials.len(), list.omitted), (DENIALS_MAX, 8));
        reported.record(&alice(), write("new"), KEPT_MS);
        assert_eq!(reported.list(KEPT_MS).denials.len(), 1);
    }
}
