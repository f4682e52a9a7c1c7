//! The faults that were involved in a violation, in words.

use dacapo_core::Timestamp;
use dacapo_picture::words::count;

use super::{FaultLine, Printer, Style, Violated};

/// How many faults are printed if it is unknown which are needed; a plan may hold dozens.
const FAULTS_SHOWN_MAX: usize = 6;

/// How many of more than those are printed if nothing was tried, so that none of them may matter.
const UNTRIED_FAULTS_SHOWN: usize = 2;

/// Names the faults that are needed for the violation or, if that is not known, the last ones before it.
pub(super) fn lines(violated: &Violated, out: &dyn Printer) -> Vec<String> {
    // `without_faults` says whether the property is violated without any fault. Like `needed`, it is `None` if that was not tried.
    let Violated { faults, without_faults, .. } = violated;
    if faults.is_empty() {
        return vec!["none had begun".to_owned()];
    }
    if *without_faults == Some(true) {
        return vec!["none needed: some happened, but the property is violated without them too".to_owned()];
    }
    let others = |others: usize, rest: &str| {
        out.styled(Style::Faint, &format!("{} {rest}", count(others as u64, "other", "others")))
    };
    let needed: Vec<&FaultLine> = faults.iter().filter(|fault| fault.needed == Some(true)).collect();
    let mut lines = Vec::new();
    if let Some(first) = needed.first() {
        // Each fault changes what happens after it, so the failure may not need all of them.
        lines.push("this run passes if any one of these is left out; to fail, fewer may be enough".to_owned());
        lines.extend(needed.iter().copied().map(line));
        let how = format!("to run without one: --without-fault {}", first.fault);
        lines.push(match faults.len() - needed.len() {
            0 => out.styled(Style::Faint, &how),
            more => others(more, &format!("had begun; {how}")),
        });
    } else {
        if faults.iter().all(|fault| fault.needed.is_some()) {
            lines.push("some are needed, but any single one can be left out; the last ones were".to_owned());
        } else if without_faults.is_some() {
            lines.push("some are needed, and shrinking finds them; the last ones were".to_owned());
        }
        let is_long_and_untried = without_faults.is_none() && faults.len() > FAULTS_SHOWN_MAX;
        let shown = if is_long_and_untried { UNTRIED_FAULTS_SHOWN } else { FAULTS_SHOWN_MAX };
        let hidden = faults.len().saturating_sub(shown);
        lines.extend(faults[hidden..].iter().map(line));
        lines.extend((hidden > 0).then(|| others(hidden, "before them")));
    }
    lines
}

fn line(fault: &FaultLine) -> String {
    let state = if fault.on { "still active" } else { "over by then" };
    format!("#{} {} (began at step {}, {}; {state})", fault.fault, fault.text, fault.step, Timestamp(fault.at_us))
}
