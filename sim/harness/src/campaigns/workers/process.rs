//! Workers that are processes, and the protocol by which a campaign talks to them.
//!
//! SQLite's random generator and the panic hook are global to a process, so runs that are made at once need one each.
//! A worker's standard input is a socket to its campaign. Each message is one line:
//!
//! 1. The campaign sends its *setup*, a text that tells the worker what to run.
//! 2. The worker replies `ready`, or else exits.
//! 3. The campaign sends a seed. The worker sends [`Message`]s as JSON, of which `done` is the last. This step repeats.
//! 4. The campaign closes the socket. The worker exits, even in the middle of a seed.

use std::{
    io::{self, BufRead as _, BufReader, Lines, Write as _},
    os::{
        fd::{AsFd as _, OwnedFd},
        unix::net::UnixStream,
    },
    process::{self, Child, Command, Stdio},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
};

use super::{Link, Message, Pool, ThreadLink};
use crate::{campaigns::result::SeedResult, runs::engines::Engines};

const READY: &str = "ready";

/// How a campaign starts its worker processes.
pub struct Launcher {
    /// Builds the command of one worker, which must open a [`Connection`].
    pub command: Box<dyn Fn() -> Command + Send + Sync>,
    /// One line that tells a worker what to run.
    pub setup: String,
    /// The engines, for the result of a seed whose worker has died.
    pub engines: Engines,
    /// Whether a worker that dies is replaced.
    pub replaces: bool,
}

impl Pool {
    /// Starts this many processes. If one dies, its seed counts as a failure of the simulator.
    pub fn of_processes(count: usize, launcher: Launcher) -> io::Result<Self> {
        let (mut pool, launcher) = (Self::empty(), Arc::new(launcher));
        for _ in 0..count {
            let relay = Relay { link: pool.next_link(), launcher: Arc::clone(&launcher) };
            let socket = relay.launch()?;
            pool.threads.push(thread::Builder::new().name("worker".to_owned()).spawn(move || relay.run(socket))?);
        }
        Ok(pool)
    }
}

/// The thread of the campaign that stands for one worker process.
struct Relay {
    link: ThreadLink,
    launcher: Arc<Launcher>,
}

/// What a worker's process was when it ended.
enum ProcessEnd {
    /// It never got ready, or the campaign is over.
    Unused,
    /// It was idle, and never got this seed.
    Idle(u64),
    /// It was running this seed.
    Busy(u64),
}

impl Relay {
    fn launch(&self) -> io::Result<UnixStream> {
        let mut state = self.link.queue.state();
        if state.is_closed {
            return Err(io::Error::other("the campaign is over"));
        }
        let (own_end, other_end) = UnixStream::pair()?;
        let process = (self.launcher.command)().stdin(OwnedFd::from(other_end)).stdout(Stdio::null()).spawn()?;
        state.processes.insert(self.link.worker, process);
        Ok(own_end)
    }

    fn run(&self, first: UnixStream) {
        let mut socket = Ok(first);
        loop {
            let (end, reason) = match socket {
                Ok(socket) => {
                    let end = self.serve(&socket);
                    drop(socket);
                    (end, self.wait_for_exit())
                }
                Err(error) => (ProcessEnd::Unused, format!("its worker process cannot be started: {error}")),
            };
            let fail = |seed| {
                self.link.send(Message::Done(SeedResult::harness(seed, self.launcher.engines.of(seed), reason)));
            };
            match end {
                ProcessEnd::Idle(seed) if self.launcher.replaces => self.link.put_back(seed),
                ProcessEnd::Idle(seed) | ProcessEnd::Busy(seed) => fail(seed),
                // A worker that cannot start costs a seed too, so that the campaign ends.
                ProcessEnd::Unused => match self.launcher.replaces.then(|| self.link.next_seed()).flatten() {
                    Some(seed) => fail(seed),
                    None => return,
                },
            }
            if !self.launcher.replaces {
                return;
            }
            socket = self.launch();
        }
    }

    /// Relays seeds and messages until either side ends.
    fn serve(&self, mut socket: &UnixStream) -> ProcessEnd {
        let mut lines = BufReader::new(socket).lines();
        let is_ready = writeln!(socket, "{}", self.launcher.setup).is_ok()
            && lines.next().is_some_and(|line| line.is_ok_and(|line| line == READY));
        while is_ready && let Some(seed) = self.link.next_seed() {
            if writeln!(socket, "{seed}").is_err() {
                return ProcessEnd::Idle(seed);
            }
            if !self.relay_until_done(&mut lines) {
                return ProcessEnd::Busy(seed);
            }
        }
        ProcessEnd::Unused
    }

    /// Returns false if the process ends before its seed.
    fn relay_until_done(&self, lines: &mut Lines<BufReader<&UnixStream>>) -> bool {
        for message in lines.map_while(|line| serde_json::from_str(&line.ok()?).ok()) {
            let is_done = matches!(message, Message::Done(_));
            self.link.send(message);
            if is_done {
                return true;
            }
        }
        false
    }

    /// Returns how the process has ended, in words.
    fn wait_for_exit(&self) -> String {
        let process = self.link.queue.state().processes.remove(&self.link.worker);
        let status = process.and_then(|mut process| process.wait().ok());
        let status = status.map_or_default(|status| format!(" ({status})"));
        format!("its worker process ended{status}; see its output above")
    }
}

/// A worker process's end of the socket.
pub struct Connection {
    socket: Mutex<UnixStream>,
    seeds: Mutex<mpsc::Receiver<u64>>,
    is_busy: Arc<AtomicBool>,
}

impl Connection {
    /// Reads the campaign's setup, and reports that this worker is ready, unless `accept` fails.
    pub fn open<T>(accept: impl FnOnce(&str) -> io::Result<T>) -> io::Result<(Self, T)> {
        // A worker that is stopped would not see the socket close.
        #[cfg(target_os = "linux")]
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
        let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        let mut lines = BufReader::new(socket.try_clone()?).lines();
        let setup = accept(&lines.next().ok_or(io::ErrorKind::UnexpectedEof)??)?;
        let ((sender, seeds), is_busy) = (mpsc::channel(), Arc::new(AtomicBool::new(false)));
        let has_seed = Arc::clone(&is_busy);
        // A thread of its own reads the socket, so that its end stops the process even in the middle of a seed.
        thread::Builder::new().spawn(move || {
            for seed in lines.map_while(|line| line.ok()?.parse().ok()) {
                has_seed.store(true, Ordering::SeqCst);
                let _ = sender.send(seed);
            }
            if has_seed.load(Ordering::SeqCst) {
                process::exit(0)
            }
        })?;
        writeln!(socket, "{READY}")?;
        Ok((Self { socket: Mutex::new(socket), seeds: Mutex::new(seeds), is_busy }, setup))
    }
}

impl Link for Connection {
    fn next_seed(&self) -> Option<u64> {
        self.seeds.lock().unwrap_or_else(PoisonError::into_inner).recv().ok()
    }

    fn send(&self, message: Message) {
        if matches!(message, Message::Done(_)) {
            self.is_busy.store(false, Ordering::SeqCst);
        }
        let line = serde_json::to_string(&message).expect("a result is plain data") + "\n";
        let _ = self.socket.lock().unwrap_or_else(PoisonError::into_inner).write_all(line.as_bytes());
    }
}

/// Kills a worker and its fork servers. They are waited for, so that `time` counts the runs that they have finished.
#[cfg(target_os = "linux")]
pub(super) fn kill(worker: &mut Child) {
    use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, waitpid};

    let threads = std::fs::read_dir(format!("/proc/{}/task", worker.id())).into_iter().flatten().flatten();
    let children: String = threads.filter_map(|it| std::fs::read_to_string(it.path().join("children")).ok()).collect();
    // As a subreaper, this process inherits the worker's children, and so can wait for them.
    let _ = set_child_subreaper(Some(getpid()));
    let _ = worker.kill().and_then(|()| worker.wait());
    let _ = set_child_subreaper(None);
    for child in children.split_ascii_whitespace().filter_map(|number| Pid::from_raw(number.parse().ok()?)) {
        // This checks that the id still belongs to a running child of ours.
        if matches!(waitpid(Some(child), WaitOptions::NOHANG), Ok(None)) {
            let _ = kill_process(child, Signal::KILL).and_then(|()| waitpid(Some(child), WaitOptions::empty()));
        }
    }
}

#[cfg(not(target_os = "linux"))]
pub(super) fn kill(worker: &mut Child) {
    let _ = worker.kill().and_then(|()| worker.wait());
}
