//! Scripts: the moves that the customers make in a trial or in one of its baselines, and the responses that they get.
//! The *tried* request is the one under test. The *look* is the reads after it that check its effect. *Racers* are the two
//! requests of a race.

mod access_set;
pub(crate) mod circumstance;
pub(crate) mod databases;
pub(crate) mod deployment;
mod evidence;
mod exceptions;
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
use dacapo_harness::plans::plan::{Aim, Piece, Trial, TrialRequest};
use serde::{Deserialize, Serialize};

pub(crate) use self::{
    access_set::{Access, AccessKind, AccessSet, Frame, RequestFrames, Resource, without_ids},
    evidence::{Call, Column, Encounter, Hit, Reading, Role, Table},
    hosts::{HostReport, HostRole},
    hours::{HOURS_US, WaitReport, in_words},
    plans::{baseline, blank, with_seed_of_trial},
    response::{Answer, shape, split_url, text_of},
};
use crate::refusals::Refusals;

/// The pause between the tried request and the look.
pub(crate) const REST_US: u64 = 4_000_000;

/// A pause in which leases expire, clean-up jobs run, and timeouts pass.
pub(crate) const LONG_REST_US: u64 = 120_000_000;

/// The shortest pause after a change, for background work that cannot be observed.
pub(crate) const SETTLE_US: u64 = 500_000;

/// A test with at most this many requests is sent in full, since that costs less than starting the programs.
pub(crate) const SHORT: usize = 30;

/// The names of the points of trials, besides those of calls. `MESSAGE` is followed by the name of a host.
pub(crate) const MESSAGE: &str = "message to ";
pub(crate) const ANSWER: &str = "answer";
pub(crate) const IDLE: &str = "idle";

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub(crate) struct Script(pub(crate) Vec<Move>);

/// One step of a script. Each `u32` is the id of a request.
#[derive(Debug, Clone, Hash, Serialize, Deserialize)]
pub(crate) enum Move {
    Send(Part, u32),
    /// Waits until this port answers a request. Many frameworks load their code only then, and branches should not repeat that.
    Greet(ServiceName, u16),
    /// The first of these ends the [trunk](super::trunk).
    BranchPoint,
    /// Loads the rows of this request's fixture into the databases, and sets the clocks to its time.
    Load(u32),
    /// Sends two requests concurrently, the second this many microseconds after the first.
    Together([(Part, u32); 2], i32),
    /// Sends many copies of the tried request.
    Burst {
        id: u32,
        is_in_turn: bool,
    },
    /// Sends the first, and the second while the first one's step is held, or after its response if that step never comes.
    Meet([(Part, u32); 2]),
    /// From here on, the second racer may use the values of the first one's response.
    ShareResponse,
    /// Makes the supervisor hold or fail a step of the next request.
    Aim(Aim),
    /// From here on, the accesses of programs are reported.
    Trace,
    /// The stacks of programs are read too. In a run with a trunk, that begins at its last branch point.
    ReadStacks,
    /// From here on, requests go to the instance with this index, if their service has it.
    ToReplica(usize),
    /// From here on, calls to providers are reported, as if this request had been sent as `Part::Unheard`.
    Watch(u32),
    ReadTables(Part),
    /// Queries the SQL servers.
    Ask(databases::Question),
    Rest(u64),
    /// A long pause, in which time jumps while the programs are idle.
    Pass(u64),
    /// Like `Pass`, but ends when a step is held.
    PassUntilHeld(u64),
    /// The accesses of this run include the periodic work that programs do on timers.
    KeepHabits,
    /// From here on, a request that succeeds again replaces the values of its earlier response.
    Renew,
    /// From here on, programs draw different random numbers.
    Reseed(u64),
    Reach(Stage),
    /// The tried request is confirmed only by a response with the structure of this one.
    Expect(Answer),
    UnlessConfirmed(Vec<Move>),
}

/// The role of a request in a trial.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Part {
    #[default]
    Before,
    /// Its response is neither used nor compared.
    Unheard,
    /// The tried request, or a racer, by its index.
    Tried(usize),
    /// A log-in that is repeated after a crash. Its response is used, but not compared.
    LogIn,
    Look,
    Retry,
    LookAgain,
    After,
}

/// How far a trial with a crash has got. The supervisor counts calls from the first stage to the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Stage {
    Sent,
    Answered,
    Idle,
}

/// How the tried requests are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SendMode {
    /// As the trial says: two concurrently, or one alone.
    AsTried,
    /// The tried requests with these indices are sent one after the other, without any fault.
    InTurn(&'static [usize]),
    /// The second racer comes after the first one's response, and before all of its background work.
    BeforeWork,
    /// The request is carried out, its response is lost, and it is retried.
    Unanswered,
    /// The request is lost before it arrives, and is retried.
    Lost,
    Omitted,
    /// A control run that a circumstance makes for comparison. Each circumstance defines its own numbers.
    Control(u8),
}

/// A response in a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RunResponse {
    pub(crate) part: Part,
    pub(crate) id: u32,
    /// Its id in the records.
    pub(crate) operation: u64,
    /// The request's method and path, and a short form of its body, without secrets.
    pub(crate) line: String,
    pub(crate) sent: String,
    pub(crate) is_read: bool,
    /// Whether a value for the request was missing, so that the value from a baseline was used.
    pub(crate) is_guessed: bool,
    /// The ids that the request sends as they were recorded, instead of taking them from an earlier response.
    pub(crate) fixed_ids: BTreeSet<u64>,
    pub(crate) answer: Answer,
}

/// A call or message of a host that the tried request has reached.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Moment {
    pub(crate) host: NodeName,
    pub(crate) point: String,
    pub(crate) nth: u64,
    /// Whether the request had been answered by then.
    pub(crate) is_late: bool,
}

/// Why some rows of a fixture are missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LoadFailure {
    /// Whether the test's database is of a different kind than the service's.
    pub(crate) is_of_other_kind: bool,
    /// The reason. It contains no value from any row.
    pub(crate) why: String,
}

/// What the engine needs to compare a branch with its cold run later. Nobody else reads it.
pub(crate) type Receipt = Box<dyn std::any::Any + Send + Sync>;

/// The results of running a script.
#[derive(Debug, Default)]
pub(crate) struct ScriptRun {
    pub(crate) responses: Vec<RunResponse>,
    /// Only set for a branch that was not compared with its cold run.
    pub(crate) receipt: Option<Receipt>,
    /// Only filled in a run without faults.
    pub(crate) moments: Vec<Moment>,
    /// Only filled in a traced run.
    pub(crate) accesses: Vec<Access>,
    /// Only filled in a run that reads stacks.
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
    /// Only filled in a traced run.
    pub(crate) output: output::Output,
    pub(crate) encounter: Option<Encounter>,
    /// Descriptions of the traffic that could not be read.
    pub(crate) gaps: BTreeSet<String>,
    /// The steps of the records of each operation.
    pub(crate) steps: BTreeMap<u64, Vec<u64>>,
    /// When each operation has ended.
    pub(crate) answered_us: BTreeMap<u64, u64>,
    /// What the simulator has refused to do. Only filled in a run that is not judged.
    pub(crate) refusals: Refusals,
    /// The step at which the fault began.
    pub(crate) fault_step: Option<u64>,
}

impl Script {
    pub(crate) fn is_traced(&self) -> bool {
        self.0.iter().any(|step| matches!(step, Move::Trace))
    }

    /// Builds the script of a trial, or of one of its baselines.
    pub(crate) fn of(trial: &Trial, mode: SendMode, rest_us: u64) -> Self {
        let mut writer = Writer { trial, moves: Vec::new() };
        writer.send_all(Part::Before, &trial.before);
        writer.pause();
        writer.moves.push(Move::BranchPoint);
        let circumstance = trial.circumstance().filter(|_| matches!(mode, SendMode::AsTried | SendMode::Control(_)));
        if let Some(job) = &trial.job {
            writer.add_job(job, mode, rest_us);
        } else if let [first, second] = trial.tried[..] {
            writer.add_pair([first, second], mode, rest_us);
        } else {
            writer.add_single(
                trial.tried[0],
                if circumstance.is_some() { SendMode::InTurn(&[0]) } else { mode },
                rest_us,
            );
        }
        writer.later_requests();
        if let Some(circumstance) = circumstance {
            writer.add_circumstance(circumstance, mode, rest_us);
        }
        with_loads(Self(writer.moves), trial)
    }

    /// Makes the run of this script report its accesses.
    pub(crate) fn traced(mut self) -> Self {
        self.0.insert(0, Move::Trace);
        self
    }

    /// Makes the run of this traced script also report the stack frames of each request.
    pub(crate) fn with_stacks(mut self) -> Self {
        self.0.insert(0, Move::ReadStacks);
        self
    }
}

/// Returns the minimum time between this request's response and the test's next request.
pub(crate) fn wait_us(request: &TrialRequest) -> u64 {
    let least_us = if request.is_read { 0 } else { SETTLE_US };
    if request.work_us == 0 { least_us } else { least_us.max(request.work_us + SETTLE_US / 2) }
}

/// Whether both racers of a trial only read.
pub(crate) fn races_two_reads(trial: &Trial) -> bool {
    let is_read = |id: &u32| trial.request(*id).is_some_and(|request| request.is_read);
    trial.tried.len() == 2 && trial.tried.iter().all(is_read)
}

/// Adds the loading of fixtures to a script, and moves its branch point before the first load.
pub(crate) fn with_loads(script: Script, trial: &Trial) -> Script {
    // The first request of each test case has its fixture. A script that greets already has its loads.
    let firsts: BTreeSet<u32> = trial.requests.iter().filter(|it| it.fixture.is_some()).map(|it| it.id).collect();
    if firsts.is_empty() || script.0.iter().any(|step| matches!(step, Move::Greet(..))) {
        return script;
    }
    let ports: BTreeSet<_> = trial.requests.iter().map(|request| (&request.service, request.port)).collect();
    let mut moves: Vec<Move> = ports.into_iter().map(|(service, port)| Move::Greet(service.clone(), port)).collect();
    let is_of_trial = script.0.iter().any(|step| matches!(step, Move::BranchPoint));
    // A long learning run would gain little from a branch point, and might be sampled and repeated cold.
    moves.extend((is_of_trial || trial.requests.len() <= SHORT).then_some(Move::BranchPoint));
    let (mut loaded, mut previous) = (None, None);
    for step in script.0 {
        let next = match step {
            Move::Send(Part::Before | Part::Unheard, id) => Some(id),
            Move::BranchPoint => trial.tried.first().copied(),
            _ => None,
        };
        if let Some(id) = next {
            // A fixture is loaded once, before the first request that is sent of its test case.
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
    /// Adds two requests, and the look.
    fn add_pair(&mut self, ids: [u32; 2], mode: SendMode, rest_us: u64) {
        let racers = [(Part::Tried(0), ids[0]), (Part::Tried(1), ids[1])];
        if self.trial.aim.is_none() {
            self.warm_up();
        }
        if matches!(&self.trial.aim, Some(Aim::Hold(hold)) if hold.is_in_background) {
            self.moves.push(Move::ShareResponse);
        }
        match (mode, &self.trial.aim) {
            (SendMode::InTurn(order), _) => self.in_turn(order),
            (_, Some(Aim::Twice { .. })) => self.in_turn(&[0, 1]),
            (_, Some(Aim::Swapped { .. })) => self.in_turn(&[1, 0]),
            (_, Some(Aim::Hold(hold))) => {
                let mut hold = hold.clone();
                if mode == SendMode::BeforeWork {
                    (hold.step, hold.lead_us) = (hold.start_of_work.clone().unwrap_or(hold.step), 0);
                }
                self.moves.extend([Move::Aim(Aim::Hold(hold)), Move::Reach(Stage::Sent), Move::Meet(racers)]);
            }
            _ => self.moves.push(Move::Together(racers, self.trial.gap_us)),
        }
        self.rest(rest_us + self.work_us(ids[0]) + self.work_us(ids[1]));
        self.add_look(Part::Look);
    }

    /// Adds the test's pause before the tried request, or the wait for the previous request's background work.
    fn pause(&mut self) {
        let trial = self.trial;
        let previous = trial.before.last().and_then(|id| trial.request(*id));
        let pause_us = trial.request(trial.tried[0]).map_or(0, |request| request.pause_us);
        self.rest(pause_us.max(previous.map_or(0, wait_us)));
    }

    /// Sends two concurrent reads. Otherwise one racer would finish before the other has its thread or its database connection.
    fn warm_up(&mut self) {
        let trial = self.trial;
        let can_be_formed = |id: &&u32| {
            let pieces = trial.request(**id).into_iter().flat_map(|read| &read.path);
            pieces.filter_map(Piece::source).all(|source| trial.before.contains(&source))
        };
        // Avoid the route of a racing read, which would then find its work already done.
        let is_harmless = |id: &&u32| {
            let Some(read) = trial.request(**id) else { return false };
            let mut racers = trial.tried.iter().filter_map(|id| trial.request(*id));
            !read.is_intrusive && !racers.any(|racer| racer.is_read && racer.route == read.route)
        };
        let mut reads = trial.look.iter().filter(is_harmless);
        // Two racing reads may be the only reads available.
        let racer = trial.look.first().filter(|_| races_two_reads(trial));
        let Some(&read) = reads.clone().find(can_be_formed).or_else(|| reads.next()).or(racer) else { return };
        self.moves.push(Move::Together([(Part::Unheard, read); 2], 0));
        // The warm-up's own background work would be a third racer.
        self.rest(SETTLE_US + self.work_us(read));
    }

    fn in_turn(&mut self, order: &[usize]) {
        for (turn, index) in order.iter().enumerate() {
            if turn > 0 {
                self.rest(REST_US + self.work_us(self.trial.tried[order[0]]));
            }
            self.moves.push(Move::Send(Part::Tried(*index), self.trial.tried[*index]));
        }
    }

    /// Adds one request, the look, and a retry with another look.
    fn add_single(&mut self, id: u32, mode: SendMode, rest_us: u64) {
        let trial = self.trial;
        if let Some(aim) = trial.aim.clone().filter(|_| mode == SendMode::AsTried) {
            // The judge needs to know what the application writes after a failed call.
            self.moves.insert(0, Move::Trace);
            self.moves.push(Move::Aim(aim));
        }
        self.moves.push(Move::Reach(Stage::Sent));
        match mode {
            SendMode::AsTried | SendMode::InTurn(_) => self.moves.push(Move::Send(Part::Tried(0), id)),
            SendMode::Unanswered => self.moves.push(Move::Send(Part::Unheard, id)),
            _ => {}
        }
        // After a provider's silence, the whole `HOURS_US` in the rest stay, and the remainder becomes a long rest.
        let rest_us = if matches!(trial.aim, Some(Aim::Silence(_))) {
            rest_us - rest_us % HOURS_US + LONG_REST_US
        } else {
            rest_us
        };
        self.moves.push(Move::Reach(Stage::Answered));
        self.rest(rest_us - REST_US / 2 + self.work_us(id));
        self.moves.push(Move::Reach(Stage::Idle));
        // Work that was interrupted at its end may start again.
        self.rest(REST_US / 2 + self.work_us(id));
        let log_ins: Vec<u32> = trial.before.iter().copied().filter(|id| trial.log_ins.contains(id)).collect();
        self.send_all(Part::LogIn, &log_ins);
        self.add_look(Part::Look);
        if mode != SendMode::Omitted {
            let mut retry = Self { trial, moves: vec![Move::Send(Part::Retry, id)] };
            retry.rest(REST_US + self.work_us(id));
            retry.add_look(Part::LookAgain);
            self.moves.push(Move::UnlessConfirmed(retry.moves));
        }
    }

    fn later_requests(&mut self) {
        self.send_all(Part::After, &self.trial.after);
        if let Some(last) = self.trial.after.last() {
            self.rest(SETTLE_US + self.work_us(*last));
            self.moves.push(Move::ReadTables(Part::After));
        }
    }

    fn add_look(&mut self, part: Part) {
        self.send_all(part, &self.trial.look);
        self.moves.push(Move::ReadTables(part));
    }

    fn send_all(&mut self, part: Part, ids: &[u32]) {
        self.moves.extend(ids.iter().map(|id| Move::Send(part, *id)));
    }

    /// Adds a pause. Each whole `HOURS_US` of it passes with time jumps.
    fn rest(&mut self, us: u64) {
        match us {
            HOURS_US.. => self.moves.extend([Move::Rest(us % HOURS_US), Move::Pass(us - us % HOURS_US)]),
            _ => self.moves.push(Move::Rest(us)),
        }
    }

    fn work_us(&self, id: u32) -> u64 {
        self.trial.request(id).map_or(0, |request| request.work_us)
    }
}

impl ScriptRun {
    /// Returns the stores whose rows could not be read at some time, each with a reason.
    pub(crate) fn unread(&self) -> BTreeMap<&str, &str> {
        let all = self.readings.iter().flat_map(|reading| &reading.unread);
        all.map(|(store, why)| (store.as_str(), why.as_str())).collect()
    }

    pub(crate) fn of(&self, part: Part) -> impl Iterator<Item = &RunResponse> {
        self.responses.iter().filter(move |response| response.part == part)
    }

    /// Returns the response that a request got at its own position in the test.
    pub(crate) fn answer_to(&self, id: u32) -> Option<&Answer> {
        let is_it = |it: &&RunResponse| it.id == id && matches!(it.part, Part::Before | Part::Tried(_) | Part::After);
        self.responses.iter().find(is_it).map(|response| &response.answer)
    }
}
