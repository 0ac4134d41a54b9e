//! Compares the copies of a partition with the records that were copied.

use std::collections::BTreeMap;

/// Finds records without a copy or with several, copies in a different order, and copies without a
/// record. `expected` contains the expected copy of every record; these are all distinct.
pub(super) fn find_violations(expected: &[Vec<u8>], copies: &[Vec<u8>]) -> Vec<String> {
    let mut counts: BTreeMap<&[u8], (usize, usize)> =
        expected.iter().enumerate().map(|(position, copy)| (copy.as_slice(), (position, 0))).collect();
    let mut violations = Vec::new();
    let mut last = None;
    for copy in copies {
        let text = String::from_utf8_lossy(copy);
        let Some((position, count)) = counts.get_mut(copy.as_slice()) else {
            violations.push(format!("`{text}` is not a copy of any record"));
            continue;
        };
        *count += 1;
        if *count > 1 {
            violations.push(format!("`{text}` exists {count} times"));
        } else if last.is_some_and(|last| last > *position) {
            violations.push(format!("`{text}` comes after the copy of a later record"));
        }
        last = last.max(Some(*position));
    }
    let missing = expected.iter().filter(|copy| counts.get(copy.as_slice()).is_some_and(|(_, n)| *n == 0));
    violations.extend(missing.map(|copy| format!("`{}` is missing", String::from_utf8_lossy(copy))));
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violations(copies: &[&str]) -> Vec<String> {
        let bytes = |texts: &[&str]| texts.iter().map(|text| text.as_bytes().to_vec()).collect::<Vec<_>>();
        find_violations(&bytes(&["a", "b", "c"]), &bytes(copies))
    }

    #[test]
    fn one_copy_of_each_record_in_order_is_correct() {
        assert!(violations(&["a", "b", "c"]).is_empty());
    }

    #[test]
    fn each_kind_of_violation_is_found() {
        assert_eq!(violations(&["a", "c"]), ["`b` is missing"]);
        assert_eq!(violations(&["a", "b", "b", "c"]), ["`b` exists 2 times"]);
        assert_eq!(violations(&["a", "c", "b"]), ["`b` comes after the copy of a later record"]);
        assert_eq!(violations(&["a", "x", "b", "c"]), ["`x` is not a copy of any record"]);
    }
}
