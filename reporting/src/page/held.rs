//! Shows the state of a key as the code of services computes it: at a chosen moment, and beside each event.

use dacapo_core::{
    Key, Position, json,
    moment::{Moment, MomentError},
};
use dacapo_picture::words::{clipped, grouped};
use maud::{Html, html};

use super::{PageContext, PageError};
use crate::{
    ask::Ask,
    code::{Held, Services},
};

/// Up to this position, a page reads the whole log, so that states include what scripts gather from other keys.
const FULL_READ_MAX: u64 = 10_000;
/// A row shows at most this many characters of a change.
const CHARS_MAX: usize = 36;

/// The states of a key in the services in which it has changed or failed.
#[derive(Default)]
pub(super) struct States {
    /// The position of the states. `None` if no code of services is available.
    at: Option<Position>,
    /// The moment as it was typed, and the error if it is not valid.
    input: (String, Option<String>),
    /// The name of each service, with its state.
    held: Vec<(String, Held)>,
}

impl States {
    /// Computes the states at the moment that the URL names, or at the end of the log.
    pub(super) fn of(
        context: &mut PageContext<'_>,
        services: &Services,
        key: &Key,
        shown: &[Position],
        ask: &Ask,
    ) -> Result<Self, PageError> {
        if services.is_empty() {
            return Ok(Self::default());
        }
        let (text, log) = (ask.get("at").unwrap_or("now"), context.log.reader());
        let (at, wrong) = match text.parse::<Moment>().and_then(|moment| moment.position(log, Some(key))) {
            Ok(at) => (at, None),
            Err(MomentError::Store(error)) => return Err(error.into()),
            Err(wrong) => (context.standing.end, Some(wrong.to_string())),
        };
        let held =
            services.iter().map(|code| (code.name().to_owned(), code.held(log, key, at, shown, at.0 <= FULL_READ_MAX)));
        let held = held.filter(|(_, held)| held.changed || held.state.is_err()).collect();
        Ok(Self { at: Some(at), input: (ask.get("at").unwrap_or_default().to_owned(), wrong), held })
    }

    /// Renders the form for choosing the moment, and the states at that moment.
    pub(super) fn section(&self, context: &PageContext<'_>, ask: &Ask) -> Html {
        let Some(at) = self.at else { return html! {} };
        html! { section aria-labelledby="state" {
            h2 #state { "State at position " (at) }
            form.within method="get" {
                label for="at" { "Moment" }
                input #at type="search" name="at" value=(self.input.0) spellcheck="false" placeholder="2026-03-01T12:00Z, a position, or v7";
                @if let Some(after) = ask.get("after") { input type="hidden" name="after" value=(after); }
                button { "Show" }
            }
            @if let Some(wrong) = &self.input.1 { p.alert role="alert" { (wrong) } }
            @if self.held.is_empty() { p.empty { "No service held anything for this key then." } }
            @for (service, held) in &self.held {
                @match &held.state {
                    Ok((code, state)) => {
                        p { strong { (service) } span.faint { " by today's code " (code) " · " } a href=(context.link(&["rehearsal", service])) { "Rehearse it" } }
                        pre.payload.held tabindex="0" { (json::pretty(state)) }
                    }
                    Err(why) => p.alert role="alert" { (why) },
                }
            }
            @if at.0 > FULL_READ_MAX {
                p.faint { "Beyond position " (grouped(FULL_READ_MAX)) " this page folds the key's own events. " code { "dacapo state" } " adds what scripts write here for events of other keys." }
            }
        } }
    }

    /// What an event has changed in each service. A click shows the state after it.
    pub(super) fn changes(&self, position: Position) -> Html {
        html! { @for (service, held) in &self.held {
            @if let Some((changes, state)) = held.steps.get(&position) { details.held {
                summary {
                    "state in " (service) ": "
                    @if changes.is_empty() { "unchanged" }
                    @for (place, change) in changes.iter().enumerate() { @if place > 0 { ", " } bdi.mono { (clipped(change, CHARS_MAX)) } }
                }
                pre.payload { (json::pretty(state)) }
            } } @else if self.at < Some(position) { span { "after the moment" } }
            @else if held.state.is_err() { span.chip.bad { "stopped in " (service) } }
        } }
    }
}
