//! Streams the lines of a text of any length. It may have a byte-order mark, be in UTF-16, and use any line ending.

use std::io::{self, BufRead as _, BufReader, Read};

use dacapo_core::text_file;
use encoding_rs::{Decoder, DecoderResult, UTF_8};

/// This limit is above the size of the largest event that a bus accepts.
const LINE_BYTES_MAX: usize = 16 << 20;

const REMEDY: &str = "give JSON Lines that are not compressed, saved as UTF-8";

/// An iterator over the non-empty lines, each trimmed and with its line number.
pub(crate) struct Lines<R> {
    input: BufReader<Utf8Reader<R>>,
    number: u64,
    /// Whether the last line ended in CR, so that an LF that follows belongs to that ending.
    is_after_cr: bool,
}

impl<R: Read> Lines<R> {
    pub(crate) fn of(input: R) -> Self {
        let decoded = Utf8Reader { input: BufReader::new(input), decoder: Some(UTF_8.new_decoder()), error: None };
        Self { input: BufReader::new(decoded), number: 0, is_after_cr: false }
    }

    /// Reads the bytes up to the next CR or LF. Returns `None` at the end of the input.
    fn raw_line(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        loop {
            let chunk = self.input.fill_buf()?;
            if chunk.is_empty() {
                return Ok(Some(line).filter(|line| !line.is_empty()));
            }
            if std::mem::take(&mut self.is_after_cr) && chunk[0] == b'\n' {
                self.input.consume(1);
                continue;
            }
            let end = chunk.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            line.extend_from_slice(&chunk[..end.unwrap_or(chunk.len())]);
            self.is_after_cr = end.is_some_and(|end| chunk[end] == b'\r');
            let used = end.map_or(chunk.len(), |end| end + 1);
            self.input.consume(used);
            if line.len() > LINE_BYTES_MAX {
                return Err(io::Error::other("it is longer than 16 MiB; give one event in each line"));
            }
            if end.is_some() {
                return Ok(Some(line));
            }
        }
    }
}

impl<R: Read> Iterator for Lines<R> {
    type Item = (u64, Result<String, String>);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            self.number += 1;
            let text = self.raw_line().transpose()?.map_err(|error| error.to_string()).and_then(|bytes| text(&bytes));
            if text.as_deref() != Ok("") {
                return Some((self.number, text));
            }
        }
    }
}

/// Trims a line. In concatenated files, any line may begin with a byte-order mark.
fn text(bytes: &[u8]) -> Result<String, String> {
    let text = text_file::decode(bytes).map_err(|_| format!("it is no text; {REMEDY}"))?;
    Ok(text.trim().to_owned())
}

/// Reads a text as UTF-8, and ends with an error at the first bytes that are malformed. The reader of `encoding_rs_io`
/// would replace them without notice.
struct Utf8Reader<R> {
    input: BufReader<R>,
    /// `None` after the end of the text.
    decoder: Option<Decoder>,
    /// Why the text has ended early. It is returned after all that precedes it.
    error: Option<io::Error>,
}

impl<R: Read> Read for Utf8Reader<R> {
    fn read(&mut self, text: &mut [u8]) -> io::Result<usize> {
        while let Some(decoder) = &mut self.decoder {
            let bytes = self.input.fill_buf()?;
            let is_last = bytes.is_empty();
            let (result, read, written) = decoder.decode_to_utf8_without_replacement(bytes, text, is_last);
            self.input.consume(read);
            if let DecoderResult::Malformed(..) = result {
                self.error = Some(io::Error::other(format!("it is not {}; {REMEDY}", decoder.encoding().name())));
            }
            if is_last || self.error.is_some() {
                self.decoder = None;
            }
            if written > 0 {
                return Ok(written);
            }
        }
        self.error.take().map_or(Ok(0), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(bytes: &[u8]) -> Vec<(u64, Result<String, String>)> {
        Lines::of(bytes).collect()
    }

    #[test]
    fn files_as_people_save_them_give_the_same_lines() {
        let expected = [(1, Ok("zoë".to_owned())), (3, Ok("b 😀".to_owned()))];
        for end in ["\n", "\r\n", "\r"] {
            for text in [format!("zoë{end}{end}b 😀"), format!("\u{feff}zoë {end}\t{end}\u{feff}b 😀{end}{end}")]
            {
                assert_eq!(lines(text.as_bytes()), expected, "{text:?}");
                let marked = format!("\u{feff}{}", text.trim_start_matches('\u{feff}'));
                for order in [u16::to_le_bytes, u16::to_be_bytes] {
                    assert_eq!(lines(&marked.encode_utf16().flat_map(order).collect::<Vec<_>>()), expected, "{text:?}");
                }
            }
        }
    }

    #[test]
    fn what_is_no_text_is_named_with_its_line() {
        let refused = |encoding: &str| [(1, Ok("a".to_owned())), (2, Err(format!("it is not {encoding}; {REMEDY}")))];
        assert_eq!(lines(b"a\nzo\xEB"), refused("UTF-8"));
        assert_eq!(lines(b"a\r\n\xEBb\nc"), refused("UTF-8"));
        assert_eq!(lines(b"\xFF\xFEa\0\n\0\x3D\xD8b\0"), refused("UTF-16LE"), "has half of a pair");
        assert!(lines(b"{\0}\0")[0].1.as_ref().is_err_and(|why| why.starts_with("it is no text")));
        let endless = Lines::of(io::repeat(b'a')).next().expect("is refused");
        assert!(endless.1.is_err_and(|why| why.contains("longer than 16 MiB")));
    }
}
