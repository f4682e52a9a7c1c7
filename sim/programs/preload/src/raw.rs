//! Real system calls, made from one single instruction: the filter lets calls from there pass, and catches the same calls
//! from everywhere else.

use core::{ptr::null_mut, sync::atomic::AtomicU32};

use crate::{
    abi::{self, IoVec, MsgHdr, PollFd, Timespec, errno, nr},
    files::room,
    processor,
    turn_cell::TurnCell,
};

/// The copy of [`processor::system_call`] in the gate, once there is one.
static ROUTINE: TurnCell<usize> = TurnCell::new(0);

pub(crate) fn use_routine(routine: usize) {
    ROUTINE.set(routine);
}

pub(crate) fn routine() -> usize {
    match ROUTINE.get() {
        0 => processor::system_call as *const () as usize,
        routine => routine,
    }
}

/// The arguments of a system call.
pub type Arguments = [usize; 6];

/// Where the processor is when a call of ours is in the kernel.
pub fn place() -> usize {
    routine() + processor::CALL.len()
}

/// Makes a system call: its result, or an error number below zero.
///
/// # Safety
/// Every pointer among `arguments` is valid for what the kernel reads or writes through it in call `number`. The call
/// does not unmap memory or close a file descriptor that is still in use.
pub unsafe fn call(number: usize, arguments: Arguments) -> isize {
    loop {
        // SAFETY: the routine only makes the system call, whose pointers and effects the caller guarantees.
        let result = unsafe { processor::call_through(routine(), number, arguments) };
        if room::is_lacking(result) {
            room::has_lacked(number, arguments[0]);
        }
        // A simulated process has no real signals but the library's, of which it must see nothing.
        if result != failed(errno::EINTR) || ROUTINE.get() == 0 {
            return result;
        }
    }
}

/// A call that takes numbers only, or that this module has checked.
fn checked(number: usize, arguments: Arguments) -> isize {
    // SAFETY: the callers, all in this module, pass only numbers and pointers to their own locals or borrowed
    // arguments, with the lengths of those. None of their calls changes a mapping.
    unsafe { call(number, arguments) }
}

/// Waits until the word is no longer `value`, or somebody wakes, or time is up.
pub fn futex_wait(word: &AtomicU32, value: u32, timeout: Option<Timespec>) {
    let timeout = timeout.as_ref().map_or(0, |timeout| core::ptr::from_ref(timeout) as usize);
    checked(nr::FUTEX, [word.as_ptr() as usize, abi::FUTEX_WAIT as usize, value as usize, timeout, 0, 0]);
}

/// Wakes one who waits for this word.
pub fn futex_wake(word: &AtomicU32) {
    checked(nr::FUTEX, [word.as_ptr() as usize, abi::FUTEX_WAKE as usize, 1, 0, 0, 0]);
}

/// Which of these are ready now.
pub fn poll(fds: &mut [PollFd]) -> isize {
    let now = Timespec::default();
    checked(nr::PPOLL, [fds.as_mut_ptr() as usize, fds.len(), &raw const now as usize, 0, 0, 0])
}

/// The flags of an open file.
pub fn flags(fd: i32) -> isize {
    checked(nr::FCNTL, [fd as usize, abi::F_GETFL as usize, 0, 0, 0, 0])
}

/// Whether a file descriptor is closed by `exec`.
pub(crate) fn closes_at_exec(fd: i32) -> bool {
    checked(nr::FCNTL, [fd as usize, 1, 0, 0, 0, 0]) == 1
}

/// From now on it is.
pub(crate) fn close_at_exec(fd: i32) {
    checked(nr::FCNTL, [fd as usize, 2, 1, 0, 0, 0]);
}

pub(crate) fn set_flags(fd: i32, flags: i32) {
    checked(nr::FCNTL, [fd as usize, abi::F_SETFL as usize, flags as usize, 0, 0, 0]);
}

/// A new counter of events.
pub(crate) fn counter(flags: i32) -> isize {
    checked(nr::EVENTFD2, [0, flags as usize, 0, 0, 0, 0])
}

/// The top of a new stack, below which nothing can be touched.
pub(crate) fn stack(bytes: usize) -> Option<usize> {
    /// The largest page of any system.
    const GUARD: usize = 64 << 10;
    let memory = crate::files::system::memory(GUARD + bytes)?.as_mut_ptr_range();
    // SAFETY: the memory is new, and the reference to it has ended.
    unsafe { call(nr::MPROTECT, [memory.start as usize, GUARD, 0, 0, 0, 0]) };
    Some(memory.end as usize)
}

/// Closes.
pub fn close(fd: i32) -> isize {
    checked(nr::CLOSE, [fd as usize, 0, 0, 0, 0, 0])
}

/// A connected pair of local sockets.
pub fn socketpair(kind: i32) -> Result<(i32, i32), i32> {
    let mut fds = [0_i32; 2];
    let result = checked(nr::SOCKETPAIR, [abi::AF_UNIX as usize, kind as usize, 0, fds.as_mut_ptr() as usize, 0, 0]);
    if result < 0 { Err(-result as i32) } else { Ok((fds[0], fds[1])) }
}

/// Sets an option that is a number.
pub fn set_option(fd: i32, option: i32, value: i32) {
    let arguments = [fd as usize, abi::SOL_SOCKET as usize, option as usize, &raw const value as usize, 4, 0];
    checked(nr::SETSOCKOPT, arguments);
}

/// Sends bytes without waiting.
pub fn send(fd: i32, bytes: &[u8]) -> isize {
    let flags = (abi::MSG_DONTWAIT | abi::MSG_NOSIGNAL) as usize;
    checked(nr::SENDTO, [fd as usize, bytes.as_ptr() as usize, bytes.len(), flags, 0, 0])
}

/// Writes bytes to a file.
pub fn write(fd: i32, bytes: &[u8]) -> isize {
    checked(nr::WRITE, [fd as usize, bytes.as_ptr() as usize, bytes.len(), 0, 0, 0])
}

/// Sends bytes and a file descriptor beside them, without waiting.
pub fn send_with(fd: i32, bytes: &[u8], beside: Option<i32>) -> isize {
    let mut part = IoVec { base: bytes.as_ptr().cast_mut(), len: bytes.len() };
    let mut control =
        abi::ControlFd { len: 20, level: abi::SOL_SOCKET, kind: abi::SCM_RIGHTS, fd: beside.unwrap_or(0), rest: 0 };
    let message = MsgHdr {
        name: null_mut(),
        name_len: 0,
        iov: &raw mut part,
        iov_len: 1,
        control: if beside.is_some() { (&raw mut control).cast() } else { null_mut() },
        control_len: if beside.is_some() { size_of::<abi::ControlFd>() } else { 0 },
        flags: 0,
    };
    let flags = (abi::MSG_DONTWAIT | abi::MSG_NOSIGNAL) as usize;
    checked(nr::SENDMSG, [fd as usize, &raw const message as usize, flags, 0, 0, 0])
}

/// Receives bytes and the file descriptor beside them, without waiting.
pub fn receive_with(fd: i32, bytes: &mut [u8], cloexec: bool) -> Result<(usize, Option<i32>), i32> {
    let mut part = IoVec { base: bytes.as_mut_ptr(), len: bytes.len() };
    let mut control = abi::ControlFd { len: 0, level: 0, kind: 0, fd: -1, rest: 0 };
    let mut message = MsgHdr {
        name: null_mut(),
        name_len: 0,
        iov: &raw mut part,
        iov_len: 1,
        control: (&raw mut control).cast(),
        control_len: size_of::<abi::ControlFd>(),
        flags: 0,
    };
    let flags = abi::MSG_DONTWAIT | if cloexec { abi::MSG_CMSG_CLOEXEC } else { 0 };
    let result = checked(nr::RECVMSG, [fd as usize, &raw mut message as usize, flags as usize, 0, 0, 0]);
    if result < 0 {
        return Err(-result as i32);
    }
    let has_fd = message.control_len > 0 && control.kind == abi::SCM_RIGHTS;
    Ok((result as usize, has_fd.then_some(control.fd)))
}

/// Ends the process.
pub fn exit(code: i32) -> ! {
    loop {
        checked(nr::EXIT_GROUP, [code as usize, 0, 0, 0, 0, 0]);
    }
}

/// The result of a call that this library makes up.
pub const fn failed(error: i32) -> isize {
    -(error as isize)
}

/// What a blocking call says when it would have to wait.
pub const WOULD_WAIT: isize = failed(errno::EAGAIN);
