//! Reads any text protocol line by line, and masks lines that carry a password.

use super::{
    conversation::{Reader, as_text},
    message::{Body, Message},
    secrets::{MASK, is_secret},
};

/// A connection with longer lines is not treated as a line protocol.
const LINE_BYTES_MAX: usize = 64 << 10;

pub(super) struct Lines;

impl Reader for Lines {
    fn read(&mut self, way: usize, bytes: &[u8], out: &mut Vec<Message>) -> Option<usize> {
        let end = bytes.iter().position(|byte| *byte == b'\n');
        let line = as_text(&bytes[..end.unwrap_or(bytes.len())]).filter(|line| line.len() <= LINE_BYTES_MAX)?.trim();
        let Some(end) = end else { return Some(0) };
        let is_command = |word: &str| word.chars().all(|it| it.is_ascii_alphabetic() || it == '-');
        let (text, secrets) = match line.split_once([' ', ':']) {
            Some((word, rest)) if is_command(word) && (is_secret(word) || word.eq_ignore_ascii_case("passcode")) => {
                (format!("{word} {MASK}"), vec![rest.trim().into()])
            }
            _ => (line.to_owned(), Vec::new()),
        };
        if !text.is_empty() {
            out.push(Message { way, secrets, body: Body::Text(text), ..Message::default() });
        }
        Some(end + 1)
    }
}
