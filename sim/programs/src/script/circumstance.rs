//! The moves of circumstances. Each changes the calm script of one request, after its branch point.

use dacapo_harness::plan::Circumstance;

use super::{Move, Part, REST_US, SETTLE_US, Stage, Way, Writer};

impl Writer<'_> {
    /// Changes the whole calm script into that of the trial, or of one of its [controls](Way::Control).
    pub(super) fn add_circumstance(&mut self, circumstance: &Circumstance, way: Way) {
        let id = self.trial.tried[0];
        match (circumstance, way) {
            (Circumstance::SentAgain, _) => {
                let again = [Move::Rest(REST_US + self.work_us(id)), Move::Send(Part::Unheard, id)];
                self.insert_before(Stage::Answered, again);
            }
            (Circumstance::HoursPass { us }, _) => self.hours_later(*us, way),
            (Circumstance::ReadsFirst, _) => {
                let reads = self.trial.look.iter().map(|read| Move::Send(Part::Unheard, *read));
                self.insert_before(Stage::Sent, reads.chain([Move::Rest(SETTLE_US)]));
            }
            _ => {}
        }
    }

    fn insert_before(&mut self, stage: Stage, moves: impl IntoIterator<Item = Move>) {
        let at = self.moves.iter().position(|it| matches!(it, Move::Reach(reached) if *reached == stage));
        let at = at.expect("the script of one request reaches every stage");
        self.moves.splice(at..at, moves);
    }
}
