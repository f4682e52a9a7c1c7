//! Behaviour of programs that is probably a mistake. It fails a run only if the test demands its property.

use dacapo_core::trace::{InProgram, Record, What};
use dacapo_harness::{campaigns::tested::DEMANDED_WARNING, entry::simulation::Always};
use dacapo_properties::{Property, Verdict, Violation};

/// Something of which a campaign warns, with its first instance. As a property, it must not happen at all.
///
/// ```no_run
/// use dacapo_programs::{Warning, prelude::*};
///
/// Simulation::of_programs([executable("shop", 1, "./shop"), executable("client", 2, "./client").client()])
///     .always(Warning::UncaughtException)
///     .check(seeds(100));
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Warning {
    /// `no_uncaught_exception`: a server ends by an uncaught exception after a fault.
    UncaughtException,
    /// `no_server_error`: a program answers with a 5xx before any fault.
    ServerError,
    /// `no_unknown_host`: a program looks up a name that no host has.
    UnknownHost,
    /// `no_excused_assertion`: an assertion of a client fails after a fault has made its exchange fail.
    ExcusedAssertion,
    /// `no_unreadable_assertion`: a line in the file of assertions is no JSON.
    UnreadableAssertion,
    /// `no_client_error`: a client ends with an error after a fault, although its last exchange has succeeded.
    ClientError,
    /// `no_crash_loop`: a server that nobody waits for still ends again and again when the run is over.
    CrashLoop,
    /// `no_early_read`: in a run that outages have made longer, clients read a set or a queue for the last time before the faults
    /// are over. That run is not judged for losses.
    EarlyRead,
    /// `no_unhealthy_start`: a health check uses up its `retries` while the programs start. Compose would give up there.
    Unhealthy,
    /// `no_orphaned_call`: a restore loses a whole workflow of which a mock has carried out a call. No service knows of that call
    /// unless the request is repeated.
    OrphanedCall,
    /// `no_unsplit_peers`: servers talk to each other as peers, but their settings show no cluster, so no run splits them for
    /// long. List them in the variable `DACAPO_PEERS` of one.
    UnsplitPeers,
}

impl Warning {
    /// All of them.
    pub const ALL: &[Self] = &[
        Self::UncaughtException,
        Self::ServerError,
        Self::UnknownHost,
        Self::ExcusedAssertion,
        Self::UnreadableAssertion,
        Self::ClientError,
        Self::CrashLoop,
        Self::EarlyRead,
        Self::Unhealthy,
        Self::OrphanedCall,
        Self::UnsplitPeers,
    ];

    /// The name of its property, and the sentence.
    #[doc(hidden)]
    pub const fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::UncaughtException => ("no_uncaught_exception", "no fault ends a server by an uncaught exception"),
            Self::ServerError => ("no_server_error", "no program responds with a 5xx before any fault"),
            Self::UnknownHost => ("no_unknown_host", "every name that a program looks up belongs to a host"),
            Self::ExcusedAssertion => {
                ("no_excused_assertion", "no assertion of a client fails, even because of a fault")
            }
            Self::ClientError => ("no_client_error", "no client ends with an error right after a good response"),
            Self::CrashLoop => ("no_crash_loop", "no server still ends again and again when a run is over"),
            Self::EarlyRead => ("no_early_read", "the last read of a set or a queue comes after the faults"),
            Self::Unhealthy => ("no_unhealthy_start", "every health check succeeds within its retries"),
            Self::OrphanedCall => ("no_orphaned_call", "no restore loses the request behind a call that took effect"),
            Self::UnsplitPeers => ("no_unsplit_peers", "servers that talk as peers are known as a cluster"),
            Self::UnreadableAssertion => ("no_unreadable_assertion", "every assertion of a program can be read"),
        }
    }

    /// Returns the text of a record, if the record is this warning.
    pub(crate) fn text_in(self, record: &Record) -> Option<&str> {
        match &record.what {
            What::Program(InProgram::Warning { property, text }) if property == self.words().0 => Some(text),
            _ => None,
        }
    }

    /// Returns the warning whose property has this name, written with `_` or `-`.
    #[doc(hidden)]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|warning| warning.words().0 == name.trim().replace('-', "_"))
    }
}

impl From<Warning> for Always {
    fn from(warning: Warning) -> Self {
        (move || NoWarning(warning)).into()
    }
}

/// The property that a run has no such warning.
pub(crate) struct NoWarning(pub(crate) Warning);

impl Property for NoWarning {
    fn name(&self) -> &'static str {
        self.0.words().0
    }

    fn sentence(&self) -> &'static str {
        self.0.words().1
    }

    fn source(&self) -> &'static str {
        DEMANDED_WARNING
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        let (property, sentence) = self.0.words();
        let Some(text) = self.0.text_in(record) else { return Ok(()) };
        let message = format!("{} {text}", record.node);
        Err(Box::new(Violation { property, sentence, step: record.step, message, steps: Vec::new() }))
    }

    /// Each run counts as one check.
    fn checks(&self) -> u64 {
        1
    }
}
