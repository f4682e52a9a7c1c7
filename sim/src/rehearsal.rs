//! Tests new code against a recorded log.

use std::{
    fmt::Write as _,
    io::{self, Write as _},
    path::PathBuf,
};

use dacapo_backends::StoreReader;
use dacapo_core::{Position, moment::Moment};
use dacapo_service::{
    Service,
    past::{Accepted, Code, PastError, Rehearsed, Verdict},
};

/// Repeats every recorded decision of a service, on the history that it had then. The store is only read.
///
/// ```no_run
/// # fn test(accounts: impl dacapo_service::Service) {
/// dacapo_sim::Rehearsal::of(accounts).on("prod.db").accept("ConfirmedDebit: fee 0 → 3").check();
/// # }
/// ```
#[derive(Debug, Clone)]
#[must_use = "nothing is rehearsed before `check` or `run`"]
pub struct Rehearsal {
    code: Code,
    store: PathBuf,
    since: Moment,
    accepted: Accepted,
}

impl Rehearsal {
    /// A rehearsal of this service, on the store `dacapo.db`.
    pub fn of(service: impl Service) -> Self {
        let since = Moment::Position(Position::ZERO);
        Self { code: Code::of(service), store: "dacapo.db".into(), since, accepted: Accepted::default() }
    }

    /// Sets the store: a file, or an address if `dacapo-backends` has the feature `postgres`.
    pub fn on(self, store: impl Into<PathBuf>) -> Self {
        Self { store: store.into(), ..self }
    }

    /// Rehearses only what came after this moment, such as the last release.
    pub fn since(self, since: Moment) -> Self {
        Self { since, ..self }
    }

    /// Accepts these differences as intended; see [`Accepted::add`].
    pub fn accept(mut self, lines: &str) -> Self {
        self.accepted.add(lines);
        self
    }

    /// Runs the rehearsal, and returns what it finds.
    pub fn run(&self) -> Result<Rehearsed, PastError> {
        let mut log = StoreReader::open(&self.store)?;
        let after = self.since.position(&mut log, None)?;
        self.code.rehearse(&mut log, after, &self.accepted)
    }

    /// Runs the rehearsal in a test. It prints the [warnings](Rehearsed::warnings) on stderr.
    ///
    /// # Panics
    /// If a decision differs or cannot be judged, or if the store has no decision or cannot be read.
    #[track_caller]
    pub fn check(&self) -> Rehearsed {
        let found = match self.run() {
            Ok(found) => found,
            Err(error) => panic!("{} cannot be rehearsed: {error}", self.code.name()),
        };
        for warning in &found.warnings {
            // Writes to stderr directly, since a passing test hides the output of `eprintln!`.
            let _ = writeln!(io::stderr(), "WARNING in the rehearsal of {}: {warning}", found.service);
        }
        let Rehearsed { service, decisions, different, cannot_tell, .. } = &found;
        let mut text =
            format!("{service} has {decisions} decisions on record: {different} different, {cannot_tell} cannot tell");
        for finding in found.findings.iter().filter(|finding| finding.verdict != Verdict::Same) {
            write!(text, "\n  {} {finding}", finding.count).expect("texts take all");
        }
        assert!(found.verdict() == Verdict::Same, "{text}");
        found
    }
}
