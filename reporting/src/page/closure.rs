//! `/closure/{event}`: all causes and all effects of an event.
//!
//! Cause and effect have the same correlation. With `across=1`, the neighbouring events on the same keys are included
//! too, since a decision depends on the earlier events of its keys. The number of events is limited.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use dacapo_core::{Event, Position, Version, store::StoreError};
use dacapo_picture::words::grouped;
use maud::{Html, html};

use super::{
    PageContext, PageError,
    correlation::{Selection, selected},
    event,
    frame::{Head, page},
};
use crate::ask::Ask;

/// At most this many causes are shown, and as many effects.
const SIDE_MAX: usize = 400;
/// At most this many effects of one event are read, which is enough for a walk to notice that it leaves some out.
const EFFECTS_MAX: usize = SIDE_MAX + 1;

/// The events that a walk has found, and whether it stopped at the limit.
struct Walk {
    found: BTreeMap<Position, Arc<Event>>,
    gave_up: bool,
}

/// The page.
pub fn show(context: &mut PageContext<'_>, id: &str, ask: &Ask) -> Result<Html, PageError> {
    let event = event::find(context, id)?;
    let across = ask.get("across").is_some();
    let before = walk(context, &event, across, causes)?;
    let after = walk(context, &event, across, effects)?;
    let gave_up = before.gave_up || after.gave_up;
    // Each walk includes the event itself.
    let (cause_count, effect_count) = (before.found.len() - 1, after.found.len() - 1);
    let events: Vec<Arc<Event>> =
        before.found.into_iter().chain(after.found).collect::<BTreeMap<_, _>>().into_values().collect();
    let kept = if across { "&across=1".to_owned() } else { String::new() };
    let selection = Selection { events, link: context.link(&["closure", id]), kept, has_files: false };
    let link = context.link(&["closure", id]);
    let above = html! {
        p.crumbs { a href=(context.event(&event)) { (event.event_type) " " (event.key) "@" (event.version) } }
        h1 { "Causes and effects" }
        p { (grouped(cause_count as u64)) " causes, " (grouped(effect_count as u64)) " effects. "
            @if across { a href=(link) { "Without other events on the same keys" } }
            @else { a href=(format!("{link}?across=1")) { "Include other events on the same keys" } } }
        @if gave_up { p.alert { "There are more: only the nearest " (grouped(SIDE_MAX as u64)) " causes and effects are shown. Open one of them to continue there." } }
    };
    let mut on = ask.clone();
    on.parameters.push(("on".to_owned(), event.position.to_string()));
    let body = selected(context, &selection, &on, &above)?;
    Ok(page(context, &Head::below("Causes and effects"), &body))
}

type Step = fn(&mut PageContext<'_>, &Event, bool) -> Result<Vec<Arc<Event>>, StoreError>;

/// Follows `step` breadth-first from an event, until the limit is reached.
fn walk(context: &mut PageContext<'_>, from: &Arc<Event>, across: bool, step: Step) -> Result<Walk, PageError> {
    let mut found = BTreeMap::from([(from.position, Arc::clone(from))]);
    let mut queue = VecDeque::from([Arc::clone(from)]);
    while let Some(event) = queue.pop_front() {
        for next in step(context, &event, across)? {
            if found.len() > SIDE_MAX {
                return Ok(Walk { found, gave_up: true });
            }
            if found.insert(next.position, Arc::clone(&next)).is_none() {
                queue.push_back(next);
            }
        }
    }
    Ok(Walk { found, gave_up: false })
}

fn causes(context: &mut PageContext<'_>, event: &Event, across: bool) -> Result<Vec<Arc<Event>>, StoreError> {
    let mut found = Vec::from_iter(context.log.parent(event)?);
    if across && event.version.0 > 1 {
        // The previous event of the key is the first one after version n - 2.
        found.extend(context.log.key(&event.key, Version(event.version.0 - 2), 1)?.0);
    }
    Ok(found)
}

fn effects(context: &mut PageContext<'_>, event: &Event, across: bool) -> Result<Vec<Arc<Event>>, StoreError> {
    let mut found = context.log.children(event, EFFECTS_MAX)?.0;
    if across {
        found.extend(context.log.key(&event.key, event.version, 1)?.0);
    }
    Ok(found)
}
