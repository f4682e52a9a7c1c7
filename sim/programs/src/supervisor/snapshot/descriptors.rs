//! Saves which process has which open file description, and recreates equal descriptions for each branch.
//!
//! The frozen processes close theirs, because those would keep holding locks and the names of sockets.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs::{self, File, Metadata},
    io,
    os::{
        fd::{AsRawFd as _, RawFd},
        unix::fs::MetadataExt as _,
    },
    path::PathBuf,
};

use dacapo_preload::{abi::nr, message::MESSAGES_FD, shared_page::SHARED_PAGE_FD};
use rustix::{
    event::{PollFd, PollFlags, Timespec, epoll, poll},
    fs::{FileType, OFlags, fcntl_getfl, fcntl_setfl, major},
};

use super::{
    ensure,
    epoll::{Adder, Epoll},
    files::{Lock, OpenFile},
    number_after,
    pipes::{EventFd, Pipe},
    remote::Remote,
    sockets::Sockets,
    store::{Store, fd_path, open_own},
    system,
    tree::Tree,
    unsupported,
};

/// What `/proc` calls these descriptions.
const EPOLL: &str = "anon_inode:[eventpoll]";
const EVENTFD: &str = "anon_inode:[eventfd]";

/// The major number of `/dev/null`, `/dev/zero` and the random devices, which have no state.
const MEMORY_DEVICES: u32 = 1;

/// Who has a descriptor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder {
    Supervisor,
    Process(usize),
}

/// The saved descriptors of the supervisor and of all frozen processes.
#[derive(Default)]
pub(super) struct Descriptors {
    slots: BTreeMap<(Holder, RawFd), Slot>,
    descriptions: Vec<Description>,
    /// Each with the index of its description.
    epolls: Vec<(usize, Epoll)>,
    /// By their inodes.
    pipes: BTreeMap<u64, Pipe>,
    sockets: Sockets,
    /// The working directories that a rollback may replace, each with the index of its process.
    directories: Vec<(usize, PathBuf)>,
}

/// One descriptor of a holder. `description` is an index into the descriptions.
struct Slot {
    description: usize,
    /// `O_CLOEXEC`, or 0.
    flags: usize,
    locks: Vec<Lock>,
}

/// An open file description of the run that is being frozen.
struct Original {
    file: File,
    status: Metadata,
    label: String,
    flags: OFlags,
    readiness: PollFlags,
    first_holder: Holder,
}

struct Description {
    kind: Kind,
    flags: OFlags,
    readiness: PollFlags,
}

enum Kind {
    /// A file of the supervisor, or a device. It stays open, and is rewound.
    Shared(File, OpenFile),
    File(OpenFile),
    Pipe(u64),
    Socket(u64),
    EventFd(EventFd),
    Epoll,
}

/// The descriptors that the supervisor has opened itself. Those from the user's shell differ in lacking `FD_CLOEXEC`.
pub(super) fn of_supervisor() -> io::Result<Vec<RawFd>> {
    Ok(open_fds(std::process::id())?.into_iter().filter(|fd| system::closes_at_exec(*fd)).collect())
}

impl Descriptors {
    pub(super) fn capture(own: &[RawFd], processes: &[Remote<'_>], tree: &Tree, store: &mut Store) -> io::Result<Self> {
        let (mut all, mut originals) = (Self::default(), Vec::new());
        for fd in own {
            let file = system::with_own(*fd, |fd| fd.try_clone_to_owned())?;
            let description = Original::find_or_add(&mut originals, file.into(), Holder::Supervisor)?;
            all.slots.insert((Holder::Supervisor, *fd), Slot { description, flags: 0, locks: Vec::new() });
        }
        for (index, process) in processes.iter().enumerate() {
            all.add_process(index, process, tree, &mut originals).map_err(|error| process.blame(&error))?;
        }
        let blame = |original: &Original, error| match original.first_holder {
            Holder::Supervisor => error,
            Holder::Process(index) => processes[index].blame(&error),
        };
        // Epoll instances are saved first, because saving any other kind causes events.
        for (index, original) in originals.iter().enumerate().filter(|(_, original)| original.label == EPOLL) {
            let epoll = Epoll::save(&original.file, |fd, inode| all.find_adder(index, fd, inode, &originals));
            all.epolls.push((index, epoll.map_err(|error| blame(original, error))?));
        }
        for original in &originals {
            let kind = all.save(original, tree, store).map_err(|error| blame(original, error))?;
            all.descriptions.push(Description { kind, flags: original.flags, readiness: original.readiness });
        }
        for (original, description) in originals.iter().zip(&all.descriptions) {
            if let Kind::Socket(inode) = description.kind {
                all.sockets.drain(inode, &original.file).map_err(|error| blame(original, error))?;
            }
        }
        all.close_originals(processes)?;
        Ok(all)
    }

    /// Gives new descriptions to this supervisor, and to the forked copies of the processes.
    pub(super) fn restore(&self, processes: &[Remote<'_>], tree: &Tree) -> io::Result<()> {
        let files = self.recreate(tree)?;
        for (holder, fd, slot) in self.replaced() {
            let file = &files[slot.description];
            match holder {
                Holder::Supervisor => system::replace_own(fd, file)?,
                Holder::Process(index) => {
                    let process = &processes[index];
                    process.lend(file, |lent| process.call(nr::DUP3, &[lent, fd as usize, slot.flags]))?;
                }
            }
        }
        for (index, path) in &self.directories {
            processes[*index].lend(open_own(path, OFlags::PATH)?, |fd| processes[*index].call(nr::FCHDIR, &[fd]))?;
        }
        // A process loses its locks on a file when it closes any descriptor of that file, so locks come after the last close.
        for (holder, fd, slot) in self.replaced() {
            let Holder::Process(index) = holder else { continue };
            for lock in &slot.locks {
                lock.acquire(&processes[index], fd as usize)?;
            }
        }
        for (index, epoll) in &self.epolls {
            epoll.fill(&files[*index], processes)?;
        }
        for (file, description) in files.iter().zip(&self.descriptions) {
            ensure(readiness(file)? == description.readiness, "a descriptor whose state cannot be made again")?;
        }
        Ok(())
    }

    fn add_process(
        &mut self,
        index: usize,
        process: &Remote<'_>,
        tree: &Tree,
        originals: &mut Vec<Original>,
    ) -> io::Result<()> {
        let (pid, holder) = (process.pid, Holder::Process(index));
        // The supervisor has the files of the library's own descriptors too, and their positions are not used.
        for fd in open_fds(pid)?.into_iter().filter(|fd| !(SHARED_PAGE_FD..=MESSAGES_FD).contains(fd)) {
            let info = fs::read_to_string(format!("/proc/{pid}/fdinfo/{fd}"))?;
            let flags = number_after(&info, "flags:", 8)? as usize & libc::O_CLOEXEC as usize;
            let description = Original::find_or_add(originals, process.fetch(fd)?, holder)?;
            let locks = Lock::parse_all(&info)?;
            ensure(
                locks.is_empty() || originals[description].first_holder != Holder::Supervisor,
                "a lock on the output",
            )?;
            self.slots.insert((holder, fd), Slot { description, flags, locks });
        }
        let directory = fs::read_link(format!("/proc/{pid}/cwd"))?;
        if directory.starts_with(&tree.root) {
            ensure(directory.is_dir(), "a working directory that is deleted")?;
            self.directories.push((index, directory));
        }
        Ok(())
    }

    /// Finds a process that has both the epoll instance with this index and the descriptor that it watches. The descriptor's
    /// number and inode must lead to exactly one description.
    fn find_adder(&self, epoll: usize, fd: RawFd, inode: u64, originals: &[Original]) -> io::Result<Adder> {
        let mut by_target = BTreeMap::new();
        for (adder, _) in self.slots.iter().filter(|(_, slot)| slot.description == epoll) {
            let Some(slot) = self.slots.get(&(adder.0, fd)) else { continue };
            let target = &originals[slot.description];
            if target.status.ino() == inode {
                ensure(target.label != EPOLL || target.readiness.is_empty(), "an event in an epoll within another")?;
                by_target.insert(slot.description, *adder);
            }
        }
        match by_target.pop_first() {
            Some((_, adder)) if by_target.is_empty() => Ok(adder),
            _ => Err(unsupported("an epoll that watches a closed descriptor")),
        }
    }

    fn save(&mut self, original: &Original, tree: &Tree, store: &mut Store) -> io::Result<Kind> {
        let Original { file, status, label, .. } = original;
        let mut shared = || io::Result::Ok(Kind::Shared(file.try_clone()?, OpenFile::save(file, tree, store)?));
        match FileType::from_raw_mode(status.mode()) {
            _ if label == EPOLL => Ok(Kind::Epoll),
            _ if label == EVENTFD => EventFd::save(file).map(Kind::EventFd),
            _ if label.starts_with("anon_inode:") => Err(unsupported(label.replace("anon_inode:", "a descriptor of "))),
            FileType::CharacterDevice if major(status.rdev()) == MEMORY_DEVICES => shared(),
            FileType::RegularFile | FileType::Directory if original.first_holder == Holder::Supervisor => shared(),
            FileType::RegularFile | FileType::Directory => OpenFile::save(file, tree, store).map(Kind::File),
            FileType::Socket => self.sockets.add(status.ino(), file, tree).map(|()| Kind::Socket(status.ino())),
            FileType::Fifo => {
                if let Entry::Vacant(new) = self.pipes.entry(status.ino()) {
                    new.insert(Pipe::save(file)?);
                }
                Ok(Kind::Pipe(status.ino()))
            }
            _ => Err(unsupported("an open terminal, device or link")),
        }
    }

    /// Makes the processes close what their copies get anew. The numbers stay occupied, so that no lent descriptor gets one.
    fn close_originals(&self, processes: &[Remote<'_>]) -> io::Result<()> {
        for (holder, fd, slot) in self.replaced() {
            let Holder::Process(index) = holder else { continue };
            // Release the locks explicitly, because a mapping of the file would keep them.
            for lock in &slot.locks {
                lock.release(&processes[index], fd as usize)?;
            }
            processes[index].call(nr::DUP3, &[SHARED_PAGE_FD as usize, fd as usize])?;
        }
        Ok(())
    }

    /// The descriptors that each branch gets anew: all but the shared ones.
    fn replaced(&self) -> impl Iterator<Item = (Holder, RawFd, &Slot)> {
        let all = self.slots.iter().map(|((holder, fd), slot)| (*holder, *fd, slot));
        all.filter(|(.., slot)| !matches!(self.descriptions[slot.description].kind, Kind::Shared(..)))
    }

    /// Creates a file for each description. The ends of pipes and sockets that nobody holds are closed on return.
    fn recreate(&self, tree: &Tree) -> io::Result<Vec<File>> {
        let sockets = self.sockets.recreate(tree)?;
        let (mut pipes, mut files) = (BTreeMap::new(), Vec::new());
        for (inode, pipe) in &self.pipes {
            pipes.insert(inode, pipe.recreate()?);
        }
        for Description { kind, flags, .. } in &self.descriptions {
            let file = match kind {
                Kind::Shared(file, open) => open.rewind(file.try_clone()?)?,
                Kind::File(open) => open.open()?,
                Kind::Pipe(inode) => Pipe::end(&pipes[inode], *flags)?,
                Kind::Socket(inode) => sockets[inode].try_clone()?,
                Kind::EventFd(counter) => counter.recreate()?,
                Kind::Epoll => epoll::create(epoll::CreateFlags::CLOEXEC)?.into(),
            };
            if !flags.contains(OFlags::PATH) {
                fcntl_setfl(&file, *flags)?;
            }
            files.push(file);
        }
        Ok(files)
    }
}

impl Original {
    /// Returns the index of a file's description, and adds it if it is new. Docker refuses `kcmp`, so this toggles
    /// `O_NONBLOCK` on `file`, and checks whose flags have changed with it.
    fn find_or_add(all: &mut Vec<Self>, file: File, first_holder: Holder) -> io::Result<usize> {
        let (status, flags) = (file.metadata()?, fcntl_getfl(&file)?);
        if !flags.contains(OFlags::PATH) {
            fcntl_setfl(&file, flags ^ OFlags::NONBLOCK)?;
            let same =
                all.iter().position(|it| it.status.ino() == status.ino() && fcntl_getfl(&it.file) != Ok(it.flags));
            fcntl_setfl(&file, flags)?;
            if let Some(index) = same {
                return Ok(index);
            }
        }
        let label = fs::read_link(fd_path(&file))?.to_string_lossy().into_owned();
        all.push(Self { readiness: readiness(&file)?, file, status, label, flags, first_holder });
        Ok(all.len() - 1)
    }
}

/// Returns what `poll` says of a file.
pub(super) fn readiness(file: &File) -> io::Result<PollFlags> {
    let mut polled = [PollFd::new(file, PollFlags::IN | PollFlags::OUT | PollFlags::PRI | PollFlags::RDHUP)];
    poll(&mut polled, Some(&Timespec::default()))?;
    Ok(polled[0].revents())
}

pub(super) fn read_fdinfo(file: &File) -> io::Result<String> {
    fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_raw_fd()))
}

fn open_fds(pid: u32) -> io::Result<Vec<RawFd>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(format!("/proc/{pid}/fd"))? {
        all.extend(entry?.file_name().to_string_lossy().parse::<RawFd>());
    }
    Ok(all)
}
