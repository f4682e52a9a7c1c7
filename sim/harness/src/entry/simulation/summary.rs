//! Prints what a check without a violation has tested, and its warnings.

use std::io::{self, Write as _};

use super::check::Check;
use crate::{
    campaigns::{
        tally::Tally,
        tested::{Tested, Warning},
        verdict::Verdict,
    },
    findings::report::{self, Layout, Plain, Printer as _},
    plans::plan::rest::has_bus,
    runs::judging::{policy::Enforcement, properties::enforcement_of},
};

/// Many tests run only a few seeds, for one purpose. With fewer than this, a handler that was never called is no news.
const SEEDS_FOR_WARNINGS: usize = 10;

/// Prints all that a check has to say besides its verdict.
pub(super) fn print(check: &Check<'_>, tally: &Tally, verdict: &Verdict, passed: usize) {
    summarise(check, &tally.tested);
    warn_of_programs(&tally.tested);
    for sentence in tally.cut_short.sentences() {
        print_uncaptured(&format!("accepted in {}: {sentence}", test().as_deref().unwrap_or("this check")));
    }
    warn(&tally.tested, verdict, passed);
}

/// Why a check is inconclusive, in sentences.
pub(super) fn reasons(tally: &Tally, verdict: &Verdict) -> Vec<String> {
    let (mut reasons, unused) = (verdict.untested().to_vec(), tally.tested.never_called());
    let may_be_meant = |it: &String| unused.contains(it) || tally.tested.only_unrouted() == Some(it);
    if let Some(last) = reasons.iter_mut().rfind(|it| may_be_meant(it) && !report::has_remedy(it)) {
        last.push_str(" (if that is meant, name it in `.untested([…])`)");
    }
    reasons
}

fn warn(tested: &Tested, verdict: &Verdict, seeds: usize) {
    if !verdict.doubts().is_empty() {
        let plain = Plain::default();
        report::warn_of_suspicious(&plain, test().as_deref().unwrap_or("this check"), verdict.doubts(), "");
        print_uncaptured(&plain.text());
    }
    let mut expected = if seeds < SEEDS_FOR_WARNINGS { tested.never_called() } else { Vec::new() };
    expected.extend(tested.never_overlapped().filter(|_| seeds == 1));
    let warnings: Vec<String> = verdict.warnings().iter().filter(|it| !expected.contains(it)).cloned().collect();
    if warnings.is_empty() {
        return;
    }
    let plain = Plain::default();
    let runs = format!("{seeds} seeds{}", test().map_or_default(|test| format!(" of {test}")));
    report::warn(&plain, &runs, &warnings, ".untested([…])", "`.strict()`, the test");
    print_uncaptured(&plain.text());
}

fn warn_of_programs(tested: &Tested) {
    let advised = |Warning { text, property, .. }| match enforcement_of(&property) {
        Enforcement::WithCheck => {
            format!("{text}\nTo fail there and get a report, demand the property with `.always(Warning::…)`.")
        }
        _ => text,
    };
    let parked = tested.parked();
    let suspicious: Vec<_> = tested.probable_mistakes().into_iter().map(advised).collect();
    if !parked.is_empty() || !suspicious.is_empty() || !tested.routes.is_empty() {
        let (plain, runs) = (Plain::default(), test().unwrap_or_else(|| "this check".to_owned()));
        tested.routes.print(&plain);
        report::warn_of_parked(&plain, &runs, &parked);
        report::warn_of_suspicious(&plain, &runs, &suspicious, "");
        print_uncaptured(&plain.text());
    }
}

/// Prints directly to stderr. Cargo captures what `eprintln!` writes, and drops it if the test passes.
pub(super) fn print_uncaptured(text: &str) {
    let _ = io::stderr().write_all(format!("{text}\n").as_bytes());
}

/// Prints a summary of the runs. Cargo shows it if the test fails, or with `--nocapture`.
#[expect(clippy::print_stderr, reason = "it is the summary of a test")]
fn summarise(check: &Check<'_>, tested: &Tested) {
    /// A test has no `--stats`, so its lines are long enough for a few names of each kind.
    const UNJUDGED_CHARS_MAX: usize = 400;
    let (plain, invariants) = (Plain::default(), check.demands.invariants());
    let (mut lines, unwatched) = (tested.invariants.table(), tested.invariants.unwatched());
    lines.extend((!invariants.is_empty()).then(|| invariants.join(", ")));
    for (index, line) in lines.iter().enumerate() {
        plain.print(Layout::Status(if index == 0 { "invariants" } else { "" }), line);
    }
    let idle = tested.invariants.idle_rules();
    if !idle.is_empty() {
        plain.print(Layout::Status("never ran"), &crate::basics::text::within(UNJUDGED_CHARS_MAX, &idle));
    }
    // It is unknown which types a closure of `promise` examines.
    let (types, hint) =
        if invariants.is_empty() { (&unwatched[..], "") } else { (&[][..], " (promises were not asked)") };
    let unjudged = tested.invariants.unjudged(&tested.untried_routes(), types, UNJUDGED_CHARS_MAX, hint);
    for (index, line) in unjudged.iter().enumerate() {
        plain.print(Layout::Status(if index == 0 { "unjudged" } else { "" }), line);
    }
    tested.print_answers(&plain);
    tested.print_incidents(&plain);
    if lines.is_empty() && has_bus(check.runner.scenario()) && tested.routes.is_empty() {
        plain.print(Layout::Sentence, "you have declared no invariant; add one with `.declare(…)`");
    }
    eprintln!("{}", plain.text());
}

/// The name of the test, which is that of its thread.
pub(super) fn test() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}
