//! The pages of declared workflows. They replace the pages of guessed workflows at the same URLs, and read a monitor's cache.
//!
//! No count is shown before the whole log is judged. Until then, a page shows the progress and keeps it up to date.

mod blind;
pub(crate) mod elements;
mod list;
mod problems;
mod variant;

use std::time::Duration;

use dacapo_check::{Snapshot, Status};
use dacapo_picture::words::grouped;
use maud::{Html, html};

pub(crate) use self::elements::Verdicts;
use super::one::{self, Sources};
use crate::{
    page::{
        PageContext, PageError, flow,
        frame::{self, Head, Here},
        overview, parts,
    },
    site::Reply,
};

/// How long a page waits for the newest events to be judged.
pub(crate) const REFRESH_TIMEOUT: Duration = Duration::from_millis(400);

/// Serves the paths whose pages depend on declarations. Returns `None` for any other path, and where the page of
/// guessed workflows is to be shown instead.
pub(crate) fn route(
    context: &mut PageContext<'_>,
    sources: Sources<'_>,
    path: &[&str],
) -> Result<Option<Reply>, PageError> {
    let is_judged =
        matches!(path, [] | ["overview" | "waiting" | "workflows" | "workflow" | "map"] | ["variant" | "workflow", _]);
    let Some(monitor) = context.log.monitor().filter(|_| is_judged) else { return Ok(None) };
    monitor.refresh(REFRESH_TIMEOUT);
    monitor.look(|snapshot, status| {
        let Sources { ask, campaigns, bus, .. } = sources;
        let verdicts = Verdicts { snapshot, status, campaigns, ask, bus, violation: context.log.violation().cloned() };
        let progress = progress_card(context, snapshot, status);
        let sources = if status.has_caught_up {
            Sources { judged: Some(&verdicts), ..sources }
        } else {
            Sources { progress: Some(&progress), ..sources }
        };
        let has_workflows = snapshot.rules.has_workflows();
        let lists_problems = matches!(ask.get("show"), Some("violated" | "stuck" | blind::NOT_JUDGED));
        Ok(Some(match *path {
            // The overview and an id's page show the progress themselves. For the others it replaces the page, and an export fails.
            [] | ["overview" | "waiting"] => Reply::page(overview::show(context, sources)?),
            ["workflow"] => one::show_id(context, sources)?,
            _ if !status.has_caught_up => {
                let body = html! { h1 { "Workflows" } (progress) };
                let page = Reply::page(frame::page(context, &Head::at(Here::Workflows, "Workflows"), &body));
                Reply { status: if ask.get("as").is_some() { 503 } else { 200 }, ..page }
            }
            ["workflow", event] => one::show_event(context, sources, event)?,
            ["workflows"] if has_workflows || lists_problems => list::show(context, &verdicts)?,
            // Only invariants are declared, so workflows are still guessed.
            _ if !has_workflows => return Ok(None),
            ["variant", id] => return Ok(variant::show(context, &verdicts, id)?.map(Reply::page)),
            // Only `["map"]` is left.
            _ => flow::show(context, ask, bus, Some(snapshot))?,
        }))
    })
}

fn progress_card(context: &PageContext<'_>, snapshot: &Snapshot<'_>, status: &Status) -> Html {
    let (done, total) = (snapshot.position().0, context.standing.end.0);
    html! { div.card.warn #judging role="status" {
        h3 { "Judging the log by " (snapshot.rules.name) }
        p { (grouped(done)) " of " (grouped(total)) " events " (parts::bar(done, total.max(done))) }
        @if let Some(error) = &status.error { p { "It cannot go on: " (error) } }
        noscript { p { "Load this page again to see more." } }
    } }
}
