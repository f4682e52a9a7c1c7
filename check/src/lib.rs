//! Judges a real log by [the workflows and invariants](dacapo_service::invariants) of a simulation. It only reads the log.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use dacapo_check::{Source, check};
//! use dacapo_service::invariants::Workflow;
//!
//! let orders = Workflow::new("order", ["Placed"], ["Shipped"]).within(Duration::from_secs(3600));
//! let report = check(orders, Source::store("bus.db"))?;
//! assert!(report.has_passed(), "{report}");
//! # Ok::<(), dacapo_check::Error>(())
//! ```
//!
//! [`follow`](follow()) keeps doing that, as a monitor with metrics. `dacapo check` and the viewer use the same parts:
//!
//! | module | its job |
//! |---|---|
//! | `rules` | what is judged, and what is accepted |
//! | `source` | reads a store or a bus, and notices a gap |
//! | `checker`, `batch` | bring the cache up to date, a batch of events at a time |
//! | `cache`, `dossier`, `kept` | the cache file; its entry for one id; the violations that remain after data is forgotten |
//! | `snapshot`, `variants`, `grouping` | query the cache |
//! | `warnings`, `shapes` | warn of declarations that judge less than they seem to; find fields that events no longer have |
//! | `history` | the events of one id, and why it is stuck |
//! | `report` | the verdict, in words |
//! | `monitor`, `news`, `metrics` | follow a log in a thread; report changes to people; serve Prometheus metrics |
//! | `follow` | a monitor for declarations that are Rust closures |

mod batch;
mod cache;
mod checker;
mod dossier;
mod follow;
mod grouping;
#[doc(hidden)]
pub mod history;
mod kept;
mod metrics;
mod monitor;
mod news;
mod report;
mod rules;
mod shapes;
mod snapshot;
mod source;
mod variants;
mod warnings;

use std::{panic, thread};

use dacapo_core::{Position, store::StoreError};
use dacapo_service::{ClientError, invariants::Declarations};

#[doc(hidden)]
pub use self::{
    checker::{Checker, Step},
    dossier::{Dossier, Record, State},
    grouping::Group,
    monitor::{Monitor, Status},
    news::News,
    rules::Rules,
    snapshot::Snapshot,
    variants::{Example, Selection, Variant},
};
pub use self::{
    follow::{Follow, follow},
    report::{ListedId, Problem, Report, Row, RuleRow, Verdict},
    source::Source,
};

/// Judges a whole log as of now. It blocks until that is done, and keeps no cache.
pub fn check(declarations: impl Into<Declarations>, source: Source) -> Result<Report, Error> {
    let rules = Rules::new("", declarations.into());
    // The readers of a bus and of PostgreSQL have runtimes of their own, which must not run inside the caller's.
    let judging = thread::spawn(move || {
        let mut checker = Checker::open(rules, source, None)?;
        let end = checker.step()?.end;
        while !checker.step()?.has_reached(end) {}
        checker.report(None)
    });
    judging.join().unwrap_or_else(|panic| panic::resume_unwind(panic))
}

/// Why a log cannot be judged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store cannot be read.
    #[error("{}", describe_store_error(.0))]
    Store(StoreError),
    /// The bus cannot be read.
    #[error(transparent)]
    Bus(Box<ClientError>),
    /// The bus hides the event at this position.
    #[error(
        "only a part of the log can be seen, since the event at position {0} is hidden; use a token that may read all types"
    )]
    Partial(Position),
    /// The token may not see the contents of the recorded request at this position, which rules need.
    #[error(
        "rules cannot be judged, since the token may not see the request at position {0}, which has a secret; read the \
         store, or use a token made with --administer"
    )]
    WithheldRequest(Position),
    /// The token may read only some types.
    #[error("only a part of the log can be seen, since the token is limited to types; use one made with --read")]
    LimitedToken,
    /// The file that holds the states cannot be used.
    #[error(
        "the cache of the check cannot be used: {0}; make room on its disk, or delete .dacapo/check and start again"
    )]
    Cache(String),
    /// A monitor cannot start or go on, or its verdicts cannot be read.
    #[error("the monitor: {0}")]
    Monitor(String),
}

impl Error {
    /// Whether the token is refused, or sees only a part of the log.
    pub fn is_of_token(&self) -> bool {
        match self {
            Self::Bus(error) => matches!(**error, ClientError::Answered { status: 401 | 403, .. }),
            error => matches!(error, Self::Partial(_) | Self::WithheldRequest(_) | Self::LimitedToken),
        }
    }

    fn is_not_a_store(&self) -> bool {
        matches!(self, Self::Store(StoreError::NotAStore(_)))
    }
}

/// The usual text of `StoreError::Io` also says what a bus does next, which does not apply to a check.
fn describe_store_error(error: &StoreError) -> String {
    if let StoreError::Io(why) = error { format!("the store cannot be read: {why}") } else { error.to_string() }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

#[doc(hidden)]
impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Self {
        Self::Cache(error.to_string())
    }
}

#[doc(hidden)]
impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self::Cache(error.to_string())
    }
}
