//! The title of a finding whose steps show no pattern. It names the harm, its occasion and the route, and guesses no cause.

use super::{Finding, TrialKind, Verdict};

pub(super) fn for_finding(finding: &Finding) -> String {
    let Finding { verdict, route, kind, .. } = finding;
    let (harm, host) = (harm(finding), finding.host.as_deref().unwrap_or("a host"));
    match verdict {
        Verdict::CreatedTwice => format!("Object created twice by a race in {route}"),
        Verdict::OneIsRefused => format!("Two requests that exclude each other both succeed in {route}"),
        // The status 0 stands for no response.
        Verdict::NoErrorInRace if finding.statuses.contains(&0) => format!("No response after a race in {route}"),
        Verdict::NoErrorInRace => format!("Server error after a race in {route}"),
        Verdict::NoErrorInTurn if *kind != TrialKind::Swapped => format!("Server error without any fault in {route}"),
        Verdict::CallTimesOut => format!("Call without a timeout in {route}"),
        Verdict::PaidOnce => format!("Payment repeated without an idempotency key {}", occasion(*kind, route)),
        Verdict::StartsAgain => format!("No start of {host} after a power cut in {route}"),
        Verdict::ConfirmedIsDone | Verdict::NoCallDropped => format!("{harm} although {route} was confirmed"),
        Verdict::AgainAsOnce => format!("{harm} when {route} is sent again"),
        Verdict::ReadsAreFresh => format!("{harm} from a stale read after {route}"),
        Verdict::RecoversFromBurst => format!("No recovery from a burst of {route}"),
        Verdict::RestartIsHarmless => format!("{harm} when {host} restarts after {route}"),
        Verdict::RecoversFromOutage => format!("No recovery from an outage of {host} in {route}"),
        Verdict::WorksHoursLater => format!("{harm} after idle hours in {route}"),
        Verdict::ReplicasAgree => format!("{harm} with two replicas in {route}"),
        Verdict::JobRunsOnce => format!("{harm} when a scheduled job repeats work of {route}"),
        Verdict::JobIsResumed => format!("{harm} when a scheduled job is killed after {route}"),
        _ => format!("{harm} {}", occasion(*kind, route)),
    }
}

/// The harm for a title. A finding that an earlier release has saved has none, only the locations that differ.
fn harm(finding: &Finding) -> String {
    match (&finding.harm, finding.differs.iter().flatten().next()) {
        (Some(harm), _) => harm.clone(),
        (None, Some(location)) => format!("Difference in {location}"),
        (None, None) => "Failure".to_owned(),
    }
}

fn occasion(kind: TrialKind, route: &str) -> String {
    match kind {
        TrialKind::Timing | TrialKind::Hold | TrialKind::SlowCall => format!("after a race in {route}"),
        TrialKind::Delay => format!("after a delay in {route}"),
        TrialKind::Strike => format!("when {route} is interrupted"),
        TrialKind::Unavailable => format!("when an external service fails in {route}"),
        TrialKind::Silence => format!("when an external service does not respond in {route}"),
        TrialKind::Twice => format!("when {route} comes twice"),
        TrialKind::Swapped => format!("when {route} is overtaken"),
        TrialKind::Circumstance => format!("in {route}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::{Location, Severity};

    #[test]
    fn a_title_names_the_harm_or_else_what_differs() {
        let differs = vec![vec![Location::in_table(None, "items")]];
        let mut finding =
            Finding::new(Verdict::AllOrNothing, Severity::Violation, "POST /a", TrialKind::Strike, differs);
        assert_eq!(for_finding(&finding), "Difference in rows of table items when POST /a is interrupted");
        finding.harm = Some("Missing row of items".to_owned());
        assert_eq!(for_finding(&finding), "Missing row of items when POST /a is interrupted");
    }
}
