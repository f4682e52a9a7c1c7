//! The moves of circumstances. Each changes the baseline script of one request, after its branch point.

use std::collections::BTreeSet;

use dacapo_harness::plan::{Circumstance, Piece, Trial, TrialRequest};

use super::{Move, Part, REST_US, SETTLE_US, Stage, Way, Writer};

/// The reads come first, and the change is omitted.
pub(crate) const READS_ONLY: Way = Way::Control(0);
/// They come once more before the look, since a cache may renew an entry only after it has served it.
pub(crate) const READS_TWICE: Way = Way::Control(1);

/// In the place of a burst comes one request, or as many in turn.
pub(crate) const WITHOUT_BURST: Way = Way::Control(0);
pub(crate) const BURST_IN_TURN: Way = Way::Control(1);

/// The different reads after the tried request that can also be sent before it.
pub(crate) fn early_reads(trial: &Trial) -> Vec<u32> {
    let can_be_formed =
        |read: &&TrialRequest| read.path.iter().filter_map(Piece::source).all(|id| trial.before.contains(&id));
    let (later, mut seen) = (trial.look.iter().chain(&trial.after), BTreeSet::new());
    let reads = later.filter_map(|id| trial.request(*id)).filter(|it| it.is_read).filter(can_be_formed);
    reads.filter(|it| seen.insert((&it.service, &it.path, &it.headers, &it.body))).map(|read| read.id).collect()
}

impl Writer<'_> {
    /// Changes the whole baseline script into that of the trial, or of one of its [controls](Way::Control).
    pub(super) fn add_circumstance(&mut self, circumstance: &Circumstance, way: Way, rest_us: u64) {
        let id = self.trial.tried[0];
        match (circumstance, way) {
            (Circumstance::Restart { .. }, _) => self.restart(way, rest_us),
            (Circumstance::Away { us, .. }, _) => self.outage(*us, rest_us),
            (Circumstance::Replicas { is_demanded, .. }, _) => self.replicas(*is_demanded, way, rest_us),
            (Circumstance::SentAgain, _) => {
                let again = [Move::Rest(REST_US + self.work_us(id)), Move::Send(Part::Unheard, id)];
                self.insert_before(Stage::Answered, again);
            }
            (Circumstance::HoursPass { us }, _) => self.hours_later(*us, way),
            (Circumstance::ReadsFirst, _) => self.read_first(way),
            (Circumstance::Burst, _) => self.burst(id, way),
        }
    }

    fn read_first(&mut self, way: Way) {
        let reads = early_reads(self.trial).into_iter().map(|read| Move::Send(Part::Unheard, read));
        self.insert_before(Stage::Sent, reads.clone().chain([Move::Rest(SETTLE_US)]));
        match way {
            READS_ONLY => {
                self.moves.retain(|it| !matches!(it, Move::Send(Part::Tried(_), _) | Move::UnlessConfirmed(_)));
            }
            READS_TWICE => self.insert_before(Stage::Idle, reads),
            _ => {}
        }
    }

    /// One more copy follows the look. No rows are compared.
    fn burst(&mut self, id: u32, way: Way) {
        self.moves.retain(|it| !matches!(it, Move::Reach(_) | Move::ReadTables(_) | Move::UnlessConfirmed(_)));
        for step in &mut self.moves {
            if matches!(step, Move::Send(Part::Tried(_), _)) && way != WITHOUT_BURST {
                *step = Move::Burst { id, is_in_turn: way == BURST_IN_TURN };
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
