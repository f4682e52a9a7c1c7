//! The workers of a campaign, and the queue from which they take seeds.
//!
//! A worker runs one seed at a time, and sends [`Message`]s about it. It is a thread, or a [process].
//! `dacapo sim` and a parallel test differ only in the command that starts such a process.

pub mod process;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    process::Child,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc},
    thread::{self, JoinHandle},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use super::{pulse::Pulse, result::SeedResult};

/// How often a waiting campaign checks for Ctrl-C and its deadline.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What a worker says about its seed.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// The seed is still running.
    Running(Pulse),
    /// The seed has violated a property. Further runs are finding out more.
    Seen(SeedResult),
    /// The final result. The worker is free for the next seed.
    Done(SeedResult),
}

/// A worker's end of its connection to the campaign.
pub trait Link: Sync {
    /// Waits for the next seed. `None` means that the campaign is over.
    fn next_seed(&self) -> Option<u64>;

    /// Sends a message about that seed. It is dropped if the campaign is over.
    fn send(&self, message: Message);
}

/// The workers of one campaign. Dropping it ends them.
pub struct Pool {
    queue: Arc<Queue>,
    messages: mpsc::Receiver<Message>,
    sender: mpsc::Sender<Message>,
    threads: Vec<JoinHandle<()>>,
    /// The seeds whose results `receive` has not returned yet, each with its latest progress.
    in_flight: BTreeMap<u64, Option<Pulse>>,
}

#[derive(Default)]
struct Queue {
    state: Mutex<QueueState>,
    changed: Condvar,
}

#[derive(Default)]
struct QueueState {
    waiting: VecDeque<u64>,
    /// The workers that wait for a seed, or are about to.
    idle: BTreeSet<usize>,
    /// The process of each worker that has one.
    processes: BTreeMap<usize, Child>,
    /// How many violations were sent, and not yet returned by `receive`.
    unread_violations: usize,
    is_closed: bool,
}

impl Queue {
    fn state(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The link of a thread of the campaign's process.
struct ThreadLink {
    worker: usize,
    queue: Arc<Queue>,
    sender: mpsc::Sender<Message>,
}

impl ThreadLink {
    /// Returns a seed that was taken and not begun to the front of the queue.
    fn put_back(&self, seed: u64) {
        self.queue.state().waiting.push_front(seed);
        self.queue.changed.notify_one();
    }
}

impl Link for ThreadLink {
    fn next_seed(&self) -> Option<u64> {
        let mut state = self.queue.state();
        state.idle.insert(self.worker);
        let must_wait = |state: &mut QueueState| state.waiting.is_empty() && !state.is_closed;
        let mut state = self.queue.changed.wait_while(state, must_wait).unwrap_or_else(PoisonError::into_inner);
        let seed = state.waiting.pop_front()?;
        state.idle.remove(&self.worker);
        Some(seed)
    }

    fn send(&self, message: Message) {
        match message {
            Message::Running(_) => {}
            Message::Seen(_) => self.queue.state().unread_violations += 1,
            Message::Done(_) => _ = self.queue.state().idle.insert(self.worker),
        }
        drop(self.sender.send(message));
    }
}

impl Pool {
    /// Starts this many threads, each of which calls `work`.
    pub fn of_threads(count: usize, work: impl Fn(&dyn Link) + Clone + Send + 'static) -> io::Result<Self> {
        let mut pool = Self::empty();
        for _ in 0..count {
            let (link, work) = (pool.next_link(), work.clone());
            pool.threads.push(thread::Builder::new().name("worker".to_owned()).spawn(move || work(&link))?);
        }
        Ok(pool)
    }

    fn empty() -> Self {
        let (sender, messages) = mpsc::channel();
        Self { queue: Arc::default(), messages, sender, threads: Vec::new(), in_flight: BTreeMap::new() }
    }

    fn next_link(&self) -> ThreadLink {
        ThreadLink { worker: self.threads.len(), queue: Arc::clone(&self.queue), sender: self.sender.clone() }
    }

    /// Queues a seed for the next idle worker.
    pub fn submit(&mut self, seed: u64) {
        self.in_flight.insert(seed, None);
        self.queue.state().waiting.push_back(seed);
        self.queue.changed.notify_one();
    }

    /// Takes a seed back, unless a worker has begun it.
    pub(crate) fn withdraw(&mut self, seed: u64) {
        let mut state = self.queue.state();
        if let Some(place) = state.waiting.iter().position(|waiting| *waiting == seed) {
            state.waiting.remove(place);
            self.in_flight.remove(&seed);
        }
    }

    /// The seeds that were submitted, and whose results have not been returned.
    pub fn in_flight(&self) -> impl ExactSizeIterator<Item = u64> {
        self.in_flight.keys().copied()
    }

    /// Whether a violation has been sent, but not yet returned by [`receive`](Self::receive).
    pub fn has_unread_violation(&self) -> bool {
        self.queue.state().unread_violations > 0
    }

    /// The latest progress of the lowest running seed that has reported any.
    pub fn pulse(&self) -> Option<Pulse> {
        self.in_flight.values().find_map(|pulse| *pulse)
    }

    /// The next message, if one comes within a tenth of a second.
    pub fn receive(&mut self) -> Option<Message> {
        let message = self.messages.recv_timeout(POLL_INTERVAL).ok()?;
        match &message {
            Message::Running(pulse) => _ = self.in_flight.entry(pulse.seed).and_modify(|it| *it = Some(*pulse)),
            Message::Seen(_) => self.queue.state().unread_violations -= 1,
            Message::Done(result) => _ = self.in_flight.remove(&result.seed),
        }
        Some(message)
    }
}

impl Drop for Pool {
    /// Waits for the idle workers to end, and kills the processes of the others. A busy thread is left to finish its run.
    fn drop(&mut self) {
        let mut state = self.queue.state();
        state.is_closed = true;
        state.waiting.clear();
        let idle = state.idle.clone();
        for (_, process) in state.processes.iter_mut().filter(|(worker, _)| !idle.contains(worker)) {
            process::kill(process);
        }
        drop(state);
        self.queue.changed.notify_all();
        for (_, thread) in self.threads.drain(..).enumerate().filter(|(worker, _)| idle.contains(worker)) {
            drop(thread.join());
        }
    }
}
