//! The system calls of snapshots for which there is no safe function.

use std::{
    io,
    os::fd::{AsFd, AsRawFd as _, BorrowedFd, RawFd},
};

/// Returns the child's pid, or 0 in the child.
pub(super) fn fork() -> io::Result<u32> {
    // SAFETY: a supervisor starts no thread, so no other thread holds a lock that the child needs.
    checked(unsafe { libc::fork() }).map(i32::cast_unsigned)
}

/// Ends the supervisor of a branch. It runs no destructors, since the disks belong to the keeper.
pub(in crate::supervisor) fn exit(code: i32) -> ! {
    // SAFETY: `_exit` takes a number.
    unsafe { libc::_exit(code) }
}

/// Returns whether this is an open descriptor that `exec` closes.
pub(super) fn closes_at_exec(fd: RawFd) -> bool {
    // SAFETY: the call takes numbers, and changes nothing.
    unsafe { libc::fcntl(fd, libc::F_GETFD) == libc::FD_CLOEXEC }
}

/// Lends a descriptor that the frozen run owns.
pub(super) fn with_own<T>(fd: RawFd, work: impl FnOnce(BorrowedFd<'_>) -> T) -> T {
    // SAFETY: the number was open when the run was frozen, and the run closes nothing while a snapshot borrows it.
    work(unsafe { BorrowedFd::borrow_raw(fd) })
}

/// Makes a descriptor that the frozen run owns refer to another open file description.
pub(super) fn replace_own(fd: RawFd, new: impl AsFd) -> io::Result<()> {
    // SAFETY: the call takes numbers. `fd` stays open, so its owner can still use and close it.
    checked(unsafe { libc::dup3(new.as_fd().as_raw_fd(), fd, libc::O_CLOEXEC) }).map(drop)
}

pub(super) fn pipe_size(pipe: impl AsFd) -> io::Result<i32> {
    // SAFETY: the call takes numbers.
    checked(unsafe { libc::fcntl(pipe.as_fd().as_raw_fd(), libc::F_GETPIPE_SZ) })
}

pub(super) fn set_pipe_size(pipe: impl AsFd, bytes: i32) -> io::Result<()> {
    // SAFETY: the call takes numbers.
    checked(unsafe { libc::fcntl(pipe.as_fd().as_raw_fd(), libc::F_SETPIPE_SZ, bytes) }).map(drop)
}

/// Returns the value of an option at the level `SOL_SOCKET`, followed by zeros.
pub(super) fn option(socket: impl AsFd, name: i32) -> io::Result<[i32; 4]> {
    let (fd, mut value, mut length) = (socket.as_fd().as_raw_fd(), [0; 4], 16);
    // SAFETY: the kernel writes at most `length` bytes to the local `value`, which is that large.
    checked(unsafe { libc::getsockopt(fd, libc::SOL_SOCKET, name, value.as_mut_ptr().cast(), &raw mut length) })?;
    Ok(value)
}

pub(super) fn set_option(socket: impl AsFd, name: i32, value: [i32; 4]) -> io::Result<()> {
    let fd = socket.as_fd().as_raw_fd();
    // SAFETY: the kernel reads at most the 16 bytes of the local `value`.
    checked(unsafe { libc::setsockopt(fd, libc::SOL_SOCKET, name, value.as_ptr().cast(), 16) }).map(drop)
}

/// Returns how much of a socket's send buffer is in use.
pub(super) fn queued_bytes(socket: impl AsFd) -> io::Result<i32> {
    let mut bytes = 0;
    // SAFETY: the kernel writes one `int` to the local `bytes`.
    checked(unsafe { libc::ioctl(socket.as_fd().as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) })?;
    Ok(bytes)
}

fn checked(result: i32) -> io::Result<i32> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}
