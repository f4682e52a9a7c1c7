//! How the story of a violated rule ends: with the request, and the states that the rule has read.

use dacapo_core::finding::{Line, LineKind};
use dacapo_picture::words::clipped;

use super::Past;
use crate::{
    plans::plan::Plan,
    runs::invariants::{Retelling, RuleBreach},
};

/// At most this many states are shown, and this many characters of each.
pub(super) const LOOKUPS_MAX: usize = 6;
pub(super) const VALUE_CHARS_MAX: usize = 300;

/// Returns no lines unless a rule is violated.
pub(super) fn lines(past: &Past<'_>, plan: &Plan) -> Vec<Line> {
    let has_rules = past.scenario.declarations().rules().next().is_some();
    let retelling = has_rules.then(|| Retelling::of(past.scenario, plan, past.records, past.violation)).flatten();
    let Some(Retelling { breach, .. }) = retelling else { return Vec::new() };
    let Some(RuleBreach { name, lookups, request, stale_reads, .. }) = &breach.rule else { return Vec::new() };

    let mut lines = Vec::from_iter(request.as_ref().map(|request| LineKind::Sentence.line(request.clone())));
    let (invariant, line) = (past.violation.property, &breach.line);
    lines.push(LineKind::Failure.line(format!("{invariant} fails for {} by its rule for {name}. [{line}]", breach.id)));
    for lookup in lookups.iter().take(LOOKUPS_MAX) {
        let state = lookup.state.as_ref().map_or("it has no event".to_owned(), ToString::to_string);
        lines.push(LineKind::Detail.line(format!("It reads {}: {}", lookup.id, clipped(&state, VALUE_CHARS_MAX))));
    }
    if let more @ 1.. = lookups.len().saturating_sub(LOOKUPS_MAX) {
        lines.push(LineKind::Detail.line(format!("It reads {more} more.")));
    }
    for (key, read, present) in stale_reads {
        lines.push(LineKind::Sentence.line(format!(
            "The route has read {key} at version {read}, and it had version {present} by the commit. Guard that read; \
             or, if an older state will do, let the rule call `may_lag` before it."
        )));
    }
    lines
}
