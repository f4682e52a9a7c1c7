//! Describes what the simulator has refused to do in a run, and tracks whether a refusal may have caused the run's failure.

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

/// Returns advice for a refusal that programs usually cannot work around, or `None` if libraries fall back by themselves.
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

/// At most this many different refusals of a run are recorded.
const SUSPECTS_MAX: usize = 256;

/// The refusals that may have caused a later failure of the run, as sentences in the order of their occurrence.
#[derive(Debug, Clone, Default)]
pub(crate) struct Refusals(Vec<String>);

impl Refusals {
    /// Records a refusal that has a [`remedy`].
    pub(crate) fn add_suspect(&mut self, sentence: String) {
        if self.0.len() < SUSPECTS_MAX && !self.contains(&sentence) {
            self.0.push(sentence);
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Drops the refusals that also occurred in a run without a failure.
    pub(crate) fn drop_shared_with(&mut self, baseline: &Self) {
        self.0.retain(|sentence| !baseline.contains(sentence));
    }

    /// If a refusal may have caused this failure, returns a sentence that says so. The failure then proves nothing.
    pub(crate) fn excuse(&self, failure: &str) -> Option<String> {
        Some(format!("{}. The run then failed, perhaps for that reason: {failure}", self.0.first()?))
    }

    /// Digits are ignored, since they are the numbers of instances and processes.
    fn contains(&self, sentence: &str) -> bool {
        let is_no_digit = |byte: &u8| !byte.is_ascii_digit();
        self.0.iter().any(|own| own.bytes().filter(is_no_digit).eq(sentence.bytes().filter(is_no_digit)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_no_baseline_was_refused_excuses_a_failure() {
        let baseline = Refusals(vec!["app-0 was refused /run/7".to_owned()]);
        let mut run = Refusals::default();
        run.add_suspect("app-1 was refused /run/12".to_owned());
        run.add_suspect("app-1 was refused /recovery".to_owned());
        run.drop_shared_with(&baseline);
        assert!(run.excuse("lost").is_some_and(|excuse| excuse.starts_with("app-1 was refused /recovery.")));
    }
}
