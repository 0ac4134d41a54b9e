//! Splits the input into lines.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read as _},
};

use runtime::blocking;
use tokio::sync::mpsc;

/// Maximum length of a line, in bytes. It is much larger than the default `max.message.bytes`.
const LINE_BYTES_MAX: u64 = 64 << 20;

/// Number of lines that are read ahead.
const LINES_AHEAD: usize = 1024;

/// Reads a file or standard input on a separate thread, because a pipe may block it indefinitely.
pub(crate) fn read_lines(file: Option<File>, is_one_record: bool) -> mpsc::Receiver<io::Result<Vec<u8>>> {
    let (lines, receiver) = mpsc::channel(LINES_AHEAD);
    let read = blocking::run(move || match file {
        Some(file) => send_lines(&mut BufReader::new(file), is_one_record, &lines),
        None => send_lines(&mut io::stdin().lock(), is_one_record, &lines),
    });
    // The thread continues after its handle is dropped.
    drop(read);
    receiver
}

fn send_lines(input: &mut impl BufRead, is_one_record: bool, lines: &mpsc::Sender<io::Result<Vec<u8>>>) {
    if is_one_record {
        let _ = lines.blocking_send(read_all(input));
        return;
    }
    while let Some(line) = read_line(input).transpose() {
        let failed = line.is_err();
        if lines.blocking_send(line).is_err() || failed {
            return;
        }
    }
}

fn read_all(input: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if input.take(LINE_BYTES_MAX).read_to_end(&mut bytes)? as u64 == LINE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the input is longer than 64 MiB"));
    }
    Ok(bytes)
}

/// Reads the next line without its line terminator. The last line may have no line feed.
fn read_line(input: &mut impl BufRead) -> io::Result<Option<Vec<u8>>> {
    let mut line = Vec::new();
    let read = input.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
    if read == 0 {
        return Ok(None);
    }
    if line.last() == Some(&b'\n') {
        line.pop();
        if line.last() == Some(&b'\r') {
            line.pop();
        }
    } else if line.len() as u64 == LINE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a line is longer than 64 MiB"));
    }
    Ok(Some(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_may_end_with_crlf_lf_or_nothing() {
        let mut input = io::Cursor::new(b"a\r\nb\n\nc");
        let mut lines = Vec::new();
        while let Some(line) = read_line(&mut input).unwrap() {
            lines.push(String::from_utf8(line).unwrap());
        }
        assert_eq!(lines, ["a", "b", "", "c"]);
    }
}
