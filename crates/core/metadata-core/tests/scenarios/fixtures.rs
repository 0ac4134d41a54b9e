//! Compares the JSON forms that are stored or sent with golden files.
//!
//! Entries in a Raft log must stay readable forever. A difference therefore breaks compatibility,
//! unless it is a new variant or a new optional field. `UPDATE_FIXTURES=1 cargo test -p
//! metadata-core --test scenarios fixtures` writes the files again; review the difference. You can
//! keep older forms as additional files in the same directories: all files there must be readable.

use std::{collections::BTreeSet, env, fmt::Debug, fs, path::PathBuf};

use common::{BrokerId, ClusterId, MetadataVersion};
use metadata_core::{Allowance, Command, Proposal, RequestId, Sender, State};
use serde::{Serialize, de::DeserializeOwned};

use crate::samples::{self, Sample};

fn directory(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "fixtures", name].iter().collect()
}

/// Compares the JSON of a value with a file, or writes the file.
fn check_file(directory_name: &str, file: &str, value: &impl Serialize) {
    let path = directory(directory_name).join(file);
    let text = format!("{}\n", serde_json::to_string_pretty(value).unwrap());
    if env::var_os("UPDATE_FIXTURES").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, &text).unwrap();
    }
    let golden = fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(text, golden, "{directory_name}/{file} differs: see the head of this test");
}

fn file_name(variant: &str, special: &str) -> String {
    if special.is_empty() { format!("{variant}.json") } else { format!("{variant}.{special}.json") }
}

/// Checks that each variant has a sample and each sample matches its file.
fn check<T: Serialize>(
    directory_name: &str,
    samples: &[Sample<T>],
    variants: &[&str],
    name_of: fn(&T) -> &'static str,
) {
    let sampled: BTreeSet<_> = samples.iter().map(|(_, value)| name_of(value)).collect();
    assert_eq!(sampled, variants.iter().copied().collect(), "{directory_name}: a variant has no sample");
    for (special, value) in samples {
        check_file(directory_name, &file_name(name_of(value), special), value);
    }
}

/// Checks that samples can be read from their JSON, and that all files of the directory are
/// readable.
fn check_readable<T: Serialize + DeserializeOwned + PartialEq + Debug>(
    directory_name: &str,
    samples: &[Sample<T>],
) {
    for (_, value) in samples {
        let json = serde_json::to_string(value).unwrap();
        assert_eq!(serde_json::from_str::<T>(&json).unwrap(), *value);
    }
    for entry in fs::read_dir(directory(directory_name)).unwrap() {
        let path = entry.unwrap().path();
        let read = serde_json::from_str::<T>(&fs::read_to_string(&path).unwrap());
        assert!(read.is_ok(), "{} cannot be read: {read:?}", path.display());
    }
}

#[test]
fn commands_match_their_fixtures() {
    let samples = samples::commands();
    check("commands", &samples, samples::COMMANDS, samples::command_name);
    check_readable("commands", &samples);
}

#[test]
fn events_match_their_fixtures() {
    let samples = samples::events();
    check("events", &samples, samples::EVENTS, samples::event_name);
    check_readable("events", &samples);
}

#[test]
fn outcomes_match_their_fixtures() {
    let samples = samples::outcomes();
    check("outcomes", &samples, samples::OUTCOMES, samples::outcome_name);
    check_readable("outcomes", &samples);
}

#[test]
fn rejections_match_their_fixtures() {
    let samples = samples::rejections();
    check("rejections", &samples, samples::REJECTIONS, samples::rejection_name);
    check_readable("rejections", &samples);
    for (_, rejection) in samples {
        assert!(!rejection.to_string().contains('{'), "users see this text: {rejection}");
    }
}

#[test]
fn snapshot_records_match_their_fixtures() {
    let samples = samples::records();
    check("records", &samples, samples::RECORDS, samples::record_name);
    check_readable("records", &samples);
}

/// Previous values are only written, for the history.
#[test]
fn previous_values_match_their_fixtures() {
    check(
        "previous_values",
        &samples::previous_values(),
        samples::PREVIOUS_VALUES,
        samples::previous_value_name,
    );
}

#[test]
fn proposals_match_their_fixtures() {
    let proposal = |request_id| Proposal {
        time_ms: 1_760_000_000_000,
        author: "rest:127.0.0.1".to_owned(),
        principal: None,
        sender: None,
        request_id,
        command: Command::RemoveBroker { broker_id: BrokerId(101) },
    };
    let keyed = proposal(Some(RequestId::from_u128(0x1b4e_28ba_2fa1_41d2_883f_0016_d3cc_a427)));
    let of_user = Proposal {
        author: "User:alice at 10.0.0.7 via broker 101".to_owned(),
        principal: Some("User:alice".parse().unwrap()),
        ..keyed.clone()
    };
    let sender = Sender { owner: "User:alice".parse().unwrap(), allowance: Allowance::Share };
    let charged = Proposal { sender: Some(sender), ..proposal(None) };
    let samples = [("", keyed), ("minimal", proposal(None)), ("user", of_user), ("sender", charged)];
    check("proposals", &samples, &["Proposal"], |_| "Proposal");
    check_readable("proposals", &samples);
}

/// Unknown fields may change the meaning of a command, so they must not be ignored.
#[test]
fn unknown_fields_of_commands_and_records_are_rejected() {
    fn check_rejected<T: Serialize + DeserializeOwned>(samples: &[Sample<T>]) {
        for (_, value) in samples {
            let mut json = serde_json::to_value(value).unwrap();
            json.as_object_mut().unwrap().insert("novelty".to_owned(), true.into());
            assert!(serde_json::from_value::<T>(json).is_err());
        }
    }
    check_rejected(&samples::commands());
    check_rejected(&samples::records());
}

/// Nodes of different builds compare digests, and a snapshot is checked against the digest of its
/// writer.
#[test]
fn digests_are_the_same_on_every_build() {
    let mut state = State::new(ClusterId("demo".to_owned()));
    let mut digests = vec![format!("{:016x}", state.digest())];
    for (version, (_, event)) in (1..).zip(samples::events()) {
        state.evolve(MetadataVersion(version), &event);
        digests.push(format!("{:016x}", state.digest()));
    }
    assert_eq!(digests.iter().collect::<BTreeSet<_>>().len(), digests.len());
    check_file("", "digests.json", &digests);
}
