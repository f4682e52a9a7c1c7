//! Saves and recreates pipes, with their unread bytes, and `eventfd`s. Saving one consumes its content.

use std::{
    fs::{self, File},
    io::{self, Read as _, Write as _},
    os::fd::OwnedFd,
};

use rustix::{
    event::{EventfdFlags, eventfd},
    fs::{OFlags, fcntl_getfl, fcntl_setfl},
    io::ioctl_fionread,
};

use super::{
    descriptors::read_fdinfo,
    ensure, number_after,
    store::{fd_path, open_own},
    system,
};

/// With more unread bytes, it is unknown how many pages they take, and therefore when the pipe is full.
const UNREAD_MAX: u64 = 4_096;

pub(super) struct Pipe {
    size: i32,
    unread: Vec<u8>,
}

impl Pipe {
    /// Saves a pipe, given either of its ends.
    pub(super) fn save(end: &File) -> io::Result<Self> {
        ensure(fs::read_link(fd_path(end))?.is_relative(), "an open named pipe")?;
        let bytes = ioctl_fionread(end)?;
        ensure(bytes <= UNREAD_MAX, "a pipe with many unread bytes")?;
        let mut unread = vec![0; bytes as usize];
        open_own(&fd_path(end), OFlags::NONBLOCK)?.read_exact(&mut unread)?;
        Ok(Self { size: system::pipe_size(end)?, unread })
    }

    /// Returns both ends of an equal pipe.
    pub(super) fn recreate(&self) -> io::Result<[File; 2]> {
        let (reader, mut writer) = io::pipe()?;
        system::set_pipe_size(&writer, self.size)?;
        writer.write_all(&self.unread)?;
        Ok([OwnedFd::from(reader).into(), OwnedFd::from(writer).into()])
    }

    /// Returns the description with these flags. One that was opened by a path such as `/dev/stderr` has `O_LARGEFILE`.
    pub(super) fn end(ends: &[File; 2], flags: OFlags) -> io::Result<File> {
        ensure(!flags.contains(OFlags::DIRECT), "a pipe of packets")?;
        let changeable = OFlags::NONBLOCK | OFlags::APPEND;
        for end in ends {
            if fcntl_getfl(end)? - changeable == flags - changeable {
                return end.try_clone();
            }
        }
        open_own(&fd_path(&ends[0]), flags)
    }
}

/// An `eventfd`. The library also uses one as the descriptor of each simulated timer and signal source.
pub(super) struct EventFd {
    count: u64,
    flags: EventfdFlags,
}

impl EventFd {
    pub(super) fn save(mut file: &File) -> io::Result<Self> {
        let (count, mut read) = (number_after(&read_fdinfo(file)?, "eventfd-count:", 16)?, [0; 8]);
        // Older kernels do not report whether it is a semaphore. So test it: a semaphore reads as 1, however much it holds.
        fcntl_setfl(file, OFlags::NONBLOCK)?;
        file.write_all(&2_u64.to_ne_bytes())?;
        file.read_exact(&mut read)?;
        let flags = if u64::from_ne_bytes(read) == 1 { EventfdFlags::SEMAPHORE } else { EventfdFlags::empty() };
        Ok(Self { count, flags })
    }

    pub(super) fn recreate(&self) -> io::Result<File> {
        let mut file = File::from(eventfd(0, self.flags | EventfdFlags::CLOEXEC)?);
        file.write_all(&self.count.to_ne_bytes())?;
        Ok(file)
    }
}
