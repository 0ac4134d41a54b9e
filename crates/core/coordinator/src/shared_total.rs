//! A total to which many parts of the state contribute, such as the number of coordinators.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// The sum of all [`Share`]s. Clones refer to the same total.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedTotal(Arc<AtomicUsize>);

impl SharedTotal {
    pub(crate) fn get(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

/// The contribution of one part. It is subtracted on drop.
#[derive(Debug)]
pub(crate) struct Share {
    total: SharedTotal,
    amount: usize,
}

impl Share {
    /// Creates a share of 0.
    pub(crate) fn new(total: &SharedTotal) -> Self {
        Self { total: total.clone(), amount: 0 }
    }

    /// Changes the share.
    pub(crate) fn resize(&mut self, amount: usize) {
        if amount > self.amount {
            self.total.0.fetch_add(amount - self.amount, Ordering::Relaxed);
        } else {
            self.total.0.fetch_sub(self.amount - amount, Ordering::Relaxed);
        }
        self.amount = amount;
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_total_is_the_sum_of_all_shares() {
        let total = SharedTotal::default();
        let mut one = Share::new(&total);
        let mut other = Share::new(&total);
        one.resize(15);
        other.resize(5);
        one.resize(3);
        assert_eq!((one.amount, other.amount, total.get()), (3, 5, 8));
        drop(other);
        assert_eq!(total.get(), 3);
    }
}
