//! The way of a call to the database and back. It takes effect when it arrives, whether or not anybody still waits.

use std::{future::pending, sync::Arc};

use dacapo_backends::cluster::{Sight, Written};
use dacapo_core::{
    NodeName,
    hooks::{Identity, Point},
    store::StoreError,
    trace::{InCluster, What, WriteKind},
};
use tokio::sync::oneshot;

use super::Cluster;
use crate::{
    cluster::database,
    database::{
        client::{Answer, Call, Client},
        primary::Happened,
        server::Entry,
    },
    engine::{
        faults::LinkState,
        stack::stage::{Incarnation, Stage},
        times,
    },
    fault::{Harm, points},
    marks::cluster as marks,
};

/// One way between a bus and the database, which are close to each other.
const WAY_US: (u64, u64) = (500, 3_000);
/// How far the replica of the standbys is behind. It may well be ahead of the synchronous one.
const REPLAY_US: (u64, u64) = (500, 30_000);
/// How much later an asynchronous replica has a write.
const ASYNCHRONOUS_US: u64 = 200_000;
/// How often what a link holds back tries again.
const HELD_US: u64 = 10_000;

/// Something that is due.
pub(super) enum Step {
    /// A call arrives, on a connection that was opened after so many crashes.
    Arrive {
        id: u64,
        from: NodeName,
        crashes: u64,
        call: Call,
    },
    Return {
        id: u64,
        answer: Result<Answer, StoreError>,
    },
    /// The synchronous replica would have the writes up to this number.
    Confirm(u64),
    /// So would the replica of the standbys.
    Replay(u64),
}

/// An answer, and what the call has written.
type Reply = (Result<Answer, StoreError>, Option<Arc<Entry>>);

/// A call whose caller waits.
pub(super) struct Open {
    pub(super) from: NodeName,
    reply: oneshot::Sender<Reply>,
    entry: Option<Arc<Entry>>,
    /// A fault makes it late, or has swallowed it.
    pub(super) is_struck: bool,
    /// Its connection breaks before the answer.
    breaks: bool,
}

impl Open {
    pub(super) fn is_awaited(&self) -> bool {
        !self.reply.is_closed()
    }
}

pub(super) fn broken() -> StoreError {
    StoreError::Io("the connection to the database broke".to_owned())
}

/// The database, for one life of a process.
pub(super) fn client(stage: &Arc<Stage>, life: &Arc<Incarnation>) -> Client {
    let (stage, life) = (Arc::clone(stage), Arc::clone(life));
    Client::new(life.host.clone(), move |call| {
        let Some(mut cluster) = stage.cluster().filter(|_| !life.is_dead()) else { return Box::pin(pending()) };
        let (reply, replied) = oneshot::channel();
        let open = Open { from: life.host.clone(), reply, entry: None, is_struck: false, breaks: false };
        cluster.send(&stage, open, call);
        stage.attend();
        let (stage, life) = (Arc::clone(&stage), Arc::clone(&life));
        Box::pin(async move {
            let (answer, entry) = replied.await.expect("a call is open while it is awaited");
            let is_done = answer.as_ref().is_ok_and(|answer| answer.downcast_ref() == Some(&Written::Acknowledged));
            if let Some(entry) = entry.filter(|_| is_done) {
                hear(&stage, &life, &entry);
            }
            if life.is_dead() { pending().await } else { answer }
        })
    })
}

/// A process hears that its write is durable, unless it dies just before.
fn hear(stage: &Stage, life: &Incarnation, entry: &Entry) {
    if let Some(commit) = &entry.commit {
        stage.reach(life, Point { name: points::COMMIT_DURABLE, identity: Identity::Sequence(commit.sequence) });
    }
    if !life.is_dead() && matches!(entry.kind, WriteKind::Commit | WriteKind::Takeover) {
        stage.record(&life.host, What::Cluster(InCluster::Acknowledged { number: entry.number }));
    }
}

/// Whether a fault strikes what this host sends or gets now.
fn strikes(stage: &Stage, fault: u32, host: &NodeName, permille: u32) -> bool {
    stage.chance.happens("database call struck", &(fault, host, stage.now()), permille)
}

fn way_us(stage: &Stage, host: &NodeName) -> u64 {
    stage.chance.between("database way", &(host, stage.now()), WAY_US)
}

impl Cluster {
    fn send(&mut self, stage: &Stage, mut open: Open, call: Call) {
        let (id, from, faults) = (self.planned, open.from.clone(), stage.faults());
        let mut late_us = faults.extra_latency_us(&from, &database()) + faults.extra_store_us();
        let mut is_applied = None;
        if let Call::Write(write) = &call {
            is_applied = write.commit().and_then(|commit| faults.fails_commit(commit));
            for (fault, _) in faults.active() {
                if let Harm::WritesLate { share_permille, delay_us } = fault.what
                    && strikes(stage, fault.id, &from, share_permille)
                {
                    late_us += delay_us;
                }
            }
        }
        (open.is_struck, open.breaks) = (late_us > 0, is_applied.is_some());
        self.open.insert(id, open);
        let after_us = way_us(stage, &from) + late_us;
        let step = match is_applied {
            Some(false) => Step::Return { id, answer: Err(broken()) },
            _ => Step::Arrive { id, from, crashes: self.servers.crashes, call },
        };
        self.plan(stage, after_us, step);
    }

    pub(super) fn take(&mut self, stage: &Stage, step: Step) {
        if let Some((id, link @ (LinkState::Held | LinkState::Cut))) = self.link_of(stage, &step) {
            self.strike(id);
            if link == LinkState::Held {
                self.plan(stage, HELD_US, step);
            }
            return;
        }
        self.servers.tell_time(stage.now().0);
        match step {
            Step::Arrive { id, crashes, .. } if !self.servers.is_connected(crashes) => self.break_off(stage, id),
            Step::Arrive { id, from, call, .. } => self.arrive(stage, id, &from, call),
            Step::Return { id, answer } => {
                if let Some(open) = self.open.remove(&id) {
                    // The caller may have given up in this very moment.
                    let _ = open.reply.send((if open.breaks { Err(broken()) } else { answer }, open.entry));
                }
            }
            Step::Confirm(number) => self.servers.confirm(number),
            Step::Replay(number) => self.servers.replay(number, stage.now().0),
        }
        self.drain(stage);
    }

    /// The call that travels in this step, and what its way does to it.
    fn link_of(&self, stage: &Stage, step: &Step) -> Option<(u64, LinkState)> {
        let faults = stage.faults();
        match step {
            Step::Arrive { id, .. } if self.servers.condition.is_paused => Some((*id, LinkState::Held)),
            Step::Arrive { id, from, .. } => Some((*id, faults.link_state(from, &database()))),
            Step::Return { id, .. } => {
                let to = &self.open.get(id)?.from;
                let is_lost = faults.active().any(|(fault, _)| match fault.what {
                    Harm::DatabaseAnswersLost { share_permille } => strikes(stage, fault.id, to, share_permille),
                    _ => false,
                });
                Some((*id, if is_lost { LinkState::Cut } else { faults.link_state(&database(), to) }))
            }
            Step::Confirm(_) | Step::Replay(_) => None,
        }
    }

    fn arrive(&mut self, stage: &Stage, id: u64, from: &NodeName, call: Call) {
        let (servers, identity) = (&mut self.servers, (from, stage.now()));
        // Some hosts have connections to both.
        let former = servers.former.as_mut().filter(|(_, until_us)| {
            stage.chance.happens("reaches the former primary", &(from, *until_us), 500)
                && stage.chance.happens("asks the former primary", &identity, 750)
        });
        match call {
            // It has no replica any more, so the write waits for ever.
            Call::Write(_) if former.is_some() => self.strike(id),
            Call::Write(write) => servers.primary.write(id, *write),
            Call::Replication => {
                let replication = servers.replication();
                self.answer(stage, id, 0, Ok(Box::new(replication)));
            }
            Call::Read(sight, question) => {
                let answer = question(match (sight, former) {
                    (Some(Sight::Replica), _) => &mut servers.replica,
                    (_, Some((former, _))) => {
                        stage.mark(from, marks::FORMER_PRIMARY);
                        former
                    }
                    (_, None) => &mut servers.primary.server,
                });
                let read_us = sight.map(|_| times::read_us(&stage.plan.settings, &stage.chance, "database", &identity));
                self.answer(stage, id, read_us.unwrap_or_default(), answer);
            }
        }
    }

    fn answer(&mut self, stage: &Stage, id: u64, after_us: u64, answer: Result<Answer, StoreError>) {
        let Some(open) = self.open.get(&id) else { return };
        let after_us = after_us + way_us(stage, &open.from) + stage.faults().extra_latency_us(&open.from, &database());
        self.plan(stage, after_us, Step::Return { id, answer });
    }

    fn strike(&mut self, id: u64) {
        self.open.entry(id).and_modify(|open| open.is_struck = true);
    }

    /// A call has met a primary that is gone.
    pub(super) fn break_off(&mut self, stage: &Stage, id: u64) {
        self.strike(id);
        if !self.servers.condition.is_silent() {
            self.answer(stage, id, 0, Err(broken()));
        }
    }

    /// The calls that this host has under way get no answer but an error.
    pub(in crate::engine::stack) fn reset(&mut self, host: &NodeName) {
        for open in self.open.values_mut().filter(|open| open.from == *host) {
            (open.is_struck, open.breaks) = (true, true);
        }
    }

    /// Records what the primary has done, and plans what follows from it.
    pub(super) fn drain(&mut self, stage: &Stage) {
        while let Some(happened) = self.servers.primary.happened.pop_front() {
            match happened {
                Happened::Entered { call, entry } => self.entered(stage, call, &entry),
                Happened::Replicated(entry) => {
                    if let Some(commit) = entry.commit.clone() {
                        stage.observe(&commit);
                        stage.record(&entry.by, What::CommitDurable { commit });
                    }
                }
                Happened::Answered { call, written } => {
                    self.answer(stage, call, 0, written.map(|written| Box::new(written) as Answer));
                }
                Happened::Mark(name) => stage.mark(&database(), name),
            }
        }
    }

    fn entered(&mut self, stage: &Stage, call: u64, entry: &Arc<Entry>) {
        let (number, kind) = (entry.number, entry.kind);
        let term = entry.commit.as_ref().map_or(entry.row.tenure.term, |commit| commit.term);
        stage.record(&entry.by, What::Cluster(InCluster::Wrote { number, kind, term }));
        match self.open.get_mut(&call) {
            Some(open) => open.entry = Some(Arc::clone(entry)),
            None if kind == WriteKind::Commit => stage.mark(&entry.by, marks::LATE_COMMIT),
            None => {}
        }
        if kind == WriteKind::Takeover {
            self.leader = entry.by.clone();
        }
        let mut confirm_us = times::commit_us(&stage.plan.settings, &stage.chance, &stage.now());
        if self.servers.condition.is_asynchronous {
            confirm_us += ASYNCHRONOUS_US;
            self.servers.primary.end_wait(Ok(Written::Acknowledged));
        }
        self.plan(stage, confirm_us, Step::Confirm(number));
        self.plan(stage, stage.chance.between("database replay", &stage.now(), REPLAY_US), Step::Replay(number));
    }
}
