//! How a simulation judges [declared workflows and invariants](dacapo_service::invariants).
//!
//! * A violation does not end the run, so one wrong invariant hides no other. The earliest violation is reported for the run.
//! * At the end, an unsatisfied id is *stuck*, or *undecided* if work for it is pending.
//! * `within` affects no verdict. A timer that is longer than it causes a warning.
//! * After a restore, the current log is folded again. Events that were in the store before the run are folded, but never blamed.
//! * An error in a declared function makes the run unusable, except in a rule after a violation, which may have caused it.
//! * The run's log keeps the values that services lose when a person is forgotten. So no rule counts as violated after that.
//!
//! | module | content |
//! |---|---|
//! | `judge` | follows the log of one run |
//! | `requests` | matches customers' responses with that log, for the rules of routes |
//! | `long_timers` | the timers that ids wait for, and that are longer than `within` |
//! | `paths` | the paths that declared workflows take in a run |
//! | `pending` | the work that is left at the end of a run |
//! | `retelling` | what a violated declaration saw, for its story |
//! | `coverage` | what the invariants of a campaign have judged, and what they have not |
//! | `lies` | which wrong responses no invariant would notice |

mod coverage;
mod judge;
mod lies;
mod long_timers;
pub(crate) mod paths;
mod pending;
mod requests;
mod retelling;

pub use self::{
    coverage::{Coverage, Row},
    lies::{LieCount, LieKind, LieTally},
};
pub(crate) use self::{
    judge::{Judgement, RuleBreach, RunJudge},
    lies::LieTap,
    retelling::Retelling,
};
