//! Which requests of a test are webhooks, and how those are delivered.
//!
//! A provider delivers an event at least once, and in any order. So each event comes twice, and is swapped with the next one that
//! conflicts with it. A run cannot distinguish a webhook from another request. A request is one if the user names its route. It is
//! guessed to be one if it has a signature in a header, or "hook" in its path and no credentials; its findings then only warn.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::{Aim, TrialRequest};

use super::targets::message;
use crate::trials::learn::{TestModel, listed, routes};

/// At most this many events of one route are tried.
pub(super) const EVENTS_OF_ROUTE_MAX: usize = 12;

/// The webhooks of a test.
#[derive(Debug, Default)]
pub(super) struct Webhooks {
    pub(super) deliveries: Vec<Delivery>,
    /// How many events are beyond the limit.
    pub(super) left_out: usize,
    /// The routes of webhooks, each with whether the user has named it.
    routes: BTreeMap<String, bool>,
}

/// Two events in the order of the test, or one twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Delivery {
    pub(super) ids: [u32; 2],
    pub(super) aim: Aim,
}

#[derive(Clone, Copy)]
struct Event {
    id: u32,
    is_named: bool,
}

impl Webhooks {
    /// Finds the webhooks of a test. The error says which of the user's patterns matches no request.
    pub(super) fn of(model: &TestModel, patterns: &[String]) -> Result<Self, String> {
        let (events, mut webhooks) = (events(model, patterns)?, Self::default());
        let mut tried: BTreeMap<&str, usize> = BTreeMap::new();
        for (position, &Event { id, is_named }) in events.iter().enumerate() {
            let route = &model.step(id).route;
            *webhooks.routes.entry(route.clone()).or_default() |= is_named;
            let tried = tried.entry(route).or_default();
            if *tried >= EVENTS_OF_ROUTE_MAX && !model.targets.contains(&id) {
                webhooks.left_out += 1;
                continue;
            }
            *tried += 1;
            webhooks.deliveries.push(Delivery { ids: [id, id], aim: Aim::Twice { is_named } });
            if let Some(next) = events[position + 1..].iter().find(|next| can_swap(model, [id, next.id])) {
                let aim = Aim::Swapped { is_named: is_named && next.is_named };
                webhooks.deliveries.push(Delivery { ids: [id, next.id], aim });
            }
        }
        Ok(webhooks)
    }

    /// Returns lines to print: which routes are webhooks, and how to name those that are only guessed.
    pub(super) fn summary(&self) -> Vec<String> {
        let [named, guessed] = [true, false].map(|wanted| {
            let routes = self.routes.iter().filter(|(_, is_named)| **is_named == wanted);
            routes.map(|(route, _)| route.clone()).collect::<BTreeSet<_>>()
        });
        let mut lines = Vec::new();
        if !named.is_empty() {
            lines.push(format!("{}: sent twice, and swapped", listed(named)));
        }
        if let Some(example) = guessed.first().cloned() {
            lines.push(format!(
                "perhaps {}: sent twice, and swapped, which only warns; to demand it, add --test-webhook {example:?}",
                listed(guessed)
            ));
        }
        lines
    }
}

/// The distinct webhook requests that change something.
fn events(model: &TestModel, patterns: &[String]) -> Result<Vec<Event>, String> {
    let fits = |pattern: &str, id| routes::is_named(pattern, &message(model.request(id)), &model.step(id).route);
    let changing = || model.own_requests().filter(|id| model.step(*id).changes);
    if let Some(pattern) = patterns.iter().find(|pattern| !model.own_requests().any(|id| fits(pattern, id))) {
        let known = listed(changing().map(|id| model.step(id).route.clone()).collect());
        return Err(format!("{pattern:?} is named as a webhook, but the test sends no such request; it has {known}"));
    }
    if let Some(pattern) = patterns.iter().find(|pattern| !changing().any(|id| fits(pattern, id))) {
        return Err(format!(
            "{pattern:?} is named as a webhook, but no such request changes something in a replay of the test; let the test \
             send an event that is accepted, with a signature that does not expire"
        ));
    }
    let mut events: Vec<Event> = Vec::new();
    for id in changing() {
        let is_named = patterns.iter().any(|pattern| fits(pattern, id));
        let is_webhook = is_named || looks_like_webhook(model.request(id));
        if is_webhook && !events.iter().any(|earlier| model.are_equal([earlier.id, id])) {
            events.push(Event { id, is_named });
        }
    }
    Ok(events)
}

fn looks_like_webhook(request: &TrialRequest) -> bool {
    let has_header = |word: &str| request.headers.iter().any(|(name, _)| name.contains(word));
    let has_credentials = has_header("authorization") || has_header("cookie");
    let is_signed = has_header("signature") || has_header("hmac");
    let is_open_hook = request.route.contains("hook") && !has_credentials;
    request.method == "POST" && (is_signed || is_open_hook)
}

fn can_swap(model: &TestModel, ids: [u32; 2]) -> bool {
    let [one, other] = ids.map(|id| model.usage(id));
    let may_conflict = one.conflicts_with(&other) || !one.is_precise() || !other.is_precise();
    may_conflict && model.are_independent(ids)
}
