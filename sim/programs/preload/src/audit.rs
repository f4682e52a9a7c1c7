//! Hashes all simulated system calls of a host's incarnation, so that two runs can be compared. It can also list the calls,
//! to find where the runs differ.
//!
//! The hash covers the thread, time, call number and result, the first argument if it is a file descriptor, opened paths,
//! and bytes that are read or written. It covers no addresses.

use core::{ffi::CStr, fmt::Write as _};

use crate::{
    abi::nr,
    life::{Life, life},
    message::{Message, Text},
    raw::Arguments,
    threads::{self, mix},
    turn_cell::TurnCell,
};

/// The audit's settings, and the count and hash of the calls so far.
#[repr(C)]
pub(crate) struct Audit {
    is_on: TurnCell<bool>,
    lists_calls: TurnCell<bool>,
    /// Whether the paths of the real machine that the host accesses are reported to the supervisor.
    pub(crate) reports_inputs: TurnCell<bool>,
    count: TurnCell<u64>,
    hash: TurnCell<u64>,
}

impl Life {
    /// Starts hashing the host's calls. With `lists`, each call is also sent to the supervisor.
    pub fn audit(&self, lists: bool) {
        self.audit.is_on.set(true);
        self.audit.lists_calls.set(lists);
    }

    /// Stops hashing the host's calls.
    pub fn end_audit(&self) {
        self.audit.is_on.set(false);
    }

    /// Returns the count and the hash of the calls so far.
    pub fn audited(&self) -> (u64, u64) {
        (self.audit.count.get(), self.audit.hash.get())
    }

    /// Starts reporting to the supervisor each real or missing path that the host accesses.
    pub fn note_inputs(&self) {
        self.audit.reports_inputs.set(true);
    }
}

/// Adds a completed call of the thread `me` to the hash, and lists it if that is switched on.
///
/// # Safety
/// The pointers among `arguments` are still valid for that call.
pub(crate) unsafe fn record_call(me: usize, number: usize, [first, second, ..]: Arguments, result: isize) {
    let audit = &life().audit;
    if !audit.is_on.get() {
        return;
    }
    let has_fd = matches!(
        number,
        nr::READ | nr::WRITE | nr::PREAD64 | nr::PWRITE64 | nr::SENDTO | nr::RECVFROM | nr::CLOSE | nr::FSYNC
    );
    let fd = has_fd.then_some(first as i32);
    // SAFETY: the caller guarantees the path, and the call has just read or written as many bytes as its result says.
    let (path, bytes) = unsafe {
        match number {
            nr::OPENAT if second != 0 => (CStr::from_ptr(second as *const _).to_bytes(), &[][..]),
            nr::WRITE | nr::PWRITE64 | nr::SENDTO | nr::READ | nr::PREAD64 if result > 0 => {
                (&[][..], core::slice::from_raw_parts(second as *const u8, result as usize))
            }
            _ => (&[][..], &[][..]),
        }
    };
    // `shmat` returns an address, so only its errors count.
    let result = if number == nr::SHMAT { result.min(0) } else { result };
    let parts = [
        threads::number(me),
        threads::now_ns(),
        number as u64,
        fd.unwrap_or(0) as u64,
        result as u64,
        hash(path),
        hash(bytes),
    ];
    audit.hash.change(|hash| parts.into_iter().fold(hash, |hash, part| mix(hash ^ part)));
    audit.count.change(|count| count + 1);
    if audit.lists_calls.get() {
        let mut line = Text::of(&[]);
        // A line that is too long is cut.
        let _ = write!(line, "thread {}: ", threads::number(me));
        line.extend(nr::call(number).map_or("?", |(name, _)| name).bytes().map(|byte| byte.to_ascii_lowercase()));
        let _ = match (fd, path, bytes) {
            (Some(fd), _, []) => write!(line, "({fd}) = {result}"),
            (Some(fd), ..) => write!(
                line,
                "({fd}, \"{}\" #{:08x}) = {result}",
                bytes[..bytes.len().min(24)].escape_ascii(),
                hash(bytes) as u32
            ),
            (None, [], _) => write!(line, " = {result}"),
            (None, ..) => write!(line, "({}) = {result}", path.escape_ascii()),
        };
        Message::Call(&*line).send_quietly();
    }
}

fn hash(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks::<8>();
    let words = words.iter().map(|word| u64::from_le_bytes(*word)).chain(rest.iter().map(|byte| u64::from(*byte)));
    words.fold(0, |hash, word| mix(hash ^ word))
}
