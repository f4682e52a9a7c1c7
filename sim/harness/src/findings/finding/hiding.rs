//! Decides whether a trial with one finding proves that another is absent. A trial has one verdict, which may hide a second.
//!
//! | the other finding is about | it is absent if |
//! |---|---|
//! | a 500 or a missing response in a race | no request of the race got that result |
//! | two racing requests that both succeed | one of them did not succeed |
//! | a call without a timeout | always, since that is judged first |
//! | a 5xx in a baseline | never, since that is judged last |
//! | a wrong value | none of its locations differs, and the responses that show it have their usual status |
//! | a property of every program | always, since the run has come to its end |
//!
//! A trial that was not compared with baselines proves nothing.

use dacapo_core::finding::{Finding, Location, Verdict};

use super::{Identity, Occurrence};

impl Occurrence {
    /// Whether the trial of this occurrence proves that an earlier finding is absent.
    pub fn rules_out(&self, earlier: &Identity) -> bool {
        let Some(finding) = self.finding.as_ref().filter(|finding| was_compared(finding)) else { return false };
        // A finding without a route is about a property of every program.
        if earlier.route.is_none() {
            return true;
        }
        if earlier.is_like(&self.identity) || earlier.shares_place(&self.identity) {
            return false;
        }
        // The statuses of the racing requests. 0 stands for a missing response.
        let statuses = &finding.statuses;
        match Verdict::named(&earlier.property) {
            Some(Verdict::NoErrorInRace) => !statuses.is_empty() && !statuses.iter().any(|it| matches!(it, 0 | 500)),
            Some(Verdict::CreatedTwice) => statuses.iter().any(|status| *status != 201),
            Some(Verdict::OneIsRefused) => statuses.iter().any(|status| *status >= 400),
            Some(Verdict::CallTimesOut) => true,
            Some(Verdict::NoErrorInTurn) => false,
            _ => !earlier.values.is_empty() && !self.identity.locations().any(|wrong| conceals(wrong, earlier)),
        }
    }
}

fn was_compared(finding: &Finding) -> bool {
    match finding.verdict {
        // This verdict is given only if a baseline explains the state.
        Verdict::NoErrorInRace => true,
        Verdict::NoErrorInTurn => false,
        _ => !finding.differs.is_empty(),
    }
}

/// Whether `wrong` is a wrong status that hides `earlier`. The fields of a response with a wrong status are not compared.
fn conceals(wrong: &Location, earlier: &Identity) -> bool {
    let Location::Status { route } = wrong else { return false };
    earlier.locations().filter_map(Location::request).any(|own| own.is(route))
}
