//! Reports how little a passing campaign may have tested: how many planned requests were sent, and which routes seldom succeeded.
//!
//! These figures affect no verdict. A brief summary leaves them out if everything was sent, and no route seldom succeeded.

use std::collections::BTreeMap;

use dacapo_core::readable::readable;
use dacapo_picture::words::grouped;

use super::traffic::Counts;
use crate::{
    basics::text::within,
    findings::report::{Layout, Printer},
};

/// The outcomes of a planned request.
pub(super) const SUCCEEDED: &str = "succeeded";
pub(super) const REFUSED: &str = "refused";
pub(super) const NOT_SENT: &str = "not sent";

/// A route is *thin* if fewer than one in this many of its requests succeeded, or fewer than one per this many runs.
const SELDOM: u64 = 10;

/// With its label, a line fits 100 columns.
const LINE_CHARS: usize = 88;

/// Prints at most two lines. `fates` are the counts of outcomes, keyed by `SERVICE METHOD ROUTE`.
pub(super) fn print(out: &dyn Printer, fates: &BTreeMap<String, Counts>, runs: u64, untested: &[String]) {
    let total = |fate: &str| fates.values().filter_map(|counts| counts.get(fate)).sum::<u64>();
    let (sent, seldom) = (total(SUCCEEDED) + total(REFUSED), thin_routes(fates, runs, untested));
    let planned = sent + total(NOT_SENT);
    if sent < planned || !seldom.is_empty() {
        let [sent, succeeded] = [sent, total(SUCCEEDED)].map(|part| part * 100 / planned);
        let line = format!("{} planned: {sent} % were sent, {succeeded} % succeeded", grouped(planned));
        out.print(Layout::Status("requests"), &line);
    }
    if !seldom.is_empty() {
        out.print(Layout::Status("seldom ok"), &within(LINE_CHARS, &seldom));
    }
}

/// Prints the routes and handlers that ids have shared a key through, and never at the same time.
pub(super) fn print_not_raced(out: &dyn Printer, kinds: &[String]) {
    if !kinds.is_empty() {
        out.print(Layout::Status("not raced"), &readable(&within(LINE_CHARS, kinds)));
    }
}

/// The thin routes, sorted by their number of successes.
fn thin_routes(fates: &BTreeMap<String, Counts>, runs: u64, untested: &[String]) -> Vec<String> {
    let mut thin = Vec::new();
    for (route, counts) in fates {
        let [_, method, path] = route.splitn(3, ' ').collect::<Vec<_>>()[..] else { continue };
        let (succeeded, planned) = (counts.get(SUCCEEDED).copied().unwrap_or(0), counts.values().sum::<u64>());
        if succeeded * SELDOM < planned.max(runs) && !super::is_exempt(untested, path) {
            thin.push((
                succeeded,
                format!("{method} {} ({} of {})", readable(path), grouped(succeeded), grouped(planned)),
            ));
        }
    }
    thin.sort();
    thin.into_iter().map(|(_, words)| words).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::report::Plain;

    fn printed(routes: &[(&str, [u64; 3])]) -> String {
        let counts = |counts| [SUCCEEDED, REFUSED, NOT_SENT].map(str::to_owned).into_iter().zip(counts).collect();
        let fates = routes.iter().map(|(path, it)| (format!("shop POST {path}"), counts(*it))).collect();
        let plain = Plain::default();
        print(&plain, &fates, 20, &["/admin".to_owned()]);
        plain.text()
    }

    #[test]
    fn routes_that_mostly_fail_or_are_hardly_drawn_are_named() {
        assert_eq!(
            printed(&[("/a", [95, 4, 0]), ("/b", [4, 46, 50]), ("/c", [1, 0, 0])]),
            "requests   200 planned: 75 % were sent, 50 % succeeded\nseldom ok  POST /c (1 of 1), POST /b (4 of 100)"
        );
        assert_eq!(printed(&[("/a", [95, 5, 0]), ("/admin", [0, 9, 0])]), "");
    }
}
