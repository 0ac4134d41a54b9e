//! [`Finding`]: a problem with its place among causes and consequences.

use common::{BrokerId, NodeId};

use crate::{Problem, Severity};

/// The maximum number of problems of one kind. The rest are only counted.
const SAME_KIND_MAX: usize = 5;

/// A part of the cluster that can have a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Component {
    /// The metadata nodes together.
    Quorum,
    /// One metadata node.
    Node(NodeId),
    /// One broker.
    Broker(BrokerId),
}

impl std::fmt::Display for Component {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Quorum => f.write_str("controller"),
            Self::Node(id) => write!(f, "metadata node {id}"),
            Self::Broker(id) => write!(f, "broker {id}"),
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Finding {
    pub(crate) problem: Problem,
    role: Role,
}

#[derive(Debug, Clone)]
enum Role {
    Alone,
    /// The problem shows that these components do not work.
    Cause(Vec<Component>),
    /// The problem is explained if each of these components has a cause. Without components, any
    /// cause explains it.
    Effect(Vec<Component>),
}

impl From<Problem> for Finding {
    fn from(problem: Problem) -> Self {
        Self { problem, role: Role::Alone }
    }
}

impl Finding {
    pub(crate) fn cause(problem: Problem, components: impl IntoIterator<Item = Component>) -> Self {
        Self { problem, role: Role::Cause(components.into_iter().collect()) }
    }

    pub(crate) fn effect(problem: Problem, components: impl IntoIterator<Item = Component>) -> Self {
        Self { problem, role: Role::Effect(components.into_iter().collect()) }
    }

    pub(crate) fn effect_of_brokers(problem: Problem, brokers: impl IntoIterator<Item = BrokerId>) -> Self {
        Self::effect(problem, brokers.into_iter().map(Component::Broker))
    }

    /// Whether the finding shows that `component` does not work.
    pub(crate) fn blames(&self, component: Component) -> bool {
        matches!(&self.role, Role::Cause(components) if components.contains(&component))
    }
}

/// Returns the index of the first cause of an effect, if all its components have one.
pub(crate) fn find_cause(findings: &[Finding], effect: &Finding) -> Option<usize> {
    let Role::Effect(components) = &effect.role else { return None };
    let causes = components.iter().map(|component| findings.iter().position(|it| it.blames(*component)));
    match causes.collect::<Option<Vec<usize>>>()?.into_iter().min() {
        None => findings.iter().position(|it| matches!(it.role, Role::Cause(_))),
        first => first,
    }
}

/// Orders the problems: errors first, causes before the rest, and each effect after its cause.
pub(crate) fn arrange(mut findings: Vec<Finding>) -> Vec<Problem> {
    findings.sort_by_key(|it| (it.problem.severity, !matches!(it.role, Role::Cause(_))));
    let causes: Vec<Option<usize>> = findings.iter().map(|it| find_cause(&findings, it)).collect();
    let all = || findings.iter().map(|it| it.problem.clone()).zip(&causes);
    let mut families: Vec<(Problem, Vec<Problem>)> = Vec::new();
    for (index, (mut problem, _)) in all().enumerate().filter(|(_, (_, cause))| cause.is_none()) {
        let effects: Vec<_> = all().filter(|(_, cause)| **cause == Some(index)).map(|(it, _)| it).collect();
        if effects.iter().any(|effect| effect.severity == Severity::Error) {
            problem.severity = Severity::Error;
        }
        families.push((problem, effects));
    }
    families.sort_by_key(|(problem, effects)| (problem.severity, effects.is_empty()));
    let mut problems = Vec::new();
    for (problem, effects) in families {
        let caused_by = Some(problems.len());
        problems.push(problem);
        problems.extend(effects.into_iter().map(|effect| Problem { caused_by, ..effect }));
    }
    problems
}

/// Keeps the first few findings and replaces the rest, if any, with the result of `summarize`.
pub(crate) fn shorten(
    mut findings: Vec<Finding>,
    summarize: impl FnOnce(&[Finding]) -> Problem,
) -> Vec<Finding> {
    if findings.len() > SAME_KIND_MAX {
        let others = findings.split_off(SAME_KIND_MAX);
        let components = others.iter().flat_map(|it| match &it.role {
            Role::Alone => &[][..],
            Role::Cause(components) | Role::Effect(components) => components,
        });
        let components = components.copied().collect();
        let role = match others.first().map(|it| &it.role) {
            Some(Role::Cause(_)) => Role::Cause(components),
            Some(Role::Effect(_)) => Role::Effect(components),
            _ => Role::Alone,
        };
        findings.push(Finding { problem: summarize(&others), role });
    }
    findings
}
