//! Pipes with their unread bytes, and counters of events. Saving one uses it up.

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
    descriptors::info_of,
    ensure, number_after,
    store::{link_to, open_own},
    system,
};

/// Of more unread bytes it is not known how many pages they take, and so when the pipe is full.
const UNREAD_MAX: u64 = 4_096;

pub(super) struct Pipe {
    size: i32,
    unread: Vec<u8>,
}

impl Pipe {
    /// Saves the pipe of which this is either end.
    pub(super) fn take(end: &File) -> io::Result<Self> {
        ensure(fs::read_link(link_to(end))?.is_relative(), "an open named pipe")?;
        let bytes = ioctl_fionread(end)?;
        ensure(bytes <= UNREAD_MAX, "a pipe with many unread bytes")?;
        let mut unread = vec![0; bytes as usize];
        open_own(&link_to(end), OFlags::NONBLOCK)?.read_exact(&mut unread)?;
        Ok(Self { size: system::pipe_size(end)?, unread })
    }

    /// Returns both ends of an equal pipe.
    pub(super) fn make(&self) -> io::Result<[File; 2]> {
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
        open_own(&link_to(&ends[0]), flags)
    }
}

/// An `eventfd`. The library's timers and signals have one in the place of their descriptors.
pub(super) struct Counter {
    count: u64,
    flags: EventfdFlags,
}

impl Counter {
    pub(super) fn take(mut file: &File) -> io::Result<Self> {
        let (count, mut read) = (number_after(&info_of(file)?, "eventfd-count:", 16)?, [0; 8]);
        // Older kernels do not say whether it is a semaphore. One gives 1, however much it holds.
        fcntl_setfl(file, OFlags::NONBLOCK)?;
        file.write_all(&2_u64.to_ne_bytes())?;
        file.read_exact(&mut read)?;
        let flags = if u64::from_ne_bytes(read) == 1 { EventfdFlags::SEMAPHORE } else { EventfdFlags::empty() };
        Ok(Self { count, flags })
    }

    pub(super) fn make(&self) -> io::Result<File> {
        let mut file = File::from(eventfd(0, self.flags | EventfdFlags::CLOEXEC)?);
        file.write_all(&self.count.to_ne_bytes())?;
        Ok(file)
    }
}
