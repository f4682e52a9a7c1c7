//! Reports to the supervisor which thread sends, receives, prints and uses files. This is on only in runs that collect the
//! detail of a report, or that read stacks. It changes nothing that a program can see.

mod files;
pub mod requests;
pub mod stacks;
pub mod steps;
mod waits;

use core::{ffi::CStr, slice};

pub(crate) use self::files::on_create;
use self::{stacks::Occasion, waits::Waits};
use crate::{
    abi::{self, IoVec, MsgHdr, errno, nr},
    life::{Life, life, own},
    message::{Message, Text},
    raw::Arguments,
    sockets::{self, Socket},
    threads,
    turn_cell::TurnCell,
};

/// Beyond this many bytes sent on one socket, or by one host, only the sizes are reported.
const SOCKET_BYTES_MAX: usize = 8 << 20;
const HOST_BYTES_MAX: usize = 64 << 20;

/// Defines [`Verb`], and the list by which its numbers are decoded.
macro_rules! verbs {
    ($($name:ident: $meaning:literal,)*) => {
        /// What a thread has done.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Verb { $(#[doc = $meaning] $name,)* }

        const VERBS: &[Verb] = &[$(Verb::$name),*];
    };
}

verbs! {
    Connect: "It begins to connect a socket.",
    Send: "It has sent bytes. The data is empty beyond the limits.",
    SendFile: "It has sent bytes of a file, which are not told.",
    Receive: "It has received bytes.",
    Hangup: "It closes a socket, or its sending side.",
    Print: "It is about to write to its output.",
    Open: "It has opened a file that was there.",
    Create: "It has made a file.",
    Truncate: "It has set the length of a file to the result.",
    Read: "It has read from a file.",
    Write: "It has written to a file.",
    Sync: "It has synced a file or a folder; all if the path is empty.",
    Lock: "It has locked a file.",
    LockShared: "It has locked a file for reading.",
    Unlock: "It has unlocked a file.",
    Close: "It closes a file.",
    Rename: "It has renamed a file to the path in the data.",
    Link: "It has given a file the further path in the data.",
    Delete: "It has removed a file or a folder.",
    MakeFolder: "It has made a folder.",
    Wake: "Its event loop has woken, perhaps for a timer.",
}

/// The content of a [`Message::Observed`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Call<'a> {
    /// What the thread has done.
    pub verb: Verb,
    /// The simulated id of the process.
    pub process: u32,
    /// The simulated id of the thread.
    pub thread: u32,
    /// The number of the socket or the file; 0 if there is none.
    pub object: u32,
    /// A count of bytes, or a negated `errno`.
    pub result: i64,
    /// The offset in the file, if the call has one.
    pub offset: Option<u64>,
    /// The path of the file.
    pub path: &'a [u8],
    /// What was sent, or the first bytes that were read or written.
    pub data: &'a [u8],
    /// The supervisor's number for the thread's stack; 0 if it is not known.
    pub stack: u32,
}

impl<'a> Call<'a> {
    /// Decodes the bytes of a message.
    pub fn decode(mut bytes: &'a [u8]) -> Option<Self> {
        let numbers = <[[u8; 8]; 8]>::try_from(bytes.split_off(..64)?.as_chunks().0).ok()?;
        let [verb, process, thread, object, result, offset, stack, length] = numbers.map(i64::from_ne_bytes);
        let (path, data) = bytes.split_at_checked(length as usize)?;
        let [process, thread, object] = [process, thread, object].map(|number| number as u32);
        Some(Self {
            verb: *VERBS.get(verb as usize)?,
            process,
            thread,
            object,
            result,
            offset: offset.try_into().ok(),
            path,
            data,
            stack: stack as u32,
        })
    }
}

/// This module's part of the state that a host's processes share.
#[repr(C)]
pub(crate) struct ObserverState {
    is_on: TurnCell<bool>,
    sent_bytes: TurnCell<usize>,
    waits: Waits,
    steps: steps::Steps,
    stacks: stacks::Stacks,
}

impl Life {
    /// Starts reporting the host's calls on sockets and files.
    pub fn observe(&self) {
        self.observed.is_on.set(true);
    }
}

pub(crate) fn is_on() -> bool {
    life().observed.is_on.get() || stacks::is_on()
}

/// Called before a simulated call.
#[inline(never)]
pub(crate) fn before(number: usize, [first, second, ..]: Arguments) {
    let socket = stream_socket(first as i32).map(Socket::number);
    match (number, socket) {
        (nr::CONNECT, Some(socket)) => {
            report_with(stacks::read(Occasion::Connect(first as i32)), -1, Verb::Connect, socket, 0, &[], &[]);
        }
        // Any mode but 0, `SHUT_RD`, closes the sending side.
        (nr::SHUTDOWN, Some(socket)) if second as i32 != 0 => report(Verb::Hangup, socket, 0, &[], &[]),
        (nr::WRITE | nr::WRITEV, None) if matches!(first as i32, 1 | 2) => report(Verb::Print, 0, 0, &[], &[]),
        (nr::CLOSE, None) => files::on_close(first as i32),
        _ => {}
    }
    life().observed.waits.enter(number, socket.unwrap_or(0));
}

/// Called when the last descriptor of a socket is closed.
pub(crate) fn on_socket_close(socket: &Socket) {
    if is_on() {
        report(Verb::Hangup, socket.number(), 0, &[], &[]);
    }
}

/// Called after a simulated call, to report it.
///
/// # Safety
/// The pointers among `arguments` are still valid for that call.
#[inline(never)]
pub(crate) unsafe fn after(number: usize, arguments: Arguments, result: isize) {
    life().observed.waits.leave();
    if result == crate::signals::RESTART || matches!(-result as i32, errno::EFAULT | errno::EINTR) {
        return;
    }
    match (number, result) {
        (nr::EPOLL_WAIT | nr::EPOLL_PWAIT | nr::EPOLL_PWAIT2, _) => {
            stacks::read(Occasion::Loop);
            return report(Verb::Wake, 0, 0, &[], &[]);
        }
        (nr::ACCEPT | nr::ACCEPT4, 0..) => _ = stacks::read(Occasion::Accept),
        (nr::POLL | nr::PPOLL | nr::SELECT | nr::PSELECT6, 0) => {
            return report(Verb::Wake, 0, 0, &[], &[]);
        }
        _ => {}
    }
    // SAFETY: the caller guarantees the pointers.
    unsafe { files::after(number, arguments, result) };
    // The socket is the first argument, unless it is the destination of a `splice`.
    let fd = arguments[if number == nr::SPLICE && stream_socket(arguments[2] as i32).is_some() { 2 } else { 0 }];
    let Some(socket) = stream_socket(fd as i32).filter(|_| -result as i32 != errno::EAGAIN) else { return };
    let verb = match number {
        nr::RECVFROM if arguments[3] as i32 & abi::MSG_PEEK != 0 => return,
        nr::RECVMSG if arguments[2] as i32 & abi::MSG_PEEK != 0 => return,
        nr::READ | nr::READV | nr::RECVFROM | nr::RECVMSG => Verb::Receive,
        nr::SPLICE if fd == arguments[0] => Verb::Receive,
        nr::WRITE | nr::WRITEV | nr::SENDTO | nr::SENDMSG => Verb::Send,
        nr::SENDFILE | nr::SPLICE => Verb::SendFile,
        _ => return,
    };
    let stack = if verb == Verb::Receive { 0 } else { stacks::read(Occasion::Send(fd as i32)) };
    if verb != Verb::Send || result < 0 {
        return report_with(stack, -1, verb, socket.number(), result, &[], &[]);
    }
    // SAFETY: the call has just sent these bytes.
    for part in unsafe { parts(number, arguments, result) } {
        // This adds the part to a sum, and returns whether the sum is still within its limit.
        let fits = |sum: &TurnCell<usize>, most: usize| sum.change(|sum| sum + part.len()) + part.len() <= most;
        let is_reported =
            fits(&socket.sent_bytes, SOCKET_BYTES_MAX) && fits(&life().observed.sent_bytes, HOST_BYTES_MAX);
        report_with(stack, -1, verb, socket.number(), part.len() as isize, &[], if is_reported { part } else { &[] });
    }
}

fn stream_socket(fd: i32) -> Option<&'static Socket> {
    sockets::socket(fd).filter(|socket| !socket.has_datagrams())
}

/// Returns the buffers that a call has read or written, cut to the length of its result.
///
/// # Safety
/// The call has had this result, and its buffers last for `'a`.
unsafe fn parts<'a>(number: usize, [_, base, count, ..]: Arguments, result: isize) -> impl Iterator<Item = &'a [u8]> {
    let (vector, count) = match number {
        _ if result <= 0 => (None, 0),
        nr::SENDMSG | nr::RECVMSG => {
            // SAFETY: the caller guarantees the header.
            let header = unsafe { (base as *const MsgHdr).read_unaligned() };
            (Some(header.iov), header.iov_len)
        }
        nr::READV | nr::WRITEV | nr::PREADV | nr::PWRITEV | nr::PREADV2 | nr::PWRITEV2 => {
            (Some(base as *mut IoVec), count)
        }
        _ => (None, 1),
    };
    let mut left = result as usize;
    // SAFETY: the caller guarantees `count` parts, and as many of their bytes as the result says.
    (0..count).filter_map(move |n| unsafe {
        let part = vector.map_or(IoVec { base: base as *mut u8, len: left }, |vector| vector.add(n).read_unaligned());
        let length = part.len.min(left);
        left -= length;
        (length > 0).then(|| slice::from_raw_parts(part.base, length))
    })
}

/// # Safety
/// `text` is null, or points to a C string that lasts for `'a`.
unsafe fn text<'a>(text: usize) -> &'a [u8] {
    // SAFETY: the caller guarantees the string.
    if text == 0 { &[] } else { unsafe { CStr::from_ptr(text as *const _).to_bytes() } }
}

fn report(verb: Verb, object: u32, result: isize, path: &[u8], data: &[u8]) {
    report_at(-1, verb, object, result, path, data);
}

/// Reports a call with a file offset, or -1. If the call has a path, the thread's stack is read too.
fn report_at(offset: i64, verb: Verb, object: u32, result: isize, path: &[u8], data: &[u8]) {
    let stack = if path.is_empty() { 0 } else { stacks::read(Occasion::File) };
    report_with(stack, offset, verb, object, result, path, data);
}

#[inline(never)]
fn report_with(stack: u32, offset: i64, verb: Verb, object: u32, result: isize, path: &[u8], data: &[u8]) {
    let (process, thread) = (own().number.get().into(), threads::running().number.get().into());
    let path = &path[..path.len().min(files::PATH_BYTES_MAX)];
    let numbers = [verb as i64, process, thread, object.into(), result as i64, offset, stack.into(), path.len() as i64]
        .map(i64::to_ne_bytes);
    Message::Observed(data).send_with_prefix(&Text::of(&[numbers.as_flattened(), path]));
}
