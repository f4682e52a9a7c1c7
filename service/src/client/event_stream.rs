//! Decodes server-sent events, as far as the bus uses them.

use std::collections::VecDeque;

/// A message: the fields between two empty lines.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) id: Option<String>,
    pub(super) event: Option<String>,
    pub(super) data: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct EventStream {
    /// The incomplete last line.
    line: Vec<u8>,
    current: Message,
    messages: VecDeque<Message>,
}

impl EventStream {
    pub(super) fn feed(&mut self, chunk: &[u8]) {
        let mut lines = chunk.split(|byte| *byte == b'\n');
        // Each part is added to the current line, which it ends unless it is the last part: that has no line feed yet.
        let mut part = lines.next();
        while let Some(bytes) = part {
            self.line.extend_from_slice(bytes);
            part = lines.next();
            if part.is_some() {
                let line = std::mem::take(&mut self.line);
                self.end_line(&String::from_utf8_lossy(&line));
            }
        }
    }

    pub(super) fn next(&mut self) -> Option<Message> {
        self.messages.pop_front()
    }

    fn end_line(&mut self, line: &str) {
        let line = line.trim_end_matches('\r');
        if line.is_empty() {
            let message = std::mem::take(&mut self.current);
            if message != Message::default() {
                self.messages.push_back(message);
            }
            return;
        }
        // A line that begins with a colon is a comment, and has an empty name here.
        let (name, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        let field = match name {
            "id" => &mut self.current.id,
            "event" => &mut self.current.event,
            "data" => &mut self.current.data,
            _ => return,
        };
        match field {
            Some(text) if name == "data" => {
                text.push('\n');
                text.push_str(value);
            }
            _ => *field = Some(value.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_whole_wherever_the_pieces_end() {
        let text =
            "id: 1\nretry: 1000\n\n: here\n\nid: 2-a\r\ndata: {\"ä\":\ndata: 1}\n\nevent: reset\ndata:x\n\nid: 3";
        let one = |id: Option<&str>, event: Option<&str>, data: Option<&str>| Message {
            id: id.map(str::to_owned),
            event: event.map(str::to_owned),
            data: data.map(str::to_owned),
        };
        let expected = [
            one(Some("1"), None, None),
            one(Some("2-a"), None, Some("{\"ä\":\n1}")),
            one(None, Some("reset"), Some("x")),
        ];
        for size in 1..text.len() {
            let mut stream = EventStream::default();
            text.as_bytes().chunks(size).for_each(|piece| stream.feed(piece));
            let messages: Vec<Message> = std::iter::from_fn(|| stream.next()).collect();
            assert_eq!(messages, expected, "in pieces of {size}");
        }
    }
}
