//! Adds the moves of the circumstances that concern hosts: a restart, an outage, and a second replica.
//!
//! Each has a *patient* form with longer waits, which must confirm what the usual form shows.

use dacapo_harness::plans::plan::TrialRequest;

use super::{LONG_REST_US, Move, Part, REST_US, SETTLE_US, SendMode, Stage, Writer};

/// A control run without the test's changes up to the circumstance. Whatever still happens does not depend on them.
pub(crate) const WITHOUT_CHANGES: SendMode = SendMode::Control(0);

/// A control run in which all requests go to the first replica.
pub(crate) const TO_FIRST_REPLICA: SendMode = SendMode::Control(1);

/// No request has this id. It marks the calls made during the extra day that passes so that nightly jobs run.
pub(crate) const IN_THE_DAY: u32 = 0;
const DAY_US: u64 = 24 * 60 * MINUTE_US;

/// A minute plus the usual pause is enough for a job that runs every minute.
const MINUTE_US: u64 = 60_000_000;

/// Within this time, a store has exited or been killed, and has started again.
const TRANSITION_US: u64 = 11_000_000;

/// The pause after a change in a patient script: for a job that is retried, or a cache that lives for a few seconds.
const PATIENT_PAUSE_US: u64 = 6_000_000;

/// This many reads are enough to open a typical circuit breaker, and to use each connection of a typical pool.
const READS_IN_OUTAGE: usize = 12;

/// At most this many of the last changes are sent again after a restart.
const CHANGES_AFTER_RESTART: usize = 5;

impl<'a> Writer<'a> {
    /// The restart comes at [`Stage::Idle`]. A patient script has room for an earlier one, at [`Stage::Answered`].
    pub(super) fn restart(&mut self, mode: SendMode, rest_us: u64) {
        let (trial, id) = (self.trial, self.trial.tried[0]);
        if mode == WITHOUT_CHANGES {
            self.begin_before_test_case();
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
        self.add_look(Part::Look);
        self.send_all(Part::After, &trial.after);
        let changes: Vec<u32> = self.test_case().filter(|it| !it.is_read && it.id <= id).map(|it| it.id).collect();
        for change in &changes[changes.len().saturating_sub(CHANGES_AFTER_RESTART)..] {
            self.moves.extend([Move::Rest(SETTLE_US), Move::Send(Part::Retry, *change)]);
        }
    }

    /// Two rounds of the test, each after an outage. The first has the changes that succeed only once, and the second finds the
    /// connections that are opened on first use. The store stops at [`Stage::Idle`], and is back at [`Stage::Answered`].
    pub(super) fn outage(&mut self, away_us: u64, rest_us: u64) {
        let earlier = self.begin_before_test_case();
        for (part, reads) in [(Part::After, 2), (Part::Retry, READS_IN_OUTAGE)] {
            self.moves.extend([Move::Reach(Stage::Idle), Move::Rest(TRANSITION_US)]);
            self.read_unheard(reads);
            self.moves.extend([Move::Rest(away_us), Move::Reach(Stage::Answered), Move::Rest(rest_us)]);
            if is_patient(rest_us) {
                self.read_unheard(READS_IN_OUTAGE);
                // Those reads may have opened a circuit breaker.
                self.rest(MINUTE_US);
            }
            self.log_in_again(&earlier);
            for request in self.test_case() {
                self.rest(if part == Part::Retry { request.pause_us } else { 0 });
                self.send_and_wait(part, request, rest_us);
            }
            self.rest(rest_us);
        }
        self.add_look(Part::Look);
    }

    /// The test's requests alternate between two replicas. Each replica gets a look, the second after jobs have had time to run.
    pub(super) fn replicas(&mut self, waits_a_day: bool, mode: SendMode, rest_us: u64) {
        self.begin_before_test_case();
        let route = |turn: usize| Move::ToReplica(if mode == SendMode::AsTried { turn % 2 } else { 0 });
        let mut last_change = 0;
        for (turn, request) in self.test_case().enumerate().filter(|_| mode != WITHOUT_CHANGES) {
            self.moves.push(route(turn));
            self.send_and_wait(Part::After, request, rest_us);
            if !request.is_read {
                last_change = turn;
            } else if !request.is_intrusive && !self.is_source(request.id) {
                // The other replica fills its cache too.
                self.moves.extend([route(turn + 1), Move::Send(Part::Unheard, request.id)]);
            }
        }
        self.moves.extend([Move::Rest(REST_US), route(last_change + 1)]);
        self.send_all(Part::Look, &self.trial.look);
        self.moves.extend([Move::Rest(MINUTE_US + rest_us), route(last_change)]);
        self.add_look(Part::LookAgain);
        if waits_a_day {
            self.moves.extend([Move::Watch(IN_THE_DAY), Move::Pass(DAY_US)]);
        }
    }

    /// Restarts the script with only the requests of earlier test cases, and returns those.
    fn begin_before_test_case(&mut self) -> Vec<u32> {
        let first = self.first_of_test_case();
        let earlier: Vec<u32> = self.trial.before.iter().copied().filter(|id| *id < first).collect();
        self.moves.clear();
        self.send_all(Part::Before, &earlier);
        self.moves.extend([Move::Rest(SETTLE_US), Move::BranchPoint, Move::Watch(self.trial.tried[0])]);
        earlier
    }

    /// Returns the current test case: the requests that share the fixture of the tried one, in order.
    fn test_case(&self) -> impl Iterator<Item = &'a TrialRequest> + use<'a> {
        let (trial, first) = (self.trial, self.first_of_test_case());
        let ids = trial.before.iter().chain(&trial.tried).chain(&trial.after);
        ids.filter(move |id| **id >= first).filter_map(|id| trial.request(*id))
    }

    fn first_of_test_case(&self) -> u32 {
        let firsts = self.trial.requests.iter().filter(|it| it.fixture.is_some() && it.id <= self.trial.tried[0]);
        firsts.map(|request| request.id).max().unwrap_or_default()
    }

    fn send_and_wait(&mut self, part: Part, request: &TrialRequest, rest_us: u64) {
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

    /// Whether a body or a header takes a value from this request's response, which a second response might replace.
    fn is_source(&self, id: u32) -> bool {
        self.trial.requests.iter().any(|it| it.pieces().skip(it.path.len()).any(|piece| piece.source() == Some(id)))
    }
}

const fn is_patient(rest_us: u64) -> bool {
    rest_us >= LONG_REST_US
}
