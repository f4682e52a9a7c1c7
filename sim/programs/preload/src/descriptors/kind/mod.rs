//! The kinds of open file descriptions, and all behaviour that depends on the kind. No `match` on a kind here has a wildcard,
//! so the compiler points out each decision that a new kind needs.

mod inotify;
pub(crate) mod netlink;
mod pidfd;
pub(crate) mod signalfd;
pub(crate) mod terminal;
pub(crate) mod timerfd;

use super::{Description, install, kind_of};
use crate::{
    abi::{self, PollFd, errno, nr},
    files::{self, system},
    output,
    raw::{self, Arguments, failed},
    sockets::{self, SocketId},
    timers::Timer,
};

/// The kind of an open file description, with its state. All zeros are a valid value, as everywhere in a `Life`.
#[derive(Clone, Copy)]
#[repr(u32)]
pub(crate) enum Kind {
    /// A file or directory of the host's own disk, or the random device.
    File,
    /// A TCP or UDP socket.
    Socket(SocketId),
    Inotify(inotify::Cookie),
    Netlink,
    Timerfd(Timer),
    Signalfd {
        mask: u64,
    },
    Pidfd {
        pid: i32,
    },
    /// The file of assertions.
    Reports,
    /// A container's terminal that is open for reading.
    Terminal,
}

/// Handles a call that creates or uses one of the kinds in this directory. Returns `None` for any other call.
///
/// # Safety
/// As for [`calls::answer`](crate::calls::answer).
#[inline]
pub(crate) unsafe fn answer(me: usize, number: usize, arguments: Arguments) -> Option<isize> {
    let [a, b, c, ..] = arguments;
    // SAFETY: each arm takes the arguments as Linux does for `number`, and the caller guarantees their pointers.
    unsafe {
        Some(match number {
            nr::TIMERFD_CREATE => timerfd::create(arguments),
            nr::TIMERFD_SETTIME | nr::TIMERFD_GETTIME => timerfd::set_or_get(number, arguments),
            nr::SIGNALFD => signalfd::open([a, b, c, 0, 0, 0]),
            nr::SIGNALFD4 => signalfd::open(arguments),
            nr::INOTIFY_ADD_WATCH => inotify::add_watch(me, arguments),
            nr::PIDFD_OPEN => pidfd::open(arguments),
            nr::PIDFD_SEND_SIGNAL => pidfd::send_signal(arguments),
            nr::WAITID if a as u32 == pidfd::P_PIDFD => pidfd::wait(me, arguments),
            nr::CLONE if a & pidfd::CLONE_PIDFD != 0 => pidfd::clone(me, arguments),
            _ => match (kind_of(a as i32)?, number) {
                (Kind::Inotify(_), nr::READ) => inotify::read(me, arguments),
                (Kind::Netlink, _) => netlink::answer(me, number, arguments)?,
                (Kind::Reports, _) => output::report(number, arguments)?,
                (Kind::Terminal, nr::WRITE | nr::WRITEV) => terminal::write(number, arguments),
                (Kind::Signalfd { .. }, nr::READ) => signalfd::read(me, arguments),
                (Kind::Pidfd { .. }, nr::READ | nr::READV) => failed(errno::EINVAL),
                (kind, nr::WRITE | nr::WRITEV) if kind.is_eventfd() => failed(errno::EINVAL),
                (
                    Kind::File
                    | Kind::Socket(_)
                    | Kind::Inotify(_)
                    | Kind::Terminal
                    | Kind::Timerfd(_)
                    | Kind::Signalfd { .. }
                    | Kind::Pidfd { .. },
                    _,
                ) => {
                    return None;
                }
            },
        })
    }
}

impl Kind {
    /// Whether the real descriptor is an `eventfd`. The library makes it readable when needed, so every polling call works.
    pub(super) const fn is_eventfd(self) -> bool {
        match self {
            Self::Timerfd(_) | Self::Signalfd { .. } | Self::Pidfd { .. } => true,
            Self::File | Self::Socket(_) | Self::Inotify(_) | Self::Netlink | Self::Reports | Self::Terminal => false,
        }
    }

    /// Returns when the description becomes ready by itself, so that the processes that have it need a turn.
    pub(super) fn due_ns(self) -> Option<u64> {
        match self {
            Self::Timerfd(timer) => timer.due_ns(),
            Self::File
            | Self::Socket(_)
            | Self::Inotify(_)
            | Self::Netlink
            | Self::Reports
            | Self::Terminal
            | Self::Signalfd { .. }
            | Self::Pidfd { .. } => None,
        }
    }

    /// Frees what it owns, after its last descriptor is gone.
    pub(super) fn on_release(self) {
        match self {
            Self::Socket(socket) => socket.free(),
            Self::File
            | Self::Inotify(_)
            | Self::Netlink
            | Self::Reports
            | Self::Terminal
            | Self::Timerfd(_)
            | Self::Signalfd { .. }
            | Self::Pidfd { .. } => {}
        }
    }
}

impl Description {
    /// Runs before one of its descriptors is closed.
    pub(super) fn on_close(&self, fd: i32) {
        match self.kind.get() {
            Kind::File => files::open::flush_mtime(fd, &self.file),
            Kind::Socket(socket) => sockets::flush(fd, socket.get(), !self.is_shared()),
            Kind::Inotify(_)
            | Kind::Netlink
            | Kind::Reports
            | Kind::Terminal
            | Kind::Timerfd(_)
            | Kind::Signalfd { .. }
            | Kind::Pidfd { .. } => {}
        }
    }

    /// Runs in a process that has got the descriptor from another, by `fork` or in a message.
    pub(super) fn on_inherit(&self, fd: i32) {
        match self.kind.get() {
            Kind::Signalfd { mask } => signalfd::unshare(fd, mask),
            Kind::File
            | Kind::Socket(_)
            | Kind::Inotify(_)
            | Kind::Netlink
            | Kind::Reports
            | Kind::Terminal
            | Kind::Timerfd(_)
            | Kind::Pidfd { .. } => {}
        }
    }

    /// Runs before an `execve` that leaves the descriptor open.
    pub(super) fn on_exec(&self, fd: i32) {
        match self.kind.get() {
            Kind::File => files::open::flush_mtime(fd, &self.file),
            Kind::Socket(_)
            | Kind::Inotify(_)
            | Kind::Netlink
            | Kind::Reports
            | Kind::Terminal
            | Kind::Timerfd(_)
            | Kind::Signalfd { .. }
            | Kind::Pidfd { .. } => {}
        }
    }

    /// Brings its `eventfd` up to date, after time has passed or other processes have run.
    pub(super) fn refresh(&self, fd: i32) {
        match self.kind.get() {
            Kind::Timerfd(timer) => timerfd::update(fd, self, timer),
            Kind::Pidfd { pid } => pidfd::refresh(fd, pid),
            // A `signalfd` is refreshed whenever the pending signals change.
            Kind::File
            | Kind::Socket(_)
            | Kind::Inotify(_)
            | Kind::Netlink
            | Kind::Reports
            | Kind::Terminal
            | Kind::Signalfd { .. } => {}
        }
    }
}

/// Opens a descriptor of a kind that is backed by a real `eventfd`. Returns it, or an error.
fn open_eventfd(kind: Kind, flags: i32) -> isize {
    match raw::eventfd(flags) {
        error @ ..0 => error,
        fd => install(fd as i32, kind).map_or_else(failed, |_| fd),
    }
}

fn set_readable(fd: i32, is_readable: bool) {
    match (is_readable, raw::poll(&mut [PollFd { fd, events: abi::POLLIN, revents: 0 }]) > 0) {
        (true, false) => _ = raw::write(fd, &1_u64.to_ne_bytes()),
        (false, true) => _ = system::read(fd, &mut [0; 8]),
        _ => {}
    }
}

/// Returns the error of a call for which `fd` is not of the right kind.
fn wrong_kind(fd: i32) -> isize {
    failed(if raw::flags(fd) < 0 { errno::EBADF } else { errno::EINVAL })
}
