//! Saves and recreates `epoll` instances: what they watch, and which events they have not reported yet.
//!
//! Adding a descriptor that is ready triggers an edge. So the watches without an event are added first, and their edges are
//! thrown away. Those with an event follow, in the order in which they would have been reported.

use std::{fs::File, io, os::fd::RawFd};

use dacapo_preload::abi::nr;
use rustix::{
    buffer::spare_capacity,
    event::{
        Timespec,
        epoll::{self, EventData, EventFlags},
    },
};

use super::{
    descriptors::{Holder, read_fdinfo},
    ensure, number_after,
    remote::Remote,
    system,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Watch {
    pub(super) fd: RawFd,
    events: u32,
    data: u64,
}

/// A process that can add a watch, and its descriptor of the instance.
pub(super) type Adder = (Holder, RawFd);

pub(super) struct Epoll {
    quiet: Vec<(Watch, Adder)>,
    pending: Vec<(Watch, Adder)>,
}

impl Epoll {
    /// Saves an instance, which consumes its events. `find_adder` gets the descriptor and the inode of each watch.
    pub(super) fn save(file: &File, find_adder: impl Fn(RawFd, u64) -> io::Result<Adder>) -> io::Result<Self> {
        let (mut quiet, mut pending) = (Vec::new(), Vec::new());
        for (watch, inode) in watches(file)? {
            quiet.push((watch, find_adder(watch.fd, inode)?));
        }
        for data in take_events(file, quiet.len())? {
            let before = pending.len();
            pending.extend(quiet.extract_if(.., |(watch, _)| watch.data == data));
            ensure(pending.len() == before + 1, "an event of epoll that fits several descriptors")?;
        }
        Ok(Self { quiet, pending })
    }

    /// Fills a new instance, once all processes have their descriptors.
    pub(super) fn fill(&self, file: &File, processes: &[Remote<'_>]) -> io::Result<()> {
        for (watch, adder) in &self.quiet {
            // A watch with `EPOLLONESHOT` loses even `EPOLLERR` when it fires, and only then. It is made to fire again here.
            let has_fired = watch.events & EventFlags::ERR.bits() == 0;
            let any = if has_fired { EventFlags::IN | EventFlags::OUT } else { EventFlags::empty() };
            Watch { events: watch.events | any.bits(), ..*watch }.add(file, *adder, processes)?;
        }
        take_events(file, self.quiet.len())?;
        for (watch, adder) in &self.pending {
            watch.add(file, *adder, processes)?;
        }
        let mut wanted: Vec<Watch> = self.quiet.iter().chain(&self.pending).map(|(watch, _)| *watch).collect();
        wanted.sort_unstable();
        let is_equal = watches(file)?.into_iter().map(|(watch, _)| watch).eq(wanted);
        ensure(is_equal, "a watch of epoll that has fired for the last time")
    }
}

impl Watch {
    /// The kernel knows a watch by the descriptor's number, so a process with that number has to add it.
    fn add(self, file: &File, (holder, instance): Adder, processes: &[Remote<'_>]) -> io::Result<()> {
        let Holder::Process(index) = holder else {
            let (data, events) = (EventData::new_u64(self.data), EventFlags::from_bits_retain(self.events));
            return Ok(system::with_own(self.fd, |fd| epoll::add(file, fd, data, events))?);
        };
        // `struct epoll_event` has the events first and the data last. Some architectures have padding between them.
        let mut event = [0; size_of::<libc::epoll_event>()];
        event[..4].copy_from_slice(&self.events.to_ne_bytes());
        event[size_of::<libc::epoll_event>() - 8..].copy_from_slice(&self.data.to_ne_bytes());
        let arguments = [instance, libc::EPOLL_CTL_ADD, self.fd].map(|number| number as usize);
        processes[index].call_with(nr::EPOLL_CTL, &arguments, &mut event).map(drop)
    }
}

/// Returns the watches in order, each with the inode of its file.
fn watches(file: &File) -> io::Result<Vec<(Watch, u64)>> {
    let mut all = Vec::new();
    for line in read_fdinfo(file)?.lines().filter(|line| line.starts_with("tfd:")) {
        let (fd, events) = (number_after(line, "tfd:", 10)? as RawFd, number_after(line, "events:", 16)? as u32);
        all.push((Watch { fd, events, data: number_after(line, "data:", 16)? }, number_after(line, "ino:", 16)?));
    }
    all.sort_unstable();
    Ok(all)
}

fn take_events(file: &File, watches: usize) -> io::Result<Vec<u64>> {
    let mut events = Vec::with_capacity(watches + 1);
    epoll::wait(file, spare_capacity(&mut events), Some(&Timespec::default()))?;
    Ok(events.iter().map(|event| event.data.u64()).collect())
}
