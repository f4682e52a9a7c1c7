//! Sends orders and replies over the socket of a paused run, as lines of JSON with file descriptors attached.

use std::{
    io::{self, Write as _},
    mem::MaybeUninit,
    os::{
        fd::{BorrowedFd, OwnedFd},
        unix::net::UnixStream,
    },
    time::Duration,
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::retry_on_intr,
    net::{
        RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
        recvmsg, sendmsg,
    },
};
use serde::{Serialize, de::DeserializeOwned};

pub(crate) fn send(mut socket: &UnixStream, message: &impl Serialize, fds: &[BorrowedFd<'_>]) -> io::Result<()> {
    socket.write_all(&serde_json::to_vec(message)?)?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(fds));
    sendmsg(socket, &[io::IoSlice::new(b"\n")], &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Receives one message. It reads byte by byte, so that it consumes nothing of the next.
pub(crate) fn receive<T: DeserializeOwned>(socket: &UnixStream) -> io::Result<(T, Vec<OwnedFd>)> {
    let (mut line, mut fds, mut byte) = (Vec::new(), Vec::new(), [0]);
    while byte != *b"\n" {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let read = || recvmsg(socket, &mut [io::IoSliceMut::new(&mut byte)], &mut control, RecvFlags::CMSG_CLOEXEC);
        if retry_on_intr(read)?.bytes == 0 {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        if let Some(RecvAncillaryMessage::ScmRights(rights)) = control.drain().next() {
            fds.extend(rights);
        }
        line.extend(byte);
    }
    Ok((serde_json::from_slice(&line)?, fds))
}

/// Whether data arrives, or the other side closes, within this real time.
pub(crate) fn is_readable(socket: &UnixStream, within: Duration) -> bool {
    let within = Timespec::try_from(within).unwrap_or_default();
    poll(&mut [PollFd::new(socket, PollFlags::IN)], Some(&within)).is_ok_and(|ready| ready > 0)
}
