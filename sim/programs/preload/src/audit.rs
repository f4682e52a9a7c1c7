//! A hash of all simulated calls of a life, by which two runs are compared; and the calls as lines, to find where they differ.
//!
//! It takes thread, time, number, result, the first argument where that is a file descriptor, paths that are opened, and
//! bytes that are read or written. Addresses stay out.

use core::{ffi::CStr, fmt::Write as _};

use crate::{
    abi::nr,
    life::{Life, life},
    message::{Message, Text},
    raw::Arguments,
    threads::{self, mix},
    turn_cell::TurnCell,
};

/// See the module.
#[repr(C)]
pub(crate) struct Audit {
    is_on: TurnCell<bool>,
    lists: TurnCell<bool>,
    /// Paths of the real machine that it looks at are said.
    pub(crate) notes_inputs: TurnCell<bool>,
    count: TurnCell<u64>,
    hash: TurnCell<u64>,
}

impl Life {
    /// Its calls are hashed from now on; with `lists`, each is also sent in a message.
    pub fn audit(&self, lists: bool) {
        self.audit.is_on.set(true);
        self.audit.lists.set(lists);
    }

    /// Their count and their hash.
    pub fn audited(&self) -> (u64, u64) {
        (self.audit.count.get(), self.audit.hash.get())
    }

    /// From now on each real or missing path that it looks at is sent in a message.
    pub fn note_inputs(&self) {
        self.audit.notes_inputs.set(true);
    }
}

/// A call was answered.
///
/// # Safety
/// The pointers among `arguments` are still valid for that call.
pub(crate) unsafe fn note(me: usize, number: usize, [first, second, ..]: Arguments, result: isize) {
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
    if audit.lists.get() {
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
