//! Works out which request of the workload began a correlation.
//!
//! A response that is stored with an event names its request, but programs need not store one. Without it, the request that
//! shares the rarest words with the event is chosen. A request that was in flight at the time is preferred.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{Event, details::is_safe, recorded::Recorded};

/// Only this many of the latest requests are considered. A program may publish after its response, but hardly much later.
const RECENT_MAX: usize = 200;

/// The weight of a word that only one request has.
const UNIQUE_WEIGHT: usize = 1_000;

/// The least weight of a request that is over or already has an event: that of a word which at most four requests have.
const WEIGHT_OF_CLOSED_MIN: usize = UNIQUE_WEIGHT / 4;

/// An operation that was sent.
#[derive(Debug, Default)]
pub(super) struct Request {
    pub(super) service: String,
    pub(super) method: String,
    pub(super) path: String,
    pub(super) body: String,
    pub(super) attempts: u32,
    pub(super) sent_us: u64,
    pub(super) answered_us: u64,
    pub(super) status: u16,
    pub(super) response: String,
}

impl Request {
    /// Whether it is meant to change something, and has succeeded.
    pub(super) fn is_confirmed_write(&self) -> bool {
        !is_safe(&self.method) && (200..300).contains(&self.status)
    }
}

/// Returns the operation that the idempotency key of a stored request names.
pub(super) fn operation_id_of(recorded: &Recorded) -> Option<u64> {
    words(recorded.key.rsplit_once("op-")?.1).next()?.parse().ok()
}

/// The requests that may write, with their words, in the order in which they were sent.
pub(super) struct Candidates<'a> {
    requests: Vec<(u64, &'a Request, BTreeSet<&'a str>)>,
    frequencies: BTreeMap<&'a str, usize>,
}

impl<'a> Candidates<'a> {
    pub(super) fn new(all: &'a BTreeMap<u64, Request>) -> Self {
        let (mut requests, mut frequencies) = (Vec::new(), BTreeMap::new());
        for (id, request) in all.iter().filter(|(_, it)| !is_safe(&it.method)) {
            let mut tokens: BTreeSet<&str> = names(&request.path).chain(names(&request.body)).collect();
            // A response may have the id that the service has chosen. Small numbers there are positions and counts.
            tokens.extend(names(&request.response).filter(|word| word.len() > 3));
            for word in &tokens {
                *frequencies.entry(*word).or_default() += 1;
            }
            requests.push((*id, request, tokens));
        }
        requests.sort_by_key(|(_, request, _)| request.sent_us);
        Self { requests, frequencies }
    }

    /// Returns the request that most likely caused an event written at `at_us`. Those in `served` already have an event.
    pub(super) fn cause_of(&self, event: &Event, at_us: u64, served: &BTreeSet<u64>) -> Option<u64> {
        let mut tokens: BTreeSet<&str> = names(event.key.as_str()).chain(names(event.data.as_str())).collect();
        tokens.extend([event.id.as_str(), event.event_type.as_str()]);
        let sent = &self.requests[..self.requests.partition_point(|(_, it, _)| it.sent_us <= at_us)];
        let mut best = None;
        for (id, request, words) in sent.iter().rev().take(RECENT_MAX) {
            let weight: usize = tokens.intersection(words).map(|word| UNIQUE_WEIGHT / self.frequencies[word]).sum();
            let is_in_flight = at_us <= request.answered_us;
            let is_unserved = request.is_confirmed_write() && !served.contains(id);
            // Being in flight and still lacking an event each double the weight. With both, a request counts even without a word.
            let score = match (is_in_flight, is_unserved) {
                (true, true) => 4 * weight + 1,
                _ if weight < WEIGHT_OF_CLOSED_MIN => continue,
                (false, false) => weight,
                _ => 2 * weight,
            };
            // Among equal scores, the request that was answered first wins.
            best = best.max(Some((score, std::cmp::Reverse(request.answered_us), *id)));
        }
        best.map(|(.., id)| id)
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// The words, and also names such as `order-7` as a whole.
fn names(text: &str) -> impl Iterator<Item = &str> {
    words(text).chain(text.split(|c: char| !c.is_alphanumeric() && c != '-').filter(|name| name.contains('-')))
}
