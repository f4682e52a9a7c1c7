//! The same request as another user, such as a second guest who accepts the same invitation.
//!
//! *Credentials* are the headers that hold a secret, and those of the application's own in which the test sends one value to several
//! routes. Other credentials come from any request to the service, or from another response of the route that has issued the request's
//! own. That only proposes users. One is a rival if a baseline carries the request out for them.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_harness::{
    plan::{Piece, Trial, TrialRequest},
    tested::ledger::{Reason, Weight},
};

use super::{
    analysis::Analyser,
    holds::{self, Earliest},
    order::{Drafts, Form, Tier},
    web_tokens::lasting_words,
};
use crate::{
    observe::protocols::secrets::is_secret,
    script::{Footprint, Part, REST_US, Script, Way, baseline, request::plain},
    trials::learn::{TestModel, flows},
};

/// So many other users are asked in search of one who may send a request.
const USERS_MAX: usize = 3;

/// The beginnings of the headers that describe a client or a message, whoever sends it.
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
    /// What stays equal when a cookie is renewed: the requests that have first issued them, or else their text.
    fn identity(&self) -> BTreeSet<String> {
        let mut marks = BTreeSet::new();
        for (_, value) in &self.0 {
            let sources: Vec<String> = value.iter().filter_map(Piece::source).map(|id| id.to_string()).collect();
            marks.extend(if sources.is_empty() { vec![plain(value)] } else { sources });
        }
        marks
    }

    /// Whether they are the same, apart from a renewed cookie or a token that was issued again.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let [own, others] =
            [self, other].map(|it| it.0.iter().map(|(name, value)| (name, lasting_words(&plain(value)))));
        // Those of another log-in have the text of the original until a run fills them in.
        let has_other_text = self.0.iter().zip(&other.0).any(|((_, own), (_, others))| plain(own) != plain(others));
        self.identity() == other.identity() || has_other_text && own.eq(others)
    }

    /// The request with these in the place of its own.
    pub(super) fn given_to(&self, request: &TrialRequest) -> TrialRequest {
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

    /// Whether they are a part of the others, or have those as a part, as one browser has before and after its log-in.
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
                let is_reused = *first_routes.entry(header).or_insert(&request.route) != &request.route;
                if is_secret(name) || is_reused && !IMPERSONAL_HEADERS.iter().any(|begin| name.starts_with(begin)) {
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
        let (request, scene) = (model.request(id), model.scene(id));
        if own.0.is_empty() || request.is_signed {
            return Vec::new();
        }
        let mut senders: Vec<u32> = model.ids().collect();
        senders.retain(|it| model.request(*it).service == request.service && model.step(*it).status != 401);
        senders.sort_by_cached_key(|it| {
            let is_of_route = model.step(*it).route == request.route;
            (!scene.contains(it), !is_of_route, Reverse(self.credentials(*it).pieces().count()), it.abs_diff(id))
        });
        let mut others: Vec<Credentials> = Vec::new();
        for other in senders.into_iter().map(|it| self.credentials(it)).chain(self.issued_like(&own, id)) {
            let is_new = !other.is_same_user(&own) && !others.iter().any(|known| known.is_same_user(&other));
            let is_at_hand = other.pieces().filter_map(Piece::source).all(|it| it != id && scene.contains(&it));
            if is_new && is_at_hand && own.0.iter().any(|(name, _)| other.has(name)) && others.len() < USERS_MAX {
                others.push(other);
            }
        }
        others
    }

    /// The credentials that other log-ins or sign-ups have got, although the test may never send them.
    fn issued_like(&self, own: &Credentials, id: u32) -> Vec<Credentials> {
        let model = self.model;
        let Some(issuer) = own.pieces().filter_map(Piece::source).max() else { return Vec::new() };
        let mut all = Vec::new();
        for peer in model.scene(id) {
            let [usual, step] = [issuer, peer].map(|id| model.step(id));
            if (&step.route, step.status) != (&usual.route, usual.status) || model.are_equal([issuer, peer]) {
                continue;
            }
            let mut other = own.clone();
            take_from(other.0.iter_mut().flat_map(|(_, value)| value), issuer, peer);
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
            // A cookie comes of its first page and of the log-in.
            if let Piece::Flow { from, .. } = piece {
                sources.extend(from.iter().rev().take(2).filter(|id| **id <= recorded));
            }
        }
        for id in self.needs(sources, recorded + 1) {
            let can_come_first = id < tried || id > tried && self.are_independent([tried, id]);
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
        let mut rival = user.given_to(own);
        // The token of a form is valid only for the user who has loaded it.
        let kept_headers = own.headers.iter().filter(|(name, _)| !user.has(name)).flat_map(|(_, value)| value);
        let tokens = own.body.iter().chain(kept_headers).filter(|piece| is_token(piece));
        let pages: BTreeSet<u32> = tokens.filter_map(Piece::source).filter(|id| self.request(*id).is_read).collect();
        for page in pages {
            let own_page = self.add_request(&mut trial, user.given_to(self.request(page)));
            trial.before.push(own_page);
            take_from(rival.pieces_mut().filter(|piece| is_token(piece)), page, own_page);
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
            let mut beginning = trial.clone();
            (beginning.look, beginning.after) = Default::default();
            let script = Script::of(&beginning, Way::InTurn(&[1]), REST_US).traced();
            let alone = self.runs.play_once(&baseline(&self.blank, &trial), script)?;
            let rival = self.model.usage_in(&Footprint::of(&alone, Part::Tried(1), trial.tried[1]));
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
            let holds = holds::against(&Footprint::of(&run, Part::Tried(0), id), &rival, Earliest::Start).likely;
            let (trial, needs_timing) = (Arc::new(trial), holds.is_empty() || !rival.is_precise());
            drafts.add(Tier::Likely, &trial, holds);
            // Users also share the memory of a process, which no footprint shows.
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

/// Lets the values that one request has issued come from another.
fn take_from<'a>(pieces: impl Iterator<Item = &'a mut Piece>, former: u32, source: u32) {
    for piece in pieces.filter(|piece| piece.source() == Some(former)) {
        if let Piece::Flow { from, .. } = piece {
            *from = vec![source];
        }
    }
}
