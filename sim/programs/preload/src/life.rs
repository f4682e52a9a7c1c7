//! One life of a host: its processes, whose turn it is, and all that they have in common. It is one piece of memory, which
//! begins as zeros, and which they share with each other and with the supervisor.
//!
//! A process whose threads all wait gives the turn to another that has *news*; if none has, to the supervisor.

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

/// Processes that a host can have at once.
pub(crate) const MEMBERS_MAX: usize = 1_024;

/// Why a process is to have a turn; and what of it one that rests wants to hear of.
pub(crate) mod news {
    /// A pipe, a local socket or the like may be ready.
    pub(crate) const FILES: u32 = 1;
    /// A socket of the network may be.
    pub(crate) const NETWORK: u32 = 2;
    /// Another process has run, and may have changed shared memory.
    pub(crate) const MEMORY: u32 = 4;
    /// The time has come that it has named.
    pub(crate) const TIME: u32 = 8;
    /// It is new, or has a signal, or a word that it waits for was woken.
    pub(crate) const OTHER: u32 = 16;
}

/// A process.
#[repr(C)]
pub(crate) struct Member {
    /// 1 if it has the turn, or [`HAS_ORDER`].
    pub(crate) go: AtomicU32,
    /// The word on which the process waits that was frozen at this place.
    pub(crate) forks: AtomicU32,
    /// Its number in the kernel; 0 once it has ended.
    pub(crate) real: AtomicU32,
    /// Its number for programs; 0: this place is free.
    pub(crate) number: TurnCell<i32>,
    pub(crate) parent: TurnCell<i32>,
    pub(crate) group: TurnCell<i32>,
    pub(crate) session: TurnCell<i32>,
    /// What `wait` has not told its parent yet, plus one.
    pub(crate) change: TurnCell<i32>,
    pub(crate) is_stopped: TurnCell<bool>,
    /// Its parent is not to wait for it.
    pub(crate) is_orphan: TurnCell<bool>,
    /// The supervisor has added it, or an ancestor of it, to the running host.
    pub(crate) is_added: TurnCell<bool>,
    /// It is new, and has not joined the life yet.
    pub(crate) is_joining: TurnCell<bool>,
    /// `program` is a command, which it has still to look for in its `PATH`.
    pub(crate) searches_path: TurnCell<bool>,
    /// The signal that it gets when its parent ends.
    pub(crate) bereavement: TurnCell<i32>,
    pub(crate) users: TurnCell<Users>,
    /// The place of the mount through which it has entered its current folder.
    pub(crate) mount: TurnCell<usize>,
    pub(crate) limits: TurnCell<Limits>,

    pub(crate) news: TurnCell<u32>,
    pub(crate) wanted_news: TurnCell<u32>,
    pub(crate) wake_ns: TurnCell<u64>,
    pub(crate) sleepers: crate::leap::Sleepers,
    /// Its threads that wait for a lock.
    pub(crate) locked: TurnCell<u32>,
    /// The words of shared memory that its threads wait for, a bit for each kind of address; and those that were woken.
    pub(crate) awaited_words: TurnCell<u64>,
    pub(crate) woken_words: TurnCell<u64>,
    turns: TurnCell<u64>,
    /// Its priority from when it gets the turn until all its threads wait; the lowest number is first. 0: it has none.
    pub(crate) rank: TurnCell<u64>,

    /// Signals that no thread has taken yet.
    pub(crate) pending: TurnCell<u64>,
    /// Those whose action is to ignore them. They outlast `exec`, as does `mask`, that of the thread that calls it.
    pub(crate) ignored: TurnCell<u64>,
    pub(crate) mask: TurnCell<u64>,
    pub(crate) alarm: TurnCell<Timer>,
    pub(crate) origins: [TurnCell<Origin>; 64],

    /// Its name in `/proc`: that by which its program was started, unless it has set another.
    pub(crate) name: TurnText<15>,
    /// The path of its program; empty for a function of the test.
    pub(crate) program: TurnText<PATH_MAX>,
    pub(crate) lent: LentStack,
}

impl Member {
    /// Clears what an earlier process has left at this place. The new one wants a turn.
    fn reset(&self) {
        self.sleepers.reset();
        for zero in [&self.parent, &self.change, &self.bereavement] {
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
        self.real.load(Relaxed) != 0
    }

    pub(crate) fn notify(&self, news: u32) {
        self.news.change(|others| others | news);
    }

    /// Waits until it has the turn; why it has.
    pub(crate) fn await_turn(&self) -> u32 {
        self.sleep();
        self.news.replace(0)
    }

    pub(crate) fn sleep(&self) {
        loop {
            match self.go.swap(0, SeqCst) {
                0 => raw::futex_wait(&self.go, 0, None),
                HAS_ORDER => orders::obey(self),
                _ => return,
            }
        }
    }

    pub(crate) fn wake(&self) {
        self.go.store(1, SeqCst);
        raw::futex_wake(&self.go);
    }
}

/// Counters whose numbers no two processes of a life may have in common.
#[repr(C)]
pub(crate) struct Counters {
    /// Of processes and threads.
    pub(crate) born: TurnCell<i32>,
    pub(crate) drawn: TurnCell<u64>,
    pub(crate) reads: TurnCell<u64>,
    pub(crate) syncs: TurnCell<u64>,
    pub(crate) looked_up: TurnCell<u64>,
    /// What the processor's counter has shown last.
    pub(crate) ticks: TurnCell<u64>,
    /// What the monotonic clock has shown last.
    pub(crate) monotonic_ns: TurnCell<i64>,
    /// Changes of the flags of open files.
    pub(crate) flag_changes: TurnCell<u32>,
    /// Of threads that have got the lowest priority.
    pub(crate) demotions: TurnCell<u64>,
}

/// See the module. The supervisor uses its methods while it has the turn, but for those that say otherwise.
#[repr(C)]
pub struct Life {
    /// Time, names and the like.
    pub page: SharedPage,
    /// The place in `members` of the process that has the turn, or had it last.
    running: AtomicUsize,
    /// The kernel's number of a process that has just ended.
    pub(crate) leaving: AtomicU32,
    /// Counts calls.
    pub(crate) calls: AtomicU64,
    /// Where a process was when it was last asked.
    pub(crate) place: AtomicUsize,
    /// All members are at lower places.
    pub(crate) used: TurnCell<usize>,
    /// Its first program has begun.
    pub(crate) is_started: TurnCell<bool>,
    /// Whoever has started the run.
    pub(crate) real_users: TurnCell<Users>,
    /// The further groups of the user that the rules name.
    pub(crate) groups: TurnCell<Groups>,
    /// The machine has refused the filter.
    pub(crate) is_unfiltered: TurnCell<bool>,
    /// A file was mapped to be written to, and one has begun to be synced, since the supervisor last asked.
    pub(crate) has_mapped: TurnCell<bool>,
    pub(crate) has_synced: TurnCell<bool>,
    /// How far its clocks are ahead of those of other lives that begin in the same moment.
    pub(crate) skew_ns: TurnCell<i64>,
    /// The folder in which the run was started; of a temporary one, the whole of what lies beside others' there.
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
    /// Its first process runs the program at this path; a function of the test if it is empty.
    pub fn runs(&self, program: &[u8]) {
        let first = &self.members[0];
        for one in [&first.number, &first.group, &first.session, &self.counters.born] {
            one.set(1);
        }
        first.program.set(program);
        first.name.set(last_name(program));
        first.limits.set(Limits::default());
        first.news.set(news::OTHER);
        self.used.set(1);
    }

    /// That process starts in this directory.
    pub fn starts_in(&self, directory: &[u8]) {
        self.directory.set(directory);
    }

    /// The kernel knows that process by this number.
    pub fn has_begun(&self, real: u32) {
        self.runner().real.store(real, Relaxed);
    }

    /// The program of that process is a command, to be looked for in its `PATH` on the host's disk.
    pub fn searches_path(&self) {
        self.runner().searches_path.set(true);
    }

    /// Makes room for a process that runs this program and is nobody's child, as `docker exec` does. Returns whether there
    /// was room. The methods about the first process then mean the new one.
    pub fn add_process(&self, program: &[u8]) -> bool {
        let Some((place, added)) = self.free_member() else { return false };
        let number = self.next_number();
        for own in [&added.number, &added.group, &added.session] {
            own.set(number);
        }
        added.is_added.set(true);
        added.is_joining.set(true);
        added.program.set(program);
        added.name.set(last_name(program));
        self.running.store(place, Relaxed);
        true
    }

    /// The number of the process that was added just now.
    pub fn added_number(&self) -> i32 {
        self.runner().number.get()
    }

    /// Kills a process that was added, and all of its session, in the next turn.
    pub fn kill_added(&self, number: i32) {
        for member in self.living().filter(|member| member.session.get() == number) {
            signals::post(member, abi::SIGKILL, Origin::default());
        }
    }

    /// Returns a free place for a process. It stays free until it gets a number.
    pub(crate) fn free_member(&self) -> Option<(usize, &Member)> {
        let place = self.members.iter().position(|it| it.number.get() == 0 && !it.lent.is_awaited.get())?;
        self.used.change(|used| used.max(place + 1));
        self.members[place].reset();
        Some((place, &self.members[place]))
    }

    /// Takes what the supervisor has written to the page: the time, mail, a signal for the first process.
    pub fn hear_supervisor(&self) {
        if self.page.delivered.swap(0, Relaxed) != 0 {
            self.spread(news::NETWORK, None);
        }
        let now_ns = self.page.now_ns.load(Relaxed);
        self.living().filter(|member| member.wake_ns.get() <= now_ns).for_each(|member| member.notify(news::TIME));
        if let signal @ 1..=64 = self.page.signal.swap(0, Relaxed) {
            self.runtime.stop_signal.set(signal as i32);
            signals::post(&self.members[0], signal as i32, Origin::default());
        }
        self.page.clock_reads.store(0, Relaxed);
    }

    /// Gives the turn to a process that has news. If none has, the page says for what they all wait.
    pub fn pass_turn(&self) -> bool {
        self.choose_runner().map(Member::wake).is_some()
    }

    /// Chooses the process that gets the turn, but does not wake it yet.
    pub(crate) fn choose_runner(&self) -> Option<&Member> {
        let Some((rank, place, member)) = self.next_member() else {
            let wakes = self.living().filter(|member| !member.is_stopped.get()).map(|member| member.wake_ns.get());
            self.page.wake_ns.store(wakes.min().unwrap_or(u64::MAX), Relaxed);
            self.page.locked.store(self.living().map(|member| member.locked.get()).sum(), Relaxed);
            return None;
        };
        if member.rank.replace(rank) == 0 {
            member.turns.change(|turns| turns + 1);
        }
        self.running.store(place, Relaxed);
        Some(member)
    }

    /// Of the processes that have news, the one with the highest priority: that, its place, and itself.
    pub(crate) fn next_member(&self) -> Option<(u64, usize, &Member)> {
        let all = self.members[..self.used.get()].iter().enumerate();
        let ready = all.filter(|(_, member)| member.news.get() != 0 && member.is_alive() && !member.is_stopped.get());
        let rank = |member: &Member| threads::rank(&self.page, &member.rank, member.number.get(), member.turns.get());
        ready.map(|(place, member)| (rank(member), place, member)).min_by_key(|(rank, ..)| *rank)
    }

    /// The kernel's number of a process that has ended. Nobody goes on before it is gone, and its files with it.
    pub fn take_leaving(&self) -> Option<u32> {
        Some(self.leaving.swap(0, Relaxed)).filter(|real| *real != 0)
    }

    /// Whether a file has begun to be synced since the news of the disk were taken.
    pub fn has_synced(&self) -> bool {
        self.has_synced.get()
    }

    /// Whether a file was mapped to be written to, and whether one has begun to be synced, since this was last asked.
    pub fn take_news_of_disk(&self) -> (bool, bool) {
        (self.has_mapped.replace(false), self.has_synced.replace(false))
    }

    /// The kernel's numbers of all processes; at any time.
    pub fn processes(&self) -> impl Iterator<Item = u32> {
        let used = self.members.iter().take(self.used.get());
        used.map(|member| &member.real).map(|real| real.load(Relaxed)).filter(|real| *real != 0)
    }

    /// The supervisor has waited for this process. Returns whether it was taken to be alive.
    pub fn is_gone(&self, real: u32) -> bool {
        let mut used = self.members.iter().take(self.used.get());
        used.any(|member| member.real.compare_exchange(real, 0, Relaxed, Relaxed).is_ok())
    }

    /// That of the process that has the turn, and the calls of all so far; at any time.
    pub fn progress(&self) -> (u32, u64) {
        (self.runner().real.load(Relaxed), self.calls.load(Relaxed))
    }

    /// Where a process was when it last got [`ASKS_FOR_PLACE`]; at any time.
    pub fn place(&self) -> usize {
        self.place.load(Relaxed)
    }

    pub(crate) fn runner(&self) -> &Member {
        &self.members[self.running.load(Relaxed) % MEMBERS_MAX]
    }

    /// Processes, also those that have ended and were not waited for.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Member> + Clone {
        self.members[..self.used.get()].iter().filter(|member| member.number.get() != 0)
    }

    pub(crate) fn living(&self) -> impl Iterator<Item = &Member> + Clone {
        self.all().filter(|member| member.is_alive())
    }

    pub(crate) fn member(&self, number: i32) -> Option<&Member> {
        self.all().find(|member| member.number.get() == number)
    }

    /// The number for programs of the process that the kernel knows by this one; 0 if there is none.
    pub(crate) fn number_of(&self, real: i32) -> i32 {
        self.living().find(|member| member.real.load(Relaxed) == real as u32).map_or(0, |member| member.number.get())
    }

    /// The number of a new process or thread.
    pub(crate) fn next_number(&self) -> i32 {
        self.counters.born.change(|born| born + 1) + 1
    }

    /// Tells all who want to hear of it.
    pub(crate) fn spread(&self, news: u32, from: Option<&Member>) {
        let others =
            self.members[..self.used.get()].iter().filter(|it| from.is_none_or(|from| !core::ptr::eq(*it, from)));
        others.filter(|member| member.wanted_news.get() & news != 0).for_each(|member| member.notify(news));
    }

    pub(crate) fn wake_supervisor(&self) {
        self.page.rests.store(1, SeqCst);
        raw::futex_wake(&self.page.rests);
    }
}

/// The real signal with which the supervisor asks a process where it is that has made no call for a while. It does no harm
/// to one that has no handler yet.
pub const ASKS_FOR_PLACE: i32 = abi::SIGURG;

static CURRENT: TurnCell<Option<&'static Life>> = TurnCell::new(None);

/// The life, if this copy of the library simulates a process.
pub(crate) fn current() -> Option<&'static Life> {
    CURRENT.get()
}

/// The life of this process, which is simulated.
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
