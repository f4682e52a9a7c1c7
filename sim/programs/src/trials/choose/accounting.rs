//! Builds the [claims](super::claims): for each request and rival, which trials try it, or why none does. That needs no run.

use std::collections::BTreeMap;

use dacapo_harness::{
    plans::plan::Aim,
    runs::judging::ledger::{Claims, Reason, Weight},
};

use super::{
    Rivalry, Suite,
    claims::{ClaimsBuilder, Rival},
    lock,
    order::{Draft, Drafts, Form},
    tracks::{Backlog, Batch, Entry},
};

impl Suite {
    /// Each request and rival of the test, with the trials that try it.
    pub fn claims(&self) -> Claims {
        let mut claimant = ClaimsBuilder::new(&self.analyser.model, &self.sent);
        for (ids, reason) in &self.pairs.unchosen {
            claimant.add_rival(Rival::Pair(*ids), reason.clone());
        }
        // A default reason. Only tested routes have tracks, in which their pairs get another reason.
        let without_turn = Reason::new(Weight::Harmless, "the request that would be paused is untested");
        for ids in self.pairs.chosen.iter().map(|pair| pair.ids).chain(self.pairs.repeated.iter().copied()) {
            claimant.add_rival(Rival::Pair(ids), without_turn.clone());
        }
        // The first seeds are the races of the targets with their copies.
        for ((seed, target), analysis) in (1..).zip(&self.targets).zip(&self.analyses) {
            match analysis.get() {
                Some(Ok(analysis)) => {
                    claimant.add_target(target, analysis.trial.tried[0], analysis.trial.untested.as_deref());
                    claimant.add_trial(&super::races::twice(&analysis.trial), Some(seed));
                }
                Some(Err(_)) => claimant.add_failed_target(target),
                None => claimant.add_target(target, target.requests[0], None),
            }
        }
        let analysed = self.analysed_rivals();
        for alike in self.analyser.model.writing_refusals() {
            let reason = analysed.get(&Rival::Copy(alike[0])).cloned();
            claimant.add_refusals(&alike, reason.unwrap_or_else(Reason::pending));
        }
        for (rival, reason) in analysed {
            claimant.add_rival(rival, reason);
        }
        for track in self.tracks.all() {
            let backlog = lock(&track.backlog);
            backlog.add_claims(&mut claimant);
            if backlog.awaits_targets() {
                for rival in self.rivalries_of(&track.route).iter().filter_map(Rivalry::rival) {
                    claimant.add_rival(rival, Reason::pending());
                }
            }
        }
        for (&seed, Draft { trial, form }) in &self.numbered() {
            // A circumstance is about the application, and not about the request at which it begins.
            if !matches!(form, Form::Circumstance { .. }) {
                claimant.add_trial(trial, Some(seed));
            }
            if matches!(form, Form::Aim(Aim::Hold(_))) {
                claimant.add_hold(trial, seed);
            }
        }
        claimant.finish()
    }

    /// A pair is analysed in the tracks of both its routes. The weightier reason counts.
    fn analysed_rivals(&self) -> BTreeMap<Rival, Reason> {
        let mut all: Vec<_> = self.tracks.all().flat_map(|track| lock(&track.backlog).analysed.clone()).collect();
        all.sort();
        all.into_iter().collect()
    }

    /// Why a route stays untested despite a circumstance or refusal trial: its other trials are untested, or all changes are.
    pub(super) fn why_untested(&self, route: &str) -> Option<String> {
        let trials = || self.analyses.iter().filter_map(|analysis| Some(&analysis.get()?.as_ref().ok()?.trial));
        // `None` is the least, so one tested trial makes the route tested.
        if let Some(why) = trials().filter(|trial| trial.route == route).map(|trial| &trial.untested).min() {
            return why.clone();
        }
        let all_untested = !self.targets.is_empty() && trials().all(|trial| trial.untested.is_some());
        let why = self.routes().get(route).copied().or(all_untested.then_some("no read shows the effect of any write"));
        why.map(str::to_owned)
    }
}

impl Backlog {
    /// Records the reason to report for a rival if its analysis gives it no trial.
    pub(super) fn record_analysis(&mut self, rival: Option<Rival>, drafts: &Result<Drafts, String>) {
        let Some(rival) = rival else { return };
        let reason = match drafts {
            Ok(Drafts { why_none: Some(reason), .. }) => reason.clone(),
            Ok(_) => Reason::new(Weight::Harmless, "it cannot come between two statements that conflict with it"),
            Err(_) => Reason::new(Weight::Gap, "a baseline run of the two has failed"),
        };
        self.analysed.push((rival, reason));
    }

    fn add_claims(&self, claimant: &mut ClaimsBuilder<'_>) {
        for batch in &self.batches {
            if let Batch::Reads(candidates) = batch {
                claimant.add_rival(Rival::OtherRead(candidates[0].id), Reason::pending());
            }
        }
        for entry in self.queue.items() {
            match entry {
                Entry::Ready(Draft { form: Form::Circumstance { .. }, .. }) => {}
                Entry::Ready(draft) => claimant.add_trial(&draft.trial, None),
                Entry::Unanalysed(rivalry) => {
                    if let Some(rival) = rivalry.rival() {
                        claimant.add_rival(rival, Reason::pending());
                    }
                }
            }
        }
    }
}

impl Rivalry {
    /// `None` if only the analysis shows whether there is a rival. Such a rival is known through its trials.
    pub(super) fn rival(&self) -> Option<Rival> {
        match self {
            Self::EarlierIsHeld(pair) | Self::LaterIsHeld(pair) => Some(Rival::Pair(pair.ids)),
            Self::Repetition(ids) => Some(Rival::Pair(*ids)),
            Self::Sibling(siblings) => Some(Rival::Pair([siblings.candidates[0], siblings.tried])),
            Self::CopyOfVariant(id) => Some(Rival::Copy(*id)),
            Self::OtherUser(id) => Some(Rival::OtherUser(*id)),
            Self::SecondObject(id) => Some(Rival::Derived(*id)),
            Self::Webhook(_) => None,
        }
    }
}
