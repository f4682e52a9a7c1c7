//! The simulated bus's calls to its store.
//!
//! A call takes effect at once, and its reply comes after a drawn delay. So a crash in between loses the reply, but not the
//! effect. Each call returns whether the bus has survived it. What became durable is recorded here, as the store's wrapper saw
//! it, whatever the bus believes.

use std::{hash::Hash, sync::Arc};

use dacapo_core::{
    bus::Input,
    hooks::{Identity, Point},
    store::{Commit, LookUp, Query, Read, Reader, Recovered, StoreError},
    trace::What,
};
use dacapo_harness::{
    basics::cast,
    plans::{fault::points, plan::StoreKind},
    runs::engine::{identity, times, waits::News},
};

use super::{
    hosts::BUS,
    queue::{Event, HostId},
    run_state::RunState,
};
use crate::{
    disk::restored,
    engine::{
        restore::{BackupSnapshot, RESPONSE_OF_FORMER_LOG},
        store::{Ending, RunStore, StoreActivity, StoreViolation, backup_violation},
    },
};

/// A reply of the store that is in flight, with its recipient.
pub(super) struct StoreAnswer {
    pub(super) host: HostId,
    /// The incarnation that asked.
    pub(super) incarnation: u64,
    /// The number of the bus within that incarnation.
    pub(super) bus: u64,
    pub(super) reply: StoreReply,
}

pub(super) enum StoreReply {
    Recovered(Box<Result<Recovered, StoreError>>),
    Input(Box<Input>),
}

/// The replies in flight. `Event::Answer` holds the index of a slot.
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

/// The caller of the store: a host, and the number of the bus within its current incarnation.
#[derive(Debug, Clone, Copy)]
pub(super) struct BusId {
    pub(super) host: HostId,
    pub(super) bus: u64,
}

impl RunState {
    /// Calls the store under the disk's current faults. Returns the result, and what has happened on the disk.
    fn call_store<T>(&mut self, call: impl FnOnce(&mut RunStore) -> T) -> (T, StoreActivity) {
        if self.plan.settings.store == StoreKind::Disk {
            let disk = self.faults.disk(&self.names[BUS]);
            self.store.prepare(&disk, self.now_us);
            self.store.follower_crashes = self.faults.follower();
        }
        let answer = call(&mut self.store);
        (answer, self.store.take_activity())
    }

    /// Tells the store that an incarnation of the bus has ended.
    pub(super) fn end_store(&mut self, ending: Ending) {
        let ((), activity) = self.call_store(|store| store.end(ending));
        for mark in activity.marks {
            self.mark(BUS, mark);
        }
        if let Some(StoreViolation { property, sentence, message }) = activity.violation {
            self.accuse(property, sentence, message);
        }
    }

    /// Updates the run's records for a commit that is durable.
    fn observe(&mut self, commit: &Commit) {
        self.progress.observe(commit);
        self.faults.observe(commit);
        self.customers_have_news |= !self.pending.observe(commit, self.now_us).is_empty();
    }

    /// Records a commit that no bus of this run has made, and that the next bus finds in its store.
    pub(super) fn record_found(&mut self, commit: Arc<Commit>) {
        self.observe(&commit);
        self.record(BUS, What::Found { commit });
    }

    /// Queries the log as a reading client does. Returns the number of events that were read.
    pub(super) fn read_log_end(&mut self) -> (Result<usize, StoreError>, StoreActivity) {
        self.call_store(|store| store.query(|store| Ok(store.query(&Query::default())?.events.len())))
    }

    /// Makes a backup on the bus's machine, and checks it by restoring it elsewhere. Returns whether the bus has survived.
    pub(super) fn back_up_store(&mut self, host: HostId) -> bool {
        let (made, activity) =
            self.call_store(|store| store.back_up().map(|_| store.take_backup().unwrap_or_default()));
        if let Ok(copy) = made {
            self.check_backup(host, &copy);
        }
        self.record_activity(host, activity)
    }

    fn check_backup(&mut self, host: HostId, copy: &[u8]) {
        match restored::restore(copy) {
            Ok(restored) => self.record(host, restored.into_record()),
            Err(error) => {
                let StoreViolation { property, sentence, message } =
                    backup_violation(format!("a backup that was said to be made: {error}"));
                self.accuse(property, sentence, message);
            }
        }
    }

    /// Makes the backup that this fault will restore later. Returns whether the bus has survived.
    pub(super) fn snapshot_store(&mut self, host: HostId, fault: u32) -> bool {
        let as_of = self.recorder.step();
        let (result, activity) = self.call_store(RunStore::snapshot);
        if let Ok(store) = result {
            if let Some(copy) = &store.copy {
                self.check_backup(host, copy);
            }
            let (progress, ended) = (self.progress.clone(), self.pending.ended());
            self.backups.insert(fault, BackupSnapshot { store, progress, ended, as_of });
        }
        self.record_activity(host, activity)
    }

    /// Restores a backup, and rewinds the run's records to it. No bus may be running.
    pub(super) fn replace_log(&mut self, backup: BackupSnapshot) {
        let record = backup.record();
        let BackupSnapshot { store, progress, ended, .. } = backup;
        let brought_back = self.store.restore(store);
        self.pending.learn(News::LogEnds(progress.position()));
        self.customers_have_news |= self.pending.has_waits();
        self.progress = progress;
        self.progressed = true;
        self.record_own(record);
        match brought_back {
            Ok(commits) => commits.into_iter().for_each(|commit| self.record_found(Arc::new(commit))),
            Err(StoreViolation { property, sentence, message }) => self.accuse(property, sentence, message),
        }
        for (customer, operation, attempt) in self.pending.begin_again_from(&ended) {
            let host = self.id(&cast::customer(customer)).unwrap_or(BUS);
            let error = RESPONSE_OF_FORMER_LOG.to_owned();
            self.record(host, What::OperationUnknown { operation, attempt, error });
        }
    }

    /// Records what has happened in a call of the store, and reaches its fault points. Returns whether the bus has survived.
    pub(super) fn record_activity(&mut self, host: HostId, activity: StoreActivity) -> bool {
        for mark in activity.marks {
            self.mark(host, mark);
        }
        for commit in activity.proved {
            self.observe(&commit);
            self.progressed = true;
            self.record(host, What::CommitDurable { commit });
        }
        for record in activity.stored.into_iter().chain(activity.followed) {
            self.record(host, record);
        }
        if let Some(StoreViolation { property, sentence, message }) = activity.violation {
            self.accuse(property, sentence, message);
        }
        let point = |name| Point { name, identity: Identity::None };
        self.reach_times(host, point(points::DISK_WRITE), activity.writes)
            && self.reach_times(host, point(points::DISK_SYNC), activity.syncs)
            && self.reach_times(host, point(points::BACKUP_WRITE), activity.backup_writes)
    }

    fn schedule_reply(&mut self, bus: BusId, after_us: u64, reply: StoreReply) {
        let at_us = self.now_us + after_us + self.faults.extra_store_us();
        let incarnation = self.incarnations[bus.host].number;
        let slot = self.answers.put(StoreAnswer { host: bus.host, incarnation, bus: bus.bus, reply });
        self.queue.push(at_us, Event::Answer(slot));
    }

    fn read_us<I: Hash>(&self, kind: &str, identity: &I) -> u64 {
        times::read_us(&self.plan.settings, &self.chance, kind, identity)
    }

    pub(super) fn recover_store(&mut self, bus: BusId) -> bool {
        let identity = ("recover", self.incarnations[bus.host].number);
        let after_us = times::commit_us(&self.plan.settings, &self.chance, &identity);
        let (recovered, activity) = self.call_store(RunStore::recover);
        self.answer_if_alive(bus, after_us, activity, StoreReply::Recovered(Box::new(recovered)))
    }

    pub(super) fn commit_to_store(&mut self, bus: BusId, commit: Arc<Commit>) -> bool {
        let sequence = commit.sequence;
        let after_us = times::commit_us(&self.plan.settings, &self.chance, &identity::of_commit(&commit));
        let fails = self.faults.fails_commit(&commit);
        let (committed, activity) = self.call_store(|store| store.commit(&commit, fails));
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
        let extra_us = activity.extra_us;
        let point = Point { name: points::COMMIT_DURABLE, identity: Identity::Sequence(sequence) };
        if !self.record_activity(bus.host, activity) || !self.reach(bus.host, point) {
            return false;
        }
        self.schedule_reply(bus, after_us + extra_us, StoreReply::Input(Box::new(input)));
        true
    }

    pub(super) fn look_up_in_store(&mut self, bus: BusId, id: u64, look_up: &LookUp) -> bool {
        let after_us = self.read_us("look up", look_up);
        self.query_store(bus, after_us, |store| store.look_up(look_up), |found| Input::LookedUp { id, found })
    }

    pub(super) fn read_store(&mut self, bus: BusId, id: u64, read: &Read) -> bool {
        let after_us = self.read_us("read", read);
        self.query_store(bus, after_us, |store| store.read(read), |page| Input::ReadDone { id, page })
    }

    pub(super) fn check_term(&mut self, bus: BusId) -> bool {
        let after_us = self.read_us("current term", &self.incarnations[bus.host].number);
        self.query_store(bus, after_us, |store| store.current_term(), |term| Input::TermIs { term })
    }

    fn query_store<T>(
        &mut self,
        bus: BusId,
        after_us: u64,
        question: impl FnOnce(&mut dyn Reader) -> Result<T, StoreError>,
        input: impl FnOnce(Result<T, StoreError>) -> Input,
    ) -> bool {
        let (answer, activity) = self.call_store(|store| store.query(question));
        self.answer_if_alive(bus, after_us, activity, StoreReply::Input(Box::new(input(answer))))
    }

    /// Schedules the reply if the bus has survived the call, and returns whether it has.
    fn answer_if_alive(&mut self, bus: BusId, after_us: u64, activity: StoreActivity, reply: StoreReply) -> bool {
        let extra_us = activity.extra_us;
        let alive = self.record_activity(bus.host, activity);
        if alive {
            self.schedule_reply(bus, after_us + extra_us, reply);
        }
        alive
    }
}
