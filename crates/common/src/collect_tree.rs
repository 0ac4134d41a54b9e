//! Collects an iterator into a `BTreeMap` or `BTreeSet` without sorting it first.

/// An alternative to [`Iterator::collect`] for B-trees that is cheaper to compile.
///
/// `collect` sorts the items, which compiles a copy of the sort for each iterator type (maps)
/// or item type (sets). Prefer `collect` for a large, long-lived tree: it is faster and fills the
/// nodes, whereas insertion can leave them half empty.
pub trait CollectTree: Iterator + Sized {
    /// Inserts the items one by one. The last value of a repeated key wins.
    // `FromIterator` lets the compiler infer `BTreeSet<_>`; `Extend` accepts both `T` and `&T`.
    fn collect_tree<T: Default + Extend<Self::Item> + FromIterator<Self::Item>>(self) -> T {
        let mut tree = T::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::CollectTree;

    #[test]
    fn last_value_of_a_repeated_key_wins_as_with_collect() {
        let entries = [(2, "first"), (1, "only"), (2, "last")];
        let tree: BTreeMap<_, _> = entries.into_iter().collect_tree();
        assert_eq!(tree.get(&2), Some(&"last"));
        assert_eq!(tree, entries.into_iter().collect::<BTreeMap<_, _>>());
    }
}
