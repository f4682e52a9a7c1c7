//! Makes system calls inside a process that waits for its turn, and passes descriptors to it and from it.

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

use super::unsupported;
use crate::supervisor::process::Process;

/// One process of a host. Once it is frozen, calls are made in its latest forked copy.
pub(super) struct Remote<'a> {
    host: &'a str,
    pub(super) incarnation: &'a Process,
    slot: usize,
    /// The real pid of the original process.
    pub(super) pid: u32,
}

impl<'a> Remote<'a> {
    pub(super) fn all(host: &'a str, incarnation: &'a Process) -> impl Iterator<Item = Self> + use<'a> {
        incarnation.page.life().places().map(move |(slot, pid)| Self { host, incarnation, slot, pid })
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
        let mut ancillary = RecvAncillaryBuffer::new(&mut space);
        let flags = RecvFlags::DONTWAIT | RecvFlags::CMSG_CLOEXEC;
        recvmsg(self.incarnation.control_sockets()[0], &mut [IoSliceMut::new(&mut [0])], &mut ancillary, flags)?;
        let fetched = match ancillary.drain().next() {
            Some(RecvAncillaryMessage::ScmRights(mut fds)) => fds.next(),
            _ => None,
        };
        fetched.map(File::from).ok_or_else(|| unsupported("too many open files"))
    }

    /// Gives the process a descriptor for the duration of `work`, which gets the descriptor's number in that process.
    pub(super) fn lend<T>(&self, file: impl AsFd, work: impl FnOnce(usize) -> io::Result<T>) -> io::Result<()> {
        let fds = [file.as_fd()];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut ancillary = SendAncillaryBuffer::new(&mut space);
        ancillary.push(SendAncillaryMessage::ScmRights(&fds));
        sendmsg(self.incarnation.control_sockets()[0], &[IoSlice::new(&[0])], &mut ancillary, SendFlags::DONTWAIT)?;
        let fd = self.order(Order::Receive)?;
        work(fd)?;
        self.call(nr::CLOSE, &[fd]).map(drop)
    }

    fn order_with(&self, order: Order, buffer: &mut [u8]) -> io::Result<usize> {
        let result = self.incarnation.page.life().order(self.slot, order, buffer);
        usize::try_from(result).map_err(|_| {
            let name = match order {
                Order::Call(number, _) | Order::CallWithBuffer(number, ..) => {
                    nr::call(number).map_or("a call", |it| it.0)
                }
                Order::Freeze | Order::Fork => "fork",
                _ => "passing a descriptor",
            };
            unsupported(format!("{} fails: {}", name.to_lowercase(), io::Error::from_raw_os_error(-result as i32)))
        })
    }
}

fn padded(arguments: &[usize]) -> Arguments {
    let mut all = [0; 6];
    all[..arguments.len()].copy_from_slice(arguments);
    all
}
