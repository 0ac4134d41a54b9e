//! The part of a run that compares restored and mirrored topics with their originals.

use drill::DrillRun;

use crate::topic_content::Differences;

/// Maximum number of violations reported per guarantee.
const EXAMPLES: usize = 5;

/// Checks that a restored or mirrored copy has the same records as the original.
pub(crate) fn check_copied_topic(run: &mut DrillRun<'_>, differences: &Differences) {
    let Differences { lost, duplicated, changed } = differences;
    let guarantees = [
        ("copied topics have all records", lost),
        ("copied topics have each record once", duplicated),
        ("copied topics have no changed records", changed),
    ];
    for (guarantee, found) in guarantees {
        run.check(guarantee, found.is_empty(), || {
            let examples: Vec<&str> = found.iter().take(EXAMPLES).map(String::as_str).collect();
            format!("{} records: {}", found.len(), examples.join("; "))
        });
    }
}
