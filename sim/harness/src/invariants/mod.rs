//! How a simulation judges [declared workflows and invariants](dacapo_service::invariants).
//!
//! * A violation of one does not end its run, so a wrong invariant hides no other. The earliest is the run's violation.
//! * At the end, an unsatisfied id is *stuck*. It is *undecided* instead if work for it is pending.
//! * `within` decides nothing. A timer that outlasts it is a warning.
//! * After a restore, the present log is folded anew. What a run finds in its store is folded, and never accused.
//! * A mistake in a function makes the run unusable.
//!
//! | module | content |
//! |---|---|
//! | `judge` | follows the log of one run |
//! | `long_timers` | the timers that ids wait for, and that are longer than `within` |
//! | `pending` | the work that is left at its end |
//! | `retelling` | what a violated declaration saw, for its story |
//! | `coverage` | what the invariants of a campaign have judged, and what they have not |

mod coverage;
mod judge;
mod long_timers;
mod pending;
mod retelling;

pub use self::{
    coverage::{Coverage, Row},
    judge::PassedOver,
};
pub(crate) use self::{
    judge::{Judgement, RunJudge},
    retelling::Retelling,
};
