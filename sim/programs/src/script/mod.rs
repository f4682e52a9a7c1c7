//! What the customers do in a trial or in one of its baselines, and what they hear.

pub(crate) mod circumstance;
pub(crate) mod databases;
pub(crate) mod deployment;
mod evidence;
mod exceptions;
mod footprint;
mod hosts;
pub(crate) mod hours;
pub(crate) mod markup;
pub(crate) mod output;
pub(crate) mod places;
mod plans;
pub(crate) mod request;
mod response;
pub(crate) mod tree;
pub(crate) mod trunk;
pub(crate) mod words;

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{NodeName, ServiceName};
use dacapo_harness::plan::{Aim, Piece, Trial, TrialRequest};
use serde::{Deserialize, Serialize};

pub(crate) use self::{
    evidence::{Call, Column, Encounter, Hit, Reading, Role, Table},
    footprint::{Access, AccessKind, Footprint, Frame, RequestFrames, Resource, without_ids},
    hosts::{HostReport, HostRole},
    hours::{HOURS_US, WaitReport, in_words},
    plans::{ParsedPlan, baseline, blank},
    response::{Answer, shape, split_url, text_of},
};
use crate::refusals::Refusals;

/// The rest between the tried request and the look.
pub(crate) const REST_US: u64 = 4_000_000;

/// Within this rest, leases end, sweepers come by, and timeouts pass.
pub(crate) const LONG_REST_US: u64 = 120_000_000;

/// The least pause after a change, for background work that leaves no trace.
pub(crate) const SETTLE_US: u64 = 500_000;

/// Up to so many requests cost less than the start of the programs, and are all sent.
pub(crate) const SHORT: usize = 30;

/// The points of trials, besides those of calls. The name of a host follows the first.
pub(crate) const MESSAGE: &str = "message to ";
pub(crate) const ANSWER: &str = "answer";
pub(crate) const IDLE: &str = "idle";

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub(crate) struct Script(pub(crate) Vec<Move>);

/// Numbers are ids of requests.
#[derive(Debug, Clone, Hash, Serialize, Deserialize)]
pub(crate) enum Move {
    Send(Part, u32),
    /// Waits until this port answers a request. Many frameworks load their code only then, which no branch should repeat.
    Greet(ServiceName, u16),
    /// The first of these ends the [trunk](super::trunk).
    BranchPoint,
    /// The databases get the rows of this request's fixture, and the clocks its time.
    Load(u32),
    /// Two at once, the second so many microseconds later.
    Together([(Part, u32); 2], i32),
    /// Many copies of the tried request.
    Burst {
        id: u32,
        is_in_turn: bool,
    },
    /// The first, and the second while the first one's step is held; after its response if that step never comes.
    Meet([(Part, u32); 2]),
    /// From here on, the second racer may use the values of the first one's response.
    ShareResponse,
    /// The supervisor holds or fails a step of the next request.
    Aim(Aim),
    /// From here on, the accesses of programs are told.
    Trace,
    /// The stacks of programs are read too. In a run with a trunk, that begins at its last branch point.
    ReadStacks,
    /// From here on, requests go to this instance of their service, if it has so many.
    ToReplica(usize),
    /// From here on, calls to providers are told, as if this request had been sent unheard.
    Watch(u32),
    ReadTables(Part),
    /// The servers of SQL are asked.
    Ask(databases::Question),
    Rest(u64),
    /// A long rest, in which the time leaps while the programs are idle.
    Pass(u64),
    /// Such a rest, which ends when a step is held.
    PassUntilHeld(u64),
    /// The accesses of this run include all that programs do by their timers.
    KeepHabits,
    /// From here on, a request that succeeds again replaces the values of its earlier response.
    Renew,
    /// From here on, programs draw other random numbers.
    Reseed(u64),
    Reach(Stage),
    /// The tried request is confirmed only by a response with the structure of this one.
    Expect(Answer),
    UnlessConfirmed(Vec<Move>),
}

/// The part of a request in a trial.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Part {
    #[default]
    Before,
    /// Its answer is neither used nor compared.
    Unheard,
    /// The tried request, or a racer, by its place.
    Tried(usize),
    /// A log-in that is repeated after a crash. Its answer is used, and not compared.
    LogIn,
    Look,
    Retry,
    LookAgain,
    After,
}

/// How far a trial with a crash is. The supervisor counts calls from the first of these to the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Stage {
    Sent,
    Answered,
    Idle,
}

/// What is done with the tried requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// Two are sent at once, or one is sent.
    AsTried,
    /// The tried requests at these places are sent one after the other, and nothing is done to them.
    InTurn(&'static [usize]),
    /// The second racer comes after the first one's response, and before all of its background work.
    BeforeWork,
    /// It is carried out, its answer is lost, and it is retried.
    Unanswered,
    /// It is lost on its way, and retried.
    Lost,
    Omitted,
    /// A run that a circumstance makes for comparison, by a number of its own.
    Control(u8),
}

/// An answer in a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RunResponse {
    pub(crate) part: Part,
    pub(crate) id: u32,
    /// Its id in the records.
    pub(crate) operation: u64,
    /// Method and path, and the body in short, without secrets.
    pub(crate) line: String,
    pub(crate) sent: String,
    pub(crate) is_read: bool,
    /// A value of the request was missing, so that of a baseline stood in.
    pub(crate) is_guessed: bool,
    /// The ids in it that do not flow.
    pub(crate) fixed_ids: BTreeSet<u64>,
    pub(crate) answer: Answer,
}

/// A call or message of a host that the tried request has reached.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Moment {
    pub(crate) host: NodeName,
    pub(crate) point: String,
    pub(crate) nth: u64,
    /// The request was answered by then.
    pub(crate) is_late: bool,
}

/// Why some rows of a fixture are missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LoadFailure {
    /// The test's database is of another kind than the service's.
    pub(crate) is_of_other_kind: bool,
    /// It has no value of any row.
    pub(crate) why: String,
}

/// What the engine needs to compare a branch with its cold run later. Nobody else reads it.
pub(crate) type Receipt = Box<dyn std::any::Any + Send + Sync>;

/// What came of a script.
#[derive(Debug, Default)]
pub(crate) struct ScriptRun {
    pub(crate) responses: Vec<RunResponse>,
    /// Only of a branch that was not compared with its cold run.
    pub(crate) receipt: Option<Receipt>,
    /// Only of a run without faults.
    pub(crate) moments: Vec<Moment>,
    /// Only of a run that is traced.
    pub(crate) accesses: Vec<Access>,
    /// Only of a run that reads stacks.
    pub(crate) frames: Vec<RequestFrames>,
    pub(crate) hosts: Vec<HostReport>,
    pub(crate) readings: Vec<Reading>,
    pub(crate) reports: Vec<databases::Report>,
    /// Why fixtures could not be loaded, by their requests.
    pub(crate) unloaded: BTreeMap<u32, LoadFailure>,
    pub(crate) calls: Vec<Call>,
    pub(crate) hit: Option<Hit>,
    pub(crate) waited: WaitReport,
    pub(crate) exceptions: exceptions::Exceptions,
    /// Only of a run that is traced.
    pub(crate) output: output::Output,
    pub(crate) encounter: Option<Encounter>,
    /// The traffic that could not be read, in words.
    pub(crate) gaps: BTreeSet<String>,
    /// The steps of the records of each operation.
    pub(crate) steps: BTreeMap<u64, Vec<u64>>,
    /// When each operation has ended.
    pub(crate) answered_us: BTreeMap<u64, u64>,
    /// What the simulator has refused. Only of a run that nobody judges.
    pub(crate) refusals: Refusals,
    /// The step at which the fault began.
    pub(crate) fault_step: Option<u64>,
}

impl Script {
    pub(crate) fn is_traced(&self) -> bool {
        self.0.iter().any(|step| matches!(step, Move::Trace))
    }

    /// The script of a trial, or of a baseline beside it.
    pub(crate) fn of(trial: &Trial, way: Way, rest_us: u64) -> Self {
        let mut writer = Writer { trial, moves: Vec::new() };
        writer.send_all(Part::Before, &trial.before);
        writer.pause();
        writer.moves.extend(writer.is_current().then_some(Move::BranchPoint));
        let circumstance = trial.circumstance().filter(|_| matches!(way, Way::AsTried | Way::Control(_)));
        if let Some(job) = &trial.job {
            writer.scheduled(job, way, rest_us);
        } else if let [first, second] = trial.tried[..] {
            writer.pair([first, second], way, rest_us);
        } else {
            writer.single(trial.tried[0], if circumstance.is_some() { Way::InTurn(&[0]) } else { way }, rest_us);
        }
        writer.later_requests();
        if let Some(circumstance) = circumstance {
            writer.add_circumstance(circumstance, way, rest_us);
        }
        staged(Self(writer.moves), trial)
    }

    /// This script, in a run that tells its accesses.
    pub(crate) fn traced(mut self) -> Self {
        self.0.insert(0, Move::Trace);
        self
    }

    /// This traced script, in a run that also tells the frames of each request.
    pub(crate) fn with_stacks(mut self) -> Self {
        self.0.insert(0, Move::ReadStacks);
        self
    }
}

/// How long after this request's response the next request of the test is sent at the earliest.
pub(crate) fn wait_us(request: &TrialRequest) -> u64 {
    let least_us = if request.is_read { 0 } else { SETTLE_US };
    if request.work_us == 0 { least_us } else { least_us.max(request.work_us + SETTLE_US / 2) }
}

/// Whether both racers of a trial only read.
pub(crate) fn races_two_reads(trial: &Trial) -> bool {
    let is_read = |id: &u32| trial.request(*id).is_some_and(|request| request.is_read);
    trial.revision >= 2 && trial.tried.len() == 2 && trial.tried.iter().all(is_read)
}

/// Adds the loading of fixtures to a script, and moves its branch point before the first.
pub(crate) fn staged(script: Script, trial: &Trial) -> Script {
    let firsts: BTreeSet<u32> = trial.requests.iter().filter(|it| it.fixture.is_some()).map(|it| it.id).collect();
    if firsts.is_empty() || script.0.iter().any(|step| matches!(step, Move::Greet(..))) {
        return script;
    }
    let fronts: BTreeSet<_> = trial.requests.iter().map(|request| (&request.service, request.port)).collect();
    let mut moves: Vec<Move> = fronts.into_iter().map(|(service, port)| Move::Greet(service.clone(), port)).collect();
    let is_of_trial = script.0.iter().any(|step| matches!(step, Move::BranchPoint));
    // A long run of learning would gain little, and might be repeated from cold as a sample.
    moves.extend((is_of_trial || trial.requests.len() <= SHORT).then_some(Move::BranchPoint));
    let (mut loaded, mut previous) = (None, None);
    for step in script.0 {
        let next = match step {
            Move::Send(Part::Before | Part::Unheard, id) => Some(id),
            Move::BranchPoint => trial.tried.first().copied(),
            _ => None,
        };
        if let Some(id) = next {
            if let Some(first) = firsts.range(..=id).next_back().filter(|first| Some(*first) > loaded) {
                moves.extend(previous.map(wait_us).map(Move::Rest));
                moves.push(Move::Load(*first));
                loaded = Some(first);
            }
            previous = trial.request(id);
        }
        if !matches!(step, Move::BranchPoint) {
            moves.push(step);
        }
    }
    Script(moves)
}

/// Writes the script of a trial.
struct Writer<'a> {
    trial: &'a Trial,
    moves: Vec<Move>,
}

impl Writer<'_> {
    /// Two requests, and the look.
    fn pair(&mut self, ids: [u32; 2], way: Way, rest_us: u64) {
        let racers = [(Part::Tried(0), ids[0]), (Part::Tried(1), ids[1])];
        if self.trial.aim.is_none() {
            self.warm_up();
        }
        if matches!(&self.trial.aim, Some(Aim::Hold(hold)) if hold.is_in_background) {
            self.moves.push(Move::ShareResponse);
        }
        match (way, &self.trial.aim) {
            (Way::InTurn(order), _) => self.in_turn(order),
            (_, Some(Aim::Twice { .. })) => self.in_turn(&[0, 1]),
            (_, Some(Aim::Swapped { .. })) => self.in_turn(&[1, 0]),
            (_, Some(Aim::Hold(hold))) => {
                let mut hold = hold.clone();
                if way == Way::BeforeWork {
                    (hold.step, hold.lead_us) = (hold.start_of_work.clone().unwrap_or(hold.step), 0);
                }
                self.moves.extend([Move::Aim(Aim::Hold(hold)), Move::Reach(Stage::Sent), Move::Meet(racers)]);
            }
            _ => self.moves.push(Move::Together(racers, self.trial.gap_us)),
        }
        self.rest(rest_us + self.work_us(ids[0]) + self.work_us(ids[1]));
        self.look(Part::Look);
    }

    /// The test's pause before the tried request, or the wait for the work of the request before it.
    fn pause(&mut self) {
        let trial = self.trial;
        let previous = trial.before.last().and_then(|id| trial.request(*id)).filter(|_| self.is_current());
        let pause_us = trial.request(trial.tried[0]).map_or(0, |request| request.pause_us);
        self.rest(pause_us.max(previous.map_or(0, wait_us)));
    }

    /// Otherwise one racer would be done before the other has its thread, or its connection to the database.
    fn warm_up(&mut self) {
        let trial = self.trial;
        let can_be_formed = |id: &&u32| {
            let pieces = trial.request(**id).into_iter().flat_map(|read| &read.path);
            pieces.filter_map(Piece::source).all(|source| trial.before.contains(&source))
        };
        // A racing read would find its work done.
        let is_harmless = |id: &&u32| {
            let Some(read) = trial.request(**id) else { return false };
            let mut racers = trial.tried.iter().filter_map(|id| trial.request(*id));
            !read.is_intrusive && !racers.any(|racer| racer.is_read && racer.route == read.route)
        };
        let mut reads = trial.look.iter().filter(is_harmless);
        // Two racing reads may be all the reads that there are.
        let racer = trial.look.first().filter(|_| races_two_reads(trial));
        let Some(&read) = reads.clone().find(can_be_formed).or_else(|| reads.next()).or(racer) else { return };
        self.moves.push(Move::Together([(Part::Unheard, read); 2], 0));
        // Its own background work would be a third racer.
        if self.is_current() {
            self.rest(SETTLE_US + self.work_us(read));
        }
    }

    fn in_turn(&mut self, order: &[usize]) {
        for (turn, place) in order.iter().enumerate() {
            if turn > 0 && self.is_current() {
                self.rest(REST_US + self.work_us(self.trial.tried[order[0]]));
            }
            self.moves.push(Move::Send(Part::Tried(*place), self.trial.tried[*place]));
        }
    }

    /// One request, the look, and a retry with another look.
    fn single(&mut self, id: u32, way: Way, rest_us: u64) {
        let trial = self.trial;
        if let Some(aim) = trial.aim.clone().filter(|_| way == Way::AsTried) {
            // The judge asks what the application writes after a failed call.
            self.moves.insert(0, Move::Trace);
            self.moves.push(Move::Aim(aim));
        }
        self.moves.push(Move::Reach(Stage::Sent));
        match way {
            Way::AsTried | Way::InTurn(_) => self.moves.push(Move::Send(Part::Tried(0), id)),
            Way::Unanswered => self.moves.push(Move::Send(Part::Unheard, id)),
            _ => {}
        }
        let rest_us = if matches!(trial.aim, Some(Aim::Silence(_))) {
            rest_us - rest_us % HOURS_US + LONG_REST_US
        } else {
            rest_us
        };
        self.moves.push(Move::Reach(Stage::Answered));
        self.rest(rest_us - REST_US / 2 + self.work_us(id));
        self.moves.push(Move::Reach(Stage::Idle));
        // Work that was interrupted at its end may begin anew.
        self.rest(REST_US / 2 + self.work_us(id));
        let log_ins: Vec<u32> = trial.before.iter().copied().filter(|id| trial.log_ins.contains(id)).collect();
        self.send_all(Part::LogIn, &log_ins);
        self.look(Part::Look);
        if way != Way::Omitted {
            let mut retry = Self { trial, moves: vec![Move::Send(Part::Retry, id)] };
            retry.rest(REST_US + self.work_us(id));
            retry.look(Part::LookAgain);
            self.moves.push(Move::UnlessConfirmed(retry.moves));
        }
    }

    fn later_requests(&mut self) {
        self.send_all(Part::After, &self.trial.after);
        if let Some(last) = self.trial.after.last().filter(|_| self.is_current()) {
            self.rest(SETTLE_US + self.work_us(*last));
            self.moves.push(Move::ReadTables(Part::After));
        }
    }

    fn look(&mut self, part: Part) {
        self.send_all(part, &self.trial.look);
        if self.is_current() {
            self.moves.push(Move::ReadTables(part));
        }
    }

    fn send_all(&mut self, part: Part, ids: &[u32]) {
        self.moves.extend(ids.iter().map(|id| Move::Send(part, *id)));
    }

    fn rest(&mut self, us: u64) {
        match us {
            HOURS_US.. => self.moves.extend([Move::Rest(us % HOURS_US), Move::Pass(us - us % HOURS_US)]),
            _ => self.moves.push(Move::Rest(us)),
        }
    }

    fn work_us(&self, id: u32) -> u64 {
        self.trial.request(id).map_or(0, |request| request.work_us)
    }

    const fn is_current(&self) -> bool {
        self.trial.revision > 0
    }
}

impl ScriptRun {
    /// The stores whose rows could not be read at some time, each with a reason.
    pub(crate) fn unread(&self) -> BTreeMap<&str, &str> {
        let all = self.readings.iter().flat_map(|reading| &reading.unread);
        all.map(|(store, why)| (store.as_str(), why.as_str())).collect()
    }

    pub(crate) fn of(&self, part: Part) -> impl Iterator<Item = &RunResponse> {
        self.responses.iter().filter(move |response| response.part == part)
    }

    /// The answer that a request got at its own place in the test.
    pub(crate) fn answer_to(&self, id: u32) -> Option<&Answer> {
        let is_it = |it: &&RunResponse| it.id == id && matches!(it.part, Part::Before | Part::Tried(_) | Part::After);
        self.responses.iter().find(is_it).map(|response| &response.answer)
    }
}
