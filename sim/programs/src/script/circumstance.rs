//! Adds the moves of circumstances to a script. Each changes the baseline script of one request, after its branch point.

use std::collections::BTreeSet;

use dacapo_harness::plans::plan::{Circumstance, Piece, Trial, TrialRequest};

use super::{Move, Part, REST_US, SETTLE_US, SendMode, Stage, Writer};

/// A control run: the reads come first, and the change is omitted.
pub(crate) const READS_ONLY: SendMode = SendMode::Control(0);
/// A control run: the reads are repeated before the look, since a cache may refresh an entry only after it has served it.
pub(crate) const READS_TWICE: SendMode = SendMode::Control(1);

/// Control runs: instead of a burst, one request is sent, or as many one after the other.
pub(crate) const WITHOUT_BURST: SendMode = SendMode::Control(0);
pub(crate) const BURST_IN_TURN: SendMode = SendMode::Control(1);

/// Returns the distinct reads after the tried request that can also be sent before it.
pub(crate) fn early_reads(trial: &Trial) -> Vec<u32> {
    let can_be_formed =
        |read: &&TrialRequest| read.path.iter().filter_map(Piece::source).all(|id| trial.before.contains(&id));
    let (later, mut seen) = (trial.look.iter().chain(&trial.after), BTreeSet::new());
    let reads = later.filter_map(|id| trial.request(*id)).filter(|it| it.is_read).filter(can_be_formed);
    reads.filter(|it| seen.insert((&it.service, &it.path, &it.headers, &it.body))).map(|read| read.id).collect()
}

impl Writer<'_> {
    /// Changes the whole baseline script into that of the trial, or of one of its [controls](Way::Control).
    pub(super) fn add_circumstance(&mut self, circumstance: &Circumstance, mode: SendMode, rest_us: u64) {
        let id = self.trial.tried[0];
        match (circumstance, mode) {
            (Circumstance::Restart { .. }, _) => self.restart(mode, rest_us),
            (Circumstance::Away { us, .. }, _) => self.outage(*us, rest_us),
            (Circumstance::Replicas { is_demanded, .. }, _) => self.replicas(*is_demanded, mode, rest_us),
            (Circumstance::SentAgain, _) => {
                let again = [Move::Rest(REST_US + self.work_us(id)), Move::Send(Part::Unheard, id)];
                self.insert_before(Stage::Answered, again);
            }
            (Circumstance::HoursPass { us }, _) => self.hours_later(*us, mode),
            (Circumstance::ReadsFirst, _) => self.read_first(mode),
            (Circumstance::Burst, _) => self.burst(id, mode),
        }
    }

    fn read_first(&mut self, mode: SendMode) {
        let reads = early_reads(self.trial).into_iter().map(|read| Move::Send(Part::Unheard, read));
        self.insert_before(Stage::Sent, reads.clone().chain([Move::Rest(SETTLE_US)]));
        match mode {
            READS_ONLY => {
                self.moves.retain(|it| !matches!(it, Move::Send(Part::Tried(_), _) | Move::UnlessConfirmed(_)));
            }
            READS_TWICE => self.insert_before(Stage::Idle, reads),
            _ => {}
        }
    }

    /// Replaces the tried request with a burst. One more copy follows the look. No rows are compared.
    fn burst(&mut self, id: u32, mode: SendMode) {
        self.moves.retain(|it| !matches!(it, Move::Reach(_) | Move::ReadTables(_) | Move::UnlessConfirmed(_)));
        for step in &mut self.moves {
            if matches!(step, Move::Send(Part::Tried(_), _)) && mode != WITHOUT_BURST {
                *step = Move::Burst { id, is_in_turn: mode == BURST_IN_TURN };
            }
        }
        self.moves.push(Move::Send(Part::Look, id));
    }

    fn insert_before(&mut self, stage: Stage, moves: impl IntoIterator<Item = Move>) {
        let at = self.moves.iter().position(|it| matches!(it, Move::Reach(reached) if *reached == stage));
        let at = at.expect("the script of one request reaches every stage");
        self.moves.splice(at..at, moves);
    }
}
