//! Races a request with the same request from another user, such as a second guest who accepts the same invitation.
//!
//! *Credentials* are the headers that hold a secret, and custom headers in which the test sends one value to several routes.
//! Other users' credentials come from any request to the service, or from another response of the route that issued the request's
//! own. These users are only candidates. One becomes a rival if the request succeeds for that user in a baseline.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_harness::{
    plans::plan::{Piece, Trial, TrialRequest},
    runs::judging::ledger::{Reason, Weight},
};

use super::{
    analysis::Analyser,
    holds::{self, Earliest},
    order::{Drafts, Form, Tier},
    web_tokens::stable_words,
};
use crate::{
    observe::protocols::secrets::is_secret,
    script::{AccessSet, Part, REST_US, Script, SendMode, baseline, request::plain},
    trials::learn::{TestModel, flows},
};

/// At most this many other users are tried, to find one who may send a request.
const USERS_MAX: usize = 3;

/// The prefixes of the headers that describe a client or a message, whoever sends it.
const IMPERSONAL_HEADERS: [&str; 10] =
    ["accept", "cache-", "content-", "host", "if-", "origin", "priority", "referer", "sec-", "user-agent"];

/// The headers that say who sends a request.
#[derive(Debug, Clone, Default)]
pub(super) struct Credentials(Vec<(String, Vec<Piece>)>);

/// Tells the users of a test apart.
pub(super) struct Users<'a> {
    model: &'a TestModel,
    /// The names of the headers with credentials.
    headers: BTreeSet<&'a str>,
}

impl Credentials {
    /// Identifies the user across cookie renewals: by the requests that first issued the credentials, or else by their text.
    fn identity(&self) -> BTreeSet<String> {
        let mut marks = BTreeSet::new();
        for (_, value) in &self.0 {
            let sources: Vec<String> = value.iter().filter_map(Piece::source).map(|id| id.to_string()).collect();
            marks.extend(if sources.is_empty() { vec![plain(value)] } else { sources });
        }
        marks
    }

    /// Whether both credentials are equal, apart from a renewed cookie or a reissued token.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let [own, others] =
            [self, other].map(|it| it.0.iter().map(|(name, value)| (name, stable_words(&plain(value)))));
        // The credentials of another login have the text of the original until a run fills them in.
        let has_other_text = self.0.iter().zip(&other.0).any(|((_, own), (_, others))| plain(own) != plain(others));
        let is_reissued = has_other_text && own.eq(others);
        self.identity() == other.identity() || is_reissued
    }

    /// Returns `request` with these credentials in place of its own.
    pub(super) fn apply_to(&self, request: &TrialRequest) -> TrialRequest {
        let mut other = request.clone();
        other.headers.retain(|(name, _)| !self.has(name));
        other.headers.extend_from_slice(&self.0);
        other.is_as_other_user = true;
        other
    }

    fn has(&self, header: &str) -> bool {
        self.0.iter().any(|(name, _)| name == header)
    }

    fn pieces(&self) -> impl Iterator<Item = &Piece> {
        self.0.iter().flat_map(|(_, value)| value)
    }

    /// Whether either set of credentials contains the other, as with one browser before and after its login.
    fn is_same_user(&self, other: &Self) -> bool {
        let (own, others) = (self.identity(), other.identity());
        own.is_subset(&others) || others.is_subset(&own) || self.is_like(other)
    }
}

impl<'a> Users<'a> {
    pub(super) fn of(model: &'a TestModel) -> Self {
        let (mut first_routes, mut headers) = (BTreeMap::new(), BTreeSet::new());
        for request in &model.whole.requests {
            for header @ (name, _) in &request.headers {
                // The same header with the same value was first sent to another route.
                let is_reused = *first_routes.entry(header).or_insert(&request.route) != &request.route;
                let is_impersonal = || IMPERSONAL_HEADERS.iter().any(|begin| name.starts_with(begin));
                if is_secret(name) || (is_reused && !is_impersonal()) {
                    headers.insert(name.as_str());
                }
            }
        }
        Self { model, headers }
    }

    pub(super) fn is_credential(&self, header: &str) -> bool {
        self.headers.contains(header)
    }

    pub(super) fn credentials(&self, id: u32) -> Credentials {
        let headers = self.model.request(id).headers.iter();
        Credentials(headers.filter(|(name, _)| self.is_credential(name)).cloned().collect())
    }

    /// The other users who might send this request, the likeliest first.
    pub(super) fn others(&self, id: u32) -> Vec<Credentials> {
        let (model, own) = (self.model, self.credentials(id));
        let (request, test_case) = (model.request(id), model.test_case(id));
        if own.0.is_empty() || request.is_signed {
            return Vec::new();
        }
        let mut senders: Vec<u32> = model.ids().collect();
        senders.retain(|it| model.request(*it).service == request.service && model.step(*it).status != 401);
        // First those of the same test case, then of the same route, then those with most credentials, then the nearest.
        senders.sort_by_cached_key(|it| {
            let is_of_route = model.step(*it).route == request.route;
            (!test_case.contains(it), !is_of_route, Reverse(self.credentials(*it).pieces().count()), it.abs_diff(id))
        });
        let mut others: Vec<Credentials> = Vec::new();
        for other in senders.into_iter().map(|it| self.credentials(it)).chain(self.issued_like(&own, id)) {
            let is_new = !other.is_same_user(&own) && !others.iter().any(|known| known.is_same_user(&other));
            let is_usable = other.pieces().filter_map(Piece::source).all(|it| it != id && test_case.contains(&it));
            let shares_a_header = own.0.iter().any(|(name, _)| other.has(name));
            if is_new && is_usable && shares_a_header && others.len() < USERS_MAX {
                others.push(other);
            }
        }
        others
    }

    /// The credentials that other logins or sign-ups were issued, even if the test never sends them.
    fn issued_like(&self, own: &Credentials, id: u32) -> Vec<Credentials> {
        let model = self.model;
        let Some(issuer) = own.pieces().filter_map(Piece::source).max() else { return Vec::new() };
        let mut all = Vec::new();
        for peer in model.test_case(id) {
            let [usual, step] = [issuer, peer].map(|id| model.step(id));
            if (&step.route, step.status) != (&usual.route, usual.status) || model.are_equal([issuer, peer]) {
                continue;
            }
            let mut other = own.clone();
            reassign(other.0.iter_mut().flat_map(|(_, value)| value), issuer, peer);
            all.push(other);
        }
        all
    }
}

impl TestModel {
    /// Adds a request that the test does not have, and sends the sources of its values before the tried one. Returns its id.
    pub(super) fn add_request(&self, trial: &mut Trial, mut request: TrialRequest) -> u32 {
        let (tried, recorded) = (trial.tried[0], self.steps.len() as u32);
        let mut sources = Vec::new();
        for piece in request.pieces() {
            // A cookie needs the first page that set it, and the login.
            if let Piece::Flow { from, .. } = piece {
                sources.extend(from.iter().rev().take(2).filter(|id| **id <= recorded));
            }
        }
        for id in self.needs(sources, recorded + 1) {
            let can_come_first = id < tried || (id > tried && self.are_independent([tried, id]));
            if can_come_first && !trial.before.contains(&id) {
                trial.before.push(id);
                trial.after.retain(|later| *later != id);
                let missing = trial.request(id).is_none().then(|| self.request(id).clone());
                trial.requests.extend(missing);
            }
        }
        let id = trial.requests.iter().map(|it| it.id).fold(recorded, u32::max) + 1;
        (request.id, request.fixture) = (id, None);
        trial.requests.push(request);
        trial.requests.sort_by_key(|it| it.id);
        trial.before.sort_unstable();
        id
    }

    /// The trial in which the tried request races with itself, as this user sends it.
    fn with_other_user(&self, single: &Trial, user: &Credentials) -> Trial {
        let mut trial = single.clone();
        let own = single.request(single.tried[0]).expect("a trial has the requests that it sends");
        let mut rival = user.apply_to(own);
        // The token of a form is valid only for the user who has loaded it.
        let kept_headers = own.headers.iter().filter(|(name, _)| !user.has(name)).flat_map(|(_, value)| value);
        let tokens = own.body.iter().chain(kept_headers).filter(|piece| is_token(piece));
        let pages: BTreeSet<u32> = tokens.filter_map(Piece::source).filter(|id| self.request(*id).is_read).collect();
        for page in pages {
            let own_page = self.add_request(&mut trial, user.apply_to(self.request(page)));
            trial.before.push(own_page);
            reassign(rival.pieces_mut().filter(|piece| is_token(piece)), page, own_page);
        }
        let rival = self.add_request(&mut trial, rival);
        trial.tried.push(rival);
        trial
    }
}

impl Analyser {
    /// The likeliest races of a request with itself as another user. There are none if all other users are refused.
    pub(super) fn races_with_other_user(&self, single: &Trial) -> Result<Drafts, String> {
        let (id, mut drafts) = (single.tried[0], Drafts::default());
        let usage = self.model.usage(id);
        for user in Users::of(&self.model).others(id) {
            let mut trial = self.model.with_other_user(single, &user);
            // First the rival, which is the second tried request, is sent alone to see whether this user may send it.
            let mut truncated = trial.clone();
            (truncated.look, truncated.after) = Default::default();
            let script = Script::of(&truncated, SendMode::InTurn(&[1]), REST_US).traced();
            let alone = self.runs.play_once(&baseline(&self.blank, &trial), script)?;
            let rival = self.model.usage_in(&AccessSet::of(&alone, Part::Tried(1), trial.tried[1]));
            // A redirect to the log-in has a good status too.
            let does_the_same = usage.writes.is_empty() || !rival.writes.is_empty();
            if !does_the_same || !alone.of(Part::Tried(1)).any(|response| response.answer.is_good()) {
                continue;
            }
            let run = self.trace(&trial)?;
            if !run.of(Part::Tried(0)).any(|response| response.answer.is_success()) {
                continue;
            }
            flows::take_fallbacks(&mut trial.requests, &run);
            let holds = holds::against(&AccessSet::of(&run, Part::Tried(0), id), &rival, Earliest::Start).likely;
            let (trial, needs_timing) = (Arc::new(trial), holds.is_empty() || !rival.is_precise());
            drafts.add(Tier::Likely, &trial, holds);
            // Users also share the memory of a process, which no access set shows.
            drafts.add(if needs_timing { Tier::Likely } else { Tier::Later }, &trial, [Form::Timing(0)]);
            return Ok(drafts);
        }
        drafts.why_none = Some(Reason::new(Weight::Harmless, "no other user of the test may send it"));
        Ok(drafts)
    }
}

fn is_token(piece: &Piece) -> bool {
    matches!(piece, Piece::Flow { place, .. } if place.split('.').any(is_secret))
}

/// Redirects the values that come from the request `previous`, so that they come from `source`.
fn reassign<'a>(pieces: impl Iterator<Item = &'a mut Piece>, previous: u32, source: u32) {
    for piece in pieces.filter(|piece| piece.source() == Some(previous)) {
        if let Piece::Flow { from, .. } = piece {
            *from = vec![source];
        }
    }
}
