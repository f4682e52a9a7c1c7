//! What must hold of a log: [workflows](Workflow) that begin and end, and [invariants](Invariant) that fold each id.
//!
//! ```
//! use dacapo_service::invariants::{Declarations, Invariant, Workflow, ensure};
//!
//! let orders = Workflow::new("order", ["Placed"], ["Shipped", "Cancelled"]);
//! let refunds = Invariant::new("refunds_are_covered", 0_i64)
//!     .on("Paid", |left, event| {
//!         *left = event.field("amount")?;
//!         Ok(())
//!     })
//!     .on("Refunded", |left, event| {
//!         *left -= event.field::<i64>("amount")?;
//!         ensure(*left >= 0, "too much is refunded")
//!     });
//! let all = Declarations::from(orders).and(refunds);
//! ```
//!
//! With [enums](crate::typed), write [`types!`](crate::types) for the lists, and [`Invariant::on_events`].
//! A fold can have rules, which read all its ids: [of events](Invariant::rule), and [of requests](Invariant::route).
//!
//! `dacapo_sim::Simulation::declare` takes them. Lua has the same as `bus:workflow` and `bus:invariant`.

mod calls;
mod cases;
mod declaration;
mod entry;
mod evaluator;
pub(crate) mod forgotten;
mod invariant;
mod names;
mod observed;
mod outline;
mod parts;
mod reading;
mod rules;
mod state;
#[cfg(test)]
pub(crate) mod tests;
mod typed;
mod workflow;

use self::rules::Unmet;
pub use self::{
    calls::Answered,
    declaration::Declarations,
    invariant::Invariant,
    observed::{Objection, Observed, ensure},
    rules::{Lookup, Need, RuleArguments, RuleId, RuleRequest, RuleResult, RuleStates, RuleType},
    workflow::Workflow,
};
#[doc(hidden)]
pub use self::{
    calls::{OpenCall, body_value},
    cases::{Case, Cases, Path, SimulatedPath},
    declaration::Declaration,
    entry::{Cause, Entry, NotJudged, Unsatisfied},
    evaluator::{Evaluator, InMemory, Memory, Notice},
    outline::Outline,
    parts::{FoldState, Parts},
    reading::{Fields, Reading, SharedVariable},
    rules::{AnsweredRequest, RecordedRequest, RoutePattern, Rule, RuleOutcome, RuleTally, RuleVerdict, Skip, Window},
    state::LiveStates,
    workflow::Steps,
};
#[cfg(feature = "lua")]
pub(crate) use self::{
    declaration::{Fold, Form, ID_BYTES_MAX, IDS_MAX, Logic},
    parts::Key,
    rules::{Demand, States},
    state::Live,
};

/// The imports for a file of invariants: `use dacapo_service::invariants::prelude::*`. Includes the prelude of typed services.
pub mod prelude {
    #[doc(no_inline)]
    pub use serde_json::json;

    #[doc(no_inline)]
    pub use super::{Invariant, Objection, Observed, RuleRequest, RuleResult, RuleStates, Workflow, ensure};
    #[doc(no_inline)]
    pub use crate::typed::{Folded, prelude::*};
}
