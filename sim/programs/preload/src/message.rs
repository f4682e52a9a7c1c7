//! Messages from a host to the supervisor. They have their own file, so a program's output is never mistaken for a message.
//! Each records how long the host's output was when it was sent, so that both can be put in order.

use core::fmt;

use crate::{
    abi::{IoVec, nr},
    files::system,
    life::{self, Life},
    process::SAID_FD,
    raw::{self, failed},
    threads,
};

/// The descriptor of the message file. What a process writes to it arrives as [`Message::Hosted`]. A read returns one byte
/// while a trial holds a step, and none otherwise.
pub const MESSAGES_FD: i32 = 1_005;

/// A message whose text is a `T`. The library lends its bytes, and the supervisor owns a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Message<T> {
    /// Something is not simulated. The kind says what the text is.
    Refused(Refusal, T),
    /// The folder at this path has appeared, since it was used without having been created.
    Appeared(T),
    /// The variation with this id has happened. The text describes it.
    Varied(u32, T),
    /// No host has this name.
    UnknownHost(T),
    /// A process other than the first has died of a fault or an abort.
    Crashed {
        /// Its simulated process id.
        pid: u32,
        /// The signal.
        signal: u32,
        /// The name of its program; empty for a function of a test.
        name: T,
    },
    /// The first process has exited with 0 while others were running.
    LeftOrphans,
    /// A process that the supervisor has added has ended, with this status of `wait`.
    AddedEnded(u32),
    /// A sentence for the trace, on which nothing acts.
    Remark(T),
    /// A path of the real machine was accessed. If it ends with a slash, the folder was listed.
    Input(T),
    /// A system call was made.
    Call(T),
    /// The real file system under the disk or its journal has failed with this `errno`; 0 after a short write.
    DiskFailed(u32),
    /// The library has panicked at this line of this file.
    Panicked(u32, T),
    /// Bytes were written to the [file of assertions](crate::output::ASSERTIONS).
    Reported(T),
    /// A part of the simulator that runs as a host has written these bytes.
    Hosted(T),
    /// A [call](crate::observed::Call) for the detail of a report.
    Observed(T),
    /// Python has found no bytecode for many modules, the last of them at this path.
    Uncompiled(T),
    /// A [call](crate::observed::steps::StepCall) for the access set of a request.
    Step(T),
}

/// What was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// The call that the text names. Libraries do without it, as they fall back from `io_uring` to `epoll`.
    Call,
    /// The named call of a message queue.
    MessageQueue,
    /// The named call with which a program makes a sandbox.
    Sandbox,
    /// The named call that sends a signal with a value.
    QueuedSignal,
    /// A `clone` with these flags.
    CloneFlags,
    /// A new process beyond the limit.
    Process,
    /// The folder at this path, which nobody has created.
    Folder,
    /// This path of the real machine.
    RealPath,
    /// A file that is too large for the journal.
    LargeFile,
    /// The effect of this socket option.
    SocketOption,
    /// The real machine has refused the filter of system calls.
    Filter,
    /// A program that cannot be simulated without that filter.
    UnfilteredProgram,
}

impl Refusal {
    const ALL: [Self; 12] = [
        Self::Call,
        Self::MessageQueue,
        Self::Sandbox,
        Self::QueuedSignal,
        Self::CloneFlags,
        Self::Process,
        Self::Folder,
        Self::RealPath,
        Self::LargeFile,
        Self::SocketOption,
        Self::Filter,
        Self::UnfilteredProgram,
    ];
}

/// What precedes the text of a message: the output's length, the text's length, the variant, and its two numbers.
type Header = [[u8; 8]; 5];

impl<'a> Message<&'a [u8]> {
    /// Sends the message, and marks the host as active. The supervisor reads it when the turn is over.
    pub(crate) fn send(self) {
        threads::mark_active();
        self.send_quietly();
    }

    /// Sends the message without marking the host as active, so the run continues as it would have without it.
    pub(crate) fn send_quietly(self) {
        self.send_with_prefix(&[]);
    }

    /// Like `send_quietly`, but puts `head` before the message's text.
    pub(crate) fn send_with_prefix(self, head: &[u8]) {
        let output_bytes = system::status_of(SAID_FD).map_or(0, |output| output.size as u64);
        let (mut header, text) = self.encode(output_bytes);
        // The text's length includes the prefix.
        header[1] = ((head.len() + text.len()) as u64).to_ne_bytes();
        let parts = [header.as_flattened(), head, text].map(|it| IoVec { base: it.as_ptr().cast_mut(), len: it.len() });
        let Some(life) = life::current() else { return };
        let end = life.message_bytes.get();
        // SAFETY: `pwritev` only reads the three local parts, and the slices that they describe.
        let written = unsafe { raw::call(nr::PWRITEV, [MESSAGES_FD as usize, parts.as_ptr() as usize, 3, end, 0, 0]) };
        // A program's bad pointer leaves half a message, which the next one overwrites.
        if written == (size_of::<Header>() + head.len() + text.len()) as isize {
            life.message_bytes.set(end + written as usize);
        }
    }

    fn encode(self, offset: u64) -> (Header, &'a [u8]) {
        let (variant, first, second, text) = match self {
            Self::Refused(kind, text) => (0, kind as u32, 0, text),
            Self::Appeared(path) => (1, 0, 0, path),
            Self::Varied(id, text) => (2, id, 0, text),
            Self::UnknownHost(name) => (3, 0, 0, name),
            Self::Crashed { pid, signal, name } => (4, pid, signal, name),
            Self::LeftOrphans => (5, 0, 0, &[][..]),
            Self::AddedEnded(status) => (6, status, 0, &[][..]),
            Self::Remark(text) => (7, 0, 0, text),
            Self::Input(path) => (8, 0, 0, path),
            Self::Call(text) => (9, 0, 0, text),
            Self::DiskFailed(error) => (10, error, 0, &[][..]),
            Self::Panicked(line, file) => (11, line, 0, file),
            Self::Reported(bytes) => (12, 0, 0, bytes),
            Self::Hosted(bytes) => (13, 0, 0, bytes),
            Self::Observed(bytes) => (14, 0, 0, bytes),
            Self::Uncompiled(path) => (15, 0, 0, path),
            Self::Step(bytes) => (16, 0, 0, bytes),
        };
        ([offset, text.len() as u64, variant, first.into(), second.into()].map(u64::to_ne_bytes), text)
    }
}

impl<'a, T: From<&'a [u8]>> Message<T> {
    /// Removes the first message from `bytes`. Returns it with the length that the output had, or `None` if it is damaged.
    pub fn decode(bytes: &mut &'a [u8]) -> Option<(u64, Self)> {
        let header = Header::try_from(bytes.split_off(..size_of::<Header>())?.as_chunks().0).ok()?;
        let [offset, length, variant, first, second] = header.map(u64::from_ne_bytes);
        let (first, second, text) = (first as u32, second as u32, bytes.split_off(..length as usize)?.into());
        let message = match variant {
            0 => Self::Refused(*Refusal::ALL.get(first as usize)?, text),
            1 => Self::Appeared(text),
            2 => Self::Varied(first, text),
            3 => Self::UnknownHost(text),
            4 => Self::Crashed { pid: first, signal: second, name: text },
            5 => Self::LeftOrphans,
            6 => Self::AddedEnded(first),
            7 => Self::Remark(text),
            8 => Self::Input(text),
            9 => Self::Call(text),
            10 => Self::DiskFailed(first),
            11 => Self::Panicked(first, text),
            12 => Self::Reported(text),
            13 => Self::Hosted(text),
            14 => Self::Observed(text),
            15 => Self::Uncompiled(text),
            16 => Self::Step(text),
            _ => return None,
        };
        Some((offset, message))
    }
}

impl Life {
    /// Returns the length of all messages that were sent.
    pub fn message_bytes(&self) -> usize {
        self.message_bytes.get()
    }
}

/// Sends a refusal whose text has these parts.
pub(crate) fn refuse(kind: Refusal, parts: &[&[u8]]) {
    Message::Refused(kind, &*Text::of(parts)).send();
}

/// Handles a program's `write` by sending its bytes in a message.
///
/// # Safety
/// `base` is null, or points to `length` bytes that stay readable for `'a`.
pub(crate) unsafe fn write<'a>(wrap: fn(&'a [u8]) -> Message<&'a [u8]>, base: usize, length: usize) -> isize {
    if base == 0 {
        return if length == 0 { 0 } else { failed(crate::abi::errno::EFAULT) };
    }
    // SAFETY: the caller guarantees the bytes.
    wrap(unsafe { core::slice::from_raw_parts(base as *const u8, length) }).send();
    length as isize
}

/// The text of a message, put together without allocation. What is too long is cut.
pub(crate) struct Text {
    bytes: [u8; 1_024],
    length: usize,
}

impl Text {
    pub(crate) fn of(parts: &[&[u8]]) -> Self {
        let mut text = Self { bytes: [0; 1_024], length: 0 };
        text.extend(parts.iter().copied().flatten().copied());
        text
    }

    pub(crate) fn extend(&mut self, bytes: impl Iterator<Item = u8>) {
        for (to, byte) in self.bytes[self.length..].iter_mut().zip(bytes) {
            *to = byte;
            self.length += 1;
        }
    }
}

impl core::ops::Deref for Text {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

impl fmt::Write for Text {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.extend(text.bytes());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_message_comes_back_whole_and_none_in_part() {
        use Message as M;
        let text = &b"a\n\x1e\xff"[..];
        let of_text =
            [M::Appeared, M::UnknownHost, M::Remark, M::Input, M::Call, M::Reported, M::Hosted, M::Observed, M::Step];
        let crashed = M::Crashed { pid: 2, signal: 11, name: text };
        let others =
            [M::Varied(7, text), crashed, M::LeftOrphans, M::AddedEnded(256), M::DiskFailed(28), M::Panicked(3, text)];
        let refusals = Refusal::ALL.map(|kind| M::Refused(kind, text));
        for message in of_text.map(|wrap| wrap(text)).into_iter().chain(others).chain(refusals) {
            let (header, text) = message.clone().encode(99);
            let bytes = [header.as_flattened(), text].concat();
            assert_eq!(Message::decode(&mut &bytes[..]), Some((99, message)));
            assert_eq!(Message::<&[u8]>::decode(&mut &bytes[..bytes.len() - 1]), None);
        }
    }
}
