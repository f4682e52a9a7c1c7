//! Calls that the simulator has refused in a run, and whether a failure of that run may be their doing.

use dacapo_core::{
    NodeName,
    trace::{InProgram, What},
};

/// How the refusals begin that programs have no usual way around, each with what to do. Libraries fall back from the
/// others by themselves, such as from `io_uring` to `epoll`.
const WITHOUT_FALLBACK: [(&str, &str); 12] = [
    ("the folder ", "make it in the program, or give it (--directory, --file, `.directory(…)`)"),
    ("more than 1,024 processes", "let the program start fewer, and wait for those that have ended"),
    ("a program without glibc's loader", "link it dynamically with glibc, or allow seccomp"),
    ("clone with the flags", "namespaces, and processes that share memory without being threads, are not simulated"),
    ("msgget", "message queues are not simulated"),
    ("mq_open", "message queues are not simulated"),
    ("chroot", OWN_SANDBOX),
    ("mount", OWN_SANDBOX),
    ("unshare", OWN_SANDBOX),
    ("rt_sigqueueinfo", "signals with values are not simulated"),
    ("rt_tgsigqueueinfo", "signals with values are not simulated"),
    ("a file of more than a gigabyte", "use less data, or no power cuts"),
];

const OWN_SANDBOX: &str = "turn off the program's own sandbox";

/// What is known of a run's refusals so far.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    /// The first that may be the cause of what follows, in a sentence.
    suspect: Option<String>,
}

impl Refusals {
    /// Takes the next record.
    pub(crate) fn see(&mut self, node: &NodeName, what: &What) {
        let What::Program(InProgram::Refused { call }) = what else { return };
        let Some((_, remedy)) = WITHOUT_FALLBACK.iter().find(|(begin, _)| call.starts_with(begin)) else { return };
        self.suspect.get_or_insert_with(|| format!("{node} was refused {call}; {remedy}"));
    }

    /// Why this failure decides nothing, if that is so.
    pub(crate) fn excuse(&self, failure: &str) -> Option<String> {
        Some(format!("{}. The run then failed, perhaps for that reason: {failure}", self.suspect.as_ref()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_without_a_fallback_excuses_a_failure() {
        let (host, mut refusals) = (NodeName::of("db-0"), Refusals::default());
        let refused = |call: &str| What::Program(InProgram::Refused { call: call.to_owned() });
        refusals.see(&host, &refused("io_uring_setup"));
        assert_eq!(refusals.excuse("it is gone"), None);
        refusals.see(&host, &refused("msgget"));
        assert!(refusals.excuse("it is gone").is_some_and(|why| why.contains("msgget") && why.ends_with("gone")));
    }
}
