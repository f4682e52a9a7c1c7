//! Processes the lines in which programs on a bus report their folds and what their handlers do. Neither is part of the trace.

use std::io;

use dacapo_core::{invocation::Emit, trace::What};
use dacapo_picture::words::clipped;
use dacapo_properties::of_programs::folds::Report;
use serde::Deserialize as _;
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
        if let Some(how) = self.specs.get(n).and_then(|spec| late_emit(spec.name.as_str(), &line)) {
            self.end(Ending::EmittedLate(how));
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
    // Most reports need no parsing.
    if !line.contains("\"late\"") {
        return None;
    }
    let report: Value = serde_json::from_str(line).ok()?;
    let Emit { event_type, key, stack, .. } = Emit::deserialize(report.pointer("/dacapo_step/late")?).ok()?;
    let site = stack.first().map_or_default(|it| format!(" at {}:{}", it.path, it.line));
    Some(format!(
        "{host} has emitted {event_type} of {key}{site} after its step had ended, so the step lacks that event; \
         await all that emits"
    ))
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
}
