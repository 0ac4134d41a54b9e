//! [`Ledger`]: checks the records and jobs of the churn with one byte for each.

use std::sync::{Mutex, MutexGuard, PoisonError};

const ACKNOWLEDGED: u8 = 1;
const ABORTED: u8 = 2;
const RECEIVED: u8 = 4;
const REPEATED: u8 = 8;

/// The state of numbered items. An item with an unknown result may be received or not.
#[derive(Debug, Default)]
pub(super) struct Ledger(Mutex<Vec<u8>>);

impl Ledger {
    fn items(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of a new item.
    pub(super) fn add(&self) -> usize {
        let mut items = self.items();
        items.push(0);
        items.len() - 1
    }

    pub(super) fn acknowledge(&self, number: usize) {
        self.items().get_mut(number).into_iter().for_each(|item| *item |= ACKNOWLEDGED);
    }

    /// Records that the item must never be received.
    pub(super) fn abort(&self, number: usize) {
        self.items().get_mut(number).into_iter().for_each(|item| *item |= ABORTED);
    }

    /// Records the receipt of the item whose number is `text`. Other text counts as invented.
    pub(super) fn receive(&self, text: &[u8]) {
        let mut items = self.items();
        let number = str::from_utf8(text).ok().and_then(|text| text.parse::<usize>().ok());
        match number.and_then(|number| items.get_mut(number)) {
            Some(item) if *item & RECEIVED == 0 => *item |= RECEIVED,
            Some(item) => *item |= REPEATED,
            None => items.push(ABORTED | RECEIVED),
        }
    }

    fn find(&self, mask: u8, flags: u8) -> Vec<usize> {
        let items = self.items();
        items
            .iter()
            .enumerate()
            .filter(|(_, item)| **item & mask == flags)
            .map(|(number, _)| number)
            .collect()
    }

    /// The acknowledged items that were not received.
    pub(super) fn lost(&self) -> Vec<usize> {
        self.find(ACKNOWLEDGED | RECEIVED, ACKNOWLEDGED)
    }

    pub(super) fn duplicated(&self) -> Vec<usize> {
        self.find(REPEATED, REPEATED)
    }

    /// The received items that were aborted or never sent.
    pub(super) fn invented(&self) -> Vec<usize> {
        self.find(ABORTED | RECEIVED, ABORTED | RECEIVED)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_duplicated_and_invented_items_are_found() {
        let ledger = Ledger::default();
        let [good, lost, twice, aborted, hidden, _unknown] = [(); 6].map(|()| ledger.add());
        for number in [good, twice, twice, aborted] {
            ledger.receive(number.to_string().as_bytes());
        }
        ledger.receive(b"99");
        [good, lost, twice].into_iter().for_each(|number| ledger.acknowledge(number));
        [aborted, hidden].into_iter().for_each(|number| ledger.abort(number));
        assert_eq!(ledger.lost(), [lost]);
        assert_eq!(ledger.duplicated(), [twice]);
        assert_eq!(ledger.invented(), [aborted, 6]);
    }
}
