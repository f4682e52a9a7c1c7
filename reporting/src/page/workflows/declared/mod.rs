//! The pages of declared workflows. They have the addresses of the guessed ones, and read the cache of a monitor.
//!
//! No count is shown before the whole log is judged. Until then a page shows the progress, and loads itself again.

mod blind;
pub(super) mod elements;
mod list;
mod problems;
mod variant;

use std::time::Duration;

use dacapo_check::{Monitor, Snapshot, Status};
use maud::{Markup, html};

pub(crate) use self::elements::Judged;
use super::one::{self, Sources};
use crate::{
    ask::Ask,
    page::{PageContext, PageError, flow, frame, overview, parts},
    site::{Reply, RunningBus},
    words::grouped,
    workflows::Campaigns,
};

/// How long a page waits for the newest events to be judged.
pub(crate) const PATIENCE: Duration = Duration::from_millis(400);

/// Answers the addresses that declarations change; none for any other.
pub(crate) fn route(
    context: &mut PageContext<'_>,
    monitor: &Monitor,
    campaigns: &Campaigns,
    bus: Option<&dyn RunningBus>,
    ask: &Ask,
) -> Result<Option<Reply>, PageError> {
    let path: Vec<&str> = ask.path.iter().map(String::as_str).collect();
    if !matches!(path[..], [] | ["overview" | "workflows" | "workflow" | "map"] | ["variant" | "workflow", _]) {
        return Ok(None);
    }
    monitor.refresh(PATIENCE);
    monitor.look(|snapshot, status| {
        let judged = Judged { snapshot, status, campaigns, ask };
        let sources = Sources::new(ask, campaigns, bus);
        let has_workflows = snapshot.rules.has_workflows();
        let lists_problems = matches!(ask.get("show"), Some("violated" | "stuck" | blind::NOT_JUDGED));
        Ok(Some(match path[..] {
            [] | ["overview"] => {
                let cards =
                    if status.has_caught_up { judged.attention(context)? } else { progress(context, snapshot, status) };
                Reply::page(overview::with_invariants(context, &cards)?)
            }
            ["workflow"] if !status.has_caught_up => {
                let progress = progress(context, snapshot, status);
                one::of_id(context, Sources { progress: Some(&progress), ..sources })?
            }
            _ if !status.has_caught_up => {
                let body = html! { h1 { "Workflows" } (progress(context, snapshot, status)) };
                let page = Reply::page(frame::of_list(context, frame::WORKFLOWS, "Workflows", &body));
                Reply { status: if ask.get("as").is_some() { 503 } else { 200 }, ..page }
            }
            ["workflow"] => one::of_id(context, Sources { judged: Some(&judged), ..sources })?,
            ["workflow", event] => one::of_event(context, Sources { judged: Some(&judged), ..sources }, event)?,
            ["workflows"] if has_workflows || lists_problems => list::show(context, &judged)?,
            _ if !has_workflows => return Ok(None),
            ["variant", id] => return Ok(variant::show(context, &judged, id)?.map(Reply::page)),
            _ => flow::show(context, ask, bus, Some(snapshot))?,
        }))
    })
}

fn progress(context: &PageContext<'_>, snapshot: &Snapshot<'_>, status: &Status) -> Markup {
    let (done, all) = (snapshot.position().0, context.standing.end.0);
    html! { div.card.warn #judging role="status" {
        h3 { "Judging the log by " (snapshot.rules.name) }
        p { (grouped(done)) " of " (grouped(all)) " events " (parts::bar(done, all.max(done))) }
        @if let Some(error) = &status.error { p { "It cannot go on: " (error) } }
        noscript { p { "Load this page again to see more." } }
    } }
}
