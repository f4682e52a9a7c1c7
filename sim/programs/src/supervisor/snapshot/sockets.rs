//! Saves and recreates Unix sockets, including those of the simulated network: their names, peers, options and unread bytes.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File},
    io::{self, IoSliceMut},
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use rustix::{
    io::{Errno, ioctl_fionread},
    net::{
        self, AddressFamily, RecvAncillaryBuffer, RecvFlags, ReturnFlags, SendFlags, Shutdown, SocketAddrUnix,
        SocketFlags, SocketType, netlink, sockopt,
    },
};

use super::{descriptors::readiness, ensure, store::fd_path, system, tree::Tree, unsupported};

/// The options that have an effect on a Unix socket, or that programs set on any socket.
const OPTIONS: [i32; 10] = [
    libc::SO_SNDBUF,
    libc::SO_RCVBUF,
    libc::SO_RCVLOWAT,
    libc::SO_RCVTIMEO,
    libc::SO_SNDTIMEO,
    libc::SO_LINGER,
    libc::SO_REUSEADDR,
    libc::SO_KEEPALIVE,
    libc::SO_PASSCRED,
    libc::SO_TIMESTAMP,
];

/// All sockets of a run, by their inodes.
#[derive(Default)]
pub(super) struct Sockets(BTreeMap<u64, Socket>);

struct Socket {
    kind: SocketType,
    diagnosis: Diagnosis,
    /// The file through which others reach it.
    path: Option<PathBuf>,
    options: Vec<[i32; 4]>,
    queued_bytes: i32,
    /// Its peer was closed with unread bytes, and the reset has not been reported yet.
    is_reset: bool,
    unread: Vec<Vec<u8>>,
}

/// What `sock_diag` says of a socket.
#[derive(Default)]
struct Diagnosis {
    name: Vec<u8>,
    file: Option<u64>,
    /// The inode of its peer, or 0 if the peer is closed.
    peer: Option<u64>,
    backlog: Option<i32>,
    shutdown: Option<Shutdown>,
}

impl Sockets {
    /// Saves everything about a socket that can be read without affecting its peer.
    pub(super) fn add(&mut self, inode: u64, file: &File, tree: &Tree) -> io::Result<()> {
        ensure(sockopt::socket_domain(file)? == AddressFamily::UNIX, "a socket of an unknown family")?;
        let diagnosis = Diagnosis::query(inode).ok_or_else(|| unsupported("a kernel without `unix_diag`"))?;
        let mut path = None;
        if diagnosis.peer.is_none() {
            let has_callers = readiness(file)?.contains(rustix::event::PollFlags::IN);
            ensure(!has_callers, "a Unix socket at which a connection or a datagram waits")?;
            path = diagnosis.file.and_then(|file| tree.path_of(file)).map(Path::to_owned);
            ensure(path.is_some() == diagnosis.file.is_some(), "a Unix socket whose file is deleted")?;
        }
        let socket = Socket {
            kind: sockopt::socket_type(file)?,
            diagnosis,
            path,
            options: OPTIONS.iter().map(|name| system::option(file, *name)).collect::<io::Result<_>>()?,
            queued_bytes: system::queued_bytes(file)?,
            is_reset: sockopt::socket_error(file)?.is_err(),
            unread: Vec::new(),
        };
        self.0.insert(inode, socket);
        Ok(())
    }

    /// Takes the unread bytes of a socket. All sockets must have been added before.
    pub(super) fn drain(&mut self, inode: u64, file: &File) -> io::Result<()> {
        let Some(socket) = self.0.get_mut(&inode).filter(|it| it.diagnosis.peer.is_some()) else { return Ok(()) };
        loop {
            let mut bytes = vec![0; ioctl_fionread(file)? as usize + 1];
            let parts = &mut [IoSliceMut::new(&mut bytes)];
            let message = match net::recvmsg(file, parts, &mut RecvAncillaryBuffer::default(), RecvFlags::DONTWAIT) {
                Err(Errno::AGAIN) => return Ok(()),
                message => message?,
            };
            ensure(!message.flags.contains(ReturnFlags::CTRUNC), "a connection or a descriptor that is on its way")?;
            if message.bytes == 0 && socket.diagnosis.shutdown.is_some() {
                return Ok(());
            }
            bytes.truncate(message.bytes);
            socket.unread.push(bytes);
        }
    }

    /// Creates equal sockets, and returns them by the inodes of the originals.
    pub(super) fn recreate(&self, tree: &Tree) -> io::Result<BTreeMap<u64, File>> {
        let mut created = BTreeMap::new();
        // Connections come first, since they borrow the names of their listeners.
        for (inode, socket) in &self.0 {
            let Some(peer) = socket.diagnosis.peer.filter(|_| !created.contains_key(inode)) else { continue };
            let other = self.0.get(&peer).filter(|other| other.diagnosis.peer == Some(*inode));
            ensure(other.is_some() || peer == 0, "a Unix socket whose peer is not connected to it")?;
            let [near, far] = socket.make_connection(other, tree)?;
            created.insert(*inode, near);
            created.extend(other.map(|_| (peer, far)));
        }
        for (inode, socket) in &self.0 {
            if socket.diagnosis.peer.is_none() {
                created.insert(*inode, socket.make_unconnected(tree)?);
            }
            if let Some(how) = socket.diagnosis.shutdown {
                net::shutdown(&created[inode], how)?;
            }
            // The kernel charges each message separately, which decides when the socket is full.
            let is_as_full = system::queued_bytes(&created[inode])? == socket.queued_bytes;
            ensure(is_as_full, "a socket with several unread messages")?;
        }
        Ok(created)
    }
}

impl Socket {
    /// Returns this socket and its peer. Without `peer`, the caller drops the far end, which closes it.
    fn make_connection(&self, peer: Option<&Self>, tree: &Tree) -> io::Result<[File; 2]> {
        let (near, far) = match (self.has_name(), peer.filter(|peer| peer.has_name())) {
            (false, None) => {
                let (near, far) = net::socketpair(AddressFamily::UNIX, self.kind, SocketFlags::CLOEXEC, None)?;
                (near.into(), far.into())
            }
            (true, None) => self.make_accepted(tree)?,
            (false, Some(peer)) => peer.make_accepted(tree).map(|(far, near)| (near, far))?,
            (true, Some(_)) => return Err(unsupported("a connection between two Unix sockets with names")),
        };
        self.set_options(&near)?;
        if let Some(peer) = peer {
            peer.set_options(&far)?;
            send_all(&near, &peer.unread)?;
        } else if self.is_reset {
            // Closing the far end with a byte unread causes the reset.
            send_all(&near, &[vec![0]])?;
        }
        send_all(&far, &self.unread)?;
        Ok([near, far])
    }

    /// Returns a socket with this one's name, and its caller.
    fn make_accepted(&self, tree: &Tree) -> io::Result<(File, File)> {
        ensure(self.kind != SocketType::DGRAM, "a connected Unix socket for datagrams that has a name")?;
        let (listener, caller) = (self.new_socket()?, self.new_socket()?);
        self.bind(&listener, tree, |address| {
            net::listen(&listener, 1)?;
            net::connect(&caller, address)
        })?;
        Ok((net::accept_with(&listener, SocketFlags::CLOEXEC)?.into(), caller))
    }

    fn make_unconnected(&self, tree: &Tree) -> io::Result<File> {
        let socket = self.new_socket()?;
        self.set_options(&socket)?;
        if self.has_name() {
            self.bind(&socket, tree, |_| Ok(()))?;
        }
        if let Some(backlog) = self.diagnosis.backlog {
            net::listen(&socket, backlog)?;
        }
        Ok(socket)
    }

    /// Gives a socket this one's name and file, and calls `then` while the name leads to it. The library binds to
    /// `/proc/self/fd/N/…`, where programs see only what follows the folder's descriptor.
    fn bind(&self, socket: &File, tree: &Tree, then: impl Fn(&SocketAddrUnix) -> Result<(), Errno>) -> io::Result<()> {
        let bind_to = |address| net::bind(socket, &address).and_then(|()| then(&address));
        let name = &self.diagnosis.name;
        if let Some(name) = name.strip_prefix(&[0]) {
            return Ok(bind_to(SocketAddrUnix::new_abstract_name(name)?)?);
        }
        let rest =
            name.strip_prefix(b"/proc/self/fd/").ok_or_else(|| unsupported("a Unix socket outside of the disks"))?;
        let rest: Vec<u8> = rest.iter().copied().skip_while(u8::is_ascii_digit).take_while(|byte| *byte != 0).collect();
        // No machine has this name, and the next rollback removes it.
        let scratch = tree.root.join(".sockets");
        fs::create_dir_all(&scratch)?;
        let folder = File::open(scratch)?;
        let mut bound = fd_path(&folder).into_os_string();
        bound.push(OsStr::from_bytes(&rest));
        bind_to(SocketAddrUnix::new(&bound)?)?;
        let Some(path) = &self.path else { return fs::remove_file(bound) };
        fs::rename(bound, path)?;
        tree.restore_status(path)
    }

    fn has_name(&self) -> bool {
        !self.diagnosis.name.is_empty()
    }

    fn new_socket(&self) -> io::Result<File> {
        Ok(net::socket_with(AddressFamily::UNIX, self.kind, SocketFlags::CLOEXEC, None)?.into())
    }

    fn set_options(&self, socket: &File) -> io::Result<()> {
        for (name, value) in OPTIONS.into_iter().zip(&self.options) {
            if system::option(socket, name)? != *value {
                // The kernel doubles the buffer sizes that it is given.
                let is_doubled = matches!(name, libc::SO_SNDBUF | libc::SO_RCVBUF);
                system::set_option(socket, name, if is_doubled { value.map(|it| it / 2) } else { *value })?;
                ensure(system::option(socket, name)? == *value, "a socket option that cannot be set again")?;
            }
        }
        Ok(())
    }
}

fn send_all(socket: &File, messages: &[Vec<u8>]) -> io::Result<()> {
    for message in messages {
        let sent = net::send(socket, message, SendFlags::DONTWAIT | SendFlags::NOSIGNAL);
        ensure(sent == Ok(message.len()), "a socket that is full")?;
    }
    Ok(())
}

impl Diagnosis {
    /// The numbers are those of `linux/unix_diag.h`.
    fn query(inode: u64) -> Option<Self> {
        const BY_FAMILY: u32 = 20;
        const IS_REQUEST: u32 = 1 << 16;
        const SHOW_NAME_FILE_PEER_AND_QUEUES: u32 = 0x17;
        const LISTENS: u8 = 10;
        const NAME: u32 = 0;
        const FILE: u32 = 1;
        const PEER: u32 = 2;
        const QUEUES: u32 = 4;
        const SHUTDOWN: u32 = 6;
        let word = |bytes: &[u8], nth: usize| bytes.as_chunks().0.get(nth).copied().map(u32::from_le_bytes);
        // `nlmsghdr`: the length of the whole message, its type and flags, a sequence number, and a port id.
        let header = [40, BY_FAMILY | IS_REQUEST, 0, 0];
        // `unix_diag_req`: the family, all states, the inode, what to show, and no cookie.
        let request = [libc::AF_UNIX as u32, !0, inode.try_into().ok()?, SHOW_NAME_FILE_PEER_AND_QUEUES, !0, !0];
        let request: Vec<u8> = header.into_iter().chain(request).flat_map(u32::to_le_bytes).collect();
        let kernel = net::socket(AddressFamily::NETLINK, SocketType::RAW, Some(netlink::SOCK_DIAG)).ok()?;
        net::send(&kernel, &request, SendFlags::empty()).ok()?;
        let mut response = [0; 512];
        let (length, _) = net::recv(&kernel, &mut response, RecvFlags::DONTWAIT).ok()?;
        if word(&response, 1)? & 0xffff != BY_FAMILY {
            return None;
        }
        // After the 16 bytes of `nlmsghdr` come the 16 of `unix_diag_msg`, whose third is the state. Then come the
        // attributes, each with its length and its type in two bytes each, and then its value.
        let (state, mut attributes) = (response[18], response.get(32..length)?);
        let mut found = Self::default();
        while let Some(head) = word(attributes, 0) {
            let length = (head & 0xffff) as usize;
            let value = attributes.get(4..length)?;
            match (head >> 16, value) {
                (NAME, _) => found.name = value.to_vec(),
                (FILE, _) => found.file = Some(word(value, 0)?.into()),
                (PEER, _) => found.peer = Some(word(value, 0)?.into()),
                (QUEUES, _) if state == LISTENS => found.backlog = Some(word(value, 1)? as i32),
                (SHUTDOWN, [1]) => found.shutdown = Some(Shutdown::Read),
                (SHUTDOWN, [2]) => found.shutdown = Some(Shutdown::Write),
                (SHUTDOWN, [3]) => found.shutdown = Some(Shutdown::Both),
                _ => {}
            }
            attributes = attributes.get(length.next_multiple_of(4)..)?;
        }
        Some(found)
    }
}
