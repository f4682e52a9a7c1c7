//! Real system calls, all made from a single instruction. The seccomp filter allows calls from that address, and traps the
//! same calls from everywhere else.

use core::{ptr::null_mut, sync::atomic::AtomicU32};

use crate::{
    abi::{self, IoVec, MsgHdr, PollFd, Timespec, errno, nr},
    files::room,
    processor,
    turn_cell::TurnCell,
};

const F_GETFD: usize = 1;
const F_SETFD: usize = 2;
const FD_CLOEXEC: usize = 1;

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

/// Returns the instruction address that the filter sees for this library's own calls.
pub(crate) fn place() -> usize {
    routine() + processor::CALL.len()
}

/// Makes a system call. Returns its result, or a negated `errno`.
///
/// # Safety
/// Every pointer among `arguments` is valid for what the kernel reads or writes through it in call `number`. The call
/// does not unmap memory or close a file descriptor that is still in use.
pub(crate) unsafe fn call(number: usize, arguments: Arguments) -> isize {
    loop {
        // SAFETY: the routine only makes the system call, whose pointers and effects the caller guarantees.
        let result = unsafe { processor::call_through(routine(), number, arguments) };
        if room::is_out_of_space(result) {
            room::on_out_of_space(number, arguments[0]);
        }
        // Retries on `EINTR`: all real signals of a simulated process are the library's, and the program must not notice them.
        // A process without a gate is not simulated.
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

/// Waits until the futex is woken or the timeout expires. Returns at once if `word` is not `value`.
pub(crate) fn futex_wait(word: &AtomicU32, value: u32, timeout: Option<Timespec>) {
    let timeout = timeout.as_ref().map_or(0, |timeout| core::ptr::from_ref(timeout) as usize);
    checked(nr::FUTEX, [word.as_ptr() as usize, abi::FUTEX_WAIT as usize, value as usize, timeout, 0, 0]);
}

/// Wakes one waiter of this futex.
pub(crate) fn futex_wake(word: &AtomicU32) {
    checked(nr::FUTEX, [word.as_ptr() as usize, abi::FUTEX_WAKE as usize, 1, 0, 0, 0]);
}

/// Polls the descriptors without waiting.
pub(crate) fn poll(fds: &mut [PollFd]) -> isize {
    let now = Timespec::default();
    checked(nr::PPOLL, [fds.as_mut_ptr() as usize, fds.len(), &raw const now as usize, 0, 0, 0])
}

/// The flags of an open file.
pub(crate) fn flags(fd: i32) -> isize {
    checked(nr::FCNTL, [fd as usize, abi::F_GETFL as usize, 0, 0, 0, 0])
}

/// Whether a file descriptor is closed by `exec`.
pub(crate) fn is_cloexec(fd: i32) -> bool {
    checked(nr::FCNTL, [fd as usize, F_GETFD, 0, 0, 0, 0]) == FD_CLOEXEC as isize
}

/// Marks a file descriptor to be closed by `exec`.
pub(crate) fn set_cloexec(fd: i32) {
    checked(nr::FCNTL, [fd as usize, F_SETFD, FD_CLOEXEC, 0, 0, 0]);
}

pub(crate) fn set_flags(fd: i32, flags: i32) {
    checked(nr::FCNTL, [fd as usize, abi::F_SETFL as usize, flags as usize, 0, 0, 0]);
}

/// Creates an `eventfd`.
pub(crate) fn eventfd(flags: i32) -> isize {
    checked(nr::EVENTFD2, [0, flags as usize, 0, 0, 0, 0])
}

/// Maps a new stack above a guard page, and returns its top.
pub(crate) fn map_stack(bytes: usize) -> Option<usize> {
    /// The largest page of any system.
    const GUARD: usize = 64 << 10;
    let memory = crate::files::system::memory(GUARD + bytes)?.as_mut_ptr_range();
    // SAFETY: the memory is new, and the reference to it has ended.
    unsafe { call(nr::MPROTECT, [memory.start as usize, GUARD, 0, 0, 0, 0]) };
    Some(memory.end as usize)
}

/// Closes a file descriptor.
pub(crate) fn close(fd: i32) -> isize {
    checked(nr::CLOSE, [fd as usize, 0, 0, 0, 0, 0])
}

/// A connected pair of local sockets.
pub(crate) fn socketpair(kind: i32) -> Result<(i32, i32), i32> {
    let mut fds = [0_i32; 2];
    let result = checked(nr::SOCKETPAIR, [abi::AF_UNIX as usize, kind as usize, 0, fds.as_mut_ptr() as usize, 0, 0]);
    if result < 0 { Err(-result as i32) } else { Ok((fds[0], fds[1])) }
}

/// Sets an option that is a number.
pub(crate) fn set_option(fd: i32, option: i32, value: i32) {
    let arguments = [fd as usize, abi::SOL_SOCKET as usize, option as usize, &raw const value as usize, 4, 0];
    checked(nr::SETSOCKOPT, arguments);
}

/// Sends bytes without waiting.
pub(crate) fn send(fd: i32, bytes: &[u8]) -> isize {
    let flags = (abi::MSG_DONTWAIT | abi::MSG_NOSIGNAL) as usize;
    checked(nr::SENDTO, [fd as usize, bytes.as_ptr() as usize, bytes.len(), flags, 0, 0])
}

/// Writes bytes to a file.
pub(crate) fn write(fd: i32, bytes: &[u8]) -> isize {
    checked(nr::WRITE, [fd as usize, bytes.as_ptr() as usize, bytes.len(), 0, 0, 0])
}

/// Sends bytes without waiting, and passes a file descriptor with them if one is given.
pub(crate) fn send_with(fd: i32, bytes: &[u8], passed: Option<i32>) -> isize {
    let mut part = IoVec { base: bytes.as_ptr().cast_mut(), len: bytes.len() };
    // The length is that of a `cmsghdr`, 16 bytes, and one descriptor.
    let mut control =
        abi::ControlFd { len: 20, level: abi::SOL_SOCKET, kind: abi::SCM_RIGHTS, fd: passed.unwrap_or(0), rest: 0 };
    let message = MsgHdr {
        name: null_mut(),
        name_len: 0,
        iov: &raw mut part,
        iov_len: 1,
        control: if passed.is_some() { (&raw mut control).cast() } else { null_mut() },
        control_len: if passed.is_some() { size_of::<abi::ControlFd>() } else { 0 },
        flags: 0,
    };
    let flags = (abi::MSG_DONTWAIT | abi::MSG_NOSIGNAL) as usize;
    checked(nr::SENDMSG, [fd as usize, &raw const message as usize, flags, 0, 0, 0])
}

/// Receives bytes without waiting. Returns their count, and the file descriptor that was passed with them, if any.
pub(crate) fn receive_with(fd: i32, bytes: &mut [u8], cloexec: bool) -> Result<(usize, Option<i32>), i32> {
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
pub(crate) fn exit(code: i32) -> ! {
    loop {
        checked(nr::EXIT_GROUP, [code as usize, 0, 0, 0, 0, 0]);
    }
}

/// Returns the result of a system call that has failed with this `errno`.
pub(crate) const fn failed(error: i32) -> isize {
    -(error as isize)
}

/// The result of a non-blocking call that would have to wait.
pub(crate) const WOULD_WAIT: isize = failed(errno::EAGAIN);
