//! Reads the two files that a host's processes write to the supervisor: their output, and the simulator's messages.
//! The items of both files are merged in the order in which they were written.

use std::{
    fs::File,
    io,
    os::{
        fd::{AsRawFd, RawFd},
        unix::fs::FileExt,
    },
};

use dacapo_preload::message::Message;
use rustix::fs::{FallocateFlags, MemfdFlags, OFlags, fallocate, fcntl_setfl, memfd_create};
use serde::de::IgnoredAny;

/// What was read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum InboxItem {
    /// A line of output.
    Line(String),
    /// A line in the file of assertions.
    Report(String),
    Message(Message<Vec<u8>>),
}

pub(super) struct Inbox {
    output: File,
    messages: File,
    /// How many bytes of each were read.
    output_read: u64,
    messages_read: usize,
    /// How many bytes of the output a person was shown.
    output_shown: u64,
    lines: LineSplitter,
    reports: LineSplitter,
}

impl Inbox {
    pub(super) fn new() -> io::Result<Self> {
        let [output, messages] = ["said", "messages"].map(|name| memfd_create(name, MemfdFlags::CLOEXEC));
        let (output, messages) = (File::from(output?), File::from(messages?));
        fcntl_setfl(&output, OFlags::APPEND)?;
        Ok(Self {
            output,
            messages,
            output_read: 0,
            messages_read: 0,
            output_shown: 0,
            lines: LineSplitter::default(),
            reports: LineSplitter::default(),
        })
    }

    /// The descriptors of the output and of the messages.
    pub(super) fn descriptors(&self) -> [RawFd; 2] {
        [self.output.as_raw_fd(), self.messages.as_raw_fd()]
    }

    /// Reads the new items. `message_bytes` is the total size of all messages so far. Incomplete lines are held back.
    pub(super) fn read(&mut self, message_bytes: usize) -> io::Result<Vec<InboxItem>> {
        let (mut output, mut buffer) = (Vec::new(), [0; 16_384]);
        while let count @ 1.. = self.output.read_at(&mut buffer, self.output_read + output.len() as u64)? {
            output.extend_from_slice(&buffer[..count]);
            if count < buffer.len() {
                break;
            }
        }
        let mut messages = vec![0; message_bytes - self.messages_read];
        self.messages.read_exact_at(&mut messages, self.messages_read as u64)?;
        // The memory of what was read is given back, a megabyte at a time.
        let has_passed_megabyte = message_bytes >> 20 > self.messages_read >> 20;
        if has_passed_megabyte {
            let _ = fallocate(
                &self.messages,
                FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
                0,
                message_bytes as u64,
            );
        }
        let mut messages = &messages[..];
        let mut items = Vec::new();
        // How many bytes of `output` have been split into lines.
        let mut consumed = 0;
        while !messages.is_empty() {
            let damaged = || io::Error::other("a program has overwritten the simulator's messages");
            let (offset, message) = Message::<Vec<u8>>::decode(&mut messages).ok_or_else(damaged)?;
            // Each message carries the length of the output at the time when it was written. That output goes before it.
            let before = (offset.saturating_sub(self.output_read) as usize).clamp(consumed, output.len());
            items.extend(self.lines.add(&output[consumed..before]).map(InboxItem::Line));
            consumed = before;
            match message {
                Message::Reported(bytes) => {
                    items.extend(self.reports.add(&bytes).map(InboxItem::Report));
                    // A complete JSON value counts as a report at once, because its newline may never come.
                    if bytes.ends_with(b"}") && serde_json::from_slice::<IgnoredAny>(&self.reports.0).is_ok() {
                        items.push(InboxItem::Report(self.reports.take()));
                    }
                }
                other => items.push(InboxItem::Message(other)),
            }
        }
        items.extend(self.lines.add(&output[consumed..]).map(InboxItem::Line));
        self.output_read += output.len() as u64;
        self.messages_read = message_bytes;
        Ok(items)
    }

    /// Returns the output since the previous call, to show to a person. It is still [read](Self::read) as usual.
    pub(super) fn take_unshown(&mut self) -> io::Result<String> {
        /// More than a terminal keeps.
        const SHOWN_BYTES_MAX: u64 = 1 << 20;
        let end = self.output.metadata()?.len();
        let start = std::mem::replace(&mut self.output_shown, end).clamp(end.saturating_sub(SHOWN_BYTES_MAX), end);
        let mut bytes = vec![0; (end - start) as usize];
        self.output.read_exact_at(&mut bytes, start)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Takes the last, unterminated line of the output and of the reports.
    pub(super) fn take_remainder(&mut self) -> [InboxItem; 2] {
        [InboxItem::Line(self.lines.take()), InboxItem::Report(self.reports.take())]
    }
}

/// Splits bytes into lines. It buffers the start of a line whose end has not arrived.
#[derive(Default)]
struct LineSplitter(Vec<u8>);

impl LineSplitter {
    fn add(&mut self, bytes: &[u8]) -> impl Iterator<Item = String> {
        bytes.split_inclusive(|byte| *byte == b'\n').filter_map(|piece| {
            self.0.extend_from_slice(piece);
            piece.ends_with(b"\n").then(|| self.take())
        })
    }

    fn take(&mut self) -> String {
        String::from_utf8_lossy(&std::mem::take(&mut self.0)).trim_end_matches(['\n', '\r']).to_owned()
    }
}
