//! A `Life` is one incarnation of a host, from its start to its end: its processes (`Member`s), which of them has the turn to
//! run, and all their common state. It is one block of memory, initially zero, which they share with the supervisor.
//!
//! When all threads of a process wait, it passes the turn to a process that has *news*, which is a reason to run.
//! If none has, the turn goes to the supervisor.

use core::sync::atomic::{
    AtomicU32, AtomicU64, AtomicUsize,
    Ordering::{Relaxed, SeqCst},
};

use crate::{
    abi,
    ahead::Ahead,
    attended::AttendanceState,
    audit::Audit,
    descriptors::Descriptions,
    exceptions::Exceptions,
    family::{
        fork::LentStack,
        users::{Groups, Users},
    },
    files::{
        local::Paths, lower::Lower, mapped::UnwatchedFiles, marks::ReadTimes, mounts::Mounts, paths::PATH_MAX,
        pending::FillRequest, system::last_name,
    },
    head_start::HeadStart,
    ipc::{memory::Segments, semaphores::Semaphores},
    limits::Limits,
    linux::Linux,
    neighbours::Neighbours,
    observed::ObserverState,
    orders::{self, HAS_ORDER, Orders},
    raw,
    runtime::Runtime,
    shared_page::SharedPage,
    signals::{self, Origin},
    sockets::Sockets,
    spin::Suspicion,
    threads,
    timers::Timer,
    turn_cell::{TurnCell, TurnText},
    variations::Variations,
};

/// The most processes that a host can have at once.
pub(crate) const MEMBERS_MAX: usize = 1_024;

/// Bits that say why a process should get a turn. A waiting process also uses them to say which events it waits for.
pub(crate) mod news {
    /// A pipe, a local socket or the like may be ready.
    pub(crate) const FILES: u32 = 1;
    /// A network socket may be ready.
    pub(crate) const NETWORK: u32 = 2;
    /// Another process has run, and may have changed shared memory.
    pub(crate) const MEMORY: u32 = 4;
    /// The process's wake-up time has come.
    pub(crate) const TIME: u32 = 8;
    /// The process is new, or has a signal, or a futex that it waits for was woken.
    pub(crate) const OTHER: u32 = 16;
}

/// A simulated process. It occupies a slot of `Life::members`.
#[repr(C)]
pub(crate) struct Member {
    /// The futex on which the process waits for its turn. It is 1 if the process gets the turn, or [`HAS_ORDER`].
    pub(crate) turn_futex: AtomicU32,
    /// The futex on which a process waits that was frozen in this slot for a snapshot.
    pub(crate) fork_futex: AtomicU32,
    /// Its real process id; 0 once it has ended.
    pub(crate) os_pid: AtomicU32,
    /// Its simulated process id, which programs see; 0 if this slot is free.
    pub(crate) number: TurnCell<i32>,
    pub(crate) parent: TurnCell<i32>,
    pub(crate) group: TurnCell<i32>,
    pub(crate) session: TurnCell<i32>,
    /// The status that `wait` has yet to report to its parent, plus one; 0 if there is none.
    pub(crate) wait_status: TurnCell<i32>,
    pub(crate) is_stopped: TurnCell<bool>,
    /// Its parent is not to wait for it.
    pub(crate) is_orphan: TurnCell<bool>,
    /// The supervisor has added it, or an ancestor of it, to the running host.
    pub(crate) is_added: TurnCell<bool>,
    /// It is new, and has not joined the host yet.
    pub(crate) is_joining: TurnCell<bool>,
    /// `program` is a command that the process still has to look up in its `PATH`.
    pub(crate) searches_path: TurnCell<bool>,
    /// The signal that it gets when its parent ends.
    pub(crate) death_signal: TurnCell<i32>,
    pub(crate) users: TurnCell<Users>,
    /// The index of the mount through which it has entered its working directory.
    pub(crate) mount: TurnCell<usize>,
    pub(crate) limits: TurnCell<Limits>,

    /// The bits of [`news`](mod@news) that it has got since its last turn, and those that it waits for.
    pub(crate) news: TurnCell<u32>,
    pub(crate) wanted_news: TurnCell<u32>,
    /// When it wants to run again if it gets no other news.
    pub(crate) wake_ns: TurnCell<u64>,
    pub(crate) sleepers: crate::leap::Sleepers,
    /// The number of its threads that wait for a lock.
    pub(crate) locked: TurnCell<u32>,
    /// The futexes in shared memory that its threads wait for, with one bit for each class of address; and those that were woken.
    pub(crate) awaited_words: TurnCell<u64>,
    pub(crate) woken_words: TurnCell<u64>,
    /// How often it has drawn a new `rank`.
    turns: TurnCell<u64>,
    /// Its priority from when it gets the turn until all its threads wait. The lowest number runs first; 0 means none is drawn.
    pub(crate) rank: TurnCell<u64>,

    /// Signals that no thread has taken yet.
    pub(crate) pending: TurnCell<u64>,
    /// Signals whose action is to ignore them. They outlast `exec`, as does `mask`, the mask of the thread that calls `exec`.
    pub(crate) ignored: TurnCell<u64>,
    pub(crate) mask: TurnCell<u64>,
    pub(crate) alarm: TurnCell<Timer>,
    /// The origin of each pending signal, by signal number minus one.
    pub(crate) origins: [TurnCell<Origin>; 64],

    /// Its name in `/proc`: that by which its program was started, unless it has set another.
    pub(crate) name: TurnText<15>,
    /// The path of its program; empty for a function of the test.
    pub(crate) program: TurnText<PATH_MAX>,
    pub(crate) lent: LentStack,
}

impl Member {
    /// Clears what an earlier process has left in this slot. The new process asks for a turn.
    fn reset(&self) {
        self.sleepers.reset();
        for zero in [&self.parent, &self.wait_status, &self.death_signal] {
            zero.set(0);
        }
        for zero in [&self.pending, &self.ignored, &self.mask, &self.awaited_words, &self.woken_words, &self.rank] {
            zero.set(0);
        }
        self.is_stopped.set(false);
        self.is_orphan.set(false);
        self.locked.set(0);
        self.alarm.set(Timer::default());
        self.limits.set(Limits::default());
        self.lent.place.set(0);
        self.news.set(news::OTHER);
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.os_pid.load(Relaxed) != 0
    }

    pub(crate) fn notify(&self, news: u32) {
        self.news.change(|others| others | news);
    }

    /// Waits until this process has the turn. Returns and clears its news.
    pub(crate) fn await_turn(&self) -> u32 {
        self.sleep();
        self.news.replace(0)
    }

    pub(crate) fn sleep(&self) {
        loop {
            match self.turn_futex.swap(0, SeqCst) {
                0 => raw::futex_wait(&self.turn_futex, 0, None),
                HAS_ORDER => orders::execute(self),
                _ => return,
            }
        }
    }

    pub(crate) fn wake(&self) {
        self.turn_futex.store(1, SeqCst);
        raw::futex_wake(&self.turn_futex);
    }
}

/// Counters that all processes of a host share, so that no two of them get the same number.
#[repr(C)]
pub(crate) struct Counters {
    /// The last id given to a process or thread.
    pub(crate) last_id: TurnCell<i32>,
    pub(crate) random_draws: TurnCell<u64>,
    pub(crate) reads: TurnCell<u64>,
    pub(crate) syncs: TurnCell<u64>,
    pub(crate) lookups: TurnCell<u64>,
    /// The last value read from the processor's tick counter.
    pub(crate) ticks: TurnCell<u64>,
    /// The last value read from the monotonic clock.
    pub(crate) monotonic_ns: TurnCell<i64>,
    /// Counts changes of the flags of open files.
    pub(crate) flag_changes: TurnCell<u32>,
    /// Counts how often a thread was given the lowest priority.
    pub(crate) demotions: TurnCell<u64>,
}

/// The shared state of one incarnation of a host. The supervisor calls its methods only while it has the turn, except for
/// those that are safe "at any time".
#[repr(C)]
pub struct Life {
    /// The clock, the host names, and the other values that the supervisor exchanges with the host.
    pub page: SharedPage,
    /// The index in `members` of the process that has the turn, or had it last.
    running: AtomicUsize,
    /// The real id of a process that has just ended.
    pub(crate) leaving: AtomicU32,
    /// Counts the system calls of all processes.
    pub(crate) calls: AtomicU64,
    /// The instruction address at which a process was when it last got `ASKS_FOR_PLACE`.
    pub(crate) place: AtomicUsize,
    /// All slots of `members` from this index on are unused.
    pub(crate) used: TurnCell<usize>,
    /// Its first program has begun.
    pub(crate) is_started: TurnCell<bool>,
    /// The real user and group that have started the run.
    pub(crate) real_users: TurnCell<Users>,
    /// The supplementary groups of the user that the rules name.
    pub(crate) groups: TurnCell<Groups>,
    /// The real machine has refused the seccomp filter.
    pub(crate) is_unfiltered: TurnCell<bool>,
    /// Whether a file was mapped writable, and whether a sync has begun, since the supervisor last asked.
    pub(crate) has_mapped: TurnCell<bool>,
    pub(crate) has_synced: TurnCell<bool>,
    /// How far its clocks are ahead of those of other hosts that start at the same moment.
    pub(crate) skew_ns: TurnCell<i64>,
    /// The folder in which the run was started. Below a temporary folder, only the first component of the path counts.
    pub(crate) start: TurnText<PATH_MAX>,
    /// The directory in which the first process starts; empty: the root.
    pub(crate) directory: TurnText<PATH_MAX>,
    /// The length of the file of messages.
    pub(crate) message_bytes: TurnCell<usize>,
    pub(crate) exceptions: Exceptions,
    pub(crate) lower: Lower,
    pub(crate) mounts: Mounts,
    pub(crate) runtime: Runtime,
    pub(crate) fill_request: FillRequest,
    /// How many files of Python's bytecode were not found.
    pub(crate) uncompiled: TurnCell<u32>,
    pub(crate) unwatched: UnwatchedFiles,
    pub(crate) counters: Counters,
    /// When a clock was last read. Work may have taken the host a little past the run's time.
    pub(crate) worked_until_ns: TurnCell<u64>,
    pub(crate) suspicion: Suspicion,
    pub(crate) ahead: Ahead,
    pub(crate) head_start: HeadStart,
    pub(crate) attended: AttendanceState,
    pub(crate) audit: Audit,
    pub(crate) observed: ObserverState,
    pub(crate) orders: Orders,
    pub(crate) linux: Linux,
    pub(crate) variations: Variations,
    pub(crate) socket_paths: Paths,
    pub(crate) neighbours: Neighbours,
    pub(crate) read_times: ReadTimes,
    pub(crate) segments: Segments,
    pub(crate) semaphores: Semaphores,
    pub(crate) sockets: Sockets,
    pub(crate) descriptions: Descriptions,
    pub(crate) members: [Member; MEMBERS_MAX],
}

impl Life {
    /// Sets up the first process, which runs the program at this path, or a function of the test if the path is empty.
    pub fn runs(&self, program: &[u8]) {
        let first = &self.members[0];
        for id in [&first.number, &first.group, &first.session, &self.counters.last_id] {
            id.set(1);
        }
        first.program.set(program);
        first.name.set(last_name(program));
        first.limits.set(Limits::default());
        first.news.set(news::OTHER);
        self.used.set(1);
    }

    /// Sets the directory in which the first process starts.
    pub fn starts_in(&self, directory: &[u8]) {
        self.directory.set(directory);
    }

    /// Records the real process id of the first process.
    pub fn has_begun(&self, real: u32) {
        self.runner().os_pid.store(real, Relaxed);
    }

    /// Marks the first process's program as a command, to be looked up in its `PATH` on the host's disk.
    pub fn searches_path(&self) {
        self.runner().searches_path.set(true);
    }

    /// Makes room for a process that runs this program and is nobody's child, as `docker exec` does. Returns whether there
    /// was room. The methods about the first process then mean the new one.
    pub fn add_process(&self, program: &[u8]) -> bool {
        let Some((index, added)) = self.free_member() else { return false };
        let number = self.next_id();
        for id in [&added.number, &added.group, &added.session] {
            id.set(number);
        }
        added.is_added.set(true);
        added.is_joining.set(true);
        added.program.set(program);
        added.name.set(last_name(program));
        self.running.store(index, Relaxed);
        true
    }

    /// Returns the simulated id of the process that was just added.
    pub fn added_number(&self) -> i32 {
        self.runner().number.get()
    }

    /// Kills a process that was added, and all of its session, in the next turn.
    pub fn kill_added(&self, number: i32) {
        for member in self.living().filter(|member| member.session.get() == number) {
            signals::post(member, abi::SIGKILL, Origin::default());
        }
    }

    /// Returns a free slot for a process, with its index. It stays free until it gets a `number`.
    pub(crate) fn free_member(&self) -> Option<(usize, &Member)> {
        // A slot is not free while the parent of a `vfork` has yet to read the copy of its stack from there.
        let index = self.members.iter().position(|it| it.number.get() == 0 && !it.lent.is_awaited.get())?;
        self.used.change(|used| used.max(index + 1));
        self.members[index].reset();
        Some((index, &self.members[index]))
    }

    /// Turns what the supervisor has written to the page into news: the time, network traffic, a signal for the first process.
    pub(crate) fn read_supervisor(&self) {
        if self.page.delivered.swap(0, Relaxed) != 0 {
            self.broadcast(news::NETWORK, None);
        }
        let now_ns = self.page.now_ns.load(Relaxed);
        self.living().filter(|member| member.wake_ns.get() <= now_ns).for_each(|member| member.notify(news::TIME));
        if let signal @ 1..=64 = self.page.signal.swap(0, Relaxed) {
            self.runtime.stop_signal.set(signal as i32);
            signals::post(&self.members[0], signal as i32, Origin::default());
        }
        self.page.clock_reads.store(0, Relaxed);
    }

    /// Gives the turn to a process that has news, and returns `true`. If none has, writes to the page what they all wait for.
    pub fn pass_turn(&self) -> bool {
        let Some(member) = self.choose_runner() else { return false };
        member.wake();
        true
    }

    /// Chooses the process that gets the turn, but does not wake it yet.
    pub(crate) fn choose_runner(&self) -> Option<&Member> {
        let Some((rank, index, member)) = self.next_member() else {
            let wakes = self.living().filter(|member| !member.is_stopped.get()).map(|member| member.wake_ns.get());
            self.page.wake_ns.store(wakes.min().unwrap_or(u64::MAX), Relaxed);
            self.page.locked.store(self.living().map(|member| member.locked.get()).sum(), Relaxed);
            return None;
        };
        let is_newly_drawn = member.rank.replace(rank) == 0;
        if is_newly_drawn {
            member.turns.change(|turns| turns + 1);
        }
        self.running.store(index, Relaxed);
        Some(member)
    }

    /// Returns the rank, index and slot of the process with the highest priority among those that have news.
    pub(crate) fn next_member(&self) -> Option<(u64, usize, &Member)> {
        let all = self.members[..self.used.get()].iter().enumerate();
        let ready = all.filter(|(_, member)| member.news.get() != 0 && member.is_alive() && !member.is_stopped.get());
        let rank = |member: &Member| threads::rank(&self.page, &member.rank, member.number.get(), member.turns.get());
        ready.map(|(index, member)| (rank(member), index, member)).min_by_key(|(rank, ..)| *rank)
    }

    /// Takes the real id of a process that has ended. Nothing may continue until that process is gone, and its files are closed.
    pub fn take_leaving(&self) -> Option<u32> {
        Some(self.leaving.swap(0, Relaxed)).filter(|real| *real != 0)
    }

    /// Whether a sync has begun since the last `take_news_of_disk`.
    pub fn has_synced(&self) -> bool {
        self.has_synced.get()
    }

    /// Returns whether a file was mapped writable, and whether a sync has begun, since the last call.
    pub fn take_news_of_disk(&self) -> (bool, bool) {
        (self.has_mapped.replace(false), self.has_synced.replace(false))
    }

    /// Returns the real ids of all processes. Safe at any time.
    pub fn processes(&self) -> impl Iterator<Item = u32> {
        let used = self.members.iter().take(self.used.get());
        used.map(|member| &member.os_pid).map(|real| real.load(Relaxed)).filter(|real| *real != 0)
    }

    /// Records that the supervisor has reaped the process with this real id. Returns whether it still counted as alive.
    pub fn is_gone(&self, real: u32) -> bool {
        let mut used = self.members.iter().take(self.used.get());
        used.any(|member| member.os_pid.compare_exchange(real, 0, Relaxed, Relaxed).is_ok())
    }

    /// Returns the real id of the process that has the turn, and the host's count of system calls. Safe at any time.
    pub fn progress(&self) -> (u32, u64) {
        (self.runner().os_pid.load(Relaxed), self.calls.load(Relaxed))
    }

    /// Returns the instruction address at which a process last got [`ASKS_FOR_PLACE`]. Safe at any time.
    pub fn place(&self) -> usize {
        self.place.load(Relaxed)
    }

    /// Returns the process that has the turn, or had it last.
    pub(crate) fn runner(&self) -> &Member {
        &self.members[self.running.load(Relaxed) % MEMBERS_MAX]
    }

    /// Returns all processes, including zombies.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Member> + Clone {
        self.members[..self.used.get()].iter().filter(|member| member.number.get() != 0)
    }

    pub(crate) fn living(&self) -> impl Iterator<Item = &Member> + Clone {
        self.all().filter(|member| member.is_alive())
    }

    pub(crate) fn member(&self, number: i32) -> Option<&Member> {
        self.all().find(|member| member.number.get() == number)
    }

    /// Converts a real process id to the simulated one; 0 if there is no such process.
    pub(crate) fn pid_of(&self, real: i32) -> i32 {
        self.living().find(|member| member.os_pid.load(Relaxed) == real as u32).map_or(0, |member| member.number.get())
    }

    /// Allocates the id of a new process or thread.
    pub(crate) fn next_id(&self) -> i32 {
        self.counters.last_id.change(|born| born + 1) + 1
    }

    /// Gives the news to every process that waits for it, except `from`.
    pub(crate) fn broadcast(&self, news: u32, from: Option<&Member>) {
        let is_sender = |member: &Member| from.is_some_and(|from| core::ptr::eq(member, from));
        for member in &self.members[..self.used.get()] {
            if !is_sender(member) && member.wanted_news.get() & news != 0 {
                member.notify(news);
            }
        }
    }

    pub(crate) fn wake_supervisor(&self) {
        self.page.rests.store(1, SeqCst);
        raw::futex_wake(&self.page.rests);
    }
}

/// The real signal by which the supervisor asks for the instruction address of a process that has made no call for a while.
/// It does no harm to a process that has no handler yet.
pub const ASKS_FOR_PLACE: i32 = abi::SIGURG;

static CURRENT: TurnCell<Option<&'static Life>> = TurnCell::new(None);

/// Returns the host's shared state, if this copy of the library simulates a process.
pub(crate) fn current() -> Option<&'static Life> {
    CURRENT.get()
}

/// Returns the host's shared state. Exits if this process is not simulated.
pub(crate) fn life() -> &'static Life {
    CURRENT.get().unwrap_or_else(|| raw::exit(70))
}

/// This process, while it has the turn.
pub(crate) fn own() -> &'static Member {
    life().runner()
}

pub(crate) fn join(life: &'static Life) {
    CURRENT.set(Some(life));
}
