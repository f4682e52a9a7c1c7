//! Processes the lines in which programs on a bus report their folds and what their handlers do. Neither is part of the trace.

use std::io;

use dacapo_core::{
    invocation::{Emit, Stack},
    trace::What,
};
use dacapo_picture::words::clipped;
use dacapo_properties::of_programs::folds::Report;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use super::Run;
use crate::run_request::{Audit, Ending, Line, fold_report};

/// The prefix of a line that reports a fold.
pub(super) const BEGIN: &str = "{\"dacapo_fold\"";
/// The prefix of a line that reports a handler or a decision.
pub(super) const STEP_BEGIN: &str = "{\"dacapo_step\"";

/// At most this many characters of a line are shown in an error.
const SHOWN_CHARS_MAX: usize = 240;

impl Run<'_> {
    /// Processes the report of a step. Programs report steps in every run, so that the explained run is the one that failed.
    pub(super) fn take_step(&mut self, n: usize, line: String) -> io::Result<()> {
        self.hold_emitted_events(n, &line);
        let host = self.specs.get(n).map(|spec| spec.name.as_str());
        if let Some(how) = host.and_then(|host| late_emit(host, &line)) {
            self.end(Ending::EmittedLate(how));
        } else if let Some(how) = host.and_then(|host| difference(host, &line)) {
            self.end(Ending::RunsDiffer(how));
        }
        let is_program = n < self.specs.len();
        if self.request.audit != Audit::Detail || !is_program {
            return Ok(());
        }
        self.report(&Line::Step(self.plan_us(), n, line))
    }

    /// Processes the report of a fold. A program must announce each cache of states with `Begun` before it reports about it.
    pub(super) fn take_fold(&mut self, n: usize, line: &str) -> io::Result<()> {
        let (Some(bus), Some(spec)) = (&mut self.bus, self.specs.get(n)) else { return Ok(()) };
        let flaw = match fold_report(line) {
            Ok(Report::Begun { cache, service, instance, .. }) => {
                bus.caches.insert((n, cache));
                // This record shows the summary which programs report folds.
                self.record(&spec.name, What::Forgotten { service, instance, incarnation: cache, key: None })?;
                None
            }
            Ok(report) if bus.caches.contains(&(n, report.cache())) => None,
            Ok(report) => Some(format!("no line of the kind `begun` has named the cache {}", report.cache())),
            Err(error) => Some(error.to_string()),
        };
        let Some(flaw) = flaw else { return self.report(&Line::Fold(self.plan_us(), n, line.to_owned())) };
        self.end(Ending::Unusable(format!(
            "a fold that {} reports cannot be read: {flaw}; write each line with one write, as docs/FORMATS.md describes \
             it\n  Its line: {}",
            spec.name,
            clipped(line, SHOWN_CHARS_MAX)
        )));
        Ok(())
    }
}

/// Describes the event that a step has emitted after its end, if this report has one.
fn late_emit(host: &str, line: &str) -> Option<String> {
    let Emit { event_type, key, stack, .. } = member_of_step(line, "late")?;
    Some(format!(
        "{host} has emitted {event_type} of {key}{} after its step had ended, so the step lacks that event; \
         await all that emits",
        site(&stack)
    ))
}

/// What two runs of a step have done on the same reads. Each text continues the sentence "the step has …".
#[derive(Deserialize)]
struct Difference {
    first: String,
    second: String,
    #[serde(default)]
    stack: Stack,
}

/// Describes how the second run of a step differs from the first, if this report says so.
fn difference(host: &str, line: &str) -> Option<String> {
    let Difference { first, second, stack } = member_of_step(line, "difference")?;
    Some(format!(
        "a step of {host}{} has {first}, and in a second run on the same states it has {second}; a step runs again \
         after a conflict, so let it change no variable outside itself, and keep such data in a state",
        site(&stack)
    ))
}

fn member_of_step<T: DeserializeOwned>(line: &str, name: &str) -> Option<T> {
    // Most reports need no parsing.
    let report: Value = line.contains(name).then(|| serde_json::from_str(line).ok())??;
    T::deserialize(report.get("dacapo_step")?.get(name)?).ok()
}

fn site(stack: &Stack) -> String {
    stack.first().map_or_default(|it| format!(" at {}:{}", it.path, it.line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_member_late_tells_of_a_late_emit() {
        let late = r#"{"dacapo_step":{"late":{"type":"Taken","key":"a","stack":[{"path":"/s.py","line":7}]}}}"#;
        assert!(late_emit("shop", late).unwrap().starts_with("shop has emitted Taken of a at /s.py:7 after"));
        assert_eq!(late_emit("shop", r#"{"dacapo_step":{"emits":[{"type":"Taken","key":"late"}]}}"#), None);
    }

    #[test]
    fn a_difference_between_two_runs_is_told_with_its_line() {
        let runs = r#""first":"returned 1","second":"returned 2","stack":[{"path":"/s.py","line":7}]"#;
        let told = difference("shop", &format!(r#"{{"dacapo_step":{{"difference":{{{runs}}}}}}}"#)).unwrap();
        assert!(told.starts_with("a step of shop at /s.py:7 has returned 1, and in a second run"), "{told}");
        assert_eq!(difference("shop", r#"{"dacapo_step":{"reads":[{"key":"difference"}]}}"#), None);
    }
}
