//! The warnings about what a campaign has not tested, and about keys that were parked.

use super::{Layout, Printer, Style, difference::CALLS_DIFFER};

/// Whether a reason already includes its remedy, which then follows a semicolon.
pub(crate) fn has_remedy(reason: &str) -> bool {
    reason.contains("; ")
}

/// Prints the warnings about what was not tested, if there are any. `runs` says what was run, `exempt` how to leave something
/// out on purpose if there is a way, and `strict` how to fail instead.
pub fn warn(out: &dyn Printer, runs: &str, warnings: &[String], exempt: &str, strict: &str) {
    if warnings.is_empty() {
        return;
    }
    out.blank();
    let only_calls = warnings.iter().all(|warning| warning.starts_with(CALLS_DIFFER));
    let what = if only_calls { "not everything was deterministic" } else { "not everything was tested" };
    out.print(Layout::Sentence, &format!("{}: {what} in {runs}", out.styled(Style::Bad, &"WARNING")));
    for line in warnings.iter().flat_map(|warning| warning.lines()) {
        out.print(Layout::Item, &format!("  {line}"));
    }
    let advice = if exempt.is_empty() || warnings.iter().all(|warning| has_remedy(warning)) {
        String::new()
    } else {
        format!("Run more seeds, or extend the workload. If that is meant, name it in `{exempt}`. ")
    };
    out.print(Layout::Sentence, &format!("{advice}With {strict} fails instead."));
    out.blank();
}

/// Prints the keys that the simulator has retried, if there are any. They fail no campaign, however strict.
pub(crate) fn warn_of_parked(out: &dyn Printer, runs: &str, parked: &[String]) {
    if parked.is_empty() {
        return;
    }
    out.blank();
    let warning = out.styled(Style::Bad, &"WARNING");
    out.print(Layout::Sentence, &format!("{warning}: production would have left keys parked in {runs}"));
    for line in parked {
        out.print(Layout::Item, &format!("  {line}"));
    }
    out.print(
        Layout::Sentence,
        "The simulator retries a parked key; in production it waits for `dacapo retry`. Do not switch `retry_parked` \
         off, or ask a system that may be down with a call.",
    );
    out.blank();
}

/// Prints the probable mistakes of programs, if there are any. `demand` says how to fail instead, or is empty.
pub(crate) fn warn_of_suspicious(out: &dyn Printer, runs: &str, suspicious: &[String], demand: &str) {
    if suspicious.is_empty() {
        return;
    }
    out.blank();
    out.print(Layout::Sentence, &format!("{}: probable mistakes in {runs}", out.styled(Style::Bad, &"WARNING")));
    for line in suspicious.iter().flat_map(|text| text.lines()) {
        out.print(Layout::Item, &format!("  {line}"));
    }
    if !demand.is_empty() {
        out.print(Layout::Sentence, &format!("To fail there and get a report, demand the property with {demand}."));
    }
    out.blank();
}
