//! System calls in a process that waits for its turn, and descriptors that go to it or come from it.

use std::{
    fs::File,
    io::{self, IoSlice, IoSliceMut},
    mem::MaybeUninit,
    os::fd::{AsFd, RawFd},
};

use dacapo_preload::{abi::nr, orders::Order, raw::Arguments};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg,
};

use super::unknown;
use crate::supervisor::process::Process;

/// A process of a life. Once it is frozen, calls are made in its latest copy.
pub(super) struct Remote<'a> {
    host: &'a str,
    pub(super) life: &'a Process,
    place: usize,
    /// The kernel's number of the original.
    pub(super) pid: u32,
}

impl<'a> Remote<'a> {
    pub(super) fn all(host: &'a str, life: &'a Process) -> impl Iterator<Item = Self> + use<'a> {
        life.page.life().places().map(move |(place, pid)| Self { host, life, place, pid })
    }

    /// Adds the host's name to an error.
    pub(super) fn blame(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("{error}, in {}", self.host))
    }

    pub(super) fn order(&self, order: Order) -> io::Result<usize> {
        self.order_with(order, &mut [])
    }

    pub(super) fn call(&self, number: usize, arguments: &[usize]) -> io::Result<usize> {
        self.order(Order::Call(number, padded(arguments)))
    }

    /// Makes a call whose last argument, after these, points to a copy of the buffer.
    pub(super) fn call_with(&self, number: usize, arguments: &[usize], buffer: &mut [u8]) -> io::Result<usize> {
        self.order_with(Order::CallWithBuffer(number, padded(arguments), arguments.len()), buffer)
    }

    /// Returns the open file description behind one of its descriptors.
    pub(super) fn fetch(&self, fd: RawFd) -> io::Result<File> {
        self.order(Order::Send(fd))?;
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut beside = RecvAncillaryBuffer::new(&mut space);
        let flags = RecvFlags::DONTWAIT | RecvFlags::CMSG_CLOEXEC;
        recvmsg(self.life.control_sockets()[0], &mut [IoSliceMut::new(&mut [0])], &mut beside, flags)?;
        let fetched = match beside.drain().next() {
            Some(RecvAncillaryMessage::ScmRights(mut fds)) => fds.next(),
            _ => None,
        };
        fetched.map(File::from).ok_or_else(|| unknown("too many open files"))
    }

    /// Gives it a descriptor for the time of `work`, which gets its number there.
    pub(super) fn lend<T>(&self, file: impl AsFd, work: impl FnOnce(usize) -> io::Result<T>) -> io::Result<()> {
        let fds = [file.as_fd()];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut beside = SendAncillaryBuffer::new(&mut space);
        beside.push(SendAncillaryMessage::ScmRights(&fds));
        sendmsg(self.life.control_sockets()[0], &[IoSlice::new(&[0])], &mut beside, SendFlags::DONTWAIT)?;
        let fd = self.order(Order::Receive)?;
        work(fd)?;
        self.call(nr::CLOSE, &[fd]).map(drop)
    }

    fn order_with(&self, order: Order, buffer: &mut [u8]) -> io::Result<usize> {
        let result = self.life.page.life().order(self.place, order, buffer);
        usize::try_from(result).map_err(|_| {
            let name = match order {
                Order::Call(number, _) | Order::CallWithBuffer(number, ..) => {
                    nr::call(number).map_or("a call", |it| it.0)
                }
                Order::Freeze | Order::Fork => "fork",
                _ => "passing a descriptor",
            };
            unknown(format!("{} fails: {}", name.to_lowercase(), io::Error::from_raw_os_error(-result as i32)))
        })
    }
}

fn padded(arguments: &[usize]) -> Arguments {
    let mut all = [0; 6];
    all[..arguments.len()].copy_from_slice(arguments);
    all
}
