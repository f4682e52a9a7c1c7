//! The moves of the circumstances that are about hosts: a restart, an outage, and a second replica.
//!
//! Each has a *patient* form with longer waits, which must confirm what the usual one shows.

use dacapo_harness::plan::TrialRequest;

use super::{LONG_REST_US, Move, Part, REST_US, SETTLE_US, Stage, Way, Writer};

/// The test's changes up to the circumstance are not sent. What still happens does not rest on them.
pub(crate) const WITHOUT_CHANGES: Way = Way::Control(0);

/// All requests go to the first replica.
pub(crate) const TO_FIRST_REPLICA: Way = Way::Control(1);

/// No request has this id. It marks the calls of the day that passes for nightly jobs.
pub(crate) const IN_THE_DAY: u32 = 0;
const DAY_US: u64 = 24 * 60 * MINUTE_US;

/// With the rest on top, a job that runs each minute comes by.
const MINUTE_US: u64 = 60_000_000;

/// Within this time a store has ended or was killed, and has started again.
const TRANSITION_US: u64 = 11_000_000;

/// After a change in a patient script: for a job that is retried, or a cache that lives for a few seconds.
const PATIENT_PAUSE_US: u64 = 6_000_000;

/// So many reads open the usual circuit breaker, and use each connection of the usual pool.
const READS_IN_OUTAGE: usize = 12;

/// So many of the last changes are sent once more after a restart.
const CHANGES_AFTER_RESTART: usize = 5;

impl<'a> Writer<'a> {
    /// The restart comes at [`Stage::Idle`]. A patient script has room for an earlier one, at [`Stage::Answered`].
    pub(super) fn restart(&mut self, way: Way, rest_us: u64) {
        let (trial, id) = (self.trial, self.trial.tried[0]);
        if way == WITHOUT_CHANGES {
            self.begin_before_scene();
        } else {
            let trunk = self.moves.iter().take_while(|it| !matches!(it, Move::Reach(Stage::Sent))).count();
            self.moves.truncate(trunk);
            self.moves.push(Move::Send(Part::Tried(0), id));
        }
        self.rest(REST_US + self.work_us(id));
        if is_patient(rest_us) {
            self.moves.extend([Move::Reach(Stage::Answered), Move::Rest(MINUTE_US + REST_US)]);
        }
        self.moves.extend([Move::Reach(Stage::Idle), Move::Rest(MINUTE_US + rest_us)]);
        self.log_in_again(&trial.before);
        self.look(Part::Look);
        self.send_all(Part::After, &trial.after);
        let changes: Vec<u32> = self.scene().filter(|it| !it.is_read && it.id <= id).map(|it| it.id).collect();
        for change in &changes[changes.len().saturating_sub(CHANGES_AFTER_RESTART)..] {
            self.moves.extend([Move::Rest(SETTLE_US), Move::Send(Part::Retry, *change)]);
        }
    }

    /// Two rounds of the test, each after an outage. The first has changes that succeed only once, and the second meets the
    /// connections that are made on first use. The store leaves at [`Stage::Idle`], and is back at [`Stage::Answered`].
    pub(super) fn outage(&mut self, away_us: u64, rest_us: u64) {
        let earlier = self.begin_before_scene();
        for (part, reads) in [(Part::After, 2), (Part::Retry, READS_IN_OUTAGE)] {
            self.moves.extend([Move::Reach(Stage::Idle), Move::Rest(TRANSITION_US)]);
            self.read_unheard(reads);
            self.moves.extend([Move::Rest(away_us), Move::Reach(Stage::Answered), Move::Rest(rest_us)]);
            if is_patient(rest_us) {
                self.read_unheard(READS_IN_OUTAGE);
                // Those may have opened a circuit breaker.
                self.rest(MINUTE_US);
            }
            self.log_in_again(&earlier);
            for request in self.scene() {
                self.rest(if part == Part::Retry { request.pause_us } else { 0 });
                self.send_and_settle(part, request, rest_us);
            }
            self.rest(rest_us);
        }
        self.look(Part::Look);
    }

    /// The test's requests alternate between two replicas. Each replica gets a look, the second after jobs had their time.
    pub(super) fn replicas(&mut self, waits_a_day: bool, way: Way, rest_us: u64) {
        self.begin_before_scene();
        let ask = |turn: usize| Move::ToReplica(if way == Way::AsTried { turn % 2 } else { 0 });
        let mut last_change = 0;
        for (turn, request) in self.scene().enumerate().filter(|_| way != WITHOUT_CHANGES) {
            self.moves.push(ask(turn));
            self.send_and_settle(Part::After, request, rest_us);
            if !request.is_read {
                last_change = turn;
            } else if !request.is_intrusive && !self.is_source(request.id) {
                // The other replica fills its cache too.
                self.moves.extend([ask(turn + 1), Move::Send(Part::Unheard, request.id)]);
            }
        }
        self.moves.extend([Move::Rest(REST_US), ask(last_change + 1)]);
        self.send_all(Part::Look, &self.trial.look);
        self.moves.extend([Move::Rest(MINUTE_US + rest_us), ask(last_change)]);
        self.look(Part::LookAgain);
        if waits_a_day {
            self.moves.extend([Move::Watch(IN_THE_DAY), Move::Pass(DAY_US)]);
        }
    }

    /// Begins the script anew with the requests of earlier tests, and returns those.
    fn begin_before_scene(&mut self) -> Vec<u32> {
        let first = self.first_of_scene();
        let earlier: Vec<u32> = self.trial.before.iter().copied().filter(|id| *id < first).collect();
        self.moves.clear();
        self.send_all(Part::Before, &earlier);
        self.moves.extend([Move::Rest(SETTLE_US), Move::BranchPoint, Move::Watch(self.trial.tried[0])]);
        earlier
    }

    /// The requests that share the fixture of the tried one, in their order.
    fn scene(&self) -> impl Iterator<Item = &'a TrialRequest> + use<'a> {
        let (trial, first) = (self.trial, self.first_of_scene());
        let ids = trial.before.iter().chain(&trial.tried).chain(&trial.after);
        ids.filter(move |id| **id >= first).filter_map(|id| trial.request(*id))
    }

    fn first_of_scene(&self) -> u32 {
        let firsts = self.trial.requests.iter().filter(|it| it.fixture.is_some() && it.id <= self.trial.tried[0]);
        firsts.map(|request| request.id).max().unwrap_or_default()
    }

    fn send_and_settle(&mut self, part: Part, request: &TrialRequest, rest_us: u64) {
        self.moves.push(Move::Send(part, request.id));
        self.rest(request.work_us + if is_patient(rest_us) && !request.is_read { PATIENT_PAUSE_US } else { 0 });
    }

    fn read_unheard(&mut self, count: usize) {
        self.moves.extend(self.trial.look.iter().cycle().take(count).map(|read| Move::Send(Part::Unheard, *read)));
    }

    fn log_in_again(&mut self, sent: &[u32]) {
        let log_ins = sent.iter().filter(|id| self.trial.log_ins.contains(id));
        self.moves.extend(log_ins.map(|id| Move::Send(Part::LogIn, *id)));
    }

    /// Whether a body or a header takes a value from its response, which a second response may replace.
    fn is_source(&self, id: u32) -> bool {
        self.trial.requests.iter().any(|it| it.pieces().skip(it.path.len()).any(|piece| piece.source() == Some(id)))
    }
}

const fn is_patient(rest_us: u64) -> bool {
    rest_us >= LONG_REST_US
}
