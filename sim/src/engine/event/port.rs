//! The store as a simulated bus reaches it.
//!
//! A call takes effect when it is made, the answer comes after a drawn time, and a crash in between loses the answer
//! and not the action; the calls tell whether the bus lives on. What became durable is recorded here, as the store's
//! wrapper saw it, whatever the bus believes.

use std::{hash::Hash, sync::Arc};

use dacapo_core::{
    bus::Input,
    hooks::{Identity, Point},
    store::{Commit, LookUp, Query, Read, Reader, Recovered, StoreError},
    trace::What,
};
use dacapo_harness::engine::waits::News;

use super::{
    hosts::BUS,
    queue::{Event, HostId},
    run_state::RunState,
};
use crate::{
    cast,
    disk::restored,
    engine::{
        identity,
        restore::{BackupSnapshot, TOLD_OF_FORMER_LOG},
        store::{Ending, RunStore, StoreActivity, StoreViolation, no_backup},
        times,
    },
    fault::points,
    plan::StoreKind,
};

/// An answer of the store on its way.
pub(super) struct StoreAnswer {
    pub(super) host: HostId,
    /// The incarnation that asked.
    pub(super) incarnation: u64,
    /// Which of the buses of that incarnation.
    pub(super) bus: u64,
    pub(super) what: StoreReply,
}

/// What the store says.
pub(super) enum StoreReply {
    Recovered(Box<Result<Recovered, StoreError>>),
    Input(Box<Input>),
}

/// The answers on their way.
#[derive(Default)]
pub(super) struct StoreAnswers {
    slots: Vec<Option<StoreAnswer>>,
    free: Vec<usize>,
}

impl StoreAnswers {
    fn put(&mut self, answer: StoreAnswer) -> usize {
        if let Some(slot) = self.free.pop() {
            self.slots[slot] = Some(answer);
            slot
        } else {
            self.slots.push(Some(answer));
            self.slots.len() - 1
        }
    }

    pub(super) fn take(&mut self, slot: usize) -> Option<StoreAnswer> {
        self.free.push(slot);
        self.slots[slot].take()
    }
}

/// Who asks: the host, and which of the buses of its present incarnation.
#[derive(Debug, Clone, Copy)]
pub(super) struct BusId {
    pub(super) host: HostId,
    pub(super) bus: u64,
}

impl RunState {
    /// Calls the store with the disk as the faults have it, and tells what the call has met.
    fn call_store<T>(&mut self, call: impl FnOnce(&mut RunStore) -> T) -> (T, StoreActivity) {
        if self.plan.settings.store == StoreKind::Disk {
            let disk = self.faults.disk(&self.names[BUS]);
            self.store.prepare(&disk, self.now_us);
            self.store.follower_crashes = self.faults.follower();
        }
        let answer = call(&mut self.store);
        (answer, self.store.passed())
    }

    /// An incarnation of the bus is over.
    pub(super) fn end_store(&mut self, ending: Ending) {
        let ((), passed) = self.call_store(|store| store.end(ending));
        for mark in passed.marks {
            self.mark(BUS, mark);
        }
        if let Some(StoreViolation { property, sentence, message }) = passed.broken {
            self.accuse(property, sentence, message);
        }
    }

    /// A commit is durable.
    fn observe(&mut self, commit: &Commit) {
        self.progress.observe(commit);
        self.faults.observe(commit);
        self.customers_have_news |= !self.pending.observe(commit, self.now_us).is_empty();
    }

    /// The next bus begins with this in its store.
    pub(super) fn found(&mut self, commit: Arc<Commit>) {
        self.observe(&commit);
        self.record(BUS, What::Found { commit });
    }

    /// Asks for the log's end, as whoever only reads does; how much was read, or why not.
    pub(super) fn read_log_end(&mut self) -> (Result<usize, StoreError>, StoreActivity) {
        self.call_store(|store| store.ask(|store| Ok(store.query(&Query::default())?.events.len())))
    }

    /// Somebody at the bus's machine makes a backup, and restores it elsewhere; whether the bus lives on.
    pub(super) fn store_backs_up(&mut self, host: HostId) -> bool {
        let (made, passed) = self.call_store(|store| store.back_up().map(|_| store.take_backup().unwrap_or_default()));
        if let Ok(copy) = made {
            self.look_at_backup(host, &copy);
        }
        self.pass(host, passed)
    }

    fn look_at_backup(&mut self, host: HostId, copy: &[u8]) {
        match restored::restore(copy) {
            Ok(restored) => self.record(host, restored.into_record()),
            Err(error) => {
                let StoreViolation { property, sentence, message } =
                    no_backup(format!("a backup that was said to be made: {error}"));
                self.accuse(property, sentence, message);
            }
        }
    }

    /// Somebody makes a backup for a fault that will put it in the store's place; whether the bus lives on.
    pub(super) fn store_keeps(&mut self, host: HostId, fault: u32) -> bool {
        let as_of = self.recorder.step();
        let (made, passed) = self.call_store(RunStore::keep);
        if let Ok(store) = made {
            if let Some(copy) = &store.copy {
                self.look_at_backup(host, copy);
            }
            let (progress, ended) = (self.progress.clone(), self.pending.ended());
            self.backups.keep(fault, BackupSnapshot { store, progress, ended, as_of });
        }
        self.pass(host, passed)
    }

    /// A backup takes the store's place. No bus is at work.
    pub(super) fn replace_log(&mut self, kept: BackupSnapshot) {
        let record = kept.record();
        let BackupSnapshot { store, progress, ended, .. } = kept;
        let brought_back = self.store.put_in_place(store);
        self.pending.learn(News::LogEnds(progress.position()));
        self.customers_have_news |= self.pending.has_waits();
        self.progress = progress;
        self.progressed = true;
        self.record_own(record);
        match brought_back {
            Ok(commits) => commits.into_iter().for_each(|commit| self.found(Arc::new(commit))),
            Err(StoreViolation { property, sentence, message }) => self.accuse(property, sentence, message),
        }
        for (customer, operation, attempt) in self.pending.begin_again_from(&ended) {
            let host = self.id(&cast::customer(customer)).unwrap_or(BUS);
            let error = TOLD_OF_FORMER_LOG.to_owned();
            self.record(host, What::OperationUnknown { operation, attempt, error });
        }
    }

    /// An incarnation of the bus hears of what a call of its store has met; whether it goes on.
    pub(super) fn pass(&mut self, host: HostId, passed: StoreActivity) -> bool {
        for mark in passed.marks {
            self.mark(host, mark);
        }
        for commit in passed.proved {
            self.observe(&commit);
            self.progressed = true;
            self.record(host, What::CommitDurable { commit });
        }
        for record in passed.stored.into_iter().chain(passed.followed) {
            self.record(host, record);
        }
        if let Some(StoreViolation { property, sentence, message }) = passed.broken {
            self.accuse(property, sentence, message);
        }
        let point = |name| Point { name, identity: Identity::None };
        self.reach_times(host, point(points::DISK_WRITE), passed.writes)
            && self.reach_times(host, point(points::DISK_SYNC), passed.syncs)
            && self.reach_times(host, point(points::BACKUP_WRITE), passed.backup_writes)
    }

    fn answer(&mut self, bus: BusId, after_us: u64, what: StoreReply) {
        let at_us = self.now_us + after_us + self.faults.extra_store_us();
        let incarnation = self.incarnations[bus.host].number;
        let slot = self.answers.put(StoreAnswer { host: bus.host, incarnation, bus: bus.bus, what });
        self.queue.put(at_us, Event::Answer(slot));
    }

    fn read_us<I: Hash>(&self, kind: &str, identity: &I) -> u64 {
        times::read_us(&self.plan.settings, &self.chance, kind, identity)
    }

    pub(super) fn store_recovers(&mut self, bus: BusId) -> bool {
        let identity = ("recover", self.incarnations[bus.host].number);
        let after_us = times::commit_us(&self.plan.settings, &self.chance, &identity);
        let (recovered, passed) = self.call_store(RunStore::recover);
        self.answer_if_alive(bus, after_us, passed, StoreReply::Recovered(Box::new(recovered)))
    }

    pub(super) fn store_commits(&mut self, bus: BusId, commit: Arc<Commit>) -> bool {
        let sequence = commit.sequence;
        let after_us = times::commit_us(&self.plan.settings, &self.chance, &identity::of_commit(&commit));
        let fails = self.faults.fails_commit(&commit);
        let (committed, passed) = self.call_store(|store| store.commit(&commit, fails));
        if committed.durable {
            self.observe(&commit);
            self.progressed = true;
            self.record(bus.host, What::CommitDurable { commit });
        } else if let Err(error) = &committed.reported {
            self.record(bus.host, What::CommitFailed { sequence, error: error.to_string() });
        }
        let input = match committed.reported {
            Ok(()) => Input::Committed { sequence },
            Err(error) => Input::CommitFailed { sequence, error },
        };
        let extra_us = passed.extra_us;
        let point = Point { name: points::COMMIT_DURABLE, identity: Identity::Sequence(sequence) };
        if !self.pass(bus.host, passed) || !self.reach(bus.host, point) {
            return false;
        }
        self.answer(bus, after_us + extra_us, StoreReply::Input(Box::new(input)));
        true
    }

    pub(super) fn store_looks_up(&mut self, bus: BusId, id: u64, look_up: &LookUp) -> bool {
        let after_us = self.read_us("look up", look_up);
        self.ask_store(bus, after_us, |store| store.look_up(look_up), |found| Input::LookedUp { id, found })
    }

    pub(super) fn store_reads(&mut self, bus: BusId, id: u64, read: &Read) -> bool {
        let after_us = self.read_us("read", read);
        self.ask_store(bus, after_us, |store| store.read(read), |page| Input::ReadDone { id, page })
    }

    pub(super) fn check_term(&mut self, bus: BusId) -> bool {
        let after_us = self.read_us("current term", &self.incarnations[bus.host].number);
        self.ask_store(bus, after_us, |store| store.current_term(), |term| Input::TermIs { term })
    }

    fn ask_store<T>(
        &mut self,
        bus: BusId,
        after_us: u64,
        question: impl FnOnce(&mut dyn Reader) -> Result<T, StoreError>,
        input: impl FnOnce(Result<T, StoreError>) -> Input,
    ) -> bool {
        let (answer, passed) = self.call_store(|store| store.ask(question));
        self.answer_if_alive(bus, after_us, passed, StoreReply::Input(Box::new(input(answer))))
    }

    /// Whether the bus lives on.
    fn answer_if_alive(&mut self, bus: BusId, after_us: u64, passed: StoreActivity, what: StoreReply) -> bool {
        let extra_us = passed.extra_us;
        let alive = self.pass(bus.host, passed);
        if alive {
            self.answer(bus, after_us + extra_us, what);
        }
        alive
    }
}
