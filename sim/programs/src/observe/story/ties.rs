//! Decides which request a thread works for. The result is a *tie*.
//!
//! A host has a *job* from when one of its threads reads a message until the host answers it, and while an operation of its own is
//! in flight. What a thread with exactly one job does belongs to that job, unless its event loop has woken for something else.
//! Every other tie is a guess.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_picture::detail::{Action, Kind, meaning::Signature, values};

/// The limit for the jobs of a host. A host that never answers forgets its oldest.
const JOBS_MAX: usize = 256;
/// The limit for the words remembered for a job, and for the things that it has done.
const VALUES_MAX: usize = 64;

/// For this long, a thread without a job is assumed to work for what it has just answered or taken from a queue.
const AFTERWARDS_US: u64 = 50_000;

/// A word of at least this length with a digit is assumed to be an id, by which a request is followed through a queue.
const ID_BYTES_MIN: usize = 16;
const IDS_MAX: usize = 20_000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Thread {
    pub(super) host: usize,
    pub(super) process: u32,
    pub(super) number: u32,
}

/// The request (by its step) and the message (by its action's id) that something belongs to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Tie {
    pub(super) request: Option<u64>,
    pub(super) cause: Option<u64>,
    pub(super) is_guess: bool,
}

/// What started a job.
#[derive(PartialEq, Eq)]
pub(super) enum Source {
    Operation(u64),
    /// An operation of this process of a history.
    History(String),
    /// The id of a message's action, and its connection.
    Message(u64, u64),
}

struct Job {
    source: Source,
    tie: Tie,
    thread: Thread,
    values: BTreeSet<String>,
    done: BTreeSet<Signature>,
    /// The hosts that it has called, other than over HTTP.
    peers: BTreeSet<String>,
    /// The connection that it has used last.
    connection: u64,
    awaits_reply: bool,
    /// When it last received input, and the sequence number of that input.
    woken: (u64, u64),
}

#[derive(Default)]
pub(super) struct Ties {
    pub(super) now_us: u64,
    inputs: u64,
    jobs: BTreeMap<usize, Vec<Job>>,
    /// What each thread has read last, and when.
    last_input: BTreeMap<Thread, (Tie, u64)>,
    /// For each thread, the tie that applies while it has no job, and until when.
    afterwards: BTreeMap<Thread, (Tie, u64)>,
    /// Threads whose event loop woke some time after their last input, so perhaps for something else.
    interrupted: BTreeSet<Thread>,
    ids: BTreeMap<String, Tie>,
}

impl Thread {
    /// Stands for the threads of a host where they are not told apart.
    pub(super) const fn any(host: usize) -> Self {
        Self { host, process: 0, number: 0 }
    }
}

impl Tie {
    pub(super) const fn to_request(step: u64) -> Self {
        Self { request: Some(step), cause: None, is_guess: false }
    }

    fn is_same(self, other: Self) -> bool {
        (self.request, self.cause) == (other.request, other.cause)
    }
}

impl Ties {
    pub(super) fn begin(&mut self, thread: Thread, source: Source, tie: Tie, text: &str) {
        self.afterwards.remove(&thread);
        let jobs = self.jobs.entry(thread.host).or_default();
        jobs.retain(|job| job.source != source);
        jobs.drain(..jobs.len().saturating_sub(JOBS_MAX));
        let (values, done, peers, woken) = Default::default();
        jobs.push(Job { source, tie, thread, values, peers, done, connection: 0, awaits_reply: false, woken });
        self.on_input(thread, tie, text);
    }

    pub(super) fn end(&mut self, host: usize, source: &Source) {
        self.jobs.entry(host).or_default().retain(|job| job.source != *source);
    }

    /// Called when a thread has answered a message. The thread may continue to work for it.
    pub(super) fn on_answer(&mut self, thread: Thread, source: &Source, tie: Tie) {
        self.end(thread.host, source);
        self.afterwards.insert(thread, (Tie { is_guess: true, ..tie }, self.now_us + AFTERWARDS_US));
    }

    /// Called when a host has closed a connection, on which it will therefore answer nothing more.
    pub(super) fn on_close(&mut self, host: usize, connection: u64) {
        let jobs = self.jobs.entry(host).or_default();
        jobs.retain(|job| !matches!(job.source, Source::Message(_, on) if on == connection));
        jobs.iter_mut().filter(|job| job.connection == connection).for_each(|job| job.awaits_reply = false);
    }

    /// Called when a host has stopped. Returns a tie for each request that it was serving, or that called it and still runs.
    pub(super) fn stop(&mut self, host: usize, name: &str) -> Vec<Tie> {
        self.last_input.retain(|thread, _| thread.host != host);
        self.afterwards.retain(|thread, _| thread.host != host);
        let own = self.jobs.remove(&host).unwrap_or_default();
        let all = self.jobs.values().flatten().filter(|job| job.peers.contains(name)).chain(&own);
        all.filter_map(|job| Some((job.tie.request?, job.tie))).collect::<BTreeMap<_, _>>().into_values().collect()
    }

    /// Called when the event loop of a thread has woken.
    pub(super) fn on_loop_wake(&mut self, thread: Thread) {
        if self.last_input.get(&thread).is_some_and(|(_, us)| *us < self.now_us) {
            self.interrupted.insert(thread);
        }
    }

    /// Called when a thread has read this text, in reply to a call that had this tie.
    pub(super) fn on_input(&mut self, thread: Thread, tie: Tie, text: &str) {
        self.inputs += 1;
        if !tie.is_guess {
            self.interrupted.remove(&thread);
        }
        self.last_input.insert(thread, (tie, self.now_us));
        if let Some(job) = self.jobs.entry(thread.host).or_default().iter_mut().find(|job| job.tie.is_same(tie)) {
            (job.awaits_reply, job.woken) = (false, (self.now_us, self.inputs));
            job.values.extend(values(text).take(VALUES_MAX - job.values.len()).map(str::to_owned));
        } else if let Some(tie) = values(text).filter_map(|it| self.ids.get(it)).max_by_key(|tie| tie.cause) {
            self.afterwards.insert(thread, (*tie, self.now_us + AFTERWARDS_US));
        }
    }

    /// Called when a message has stored this text. Whoever later reads an id from it may be working for the same request.
    pub(super) fn on_store(&mut self, tie: Tie, text: &str) {
        let ids = values(text).filter(|it| it.len() >= ID_BYTES_MIN && it.contains(|it: char| it.is_ascii_digit()));
        let is_tracked = tie.request.is_some() && self.ids.len() < IDS_MAX;
        for id in ids.take(if is_tracked { VALUES_MAX } else { 0 }) {
            self.ids.entry(id.to_owned()).or_insert(Tie { is_guess: true, ..tie });
        }
    }

    /// Returns the tie for an action of a thread.
    pub(super) fn tie_for(&mut self, thread: Thread, action: &Action) -> Tie {
        let jobs = self.jobs.entry(thread.host).or_default();
        let own = jobs.iter().filter(|job| job.thread == thread).count();
        let afterwards = self.afterwards.get(&thread).filter(|(_, until_us)| *until_us >= self.now_us).map(|it| it.0);
        // A thread pool works for its process, and a client may start a process for each operation.
        let is_candidate = |job: &&mut Job| match job.source {
            _ if own > 0 => job.thread == thread,
            Source::Message(..) => job.thread.process == thread.process,
            Source::Operation(_) | Source::History(_) => true,
        };
        let words: BTreeSet<&str> =
            values(&action.object).chain(values(&action.meaning.content)).take(VALUES_MAX).collect();
        let (signature, count) = (action.signature(), jobs.len());
        let shared = |job: &Job| words.iter().filter(|word| job.values.contains(**word)).count();
        // Rank the candidates, by these criteria in order. An event loop continues with what it has just read, in that order.
        let best = jobs.iter_mut().filter(is_candidate).max_by_key(|job| {
            let is_woken = job.woken.0 == self.now_us;
            let (is_new, has_used) = (!job.done.contains(&signature), job.connection == action.connection);
            (!job.awaits_reply, shared(job), is_woken, is_new, has_used, job.woken.0, Reverse(job.woken.1))
        });
        let Some(job) = best else { return afterwards.unwrap_or_default() };
        let other = self.last_input.get(&thread).filter(|(tie, _)| !tie.is_same(job.tie));
        let is_own_operation = count == 1 && !matches!(job.source, Source::Message(..));
        let has_just_answered = self.afterwards.get(&thread).is_some_and(|it| it.1 == self.now_us + AFTERWARDS_US);
        let continues_other = other.is_some_and(|(_, us)| *us == self.now_us) && (job.awaits_reply || own == 0);
        // A reaction to input for something else, or a log line right after an answer, is not the job's.
        if !is_own_operation && (continues_other || (has_just_answered && action.kind == Kind::Log)) {
            return afterwards.unwrap_or_default();
        }
        let is_certain = is_own_operation || (own == 1 && other.is_none() && !self.interrupted.contains(&thread));
        job.done.extend((job.done.len() < VALUES_MAX).then_some(signature));
        if action.kind == Kind::Call {
            (job.awaits_reply, job.connection) = (true, action.connection);
            job.peers.extend((!action.is_http()).then(|| action.peer.clone()));
        }
        Tie { is_guess: job.tie.is_guess || !is_certain, ..job.tie }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn thread(number: u32) -> Thread {
        Thread { host: 0, process: 1, number }
    }

    fn serving(requests: [(u32, &str); 2]) -> Ties {
        let mut ties = Ties::default();
        for (step, (number, text)) in (1..).zip(requests) {
            ties.begin(thread(number), Source::Message(step, step), Tie::to_request(step), text);
        }
        ties
    }

    fn sends(ties: &mut Ties, thread: Thread, text: &str) -> (Option<u64>, bool) {
        let tie = ties.tie_for(thread, &super::super::actions::build(Kind::Call, String::new(), text));
        (tie.request, tie.is_guess)
    }

    #[test]
    fn a_thread_with_one_request_is_no_guess_and_another_process_has_none() {
        let mut ties = serving([(1, "PUT /a"), (2, "PUT /b")]);
        assert_eq!(sends(&mut ties, thread(2), "SET a"), (Some(2), false));
        assert_eq!(sends(&mut ties, Thread { process: 9, ..thread(9) }, "SET a"), (None, false));
    }

    #[test]
    fn an_event_loop_is_guessed_by_values_and_then_by_order() {
        assert_eq!(sends(&mut serving([(1, "PUT /a"), (1, "PUT /b")]), thread(1), "SET b"), (Some(2), true));
        let mut ties = serving([(1, "PUT /a"), (1, "PUT /a")]);
        assert_eq!([(); 2].map(|()| sends(&mut ties, thread(1), "GET a")), [(Some(1), true), (Some(2), true)]);
        ties.on_input(thread(1), Tie::to_request(2), "7");
        assert_eq!(sends(&mut ties, thread(1), "SET a 8"), (Some(2), true));
    }

    #[test]
    fn what_an_event_loop_does_without_input_may_be_the_work_of_a_timer() {
        let mut ties = serving([(1, "PUT /a"), (2, "PUT /b")]);
        ties.now_us += 3_000_000;
        ties.on_loop_wake(thread(1));
        ties.on_loop_wake(thread(2));
        ties.on_input(thread(2), Tie::to_request(2), "OK");
        assert_eq!([1, 2].map(|n| sends(&mut ties, thread(n), "DEL a")), [(Some(1), true), (Some(2), false)]);
    }

    #[test]
    fn an_id_takes_a_request_through_a_queue_for_a_while() {
        let mut ties = Ties::default();
        ties.on_store(Tie::to_request(5), "LPUSH jobs 0123456789abcdef");
        ties.on_input(thread(1), Tie::default(), "[jobs, 0123456789abcdef]");
        assert_eq!(sends(&mut ties, thread(1), "INCR done"), (Some(5), true));
        ties.now_us += AFTERWARDS_US + 1;
        assert_eq!(sends(&mut ties, thread(1), "BRPOP jobs"), (None, false));
    }
}
