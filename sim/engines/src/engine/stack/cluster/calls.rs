//! Carries a call to the database and its reply back. A call takes effect when it arrives, whether or not its caller still waits.

use std::{future::pending, sync::Arc};

use dacapo_backends::cluster::{Sight, Written};
use dacapo_core::{
    NodeName,
    hooks::{Identity, Point},
    store::StoreError,
    trace::{InCluster, What, WriteKind},
};
use dacapo_harness::{
    plans::{
        cluster::database,
        fault::{Harm, points},
    },
    runs::{
        engine::{faults::LinkState, times},
        marks::cluster as marks,
    },
};
use tokio::sync::oneshot;

use super::Cluster;
use crate::{
    database::{
        client::{Answer, Call, Client},
        primary::PrimaryEvent,
        server::Entry,
    },
    engine::stack::run_state::{Incarnation, RunState},
};

/// The range of the one-way latency between a bus and the database, which are close to each other.
const LATENCY_US: (u64, u64) = (500, 3_000);
/// The lag of the replica that standbys read from. It may well be ahead of the synchronous replica.
const REPLAY_US: (u64, u64) = (500, 30_000);
/// How much later an asynchronous replica has a write.
const ASYNCHRONOUS_US: u64 = 200_000;
/// How often a call or reply that a link holds back is tried again.
const HELD_RETRY_US: u64 = 10_000;

/// A scheduled step of the database.
pub(super) enum Step {
    /// A call arrives. `crashes` is the number of the primary's crashes when its connection was opened.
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
    /// The synchronous replica gets the writes up to this number, unless a fault prevents that.
    Confirm(u64),
    /// The replica of the standbys gets them, likewise.
    Replay(u64),
}

/// A call's result, and the entry that it has written.
type Reply = (Result<Answer, StoreError>, Option<Arc<Entry>>);

/// A call whose caller waits.
pub(super) struct OpenCall {
    pub(super) from: NodeName,
    reply: oneshot::Sender<Reply>,
    entry: Option<Arc<Entry>>,
    /// Whether a fault delays the call, or has dropped it.
    pub(super) is_faulted: bool,
    /// Whether its connection breaks before the reply.
    breaks: bool,
}

impl OpenCall {
    pub(super) fn is_awaited(&self) -> bool {
        !self.reply.is_closed()
    }
}

pub(super) fn connection_error() -> StoreError {
    StoreError::Io("the connection to the database broke".to_owned())
}

/// The database, for one incarnation of a process.
pub(super) fn client(run_state: &Arc<RunState>, incarnation: &Arc<Incarnation>) -> Client {
    let (run_state, incarnation) = (Arc::clone(run_state), Arc::clone(incarnation));
    Client::new(incarnation.host.clone(), move |call| {
        let Some(mut cluster) = run_state.cluster().filter(|_| !incarnation.is_dead()) else {
            return Box::pin(pending());
        };
        let (reply, replied) = oneshot::channel();
        let open = OpenCall { from: incarnation.host.clone(), reply, entry: None, is_faulted: false, breaks: false };
        cluster.send(&run_state, open, call);
        run_state.wake_engine();
        let (run_state, incarnation) = (Arc::clone(&run_state), Arc::clone(&incarnation));
        Box::pin(async move {
            let (answer, entry) = replied.await.expect("a call is open while it is awaited");
            let is_done = answer.as_ref().is_ok_and(|answer| answer.downcast_ref() == Some(&Written::Acknowledged));
            if let Some(entry) = entry.filter(|_| is_done) {
                acknowledge(&run_state, &incarnation, &entry);
            }
            if incarnation.is_dead() { pending().await } else { answer }
        })
    })
}

/// Records that a process has learnt that its write is durable, unless it dies just before.
fn acknowledge(run_state: &RunState, incarnation: &Incarnation, entry: &Entry) {
    if let Some(commit) = &entry.commit {
        run_state
            .reach(incarnation, Point { name: points::COMMIT_DURABLE, identity: Identity::Sequence(commit.sequence) });
    }
    if !incarnation.is_dead() && matches!(entry.kind, WriteKind::Commit | WriteKind::Takeover) {
        run_state.record(&incarnation.host, What::Cluster(InCluster::Acknowledged { number: entry.number }));
    }
}

/// Whether a fault affects what this host sends or receives now.
fn is_hit(run_state: &RunState, fault: u32, host: &NodeName, permille: u32) -> bool {
    run_state.chance.happens("database call struck", &(fault, host, run_state.now()), permille)
}

fn latency_us(run_state: &RunState, host: &NodeName) -> u64 {
    run_state.chance.between("database way", &(host, run_state.now()), LATENCY_US)
}

impl Cluster {
    fn send(&mut self, run_state: &RunState, mut open: OpenCall, call: Call) {
        let id = self.scheduled;
        let from = open.from.clone();
        let faults = run_state.faults();
        let mut late_us = faults.extra_latency_us(&from, &database()) + faults.extra_store_us();
        // `Some` if a fault makes this commit fail. It then says whether the commit takes effect all the same.
        let mut is_applied = None;
        if let Call::Write(write) = &call {
            is_applied = write.commit().and_then(|commit| faults.fails_commit(commit));
            for (fault, _) in faults.active() {
                if let Harm::WritesLate { share_permille, delay_us } = fault.what
                    && is_hit(run_state, fault.id, &from, share_permille)
                {
                    late_us += delay_us;
                }
            }
        }
        open.is_faulted = late_us > 0;
        open.breaks = is_applied.is_some();
        self.open.insert(id, open);
        let after_us = latency_us(run_state, &from) + late_us;
        let step = match is_applied {
            Some(false) => Step::Return { id, answer: Err(connection_error()) },
            _ => Step::Arrive { id, from, crashes: self.servers.crashes, call },
        };
        self.schedule(run_state, after_us, step);
    }

    pub(super) fn run_step(&mut self, run_state: &RunState, step: Step) {
        // A link that is held delays the call or reply, and one that is cut drops it.
        if let Some((id, link @ (LinkState::Held | LinkState::Cut))) = self.link_of(run_state, &step) {
            self.mark_faulted(id);
            if link == LinkState::Held {
                self.schedule(run_state, HELD_RETRY_US, step);
            }
            return;
        }
        self.servers.set_time(run_state.now().0);
        match step {
            Step::Arrive { id, crashes, .. } if !self.servers.is_connected(crashes) => self.fail_call(run_state, id),
            Step::Arrive { id, from, call, .. } => self.arrive(run_state, id, &from, call),
            Step::Return { id, answer } => {
                if let Some(open) = self.open.remove(&id) {
                    // The caller may have given up in this very moment.
                    let _ = open.reply.send((if open.breaks { Err(connection_error()) } else { answer }, open.entry));
                }
            }
            Step::Confirm(number) => self.servers.confirm(number),
            Step::Replay(number) => self.servers.replay(number, run_state.now().0),
        }
        self.drain(run_state);
    }

    /// The call that travels in this step, and the state of its link.
    fn link_of(&self, run_state: &RunState, step: &Step) -> Option<(u64, LinkState)> {
        let faults = run_state.faults();
        match step {
            Step::Arrive { id, .. } if self.servers.condition.is_paused => Some((*id, LinkState::Held)),
            Step::Arrive { id, from, .. } => Some((*id, faults.link_state(from, &database()))),
            Step::Return { id, .. } => {
                let to = &self.open.get(id)?.from;
                let is_lost = faults.active().any(|(fault, _)| match fault.what {
                    Harm::DatabaseAnswersLost { share_permille } => is_hit(run_state, fault.id, to, share_permille),
                    _ => false,
                });
                Some((*id, if is_lost { LinkState::Cut } else { faults.link_state(&database(), to) }))
            }
            Step::Confirm(_) | Step::Replay(_) => None,
        }
    }

    fn arrive(&mut self, run_state: &RunState, id: u64, from: &NodeName, call: Call) {
        let (servers, identity) = (&mut self.servers, (from, run_state.now()));
        // Some hosts have connections to both the old primary and the new one.
        let former = servers.former.as_mut().filter(|(_, until_us)| {
            run_state.chance.happens("reaches the former primary", &(from, *until_us), 500)
                && run_state.chance.happens("asks the former primary", &identity, 750)
        });
        match call {
            // The old primary has no replica any more, so the write waits for ever.
            Call::Write(_) if former.is_some() => self.mark_faulted(id),
            Call::Write(write) => servers.primary.write(id, *write),
            Call::Replication => {
                let replication = servers.replication();
                self.send_reply(run_state, id, 0, Ok(Box::new(replication)));
            }
            Call::Read(sight, question) => {
                let answer = question(match (sight, former) {
                    (Some(Sight::Replica), _) => &mut servers.replica,
                    (_, Some((former, _))) => {
                        run_state.mark(from, marks::FORMER_PRIMARY);
                        former
                    }
                    (_, None) => &mut servers.primary.server,
                });
                // A read of the tables, which has a `sight`, takes time. One of the leadership row alone takes none.
                let read_us =
                    sight.map(|_| times::read_us(&run_state.plan.settings, &run_state.chance, "database", &identity));
                self.send_reply(run_state, id, read_us.unwrap_or_default(), answer);
            }
        }
    }

    fn send_reply(&mut self, run_state: &RunState, id: u64, after_us: u64, answer: Result<Answer, StoreError>) {
        let Some(open) = self.open.get(&id) else { return };
        let after_us =
            after_us + latency_us(run_state, &open.from) + run_state.faults().extra_latency_us(&open.from, &database());
        self.schedule(run_state, after_us, Step::Return { id, answer });
    }

    fn mark_faulted(&mut self, id: u64) {
        self.open.entry(id).and_modify(|open| open.is_faulted = true);
    }

    /// Fails a call whose primary is gone. If its machine is silent, the caller gets no reply at all.
    pub(super) fn fail_call(&mut self, run_state: &RunState, id: u64) {
        self.mark_faulted(id);
        if !self.servers.condition.is_silent() {
            self.send_reply(run_state, id, 0, Err(connection_error()));
        }
    }

    /// Makes all calls that this host has in flight end with an error.
    pub(in crate::engine::stack) fn reset(&mut self, host: &NodeName) {
        for open in self.open.values_mut().filter(|open| open.from == *host) {
            (open.is_faulted, open.breaks) = (true, true);
        }
    }

    /// Records what the primary has done, and schedules what follows from it.
    pub(super) fn drain(&mut self, run_state: &RunState) {
        while let Some(event) = self.servers.primary.events.pop_front() {
            match event {
                PrimaryEvent::Entered { call, entry } => self.on_write_entered(run_state, call, &entry),
                PrimaryEvent::Replicated(entry) => {
                    if let Some(commit) = entry.commit.clone() {
                        run_state.observe(&commit);
                        run_state.record(&entry.by, What::CommitDurable { commit });
                    }
                }
                PrimaryEvent::Answered { call, written } => {
                    self.send_reply(run_state, call, 0, written.map(|written| Box::new(written) as Answer));
                }
                PrimaryEvent::Mark(name) => run_state.mark(&database(), name),
            }
        }
    }

    fn on_write_entered(&mut self, run_state: &RunState, call: u64, entry: &Arc<Entry>) {
        let (number, kind) = (entry.number, entry.kind);
        let term = entry.commit.as_ref().map_or(entry.row.tenure.term, |commit| commit.term);
        run_state.record(&entry.by, What::Cluster(InCluster::Wrote { number, kind, term }));
        match self.open.get_mut(&call) {
            Some(open) => open.entry = Some(Arc::clone(entry)),
            None if kind == WriteKind::Commit => run_state.mark(&entry.by, marks::LATE_COMMIT),
            None => {}
        }
        if kind == WriteKind::Takeover {
            self.leader = entry.by.clone();
        }
        let mut confirm_us = times::commit_us(&run_state.plan.settings, &run_state.chance, &run_state.now());
        if self.servers.condition.is_asynchronous {
            confirm_us += ASYNCHRONOUS_US;
            self.servers.primary.end_wait(Ok(Written::Acknowledged));
        }
        self.schedule(run_state, confirm_us, Step::Confirm(number));
        self.schedule(
            run_state,
            run_state.chance.between("database replay", &run_state.now(), REPLAY_US),
            Step::Replay(number),
        );
    }
}
