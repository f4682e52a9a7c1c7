//! A circumstance or a scheduled job whose trial cannot be run to its end, or cannot be compared, is reported as not tested.
//! That is a gap, unless the trial could only have warned.

use dacapo_core::finding::{Finding, Severity, Verdict};
use dacapo_harness::plans::{plan::Trial, secrets::masked};

use super::{severity_of, story::Story};

/// The warning for a trial that has no verdict, for the reason `why`. `None` if the campaign needs its verdict.
pub(crate) fn unfinished(trial: &Trial, why: &str) -> Option<Story> {
    let (property, what) = match (trial.circumstance(), &trial.job) {
        (Some(circumstance), _) => (circumstance.property(), format!("what happens if {circumstance}")),
        (None, Some(job)) => (Verdict::JobRunsOnce, format!("a scheduled job of {}", job.name)),
        (None, None) => return None,
    };
    let severity = if severity_of(property, trial) == Severity::Warning { Severity::Warning } else { Severity::Gap };
    let mut finding = Finding::new(Verdict::StepIsMissed, severity, &trial.route, trial.kind(), Vec::new());
    let why = masked(why, &trial.secrets);
    finding.summary = format!("was sent, but {what} is not tested: {}", why.lines().next().unwrap_or_default());
    let service = trial.request(trial.tried[0]).map(|request| request.service.to_string());
    finding.host = trial.circumstance().and_then(|circumstance| circumstance.host().or(service));
    Some(Story { finding, steps: Vec::new(), differing: Vec::new() })
}
