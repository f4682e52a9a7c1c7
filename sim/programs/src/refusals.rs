//! What the simulator has refused in a run, in words, and whether a failure of that run may be its doing.

use dacapo_core::trace::{InProgram, Record, What};
use dacapo_preload::message::Refusal;

/// Says what was refused, as the object of a sentence.
pub(crate) fn describe(kind: Refusal, text: &str) -> String {
    match kind {
        Refusal::CloneFlags => format!("clone with the flags {text}"),
        Refusal::Process => "more than 1,024 processes on a host".to_owned(),
        Refusal::Folder => format!("the directory {text}, which nobody has made"),
        Refusal::RealPath => format!("the real machine's {text}"),
        Refusal::LargeFile => "a file of more than a gigabyte on a machine whose power can be cut".to_owned(),
        Refusal::SocketOption => format!("the effect of socket option {text}"),
        Refusal::Filter => {
            "the filter of system calls by this machine: only calls of the C library are simulated".to_owned()
        }
        Refusal::UnfilteredProgram => {
            "a program without glibc's loader, since this machine allows no filter of system calls".to_owned()
        }
        _ => text.to_owned(),
    }
}

/// Whether a record says that this machine allows no filter of system calls.
#[doc(hidden)]
pub fn is_refused_filter(record: &Record) -> bool {
    matches!(&record.what, What::Program(InProgram::Refused { call }) if *call == describe(Refusal::Filter, ""))
}

/// Says what to do about a refusal that programs have no usual way around; none if libraries fall back by themselves.
pub(crate) fn remedy(kind: Refusal) -> Option<&'static str> {
    Some(match kind {
        Refusal::Folder => "make it in the program, or give it (--directory, --file, `.directory(…)`)",
        Refusal::Process => "let the program start fewer, and wait for those that have ended",
        Refusal::UnfilteredProgram => "link it dynamically with glibc, or allow seccomp",
        Refusal::CloneFlags => "namespaces, and processes that share memory without being threads, are not simulated",
        Refusal::MessageQueue => "message queues are not simulated",
        Refusal::Sandbox => "turn off the program's own sandbox",
        Refusal::QueuedSignal => "signals with values are not simulated",
        Refusal::LargeFile => "use less data, or no power cuts",
        _ => return None,
    })
}

/// The first refusal of a run that may be the cause of what follows, in a sentence.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Option<String>);

impl Refusals {
    /// Takes a refusal that has a [`remedy`].
    pub(crate) fn suspect(&mut self, sentence: String) {
        self.0.get_or_insert(sentence);
    }

    /// Why this failure decides nothing, if that is so.
    pub(crate) fn excuse(&self, failure: &str) -> Option<String> {
        Some(format!("{}. The run then failed, perhaps for that reason: {failure}", self.0.as_ref()?))
    }
}
