//! The workflows of a log as files: their variants as JSON, and their map.

use dacapo_check::Snapshot;
use dacapo_picture::{calendar, file::alone, frame::zoomable};
use maud::html;
use serde_json::{Value, json};

use super::{dot, svg::with_style};
use crate::{
    draw,
    filter::{Filter, What},
    flow::{Flow, Readers},
    log::{Log, LogError},
    progress::Progress,
    workflows::{Beginning, Campaigns, Coverage, Part, Row, Span, WorkflowCounts, awaited},
};

/// The file has at most this many examples of a variant.
pub(super) const EXAMPLES_MAX: usize = 20;

/// The workflows that began in the newest part of a span.
pub struct Workflows {
    counts: WorkflowCounts,
    flow: Flow,
}

impl Workflows {
    /// Whether a filter has only `after:` and `before:`. No other term applies to workflows.
    pub fn can_take(filter: &Filter) -> bool {
        filter.terms.iter().all(|term| !term.negated && matches!(term.what, What::After(_) | What::Before(_)))
    }

    /// Reads the span that a filter names. The map also shows the `declared` workflows.
    pub fn read(log: &mut Log, filter: &Filter, declared: Option<&Snapshot<'_>>) -> Result<Self, LogError> {
        let span = span_of(log, filter)?;
        let standing = log.standing()?;
        let counts = WorkflowCounts::of(log, &standing, span, None)?;
        Ok(Self { flow: Flow::build(log, &standing, &counts, Readers::new(), declared)?, counts })
    }

    /// Says how to get the rest, if only a part of the span was read.
    pub fn rest(&self) -> Option<String> {
        let part = self.counts.part;
        part.has_older.then(|| format!("{part}. For older ones, add the filter before:{}", part.first))
    }

    /// The variants, and which of them the campaigns have reached.
    pub fn json(&self, campaigns: &Campaigns) -> String {
        format!("{:#}\n", json(&self.counts, campaigns))
    }

    /// The map as a picture.
    pub fn svg(&self) -> String {
        svg(&self.flow, self.counts.part)
    }

    /// The map for Graphviz.
    pub fn dot(&self) -> String {
        dot::flow(&self.flow, &self.flow.caption(self.counts.part))
    }

    /// The map as a page that needs no other file.
    pub fn html(&self) -> String {
        let body = html! {
            h1 { "Map" }
            p.faint { (self.flow.caption(self.counts.part)) }
            (zoomable("Map of types", &draw::flow::draw(&self.flow, None, &|_| None)))
        };
        alone("Map", &[], &body)
    }
}

/// The variants of the declared workflows that began in the span which a filter names.
pub fn declared_json(
    log: &mut Log,
    filter: &Filter,
    snapshot: &Snapshot<'_>,
    campaigns: &Campaigns,
) -> Result<String, LogError> {
    let selection = span_of(log, filter)?.into();
    Ok(format!("{:#}\n", super::declared::json(log, snapshot, selection, campaigns)?))
}

fn span_of(log: &mut Log, filter: &Filter) -> Result<Span, LogError> {
    let filter = log.ready(filter)?;
    let ((from, until), (after, before)) = (filter.times(), filter.between());
    Ok(Span { from, until, after, before: Some(before) })
}

pub(crate) fn svg(flow: &Flow, part: Part) -> String {
    with_style(&draw::flow::draw(flow, Some(&flow.caption(part)), &|_| None).into_string())
}

pub(crate) fn json(counts: &WorkflowCounts, campaigns: &Campaigns) -> Value {
    let variants: Vec<Value> = counts.rows().map(|(beginning, row)| variant(beginning, row, campaigns)).collect();
    json!({ "read": counts.part, "begun_earlier": counts.begun_earlier, "grouping": "guessed", "variants": variants })
}

fn variant(beginning: &Beginning, row: &Row, campaigns: &Campaigns) -> Value {
    let (simulated, reached) = match campaigns.judge(row.example()) {
        Coverage::Unknown => ("unknown", None),
        Coverage::Reached(reached) => ("reached", Some(reached)),
        Coverage::NotEnded => ("not_ended", None),
        Coverage::Never => ("never", None),
    };
    let mut examples = Vec::new();
    for workflow in row.workflows.iter().rev().take(EXAMPLES_MAX) {
        let first = workflow.first();
        examples.push(
            json!({ "key": workflow.key, "correlation": first.correlation, "since": calendar::show(workflow.since()) }),
        );
    }
    let (median_us, longest_us) = row.durations_us();
    json!({
        "variant": row.example().variant,
        "state": state(row),
        "waits_for": awaited(row.example()),
        "stopped": null,
        "count": row.workflows.len(),
        "share": row.workflows.len() as f64 / beginning.total as f64,
        "median_us": median_us,
        "longest_us": longest_us,
        "simulated": simulated,
        "seed": reached.map(|reached| reached.seed),
        "replay": reached.map(|reached| &reached.replay),
        "examples": examples,
    })
}

fn state(row: &Row) -> &'static str {
    match row.progress {
        Progress::Completed => "completed",
        Progress::Timer => "timer",
        Progress::Call => "call",
        Progress::Pending => "pending",
        Progress::Skipped => "skipped",
        Progress::TimerFailed => "timer_failed",
        Progress::Failing => "failing",
        Progress::Parked => "parked",
        _ => "unknown",
    }
}
