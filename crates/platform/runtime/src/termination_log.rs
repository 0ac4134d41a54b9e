//! Writes fatal errors to the file from which Kubernetes takes the termination message of a
//! container. `kubectl describe pod` shows it.

use std::{fs::OpenOptions, io::Write as _, path::Path};

const PATH: &str = "/dev/termination-log";

/// The size at which the kubelet cuts off the beginning of the message.
const MESSAGE_BYTES_MAX: usize = 4096;

/// Replaces the termination message. Has no effect if the file does not exist.
pub fn write(message: &str) {
    write_to(Path::new(PATH), message);
}

fn write_to(path: &Path, message: &str) {
    let message = message.get(..message.floor_char_boundary(MESSAGE_BYTES_MAX)).unwrap_or_default();
    // The error is also on stderr, so a failure needs no report.
    let file = OpenOptions::new().write(true).truncate(true).open(path);
    let _ = file.and_then(|mut file| file.write_all(message.as_bytes()));
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_an_existing_file_receives_the_beginning_of_the_message() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("termination-log");
        write_to(&path, "failed");
        assert!(!path.exists());
        fs::write(&path, "").unwrap();
        write_to(&path, &format!("a{}", "\u{e4}".repeat(MESSAGE_BYTES_MAX)));
        assert_eq!(fs::read_to_string(&path).unwrap(), format!("a{}", "\u{e4}".repeat(2047)));
        write_to(&path, "failed");
        assert_eq!(fs::read_to_string(&path).unwrap(), "failed");
    }
}
