//! Races a write with a *sibling*: a different request of its route, sent to the same object.
//!
//! Two equal writes hide each other, since each stores what the other would have stored. So a target also races with one sibling
//! for each set of fields that its route gets, from any case of the test. Those with other fields than its own come first.
//! A sibling is left out if the two race anyway, as a pair on one object.
//!
//! If no different request races with a target, and its copy changes nothing, a lost update stays invisible. The ledger then reports
//! the target as not raced, and which request would help. It does not if the request cannot lose an update: if it writes without
//! reading first, only adds and deletes rows, or sends nothing that could differ.

mod moving;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_harness::{
    plans::plan::{Aim, Trial},
    runs::judging::ledger::{Reason, Weight},
};

use super::{
    Suite,
    analysis::Analysis,
    holds::{self, Earliest},
    likeness::field_names,
    order::{Draft, Drafts, Form, Tier},
    repetition::LAST_ID,
    targets::message,
};
use crate::{
    observe::protocols::secrets::{is_secret, masked},
    script::{AccessSet, Answer, Part, SendMode, request},
    trials::compare::{Change, Difference, Origin, Rules},
};

/// The most siblings of one route.
pub(super) const SIBLINGS_MAX: usize = 12;

/// At most this many requests with the same fields are sent, to find one that the object accepts.
const CANDIDATES_MAX: usize = 3;

/// A request with a password and more fields than this is not a login.
const LOG_IN_FIELDS_MAX: usize = 4;

/// A target and its candidate siblings. The first candidate that works is used.
pub(super) struct Siblings {
    /// The position of the target, and its tried request.
    pub(super) target: usize,
    pub(super) tried: u32,
    pub(super) candidates: Vec<u32>,
    pub(super) tier: Tier,
}

impl Suite {
    /// The siblings of the tested targets of one route, the likeliest first. Any two sets of fields race once.
    pub(super) fn siblings(&self, analyses: &[(usize, &Analysis)]) -> Vec<Siblings> {
        let (model, mut all, mut raced) = (&self.analyser.model, Vec::new(), BTreeSet::new());
        let fields = |id| field_names(model.request(id));
        for &(target, Analysis { trial, .. }) in analyses {
            let tried = trial.tried[0];
            // `raced` has the pairs of sets of fields that race already. A chosen pair on one object counts.
            for ids in self.pairs_within(&trial.route) {
                let [one, other] = ids.map(|id| moving::address(model.request(id)));
                if one == other {
                    raced.insert(BTreeSet::from(ids.map(fields)));
                }
            }
            let mut by_fields: BTreeMap<_, Vec<u32>> = BTreeMap::new();
            for other in self.different_requests(trial) {
                by_fields.entry(fields(other)).or_default().push(other);
            }
            for (names, mut candidates) in by_fields {
                let tier = if names == fields(tried) { Tier::Later } else { Tier::Likely };
                if raced.insert(BTreeSet::from([fields(tried), names])) {
                    // The object may already have the values of a request that was sent before.
                    candidates.sort_by_key(|id| trial.before.contains(id));
                    candidates.truncate(CANDIDATES_MAX);
                    all.push(Siblings { target, tried, candidates, tier });
                }
            }
        }
        all.sort_by_key(|siblings| siblings.tier);
        all
    }

    /// The likeliest races of a target with a sibling, in which each is held for the other.
    pub(super) fn races_with_sibling(&self, siblings: &Siblings) -> Result<Drafts, String> {
        let (analysis, model) = (self.analysis(siblings.target)?, &self.analyser.model);
        for &other in &siblings.candidates {
            let Some(mut sibling) = moving::to_object(model.request(other), &analysis.trial) else { continue };
            // A sibling's id is counted down from `LAST_ID`. It is sent first, to see whether the object accepts it.
            let (id, mut trial) = (LAST_ID - other, analysis.trial.clone());
            sibling.id = id;
            trial.requests.push(sibling);
            trial.tried.insert(0, id);
            let run = self.analyser.trace(&trial)?;
            let access_set = AccessSet::of(&run, Part::Tried(0), id);
            let is_no_op = model.usage(other).is_precise() && model.usage_in(&access_set).writes.is_empty();
            if run.answer_to(id).is_some_and(Answer::is_good) && !is_no_op {
                return Ok(self.races_in_both_orders(trial, [&access_set, &analysis.access_set], siblings.tier));
            }
        }
        let weight = if self.missing_request(analysis)?.is_some() { Weight::Named } else { Weight::Harmless };
        let why = "one is refused or changes nothing at the object of the other; send both to one object in one case";
        Ok(Drafts { why_none: Some(Reason::new(weight, why)), ..Drafts::default() })
    }

    /// Returns why a target counts as not raced, if its route has only copies of it and those change nothing.
    pub(super) fn why_not_raced(&self, analysis: &Analysis) -> Result<Option<Reason>, String> {
        // Requests without a body differ by their paths or users, and race as pairs.
        let has_body = !self.analyser.model.request(analysis.trial.tried[0]).body.is_empty();
        let has_pair = !has_body && !self.pairs_within(&analysis.trial.route).is_empty();
        if has_pair || !self.different_requests(&analysis.trial).is_empty() {
            return Ok(None);
        }
        Ok(self.missing_request(analysis)?.map(|how| Reason::only_copy(&how)))
    }

    /// The confirmed requests of a route that still differ from the tried one when they are sent to its object.
    fn different_requests(&self, single: &Trial) -> Vec<u32> {
        let model = &self.analyser.model;
        let mut ids: Vec<u32> = model.own_requests().collect();
        ids.retain(|id| *id != single.tried[0] && model.step(*id).changes && model.step(*id).route == single.route);
        ids.retain(|id| moving::to_object(model.request(*id), single).is_some());
        ids
    }

    /// The chosen pairs of two confirmed requests of this route.
    fn pairs_within(&self, route: &str) -> Vec<[u32; 2]> {
        let model = &self.analyser.model;
        let is_own = |id: &u32| model.step(*id).changes && model.step(*id).route == route;
        self.pairs.chosen.iter().map(|pair| pair.ids).filter(|ids| ids.iter().all(is_own)).collect()
    }

    /// Holds each tried request for the other. `access_sets` has the access set of each when it is sent first.
    fn races_in_both_orders(&self, mut trial: Trial, access_sets: [&AccessSet; 2], tier: Tier) -> Drafts {
        let usages = access_sets.map(|access_set| self.analyser.model.usage_of_state(&trial, access_set));
        let mut drafts = Drafts::default();
        for [held, rival] in [[0, 1], [1, 0]] {
            let holds = holds::against(access_sets[held], &usages[rival], Earliest::Start).likely;
            let shared = Arc::new(trial.clone());
            // Without a hold, or with state that no access shows, a timing is tried. Each order gets another one: number 0 or 1.
            if holds.is_empty() || !usages[held].is_precise() {
                drafts.add(tier, &shared, [Form::Timing(held)]);
            }
            drafts.add(tier, &shared, holds);
            trial.tried.reverse();
        }
        drafts
    }

    /// How a second request would have to differ, if a copy cannot show a lost update.
    fn missing_request(&self, analysis: &Analysis) -> Result<Option<String>, String> {
        let Analysis { trial: single, access_set, .. } = analysis;
        let usage = self.analyser.model.usage_of_state(single, access_set);
        // Without a likely hold, it writes without reading first.
        if usage.is_precise() && holds::against(access_set, &usage, Earliest::Start).likely.is_empty() {
            return Ok(None);
        }
        let effects = self.analyser.effects(single)?.unwrap_or_default();
        let mut rows = effects.iter().filter(|it| matches!(it.origin, Origin::Table { .. })).peekable();
        let only_adds_or_deletes = rows.peek().is_some() && !rows.any(is_update);
        if only_adds_or_deletes {
            return Ok(None);
        }
        let sent = message(self.analyser.model.request(single.tried[0]));
        let mut names: Vec<String> = request::fields_with_uploads(&sent).into_iter().map(|(name, _)| name).collect();
        names.retain(|name| !moving::is_form_token(name));
        // A login has only one valid content.
        if names.len() <= LOG_IN_FIELDS_MAX && names.iter().any(|name| is_secret(request::last_word(name))) {
            return Ok(None);
        }
        // A field that is no id is the better example.
        let how = if let Some(name) = names.iter().min_by_key(|it| request::is_id_name(it)) {
            let name = masked(name.trim_start_matches('.'), &request::secrets_in(&single.requests));
            format!("with another field, or another value of `{name}`")
        } else if effects.iter().any(|it| is_update(it) && matches!(it.change, Change::Items { .. })) {
            "for another item of the same list".to_owned()
        } else {
            return Ok(None);
        };
        Ok(self.is_copy_no_op(analysis)?.then_some(how))
    }

    /// Whether a copy is confirmed, and leaves the state as it is. The baseline of the first race shows that.
    fn is_copy_no_op(&self, analysis: &Analysis) -> Result<bool, String> {
        let Some(Draft { trial, form }) = self.races_with_copy(analysis).take_first() else { return Ok(false) };
        let mut race = Trial::clone(&trial);
        if let Form::Aim(aim @ Aim::Hold(_)) = form {
            race.aim = Some(aim);
        }
        let twice = self.analyser.play(&race, SendMode::InTurn(&[0, 1]))?;
        let once = self.analyser.play(&analysis.trial, SendMode::InTurn(&[0]))?;
        let differences = Rules::of(&race, &self.analyser.runs.test.ignored).between(&twice, &once);
        let changes = self.analyser.state_differences(&race, differences).iter().any(|it| it.part == Part::Look);
        Ok(!changes && twice.of(Part::Tried(1)).all(|copy| copy.answer.is_good()))
    }
}

/// Whether the difference is in a row that both runs have.
const fn is_update(difference: &Difference) -> bool {
    matches!(difference.origin, Origin::Table { .. })
        && !matches!(difference.change, Change::Copies { .. } | Change::Duplicates { .. })
}
