//! Pins each run to one processor. Only one process of a run works at a time, and switching between them is faster if no other
//! processor has to wake up.
//!
//! A run begins on the processor that has the fewest other runs, of any campaign. It *claims* it by binding an abstract socket name.
//! Claims in other network namespaces are invisible, and other runs end, so a run that waits for its processor moves to an idle one.

use std::{
    collections::BTreeMap,
    fs,
    hash::{BuildHasher as _, RandomState},
    os::{
        linux::net::SocketAddrExt as _,
        unix::net::{SocketAddr, UnixDatagram},
    },
    time::Duration,
};

use rustix::{
    process::Pid,
    thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity},
    time::{ClockId, Timespec, clock_gettime},
};

/// At most this many runs claim one processor. Further runs on it make no claim.
const RUNS_EACH_MAX: usize = 8;

/// How often the load is checked. A check takes up to a millisecond.
const CHECK_EVERY: Duration = Duration::from_millis(200);

/// The unit of `/proc/stat`.
const TICK: Duration = Duration::from_millis(10);

/// The processor of a fork server and of all its descendants.
#[derive(Debug)]
pub(super) struct Placement {
    server: Pid,
    allowed: Vec<usize>,
    processor: usize,
    claims: Vec<UnixDatagram>,
    last: Load,
    /// Whether the run has just moved. A process that was created during the move may not be pinned yet.
    has_moved: bool,
}

/// The kernel's counters at one time.
#[derive(Debug, Default)]
struct Load {
    at: Duration,
    /// How long each processor has been idle.
    idle: BTreeMap<usize, Duration>,
    /// How long each thread of the run has waited for its processor. Reading this takes three files per thread, so it is read only
    /// while another processor is idle.
    waited: Option<BTreeMap<i32, Duration>>,
}

impl Placement {
    /// Chooses one of the calling thread's processors for the next run of a fork server.
    pub(super) fn new(server: Pid) -> Option<Self> {
        let (set, this) = (sched_getaffinity(None).ok()?, sched_getcpu().min(CpuSet::MAX_CPU - 1));
        let allowed: Vec<_> = (this..CpuSet::MAX_CPU).chain(0..this).filter(|it| set.is_set(*it)).collect();
        let (processor, claims) = choose("dacapo", &allowed, core_of)?;
        bind(server, processor);
        Some(Self { server, allowed, processor, claims, last: Load { at: now(), ..Load::default() }, has_moved: false })
    }

    /// Pins the fork server's existing descendants too.
    pub(super) fn bind_descendants(&self) {
        bind_all(self.server, self.processor);
    }

    /// Moves the run if it waits for its processor while another is idle. Returns the time until the next check.
    pub(super) fn rebalance(&mut self) -> Timespec {
        let at = now();
        if at >= self.last.at + CHECK_EVERY {
            let mut load = Load { at, idle: idle(&fs::read_to_string("/proc/stat").unwrap_or_default()), waited: None };
            let could_move = !load.idle_since(&self.last, self.processor, &self.allowed).is_empty();
            if std::mem::take(&mut self.has_moved) || could_move {
                let threads = bind_all(self.server, self.processor);
                load.waited = Some(threads.into_iter().filter_map(|thread| Some((thread, waited(thread)?))).collect());
            }
            let better = load.better_since(&self.last, self.processor, &self.allowed);
            // Two runs that share a processor must not always move together.
            if RandomState::new().hash_one(at).is_multiple_of(2)
                && let Some((processor, claims)) = choose("dacapo", &better, core_of)
            {
                (self.processor, self.claims) = (processor, claims);
                self.has_moved = true;
                bind_all(self.server, processor);
            }
            self.last = load;
        }
        Timespec::try_from((self.last.at + CHECK_EVERY).saturating_sub(at)).unwrap_or_default()
    }
}

impl Load {
    /// Returns the other processors that were mostly idle since `earlier`, if the run spent over a third of that time waiting.
    fn better_since(&self, earlier: &Self, own: usize, allowed: &[usize]) -> Vec<usize> {
        let Some((waited, before)) = self.waited.as_ref().zip(earlier.waited.as_ref()) else { return Vec::new() };
        let since =
            |(thread, now): (&i32, &Duration)| now.saturating_sub(before.get(thread).copied().unwrap_or_default());
        let has_waited = waited.iter().map(since).sum::<Duration>() > self.at.saturating_sub(earlier.at) / 3;
        if has_waited { self.idle_since(earlier, own, allowed) } else { Vec::new() }
    }

    /// Returns the other allowed processors that were idle for over three quarters of the time since `earlier`.
    fn idle_since(&self, earlier: &Self, own: usize, allowed: &[usize]) -> Vec<usize> {
        let elapsed = self.at.saturating_sub(earlier.at);
        let is_idle = |processor: &usize| {
            let both = self.idle.get(processor).zip(earlier.idle.get(processor));
            both.is_some_and(|(now, then)| now.saturating_sub(*then) > elapsed * 3 / 4)
        };
        allowed.iter().copied().filter(|processor| *processor != own && is_idle(processor)).collect()
    }
}

/// Claims the first processor of a core without a run, or else the first with the fewest runs.
fn choose(prefix: &str, processors: &[usize], core_of: fn(usize) -> String) -> Option<(usize, Vec<UnixDatagram>)> {
    let claim = |name: String| UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name).ok()?).ok();
    let slot = |processor: usize, nth: usize| claim(format!("{prefix}/processor/{processor}/{nth}"));
    // A run that is alone on a core holds two claims: the first slot of its processor, and the core.
    let alone = |&it: &usize| Some((it, vec![slot(it, 0)?, claim(format!("{prefix}/core/{}", core_of(it)))?]));
    let shared = |nth| processors.iter().find_map(|&it| Some((it, vec![slot(it, nth)?])));
    let found = processors.iter().find_map(alone).or_else(|| (0..RUNS_EACH_MAX).find_map(shared));
    found.or_else(|| Some((*processors.first()?, Vec::new())))
}

/// Returns a text that the hardware threads of one core have in common.
fn core_of(processor: usize) -> String {
    let siblings = fs::read_to_string(format!("/sys/devices/system/cpu/cpu{processor}/topology/thread_siblings_list"));
    siblings.map_or_else(|_| processor.to_string(), |text| text.trim().to_owned())
}

fn bind(thread: Pid, processor: usize) {
    let mut one = CpuSet::new();
    one.set(processor);
    // The thread may have ended. If pinning is refused, runs are only slower.
    let _ = sched_setaffinity(Some(thread), &one);
}

/// Pins and returns the threads of a process and of its descendants.
fn bind_all(process: Pid, processor: usize) -> Vec<i32> {
    let (mut pending, mut threads) = (vec![process.as_raw_nonzero().get()], Vec::new());
    while let Some(process) = pending.pop() {
        for task in fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
            let Some(thread) = task.file_name().to_str().and_then(|name| Pid::from_raw(name.parse().ok()?)) else {
                continue;
            };
            bind(thread, processor);
            threads.push(thread.as_raw_nonzero().get());
            let children = fs::read_to_string(task.path().join("children")).unwrap_or_default();
            pending.extend(children.split_ascii_whitespace().filter_map(|child| child.parse::<i32>().ok()));
        }
    }
    threads
}

/// Returns how long a thread has waited for a processor.
fn waited(thread: i32) -> Option<Duration> {
    let text = fs::read_to_string(format!("/proc/{thread}/schedstat")).ok()?;
    text.split(' ').nth(1)?.parse().ok().map(Duration::from_nanos)
}

/// Parses each processor's idle time from the text of `/proc/stat`.
fn idle(text: &str) -> BTreeMap<usize, Duration> {
    let parse_line = |line: &str| {
        // A line is `cpuN user nice system idle …`.
        let mut words = line.strip_prefix("cpu")?.split(' ');
        let (processor, ticks) = (words.next()?.parse().ok()?, words.nth(3)?.parse::<u64>().ok()?);
        Some((processor, TICK * ticks as u32))
    };
    text.lines().filter_map(parse_line).collect()
}

fn now() -> Duration {
    clock_gettime(ClockId::Monotonic).try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead as _, BufReader},
        process::{Command, Stdio},
    };

    use super::*;

    #[test]
    fn runs_take_free_cores_first_and_then_free_processors() {
        let prefix = format!("dacapo-test-{}", RandomState::new().hash_one(0));
        let next = || choose(&prefix, &[0, 1, 2, 3], |processor| (processor / 2).to_string()).unwrap();
        let runs: Vec<_> = (0..6).map(|_| next()).collect();
        assert_eq!(runs.iter().map(|(processor, _)| *processor).collect::<Vec<_>>(), [0, 2, 1, 3, 0, 1]);
    }

    #[test]
    fn only_a_run_that_waits_moves_and_only_to_an_idle_processor_that_it_may_use() {
        let load = |ms, [one, two]: [u64; 2], waited_ms| Load {
            at: Duration::from_millis(ms),
            idle: idle(&format!("cpu  1 1 1 1\ncpu0 9 9 9 0 9\ncpu1 9 9 9 {one} 9\ncpu2 9 9 9 {two} 9\nintr 5")),
            waited: Some([(7, Duration::from_millis(waited_ms))].into()),
        };
        let better = |now: Load, allowed: &[usize]| now.better_since(&load(1_000, [50, 50], 500), 0, allowed);
        assert_eq!(better(load(1_200, [52, 69], 600), &[0, 1, 2]), [2]);
        assert_eq!(better(load(1_200, [52, 69], 600), &[0, 1]), [0; 0]);
        assert_eq!(better(load(1_200, [70, 70], 510), &[0, 1, 2]), [0; 0]);
    }

    #[test]
    fn a_move_takes_all_descendants_along() {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "sh -c 'echo $$; read line'; true"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let line = BufReader::new(child.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let (grandchild, processor) = (line.parse().unwrap(), sched_getcpu());
        assert!(bind_all(Pid::from_child(&child), processor).contains(&grandchild) && waited(grandchild).is_some());
        let set = sched_getaffinity(Pid::from_raw(grandchild)).unwrap();
        assert!(set.is_set(processor) && set.count() == 1);
        child.wait().unwrap();
    }
}
