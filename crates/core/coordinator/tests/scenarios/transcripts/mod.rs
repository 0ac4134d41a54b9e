//! Transcripts of groups in `testdata/*.txt`, and of transactions in `testdata/txn_*.txt`:
//! commands, a line `----`, and their results up to a blank line.
//!
//! `UPDATE_FIXTURES=1 cargo test -p coordinator --test scenarios transcripts` writes the current
//! results. Review the difference like any change of behavior.
//!
//! Clients are named by letters. Each remembers its last member id and generation. After each step,
//! the test loads another coordinator from the records and compares its state.

mod transactions;
mod transcript;

use std::{env, fs, path::Path};

use transactions::TransactionTranscript;
use transcript::Transcript;

#[test]
fn transcripts_match() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let mut transcripts: Vec<_> =
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    transcripts.sort();
    for path in transcripts {
        let expected = fs::read_to_string(&path).unwrap();
        let is_of_transactions = path.file_name().unwrap().to_str().unwrap().starts_with("txn_");
        let actual = if is_of_transactions {
            let mut transcript = TransactionTranscript::new();
            transcript::run(&expected, |command| transcript.execute(command))
        } else {
            let mut transcript = Transcript::new();
            transcript::run(&expected, |command| transcript.execute(command))
        };
        if env::var_os("UPDATE_FIXTURES").is_some() {
            fs::write(&path, &actual).unwrap();
        } else {
            assert!(actual == expected, "{} has changed:\n{actual}", path.display());
        }
    }
}
