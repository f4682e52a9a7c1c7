//! The generated files in `/proc`, `/sys` and `/dev` that a container has. An installed program has only the socket tables.
//!
//! Every Linux has their folders, but not always the files: it may lack IPv6, or have control groups of version 1. So the
//! kernel is never asked about them. Where it needs a path, it gets [`PLACEHOLDER`].

use super::{
    cgroup,
    made_up::{
        self,
        Content::{self, Text, Written},
    },
    mount_lists,
    paths::{is_in, link_of},
    processes,
    system::{self, Status, done, last_name},
    translation::{KernelPath, folder_of},
};
use crate::{
    abi::{self, AF_INET, AF_INET6, SOCK_DGRAM, SOCK_STREAM, errno},
    descriptors::kind::terminal,
    routes, runtime,
    sockets::listing,
    threads,
};

/// A regular file of size 0, which every Linux has.
pub(super) const PLACEHOLDER: &[u8] = b"/proc/version";

/// The type and permissions of all these files except the terminal.
pub(super) const REGULAR: u32 = abi::S_IFREG | 0o444;

const PROC_FILES: &[(&str, Content)] = &[("cgroups", Text(cgroup::CONTROLLERS))];

const PROCESS_FILES: &[(&str, Content)] = &[
    ("cpuset", Text("/\n")),
    ("mountinfo", Written(mount_lists::write_mountinfo)),
    ("mounts", Written(mount_lists::write_mounts)),
];

const NETWORK_FILES: &[(&str, Content)] = &[
    ("dev", Text(TRAFFIC)),
    // With any address here, Java would assume that IPv6 works between hosts.
    ("if_inet6", Text("")),
    ("route", Written(routes::write)),
];

const SOCKET_TABLES: &[(&str, Content)] = &[
    ("tcp", Written(|fd| listing::write(fd, AF_INET, SOCK_STREAM))),
    ("tcp6", Written(|fd| listing::write(fd, AF_INET6, SOCK_STREAM))),
    ("udp", Written(|fd| listing::write(fd, AF_INET, SOCK_DGRAM))),
    ("udp6", Written(|fd| listing::write(fd, AF_INET6, SOCK_DGRAM))),
];

const TRAFFIC: &str = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo:       0       0    0    0    0     0          0         0        0       0    0    0    0     0       0          0
  eth0:       0       0    0    0    0     0          0         0        0       0    0    0    0     0       0          0
";

const TERMINALS: [&[u8]; 2] = [terminal::PATH.as_bytes(), b"/dev/tty"];

/// A generated file.
#[derive(Clone, Copy)]
pub(super) enum File {
    Regular(Content),
    Terminal,
}

impl File {
    pub(super) fn at(path: &[u8]) -> Option<Self> {
        let wanted = last_name(path);
        files_in(folder_of(path)).find(|(name, _)| *name == wanted).map(|(_, file)| file)
    }

    pub(super) fn open(self, path: &[u8], flags: i32) -> Result<isize, i32> {
        match self {
            _ if flags & abi::O_DIRECTORY != 0 => Err(errno::ENOTDIR),
            Self::Terminal => terminal::open(flags),
            Self::Regular(_) if flags & (abi::O_WRONLY | abi::O_RDWR) != 0 => Err(errno::EROFS),
            Self::Regular(content) => {
                // `fstat` recognises it by its mode, and finds its path in its name.
                let fd = done(made_up::named_file(&KernelPath::of(&[path]), |fd| content.write(fd)))?;
                system::set_mode(link_of(fd as i32).as_text(), REGULAR);
                Ok(fd)
            }
        }
    }

    /// `access`
    pub(super) fn allows(self, what: i32) -> Result<isize, i32> {
        let granted = (self.mode() >> 6 & 0o7) as i32;
        if what & !granted == 0 { Ok(0) } else { Err(errno::EACCES) }
    }

    pub(super) const fn mode(self) -> u32 {
        match self {
            Self::Regular(_) => REGULAR,
            Self::Terminal => terminal::MODE,
        }
    }
}

/// Returns the generated files in a folder, with their names.
pub(super) fn files_in(folder: &[u8]) -> impl Iterator<Item = (&'static [u8], File)> {
    let regular = match folder {
        _ if !runtime::is_on() => &[],
        b"/proc" => PROC_FILES,
        cgroup::FOLDER => cgroup::FILES,
        _ if is_net_folder(folder) => NETWORK_FILES,
        _ if matches!(processes::of(folder), Some((_, b""))) => PROCESS_FILES,
        _ => &[],
    };
    let tables = if has_sockets(folder) { SOCKET_TABLES } else { &[] };
    let regular = regular.iter().chain(tables).map(|(name, content)| (name.as_bytes(), File::Regular(*content)));
    let terminals = TERMINALS.into_iter().filter(move |path| terminal::exists() && folder_of(path) == folder);
    regular.chain(terminals.map(|path| (last_name(path), File::Terminal)))
}

/// Returns whether a folder is visible only because it leads to generated files.
pub(super) fn is_folder(path: &[u8]) -> bool {
    match path {
        b"/dev/pts" => terminal::exists(),
        b"/sys/fs" | cgroup::FOLDER => runtime::is_on(),
        _ => has_sockets(path),
    }
}

/// Replaces the real machine's values in the status of a generated file or its folder. Any other status stays as it is.
pub(super) fn describe(path: &[u8], status: &mut Status) {
    match File::at(path) {
        Some(File::Terminal) => return terminal::describe(status),
        Some(file) => status.set_mode(file.mode()),
        None if is_folder(path) && status.is(abi::S_IFDIR) => status.set_mode(abi::S_IFDIR | 0o555),
        None => return,
    }
    // The folder of a process has several paths, so there only the last name determines the inode number.
    let name = if is_in(path, b"/proc") { last_name(path) } else { path };
    status.number = name.iter().fold(0, |hash, byte| threads::mix(hash ^ u64::from(*byte))) >> 33;
    (status.device, status.size, status.blocks, status.block) = (mount_lists::device_at(path), 0, 0, 1_024);
    status.set_owner([0; 2]);
    status.set_links(1);
}

fn has_sockets(folder: &[u8]) -> bool {
    folder.ends_with(b"/net") && is_net_folder(folder)
}

fn is_net_folder(folder: &[u8]) -> bool {
    folder == b"/proc/net" || matches!(processes::of(folder), Some((_, b"/net")))
}
