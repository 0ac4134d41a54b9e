//! Selects the items that metrics report when there are too many for one scrape.

use std::cmp::Reverse;

/// The maximum number of partitions, topics or groups for which a metric has time series.
pub const SERIES_MAX: usize = 2_000;

/// Keeps the worst of any number of items, in bounded memory.
///
/// Each item has `N` severities, such as its lag and its size; 0 is harmless. Each severity gets an
/// equal part of the places, so many items with one problem do not hide an item with another.
/// Among equal items, the earlier one is kept.
#[derive(Debug)]
pub struct WorstCases<T, const N: usize> {
    max: usize,
    items: Vec<(T, [i64; N])>,
    added: usize,
}

impl<T, const N: usize> WorstCases<T, N> {
    /// Creates a selection of at most `max` items.
    pub fn new(max: usize) -> Self {
        Self { max, items: Vec::new(), added: 0 }
    }

    /// Offers an item.
    pub fn add(&mut self, severities: [i64; N], item: T) {
        self.added += 1;
        self.items.push((item, severities));
        if self.items.len() > self.max.saturating_mul(4) {
            self.shrink();
        }
    }

    /// Returns the selected items in their original order, and the number of omitted ones.
    pub fn finish(mut self) -> (Vec<T>, usize) {
        self.shrink();
        let omitted = self.added - self.items.len();
        (self.items.into_iter().map(|(item, _)| item).collect(), omitted)
    }

    fn shrink(&mut self) {
        if self.items.len() <= self.max {
            return;
        }
        // The best place that each item has in any ranking, and the index of the item.
        let mut places: Vec<(usize, usize)> =
            (0..self.items.len()).map(|index| (usize::MAX, index)).collect();
        for kind in 0..N {
            let severities = self.items.iter().filter_map(|(_, severities)| severities.get(kind).copied());
            let mut ranking: Vec<_> =
                severities.zip(&mut places).filter(|(severity, _)| *severity > 0).collect();
            ranking.sort_by_key(|(severity, _)| Reverse(*severity));
            for (place, (_, (best, _))) in ranking.into_iter().enumerate() {
                *best = place.min(*best);
            }
        }
        let first_omitted = *places.clone().select_nth_unstable(self.max).1;
        let mut places = places.into_iter();
        self.items.retain(|_| places.next().is_some_and(|place| place < first_omitted));
    }
}

/// Returns at most `max` of the items as [`WorstCases`] selects them, and the number of the others.
pub fn select<T, const N: usize>(
    items: impl IntoIterator<Item = T>,
    max: usize,
    severities: impl Fn(&T) -> [i64; N],
) -> (Vec<T>, usize) {
    let mut worst = WorstCases::new(max);
    for item in items {
        worst.add(severities(&item), item);
    }
    worst.finish()
}

/// Converts a count or a size to a severity.
pub fn severity(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_problem_does_not_hide_a_rare_one() {
        let selected = select(0..1_000, 4, |item| [*item, i64::from(*item == 7)]);
        assert_eq!(selected, (vec![7, 997, 998, 999], 996));
    }

    #[test]
    fn harmless_items_fill_the_remaining_places() {
        assert_eq!(select(0..100, 3, |item| [i64::from(*item == 50)]), (vec![0, 1, 50], 97));
        assert_eq!(select(0..3, 3, |_| [0]), (vec![0, 1, 2], 0));
    }
}
