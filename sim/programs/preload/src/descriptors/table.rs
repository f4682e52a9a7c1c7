//! The descriptor table of this process, and the open file descriptions that the processes of a host share.

use super::kind::Kind;
use crate::{
    abi::errno, files::open::Open, life::life, process, raw, shared_page::FDS_MAX, turn_cell::TurnCell,
    waiting::FileType,
};

/// Open file descriptions that a host can have at once. Memory is taken only as far as they are used.
const DESCRIPTIONS_MAX: usize = 16 * FDS_MAX;

/// An entry of the descriptor table.
pub(crate) struct Descriptor {
    /// The id of its description; 0 if the library has no state for it, as for a pipe.
    description: TurnCell<u32>,
    /// The cached result of `fstat`.
    pub(crate) file_type: TurnCell<FileType>,
    /// The cached result of `F_GETFL`, as [`blocks`](crate::waiting::blocks) encodes it; 0 if none is cached.
    pub(crate) blocks: TurnCell<u32>,
}

impl Descriptor {
    const fn new() -> Self {
        Self { description: TurnCell::new(0), file_type: TurnCell::new(FileType::Unknown), blocks: TurnCell::new(0) }
    }

    /// Clears the cached results.
    pub(crate) fn invalidate(&self) {
        self.file_type.set(FileType::Unknown);
        self.blocks.set(0);
    }
}

/// An open file description.
#[repr(C)]
pub(crate) struct Description {
    /// Its index, plus one.
    id: TurnCell<u32>,
    next_free: TurnCell<u32>,
    /// Counts its descriptors in all processes, and those in flight.
    references: TurnCell<u32>,
    /// Counts the descriptors that were sent and are not yet received.
    pub(super) in_flight: TurnCell<u32>,
    /// The id by which the receiver of such a descriptor finds this description.
    pub(super) kernel_id: TurnCell<u64>,
    pub(crate) kind: TurnCell<Kind>,
    /// The state of a [`Kind::File`]. Blocked threads keep references to it, so it cannot be inside the enum.
    pub(crate) file: Open,
}

impl Description {
    /// Returns whether more than one descriptor refers to it.
    pub(super) fn is_shared(&self) -> bool {
        self.references.get() > 1
    }

    pub(super) fn acquire(&self) {
        self.references.change(|references| references + 1);
    }

    pub(super) fn release(&self) {
        if self.references.change(|references| references - 1) == 1 {
            self.kind.get().on_release();
            self.next_free.set(life().descriptions.first_free.replace(self.id.get()));
        }
    }
}

/// The open file descriptions of a host.
#[repr(C)]
pub(crate) struct Descriptions {
    /// No description has a higher id.
    used: TurnCell<u32>,
    first_free: TurnCell<u32>,
    /// The descriptors, with the ids of their descriptions, of the process that is in `execve`. It keeps the turn meanwhile,
    /// so there is only one.
    saved_count: TurnCell<usize>,
    saved: [TurnCell<[u32; 2]>; FDS_MAX],
    all: [Description; DESCRIPTIONS_MAX],
}

/// The descriptor table. It and the following statics are private to the process, and `fork` copies them.
static TABLE: [Descriptor; FDS_MAX] = [const { Descriptor::new() }; FDS_MAX];
/// All descriptors that have a description are below this.
static END: TurnCell<usize> = TurnCell::new(0);
/// Two indexes of the table, so that no turn has to search it: the count of sockets, and a bitmap of [`eventfds`], of which
/// `EVENTFD_WORDS` words are in use.
static SOCKETS: TurnCell<usize> = TurnCell::new(0);
static EVENTFDS: [TurnCell<u64>; FDS_MAX / 64] = [const { TurnCell::new(0) }; FDS_MAX / 64];
static EVENTFD_WORDS: TurnCell<usize> = TurnCell::new(0);

pub(crate) fn descriptor(fd: i32) -> Option<&'static Descriptor> {
    TABLE.get(fd as usize)
}

pub(crate) fn description(fd: i32) -> Option<&'static Description> {
    by_id(descriptor(fd)?.description.get())
}

pub(crate) fn kind_of(fd: i32) -> Option<Kind> {
    description(fd).map(|description| description.kind.get())
}

/// Returns whether this process has a socket of the simulated network.
pub(crate) fn has_sockets() -> bool {
    SOCKETS.get() > 0
}

/// Returns the descriptors of this process that have a description, in order.
pub(crate) fn all() -> impl Iterator<Item = (i32, &'static Description)> {
    (0..END.get() as i32).filter_map(|fd| Some((fd, description(fd)?)))
}

/// Returns the descriptors with a description that are backed by a real `eventfd`.
pub(super) fn eventfds() -> impl Iterator<Item = (i32, &'static Description)> {
    let fds = EVENTFDS[..EVENTFD_WORDS.get()].iter().enumerate().flat_map(|(word, bits)| {
        // Each step clears the lowest bit that is set.
        let remaining_bits = core::iter::successors(Some(bits.get()), |rest| Some(rest & rest.wrapping_sub(1)));
        remaining_bits.take_while(|rest| *rest != 0).map(move |rest| word as i32 * 64 + rest.trailing_zeros() as i32)
    });
    fds.filter_map(|fd| Some((fd, description(fd)?)))
}

/// Returns the descriptions of the host of which a descriptor is in flight.
pub(super) fn in_flight() -> impl Iterator<Item = &'static Description> {
    (1..=life().descriptions.used.get()).filter_map(by_id).filter(|description| description.in_flight.get() > 0)
}

/// Creates a description for a descriptor that the kernel has just opened. If there is no room, the descriptor is closed.
pub(crate) fn install(fd: i32, kind: Kind) -> Result<&'static Description, i32> {
    let Some(description) = descriptor(fd).and_then(|_| allocate()) else {
        raw::close(fd);
        return Err(errno::EMFILE);
    };
    description.kind.set(kind);
    set(fd, Some(description));
    Ok(description)
}

/// Makes a descriptor refer to this description, or to none, and releases the one that it had.
pub(super) fn set(fd: i32, new: Option<&Description>) {
    let Some(descriptor) = descriptor(fd) else { return };
    descriptor.invalidate();
    new.inspect(|new| new.acquire());
    let (word, bit) = (fd as usize / 64, 1 << (fd % 64));
    let sockets = |description: &Description| usize::from(matches!(description.kind.get(), Kind::Socket(_)));
    let old_id = descriptor.description.replace(new.map_or(0, |new| new.id.get()));
    if let Some(old) = by_id(old_id) {
        SOCKETS.change(|count| count - sockets(old));
        EVENTFDS[word].change(|bits| bits & !bit);
        old.release();
    }
    if let Some(new) = new {
        END.change(|end| end.max(fd as usize + 1));
        SOCKETS.change(|count| count + sockets(new));
        if new.kind.get().is_eventfd() {
            EVENTFDS[word].change(|bits| bits | bit);
            EVENTFD_WORDS.change(|words| words.max(word + 1));
        }
    }
}

/// Leaves the table and its references to the next program of this process.
pub(super) fn save() {
    let host = &life().descriptions;
    host.saved_count.set(0);
    for (fd, description) in all() {
        host.saved[host.saved_count.change(|count| count + 1)].set([fd as u32, description.id.get()]);
    }
}

/// Takes over the table that the previous program has saved.
pub(super) fn restore() {
    let host = &life().descriptions;
    for [fd, id] in host.saved[..host.saved_count.replace(0)].iter().map(TurnCell::get) {
        set(fd as i32, by_id(id));
        // `set` has added a reference, and the previous program has left one.
        by_id(id).inspect(|description| description.release());
    }
}

fn by_id(id: u32) -> Option<&'static Description> {
    let index = id.checked_sub(1)?;
    life().descriptions.all.get(index as usize)
}

fn allocate() -> Option<&'static Description> {
    let host = &life().descriptions;
    if let Some(free) = by_id(host.first_free.get()) {
        host.first_free.set(free.next_free.get());
        return Some(free);
    }
    let id = host.used.get() + 1;
    let Some(new) = by_id(id) else {
        process::refuses(b"more than 262,144 open files on a host", errno::EMFILE);
        return None;
    };
    host.used.set(id);
    new.id.set(id);
    Some(new)
}
