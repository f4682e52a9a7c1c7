//! Recognises the protocol of a connection by its first bytes, and reads its messages. `way` is 0 from the caller, and 1 to it.

use dacapo_picture::words::{clipped, count};

pub(crate) use super::postgres::Pipelines;
use super::{lines::Lines, message::Message, mysql::MySql, postgres::Postgres, redis::Redis, web::Web};

/// The limit for one value, such as a parameter or a column.
const VALUE_CHARS_MAX: usize = 200;

/// A first line that is longer than this is not an HTTP request.
const UNDECIDED_BYTES_MAX: usize = 16 << 10;

/// The reader of one protocol.
pub(super) trait Reader {
    /// Reads one protocol unit from the start of `bytes`, sent in the direction `way`. Returns its length, 0 if more bytes are
    /// needed, or `None` if the rest of the connection cannot be read.
    fn read(&mut self, way: usize, bytes: &[u8], messages: &mut Vec<Message>) -> Option<usize>;

    /// Called when one direction has closed.
    fn end(&mut self, _way: usize, _messages: &mut Vec<Message>) {}
}

/// What a connection speaks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Protocol {
    #[default]
    Undecided,
    Http,
    Sql,
    Redis,
    Lines,
    /// The protocol is unknown, so only sizes can be reported.
    Opaque,
}

/// Both directions of a connection.
#[derive(Default)]
pub(crate) struct Conversation {
    pub(crate) protocol: Protocol,
    pub(crate) pipelines: Pipelines,
    reader: Option<Box<dyn Reader>>,
    unread: [Vec<u8>; 2],
    has_line_ends: bool,
}

impl Conversation {
    /// Takes the next bytes in one direction, and returns the messages that they complete.
    pub(crate) fn feed(&mut self, way: usize, bytes: &[u8]) -> Vec<Message> {
        let mut messages = Vec::new();
        if self.protocol == Protocol::Opaque {
            return messages;
        }
        // Text without a line ending is complete when the other side sends something.
        if matches!(self.protocol, Protocol::Undecided | Protocol::Lines) {
            messages = self.end(1 - way);
        }
        self.unread[way].extend_from_slice(bytes);
        self.has_line_ends = self.has_line_ends || bytes.contains(&b'\n');
        if self.protocol == Protocol::Undecided {
            self.recognise(way);
        }
        let Some(reader) = &mut self.reader else { return messages };
        let mut at = 0;
        while at < self.unread[way].len() {
            match reader.read(way, &self.unread[way][at..], &mut messages) {
                Some(0) => break,
                Some(length) => at += length,
                None => {
                    self.give_up();
                    return messages;
                }
            }
        }
        self.unread[way].drain(..at);
        messages
    }

    /// Called when the receiver has read all bytes. Text without any line ending then is a message, unless it may begin a request.
    pub(crate) fn on_read(&mut self, way: usize) -> Vec<Message> {
        let is_whole =
            !self.has_line_ends && as_text(&self.unread[way]).is_some_and(|it| !it.is_empty() && !it.contains(" /"));
        let may_be_lines = matches!(self.protocol, Protocol::Undecided | Protocol::Lines);
        if is_whole && may_be_lines && !may_begin_request(&self.unread[way]) { self.end(way) } else { Vec::new() }
    }

    /// Called when one direction has closed. Returns the messages that this completes.
    pub(crate) fn end(&mut self, way: usize) -> Vec<Message> {
        let mut messages = Vec::new();
        if matches!(self.protocol, Protocol::Undecided | Protocol::Lines) && !self.unread[way].is_empty() {
            self.protocol = Protocol::Lines;
            self.reader = Some(Box::new(Lines));
            let line = [&std::mem::take(&mut self.unread[way])[..], b"\n"].concat();
            if Lines.read(way, &line, &mut messages).is_none() {
                self.give_up();
            }
        }
        self.reader.iter_mut().for_each(|reader| reader.end(way, &mut messages));
        messages
    }

    /// Stops parsing the connection.
    pub(crate) fn give_up(&mut self) {
        *self = Self { protocol: Protocol::Opaque, ..Self::default() };
    }

    /// Chooses the reader by the first bytes. An arm that returns waits for more bytes.
    fn recognise(&mut self, way: usize) {
        let bytes = &self.unread[way][..];
        let line = bytes.iter().position(|byte| *byte == b'\n').map(|end| bytes[..end].trim_ascii_end());
        let (protocol, reader): (_, Box<dyn Reader>) = match (way, bytes, line) {
            // PostgreSQL: a length, and then version 3, or the code of a request for encryption or cancellation.
            (0, [0, 0, _, _, 0, 3, ..] | [0, 0, 0, _, 4, 210, ..], _) => {
                (Protocol::Sql, Box::new(Postgres::new(self.pipelines)))
            }
            (0, [0, ..], _) if bytes.len() < 6 => return,
            // Redis: an array.
            (0, [b'*', b'1'..=b'9', ..], _) => (Protocol::Redis, Box::<Redis>::default()),
            // `MySQL`: the server greets with a length, the sequence number 0, and version 10.
            (1, [_, 0, 0, 0, 10, ..], _) => (Protocol::Sql, Box::<MySql>::default()),
            (1, [_] | [_, 0, ..], _) if bytes.len() < 5 => return,
            (0, _, Some(line)) if line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0") => {
                (Protocol::Http, Box::<Web>::default())
            }
            (_, _, None) if bytes.len() < UNDECIDED_BYTES_MAX && as_text(bytes).is_some() => return,
            _ => (Protocol::Lines, Box::new(Lines)),
        };
        (self.protocol, self.reader) = (protocol, Some(reader));
    }
}

fn may_begin_request(bytes: &[u8]) -> bool {
    ["GET ", "HEAD ", "POST ", "PUT ", "PATCH ", "DELETE ", "OPTIONS ", "*"]
        .iter()
        .any(|it| it.as_bytes().starts_with(bytes))
}

/// The bytes as text, if they are UTF-8 without control codes. The last character may be cut.
pub(crate) fn as_text(bytes: &[u8]) -> Option<&str> {
    let text = match str::from_utf8(bytes) {
        Ok(text) => text,
        Err(error) if error.error_len().is_none() => str::from_utf8(&bytes[..error.valid_up_to()]).ok()?,
        Err(_) => return None,
    };
    (!text.contains(|letter: char| letter.is_control() && !matches!(letter, '\n' | '\r' | '\t'))).then_some(text)
}

/// Returns a short form of a value: its clipped text, or its size if it is binary.
pub(super) fn value(bytes: &[u8]) -> String {
    as_text(bytes).map_or_else(|| size(bytes.len() as u64), |text| clipped(text, VALUE_CHARS_MAX))
}

pub(crate) fn size(bytes: u64) -> String {
    format!("({})", count(bytes, "byte", "bytes"))
}

/// Removes a NUL-terminated string from the start of the bytes, and returns it.
pub(super) fn take_text(bytes: &mut &[u8]) -> Option<String> {
    let end = bytes.iter().position(|byte| *byte == 0)?;
    Some(String::from_utf8_lossy(&bytes.split_off(..=end)?[..end]).into_owned())
}
