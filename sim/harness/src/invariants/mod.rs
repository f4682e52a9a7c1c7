//! How a simulation judges [declared workflows and invariants](dacapo_service::invariants).
//!
//! * A violation of one does not end its run, so a wrong invariant hides no other. The earliest is the run's violation.
//! * At the end, an unsatisfied id is *stuck*. It is *undecided* instead if work for it is pending.
//! * `within` decides nothing. A timer that outlasts it is a warning.
//! * After a restore, the present log is folded anew. What a run finds in its store is folded, and never accused.
//! * A mistake in a function makes the run unusable. After a violation, that of a rule may be its result, and does not.
//! * The run's log keeps the values that a forgetting takes from the services. So no rule is violated after one.
//!
//! | module | content |
//! |---|---|
//! | `judge` | follows the log of one run |
//! | `requests` | joins what customers were told with that log, for the rules of routes |
//! | `long_timers` | the timers that ids wait for, and that are longer than `within` |
//! | `paths` | the paths that declared workflows take in it |
//! | `pending` | the work that is left at its end |
//! | `retelling` | what a violated declaration saw, for its story |
//! | `coverage` | what the invariants of a campaign have judged, and what they have not |
//! | `lies` | which wrong responses none of them would notice |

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
pub use crate::plan::details::PassedOver;
