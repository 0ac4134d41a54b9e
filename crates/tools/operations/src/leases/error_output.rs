//! Forwards the standard error of a job's command, and keeps its last line.

use std::{
    io::{self, Write as _},
    sync::Mutex,
};

use http_api::queues::ERROR_BYTES_MAX;
use runtime::lock::abort_if_poisoned;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
    process::ChildStderr,
};

/// The size of a read, and the length at which a line with a label is split, in bytes.
const PIECE_BYTES: usize = 8 << 10;

/// Forwards the command's standard error to this process's standard error. With a label, it writes
/// only whole lines that begin with the label, so that concurrent commands do not mix their text.
pub(super) async fn forward(errors: Option<ChildStderr>, label: Option<&str>, last_line: &Mutex<LastLine>) {
    let Some(errors) = errors else { return };
    let mut errors = BufReader::with_capacity(PIECE_BYTES, errors);
    let mut piece = Vec::with_capacity(PIECE_BYTES);
    loop {
        piece.clear();
        let mut limited = (&mut errors).take(PIECE_BYTES as u64);
        let read = match label {
            Some(_) => limited.read_until(b'\n', &mut piece).await,
            None => limited.read_buf(&mut piece).await,
        };
        let Ok(1..) = read else { return };
        abort_if_poisoned(last_line.lock()).push(&piece);
        if let Some(label) = label {
            let line = piece.strip_suffix(b"\n").unwrap_or(&piece);
            piece = [label.as_bytes(), line, b"\n"].concat();
        }
        let _ = io::stderr().lock().write_all(&piece);
    }
}

/// The last non-empty line of a text.
#[derive(Debug, Default)]
pub(super) struct LastLine {
    complete: Vec<u8>,
    current: Vec<u8>,
}

impl LastLine {
    fn push(&mut self, text: &[u8]) {
        for part in text.split_inclusive(|byte| *byte == b'\n') {
            let room = ERROR_BYTES_MAX.saturating_sub(self.current.len());
            self.current.extend(part.iter().take(room));
            if part.ends_with(b"\n") {
                let line = std::mem::take(&mut self.current);
                if !line.trim_ascii().is_empty() {
                    self.complete = line;
                }
            }
        }
    }

    pub(super) fn text(&self) -> String {
        let current = self.current.trim_ascii();
        let line = if current.is_empty() { self.complete.trim_ascii() } else { current };
        String::from_utf8_lossy(line).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_is_the_last_line_with_text() {
        let last = |parts: &[&str]| {
            let mut line = LastLine::default();
            parts.iter().for_each(|part| line.push(part.as_bytes()));
            line.text()
        };
        assert_eq!(last(&["reading\nno such", " file\n\n"]), "no such file");
        assert_eq!(last(&["reading\nno such file"]), "no such file");
        assert_eq!(last(&["  \n"]), "");
        assert_eq!(last(&[&"a".repeat(10_000), "b\n"]).len(), ERROR_BYTES_MAX);
    }
}
